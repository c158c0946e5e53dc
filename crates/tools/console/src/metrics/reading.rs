//! The cluster's counters at one time, and the sample that two such readings give.

use std::collections::{BTreeMap, HashMap};

use client_core::Cluster;
use wire::Str;

use super::brokers::{self, Histogram, Report};
use super::connect::{self, Counts};
use super::tier::Sample;
use super::{Metric, Scope};
use crate::api::authorization::may_describe;
use crate::api::other::get_from_connect;
use crate::connectors::Connector;
use crate::console::Console;
use crate::survey::{ClusterSnapshot, Topic};

/// Over a shorter time, committed offsets advance too unevenly; the survey's rate is used instead.
const COMMITS_EVEN_MS: i64 = 100_000;

#[derive(Default)]
pub(crate) struct Reading {
    /// The time of the snapshot.
    pub(super) time_ms: i64,
    /// The time at which brokers and Connect reported their counters.
    counted_ms: i64,
    /// Topics that have or had records, without internal ones.
    topics: HashMap<Str, TopicReading>,
    /// `None` if the groups could not be listed.
    consumers: Option<Vec<Consumer>>,
    /// The groups that are not among them are unknown, and so are sums over all groups.
    may_lack_groups: bool,
    /// The size of all topics, counting leaders only.
    stored_bytes: Option<i64>,
    /// For each of their log directories.
    broker_bytes: Vec<(i32, i64)>,
    /// The report of each broker, if it gave one.
    reports: BTreeMap<i32, Option<Report>>,
    connectors: Option<HashMap<Str, Counts>>,
}

struct TopicReading {
    /// The leader and end offset of each partition.
    ends: Vec<(i32, Option<i64>)>,
    bytes: Option<i64>,
    bytes_per_record: f64,
}

/// A group in one topic. Readings keep them sorted by group and topic.
struct Consumer {
    key: (Str, Str),
    lag: i64,
    committed: i64,
    /// Its partitions, and those without a commit. If they change, `committed` jumps.
    partitions: (u32, u32),
    rate: Option<f64>,
}

impl Reading {
    /// `cluster` is the client that `snapshot` is from.
    pub(crate) async fn take(
        cluster: &Cluster,
        snapshot: &ClusterSnapshot,
        before: Option<&Self>,
    ) -> Self {
        let mut reading = Self::of(snapshot);
        reading.counted_ms = cluster.env().clock().wall_ms();
        let exists = |name: &str| snapshot.topic(name).is_some();
        for broker in &snapshot.brokers {
            let before = before.and_then(|it| it.reports.get(&broker.id)?.as_ref());
            let mut report = brokers::report(cluster, broker.id, before, &exists).await;
            if let Some(report) = &mut report {
                report
                    .topics
                    .retain(|name, _| snapshot.topic(name).is_none_or(|it| !it.is_internal));
            }
            reading.reports.insert(broker.id, report);
        }
        reading
    }

    pub(crate) async fn count_connectors(&mut self, console: &Console, connectors: &[Connector]) {
        if connectors.is_empty() || !may_describe(console.cluster()).await {
            return;
        }
        let Some(page) = get_from_connect(console, "/metrics").await else { return };
        let mut lines = connect::connector_counters(&page);
        if let Some(node) = console.node().filter(|_| console.settings().own.connect.is_some()) {
            lines += &node.connector_counters().await;
        }
        self.connectors = Some(connect::parse(&lines, connectors));
    }

    /// The part of a reading that any Kafka cluster provides.
    pub(super) fn of(snapshot: &ClusterSnapshot) -> Self {
        let topic = |topic: &Topic| TopicReading {
            ends: topic.partitions.iter().map(|it| (it.leader, it.end)).collect(),
            bytes: topic.bytes,
            bytes_per_record: topic.bytes.unwrap_or(0) as f64
                / topic.records().unwrap_or(0).max(1) as f64,
        };
        let used = snapshot.topics.iter().filter(|it| !it.is_internal && it.end_sum() != Some(0));
        let consumers = snapshot.groups.as_ref().map(|groups| {
            let each = groups.iter().flat_map(|group| {
                group.topics.iter().map(|(topic, progress)| Consumer {
                    key: (group.id.clone(), topic.clone()),
                    lag: progress.lag,
                    committed: progress.committed,
                    partitions: (progress.partitions, progress.uncommitted),
                    rate: progress.rate,
                })
            });
            each.collect()
        });
        let dirs = snapshot.log_bytes.iter().map(|((broker, _), bytes)| (*broker, *bytes));
        let is_live = |id: i32| snapshot.brokers.iter().any(|broker| broker.id == id);
        Self {
            time_ms: snapshot.time_ms,
            counted_ms: snapshot.time_ms,
            topics: used.map(|it| (it.name.clone(), topic(it))).collect(),
            consumers,
            may_lack_groups: snapshot.may_lack_groups,
            stored_bytes: snapshot.topics.iter().filter_map(|it| it.bytes).reduce(|a, b| a + b),
            broker_bytes: dirs.filter(|(broker, _)| is_live(*broker)).collect(),
            ..Self::default()
        }
    }

