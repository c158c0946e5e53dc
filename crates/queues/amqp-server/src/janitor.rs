//! Removes expired queues, and what dead nodes, lost races and failed writes have left behind.
//!
//! Every node does this for the whole cluster. That is safe because each removal names a queue by
//! its ID.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use amqp_core::topology::{Change, Home, Incarnation, Presence, Queue};
use client_core::{ErrorCode, Str};
use feed::MetadataFeed;
use parking_lot::Mutex;
use tokio::sync::Notify;
use wire::Uuid;

use crate::error::{OrException, Result, is_code};
use crate::local::Local;
use crate::node::Node;
use crate::{tenants, topics};

const TICK: Duration = Duration::from_millis(250);
/// In ticks: how often nodes and retired groups are looked at, and how often everything else.
const NODES_PERIOD: u64 = 8;
const SWEEP_PERIOD: u64 = 60;
/// In ticks: how long the permissions of the bindings' owners are trusted.
const REVIEW_PERIOD: u64 = 16;
/// A deleted queue's group is removed after this time, when its members have left.
const RETIRE_AFTER_MS: i64 = 3_000;
/// A group that still has members after this time keeps them.
const RETIRE_WITHIN_MS: i64 = 120_000;
/// With more stored queues, a sweep follows the changes of the metadata instead of describing their
/// topics. That costs a copy of the cluster's metadata, which a few queues are not worth.
const DESCRIBED_MAX: usize = 200;

/// What the rest of the server leaves to the janitor.
#[derive(Default)]
pub(crate) struct PendingCleanup {
    /// When each queue with `x-expires` expires unless it is used. Every node times that by its own
    /// clock, from when it replayed the last use.
    expiries: Mutex<BTreeMap<Uuid, i64>>,
    /// The groups of deleted queues, with the time of the deletion.
    retired: Mutex<BTreeMap<Str, i64>>,
    /// Asks for a sweep before its time.
    pub(crate) sweep: Notify,
}

impl PendingCleanup {
    pub(crate) fn used(&self, node: &Node, queue: &Queue) {
        let is_elsewhere =
            matches!(queue.home, Home::Memory { owner, .. } if owner != node.incarnation);
        match queue.settings.expires_ms.filter(|_| !is_elsewhere) {
            Some(ms) => self.expiries.lock().insert(queue.id, node.now_ms() + ms),
            None => self.expiries.lock().remove(&queue.id),
        };
    }

    pub(crate) fn retire(&self, node: &Node, group: &Str) {
        self.retired.lock().insert(group.clone(), node.now_ms());
    }
}

pub(crate) struct Janitor {
    node: Arc<Node>,
    /// The nodes that were not among the brokers at the last look.
    absent: BTreeSet<i32>,
    /// The groups that were removed at the last look.
    removed: Vec<Str>,
    /// Present while there are many stored queues.
    metadata: Option<MetadataFeed>,
}

impl Janitor {
    pub(crate) fn new(node: &Arc<Node>) -> Self {
        Self {
            node: Arc::clone(node),
            absent: BTreeSet::new(),
            removed: Vec::new(),
            metadata: None,
        }
    }

    pub(crate) async fn run(mut self) {
        let log = |result: Result<()>| {
            result.unwrap_or_else(|it| tracing::info!("cleanup is postponed: {it}"))
        };
        for tick in 1.. {
            let is_asked = tokio::select! {
                biased;
                () = self.node.cleanup.sweep.notified() => true,
                () = self.node.env.sleep(TICK) => false,
            };
            if tick % REVIEW_PERIOD == 0 {
                self.node.catalog.expire_review();
            }
            log(self.expire_queues().await);
            if tick % NODES_PERIOD == 0 {
                log(self.remove_dead_nodes().await);
                log(self.correct_own_records().await);
                log(self.remove_groups().await);
            }
            if is_asked || tick % SWEEP_PERIOD == 0 {
                log(self.sweep().await);
                log(tenants::sweep(&self.node).await);
            }
        }
    }

    fn queue(&self, id: Uuid) -> Option<Arc<Queue>> {
        self.node.catalog.read().queue_by_id(id).cloned()
    }

    async fn expire_queues(&self) -> Result<()> {
        let (node, expiries) = (&self.node, &self.node.cleanup.expiries);
        let is_due = |due_ms: &i64| *due_ms <= node.now_ms();
        let due: Vec<Uuid> =
            expiries.lock().iter().filter(|it| is_due(it.1)).map(|it| *it.0).collect();
        for id in due {
            if let Some(local) = self.queue(id).and_then(|queue| node.local(&queue)) {
                let _lock = node.lock_name(&local.queue().name).await;
                node.catalog.sync().await?;
                if !expiries.lock().get(&id).is_some_and(is_due) {
                    continue;
                }
                // The last consumer's departure is a use, which starts the time again.
                if local.consumer_count(node) == 0 {
                    node.remove_queue(&node.system, &local.queue()).await?;
                }
            }
            if let std::collections::btree_map::Entry::Occupied(entry) = expiries.lock().entry(id)
                && is_due(entry.get())
            {
                entry.remove();
            }
        }
        Ok(())
    }

    /// Removes the consumers and exclusive queues of this node's earlier runs, and of nodes that
    /// were not among the brokers twice in a row.
    pub(crate) async fn remove_dead_nodes(&mut self) -> Result<()> {
        let (node, own) = (Arc::clone(&self.node), self.node.incarnation);
        let mut others = node.catalog.read().incarnations();
        others.remove(&own);
        let before = std::mem::take(&mut self.absent);
        if others.is_empty() {
            return Ok(());
        }
        let brokers = node.system.admin.cluster().metadata(Some(&[])).await.or_exception()?.brokers;
        for other in others {
            let is_absent = brokers.iter().all(|broker| broker.node_id != other.node);
            if other.node == own.node || (is_absent && before.contains(&other.node)) {
                self.bury(other).await?;
            } else if is_absent {
                self.absent.insert(other.node);
            }
        }
        Ok(())
    }

