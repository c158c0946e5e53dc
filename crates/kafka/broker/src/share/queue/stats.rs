//! The depth and the counters of queues, for tools and for metrics.

use std::collections::BTreeMap;
use std::ops::Range;

use metrics::Text;
use metrics::table::queues as table;
use parking_lot::{Mutex, MutexGuard};
use replication::Partition;
use share::ShareKey;
use share::coordinator::Summary;
use share::partition::RecordState;
use share::queue::{Cause, Limit, Settings, Stats};
use wire::extensions::QueueStats;
use wire::{ErrorCode, Str};

use super::limits::describe;
use super::settings::QueueSettings;
use crate::share::partition::{Access, Phase, SharedPartition};
use crate::state::Broker;

/// The labels of [`Cause::ALL`].
const CAUSES: [&str; Cause::ALL.len()] =
    ["rejected", "delivery_limit", "expired", "invalid_header"];

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    discarded: [u64; CAUSES.len()],
    pub(super) dead_letters: u64,
    pub(super) failures: u64,
    pub(super) cycles: u64,
    /// Delayed records that were deleted from the log.
    pub(super) deleted_timers: u64,
}

/// The counters by group.
#[derive(Debug, Default)]
pub(in crate::share) struct Counters(Mutex<BTreeMap<Str, Counts>>);

impl Counters {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Str, Counts>> {
        self.0.lock()
    }

    pub(super) fn update(&self, group_id: &Str, change: impl FnOnce(&mut Counts)) {
        change(self.lock().entry(group_id.clone()).or_default());
    }

    pub(super) fn count_discarded(&self, group_id: &Str, more: [u64; CAUSES.len()]) {
        if more.iter().any(|count| *count > 0) {
            self.update(group_id, |counts| {
                counts.discarded.iter_mut().zip(more).for_each(|(count, more)| *count += more);
            });
        }
    }

    /// Drops the counters of a group that is no longer a queue.
    pub(in crate::share) fn forget(&self, group_id: &Str) {
        self.lock().remove(group_id);
    }
}

/// The statistics of a share partition of which only the start and the number of finished offsets
/// above it are known. After records were deleted, the depth is an upper bound.
fn summarized(replica: &Partition, start_offset: i64, finished: i64) -> (i64, Stats) {
    let first = start_offset.max(replica.log_start_offset());
    let finished = with_jumps(replica, start_offset, finished);
    let finished = (finished - (first - start_offset)).max(skipped(replica, first..i64::MAX));
    let depth = (replica.high_watermark() - first - finished).max(0);
    (first, Stats { depth, unscanned_offset: Some(first), ..Stats::default() })
}

/// The number of committed offsets in a range that a restore has skipped.
fn skipped(replica: &Partition, offsets: Range<i64>) -> i64 {
    let jumps = replica.jumps(offsets.start..offsets.end.min(replica.high_watermark()));
    jumps.iter().map(|jump| jump.end - jump.start).sum()
}

/// Adds the skipped offsets to a stored number of finished ones. A queue that has scanned past them
/// has counted them already, as far as 32 bits allow.
fn with_jumps(replica: &Partition, start_offset: i64, finished: i64) -> i64 {
    let skipped = skipped(replica, start_offset..i64::MAX);
    if finished < skipped.min(i32::MAX.into()) { finished + skipped } else { finished.max(skipped) }
}

fn complete(replica: &Partition, (start_offset, stats): (i64, Stats)) -> QueueStats {
    let oldest = || stats.oldest_timestamp.or_else(|| replica.time_at(start_offset));
    QueueStats {
        start_offset,
        end_offset: replica.high_watermark(),
        depth: stats.depth,
        acquired: stats.acquired as i64,
        delayed: stats.delayed as i64,
        dead_letters: stats.dead_letters as i64,
        oldest_timestamp: (stats.depth > 0).then(oldest).flatten().unwrap_or(-1),
        ..QueueStats::default()
    }
}

/// When the first unfinished record was or will be due; `None` if that is unknown.
fn due_ms(replica: &Partition, settings: &Settings, stats: &Stats, now_ms: i64) -> Option<i64> {
    if settings.delay_ms == 0 && !settings.has_header_times {
        return Some(0);
    }
    let scanned_ms = stats.due_ms.unwrap_or(i64::MAX);
    match stats.unscanned_offset.filter(|_| stats.depth > 0 && scanned_ms > now_ms) {
        None => Some(scanned_ms),
        Some(_) if settings.has_header_times => None,
        Some(offset) => Some(replica.time_at(offset)?.saturating_add(settings.delay_ms)),
    }
}

impl SharedPartition {
    /// The start offset and the statistics, and the state epoch of a queue. `None` unless loaded.
    fn stats(&self, broker: &Broker) -> Option<((i64, Stats), Option<i32>)> {
        if let Phase::Active(machine) = &self.lock().phase {
            let (start_offset, stats) = summarized(
                &self.replica,
                machine.start_offset(),
                machine.delivery_complete_count(),
            );
            let acquired = machine.runs().filter(|run| run.2 == RecordState::Acquired);
            let acquired = acquired.map(|(first, last, ..)| (last - first + 1) as usize).sum();
            return Some(((start_offset, Stats { acquired, ..stats }), None));
        }
        let stats = self.with_queue(broker, |served| {
            let (machine, end) = (&served.machine, self.replica.high_watermark());
            let mut stats = machine.stats(end);
            for jump in self.replica.jumps(machine.scan_offset()..end) {
                let overlap = |(first, last): (i64, i64)| {
                    (jump.end.min(last + 1) - jump.start.max(first)).max(0)
                };
                let finished: i64 = machine.finished_ahead().map(overlap).sum();
                stats.depth = (stats.depth - (jump.end - jump.start - finished)).max(0);
            }
            ((served.machine.start_offset(), stats), Some(served.state_epoch))
        });
        match stats {
            Access::Done(stats) => Some(stats),
            Access::Loading | Access::Refused(_) => None,
        }
    }
}