    pub(super) fn version(&self) -> Option<&str> {
        self.reports.values().flatten().next().map(|report| report.version.as_str())
    }

    /// The sizes and lags of this reading, and the rates since `before`.
    pub(super) fn sample(&self, before: Option<&Self>) -> Sample {
        let mut sums = Sums::default();
        self.add_levels(&mut sums);
        if let Some(before) = before {
            self.add_produced(before, &mut sums);
            self.add_consumed(before, &mut sums);
            self.add_reports(before, &mut sums);
            self.add_connectors(before, &mut sums);
        }
        sums.0
    }

    fn add_levels(&self, sums: &mut Sums) {
        if let Some(bytes) = self.stored_bytes {
            sums.complete(&[Scope::Cluster, Scope::Topic], Metric::StoredBytes);
            sums.add(Scope::Cluster, Metric::StoredBytes, &Str::new(), bytes as f64);
            for (name, topic) in &self.topics {
                sums.add(Scope::Topic, Metric::StoredBytes, name, topic.bytes.unwrap_or(0) as f64);
            }
        }
        for (id, bytes) in &self.broker_bytes {
            sums.add(Scope::Broker, Metric::StoredBytes, &broker_name(*id), *bytes as f64);
        }
        let Some(consumers) = &self.consumers else { return };
        if !self.may_lack_groups {
            sums.complete(&[Scope::Group], Metric::Lag);
        }
        for Consumer { key: (group, _), lag, .. } in consumers {
            sums.add(Scope::Group, Metric::Lag, group, *lag as f64);
        }
    }

    fn add_produced(&self, before: &Self, sums: &mut Sums) {
        let seconds = seconds(self.time_ms, before.time_ms);
        let is_estimated = self.version().is_none();
        sums.complete(&TRAFFIC_SCOPES, Metric::RecordsIn);
        if is_estimated {
            sums.complete(&TRAFFIC_SCOPES, Metric::BytesIn);
        }
        for (name, topic) in &self.topics {
            let known = before.topics.get(name).map(|known| known.ends.as_slice());
            for (index, (leader, end)) in topic.ends.iter().enumerate() {
                // A new partition begins at 0.
                let was = known.and_then(|ends| ends.get(index)).map_or(Some(0), |(_, end)| *end);
                let Some((end, was)) = end.zip(was).filter(|(end, was)| end != was) else {
                    continue;
                };
                let rate = increase(end, was) / seconds;
                sums.add_traffic(Metric::RecordsIn, (name, *leader), rate);
                if is_estimated {
                    sums.add_traffic(
                        Metric::BytesIn,
                        (name, *leader),
                        rate * topic.bytes_per_record,
                    );
                }
            }
        }
    }

    fn add_consumed(&self, before: &Self, sums: &mut Sums) {
        let (Some(consumers), Some(known)) = (&self.consumers, &before.consumers) else { return };
        if !self.may_lack_groups {
            sums.complete(&[Scope::Cluster, Scope::Topic, Scope::Group], Metric::RecordsOut);
        }
        let is_even = self.time_ms - before.time_ms >= COMMITS_EVEN_MS;
        for consumer in consumers {
            let was = known.binary_search_by(|was| was.key.cmp(&consumer.key)).map(|at| &known[at]);
            let rate = match was {
                Ok(was) if is_even && was.partitions == consumer.partitions => {
                    (consumer.committed - was.committed).max(0) as f64
                        / seconds(self.time_ms, before.time_ms)
                }
                _ => consumer.rate.unwrap_or(0.0),
            };
            let (group, topic) = &consumer.key;
            sums.add(Scope::Group, Metric::RecordsOut, group, rate);
            if !self.may_lack_groups && self.topics.contains_key(topic) {
                sums.add(Scope::Topic, Metric::RecordsOut, topic, rate);
                sums.add(Scope::Cluster, Metric::RecordsOut, &Str::new(), rate);
            }
        }
    }

