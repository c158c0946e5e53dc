//! Reads from the AMQP server's own topics what its share groups do not show.

use amqp_core::bridge::Bridge;
use amqp_core::topology::{Change, Topology};
use client_core::{Admin, Cluster, Error, StateTopic};
use system_topics::jobs::is_of_amqp;
use system_topics::{AMQP_CATALOG, AMQP_DELAYED};
use wire::Str;

use crate::Queue;

/// Its bit in the authorized operations.
const READ: i32 = 1 << 3;

/// Sets [`Queue::consumers`] of the AMQP queues; to `None` if the client cannot read the AMQP
/// server's topic. It replays that whole topic, so it is not for polling.
pub async fn count_amqp_consumers(admin: &Admin, queues: &mut [Queue]) {
    if !queues.iter().any(|queue| is_of_amqp(&queue.name)) {
        return;
    }
    let topology = Box::pin(replay(admin.cluster())).await.unwrap_or_default();
    for queue in queues {
        let known = topology.queue_by_topic(&queue.group());
        // Outside its tenant, the name of a tenant's queue could also be that of a plain one.
        queue.is_amqp |= known.is_some();
        if queue.is_amqp {
            queue.consumers = known.map(|it| topology.consumer_count(it.id) as usize);
        }
    }
}

/// Whether the AMQP server has a queue with this group, as far as the client may see.
pub(crate) async fn has_queue(admin: &Admin, group: &Str) -> Result<bool, Error> {
    Ok(is_of_amqp(group)
        && Box::pin(replay(admin.cluster())).await?.queue_by_topic(group).is_some())
}

/// Returns the number of delayed messages and postponed dead letters, which are in no queue. `None`
/// if the client cannot read their topic.
pub async fn count_amqp_delayed(admin: &Admin) -> Option<i64> {
    let name = may_read(admin.cluster(), AMQP_DELAYED)
        .await
        .ok()?
        .then(|| Str::from_static(AMQP_DELAYED))?;
    let stats = admin.queue_stats(&name, std::slice::from_ref(&name)).await.ok()?;
    Some(stats.values().map(|it| it.depth).sum())
}

/// Returns a warning for each exchange that the deletion of this user blocks. There are none for a
/// client that may not read the AMQP server's topic.
pub async fn warnings_about_owner(admin: &Admin, user: &str) -> Vec<String> {
    let warning = |Bridge { vhost, exchange, topic, owner, is_source, .. }: &Bridge| {
        let verb = if *is_source { "read" } else { "write" };
        format!(
            "AMQP exchange '{exchange}' in vhost '{vhost}' cannot {verb} topic {topic} without its \
             owner {owner}; declare it again as another user, or delete it"
        )
    };
    match Box::pin(replay(admin.cluster())).await {
        Ok(topology) => {
            let owned = topology.bridges().filter(|it| it.owner == *user);
            owned.map(|it| warning(it)).collect()
        }
        Err(error) => {
            vec![format!("cannot look for AMQP exchanges that lose their owner: {error}")]
        }
    }
}

pub(crate) async fn may_read(cluster: &Cluster, topic: &str) -> Result<bool, Error> {
    let allowed = cluster.topic_operations_unlogged(&[topic].into()).await?;
    Ok(allowed.values().any(|it| it & READ != 0))
}

async fn replay(cluster: &Cluster) -> Result<Topology, Error> {
    let mut topology = Topology::default();
    let topic = StateTopic::new(cluster, Str::from_static(AMQP_CATALOG));
    if cluster.config().controllers
        || cluster.tenant().await?.is_some()
        || !may_read(cluster, AMQP_CATALOG).await?
        || !topic.exists().await?
    {
        return Ok(topology);
    }
    let ends = cluster.retrying(|| topic.end_offsets(vec![0], false)).await?;
    let end = ends.get(&0).copied().unwrap_or(0);
    let mut replay = topic.replay();
    while let Some(records) = replay.next(end).await? {
        for record in records {
            _ = topology
                .apply(&Change { key: record.key.unwrap_or_default(), value: record.value });
        }
    }
    Ok(topology)
}
