//! Lists the brokers, and updates the topics that have changed.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use client_core::{Cluster, TopicSnapshot};
use health::ClusterState;
use sorting::SharedSort as _;
use wire::Str;

use super::snapshot::{Broker, ClusterSnapshot, LogBytes, Partition, Topic, merge};
use crate::error::Error;

/// The feed has neither their racks nor their public addresses.
pub(super) async fn brokers(cluster: &Cluster) -> Result<Vec<Broker>, Error> {
    let listed = cluster.metadata(Some(&[])).await?.brokers;
    let brokers = listed.into_iter().map(|it| cluster.config().public_broker(it));
    let brokers = brokers.map(|broker| Broker {
        id: broker.node_id,
        host: broker.host.detach(),
        port: broker.port,
        rack: broker.rack.map(|rack| rack.detach()),
        dirs: Vec::new(),
    });
    let mut brokers: Vec<Broker> = brokers.collect();
    brokers.shared_sort_by_key(|broker| broker.id);
    Ok(brokers)
}

/// Updates these topics. Returns the sum of the end offsets that each had before, if it was known.
pub(super) fn update(
    snapshot: &mut ClusterSnapshot,
    state: &ClusterState,
    names: &BTreeSet<Str>,
) -> BTreeMap<Str, Option<i64>> {
    let (mut changed, mut ends) = (Vec::new(), BTreeMap::new());
    let mut sets = Sets::default();
    let mut has_connect_topics = false;
    for name in names {
        let known = snapshot.topic(name);
        let found = state.metadata().topics.get(name);
        let mut new = found.map(|found| topic(name, found, known, state, &mut sets));
        ends.insert(name.clone(), known.and_then(Topic::end_sum));
        has_connect_topics |= known.is_some() != new.is_some() && name.contains("connect");
        if let Some(known) = snapshot.topic_mut(name) {
            new.iter_mut().for_each(|it| it.groups = std::mem::take(&mut known.groups));
            for (dir, bytes) in std::mem::take(&mut known.log_bytes) {
                *snapshot.log_bytes.entry(dir).or_default() -= bytes;
            }
        }
        for (dir, bytes) in new.iter().flat_map(|it| &it.log_bytes) {
            *snapshot.log_bytes.entry(dir.clone()).or_default() += bytes;
        }
        changed.push((name, new));
    }
    merge(&mut snapshot.topics, changed, |topic| &topic.name);
    if has_connect_topics {
        for topic in &mut snapshot.topics {
            topic.is_internal = has_internal_name(&topic.name);
        }
        mark_connect_topics(&mut snapshot.topics);
    }
    ends
}

/// The copy of an unfinished repartition is no application's topic either.
fn has_internal_name(name: &str) -> bool {
    system_topics::is_reserved(name) || system_topics::appending::is_temporary(name)
}

/// Marks the storage topics of Kafka Connect clusters as internal: three topics whose names differ
/// only in their suffix, and contain `connect`.
fn mark_connect_topics(topics: &mut [Topic]) {
    let configs = topics.iter().filter_map(|topic| topic.name.strip_suffix("configs"));
    let prefixes: Vec<String> =
        configs.filter(|prefix| prefix.contains("connect")).map(str::to_owned).collect();
    for prefix in prefixes {
        let find = |suffix: &str| {
            let name = format!("{prefix}{suffix}");
            topics.binary_search_by(|topic| topic.name.as_str().cmp(&name)).ok()
        };
        let status = find("status").or_else(|| find("statuses"));
        if let (Some(configs), Some(offsets), Some(status)) =
            (find("configs"), find("offsets"), status)
        {
            for at in [configs, offsets, status] {
                topics[at].is_internal = true;
            }
        }
    }
}

/// Lists of brokers, of which a cluster has few different ones.
#[derive(Default)]
struct Sets(HashMap<Vec<i32>, Arc<[i32]>>);

impl Sets {
    fn share(&mut self, nodes: &[i32]) -> Arc<[i32]> {
        if let Some(known) = self.0.get(nodes) {
            return Arc::clone(known);
        }
        let shared: Arc<[i32]> = nodes.into();
        self.0.insert(nodes.to_vec(), Arc::clone(&shared));
        shared
    }
}

fn topic(
    name: &Str,
    found: &TopicSnapshot,
    known: Option<&Topic>,
    state: &ClusterState,
    sets: &mut Sets,
) -> Topic {
    let (mut partitions, mut log_bytes) = (Vec::new(), LogBytes::new());
    for it in &found.partitions {
        let at = (name.clone(), it.partition_index);
        let storage = |broker| state.replicas().replica(broker, &at)?.storage.as_ref();
        for broker in it.replica_nodes.iter().copied() {
            if let Some(storage) = storage(broker) {
                *log_bytes.entry((broker, storage.dir.clone())).or_default() += storage.bytes;
            }
        }
        let offsets = state.offsets(&at);
        let before = known.and_then(|topic| topic.partition(at.1));
        partitions.push(Partition {
            index: at.1,
            leader: it.leader_id,
            replicas: sets.share(&it.replica_nodes),
            isr: sets.share(&it.isr_nodes),
            start: offsets.map(|it| it.log_start_offset).or_else(|| before?.start),
            end: offsets.map(|it| it.high_watermark).or_else(|| before?.end),
            bytes: storage(it.leader_id).map(|it| it.bytes).or_else(|| before?.bytes),
        });
    }
    Topic {
        name: name.clone(),
        is_internal: known.map_or_else(|| has_internal_name(name), |it| it.is_internal),
        bytes: partitions.iter().filter_map(|it| it.bytes).reduce(|a, b| a + b),
        partitions,
        rate: known.and_then(|it| it.rate),
        groups: Vec::new(),
        log_bytes: log_bytes.into_iter().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_copy_of_a_repartition_is_internal() {
        assert!(has_internal_name("orders.ottla-new") && !has_internal_name("orders"));
    }

    #[test]
    fn only_complete_sets_of_connect_topics_are_internal() {
        let names = [
            "app-configs",
            "connect-configs",
            "connect-offsets",
            "connect-status",
            "connected-configs",
        ];
        let mut topics = names.map(|name| Topic::with_records(name, 0));
        mark_connect_topics(&mut topics);
        assert_eq!(topics.map(|topic| topic.is_internal), [false, true, true, true, false]);
    }
}
