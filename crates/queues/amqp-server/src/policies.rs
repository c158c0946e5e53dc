//! Keeps the share groups of stored queues at the settings that their policies give them.
//!
//! Every node does this after each change that it replays. A node that writes outdated settings
//! replays the newer policy afterwards and writes again, so the last write is current.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::policy::Policy;
use amqp_core::topology::{Change, Queue};
use amqp_core::{Code, names};
use env::Backoff;
use futures_util::future::join_all;
use wire::Uuid;

use crate::error::{OrException, Result};
use crate::node::Node;

/// The policies of a virtual host, and of a tenant. Every declaration is matched against all of them.
const POLICIES_MAX: usize = 2_000;
const TENANT_POLICIES_MAX: usize = 32;
/// Queues that are configured at the same time.
const CONCURRENCY: usize = 8;

/// Creates or replaces a policy. Returns whether it is new.
pub(crate) async fn set(node: &Arc<Node>, policy: &Policy) -> Result<bool> {
    let (change, vhost) = (Change::policy(policy), &policy.vhost);
    let is_new = !node.catalog.read().has_key(&change);
    let max = names::tenant_of(vhost).map_or(POLICIES_MAX, |_| TENANT_POLICIES_MAX);
    if is_new && node.catalog.read().policies(vhost).count() >= max {
        let reason = format!("the virtual host has reached its limit of {max} policies");
        return Err(Code::PreconditionFailed.because(reason));
    }
    node.catalog.check_room(vhost)?;
    if policy.arguments.get("x-dead-letter-exchange").is_some() {
        // The tenant's limits may leave no room for the topic.
        Box::pin(node.open_transit(vhost)).await.or_exception()?;
    }
    write(node, vhost, change).await.map(|()| is_new)
}

/// Writes a policy's record, and waits until the brokers have the new settings of its queues.
pub(crate) async fn write(node: &Arc<Node>, vhost: &str, change: Change) -> Result<()> {
    let before: Vec<Arc<Queue>> = node.catalog.read().queues_of(vhost).cloned().collect();
    node.catalog.write(vec![change]).await?;
    let has_changed =
        |old: &&Arc<Queue>| current(node, old.id).is_some_and(|it| it.settings != old.settings);
    let mut changed = before.iter().filter(has_changed).map(|it| it.id).collect();
    configure(node, &mut changed).await
}

fn current(node: &Node, id: Uuid) -> Option<Arc<Queue>> {
    node.catalog.read().queue_by_id(id).cloned()
}

/// Leaves the queues that have failed in `pending`.
async fn configure(node: &Arc<Node>, pending: &mut BTreeSet<Uuid>) -> Result<()> {
    let queues: Vec<_> =
        std::mem::take(pending).into_iter().filter_map(|id| current(node, id)).collect();
    let mut result = Ok(());
    for queues in queues.chunks(CONCURRENCY) {
        let work: Vec<_> = queues.iter().map(|queue| node.configure_queue(queue)).collect();
        for (outcome, queue) in join_all(work).await.into_iter().zip(queues) {
            pending.extend(outcome.is_err().then_some(queue.id));
            result = result.and(outcome);
        }
    }
    result
}

/// It begins with all queues, because all nodes may have stopped in the middle of a change.
pub(crate) async fn follow(node: Arc<Node>) {
    let mut pending: BTreeSet<Uuid> = node.catalog.read().queues().map(|it| it.id).collect();
    loop {
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(30));
        while let Err(error) = configure_all(&node, &mut pending).await {
            tracing::warn!(
                "the settings of {} AMQP queues are not applied yet: {error}",
                pending.len()
            );
            node.env.sleep(backoff.next(node.env.random())).await;
        }
        node.catalog.has_outdated.notified().await;
    }
}

async fn configure_all(node: &Arc<Node>, pending: &mut BTreeSet<Uuid>) -> Result<()> {
    node.catalog.sync().await?;
    pending.append(&mut node.catalog.outdated.lock());
    configure(node, pending).await
}
