//! Runs retention or compaction on every running replica of a topic.

use std::sync::Arc;

use replication::Partition;

use crate::Error;
use crate::cluster::Cluster;
use crate::running_node::Serving;

pub(super) async fn run_retention(cluster: &Cluster, topic: &str) -> Result<(), Error> {
    for (node, partition) in replicas(cluster, topic).await? {
        check_policy(topic, "delete", partition.settings().cleanup.delete)?;
        if partition.is_tiered() {
            return Err(Error::Conflict(format!(
                "run_retention does not support the tiered topic {topic}"
            )));
        }
        let result = cluster.env.blocking(move || partition.expire_now()).await;
        let id = node.broker.node_id();
        result
            .map_err(|error| Error::Conflict(format!("retention failed on node {id}: {error}")))?;
    }
    Ok(())
}

pub(super) async fn run_compaction(cluster: &Cluster, topic: &str) -> Result<(), Error> {
    for (node, partition) in replicas(cluster, topic).await? {
        check_policy(topic, "compact", partition.settings().cleanup.compact)?;
        let (began, id) = (cluster.env.now(), node.broker.node_id());
        let failed = |error| Error::Conflict(format!("compaction failed on node {id}: {error}"));
        while !node.cleaner.compact_now(&partition).await.map_err(failed)? {
            cluster.pause(began, "the log cleaner or a backup to release the log").await?;
        }
    }
    Ok(())
}

fn check_policy(topic: &str, policy: &str, has_it: bool) -> Result<(), Error> {
    let lacks =
        || Error::Conflict(format!("cleanup.policy of topic {topic} does not have {policy}"));
    has_it.then_some(()).ok_or_else(lacks)
}

/// Returns the running replicas, once all know that the records written so far are committed.
async fn replicas<'a>(
    cluster: &'a Cluster,
    topic: &str,
) -> Result<Vec<(&'a Serving, Arc<Partition>)>, Error> {
    let mut all = Vec::new();
    for (index, _) in cluster.topic(topic)?.partitions() {
        let replica =
            |node: &'a Serving| Some((node, node.broker.replicas().get(topic, index).ok()?));
        let replicas: Vec<_> = cluster.serving().filter_map(replica).collect();
        let Some((_, leader)) = replicas.iter().find(|(_, it)| it.is_leader()) else {
            return Err(Error::Conflict(format!(
                "partition {index} of topic {topic} has no leader"
            )));
        };
        let end = leader.log_end_offset();
        let is_committed = || replicas.iter().all(|(_, it)| it.high_watermark() >= end);
        cluster.until("the records to be replicated", is_committed).await?;
        all.extend(replicas);
    }
    Ok(all)
}
