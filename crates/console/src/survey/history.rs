//! What changed between surveys: rates, and the lag of groups over time.

use std::collections::{HashMap, VecDeque};

use wire::Str;

use super::picture::ClusterSnapshot;

/// Samples that are kept: ten minutes at one a second.
const SAMPLES_MAX: usize = 600;
/// Groups whose lag is kept.
const GROUPS_MAX: usize = 500;
/// The time over which growth is told, in ms.
const GROWTH_OVER_MS: i64 = 60_000;

#[derive(Default)]
pub(super) struct History {
    lags: HashMap<Str, VecDeque<(i64, i64)>>,
    traffic: VecDeque<(i64, f64)>,
}

/// A rate per second, if the count did not fall and time has passed.
fn rate(now: i64, before: i64, elapsed_ms: i64) -> Option<f64> {
    (elapsed_ms > 0 && now >= before).then(|| (now - before) as f64 * 1_000.0 / elapsed_ms as f64)
}

fn push<T>(samples: &mut VecDeque<T>, sample: T) {
    if samples.len() >= SAMPLES_MAX {
        samples.pop_front();
    }
    samples.push_back(sample);
}

impl History {
    /// Remembers a picture, and completes it with rates, growth, and who reads each topic.
    pub(super) fn add(&mut self, picture: &mut ClusterSnapshot, before: Option<&ClusterSnapshot>) {
        if let Some(before) = before {
            self.add_rates(picture, before);
        }
        let time = picture.time_ms;
        let mut groups = picture.groups.take();
        let readers = groups.iter().flatten().flat_map(|group| {
            group.topics.iter().map(|(topic, progress)| (topic, group.id.clone(), progress.lag))
        });
        for (topic, group, lag) in readers {
            if let Ok(at) = picture.topics.binary_search_by(|known| known.name.cmp(topic)) {
                picture.topics[at].groups.push((group, lag));
            }
        }
        for group in groups.iter_mut().flatten() {
            let has_room = self.lags.len() < GROUPS_MAX;
            if !has_room && !self.lags.contains_key(&group.id) {
                continue;
            }
            let samples = self.lags.entry(group.id.clone()).or_default();
            let lag = group.lag();
            push(samples, (time, lag));
            let first = samples.iter().find(|(then, _)| time - then <= GROWTH_OVER_MS);
            group.growth = first
                .filter(|(then, _)| time > *then)
                .map(|(then, was)| (lag - was) as f64 * 1_000.0 / (time - then) as f64);
        }
        if let Some(groups) = &groups {
            let is_there = |id: &Str| groups.binary_search_by(|group| group.id.cmp(id)).is_ok();
            self.lags.retain(|id, _| is_there(id));
        }
        picture.groups = groups;
    }

    fn add_rates(&mut self, picture: &mut ClusterSnapshot, before: &ClusterSnapshot) {
        let elapsed = picture.time_ms - before.time_ms;
        let mut total = None;
        for topic in &mut picture.topics {
            let ends = before.topic(&topic.name).and_then(|known| known.end_sum());
            let ends = topic.end_sum().zip(ends);
            topic.rate = ends.and_then(|(now, before)| rate(now, before, elapsed));
            if let Some(rate) = topic.rate.filter(|_| !topic.is_internal) {
                *total.get_or_insert(0.0) += rate;
            }
        }
        if let Some(total) = total {
            push(&mut self.traffic, (picture.time_ms, total));
        }
        for group in picture.groups.iter_mut().flatten() {
            let Some(known) = before.group(&group.id) else { continue };
            for (topic, progress) in &mut group.topics {
                let before = known.topics.get(topic).map(|progress| progress.committed);
                progress.rate = before.and_then(|was| rate(progress.committed, was, elapsed));
            }
        }
    }

    pub(super) fn lags(&self, group: &str) -> Vec<(i64, i64)> {
        self.lags.get(group).into_iter().flatten().copied().collect()
    }

    pub(super) fn traffic(&self) -> Vec<(i64, f64)> {
        self.traffic.iter().copied().collect()
    }
}
