//! The time series behind the charts: throughput, latency, lag and size.
//!
//! The keeper takes a [`Reading`] of the cluster's counters; two of them give a sample. Samples go
//! into two [`Tier`]s: every one into the recent tier, which is in memory, and one every two
//! minutes into the day's, which is stored. One node takes them, and the others copy them by
//! [`Excerpt`]s.

mod brokers;
mod connect;
mod day;
mod encoding;
mod excerpt;
mod reading;
mod tier;

use std::sync::Arc;

pub(crate) use connect::connector_counters;
pub(crate) use day::{STEP_MS, in_steps};
pub(crate) use excerpt::{Cursor, Excerpt};
pub(crate) use reading::Reading;
use serde::{Deserialize, Serialize};
pub(crate) use tier::Series;
use tier::Tier;

/// Over a shorter time, the delay between a count and its timestamp would distort the rates.
const INTERVAL_MIN_MS: i64 = 500;
/// An hour of samples at the rate of an unwatched cluster with traffic.
const RECENT_MAX: usize = 360;
/// Samples after which every chart has a line.
const STARTING: usize = 4;

/// What a series is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Scope {
    /// Its only subject is the empty name. Like that of brokers, its traffic leaves internal topics
    /// out.
    Cluster,
    Broker,
    Topic,
    Group,
    Connector,
}

/// Rates are per second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Metric {
    RecordsIn,
    /// How fast committed offsets advance.
    RecordsOut,
    BytesIn,
    BytesOut,
    /// In milliseconds, like the next two.
    ProduceP50,
    ProduceP99,
    FetchP99,
    Lag,
    StoredBytes,
    /// What a connector writes, to Kafka or to its target.
    Records,
    /// A connector's record errors.
    Errors,
    /// Old data that a broker reads from its disk.
    ColdReadBytes,
    /// In milliseconds.
    FlushP99,
    /// The size of a broker's journals.
    JournalBytes,
}

impl Metric {
    /// Whether release 0.2.0 knows it; see [`encoding`].
    fn is_original(self) -> bool {
        self <= Self::Errors
    }
}

pub(crate) type Key = (Scope, Metric);

#[derive(Default)]
pub(crate) struct Metrics {
    recent: Tier,
    day: Tier,
    /// The time of the day's last sample that was copied or read from disk. Later ones are this
    /// node's own, which a copy may replace.
    copied_ms: Option<i64>,
    /// The readings of each tier's last sample.
    last: Option<Arc<Reading>>,
    last_of_day: Option<Arc<Reading>>,
    version: Option<String>,
}

impl Metrics {
    /// Continues the day that [`Metrics::write_day`] returned, if it is readable.
    pub(crate) fn open(day: Option<&[u8]>) -> Self {
        let day = day.and_then(day::read).unwrap_or_default();
        let copied_ms = day.times().last().copied();
        Self { day, copied_ms, ..Self::default() }
    }

    pub(crate) fn write_day(&self) -> Vec<u8> {
        day::write(&self.day)
    }

    /// Adds a sample. Returns the number of the day's step if this sample begins one.
    pub(crate) fn add(&mut self, reading: Reading) -> Option<i64> {
        let (now, reading) = (reading.time_ms, Arc::new(reading));
        self.follow_clock(now);
        if self.recent.times().last().is_some_and(|last| now - last < INTERVAL_MIN_MS) {
            return None;
        }
        self.recent.push(now, reading.sample(self.last.as_deref()));
        self.recent.keep_last(RECENT_MAX);
        self.version = reading.version().map(str::to_owned);
        self.last = Some(Arc::clone(&reading));
        let step = now / STEP_MS;
        if self.day.times().last().is_some_and(|last| step <= last / STEP_MS) {
            return None;
        }
        self.day.push(now, reading.sample(self.last_of_day.as_deref()));
        self.expire_day(step);
        self.last_of_day = Some(reading);
        Some(step)
    }

    /// Starts again if the clock was set back by more than a day.
    fn follow_clock(&mut self, now_ms: i64) {
        if self.day.times().last().is_some_and(|last| last - now_ms > day::LENGTH_MS) {
            *self = Self::default();
        }
    }

    fn expire_day(&mut self, step: i64) {
        let expired = self.day.times().partition_point(|at| step - at / STEP_MS >= day::STEPS);
        self.day.keep_last(self.day.times().len() - expired);
    }

