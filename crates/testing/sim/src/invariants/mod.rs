//! The invariants that every history must satisfy, each in its own file.

mod acknowledged;
mod commits;
mod committed;
mod compaction;
mod contiguous;
mod corruption;
mod deleted;
mod delivered;
mod duplicates;
mod forward;
mod high_watermark;
mod invented;
mod liveness;
mod lock_expiry;
mod log_start;
mod order;
mod ownership;
mod queues;
mod served;
mod share_locks;
mod stable;
mod timestamps;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::audit::StoredPartition;
use crate::history::{Entry, Event, Partition, Recorded, Sent, Status};
use crate::plan::{Cleanup, ClientPlan, Plan, TopicPlan};
use crate::rot::Rotten;

/// A broken invariant.
#[derive(Debug, Clone)]
pub struct Violation {
    pub invariant: &'static str,
    /// The details.
    pub what: String,
    /// `None` if it is not about one partition.
    pub partition: Option<Partition>,
    /// The time when it was observed.
    pub at: Duration,
}

/// Checks all invariants on a run.
#[must_use]
pub fn check(plan: &Plan, history: &Recorded, kept: &[StoredPartition]) -> Vec<Violation> {
    let case = Case::new(plan, history, kept);
    let mut found = Vec::new();
    for Entry { at, event, .. } in &history.entries {
        if let Event::Wrong { invariant, what } = event {
            found.push(Violation { invariant, what: what.clone(), partition: None, at: *at });
        }
    }
    for check in [
        acknowledged::check,
        commits::check,
        committed::check,
        compaction::check,
        corruption::check,
        contiguous::check,
        deleted::check,
        delivered::check,
        duplicates::check,
        forward::check,
        high_watermark::check,
        invented::check,
        served::check,
        share_locks::check,
        liveness::check,
        log_start::check,
        order::check,
        ownership::check,
        queues::check,
        lock_expiry::check,
        stable::check,
        timestamps::check,
    ] {
        check(&case, &mut found);
    }
    found
}

/// A run with the data that the invariants need.
pub(crate) struct Case<'a> {
    plan: &'a Plan,
    history: &'a Recorded,
    kept: &'a [StoredPartition],
    /// The power losses that may have removed committed records.
    losses: Vec<Duration>,
    /// The logs with a corrupt batch, and the times when they may have been truncated there: at a
    /// power loss, or at a later end of the process, since recovery stops before a batch that is
    /// not valid.
    rotten: BTreeMap<&'a Partition, Rot<'a>>,
    /// The times when a node may not know yet that another one leads in its place. Until then it
    /// answers questions with what it knows, as in Apache Kafka.
    separated: Vec<(Duration, Duration)>,
    end: Duration,
}

/// So long after it can reach the others again, a node may not know what has changed.
const CATCH_UP_MAX: Duration = Duration::from_secs(3);

/// The times when a node hung, or could not reach the others or store their metadata in time.
fn separated(history: &Recorded) -> Vec<(Duration, Duration)> {
    let mut separated: Vec<(Duration, Duration)> = Vec::new();
    let mut since: BTreeMap<&str, Duration> = BTreeMap::new();
    for Entry { at, event, .. } in &history.entries {
        let Event::Fault(fault) = event else { continue };
        let Some((node, what)) = fault.split_once(": ") else { continue };
        let names = ["Apart", "CutOff", "Hang", "Latency", "StalledDisk", "FullDisk"];
        if names.iter().any(|name| what.starts_with(name)) {
            since.insert(node, *at);
        } else if let Some(since) = since.remove(node) {
            separated.push((since, *at + CATCH_UP_MAX));
        }
    }
    separated
}

struct Rot<'a> {
    batches: Vec<&'a Rotten>,
    losses: Vec<Duration>,
}

impl<'a> Case<'a> {
    fn new(plan: &'a Plan, history: &'a Recorded, kept: &'a [StoredPartition]) -> Self {
        let end = history.entries.last().map_or(Duration::ZERO, |entry| entry.at);
        let losses: Vec<Duration> =
            if plan.is_durable() { Vec::new() } else { history.power_losses().collect() };
        let mut rotten: BTreeMap<&Partition, Rot<'_>> = BTreeMap::new();
        for Entry { at, event, .. } in &history.entries {
            match event {
                Event::BitRot(batch) => {
                    let rot = || Rot { batches: Vec::new(), losses: losses.clone() };
                    let rot = rotten.entry(&batch.partition).or_insert_with(rot);
                    rot.batches.push(batch);
                }
                // The process may have been down when the batch became corrupt.
                Event::Down(_) | Event::Up => {
                    rotten.values_mut().for_each(|rot| rot.losses.push(*at))
                }
                _ => {}
            }
        }
        Self { plan, history, kept, losses, rotten, separated: separated(history), end }
    }

