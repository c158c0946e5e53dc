//! The report of a broker's byte counters and request latencies.
//!
//! The response to a request for changes has a version as its cursor. Given that version, the next
//! one leaves out the topics whose counts have not changed since.

use std::collections::BTreeMap;

use broker_reports::{Histogram, TopicTraffic, TrafficReport};
use net::Stage;
use parking_lot::Mutex;
use wire::{ApiKey, Str};

use crate::authorization::VisibleName;
use crate::state::Broker;

pub(crate) fn histogram(broker: &Broker, api: ApiKey, stage: Stage) -> Histogram {
    let requests = broker.meter.get().map(net::Meter::request_times).unwrap_or_default();
    let times = requests.iter().filter(|times| ApiKey::from_code(times.api_key) == Some(api));
    let mut histogram = Histogram::default();
    for (micros, count) in times.flat_map(|times| times.stage(stage).buckets()) {
        histogram.add(micros, count);
    }
    histogram
}

/// The counts of each topic at the latest request for changes. Each request is a version.
#[derive(Debug, Default)]
pub(crate) struct Versions(Mutex<Option<Counted>>);

#[derive(Debug)]
struct Counted {
    /// A random number, which tells this process's versions from those of an earlier one.
    id: u64,
    version: u64,
    /// Bytes in and out, and the first version that had them.
    topics: BTreeMap<Str, ([u64; 2], u64)>,
}

/// Returns the report, with only the visible topics.
pub(crate) fn report(broker: &Broker, visible: VisibleName<'_>) -> TrafficReport {
    let topics = counts(broker).filter_map(|(topic, bytes)| entry(&topic, bytes, visible));
    TrafficReport { topics: topics.collect(), ..without_topics(broker) }
}

/// Returns the topics that have changed since a version. If this process has not issued it, that is
/// all of them.
pub(crate) fn changes(broker: &Broker, since: &str, visible: VisibleName<'_>) -> TrafficReport {
    let mut report = without_topics(broker);
    let new = || Counted { id: broker.env.random().u64(), version: 0, topics: BTreeMap::new() };
    let mut counted = broker.traffic_versions.0.lock();
    let Counted { id, version, topics } = counted.get_or_insert_with(new);
    let known = since.strip_prefix(&format!("{id:x}-")).and_then(|it| it.parse::<u64>().ok());
    report.since = known.map(|_| since.to_owned());
    *version += 1;
    report.cursor = Some(format!("{id:x}-{version}"));
    let before = std::mem::take(topics);
    for (topic, bytes) in counts(broker) {
        let changed = before.get(&topic).filter(|it| it.0 == bytes).map_or(*version, |it| it.1);
        if known.is_none_or(|known| changed > known) {
            report.topics.extend(entry(&topic, bytes, visible));
        }
        topics.insert(topic, (bytes, changed));
    }
    report
}

fn without_topics(broker: &Broker) -> TrafficReport {
    let mut flush = Histogram::default();
    broker.replicas.flush_times().buckets().for_each(|(micros, count)| flush.add(micros, count));
    let dirs = broker.replicas.dirs().dirs();
    TrafficReport {
        flush,
        journal_bytes: Some(dirs.iter().map(|dir| dir.journal_bytes()).sum()),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        produce: histogram(broker, ApiKey::Produce, Stage::Total),
        // Only the processing time, since a fetch mostly waits for new records.
        fetch: histogram(broker, ApiKey::Fetch, Stage::Local),
        cold_read_bytes: Some(broker.env.files().cold_reads().read_bytes),
        ..TrafficReport::default()
    }
}

/// The bytes in and out of each topic that has had traffic.
fn counts(broker: &Broker) -> impl Iterator<Item = (Str, [u64; 2])> {
    let all = broker.replicas.traffic().by_topic.into_iter();
    all.map(|(topic, it)| (topic, [it.bytes_in, it.bytes_out])).filter(|it| it.1 != [0, 0])
}

fn entry(topic: &str, bytes: [u64; 2], visible: VisibleName<'_>) -> Option<TopicTraffic> {
    let [bytes_in, bytes_out] = bytes;
    Some(TopicTraffic { name: visible(topic)?.to_owned(), bytes_in, bytes_out })
}
