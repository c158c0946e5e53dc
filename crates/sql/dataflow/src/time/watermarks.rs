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
}

fn of_input(reports: &Reports, input: usize) -> impl Iterator<Item = (&(usize, i32), &i64)> {
    reports.range((input, i32::MIN)..=(input, i32::MAX))
}

/// Returns the time that a row with the time `at` proves to have passed, in microseconds.
///
/// No event happens after its record was written. A row that says so counts as if it were as far in
/// the past. So time still moves if all clocks are slightly fast, and a time that is far off moves
/// nothing. To count it as the present would make the rest of a backfill late.
fn credible(at: i64, ty: &Type, record_ms: i64, now_ms: i64) -> i64 {
    let mut limit_ms = now_ms.saturating_add(SKEW_MS);
    if record_ms >= 0 {
        limit_ms = limit_ms.min(record_ms);
    }
    if matches!(ty, Type::Timestamp(_)) {
        limit_ms = limit_ms.saturating_add(ZONE_OFFSET_MAX_MS);
    }
    let limit = limit_ms.saturating_mul(1_000).saturating_add(999);
    if at <= limit { at } else { limit.saturating_sub(at.saturating_sub(limit)) }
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
        Some(Self { reports: decode(reports), trial })
    }

    pub(crate) fn report(&mut self, input: usize, partition: i32, watermark: i64) {
        let known = self.reports.entry((input, partition)).or_insert(watermark);
        *known = watermark.max(*known);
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
                let passed = credible(at, ty, record.time_ms, now_ms);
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
