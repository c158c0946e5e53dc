//! Reads the byte counters and latency histograms that Ottla's brokers report.

use std::collections::{BTreeMap, HashMap};

use broker_reports::{Report as _, TrafficReport};
use client_core::Cluster;
use wire::Str;

/// Kafka's number for the settings of a broker.
const BROKER_RESOURCE: i8 = 4;

/// A broker's counters since its start.
#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) version: String,
    pub(super) produce: Histogram,
    pub(super) fetch: Histogram,
    pub(super) cold_read_bytes: Option<i64>,
    pub(super) flush: Histogram,
    pub(super) journal_bytes: Option<u64>,
    /// Bytes in and out by topic.
    pub(super) topics: HashMap<Str, [i64; 2]>,
    /// With this, the next report has only the topics that have changed. Earlier releases have none.
    cursor: Option<String>,
    is_partial: bool,
}

/// Counts of requests by their latency in microseconds.
#[derive(Debug, Default)]
pub(super) struct Histogram(BTreeMap<u64, u64>);

/// Returns `None` if the broker is not Ottla, does not respond, or denies the request.
/// Of the topics that have not changed since `before`, it keeps those that `exists` accepts.
pub(super) async fn report(
    cluster: &Cluster,
    broker: i32,
    before: Option<&Report>,
    exists: &(dyn Fn(&str) -> bool + Sync),
) -> Option<Report> {
    let connection = cluster.broker(broker).await.ok()?;
    let cursor = before.and_then(|it| it.cursor.as_deref()).unwrap_or_default();
    // An earlier release knows only the second key.
    for key in [format!("{}{cursor}", TrafficReport::CHANGES), TrafficReport::KEY.to_owned()] {
        let name = Str::from(broker.to_string());
        let entries = connection.configs(BROKER_RESOURCE, name, vec![key.into()]).await.ok()?;
        let entries =
            Vec::from_iter(entries.into_iter().filter_map(|it| Some((it.name, it.value?))));
        let Some(report) = TrafficReport::decode(&entries).ok()? else { continue };
        let mut report = Report::from(report);
        let unchanged = before.filter(|_| report.is_partial).into_iter().flat_map(|it| &it.topics);
        for (name, bytes) in unchanged.filter(|(name, _)| exists(name)) {
            report.topics.entry(name.clone()).or_insert(*bytes);
        }
        return Some(report);
    }
    None
}

impl From<TrafficReport> for Report {
    fn from(report: TrafficReport) -> Self {
        let mut topics = HashMap::new();
        for topic in report.topics {
            topics.insert(Str::from(topic.name), [topic.bytes_in as i64, topic.bytes_out as i64]);
        }
        Self {
            version: report.version,
            produce: Histogram(report.produce.0),
            fetch: Histogram(report.fetch.0),
            cold_read_bytes: report.cold_read_bytes.map(|bytes| bytes as i64),
            flush: Histogram(report.flush.0),
            journal_bytes: report.journal_bytes,
            topics,
            cursor: report.cursor,
            is_partial: report.since.is_some(),
        }
    }
}

impl Histogram {
    /// Adds the requests that `now` has counted since `before`.
    pub(super) fn add_since(&mut self, now: &Self, before: &Self) {
        for (micros, count) in &now.0 {
            let new = count.saturating_sub(before.0.get(micros).copied().unwrap_or(0));
            let total = self.0.entry(*micros).or_default();
            *total = total.saturating_add(new);
        }
    }

    /// In milliseconds; `None` without requests.
    pub(super) fn quantile(&self, share: f64) -> Option<f64> {
        let wanted = self.0.values().map(|count| *count as f64).sum::<f64>() * share;
        let mut seen = 0.0;
        let (micros, _) = self.0.iter().find(|(_, count)| {
            seen += **count as f64;
            seen > 0.0 && seen >= wanted
        })?;
        Some(*micros as f64 / 1_000.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_cover_only_the_requests_between_two_reports() {
        let before = Histogram([(900_000, 50)].into());
        let now = Histogram([(500, 98), (4_000, 2), (900_000, 50)].into());
        let mut between = Histogram::default();
        assert_eq!(between.quantile(0.5), None);
        between.add_since(&now, &before);
        assert_eq!([0.5, 0.99].map(|share| between.quantile(share)), [Some(0.5), Some(4.0)]);
    }
}
