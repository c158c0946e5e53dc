//! Combines the watermarks of an input's partitions.
//!
//! An input's watermark is the least of them. A partition that is behind stops counting only on
//! proof that it is idle: all that was written until [`IDLE_MS`] after the others had passed it has
//! arrived, and has not moved it. So a slow or stopped reader never makes a row late.

use std::collections::BTreeMap;

use sql_scalar::{Datum, Type};
use sql_types::Value;

use super::Time;
use crate::{Input, Upsert};

const IDLE_MS: i64 = 5_000;
/// How far the clock of a record's producer may be ahead of this server's.
const SKEW_MS: i64 = 5_000;
/// If all rows of a partition are in the future for this long, then all its clocks are fast.
const FAST_CLOCKS_MS: i64 = 60_000;
/// A row that is further ahead of its record is reported.
const REPORTED_AHEAD_MS: i64 = 86_400_000;
/// A `timestamp` in local time can be this far ahead of the clock.
const ZONE_OFFSET_MAX_MS: i64 = 14 * 3_600_000;

/// By input and partition. After stage 1, a partition is a task of the stage before.
type Reports = BTreeMap<(usize, i32), i64>;

#[derive(Default)]
pub(crate) struct Watermarks {
    pub(crate) reports: Reports,
    /// The time up to which input must be complete, and the reports [`IDLE_MS`] before it.
    trial: Option<(i64, Reports)>,
    /// By input and partition, since when all rows have been in the future. To forget it at a restart
    /// only delays windows.
    ahead_since_ms: BTreeMap<(usize, i32), i64>,
}

fn of_input(reports: &Reports, input: usize) -> impl Iterator<Item = (&(usize, i32), &i64)> {
    reports.range((input, i32::MIN)..=(input, i32::MAX))
}

/// Returns the latest time that a row can have, in microseconds: no event happens after its record
/// was written.
fn latest_time(ty: &Type, record_ms: i64, now_ms: i64) -> i64 {
    let mut limit_ms = now_ms.saturating_add(SKEW_MS);
    if record_ms >= 0 {
        limit_ms = limit_ms.min(record_ms);
    }
    if matches!(ty, Type::Timestamp(_)) {
        limit_ms = limit_ms.saturating_add(ZONE_OFFSET_MAX_MS);
    }
    limit_ms.saturating_mul(1_000).saturating_add(999)
}

fn encode(reports: &Reports) -> Value {
    let numbers = reports.iter().flat_map(|(at, it)| [at.0 as i64, i64::from(at.1), *it]);
    Value::Array(numbers.map(Value::Bigint).collect())
}

fn decode(stored: &Value) -> Reports {
    let mut reports = Reports::new();
    for it in stored.items().as_chunks::<3>().0 {
        reports.insert((it[0].int() as usize, it[1].int() as i32), it[2].int());
    }
    reports
}

impl Watermarks {
    pub(crate) fn to_stored(&self) -> Value {
        let trial = self.trial.iter().flat_map(|it| [Value::Bigint(it.0), encode(&it.1)]);
        Value::Struct(std::iter::once(encode(&self.reports)).chain(trial).collect())
    }

    pub(crate) fn from_stored(stored: &Value) -> Option<Self> {
        let (reports, trial) = stored.items().split_first()?;
        let trial = trial.first_chunk::<2>().map(|it| (it[0].int(), decode(&it[1])));
        Some(Self { reports: decode(reports), trial, ..Self::default() })
    }

    pub(crate) fn report(&mut self, input: usize, partition: i32, watermark: i64) {
        let known = self.reports.entry((input, partition)).or_insert(watermark);
        *known = watermark.max(*known);
    }

