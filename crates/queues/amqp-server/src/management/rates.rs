//! Rates, from the values that earlier requests have seen.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use crate::node::Node;

/// A rate covers at least this time, once a value has been watched for so long.
const INTERVAL_MS: i64 = 5_000;
const SERIES_MAX: usize = 200_000;

/// A time and a value.
type Sample = (i64, i64);

/// The older and the newer sample of each series.
#[derive(Default)]
pub(super) struct Rates(Mutex<BTreeMap<String, [Sample; 2]>>);

impl Rates {
    fn per_second(&self, series: String, (now_ms, value): Sample) -> f64 {
        let mut all = self.0.lock();
        if all.len() >= SERIES_MAX {
            all.clear();
        }
        let [older, newer] = all.entry(series).or_insert([(now_ms, value); 2]);
        if now_ms - newer.0 >= INTERVAL_MS {
            *older = std::mem::replace(newer, (now_ms, value));
        }
        ((value - older.1) as f64 * 10_000.0 / (now_ms - older.0).max(1) as f64).round() / 10.0
    }
}

/// Returns an object with each value, and its rate as `NAME_details`. `owner` tells it from others.
pub(super) fn with_rates<'a>(
    node: &Node,
    owner: &str,
    values: impl IntoIterator<Item = (&'a str, i64)>,
) -> Json {
    let mut object = json!({});
    for (name, value) in values {
        let rate =
            node.management.rates.per_second(format!("{owner} {name}"), (node.now_ms(), value));
        object[name] = value.into();
        object[format!("{name}_details")] = json!({"rate": rate});
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_reader_does_not_shorten_the_interval() {
        let rates = Rates::default();
        let samples = [(0, 7), (10_000, 107), (10_001, 107), (20_000, 107)];
        assert_eq!(samples.map(|it| rates.per_second(String::new(), it)), [0.0, 10.0, 10.0, 0.0]);
    }
}
