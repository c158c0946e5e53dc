//! The metrics of the last day, in steps of two minutes: what was written, how much is on disk, the
//! busiest topics, and the groups that were furthest behind.
//!
//! It has a bound: [`KEPT_MAX`] topics and as many groups, of [`STEPS`] numbers each, which is at
//! most 4 MB of memory and of disk.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};
use wire::Str;

use crate::survey::ClusterSnapshot;

/// The length of a step.
pub(crate) const STEP_MS: i64 = 120_000;
/// A day of them.
pub(crate) const STEPS: usize = 720;
/// Topics, and groups, with numbers of their own.
const KEPT_MAX: usize = 200;
const VERSION: u32 = 1;

/// A number for each step, the last one at the end. `None` is not known.
pub(crate) type Series = Vec<Option<f64>>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Day {
    version: u32,
    /// The number of the last step since 1970.
    last: i64,
    /// Records per second.
    written: Series,
    /// Bytes of all topics, each counted once.
    bytes: Series,
    /// Records per second that were written.
    topics: BTreeMap<String, Series>,
    /// The records that they are behind.
    groups: BTreeMap<String, Series>,
    /// The ends of topics at the last step, and its time.
    #[serde(skip)]
    before: Option<(i64, HashMap<Str, i64>)>,
}

impl Day {
    /// Reads what [`Day::write`] has written. None for anything else.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        let mut day: Self = serde_json::from_slice(bytes).ok()?;
        if day.version != VERSION {
            return None;
        }
        day.topics.retain(|_, series| series.len() <= STEPS);
        day.groups.retain(|_, series| series.len() <= STEPS);
        Some(day)
    }

    pub(crate) fn write(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// Adds a step unless its time has not come.
    pub(crate) fn add(&mut self, picture: &ClusterSnapshot) -> bool {
        let (now, step) = (picture.time_ms, picture.time_ms / STEP_MS);
        if step <= self.last && !self.written.is_empty() {
            // A clock that was set back for long begins a new day.
            if self.last - step > STEPS as i64 {
                *self = Self::default();
            }
            return false;
        }
        let missed = usize::try_from(step - self.last - 1).unwrap_or(STEPS).min(STEPS);
        let missed = if self.written.is_empty() { 0 } else { missed };
        let ends: HashMap<Str, i64> = picture
            .topics
            .iter()
            .filter(|topic| !topic.is_internal)
            .filter_map(|topic| Some((topic.name.clone(), topic.end_sum()?)))
            .collect();
        let rates = self.before.as_ref().map(|(time, before)| rates(&ends, before, now - time));
        let total = rates.as_ref().map(|rates| rates.values().sum::<f64>());
        let bytes = picture.topics.iter().filter_map(|topic| topic.bytes).reduce(|a, b| a + b);
        push(&mut self.written, missed, total);
        push(&mut self.bytes, missed, bytes.map(|bytes| bytes as f64));
        push_all(&mut self.topics, missed, &rates.unwrap_or_default());
        if let Some(groups) = &picture.groups {
            let lags = groups.iter().map(|group| (group.id.as_str(), group.lag() as f64));
            push_all(&mut self.groups, missed, &lags.collect());
        }
        (self.version, self.last, self.before) = (VERSION, step, Some((now, ends)));
        true
    }

    /// The number of the last step.
    pub(crate) fn last(&self) -> i64 {
        self.last
    }

    /// When the last step was, in ms since 1970.
    pub(crate) fn last_ms(&self) -> i64 {
        self.last * STEP_MS
    }

    pub(crate) fn written(&self) -> &Series {
        &self.written
    }

    pub(crate) fn bytes(&self) -> &Series {
        &self.bytes
    }

    pub(crate) fn topic(&self, name: &str) -> Option<&Series> {
        self.topics.get(name)
    }

    pub(crate) fn group(&self, id: &str) -> Option<&Series> {
        self.groups.get(id)
    }

    /// Topics by what was written to them, the busiest first.
    pub(crate) fn busiest(&self) -> Vec<(&str, &Series)> {
        let topics = self.topics.iter().map(|(name, series)| (sum(series), name.as_str(), series));
        let mut topics: Vec<_> = topics.collect();
        topics.sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(b.1)));
        topics.into_iter().map(|(_, name, series)| (name, series)).collect()
    }
}

