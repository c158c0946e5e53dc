//! Requests and the time they take.

use std::collections::BTreeMap;

use metrics::table::requests as table;
use metrics::{Metric, Text};
use net::{FOLLOWER_FETCH, RequestTimes, Stage};
use wire::{ApiKey, ErrorCode};

use super::page::Page;
use super::sources::Sources;

const STAGES: [(&Metric<1>, Stage); 7] = [
    (&table::TOTAL_TIME, Stage::Total),
    (&table::QUEUE_TIME, Stage::RequestQueue),
    (&table::LOCAL_TIME, Stage::Local),
    (&table::REMOTE_TIME, Stage::Remote),
    (&table::THROTTLE_TIME, Stage::Throttle),
    (&table::RESPONSE_QUEUE_TIME, Stage::ResponseQueue),
    (&table::RESPONSE_SEND_TIME, Stage::ResponseSend),
];

/// The requests of one name: since the start, and lately.
struct Named {
    name: &'static str,
    all: RequestTimes,
    recent: RequestTimes,
}

pub(crate) async fn write(sources: &Sources, page: &mut Page) {
    write_errors(sources, &mut page.text);
    let requests = named(sources);
    let mut family = page.text.family(&table::REQUESTS);
    for named in &requests {
        for (version, count) in &named.all.versions {
            family.sample([named.name, &version.to_string()], *count);
        }
    }
    for (metric, stage) in STAGES {
        let mut family = page.text.family(metric);
        for named in &requests {
            family.summary([named.name], named.recent.stage(stage), named.all.stage(stage));
        }
        page.breathe().await;
    }
}

fn write_errors(sources: &Sources, text: &mut Text) {
    let mut counts = BTreeMap::<(i16, i16), u64>::new();
    sources.parts.meters.iter().for_each(|meter| meter.add_errors_to(&mut counts));
    let mut family = text.family(&table::ERRORS);
    for ((api, code), count) in counts {
        if let Some((api, error)) = ApiKey::from_code(api).zip(ErrorCode::from_code(code)) {
            family.sample([api.name(), error.name()], count);
        }
    }
}

/// The requests of all listeners. As in Kafka, a fetch also counts as a consumer's or a follower's.
/// Only followers fetch from the listeners of controllers.
fn named(sources: &Sources) -> Vec<Named> {
    let now = sources.env.now();
    let meters = sources.parts.meters.iter().zip(["FetchConsumer", "FetchFollower"]);
    // Dashboards expect these before the first request.
    let empty = |name| Named { name, all: RequestTimes::new(0), recent: RequestTimes::new(0) };
    let mut requests = Vec::from(["Produce", "Fetch", "FetchConsumer", "FetchFollower"].map(empty));
    for (place, (meter, fetch)) in meters.enumerate() {
        let all = meter.split_request_times();
        let (before, _) = sources.earlier().requests[place].compare(now, &all);
        for times in all {
            let names = match ApiKey::from_code(times.api_key) {
                _ if times.api_key == FOLLOWER_FETCH => vec!["Fetch", "FetchFollower"],
                Some(ApiKey::Fetch) => vec!["Fetch", fetch],
                Some(api) => vec![api.name()],
                None => continue,
            };
            let earlier = before.iter().find(|earlier| earlier.api_key == times.api_key);
            let recent = earlier.map_or_else(|| times.clone(), |earlier| times.since(earlier));
            for name in names {
                match requests.iter_mut().find(|named| named.name == name) {
                    Some(named) => {
                        named.all.merge(&times);
                        named.recent.merge(&recent);
                    }
                    None => {
                        requests.push(Named { name, all: times.clone(), recent: recent.clone() })
                    }
                }
            }
        }
    }
    requests
}
