//! Declares, finds and deletes queues.

use std::sync::Arc;
use std::time::Duration;

use amqp_codec::{Table, Value};
use amqp_core::policy::Subject;
use amqp_core::topology::{Change, Declaration, Home, Queue};
use amqp_core::{Code, names};
use authentication::Ownership;
use client_core::{ErrorCode, Str};
use wire::Uuid;

use crate::account::{Account, Operation};
use crate::error::{OrException, Result, is_code, not_found};
use crate::local::Local;
use crate::node::Node;
use crate::statistics::Loss;
use crate::{dead_letters, topics};

const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// A user in a virtual host, on one connection.
pub(crate) struct Client {
    pub(crate) node: Arc<Node>,
    pub(crate) account: Arc<Account>,
    pub(crate) vhost: Str,
    pub(crate) connection: i64,
}

impl Client {
    pub(crate) fn new(node: &Arc<Node>, account: &Arc<Account>, vhost: Str) -> Self {
        let connection = node.next_id() as i64;
        Self { node: Arc::clone(node), account: Arc::clone(account), vhost, connection }
    }

    pub(crate) async fn check_queue(&self, operation: Operation, name: &str) -> Result<()> {
        self.account.check(operation, "queue", &self.vhost, name).await
    }

    /// The home of this connection's exclusive queues.
    pub(crate) fn own_memory(&self) -> Home {
        Home::Memory { owner: self.node.incarnation, connection: self.connection }
    }

    /// # Errors
    /// The queue is exclusive to another connection.
    pub(crate) fn check_owner(&self, queue: &Queue) -> Result<()> {
        if queue.topic().is_some() || queue.home == self.own_memory() {
            Ok(())
        } else {
            Err(locked(queue))
        }
    }

    fn check_exclusivity(&self, queue: &Queue, exclusive: bool) -> Result<()> {
        self.check_owner(queue)?;
        if queue.topic().is_none() == exclusive { Ok(()) } else { Err(locked(queue)) }
    }

    /// Returns a queue that this connection may use, as far as this node knows.
    pub(crate) fn known_queue(&self, name: &str) -> Result<Local> {
        let missing = || not_found("queue", &self.vhost, name);
        let queue =
            self.node.catalog.read().queue(&self.vhost, name).cloned().ok_or_else(missing)?;
        self.check_owner(&queue)?;
        self.node.local(&queue).ok_or_else(missing)
    }

    pub(crate) async fn find_queue(&self, operation: Operation, name: &str) -> Result<Local> {
        self.check_queue(operation, name).await?;
        self.node.catalog.sync().await?;
        self.known_queue(name)
    }

    /// Returns the queue, and whether it is new.
    pub(crate) async fn declare_queue(
        &self,
        mut declaration: Declaration,
        exclusive: bool,
    ) -> Result<(Local, bool)> {
        let (node, name) = (&self.node, declaration.name.clone());
        self.check_queue(Operation::Create, &name).await?;
        let home = if exclusive {
            self.own_memory()
        } else {
            Home::Topic(names::resource(&self.vhost, &name))
        };
        let id = Uuid(node.env.random().uuid());
        let _lock = node.lock_name(&name).await;
        node.catalog.sync().await?;
        let existing = node.catalog.read().queue(&self.vhost, &name).cloned();
        // RabbitMQ reports a conflict over exclusivity before invalid arguments.
        existing.as_ref().map_or(Ok(()), |queue| self.check_exclusivity(queue, exclusive))?;
        if !exclusive {
            self.add_default_type(&mut declaration, existing.as_deref());
        }
        let declared =
            Queue::new(declaration.clone(), id, home, Table::default(), Ownership::Missing)?;
        let is_new = existing.is_none();
        if is_new {
            Box::pin(self.create(declared)).await?;
        }
        let local = self.known_queue(&name)?;
        self.check_exclusivity(&local.queue(), exclusive)?;
        local.queue().check_same(&declaration)?;
        if !is_new && local.queue().declares_dead_letters() {
            let id = local.queue().id;
            Box::pin(self.take_over(move |it| it.dead_letter_route(id))).await?;
        }
        if is_new && local.queue().settings.levels() > 1 {
            // Priorities hold once the leader serves all levels.
            Box::pin(local.ready()).await?;
        }
        Ok((local, is_new))
    }