    fn add_reports(&self, before: &Self, sums: &mut Sums) {
        let pairs = self
            .reports
            .iter()
            .map(|(id, report)| Some((*id, report.as_ref()?, before.reports.get(id)?.as_ref()?)));
        // Sums without one of the brokers would be too low.
        let pairs: Option<Vec<_>> = pairs.collect();
        let Some(pairs) = pairs.filter(|pairs| !pairs.is_empty()) else { return };
        let seconds = seconds(self.counted_ms, before.counted_ms);
        let (mut all_produce, mut all_fetch) = (Histogram::default(), Histogram::default());
        for (id, now, was) in pairs {
            for (at, metric) in [Metric::BytesIn, Metric::BytesOut].into_iter().enumerate() {
                sums.complete(&TRAFFIC_SCOPES, metric);
                for (topic, bytes) in &now.topics {
                    let was = was.topics.get(topic).map_or(0, |bytes| bytes[at]);
                    sums.add_traffic(metric, (topic, id), increase(bytes[at], was) / seconds);
                }
            }
            sums.add_disk_figures(&broker_name(id), now, was, seconds);
            let (mut produce, mut fetch) = (Histogram::default(), Histogram::default());
            for sum in [&mut produce, &mut all_produce] {
                sum.add_since(&now.produce, &was.produce);
            }
            for sum in [&mut fetch, &mut all_fetch] {
                sum.add_since(&now.fetch, &was.fetch);
            }
            sums.add_latencies((Scope::Broker, &broker_name(id)), &produce, &fetch);
        }
        sums.add_latencies((Scope::Cluster, &Str::new()), &all_produce, &all_fetch);
    }

    fn add_connectors(&self, before: &Self, sums: &mut Sums) {
        let (Some(connectors), Some(known)) = (&self.connectors, &before.connectors) else {
            return;
        };
        let seconds = seconds(self.counted_ms, before.counted_ms);
        for (name, now) in connectors {
            // The sums drop when a task restarts, which leaves this sample unknown.
            let has_grown = |was: &&Counts| was.records <= now.records && was.errors <= now.errors;
            let Some(was) = known.get(name).filter(has_grown) else { continue };
            let rate = |now, was| increase(now, was) / seconds;
            sums.add(Scope::Connector, Metric::Records, name, rate(now.records, was.records));
            sums.add(Scope::Connector, Metric::Errors, name, rate(now.errors, was.errors));
        }
    }
}

const TRAFFIC_SCOPES: [Scope; 3] = [Scope::Cluster, Scope::Broker, Scope::Topic];

fn seconds(now_ms: i64, before_ms: i64) -> f64 {
    (now_ms - before_ms).max(1) as f64 / 1_000.0
}

/// A counter that has dropped has started again at 0.
fn increase(now: i64, before: i64) -> f64 {
    (if now >= before { now.saturating_sub(before) } else { now }) as f64
}

fn broker_name(id: i32) -> Str {
    Str::from(id.to_string())
}

#[derive(Default)]
struct Sums(Sample);

impl Sums {
    fn add(&mut self, scope: Scope, metric: Metric, subject: &Str, value: f64) {
        let values = self.0.entry((scope, metric)).or_default();
        *values.by_subject.entry(subject.clone()).or_default() += value;
    }

    /// Declares that subjects to which nothing is added are 0.
    fn complete(&mut self, scopes: &[Scope], metric: Metric) {
        for scope in scopes {
            self.0.entry((*scope, metric)).or_default().is_complete = true;
        }
    }

    fn add_traffic(&mut self, metric: Metric, (topic, broker): (&Str, i32), rate: f64) {
        self.add(Scope::Cluster, metric, &Str::new(), rate);
        self.add(Scope::Broker, metric, &broker_name(broker), rate);
        self.add(Scope::Topic, metric, topic, rate);
    }

    fn add_disk_figures(&mut self, broker: &Str, now: &Report, was: &Report, seconds: f64) {
        if let Some((bytes, before)) = now.cold_read_bytes.zip(was.cold_read_bytes) {
            let rate = increase(bytes, before) / seconds;
            self.add(Scope::Broker, Metric::ColdReadBytes, broker, rate);
        }
        if let Some(bytes) = now.journal_bytes {
            self.add(Scope::Broker, Metric::JournalBytes, broker, bytes as f64);
        }
        let mut flushes = Histogram::default();
        flushes.add_since(&now.flush, &was.flush);
        let values = self.0.entry((Scope::Broker, Metric::FlushP99)).or_default();
        values.by_subject.extend(flushes.quantile(0.99).map(|ms| (broker.clone(), ms)));
    }

    fn add_latencies(
        &mut self,
        (scope, subject): (Scope, &Str),
        produce: &Histogram,
        fetch: &Histogram,
    ) {
        for (metric, histogram, share) in [
            (Metric::ProduceP50, produce, 0.5),
            (Metric::ProduceP99, produce, 0.99),
            (Metric::FetchP99, fetch, 0.99),
        ] {
            let values = self.0.entry((scope, metric)).or_default();
            values.by_subject.extend(histogram.quantile(share).map(|ms| (subject.clone(), ms)));
        }
    }
}