impl Broker {
    /// The part of a share partition's lag that a restore has skipped; 0 without a local replica.
    pub(crate) fn skipped_lag(&self, topic: &str, partition: i32, stored: &Summary) -> i64 {
        let finished = stored.delivery_complete_count.into();
        let replica = self.replicas.get(topic, partition);
        replica.map_or(0, |replica| with_jumps(&replica, stored.start_offset, finished) - finished)
    }

    /// The statistics of a share partition that this broker leads. `stored` is its stored state.
    pub(crate) fn queue_stats(&self, key: &ShareKey, stored: &Summary) -> Option<QueueStats> {
        let image = self.image();
        let replica = self.replicas.get(&image.topics.by_id(key.topic_id)?.name, key.partition);
        let replica = replica.ok().filter(|replica| replica.is_leader())?;
        let loaded =
            self.shares.get(key).map(|it| it.with_queue(self, |served| served.settings.machine));
        let settings = match loaded {
            Some(Access::Done(settings)) => settings,
            _ => QueueSettings::of(&image, &self.config(), &key.group_id).machine,
        };
        let has_consumers = self.shares.sessions().has_multiplexed(&key.group_id);
        let now_ms = self.env.clock().wall_ms();
        let complete = |stats: (i64, Stats)| QueueStats {
            due_timestamp: due_ms(&replica, &settings, &stats.1, now_ms).map_or(-1, |ms| ms.max(1)),
            has_consumers,
            lacks_dead_letter_topic: !settings.has_dead_letters,
            ..complete(&replica, stats)
        };
        if let Some(shared) = self.shares.get(key)
            && let Some((stats, state_epoch)) = shared.stats(self)
        {
            if state_epoch.is_none_or(|epoch| epoch >= stored.state_epoch) {
                return Some(complete(stats));
            }
            // The state was reset through another broker.
            self.shares.remove(&shared, ErrorCode::FencedStateEpoch);
        }
        let finished = stored.delivery_complete_count.max(0).into();
        let stats = || QueueStats {
            is_estimate: true,
            ..complete(summarized(&replica, stored.start_offset, finished))
        };
        (stored.start_offset >= 0).then(stats)
    }

    /// Writes the metrics of queues, at most `max` samples of each.
    pub fn write_queue_metrics(&self, text: &mut Text, max: usize) {
        let now_ms = self.env.clock().wall_ms();
        let mut sums: BTreeMap<(Str, Str), [i64; 6]> = BTreeMap::new();
        let mut limited: BTreeMap<(Str, Str), [i64; Limit::ALL.len()]> = BTreeMap::new();
        for shared in self.shares.queues(None) {
            let Some((stats, _)) = shared.stats(self) else { continue };
            let Stats { timers, limit, .. } = stats.1;
            let stats = complete(&shared.replica, stats);
            let name = (shared.key.group_id.clone(), shared.replica.topic().clone());
            let counts = limited.entry(name.clone()).or_default();
            if let Some(limit) = limit {
                counts[limit as usize] += 1;
            }
            let [depth, acquired, delayed, dead, indexed, age_ms] = sums.entry(name).or_default();
            *indexed += timers as i64;
            *depth += stats.depth;
            *acquired += stats.acquired;
            *delayed += stats.delayed;
            *dead += stats.dead_letters;
            if stats.oldest_timestamp >= 0 {
                *age_ms = (*age_ms).max(now_ms - stats.oldest_timestamp);
            }
        }
        let mut counters = self.shares.counters.lock().clone();
        for (group, _) in sums.keys() {
            counters.entry(group.clone()).or_default();
        }
        if counters.is_empty() {
            return;
        }
        let gauges = [
            &table::DEPTH,
            &table::IN_FLIGHT,
            &table::DELAYED,
            &table::DEAD_LETTERS_PENDING,
            &table::TIMERS,
        ];
        for (place, gauge) in gauges.into_iter().enumerate() {
            let mut family = text.family(gauge);
            for ((group, topic), sums) in sums.iter().take(max) {
                family.sample([group, topic], sums[place]);
            }
        }
        let mut family = text.family(&table::OLDEST_AGE);
        for ((group, topic), [.., age_ms]) in sums.iter().take(max) {
            family.sample([group, topic], *age_ms as f64 / 1000.0);
        }
        let mut family = text.family(&table::LIMITED);
        for ((group, topic), counts) in limited.iter().take(max) {
            for (limit, count) in Limit::ALL.into_iter().zip(counts) {
                family.sample([group, topic, describe(limit).0], *count);
            }
        }
        write_counters(text, counters.iter().take(max).collect());
    }
}

fn write_counters(text: &mut Text, groups: Vec<(&Str, &Counts)>) {
    let mut family = text.family(&table::DISCARDED);
    for (group, counts) in &groups {
        for (cause, count) in CAUSES.into_iter().zip(counts.discarded) {
            family.sample([group, cause], count);
        }
        family.sample([group, "deleted_while_delayed"], counts.deleted_timers);
    }
    let counters = [&table::DEAD_LETTERS, &table::DEAD_LETTER_FAILURES, &table::DEAD_LETTER_CYCLES];
    for (place, counter) in counters.into_iter().enumerate() {
        let mut family = text.family(counter);
        for (group, counts) in &groups {
            family.sample([group], [counts.dead_letters, counts.failures, counts.cycles][place]);
        }
    }
}
