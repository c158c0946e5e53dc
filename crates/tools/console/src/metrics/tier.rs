//! A bounded table of time series that share their sample times.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};
use sorting::SharedSort as _;
use wire::Str;

use super::{Key, Metric, Scope};

/// Subjects with a series of their own, for each metric: those with the largest sums.
const SUBJECTS_MAX: usize = 200;

/// One value for each sample; `None` is unknown.
pub(crate) type Series = Vec<Option<f64>>;

/// The values of all metrics at one time. A metric that is missing is unknown.
pub(super) type Sample = BTreeMap<Key, Values>;

#[derive(Debug, Default)]
pub(super) struct Values {
    pub(super) by_subject: HashMap<Str, f64>,
    /// Whether subjects that are not listed are 0, rather than unknown.
    pub(super) is_complete: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Tier {
    pub(super) times: Vec<i64>,
    pub(super) columns: Vec<Column>,
}

/// One metric. Its lists end with the last sample, and may begin later than the first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Column {
    pub(super) scope: Scope,
    pub(super) metric: Metric,
    /// The value of subjects that have none of their own.
    pub(super) others: Vec<Stored>,
    pub(super) subjects: BTreeMap<String, Vec<Stored>>,
}

/// Half the size of an `Option<f64>`; a chart needs no more than its seven digits.
pub(super) type Stored = Option<f32>;

fn sum(values: &[Stored]) -> f64 {
    values.iter().flatten().map(|value| f64::from(*value)).sum()
}

/// Keeps two decimals of a small value and none of a large one, which is short in JSON.
fn rounded(value: f64) -> f64 {
    if value < 100.0 { (value * 100.0).round() / 100.0 } else { value.round() }
}

impl Tier {
    pub(crate) fn times(&self) -> &[i64] {
        &self.times
    }

    fn column(&self, key: Key) -> Option<&Column> {
        self.columns.iter().find(|column| (column.scope, column.metric) == key)
    }

    /// The metrics of a scope that were ever sampled.
    pub(crate) fn metrics(&self, scope: Scope) -> impl Iterator<Item = Metric> {
        self.columns.iter().filter(move |column| column.scope == scope).map(|column| column.metric)
    }

    /// The subjects that have a series of their own, the largest first.
    pub(crate) fn subjects(&self, key: Key) -> Vec<&str> {
        self.column(key).map(Column::ranked).unwrap_or_default()
    }

    /// A value for each of [`Tier::times`]; `None` if the metric was never sampled.
    pub(crate) fn series(&self, key: Key, subject: &str) -> Option<Series> {
        let column = self.column(key)?;
        let own = column.subjects.get(subject).map(Vec::as_slice).unwrap_or_default();
        let at = |values: &[Stored], back: usize| values[values.len().checked_sub(back)?];
        let values = (1..=self.times.len()).rev().map(|back| {
            at(own, back).or_else(|| at(&column.others, back)).map(|value| rounded(value.into()))
        });
        Some(values.collect())
    }

    pub(super) fn push(&mut self, time_ms: i64, mut sample: Sample) {
        self.times.push(time_ms);
        for &(scope, metric) in sample.keys() {
            if self.column((scope, metric)).is_none() {
                let (others, subjects) = (Vec::new(), BTreeMap::new());
                self.columns.push(Column { scope, metric, others, subjects });
            }
        }
        for column in &mut self.columns {
            column.push(&sample.remove(&(column.scope, column.metric)).unwrap_or_default());
        }
    }

    /// The last samples of a tier that was read from elsewhere; `None` if its times are invalid.
    pub(super) fn checked(mut self, count_max: usize) -> Option<Self> {
        self.keep_last(self.times.len().min(count_max));
        let is_valid = self.times.is_sorted() && self.times.first().is_none_or(|first| *first >= 0);
        is_valid.then_some(self)
    }

