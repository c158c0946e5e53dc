//! The time lag of the groups that this broker coordinates, measured as a client of the cluster.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use broker::PartitionLag;
use client_core::Cluster;
use client_core::lag::{GroupLag, TimeLag, list_groups};
use metrics::table::groups as table;
use replication::Replicas;
use sorting::CollectMap as _;
use wire::Str;

use super::page::Page;
use super::sources::Sources;
use crate::inter_broker::InterBroker;

/// With the waits for end offsets and records, a scrape stays within Prometheus's 10 seconds.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

/// A group in a partition.
struct Series {
    group: Str,
    topic: Str,
    index: String,
    time: TimeLag,
}

impl Series {
    fn labels(&self) -> [&str; 3] {
        [&self.group, &self.topic, &self.index]
    }
}

pub(super) async fn write(sources: &Sources, groups: &[broker::GroupLag], page: &mut Page) {
    let (mut all, mut unmeasured) = (Vec::new(), Vec::new());
    let measured = measure(sources, groups).await;
    for group in groups {
        let Ok(place) = measured.binary_search_by(|it| it.id.cmp(&group.group_id)) else {
            unmeasured.push(group.clone());
            continue;
        };
        for ((topic, index), position) in &measured[place].partitions {
            let (group, topic) = (group.group_id.clone(), topic.clone());
            all.push(Series { group, topic, index: index.to_string(), time: position.time });
        }
    }
    if !unmeasured.is_empty() {
        let replicas = Arc::clone(sources.parts.broker.replicas());
        all.extend(sources.env.blocking(move || estimate_all(&replicas, &unmeasured)).await);
    }
    let (now_ms, max) = (sources.env.clock().wall_ms(), sources.selection.entities_max);
    let mut in_topics = Vec::new();
    for in_topic in all.chunk_by(|a, b| a.group == b.group && a.topic == b.topic).take(max) {
        let time = in_topic.iter().map(|it| it.time).fold(TimeLag::NONE, TimeLag::merge);
        let (group, topic) = (in_topic[0].group.clone(), in_topic[0].topic.clone());
        in_topics.push(Series { group, topic, index: String::new(), time });
    }
    all.truncate(max);
    let ms = |time: TimeLag| time.ms(now_ms).unwrap_or(-1).into();
    let seconds = |time: TimeLag| time.ms(now_ms).map(|ms| (ms as f64 / 1000.0).into());
    page.each(&table::LAG_MS_MAX, &in_topics, |it| Some(([&*it.group, &*it.topic], ms(it.time))))
        .await;
    page.each(&table::LAG_MS, &all, |it| Some((it.labels(), ms(it.time)))).await;
    page.each(&table::LAG_SECONDS, &all, |it| Some((it.labels(), seconds(it.time)?))).await;
}

/// Returns the groups whose offsets the node can read as a client, by id.
async fn measure(sources: &Sources, groups: &[broker::GroupLag]) -> Vec<GroupLag> {
    if groups.is_empty() {
        return Vec::new();
    }
    let Some(cluster) = client(sources) else { return Vec::new() };
    let local = groups.iter().map(|it| (it.group_id.clone(), it.topics.len())).collect_map();
    let (brokers, wanted) = ([sources.parts.broker.node_id()], |id: &str| local.contains_key(id));
    let (mut listed, failure) = list_groups(cluster, &brokers, &wanted, LIST_TIMEOUT).await;
    if let Some(error) = failure {
        log_failure(sources, &error);
    } else if let Some(error) = listed.iter().find_map(|group| group.error.as_ref()) {
        log_failure(sources, error);
    }
    // A response omits the topics that the node may not describe.
    listed.retain(|group| {
        group.error.is_none() && (!group.partitions.is_empty() || local.get(&group.id) == Some(&0))
    });
    cluster.lag_meter().measure(cluster, &mut listed).await;
    listed
}

/// Warns only once, because on some nodes every scrape fails.
fn log_failure(sources: &Sources, error: &dyn Display) {
    const TEXT: &str = "cannot measure time lag as a client; estimating it from local replicas";
    if sources.lag_warning.set(()).is_ok() {
        tracing::warn!(%error, "{TEXT}");
    } else {
        tracing::debug!(%error, "{TEXT}");
    }
}

fn client(sources: &Sources) -> Option<&Cluster> {
    if let Some(cluster) = sources.lag_client.get() {
        return Some(cluster);
    }
    let broker = &sources.parts.broker;
    let brokers =
        InterBroker::of(&broker.config()).inspect_err(|it| log_failure(sources, it)).ok()?;
    let cluster = brokers.client(&sources.env, &broker.image(), "ottla-lag");
    let cluster = cluster.inspect_err(|it| log_failure(sources, it)).ok()?;
    Some(sources.lag_client.get_or_init(|| cluster))
}

/// For a node that cannot reach the inter-broker listener, or has no permissions there.
fn estimate_all(replicas: &Replicas, groups: &[broker::GroupLag]) -> Vec<Series> {
    let mut all = Vec::new();
    for group in groups {
        for (topic, lags) in &group.topics {
            all.extend(lags.iter().map(|lag| Series {
                group: group.group_id.clone(),
                topic: topic.clone(),
                index: lag.index.to_string(),
                time: estimate(replicas, topic, lag).unwrap_or(TimeLag::UNKNOWN),
            }));
        }
    }
    all
}

/// Reads a batch header of the local replica.
fn estimate(replicas: &Replicas, topic: &Str, lag: &PartitionLag) -> Option<TimeLag> {
    if lag.records? == 0 {
        return Some(TimeLag::NONE);
    }
    let replica = replicas.get(topic, lag.index).ok()?;
    let offset = lag.committed_offset.max(replica.log_start_offset());
    // The last offset may be a transaction marker.
    if offset >= replica.high_watermark() - 1 {
        return None;
    }
    replica.time_at(offset).map(TimeLag::since)
}
