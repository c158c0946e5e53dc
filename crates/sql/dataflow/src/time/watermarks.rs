//! Combines the watermarks of an input's partitions.
//!
//! An input's watermark is the least of them. A partition that is behind stops counting only on
//! proof that it is idle: all that was written until [`IDLE_MS`] after the others had passed it has
//! arrived, and has not moved it. So a slow or stopped reader never makes a row late.

use std::collections::BTreeMap;

use sql_scalar::Datum;
use sql_types::Value;

use super::Time;
use crate::{Input, Upsert};

const IDLE_MS: i64 = 5_000;
/// A day, because a `timestamp` in local time can be 14 hours ahead of the clock.
pub(crate) const AHEAD_MAX_MS: i64 = 86_400_000;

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

/// Whether a row would move its partition's `watermark` from the present far into the future. The
/// present is the record's timestamp, so that a replay decides the same.
///
/// If a partition begins with two rows in the future, as test data does, that is where its time is.
/// After the first of them, its watermark is `i64::MIN`.
fn is_outlier(watermark: Option<i64>, proposed: i64, record_ms: i64) -> bool {
    let limit = record_ms.saturating_add(AHEAD_MAX_MS).saturating_mul(1_000);
    let is_jump = |from: i64| {
        from > i64::MIN && from <= limit && proposed.saturating_sub(from) > AHEAD_MAX_MS * 1_000
    };
    proposed > limit && record_ms >= 0 && watermark.is_none_or(is_jump)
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
                let mut proposed = at.saturating_sub(declared.delay_micros);
                if is_outlier(own, proposed, record.time_ms) {
                    (proposed, time.future_rows) = (i64::MIN, time.future_rows + 1);
                }
                self.report(input, record.partition, proposed);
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