/// Records per second of each topic.
fn rates<'a>(
    now: &'a HashMap<Str, i64>,
    before: &HashMap<Str, i64>,
    elapsed_ms: i64,
) -> HashMap<&'a str, f64> {
    let seconds = elapsed_ms.max(1) as f64 / 1_000.0;
    let rate = |(name, end): (&'a Str, &i64)| {
        // Topics begin at 0; one that was made anew, too.
        let was = before.get(name).filter(|was| *was <= end).copied().unwrap_or(0);
        (name.as_str(), (end - was) as f64 / seconds)
    };
    now.iter().map(rate).collect()
}

fn push(series: &mut Series, missed: usize, value: Option<f64>) {
    series.extend(std::iter::repeat_n(None, missed));
    // One digit is enough for a picture, and short on disk.
    series.push(value.map(|value| (value * 10.0).round() / 10.0));
    series.drain(..series.len().saturating_sub(STEPS));
}

fn sum(series: &Series) -> f64 {
    series.iter().flatten().sum()
}

/// Adds a step to all series. New ones come from what is not 0, and the smallest go if there are
/// too many.
fn push_all(all: &mut BTreeMap<String, Series>, missed: usize, values: &HashMap<&str, f64>) {
    for (name, series) in all.iter_mut() {
        push(series, missed, values.get(name.as_str()).copied());
    }
    let is_new = |(name, value): &(&&str, &f64)| **value > 0.0 && !all.contains_key(**name);
    let mut new: Vec<(&&str, &f64)> = values.iter().filter(is_new).collect();
    new.sort_by(|a, b| b.1.total_cmp(a.1).then(a.0.cmp(b.0)));
    for (name, value) in new.into_iter().take(KEPT_MAX) {
        let mut series = Series::new();
        push(&mut series, 0, Some(*value));
        all.insert((*name).to_owned(), series);
    }
    all.retain(|_, series| sum(series) > 0.0);
    if all.len() > KEPT_MAX {
        let mut sums: Vec<(f64, String)> =
            all.iter().map(|(name, series)| (sum(series), name.clone())).collect();
        sums.sort_by(|a, b| a.0.total_cmp(&b.0));
        sums.truncate(all.len() - KEPT_MAX);
        for (_, name) in sums {
            all.remove(&name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::survey::Topic;

    /// A cluster with topics that have these numbers of records.
    fn picture(step: i64, ends: &[(String, i64)]) -> ClusterSnapshot {
        let topics = ends.iter().map(|(name, end)| Topic::with_records(name, *end)).collect();
        ClusterSnapshot::of_topics(step * STEP_MS, topics)
    }

    #[test]
    fn steps_follow_the_clock() {
        let mut day = Day::default();
        let at = |step, end| picture(step, &[("orders".to_owned(), end)]);
        assert!(day.add(&at(10, 0)));
        assert!(!day.add(&at(10, 50)));
        assert!(day.add(&at(11, 1_200)));
        // The node was down for a while, and has forgotten where the topics were.
        let mut day = Day::read(&day.write()).expect("what was written");
        assert!(day.add(&at(14, 1_800)));
        assert!(day.add(&at(15, 2_400)));
        assert_eq!(day.written(), &[None, Some(10.0), None, None, None, Some(5.0)]);
        assert_eq!(day.topic("orders"), Some(&vec![Some(10.0), None, None, None, Some(5.0)]));
        assert_eq!(day.last_ms(), 15 * STEP_MS);
        assert!(Day::read(b"{\"version\":2}").is_none());
    }

    #[test]
    fn the_busiest_topics_of_a_day_are_kept() {
        let mut day = Day::default();
        let names: Vec<String> = (0..1_000).map(|number| format!("t{number:03}")).collect();
        for step in [0, 1, 2, 3, 5_000, 5_001] {
            let end = |(at, name): (i64, &String)| (name.clone(), (at + 1) * 120 * (step + 1));
            let ends: Vec<_> = (0..).zip(&names).map(end).collect();
            day.add(&picture(step, &ends));
        }
        let busiest = day.busiest();
        assert_eq!(busiest.len(), KEPT_MAX);
        assert_eq!((busiest[0].0, busiest[KEPT_MAX - 1].0), ("t999", "t800"));
        assert_eq!(day.written().len(), STEPS);
        assert!(busiest.iter().all(|(_, series)| series.len() <= STEPS));
    }
}
