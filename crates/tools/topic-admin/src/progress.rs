//! How far a copy has come, stored as the offsets of a group.
//!
//! A checkpoint says that the topic's records below its positions are exactly the copy's records below
//! its ends. Only the last one is stored before its records are written, and may be incomplete.
//!
//! Each partition's offset is that of the last checkpoint. Its metadata is `HEADER;DELTA,DELTA,…`, with
//! a delta for each checkpoint. The header is `COPY_ID,HASH,ALLOWS_STRAYS` for a partition of the topic,
//! and the digest of the last checkpoint's records for one of the copy. The leader epoch of a partition
//! of the topic is that in which it was last read.

use client_core::{Admin, Error as ClientError, GroupOffset, Partitions};
use wire::topic_change::KeyHash;
use wire::{ErrorCode, Str};

use crate::Error;
use crate::placement::Placement;
use crate::topic::Topic;

/// Of the topic and its copy together. The offsets of all must fit into one batch.
pub(crate) const PARTITIONS_MAX: usize = 1_500;
/// The deltas of all partitions together.
const DELTAS_MAX: usize = 20_000;
/// So many deltas fit into the default `offset.metadata.max.bytes`.
const CHECKPOINTS_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// For each partition of the topic, the offset after its last copied record.
    pub(crate) positions: Vec<i64>,
    /// For each partition of the copy, its number of records.
    pub(crate) ends: Vec<i64>,
}

impl Checkpoint {
    pub(crate) fn records(&self) -> i64 {
        self.ends.iter().sum()
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) placement: Placement,
    /// Never empty: the first has no records.
    pub(crate) checkpoints: Vec<Checkpoint>,
    /// For each partition of the copy, that of the records between the last two checkpoints.
    pub(crate) digests: Vec<u64>,
    /// For each partition of the topic, the leader epoch of its last copied records; -1 if unknown.
    pub(crate) epochs: Vec<i32>,
}

impl Progress {
    pub(crate) fn new(placement: Placement) -> Self {
        let first =
            Checkpoint { positions: vec![0; placement.sources], ends: vec![0; placement.targets] };
        Self {
            placement,
            checkpoints: vec![first],
            digests: vec![0; placement.targets],
            epochs: vec![-1; placement.sources],
        }
    }

    pub(crate) fn last(&self) -> &Checkpoint {
        &self.checkpoints[self.checkpoints.len() - 1]
    }

    /// The checkpoint before the last, if there is one.
    pub(crate) fn previous(&self) -> &Checkpoint {
        &self.checkpoints[self.checkpoints.len().saturating_sub(2)]
    }

    /// Drops an older checkpoint if there are too many. They stay dense near the end, where most groups are.
    pub(crate) fn push(&mut self, checkpoint: Checkpoint, digests: Vec<u64>) {
        let total = checkpoint.records();
        self.checkpoints.push(checkpoint);
        self.digests = digests;
        let partitions = self.placement.sources + self.placement.targets;
        if self.checkpoints.len() <= (DELTAS_MAX / partitions).clamp(4, CHECKPOINTS_MAX) {
            return;
        }
        let records: Vec<i64> = self.checkpoints.iter().map(Checkpoint::records).collect();
        let relative_gap = |at: &usize| {
            let gap = i128::from(records[at + 1] - records[at - 1]);
            (gap << 20) / i128::from(total - records[*at] + 1)
        };
        if let Some(at) = (1..records.len() - 2).min_by_key(relative_gap) {
            self.checkpoints.remove(at);
        }
    }

