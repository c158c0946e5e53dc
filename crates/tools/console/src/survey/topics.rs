//! Asks for brokers and topics.

use std::collections::HashMap;
use std::sync::Arc;

use client_core::Cluster;
use env::Instant;
use sorting::SharedSort as _;
use wire::messages::metadata_response::MetadataResponseTopic;

use super::snapshot::{Broker, ClusterSnapshot, Partition, Topic};
use crate::error::Error;

pub(super) async fn survey(cluster: &Cluster, began: Instant) -> Result<ClusterSnapshot, Error> {
    let time_ms = cluster.env().clock().wall_ms();
    let metadata = cluster.metadata(None).await?;
    let brokers = metadata.brokers.into_iter().map(|it| cluster.config().public_broker(it));
    let brokers = brokers.map(|broker| Broker {
        id: broker.node_id,
        host: broker.host.detach(),
        port: broker.port,
        rack: broker.rack.map(|rack| rack.detach()),
        dirs: Vec::new(),
    });
    let mut brokers: Vec<Broker> = brokers.collect();
    brokers.shared_sort_by_key(|broker| broker.id);
    let mut sets = Sets::default();
    let mut topics: Vec<Topic> =
        metadata.topics.into_iter().filter_map(|found| topic(found, &mut sets)).collect();
    topics.shared_sort_by(|a, b| a.name.cmp(&b.name));
    mark_connect_topics(&mut topics);
    Ok(ClusterSnapshot {
        began,
        time_ms,
        cluster_id: metadata.cluster_id.unwrap_or_default().detach(),
        brokers,
        topics,
        groups: None,
        storage: Default::default(),
        balancer: None,
        health: Arc::default(),
        mirrors: Default::default(),
        slow_part: None,
        missing: Vec::new(),
    })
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
    fn share(&mut self, nodes: Vec<i32>) -> Arc<[i32]> {
        if let Some(known) = self.0.get(&nodes) {
            return Arc::clone(known);
        }
        let shared: Arc<[i32]> = nodes.clone().into();
        self.0.insert(nodes, Arc::clone(&shared));
        shared
    }
}

fn topic(found: MetadataResponseTopic, sets: &mut Sets) -> Option<Topic> {
    let partitions = found.partitions.into_iter().map(|partition| Partition {
        index: partition.partition_index,
        leader: partition.leader_id,
        replicas: sets.share(partition.replica_nodes),
        isr: sets.share(partition.isr_nodes),
        start: None,
        end: None,
        is_end_current: false,
        bytes: None,
    });
    let mut partitions: Vec<Partition> = partitions.collect();
    partitions.shared_sort_by_key(|partition| partition.index);
    // The snapshot outlives the answer.
    let name = found.name?.detach();
    Some(Topic {
        is_internal: found.is_internal || system_topics::is_reserved(&name),
        name,
        partitions,
        bytes: None,
        rate: None,
        groups: Vec::new(),
    })
}

/// Takes over sizes and first offsets, which are not asked for each time.
pub(super) fn keep_slow_part(snapshot: &mut ClusterSnapshot, before: &ClusterSnapshot) {
    snapshot.health.clone_from(&before.health);
    snapshot.storage.clone_from(&before.storage);
    snapshot.mirrors.clone_from(&before.mirrors);
    for broker in &mut snapshot.brokers {
        if let Some(known) = before.brokers.iter().find(|known| known.id == broker.id) {
            broker.dirs.clone_from(&known.dirs);
        }
    }
    for topic in &mut snapshot.topics {
        let Some(known) = before.topic(&topic.name) else { continue };
        topic.bytes = known.bytes;
        for (partition, known) in topic.partitions.iter_mut().zip(&known.partitions) {
            partition.start = known.start;
            (partition.end, partition.is_end_current) = (known.end, false);
            partition.bytes = known.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