    /// A queue that was declared before its virtual host got a default type keeps its type.
    fn add_default_type(&self, declaration: &mut Declaration, existing: Option<&Queue>) {
        let can_be_quorum = declaration.durable
            && !declaration.auto_delete
            && existing.is_none_or(|it| it.settings.is_quorum);
        if can_be_quorum
            && declaration.arguments.get("x-queue-type").is_none()
            && self.node.catalog.read().default_queue_type(&self.vhost) == Some("quorum")
        {
            declaration.arguments.set("x-queue-type", Value::text("quorum"));
            declaration.has_default_type = true;
        }
    }

    async fn create(&self, Queue { declaration, id, home, settings, .. }: Queue) -> Result<()> {
        let node = &self.node;
        node.catalog.check_room(&self.vhost)?;
        let checked = settings.check_effective(&declaration.arguments);
        checked.map_err(|(name, why)| declaration.invalid("queue", name, &why))?;
        let mut owner = Ownership::Missing;
        if let Some(exchange) = &settings.dead_letter_exchange {
            self.check_queue(Operation::Read, &declaration.name).await?;
            match (
                self.check_exchange(Operation::Write, exchange).await,
                &settings.dead_letter_routing_key,
            ) {
                // These dead letters can only reach one queue.
                (Err(error), Some(queue))
                    if exchange.is_empty() && error.code == Code::AccessRefused =>
                {
                    self.check_queue(Operation::Write, queue).await?;
                }
                (checked, _) => checked?,
            }
            let key = settings.dead_letter_routing_key.as_deref().unwrap_or_default();
            owner = Box::pin(self.ownership(&[&declaration.name, exchange, key])).await?;
        }
        let subject = Subject::Queue { is_quorum: settings.is_quorum };
        let policy = node.catalog.read().policy(&declaration, subject);
        let mut queue = Queue::new(declaration, id, home, policy, owner)?;
        if let Some(topic) = queue.topic().cloned() {
            let (topic, id) = match self.create_topic(&queue, &topic).await {
                Err(error) if is_code(&error, ErrorCode::InvalidTopicException) => {
                    let topic = names::resource_with_hash(&queue.vhost, &queue.name);
                    (topic.clone(), self.create_topic(&queue, &topic).await)
                }
                created => (topic, created),
            };
            (queue.id, queue.home) = (id.or_exception()?, Home::Topic(topic));
        }
        let queue = Arc::new(queue);
        if queue.topic().is_none() {
            node.add_memory(&queue);
        }
        let written = node.catalog.write(vec![Change::queue(&queue)]).await;
        if written.is_err() {
            // The record may still arrive. The janitor then removes an exclusive queue's.
            node.close_local(queue.id);
            return written;
        }
        let winner = node.catalog.read().queue(&queue.vhost, &queue.name).cloned();
        match winner {
            Some(winner) if winner.id != queue.id => node.remove_queue(&node.system, &queue).await,
            // The policy has changed meanwhile.
            Some(winner) if winner.settings != queue.settings => {
                node.configure_queue(&winner).await
            }
            _ => Ok(()),
        }
    }

