//! Moves leaders and coordinators as an operator would: by a reassignment and an election.

use metadata::Image;
use wire::{ErrorCode, Str};

use crate::Error;
use crate::cluster::Cluster;

/// Returns the new leader: `node`, or else another running node.
pub(super) async fn move_leader(
    cluster: &Cluster,
    topic: &str,
    index: i32,
    node: Option<i32>,
) -> Result<i32, Error> {
    let (found, name) = (cluster.topic(topic)?, format!("partition {index} of topic {topic}"));
    let partition = found.partition(index).ok_or_else(|| Error::NotFound(name.clone()))?;
    if partition.leader < 0 {
        return Err(Error::Conflict(format!("{name} is offline; start one of its replicas")));
    }
    let running = cluster.serving().map(|it| it.broker.node_id());
    let other = partition.isr.iter().copied().chain(running).find(|id| *id != partition.leader);
    let target = node.or(other).ok_or_else(|| {
        Error::Conflict("there is no other node to move to; use --nodes 3".to_owned())
    })?;
    cluster.node(target)?;
    // A node without a replica takes that of the leader.
    let replaced = if partition.replicas.contains(&target) { target } else { partition.leader };
    let others = partition.replicas.iter().copied().filter(|id| *id != replaced);
    let replicas: Vec<i32> = std::iter::once(target).chain(others).collect();

    let (admin, key) = (cluster.admin()?, (Str::copy_from(topic), index));
    let assignment = [(key.clone(), Some(replicas.clone()))].into();
    for result in admin.alter_partition_reassignments(assignment, true).await?.into_values() {
        result?;
    }
    let is_assigned = |image: &Image| {
        let partition = image.topics.partition(topic, index);
        partition.is_some_and(|it| it.replicas.iter().eq(&replicas) && it.isr.contains(&target))
    };
    cluster.until_all_see("the new leader to be in sync", is_assigned).await?;
    for result in admin.elect_leaders(false, Some(vec![key])).await?.into_values() {
        match result {
            Err(client_core::Error::Refused { code: ErrorCode::ElectionNotNeeded, .. }) => {}
            result => result?,
        }
    }
    let leads =
        |it: &Image| it.topics.partition(topic, index).is_some_and(|it| it.leader == target);
    cluster.until_all_see("the leader election", leads).await?;
    Ok(target)
}

/// Moves the partition of the internal topic that holds the group or the transactional ID.
pub(super) async fn move_coordinator(
    cluster: &Cluster,
    group: Option<String>,
    transactional_id: Option<String>,
    node: Option<i32>,
) -> Result<i32, Error> {
    let admin = cluster.admin()?;
    let client = admin.cluster();
    // The lookup creates the internal topic.
    let (topic, key) = match (group, transactional_id) {
        (Some(group), None) => {
            client.retrying(|| client.coordinator(&group)).await?;
            (system_topics::CONSUMER_OFFSETS, group)
        }
        (None, Some(id)) => {
            client.retrying(|| client.transaction_coordinator(&id)).await?;
            (system_topics::TRANSACTION_STATE, id)
        }
        _ => return Err(Error::Invalid("give either group or transactional_id".to_owned())),
    };
    let count = i32::try_from(cluster.topic(topic)?.partition_count()).unwrap_or(i32::MAX);
    let target =
        move_leader(cluster, topic, coordination::partition_for(&key, count), node).await?;
    // These requests are retried until the new coordinator has loaded its state.
    let key = Str::copy_from(&key);
    let described = if topic == system_topics::CONSUMER_OFFSETS {
        admin.describe_classic_group(&key).await.map(drop)
    } else {
        admin.describe_transaction(&key).await.map(drop)
    };
    match described {
        Ok(())
        | Err(client_core::Error::Refused {
            code: ErrorCode::GroupIdNotFound | ErrorCode::TransactionalIdNotFound,
            ..
        }) => Ok(target),
        Err(error) => Err(error.into()),
    }
}
