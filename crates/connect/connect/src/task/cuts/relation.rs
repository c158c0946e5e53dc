//! Finds the cuts of a table or view of standard SQL, for its `CREATE SINK`.
//!
//! A relation's commits are Kafka transactions, one after the other. So its last stable offsets are a
//! cut, with two exceptions that the records' headers reveal:
//!
//! - A commit's markers reach its partitions one by one. Where a transaction was still open at the
//!   listing, the cut moves on past the records of a commit that the sink has begun elsewhere.
//! - A view writes a large epoch in several transactions. The cut moves on until the last has come.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use client_core::{Admin, Cluster, ConsumedRecord, Error};
use env::Instant;
use system_topics::commit_marks::{COMMIT_HEADER, CONTINUED_HEADER, EPOCH_HEADER};
use wire::Str;
use wire::offset_spec::LATEST;

/// The commits that are remembered of a partition. Only single appended rows can follow an open one.
const COMMITS_MAX: usize = 256;
/// Appended rows can move the offsets at any time. They depend on no other commit.
const LISTINGS_MAX: usize = 20;
/// After this time without a record the cut is listed again, since a truncated log never reaches it.
const STALL_MAX: Duration = Duration::from_secs(5);
/// The rest of an epoch may take this long without a warning.
const QUIET_TIME: Duration = Duration::from_secs(20);

#[derive(Default)]
struct Partition {
    /// From the last stable offset to the high watermark, or to the first record of a later commit.
    unstable: Range<i64>,
    /// The last commits of which the sink has taken a record.
    commits: VecDeque<Bytes>,
}

pub(super) struct RelationCut {
    topic: Str,
    is_append_only: bool,
    /// Empty while the sink waits for the first record after a cut.
    partitions: BTreeMap<i32, Partition>,
    /// Whether the sink has all stable records, and so knows the commits that it has to complete.
    is_completing: bool,
    /// An epoch whose last transaction has not been seen, and the last whose has.
    continued_epoch: i64,
    ended_epoch: i64,
    /// When a record last came, or the cut was listed.
    read_at: Option<Instant>,
}

fn header<'a>(record: &'a ConsumedRecord, name: &str) -> Option<&'a Bytes> {
    record.headers.iter().rfind(|it| it.key == name.as_bytes())?.value.as_ref()
}

fn commit_of(record: &ConsumedRecord) -> Option<&Bytes> {
    header(record, COMMIT_HEADER).or_else(|| header(record, EPOCH_HEADER))
}

impl RelationCut {
    pub(super) fn new(topic: &str, is_append_only: bool) -> Self {
        Self {
            topic: Str::copy_from(topic),
            is_append_only,
            partitions: BTreeMap::new(),
            is_completing: false,
            continued_epoch: 0,
            ended_epoch: 0,
            read_at: None,
        }
    }

    /// The offset up to which a partition is read; `None` between two transactions of the target.
    pub(super) fn end(&self, partition: i32) -> Option<i64> {
        let found = self.partitions.get(&partition).map_or(0..0, |it| it.unstable.clone());
        let end = if self.is_completing { found.end } else { found.start };
        (!self.partitions.is_empty()).then_some(end)
    }

    /// Follows the moment at which all partitions are at their [`Self::end`]. Returns whether
    /// they have new ends.
    pub(super) fn complete(&mut self) -> bool {
        !std::mem::replace(&mut self.is_completing, true)
    }

    /// Forgets the cut that was reached. Returns false if the target may not commit there.
    pub(super) fn finish(&mut self) -> bool {
        self.partitions.clear();
        self.continued_epoch <= self.ended_epoch
    }

    /// Whether the rest of a large epoch is overdue.
    pub(super) fn is_stalled(&self, now: Instant) -> bool {
        self.continued_epoch > self.ended_epoch
            && self.read_at.is_some_and(|it| now >= it + QUIET_TIME)
    }

    /// Forgets everything, for a sink that reads its topic from another position.
    pub(super) fn reset(&mut self) {
        *self = Self::new(&self.topic, self.is_append_only);
    }

    /// Removes and returns the records beyond the cut. The first ones after a cut get the newest,
    /// so the records that a new task repeats are in one transaction with those that supersede them.
    pub(super) async fn limit(
        &mut self,
        cluster: &Cluster,
        records: &mut Vec<ConsumedRecord>,
    ) -> Result<Vec<ConsumedRecord>, Error> {
        let now = cluster.env().now();
        let is_due = if self.partitions.is_empty() {
            !records.is_empty()
        } else {
            records.is_empty() && self.read_at.is_none_or(|it| now >= it + STALL_MAX)
        };
        if is_due {
            let listed = list(cluster, &self.topic).await?;
            self.move_to(listed);
        }
        if is_due || !records.is_empty() {
            self.read_at = Some(now);
        }
        Ok(records.extract_if(.., |record| !self.admit(record)).collect())
    }

    fn move_to(&mut self, listed: BTreeMap<i32, Range<i64>>) {
        self.is_completing = false;
        self.partitions.retain(|index, _| listed.contains_key(index));
        for (index, unstable) in listed {
            self.partitions.entry(index).or_default().unstable = unstable;
        }
    }

