//! Computes lag from samples of both clusters' end offsets. It does no I/O.
//!
//! Time is measured on this broker's clock alone, and not by record timestamps: a topic is as far
//! behind as the newest sample is old that the mirror has reached.

use std::collections::{BTreeMap, VecDeque};

use sorting::{CollectMap as _, SharedSort as _};

use crate::state::{Lag, Status};

const SAMPLES_MAX: usize = 64;
/// The topics that a status lists.
const LISTED_MAX: usize = 500;

#[derive(Debug)]
struct TopicLag {
    lag: Lag,
    /// The source's ends that the mirror has not reached, oldest first.
    samples: VecDeque<(i64, Vec<i64>)>,
}

#[derive(Debug, Default)]
pub(super) struct Lags(BTreeMap<String, TopicLag>);

impl Lags {
    /// Makes these the topics. Each comes with its stored lag, which counts if it is new here.
    pub(super) fn track(&mut self, topics: Vec<(String, Lag)>) {
        let mut known = std::mem::take(&mut self.0);
        for (name, stored) in topics {
            let topic = known.remove(&name).filter(|known| known.lag.synced_ms >= stored.synced_ms);
            self.0.insert(
                name,
                topic.unwrap_or_else(|| TopicLag { lag: stored, samples: VecDeque::new() }),
            );
        }
    }

    /// `time_ms` is from before `source` was read, and `local` from after.
    pub(super) fn sample(&mut self, topic: &str, time_ms: i64, source: &[i64], local: &[i64]) {
        let Some(TopicLag { lag, samples }) = self.0.get_mut(topic) else { return };
        let missing = |ends: &[i64]| -> i64 {
            (0..ends.len()).map(|at| (ends[at] - local.get(at).copied().unwrap_or(0)).max(0)).sum()
        };
        lag.records = missing(source);
        if lag.records == 0 {
            samples.clear();
            lag.synced_ms = time_ms;
            return;
        }
        while let Some((reached_ms, _)) = samples.pop_front_if(|(_, ends)| missing(ends) == 0) {
            lag.synced_ms = reached_ms;
        }
        if samples.len() >= SAMPLES_MAX {
            *samples = samples.drain(..).step_by(2).collect();
        }
        samples.push_back((time_ms, source.to_vec()));
    }

    pub(super) fn write(&self, status: &mut Status) {
        let mut behind: Vec<_> = self.0.iter().map(|(name, topic)| (name, topic.lag)).collect();
        behind.retain(|(_, lag)| lag.records > 0 || lag.synced_ms < status.time_ms);
        behind.shared_sort_by_key(|(_, lag)| lag.synced_ms);
        status.lag_records = behind.iter().map(|(_, lag)| lag.records).sum();
        status.synced_ms = behind.get(LISTED_MAX).map_or(status.time_ms, |(_, lag)| lag.synced_ms);
        let listed = behind.into_iter().take(LISTED_MAX);
        status.behind = listed.map(|(name, lag)| (name.clone(), lag)).collect_map();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_the_age_of_the_newest_sample_that_was_reached() {
        let mut lags = Lags::default();
        lags.track(vec![("t".to_owned(), Lag { records: 0, synced_ms: 5 })]);
        let mut step = |time_ms, source: [i64; 2], local: [i64; 2]| {
            lags.sample("t", time_ms, &source, &local);
            let mut status = Status { time_ms, ..Status::default() };
            lags.write(&mut status);
            status.behind.get("t").map(|lag| (lag.records, lag.synced_ms))
        };
        assert_eq!(step(10, [4, 4], [0, 0]), Some((8, 5)));
        assert_eq!(step(20, [8, 4], [8, 3]), Some((1, 5)));
        assert_eq!(step(30, [9, 9], [8, 5]), Some((5, 20)));
        assert_eq!(step(40, [9, 9], [9, 10]), None);
    }
}