    /// The samples after a time.
    pub(super) fn after(&self, time_ms: i64) -> Self {
        let times = self.times[self.times.partition_point(|it| *it <= time_ms)..].to_vec();
        let last = |values: &[Stored]| values[values.len().saturating_sub(times.len())..].to_vec();
        let mut columns = Vec::new();
        for column in self.columns.iter().filter(|_| !times.is_empty()) {
            let others = last(&column.others);
            let mut subjects = BTreeMap::new();
            for (name, values) in &column.subjects {
                // One that has been idle meanwhile is like the others.
                let values = Some(last(values)).filter(|values| *values != others);
                subjects.extend(values.map(|values| (name.clone(), values)));
            }
            columns.push(Column { scope: column.scope, metric: column.metric, others, subjects });
        }
        Self { times, columns }
    }

    /// Adds the samples of another tier that are later than its own.
    pub(super) fn append(&mut self, later: Self) {
        let Some(last_ms) = self.times.last().copied() else {
            *self = later;
            return;
        };
        for (back, time_ms) in (1..=later.times.len()).rev().zip(&later.times) {
            if *time_ms <= last_ms {
                continue;
            }
            self.push(*time_ms, later.sample(back));
        }
    }

    /// One sample, counted from the last, which is 1.
    pub(super) fn sample(&self, back: usize) -> Sample {
        let mut sample = Sample::new();
        for column in &self.columns {
            sample.insert((column.scope, column.metric), column.values(back));
        }
        sample
    }

    pub(super) fn remove_after(&mut self, time_ms: i64) {
        let kept = self.times.partition_point(|it| *it <= time_ms);
        let removed = self.times.len() - kept;
        self.times.truncate(kept);
        for column in &mut self.columns {
            for values in column.subjects.values_mut().chain([&mut column.others]) {
                values.truncate(values.len().saturating_sub(removed));
            }
        }
    }

    pub(super) fn keep_last(&mut self, count: usize) {
        self.times.drain(..self.times.len().saturating_sub(count));
        for column in &mut self.columns {
            for values in column.subjects.values_mut().chain([&mut column.others]) {
                values.drain(..values.len().saturating_sub(count));
            }
        }
    }
}

impl Column {
    /// The values of one sample, counted from the last, which is 1.
    fn values(&self, back: usize) -> Values {
        let at = |values: &[Stored]| values[values.len().checked_sub(back)?];
        let known = self.subjects.iter().filter_map(|(name, values)| Some((name, at(values)?)));
        Values {
            by_subject: known.map(|(name, value)| (Str::copy_from(name), value.into())).collect(),
            is_complete: at(&self.others).is_some(),
        }
    }

    fn ranked(&self) -> Vec<&str> {
        let mut sums: Vec<_> = self.subjects.iter().map(|(name, it)| (sum(it), name)).collect();
        sums.shared_sort_by(|a, b| b.0.total_cmp(&a.0));
        sums.into_iter().map(|(_, name)| name.as_str()).collect()
    }

    fn push(&mut self, Values { by_subject, is_complete }: &Values) {
        let stored = |value: f64| rounded(value) as f32;
        let absent = is_complete.then_some(0.0);
        for (name, values) in &mut self.subjects {
            values.push(by_subject.get(name.as_str()).copied().map(stored).or(absent));
        }
        // A subject that is 0 needs no series where that is what the others are.
        let is_new = |(name, value): &(&Str, &f64)| {
            (**value > 0.0 || !is_complete) && !self.subjects.contains_key(name.as_str())
        };
        let mut new: Vec<(&Str, &f64)> = by_subject.iter().filter(is_new).collect();
        new.shared_sort_by(|a, b| b.1.total_cmp(a.1).then(a.0.cmp(b.0)));
        let is_full = self.subjects.len() + new.len() > SUBJECTS_MAX;
        for (name, value) in new.into_iter().take(SUBJECTS_MAX) {
            self.subjects.insert(name.to_string(), vec![Some(stored(*value))]);
        }
        self.others.push(absent);
        if is_full {
            let dropped = self.ranked().into_iter().skip(SUBJECTS_MAX).map(str::to_owned);
            for name in dropped.collect::<Vec<_>>() {
                self.subjects.remove(&name);
            }
            // A subject without a series may have had values at any time.
            self.others.clear();
        }
        self.subjects.retain(|_, values| {
            sum(values) > 0.0 || (!is_complete && values.last().is_some_and(Option::is_some))
        });
    }
}