    /// Returns whether a record is before the cut. Those of a partition must come in their order.
    fn admit(&mut self, record: &ConsumedRecord) -> bool {
        if self.end(record.partition).is_none_or(|end| record.offset >= end) {
            return false;
        }
        let commit = commit_of(record);
        let is_later = self.is_completing && !commit.is_some_and(|it| self.may_add(it));
        let Some(partition) = self.partitions.get_mut(&record.partition) else { return false };
        if is_later {
            partition.unstable.end = record.offset;
            return false;
        }
        if let Some(commit) = commit.filter(|it| partition.commits.back() != Some(*it)) {
            if partition.commits.len() == COMMITS_MAX {
                partition.commits.pop_front();
            }
            // A slice would keep the whole fetched batch in memory.
            partition.commits.push_back(Bytes::copy_from_slice(commit));
        }
        let epoch = header(record, EPOCH_HEADER)
            .and_then(|it| str::from_utf8(it).ok()?.parse::<i64>().ok());
        let newest = if header(record, CONTINUED_HEADER).is_some() {
            &mut self.continued_epoch
        } else {
            &mut self.ended_epoch
        };
        *newest = epoch.unwrap_or(0).max(*newest);
        true
    }

    /// A single appended row is written without a transaction, and so can be inside of another's.
    fn may_add(&self, commit: &Bytes) -> bool {
        let is_single = commit.ends_with(b":1") && commit.split(|it| *it == b' ').count() == 3;
        self.is_append_only && is_single
            || self.partitions.values().any(|it| it.commits.contains(commit))
    }
}

/// Returns the last stable offsets of one moment, each with a later high watermark.
async fn list(cluster: &Cluster, topic: &Str) -> Result<BTreeMap<i32, Range<i64>>, Error> {
    let partitions = cluster.partitions(topic, false).await?;
    let all = Vec::from_iter(partitions.iter().map(|it| (topic.clone(), it.partition_index)));
    let mut stable = ends(cluster, &all, true).await?;
    if stable.len() == 1 {
        return Ok(stable.into_iter().map(|(index, end)| (index, end..end)).collect());
    }
    // The partitions answer at different times, and a whole commit could fall between those.
    for _ in 0..LISTINGS_MAX {
        let again = ends(cluster, &all, true).await?;
        if std::mem::replace(&mut stable, again) == stable {
            break;
        }
    }
    let high = ends(cluster, &all, false).await?;
    let range =
        |(index, end): (i32, i64)| (index, end..high.get(&index).map_or(end, |it| end.max(*it)));
    Ok(stable.into_iter().map(range).collect())
}

async fn ends(
    cluster: &Cluster,
    partitions: &[(Str, i32)],
    is_stable: bool,
) -> Result<BTreeMap<i32, i64>, Error> {
    let mut ends = BTreeMap::new();
    for ((_, index), end) in
        Admin::new(cluster).offsets(partitions.to_vec(), LATEST, is_stable).await?
    {
        ends.insert(index, end?);
    }
    Ok(ends)
}

#[cfg(test)]
mod tests {
    use client_core::Header;

    use super::*;

    fn record(
        partition: i32,
        offset: i64,
        headers: &[(&'static str, &'static str)],
    ) -> ConsumedRecord {
        let header = |&(key, value): &(&'static str, &'static str)| Header {
            key: key.into(),
            value: Some(value.into()),
        };
        ConsumedRecord {
            topic: "t".into(),
            partition,
            offset,
            timestamp: 0,
            timestamp_type: None,
            leader_epoch: 0,
            delivery_count: None,
            key: None,
            value: None,
            headers: headers.iter().map(header).collect(),
        }
    }

    fn cut(listed: &[(i32, Range<i64>)]) -> RelationCut {
        let mut cut = RelationCut::new("t", false);
        cut.move_to(listed.iter().cloned().collect());
        cut
    }

    #[test]
    fn a_commit_whose_marker_is_in_one_partition_is_completed_in_the_other() {
        let mut cut = cut(&[(0, 2..2), (1, 0..5)]);
        let begun = [(COMMIT_HEADER, "1 a 7:2")];
        assert!(cut.admit(&record(0, 0, &begun)));
        assert!(!cut.admit(&record(1, 0, &begun)));
        assert!(cut.complete());
        assert!(cut.admit(&record(1, 0, &begun)));
        assert!(!cut.admit(&record(1, 2, &[(COMMIT_HEADER, "2 b 7:1")])));
        assert_eq!(cut.end(1), Some(2));
        assert!(!cut.complete() && cut.finish());
    }

    #[test]
    fn the_target_commits_after_the_last_transaction_of_an_epoch() {
        let mut cut = cut(&[(0, 2..2)]);
        assert!(cut.admit(&record(0, 0, &[(EPOCH_HEADER, "7"), (CONTINUED_HEADER, "")])));
        assert!(!cut.finish());
        cut.move_to([(0, 4..4)].into());
        assert!(cut.admit(&record(0, 2, &[(EPOCH_HEADER, "7")])));
        assert!(cut.finish());
    }
}
