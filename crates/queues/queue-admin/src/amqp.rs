//! Counts the consumers of AMQP queues, which are not members of the share groups.

use amqp_core::topology::{Change, Topology};
use client_core::{Admin, Cluster, Error, StateTopic};
use system_topics::AMQP_CATALOG;
use wire::Str;

use crate::Queue;

/// Its bit in the authorized operations.
const READ: i32 = 1 << 3;

/// Sets [`Queue::consumers`] of the AMQP queues; to `None` if the client cannot read the AMQP
/// server's topic. It replays that whole topic, so it is not for polling.
pub async fn count_amqp_consumers(admin: &Admin, queues: &mut [Queue]) {
    if !queues.iter().any(|queue| queue.is_amqp) {
        return;
    }
    let topology = Box::pin(replay(admin.cluster())).await.unwrap_or_default();
    for queue in queues.iter_mut().filter(|queue| queue.is_amqp) {
        let known = topology.queue_by_topic(&queue.group());
        queue.consumers = known.map(|it| topology.consumer_count(it.id) as usize);
    }
}

async fn replay(cluster: &Cluster) -> Result<Topology, Error> {
    let mut topology = Topology::default();
    let allowed = cluster.topic_operations_unlogged(&[AMQP_CATALOG].into()).await?;
    if cluster.tenant().await?.is_some() || allowed.values().all(|it| it & READ == 0) {
        return Ok(topology);
    }
    let topic = StateTopic::new(cluster, Str::from_static(AMQP_CATALOG));
    let end = topic.end_offsets(vec![0], false).await?.get(&0).copied().unwrap_or(0);
    let mut replay = topic.replay();
    while let Some(records) = replay.next(end).await? {
        for record in records {
            _ = topology
                .apply(&Change { key: record.key.unwrap_or_default(), value: record.value });
        }
    }
    Ok(topology)
}