    /// `None` if nothing is stored for this copy and these partitions.
    pub(crate) async fn load(
        admin: &Admin,
        topic: &Topic,
        copy: &Topic,
    ) -> Result<Option<Self>, Error> {
        match admin.group_offsets(&copy.name, None).await {
            Ok(offsets) => Ok(Self::decode(&offsets, topic, copy)),
            Err(ClientError::Refused { code: ErrorCode::GroupIdNotFound, .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) async fn store(
        &self,
        admin: &Admin,
        topic: &Topic,
        copy: &Topic,
    ) -> Result<(), Error> {
        crate::translation::commit(admin, &copy.name, &self.encode(topic, copy)).await
    }

    fn encode(&self, topic: &Topic, copy: &Topic) -> Partitions<GroupOffset> {
        let column = |header: String, of: &dyn Fn(&Checkpoint) -> i64| {
            let deltas =
                self.checkpoints.windows(2).map(|it| (of(&it[1]) - of(&it[0])).to_string());
            let metadata = Str::from(format!("{header};{}", Vec::from_iter(deltas).join(",")));
            GroupOffset { offset: of(self.last()), leader_epoch: -1, metadata }
        };
        let hash = self.placement.hash.map_or("none", KeyHash::name);
        let header = format!("{},{hash},{}", copy.id, self.placement.allows_strays);
        let mut offsets = Partitions::new();
        for (index, at) in topic.partitions().into_iter().enumerate() {
            let offset = column(header.clone(), &|it| it.positions[index]);
            offsets.insert(at, GroupOffset { leader_epoch: self.epochs[index], ..offset });
        }
        for (index, at) in copy.partitions().into_iter().enumerate() {
            offsets.insert(at, column(self.digests[index].to_string(), &|it| it.ends[index]));
        }
        offsets
    }

    fn decode(offsets: &Partitions<GroupOffset>, topic: &Topic, copy: &Topic) -> Option<Self> {
        let columns = |of: &Topic| -> Option<Vec<Column>> {
            of.partitions().iter().map(|at| Column::decode(&offsets.get(at)?.metadata)).collect()
        };
        let sources = columns(topic)?;
        let targets = columns(copy)?;
        let first = sources.first()?;
        let count = first.offsets.len();
        let [id, hash, allows_strays] = Vec::from_iter(first.header.split(','))[..] else {
            return None;
        };
        if id != copy.id.to_string()
            || sources.iter().chain(&targets).any(|it| it.offsets.len() != count)
        {
            return None;
        }
        // The last checkpoint has the most records, and their number must not overflow.
        targets.iter().try_fold(0_i64, |sum, it| sum.checked_add(*it.offsets.last()?))?;
        let row = |columns: &[Column], at: usize| columns.iter().map(|it| it.offsets[at]).collect();
        let checkpoint = |at| Checkpoint { positions: row(&sources, at), ends: row(&targets, at) };
        let epoch = |at| offsets.get(&at).map_or(-1, |it| it.leader_epoch);
        Some(Self {
            epochs: topic.partitions().into_iter().map(epoch).collect(),
            placement: Placement {
                hash: KeyHash::from_name(hash),
                allows_strays: allows_strays.parse().ok()?,
                sources: sources.len(),
                targets: targets.len(),
            },
            checkpoints: (0..count).map(checkpoint).collect(),
            digests: targets.iter().map(|it| it.header.parse().ok()).collect::<Option<_>>()?,
        })
    }
}

/// The metadata of one partition.
struct Column {
    header: String,
    /// One for each checkpoint.
    offsets: Vec<i64>,
}

impl Column {
    fn decode(text: &str) -> Option<Self> {
        let (header, deltas) = text.split_once(';')?;
        let mut offsets = vec![0_i64];
        for delta in deltas.split_terminator(',') {
            let delta = i64::try_from(delta.parse::<u64>().ok()?).ok()?;
            offsets.push(offsets.last()?.checked_add(delta)?);
        }
        Some(Self { header: header.to_owned(), offsets })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(name: &'static str, id: u8, count: usize) -> Topic {
        Topic {
            name: name.into(),
            id: wire::Uuid([id; 16]),
            leaders: vec![1; count],
            replication_factor: 1,
        }
    }

    #[test]
    fn a_long_copy_keeps_few_checkpoints_and_reads_them_back() {
        let (source, copy) = (topic("t", 1, 2), topic("t.ottla-new", 2, 1));
        let placement =
            Placement { hash: Some(KeyHash::Crc32), allows_strays: false, sources: 2, targets: 1 };
        let mut progress = Progress { epochs: vec![3, -1], ..Progress::new(placement) };
        for step in 1..=5_000_i64 {
            let positions = vec![step << 30, step];
            progress
                .push(Checkpoint { positions, ends: vec![(step << 30) + step] }, vec![u64::MAX]);
        }
        assert_eq!(progress.checkpoints.len(), CHECKPOINTS_MAX);
        assert_eq!(
            (progress.checkpoints[0].records(), progress.previous().positions[1]),
            (0, 4_999)
        );
        let stored = progress.encode(&source, &copy);
        assert!(stored.values().all(|it| it.metadata.len() < 4_096));
        assert_eq!(Progress::decode(&stored, &source, &topic("t.ottla-new", 3, 1)), None);
        assert_eq!(Progress::decode(&stored, &topic("t", 1, 3), &copy), None);
        assert_eq!(Progress::decode(&stored, &source, &copy), Some(progress));
    }

    #[test]
    fn more_records_than_can_be_counted_are_no_progress() {
        let (source, copy) = (topic("t", 1, 1), topic("t.ottla-new", 2, 2));
        let placement = Placement { hash: None, allows_strays: false, sources: 1, targets: 2 };
        let mut progress = Progress::new(placement);
        progress.checkpoints.push(Checkpoint { positions: vec![1], ends: vec![i64::MAX, 1] });
        assert_eq!(Progress::decode(&progress.encode(&source, &copy), &source, &copy), None);
    }
}
