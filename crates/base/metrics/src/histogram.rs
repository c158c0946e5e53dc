//! Histograms, whose values are exact to an eighth.

use crate::Counter;

/// Between a power of two and the next, there are two to this power buckets.
const SUB_BITS: u32 = 3;
const SUB: usize = 1 << SUB_BITS;
/// Values with more bits count as the largest one, which is over an hour in microseconds.
const BITS_MAX: u32 = 32;
/// The number of buckets.
const BUCKETS: usize = SUB * (BITS_MAX - SUB_BITS + 1) as usize;

/// A histogram of values of any unit.
#[derive(Debug)]
pub struct Histogram {
    counts: [Counter; BUCKETS],
    sum: Counter,
}

/// The values that a histogram counted until some time, or between two times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Distribution {
    counts: Vec<u64>,
    sum: u64,
}

impl Default for Histogram {
    fn default() -> Self {
        Self { counts: [const { Counter::new() }; BUCKETS], sum: Counter::new() }
    }
}

impl Histogram {
    /// Counts a value.
    pub fn record(&self, value: u64) {
        self.counts[bucket(value)].add(1);
        self.sum.add(value);
    }

    /// Counts a duration in microseconds.
    pub fn record_time(&self, time: std::time::Duration) {
        self.record(u64::try_from(time.as_micros()).unwrap_or(u64::MAX));
    }

    /// Returns the values so far.
    pub fn snapshot(&self) -> Distribution {
        let mut all = Distribution::default();
        self.add_to(&mut all);
        all
    }

    /// Adds the values so far to a distribution.
    pub fn add_to(&self, distribution: &mut Distribution) {
        for (sum, count) in distribution.counts.iter_mut().zip(&self.counts) {
            *sum += count.get();
        }
        distribution.sum = distribution.sum.wrapping_add(self.sum.get());
    }
}

impl Default for Distribution {
    fn default() -> Self {
        Self { counts: vec![0; BUCKETS], sum: 0 }
    }
}

impl Distribution {
    /// The number of values.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The sum of the values.
    pub fn sum(&self) -> u64 {
        self.sum
    }

    /// The mean of the values; 0 if there are none.
    pub fn mean(&self) -> f64 {
        self.sum as f64 / self.count().max(1) as f64
    }

    /// The standard deviation of the values, each taken as the largest of its bucket.
    pub(crate) fn deviation(&self) -> f64 {
        let mean_of = |power| {
            let terms =
                self.buckets().map(|(value, count)| (value as f64).powi(power) * count as f64);
            terms.sum::<f64>() / self.count().max(1) as f64
        };
        (mean_of(2) - mean_of(1).powi(2)).abs().sqrt()
    }

    /// Returns the largest value and the count of each bucket that has values, in ascending order.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        let counted = self.counts.iter().enumerate().filter(|(_, count)| **count > 0);
        counted.map(|(index, count)| (largest_of(index), *count))
    }

    /// Adds the values of another one.
    pub fn merge(&mut self, other: &Self) {
        self.counts.iter_mut().zip(&other.counts).for_each(|(sum, count)| *sum += count);
        self.sum = self.sum.wrapping_add(other.sum);
    }

    /// Returns the values that were counted since `earlier`.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let pairs = self.counts.iter().zip(&earlier.counts);
        Self {
            counts: pairs.map(|(now, before)| now.saturating_sub(*before)).collect(),
            sum: self.sum.wrapping_sub(earlier.sum),
        }
    }

    /// Returns a value that `share` (0 to 1) of the values do not exceed. It is at most an eighth
    /// too large, and 0 without values.
    pub fn quantile(&self, share: f64) -> u64 {
        let wanted = (self.count() as f64 * share).ceil() as u64;
        let mut seen = 0;
        for (index, count) in self.counts.iter().enumerate() {
            seen += count;
            if seen >= wanted && seen > 0 {
                return largest_of(index);
            }
        }
        0
    }
}

fn bucket(value: u64) -> usize {
    if value < SUB as u64 {
        return value as usize;
    }
    let bits = value.ilog2();
    if bits >= BITS_MAX {
        return BUCKETS - 1;
    }
    let shift = bits - SUB_BITS;
    // The bits below the highest one select the bucket.
    let part = (value >> shift) as usize & (SUB - 1);
    SUB * (shift as usize + 1) + part
}

/// Returns the largest value of a bucket.
fn largest_of(index: usize) -> u64 {
    if index < SUB {
        return index as u64;
    }
    let shift = (index / SUB - 1) as u32;
    let part = (index % SUB) as u64;
    ((SUB as u64 + part + 1) << shift) - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_counts_within_an_eighth_of_itself() {
        for value in (0..5_000).chain([65_535, 65_536, 1 << 31, (1 << 32) - 1]) {
            let told = largest_of(bucket(value));
            assert!(told >= value && told - value <= value / 8, "{value} is told as {told}");
        }
        assert_eq!(bucket(u64::MAX), BUCKETS - 1);
        assert_eq!(bucket((1 << 32) - 1), BUCKETS - 1);
    }

    #[test]
    fn quantiles_are_those_of_a_span() {
        let histogram = Histogram::default();
        let mut before = Distribution::default();
        assert_eq!(before.quantile(0.5), 0);
        histogram.record(1_000_000);
        histogram.add_to(&mut before);
        for value in 1..=7 {
            histogram.record(value);
        }
        let mut after = Distribution::default();
        histogram.add_to(&mut after);
        let span = after.since(&before);
        assert_eq!((span.count(), span.sum()), (7, 28));
        assert_eq!([0.0, 0.5, 1.0].map(|share| span.quantile(share)), [1, 4, 7]);
    }
}