    /// The reading of the last sample.
    pub(crate) fn last(&self) -> Option<Arc<Reading>> {
        self.last.clone()
    }

    pub(crate) fn recent(&self) -> &Tier {
        &self.recent
    }

    pub(crate) fn day(&self) -> &Tier {
        &self.day
    }

    pub(crate) fn is_starting(&self) -> bool {
        self.recent.times().len() < STARTING
    }

    /// Whether records were produced before the last sample, or that is not known yet.
    pub(crate) fn has_traffic(&self) -> bool {
        let produced = self.recent.series((Scope::Cluster, Metric::RecordsIn), "");
        produced.and_then(|series| *series.last()?).is_none_or(|rate| rate > 0.0)
    }

    /// Ottla's version, if the brokers report one.
    pub(crate) fn version(&self) -> Option<&str> {
        self.version.as_deref()
    }

    /// Whether bytes in are derived from log sizes, because the brokers do not count them.
    pub(crate) fn are_bytes_estimated(&self) -> bool {
        self.version().is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::survey::{ClusterSnapshot, Topic};

    pub(super) fn reading(step: i64, ends: &[(String, i64)]) -> Reading {
        let topics = ends.iter().map(|(name, end)| Topic::with_records(name, *end)).collect();
        Reading::of(&ClusterSnapshot::of_topics(step * STEP_MS, topics))
    }

    #[test]
    fn the_day_follows_the_clock_across_a_restart() {
        let mut metrics = Metrics::default();
        let at = |step, end| reading(step, &[("orders".to_owned(), end)]);
        assert_eq!(metrics.add(at(10, 0)), Some(10));
        assert_eq!(metrics.add(at(10, 50)), None);
        assert_eq!(metrics.add(at(11, 1_200)), Some(11));
        let mut metrics = Metrics::open(Some(&metrics.write_day()));
        metrics.add(at(14, 1_800));
        metrics.add(at(15, 2_400));
        let steps = |scope, name| in_steps(metrics.day(), (scope, Metric::RecordsIn), name);
        let expected = Some(vec![None, Some(10.0), None, None, None, Some(5.0)]);
        assert_eq!(steps(Scope::Cluster, ""), expected);
        assert_eq!(steps(Scope::Topic, "orders"), expected);
    }

    #[test]
    fn the_lag_of_an_unlisted_group_is_unknown_until_all_were_listed() {
        let mut metrics = Metrics::default();
        for (time_ms, may_lack_groups) in [(0, true), (10_000, false)] {
            let mut snapshot = ClusterSnapshot::of_topics(time_ms, Vec::new());
            snapshot.groups = Some(Vec::new());
            snapshot.may_lack_groups = may_lack_groups;
            metrics.add(Reading::of(&snapshot));
        }
        let lags = metrics.recent().series((Scope::Group, Metric::Lag), "g");
        assert_eq!(lags, Some(vec![None, Some(0.0)]));
    }

    #[test]
    fn a_sample_right_after_another_gives_no_rate() {
        let mut metrics = Metrics::default();
        for time_ms in [0, 10_000, 10_100, 20_000] {
            let topics = vec![Topic::with_records("orders", time_ms)];
            metrics.add(Reading::of(&ClusterSnapshot::of_topics(time_ms, topics)));
        }
        assert_eq!(metrics.recent().times(), [0, 10_000, 20_000]);
    }

    #[test]
    fn the_busiest_topics_of_a_day_are_kept() {
        let mut metrics = Metrics::default();
        let names: Vec<String> = (0..1_000).map(|number| format!("t{number:03}")).collect();
        for step in [0, 1, 2, 3, 5_000, 5_001] {
            let end = |(at, name): (i64, &String)| (name.clone(), (at + 1) * 120 * (step + 1));
            metrics.add(reading(step, &(0..).zip(&names).map(end).collect::<Vec<_>>()));
        }
        let key = (Scope::Topic, Metric::RecordsIn);
        let busiest = metrics.day().subjects(key);
        assert_eq!((busiest.len(), busiest[0], busiest[199]), (200, "t999", "t800"));
        assert_eq!(metrics.day().times().len(), 2);
        assert_eq!(metrics.day().series(key, "t001"), Some(vec![None, None]), "unknown, not 0");
    }
}
