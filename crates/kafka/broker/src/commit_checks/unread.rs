//! Finds the first record that a group has not read, for a queue's trimming, compaction and retention.
//!
//! A coordinator tells only whether its groups have committed up to an offset. The first round asks for
//! the end, which usually settles it. The later rounds search below it, with several offsets each.

use std::ops::Range;
use std::pin::Pin;
use std::sync::{Arc, Weak};

use group::{CheckedOffset, CommitStatus};
use metadata::ResourceType;
use replication::{GroupReaders, Partition};

use crate::state::Broker;

/// The offsets of a partition in one round.
const PROBES: i64 = 8;

/// The groups to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Awaited {
    Unexpired,
    All,
    /// Those of sinks and SQL queries, also if their offsets have expired.
    Jobs,
}

impl Awaited {
    fn has_read(self, status: CommitStatus) -> bool {
        match status {
            CommitStatus::NoGroup | CommitStatus::Committed => true,
            CommitStatus::ExpiredBehind => self != Self::All,
            CommitStatus::Behind => self == Self::Jobs,
            CommitStatus::Unknown | CommitStatus::JobBehind => false,
        }
    }
}

/// The result lies within `read..=at_most`.
#[derive(Debug)]
struct Search {
    read: i64,
    at_most: i64,
    is_first_round: bool,
}

impl Search {
    fn new(offsets: &Range<i64>) -> Self {
        Self { read: offsets.start.min(offsets.end), at_most: offsets.end, is_first_round: true }
    }

    /// In ascending order, and none once the search is over. The lowest offset ends the search at once
    /// if a group has not moved, or if a coordinator is not available.
    fn probes(&self) -> Vec<i64> {
        let unknown = self.at_most - self.read;
        if self.is_first_round && unknown > 0 {
            return vec![self.at_most];
        }
        let count = unknown.min(PROBES);
        (0..count).map(|nth| self.read + 1 + unknown / count * nth).collect()
    }

    fn note(&mut self, probe: i64, has_read: bool) {
        self.is_first_round = false;
        if !has_read {
            self.at_most = self.at_most.min(probe - 1);
        } else if probe <= self.at_most {
            self.read = probe;
        }
    }
}

impl Broker {
    /// For each range, its first offset that a group has not committed, or else its end. A coordinator
    /// that does not respond may have such a group.
    pub(crate) async fn first_unread(
        self: &Arc<Self>,
        ranges: &[(Arc<Partition>, Range<i64>)],
        awaited: Awaited,
    ) -> Vec<i64> {
        let mut searches = Vec::from_iter(ranges.iter().map(|(_, offsets)| Search::new(offsets)));
        loop {
            let mut places = Vec::new();
            let mut checked = Vec::new();
            for (place, (replica, _)) in ranges.iter().enumerate() {
                for offset in searches[place].probes() {
                    places.push(place);
                    checked.push(CheckedOffset {
                        topic: replica.topic().clone(),
                        topic_id: replica.topic_id(),
                        partition: replica.index(),
                        offset,
                    });
                }
            }
            if checked.is_empty() {
                return searches.iter().map(|it| it.read).collect();
            }
            let statuses = self.commit_statuses(checked.clone()).await;
            for ((place, probe), status) in places.into_iter().zip(checked.iter()).zip(statuses) {
                searches[place].note(probe.offset, awaited.has_read(status));
            }
        }
    }

    /// Makes compaction keep the tombstones that a group has not read, and retention wait for jobs.
    pub fn hold_unread_records(self: &Arc<Self>) {
        self.replicas.hold_logs_for(Box::new(Groups(Arc::downgrade(self))));
    }

    fn has_explicit_delete_retention(&self, topic: &str) -> bool {
        const OF_BROKER: &str = "log.cleaner.delete.retention.ms";
        let config = self.config();
        self.image().configs.value(ResourceType::Topic, topic, "delete.retention.ms").is_some()
            || config.static_config().get(OF_BROKER).is_some()
            || config.cluster_settings().contains_key(OF_BROKER)
            || config.broker_settings().contains_key(OF_BROKER)
    }
}

#[derive(Debug)]
struct Groups(Weak<Broker>);

impl GroupReaders for Groups {
    fn first_unread(
        &self,
        partition: &Arc<Partition>,
        offsets: Range<i64>,
    ) -> Pin<Box<dyn Future<Output = i64> + Send>> {
        let broker = self.0.upgrade();
        let partition = Arc::clone(partition);
        Box::pin(async move {
            let Range { start, end } = offsets;
            let Some(broker) = broker else { return start };
            if broker.has_explicit_delete_retention(partition.topic()) {
                return end;
            }
            // An expired group that returns would keep a deleted key forever.
            let unread = broker.first_unread(&[(partition, start..end)], Awaited::All).await;
            unread.first().copied().unwrap_or(start)
        })
    }

    fn first_unread_by_jobs(
        &self,
        ranges: Vec<(Arc<Partition>, Range<i64>)>,
    ) -> Pin<Box<dyn Future<Output = Vec<i64>> + Send>> {
        let broker = self.0.upgrade();
        Box::pin(async move {
            match broker {
                Some(broker) => broker.first_unread(&ranges, Awaited::Jobs).await,
                None => ranges.iter().map(|(_, offsets)| offsets.start).collect(),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_finds_the_lowest_commit_in_few_rounds() {
        let small = (0..40).flat_map(|end| (0..45).map(move |committed| (3..end, committed)));
        for (offsets, committed) in small.chain([(0..1 << 40, 987_654_321), (0..1 << 40, 0)]) {
            let mut search = Search::new(&offsets);
            let mut rounds = 0;
            while !search.probes().is_empty() {
                search.probes().into_iter().for_each(|it| search.note(it, it <= committed));
                rounds += 1;
            }
            assert_eq!(search.read, committed.max(offsets.start).min(offsets.end), "{offsets:?}");
            assert!(rounds <= if committed == 0 { 2 } else { 16 }, "{rounds} rounds");
        }
    }
}