    /// The group is configured first, so that no broker knows the topic without the settings.
    async fn create_topic(
        &self,
        queue: &Queue,
        topic: &Str,
    ) -> std::result::Result<Uuid, client_core::Error> {
        let Node { system, config, cleanup, .. } = &*self.node;
        if queue.settings.dead_letter_exchange.is_some() {
            self.node.open_transit(&queue.vhost).await?;
        }
        let settings = Some((&*self.vhost, &queue.settings));
        topics::configure_group(&system.admin, config, topic, settings).await?;
        let (account, partitions) = (&self.account, queue.settings.levels().into());
        let created = async {
            let own = config.queue_topic(&account.name(topic));
            // A tenant may not choose the replicas of further partitions.
            let first = if account.tenant.is_some() { 1 } else { partitions };
            let ensured = topics::ensure(&account.admin, own, first).await?;
            if first < partitions {
                topics::ensure(&system.admin, config.queue_topic(topic), partitions).await?;
            }
            if !ensured.is_new {
                self.node.configure_topic(topic, true).await?;
            }
            Ok(ensured.id)
        };
        created.await.inspect_err(|_| cleanup.retire(&self.node, topic))
    }

    /// Returns the number of messages that were waiting. A missing queue is no error.
    pub(crate) async fn delete_queue(
        &self,
        name: &str,
        if_unused: bool,
        if_empty: bool,
    ) -> Result<u64> {
        let _lock = self.node.lock_name(name).await;
        let counted = async {
            let local = self.find_queue(Operation::Delete, name).await?;
            Ok::<_, amqp_core::Exception>((local.ready().await?, local))
        };
        let (ready, local) = match counted.await {
            Err(error) if error.code == Code::NotFound => return Ok(0),
            counted => counted?,
        };
        let label = local.queue().label("queue");
        if if_empty && ready > 0 {
            return Err(Code::PreconditionFailed.because(format!("{label} not empty")));
        }
        if if_unused && local.consumer_count(&self.node) > 0 {
            return Err(Code::PreconditionFailed.because(format!("{label} in use")));
        }
        self.node.remove_queue(&self.account, &local.queue()).await.map(|()| ready)
    }
}

fn locked(queue: &Queue) -> amqp_core::Exception {
    Code::ResourceLocked.because(format!(
        "cannot obtain exclusive access to locked {}. It could be originally declared on another \
         connection or the exclusive property value does not match that of the original declaration.",
        queue.label("queue")
    ))
}

impl Node {
    /// The ID of a queue's topic differs from the queue's own after a restore from a backup.
    async fn topic_id(&self, queue: &Queue, topic: &Str) -> Result<Uuid> {
        let cluster = self.system.admin.cluster();
        let metadata = cluster.retrying(|| cluster.metadata(Some(std::slice::from_ref(topic))));
        let found = Box::pin(metadata).await.or_exception()?.topics.pop();
        let other = found.filter(|it| it.error_code == 0 && it.topic_id != queue.id);
        let Some(other) = other else { return Ok(queue.id) };
        // A later queue can have created the topic only after this one was removed.
        self.catalog.sync().await?;
        Ok(self.catalog.read().queue_by_id(queue.id).map_or(queue.id, |_| other.topic_id))
    }

    /// For a metric only, so a queue whose leader does not answer counts as empty.
    async fn unfinished(&self, topic: &Str) -> u64 {
        let stats = tokio::select! {
            biased;
            stats = self.system.admin.queue_stats(topic, std::slice::from_ref(topic)) => stats,
            () = self.env.sleep(COUNT_TIMEOUT) => return 0,
        };
        stats.unwrap_or_default().values().map(|it| it.depth.unsigned_abs()).sum()
    }

    /// Deletes a queue with its messages and bindings. The topic goes first: a queue without its
    /// topic is found and removed, but a topic without its queue would revive old messages.
    pub(crate) async fn remove_queue(&self, account: &Account, queue: &Queue) -> Result<()> {
        self.check_active()?;
        match queue.topic() {
            Some(topic) => {
                let id = self.topic_id(queue, topic).await?;
                let waiting = self.unfinished(topic).await;
                Box::pin(topics::delete(&account.admin, id)).await.or_exception()?;
                self.statistics.dropped(Loss::QueueDeleted, waiting);
                self.cleanup.retire(self, topic);
                Box::pin(dead_letters::delete_topic(self, topic)).await;
            }
            None => self.close_local(queue.id),
        }
        let changes = self.catalog.read().queue_removal(queue);
        self.catalog.write(changes).await
    }
}
