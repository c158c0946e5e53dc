//! What changed between surveys: rates, and the lag of groups over time.

use std::collections::{HashMap, VecDeque};

use wire::Str;

use super::rate::{Counter, growth};
use super::snapshot::{ClusterSnapshot, Progress};

/// Samples that are kept: ten minutes at one a second.
const SAMPLES_MAX: usize = 600;
/// Groups whose lag is kept.
const GROUPS_MAX: usize = 500;
/// Lag that a group consumes in this time may only be waiting for its next commit.
const COMMIT_SECONDS: f64 = 10.0;

#[derive(Default)]
pub(super) struct History {
    lags: HashMap<Str, VecDeque<(i64, i64)>>,
    traffic: VecDeque<(i64, f64)>,
    /// The end offsets of topics that changed lately.
    produced: HashMap<Str, Counter>,
    /// The committed offsets of groups with members or recent commits, by group and topic.
    consumed: HashMap<(Str, Str), Counter>,
}

fn push<T>(samples: &mut VecDeque<T>, sample: T) {
    if samples.len() >= SAMPLES_MAX {
        samples.pop_front();
    }
    samples.push_back(sample);
}

impl History {
    /// Remembers a snapshot, and completes it with rates, growth, and who reads each topic.
    pub(super) fn add(&mut self, snapshot: &mut ClusterSnapshot, before: Option<&ClusterSnapshot>) {
        // The very first snapshot has only names.
        if let Some(before) = before.filter(|before| before.time_ms < snapshot.time_ms) {
            self.add_rates(snapshot, before);
        }
        let time = snapshot.time_ms;
        let mut groups = snapshot.groups.take();
        let readers = groups.iter().flatten().flat_map(|group| {
            group.topics.iter().map(|(topic, progress)| (topic, group.id.clone(), progress.lag))
        });
        for (topic, group, lag) in readers {
            if let Ok(at) = snapshot.topics.binary_search_by(|known| known.name.cmp(topic)) {
                snapshot.topics[at].groups.push((group, lag));
            }
        }
        for group in groups.iter_mut().flatten() {
            let has_room = self.lags.len() < GROUPS_MAX;
            if !has_room && !self.lags.contains_key(&group.id) {
                continue;
            }
            let samples = self.lags.entry(group.id.clone()).or_default();
            push(samples, (time, group.lag()));
            let is_keeping_up = group.lag() as f64 <= group.rate().unwrap_or(0.0) * COMMIT_SECONDS;
            let growth = growth(samples.make_contiguous());
            group.growth = growth.map(|growth| if is_keeping_up { 0.0 } else { growth });
        }
        if let Some(groups) = &groups {
            let is_there = |id: &Str| groups.binary_search_by(|group| group.id.cmp(id)).is_ok();
            self.lags.retain(|id, _| is_there(id));
        }
        snapshot.groups = groups;
    }

    fn add_rates(&mut self, snapshot: &mut ClusterSnapshot, before: &ClusterSnapshot) {
        let (now, then) = (snapshot.time_ms, before.time_ms);
        let mut produced = std::mem::take(&mut self.produced);
        let mut total = None;
        for topic in &mut snapshot.topics {
            let was = before.topic(&topic.name).and_then(|known| known.end_sum());
            let Some((end, was)) = topic.end_sum().zip(was) else { continue };
            let counter = produced.remove(&topic.name);
            let mut rate = 0.0;
            if let Some(mut counter) =
                counter.or_else(|| (end != was).then(|| Counter::new(then, was)))
            {
                rate = counter.observe(then, (now, end));
                if !counter.is_idle(now) {
                    self.produced.insert(topic.name.clone(), counter);
                }
            }
            topic.rate = Some(rate);
            if !topic.is_internal {
                *total.get_or_insert(0.0) += rate;
            }
        }
        if let Some(total) = total {
            push(&mut self.traffic, (now, total));
        }
        let mut consumed = std::mem::take(&mut self.consumed);
        for group in snapshot.groups.iter_mut().flatten() {
            let Some(known) = before.group(&group.id) else { continue };
            let has_members = group.has_members();
            for (topic, progress) in &mut group.topics {
                // A partition's first commit adds its whole offset to the sum.
                let is_comparable = |was: &&Progress| {
                    (was.partitions, was.uncommitted) == (progress.partitions, progress.uncommitted)
                };
                let Some(was) = known.topics.get(topic).filter(is_comparable) else { continue };
                let key = (group.id.clone(), topic.clone());
                let is_active = has_members || progress.committed != was.committed;
                let counter = consumed.remove(&key);
                let counter =
                    counter.or_else(|| is_active.then(|| Counter::new(then, was.committed)));
                progress.rate = Some(0.0);
                if let Some(mut counter) = counter {
                    progress.rate = Some(counter.observe(then, (now, progress.committed)));
                    if has_members || !counter.is_idle(now) {
                        self.consumed.insert(key, counter);
                    }
                }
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