    /// Returns the time that a row proves to have passed, if its own can be at most `latest`.
    ///
    /// A row in the future proves nothing, not even the present: the others may be a backfill. But
    /// windows must close if clocks are fast by a little, or if all are. Such a row then counts as if
    /// it were as far in the past.
    fn proven(&mut self, lane: (usize, i32), at: i64, latest: i64) -> i64 {
        let lead = at.saturating_sub(latest).max(0);
        if lead <= SKEW_MS * 1_000 {
            self.ahead_since_ms.remove(&lane);
            return at.min(latest).saturating_sub(lead);
        }
        let since_ms = *self.ahead_since_ms.entry(lane).or_insert(latest / 1_000);
        let are_all_fast = latest / 1_000 - since_ms >= FAST_CLOCKS_MS;
        if are_all_fast { latest.saturating_sub(lead) } else { i64::MIN }
    }

    /// Moves the watermark of a record's partition. Counts the record and returns false if it is
    /// late or has no time.
    #[inline]
    pub(crate) fn admit(
        &mut self,
        inputs: &[Input],
        input: usize,
        record: &Upsert,
        now_ms: i64,
        time: &mut Time,
    ) -> bool {
        let (Some(declared), Some(row)) = (inputs[input].watermark, &record.row) else {
            return true;
        };
        let own = self.reports.get(&(input, record.partition)).copied();
        match row.get(declared.column) {
            // `infinity` must not close every window.
            Some(Value::Bigint(i64::MAX)) => {}
            Some(&Value::Bigint(at)) if Some(at) >= own && at >= time.watermark(input) => {
                let Input { scan, columns, .. } = &inputs[input];
                let ty = &scan.relation.types[columns[declared.column]];
                let latest = latest_time(ty, record.time_ms, now_ms);
                let passed = self.proven((input, record.partition), at, latest);
                let ahead_ms = (at / 1_000).saturating_sub(record.time_ms);
                time.future_rows += i64::from(passed < at && ahead_ms > REPORTED_AHEAD_MS);
                self.report(input, record.partition, passed.saturating_sub(declared.delay_micros));
            }
            _ => {
                time.late_rows += 1;
                return false;
            }
        }
        true
    }

    /// Raises an input's watermark to the least of its partitions, once each has one.
    pub(crate) fn follow_slowest(&self, input: usize, partitions: usize, time: &mut Time) {
        let all = || of_input(&self.reports, input).map(|it| *it.1);
        if all().count() >= partitions {
            time.raise(input, all().min().unwrap_or(i64::MIN));
        }
    }

    /// Raises the watermarks past idle partitions. All input that was written before `complete_ms`
    /// has been reported.
    pub(crate) fn pass_idle(&mut self, now_ms: i64, complete_ms: Option<i64>, time: &mut Time) {
        if let Some((_, before)) = self.trial.take_if(|it| Some(it.0) <= complete_ms) {
            for input in 0..before.keys().next_back().map_or(0, |last| last.0 + 1) {
                let fastest = of_input(&before, input).map(|it| *it.1).max().unwrap_or(i64::MIN);
                let moving =
                    of_input(&self.reports, input).filter(|it| before.get(it.0) != Some(it.1));
                time.raise(input, moving.map(|it| *it.1).fold(fastest, i64::min));
            }
        }
        if self.reports.iter().all(|(at, watermark)| *watermark <= time.watermark(at.0)) {
            self.trial = None;
        } else if self.trial.is_none() {
            self.trial = Some((now_ms + IDLE_MS, self.reports.clone()));
        }
    }

    /// Returns the `complete_ms` for which [`Self::pass_idle`] waits.
    pub(crate) fn awaited_ms(&self) -> Option<i64> {
        self.trial.as_ref().map(|it| it.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_in_the_future_move_time_only_if_all_have_been_there_for_a_while() {
        let mut watermarks = Watermarks::default();
        let mut proven = |at: i64, latest: i64| {
            let micros = watermarks.proven((0, 0), at * 1_000_000, latest * 1_000_000);
            (micros > i64::MIN).then_some(micros / 1_000_000)
        };
        assert_eq!(proven(1_002, 1_000), Some(998));
        assert_eq!([proven(1_300, 1_000), proven(1_330, 1_030)], [None, None]);
        assert_eq!(proven(1_360, 1_060), Some(760));
        assert_eq!([proven(900, 1_061), proven(1_362, 1_062)], [Some(900), None]);
    }
}