    async fn bury(&self, dead: Incarnation) -> Result<()> {
        let node = &self.node;
        let queues: Vec<Arc<Queue>> = node.catalog.read().queues().cloned().collect();
        for queue in queues {
            let present: Vec<_> = node.catalog.read().presences(queue.id).map(|it| it.0).collect();
            let is_owned = matches!(queue.home, Home::Memory { owner, .. } if owner == dead);
            if !is_owned && !present.contains(&dead) {
                continue;
            }
            let _lock = node.lock_name(&queue.name).await;
            node.catalog.write(vec![Change::presence(queue.id, dead, Presence::default())]).await?;
            if is_owned || (queue.auto_delete && node.catalog.read().consumer_count(queue.id) == 0)
            {
                node.remove_queue(&node.system, &queue).await?;
            }
        }
        Ok(())
    }

    /// Repeats writes that failed, and restores consumer counts that another node has removed while
    /// this one was cut off.
    async fn correct_own_records(&self) -> Result<()> {
        let node = &self.node;
        let is_wrong = |local: &Local| {
            let own = local.roster().presence();
            let topology = node.catalog.read();
            let stored = topology.presences(local.queue().id).find(|it| it.0 == node.incarnation);
            stored.map(|it| it.1).unwrap_or_default() != own
        };
        for local in node.all_locals().iter().filter(|it| matches!(it, Local::Stored(_))) {
            if is_wrong(local) {
                let _lock = node.lock_name(&local.queue().name).await;
                node.announce(local).await?;
            }
        }
        let is_own = |it: &&Arc<Queue>| matches!(it.home, Home::Memory { owner, .. } if owner == node.incarnation);
        let own: Vec<Arc<Queue>> = node.catalog.read().queues().filter(is_own).cloned().collect();
        for queue in own.iter().filter(|queue| node.existing_local(queue.id).is_none()) {
            node.remove_queue(&node.system, queue).await?;
        }
        Ok(())
    }

    async fn remove_groups(&mut self) -> Result<()> {
        let Node { catalog, cleanup, config, system, .. } = &*self.node;
        let (admin, now_ms) = (&system.admin, self.node.now_ms());
        let is_due = |(_, since_ms): &(Str, i64)| now_ms - since_ms >= RETIRE_AFTER_MS;
        let due: Vec<_> = cleanup.retired.lock().clone().into_iter().filter(is_due).collect();
        if due.is_empty() && self.removed.is_empty() {
            return Ok(());
        }
        catalog.sync().await?;
        // A queue that was declared at the moment of the removal has lost its settings.
        while let Some(group) = self.removed.last() {
            let queue = catalog.read().queue_by_topic(group).cloned();
            if let Some(queue) = queue {
                topics::configure_group(
                    admin,
                    config,
                    group,
                    Some((&queue.vhost, &queue.settings)),
                )
                .await
                .or_exception()?;
            }
            self.removed.pop();
        }
        for (group, since_ms) in due {
            let metadata = admin.cluster().metadata(Some(std::slice::from_ref(&group))).await;
            let unknown = ErrorCode::UnknownTopicOrPartition.code();
            if metadata.or_exception()?.topics.iter().all(|topic| topic.error_code == unknown) {
                self.removed.push(group.clone());
                topics::configure_group(admin, config, &group, None).await.or_exception()?;
                let deleted = admin.delete_group(&group).await;
                let has_members = deleted.is_err_and(|it| is_code(&it, ErrorCode::NonEmptyGroup));
                if has_members && now_ms - since_ms < RETIRE_WITHIN_MS {
                    continue;
                }
            }
            let mut retired = cleanup.retired.lock();
            if retired.get(&group) == Some(&since_ms) {
                retired.remove(&group);
            }
        }
        Ok(())
    }

    /// Removes dangling bindings, and queues whose topic was deleted.
    async fn sweep(&mut self) -> Result<()> {
        let node = &Arc::clone(&self.node);
        let admin = &node.system.admin;
        if !node.catalog.read().orphans().is_empty() {
            node.catalog.sync().await?;
            let orphans = node.catalog.read().orphans();
            node.catalog.write(orphans).await?;
        }
        let mut names: Vec<Str> =
            node.catalog.read().queues().filter_map(|it| it.topic().cloned()).collect();
        if names.len() > DESCRIBED_MAX {
            let cluster = admin.cluster();
            let metadata = self.metadata.get_or_insert_with(|| MetadataFeed::new(cluster));
            metadata.refresh(node.env.now() + cluster.config().api_timeout).await.or_exception()?;
            // The snapshot suffices, and the changes must not pile up.
            metadata.take_changes();
            names.retain(|name| !metadata.snapshot().topics.contains_key(name));
        } else {
            self.metadata = None;
        }
        for names in names.chunks(1_000) {
            for topic in admin.cluster().metadata(Some(names)).await.or_exception()?.topics {
                let name = topic
                    .name
                    .filter(|_| topic.error_code == ErrorCode::UnknownTopicOrPartition.code());
                let Some(name) = name else { continue };
                let Some(queue) = node.catalog.read().queue_by_topic(&name).cloned() else {
                    continue;
                };
                if topics::is_absent(admin, &name).await.or_exception()? {
                    tracing::warn!("deleting {}, because its topic is gone", queue.label("queue"));
                    node.remove_queue(&node.system, &queue).await?;
                }
            }
        }
        Ok(())
    }
}
