//! The report of a broker's byte counters and request latencies.
//!
//! The response has these entries, counted since the broker started:
//!
//! - [`TRAFFIC`]: Ottla's version.
//! - `produce` and `fetch`: a latency histogram, as `MICROSECONDS:COUNT` separated by spaces.
//! - `topic.NAME`, for each topic with traffic: `BYTES_IN BYTES_OUT`.

use net::Stage;
use wire::ApiKey;
use wire::extension::report::TRAFFIC;

use crate::authorization::VisibleName;
use crate::state::Broker;

/// Fetch reports only processing time, since its total time is mostly the wait for new records.
const LATENCIES: [(&str, ApiKey, Stage); 2] =
    [("produce", ApiKey::Produce, Stage::Total), ("fetch", ApiKey::Fetch, Stage::Local)];

pub(crate) fn histogram(broker: &Broker, api: ApiKey, stage: Stage) -> String {
    let requests = broker.meter.get().map(net::Meter::request_times).unwrap_or_default();
    let times = requests.iter().filter(|times| ApiKey::from_code(times.api_key) == Some(api));
    let buckets = times.flat_map(|times| times.stage(stage).buckets());
    Vec::from_iter(buckets.map(|(max, count)| format!("{max}:{count}"))).join(" ")
}

/// Returns the entries, with only the visible topics.
pub(crate) fn report(broker: &Broker, visible: VisibleName<'_>) -> Vec<(String, String)> {
    let mut entries = vec![(TRAFFIC.to_owned(), env!("CARGO_PKG_VERSION").to_owned())];
    for (name, api, stage) in LATENCIES {
        entries.push((name.to_owned(), histogram(broker, api, stage)));
    }
    for (topic, counts) in broker.replicas.traffic().by_topic {
        if (counts.bytes_in > 0 || counts.bytes_out > 0)
            && let Some(topic) = visible(&topic)
        {
            let bytes = format!("{} {}", counts.bytes_in, counts.bytes_out);
            entries.push((format!("topic.{topic}"), bytes));
        }
    }
    entries
}
