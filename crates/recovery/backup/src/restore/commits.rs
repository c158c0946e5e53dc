//! Replays a stored `__consumer_offsets` up to its cut, as a group coordinator would.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use records::BatchView;
use system_topics::{commit_metadata, jobs};
use wire::stored::group::GroupRecord;

use super::transactions::marker_of;
use super::{Plan, TopicPlan};
use crate::Error;
use crate::repository::damaged;

pub(super) const BATCH_BYTES_MAX: usize = 256 << 20;

/// A group, a topic and a partition.
pub(super) type Key = (String, String, i32);
pub(super) type Commits = BTreeMap<Key, Commit>;
/// By group: the producer IDs that a query has had.
pub(super) type Producers = BTreeMap<String, BTreeSet<i64>>;

pub(super) struct Commit {
    /// Its offset in the log. The later record wins, whichever transaction commits first.
    position: i64,
    /// The offset and its metadata, or `None` if they were deleted.
    pub(super) value: Option<(i64, String)>,
}

/// The state of one partition of the log.
#[derive(Default)]
struct Replay {
    committed: Commits,
    /// By producer ID.
    pending: BTreeMap<i64, Commits>,
    producers: Producers,
    committers: BTreeSet<i64>,
}

impl Plan {
    /// Returns `None`, with a warning, if the log cannot be read.
    pub(super) async fn replay(&mut self, log: &TopicPlan) -> Result<Option<Commits>, Error> {
        match self.read_commits(log).await {
            Err(error) if self.is_of_one_topic(&error) => {
                self.warnings.push(format!("the stored offset commits cannot be read: {error}"));
                Ok(None)
            }
            commits => commits.map(Some),
        }
    }

    async fn read_commits(&mut self, log: &TopicPlan) -> Result<Commits, Error> {
        log.failure.clone().map_or(Ok(()), Err)?;
        let mut commits = Commits::new();
        for part in &log.parts {
            let mut replay = Replay::default();
            for piece in part.kept() {
                let bytes = self.read(log, piece).await?;
                for batch in records::batches(&bytes).flatten() {
                    if (piece.from..part.end).contains(&batch.last_offset()) {
                        replay.apply(&batch, &self.aborted).ok_or_else(|| {
                            damaged(&self.store, &piece.chunk.key(), "a commit is not valid")
                        })?;
                    }
                }
            }
            commits.append(&mut replay.committed);
            self.query_producers.append(&mut replay.producers);
            self.committers.append(&mut replay.committers);
        }
        Ok(commits)
    }
}

impl Replay {
    /// Returns `None` if the batch cannot be decoded.
    fn apply(&mut self, batch: &BatchView<'_>, aborted: &BTreeSet<(i64, i16)>) -> Option<()> {
        let id = batch.producer_id();
        if batch.is_control() {
            let is_committed = marker_of(batch).is_some_and(|it| it.committed)
                && !aborted.contains(&(id, batch.producer_epoch()));
            for (key, commit) in
                self.pending.remove(&id).filter(|_| is_committed).unwrap_or_default()
            {
                if self.committed.get(&key).is_none_or(|known| known.position < commit.position) {
                    self.committed.insert(key, commit);
                }
            }
            return Some(());
        }
        let commits = if batch.is_transactional() {
            self.committers.insert(id);
            self.pending.entry(id).or_default()
        } else {
            &mut self.committed
        };
        for record in batch.records(BATCH_BYTES_MAX).ok()?.iter() {
            let record = record.ok()?;
            // The other record types describe members, and a later release may add some.
            let Some(key @ [0, 0 | 1, ..]) = record.key else { continue };
            let (key, value) =
                (Bytes::copy_from_slice(key), record.value.map(Bytes::copy_from_slice));
            let (group, topic, partition, value) = match GroupRecord::decode(key, value).ok()? {
                GroupRecord::OffsetCommit { key, value } => {
                    (key.group, key.topic, key.partition, value.map(|it| (it.offset, it.metadata)))
                }
                GroupRecord::LegacyOffsetCommit { key, value } => {
                    (key.group, key.topic, key.partition, value.map(|it| (it.offset, it.metadata)))
                }
                _ => continue,
            };
            let value =
                value.filter(|it| it.0 >= 0).map(|(offset, text)| (offset, text.to_string()));
            if jobs::of_query(&group).is_some() {
                let ids = self.producers.entry(group.to_string()).or_default();
                if batch.is_transactional() {
                    ids.insert(id);
                } else if let Some((_, metadata)) = &value {
                    ids.extend(commit_metadata::producers(metadata));
                }
            }
            let key = (group.to_string(), topic.to_string(), partition);
            commits.insert(key, Commit { position: record.offset, value });
        }
        Some(())
    }
}