    /// Counts the power losses before that time, and the other events that may have truncated this
    /// log.
    fn era(&self, partition: &Partition, at: Duration) -> usize {
        let losses = self.rotten.get(partition).map_or(&self.losses, |rot| &rot.losses);
        losses.iter().filter(|loss| **loss < at).count()
    }

    /// Tells whether an answer of that time may be that of a node which leads no more.
    fn may_be_old(&self, at: Duration) -> bool {
        self.separated.iter().any(|(from, to)| (*from..=*to).contains(&at))
    }

    fn is_rotten(&self, partition: &Partition) -> bool {
        self.rotten.contains_key(partition)
    }

    fn topic(&self, partition: &Partition) -> Option<&'a TopicPlan> {
        self.plan.topic(&partition.0)
    }

    /// Tells whether a power loss may remove acknowledged records of this partition.
    fn may_lose(&self, partition: &Partition) -> bool {
        self.is_rotten(partition) || self.topic(partition).is_none_or(|topic| !topic.flushed)
    }

    /// Tells whether a record that was acknowledged at `from` must still exist at `to`.
    fn holds(&self, partition: &Partition, from: Duration, to: Duration) -> bool {
        !self.may_lose(partition) || self.era(partition, from) == self.era(partition, to)
    }

    /// Tells whether records at the start of the log may be deleted.
    fn may_delete(&self, partition: &Partition) -> bool {
        let Some(nth) = self.plan.topics.iter().position(|topic| topic.name == partition.0) else {
            return true;
        };
        let deletes =
            |client: &ClientPlan| matches!(client, ClientPlan::Deleter { topic } if *topic == nth);
        self.plan.topics[nth].cleanup == Cleanup::Retention || self.plan.clients.iter().any(deletes)
    }

    /// Tells whether offsets may be missing between records: compaction removed them, or
    /// transaction markers use them.
    fn may_skip(&self, partition: &Partition) -> bool {
        self.is_compacted(partition)
            || self.topic(partition).is_some_and(|topic| topic.transactions)
    }

    fn is_compacted(&self, partition: &Partition) -> bool {
        self.topic(partition).is_some_and(|topic| topic.cleanup == Cleanup::Compact)
    }

    /// Returns the acknowledged records of a partition with their numbers.
    fn acknowledged(&self, partition: &Partition) -> impl Iterator<Item = (u64, &'a Sent)> {
        let of_it = self.sent_to(partition);
        of_it.filter(|(_, sent)| sent.status == Status::Done)
    }

    fn sent_to(&self, partition: &Partition) -> impl Iterator<Item = (u64, &'a Sent)> {
        let partition = partition.clone();
        let numbered = (0..).zip(&self.history.sent);
        numbered.filter(move |(_, sent)| sent.partition == partition)
    }

    /// Returns the events with their times.
    fn events(&self) -> impl Iterator<Item = (Duration, &'a Event)> {
        self.history.entries.iter().map(|entry| (entry.at, &entry.event))
    }
}

impl StoredPartition {
    /// Returns the offset of the first stored record.
    fn first_offset(&self) -> i64 {
        self.records.first().map_or(self.end, |seen| seen.offset)
    }

    /// Tells whether the offset is in a range that cannot be read.
    fn is_hole(&self, offset: i64) -> bool {
        self.holes.iter().any(|(first, last)| (*first..=*last).contains(&offset))
    }

    /// Returns the numbers of the records by offset. Leaves out records with invalid content.
    fn by_offset(&self) -> BTreeMap<i64, u64> {
        let of_ours =
            self.records.iter().filter_map(|seen| Some((seen.offset, seen.record.clone().ok()?)));
        of_ours.collect()
    }

    fn violation(&self, invariant: &'static str, what: String) -> Violation {
        Violation { invariant, what, partition: Some(self.partition.clone()), at: self.read_at }
    }
}
