//! Turns the brokers' counters into rates. A round without a complete sample changes no estimate.

use reassignment::Partition;
use reassignment::goals::{Mobility, Traffic, Usage};

use super::{Key, Observation, PartitionState};

/// The rounds over which traffic is averaged.
const TRAFFIC_ROUNDS: i64 = 40;
/// Growth is averaged for much longer, because retention deletes whole segments.
const GROWTH_ROUNDS: i64 = 1_440;

/// The mean of all samples until they fill a window, and an exponential average from then on.
#[derive(Debug, Clone, Copy, Default)]
struct Rate {
    per_second: f64,
    covered_ms: i64,
}

impl Rate {
    fn add(&mut self, amount: f64, elapsed_ms: i64, window_ms: i64) {
        self.covered_ms = (self.covered_ms + elapsed_ms).min(window_ms).max(elapsed_ms);
        let surprise = amount * 1_000.0 - self.per_second * elapsed_ms as f64;
        self.per_second += surprise / self.covered_ms as f64;
    }
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    at_ms: i64,
    epoch: i32,
    /// In the order of the fields of [`Traffic`].
    counts: [u64; 3],
    size: u64,
}

impl Sample {
    fn of(seen: &Observation, partition: &PartitionState) -> Option<Self> {
        let leader = seen.counters(partition.leader, partition.key)?;
        let mut followers = 0_u64;
        for id in partition.isr.iter().filter(|id| **id != partition.leader) {
            followers = followers.saturating_add(seen.counters(*id, partition.key)?.bytes_out);
        }
        let counts = [leader.bytes_in, leader.bytes_out, followers];
        Some(Self { at_ms: seen.now_ms, epoch: partition.epoch, counts, size: leader.size })
    }
}

#[derive(Debug, Default)]
struct Track {
    key: Key,
    target: Vec<i32>,
    size: Option<u64>,
    last: Option<Sample>,
    traffic: Option<[Rate; 3]>,
    growth: Rate,
}

impl Track {
    fn update(&mut self, seen: &Observation, partition: &PartitionState) {
        self.size = seen.counters(partition.leader, self.key).map(|it| it.size).or(self.size);
        let Some(new) = Sample::of(seen, partition) else { return };
        // With another epoch, the counters may be those of other brokers or processes.
        let Some(old) = self.last.replace(new).filter(|old| old.epoch == new.epoch) else { return };
        let (elapsed_ms, counts) = (new.at_ms - old.at_ms, old.counts.into_iter().zip(new.counts));
        if elapsed_ms <= 0 || counts.clone().any(|(old, new)| new < old) {
            return;
        }
        for (rate, (old, new)) in self.traffic.get_or_insert_default().iter_mut().zip(counts) {
            rate.add((new - old) as f64, elapsed_ms, seen.settings.rounds(TRAFFIC_ROUNDS));
        }
        let grown = new.size as f64 - old.size as f64;
        self.growth.add(grown, elapsed_ms, seen.settings.rounds(GROWTH_ROUNDS));
    }

    fn usage(&self, seen: &Observation, state: &PartitionState) -> Usage {
        let may_move = state.target.iter().all(|id| seen.is_up(*id))
            && self.traffic.is_some()
            && !seen.settings.excludes(&state.topic);
        let mobility = if state.is_reassigning() || state.leader < 0 || self.size.is_none() {
            Mobility::Pinned
        } else if may_move && state.lagging().next().is_none() {
            Mobility::Free
        } else if may_move && state.lagging().all(|id| seen.is_degraded(id)) {
            Mobility::RepairOrDisk
        } else {
            Mobility::RepairOnly
        };
        let [produced, read_from_leader, read_from_followers] =
            self.traffic.unwrap_or_default().map(|rate| rate.per_second);
        let (topic, replicas) = (state.topic.clone(), state.target.clone());
        Usage {
            partition: Partition {
                topic,
                index: self.key.1,
                replicas,
                bytes: self.size.unwrap_or(0),
            },
            traffic: Traffic { produced, read_from_leader, read_from_followers },
            mobility,
        }
    }
}

/// In the order of the last observation's partitions.
#[derive(Debug, Default)]
pub(super) struct Loads(Vec<Track>);

impl Loads {
    /// Returns the partitions whose replicas have changed since the last round.
    pub(super) fn update(&mut self, seen: &Observation) -> Vec<Key> {
        let (mut old, mut changed) =
            (std::mem::take(&mut self.0).into_iter().peekable(), Vec::new());
        for partition @ PartitionState { key, target, .. } in &seen.partitions {
            while old.next_if(|it| it.key < *key).is_some() {}
            let new = || Track { key: *key, target: target.clone(), ..Track::default() };
            let mut track = old.next_if(|it| it.key == *key).unwrap_or_else(new);
            if track.target != *target {
                track.target.clone_from(target);
                changed.push(*key);
            }
            track.update(seen, partition);
            self.0.push(track);
        }
        changed
    }

    /// From the next sample on, the averages have only the traffic that follows.
    pub(super) fn restart(&mut self) {
        let rates = self.0.iter_mut().flat_map(|track| track.traffic.iter_mut().flatten());
        rates.for_each(|rate| rate.covered_ms = 0);
    }

    pub(super) fn usages(&self, seen: &Observation) -> Vec<Usage> {
        self.0.iter().zip(&seen.partitions).map(|(track, it)| track.usage(seen, it)).collect()
    }

    /// By how many bytes per second each partition grows. One that is not known for this long counts
    /// in proportion.
    pub(super) fn growth(&self, span_ms: i64) -> impl Iterator<Item = f64> {
        let share = move |rate: Rate| (rate.covered_ms as f64 / span_ms as f64).min(1.0);
        self.0.iter().map(move |track| track.growth.per_second * share(track.growth))
    }
}
