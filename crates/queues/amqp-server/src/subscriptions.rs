//! Tells the cluster who consumes from a queue, which decides on exclusive consumers, the single
//! active consumer, auto-delete and expiry.

use amqp_core::Code;
use amqp_core::queue::ConsumerId;
use amqp_core::topology::Change;

use crate::error::Result;
use crate::local::{Local, Member};
use crate::node::Node;

impl Node {
    /// Adds a consumer to the roster.
    ///
    /// # Errors
    /// The queue has an exclusive consumer, or this one is exclusive and not alone.
    pub(crate) async fn subscribe(
        &self,
        local: &Local,
        consumer: Member,
        exclusive: bool,
    ) -> Result<()> {
        let (queue, id) = (local.queue(), consumer.id);
        let _lock = self.lock_name(&queue.name).await;
        let in_use =
            || Code::AccessRefused.because(format!("{} in exclusive use", queue.label("queue")));
        let has_rival = || {
            let topology = self.catalog.read();
            let mut others = topology.presences(queue.id).filter(|(at, _)| *at != self.incarnation);
            others.any(|(_, presence)| exclusive || presence.exclusive)
        };
        if has_rival() {
            return Err(in_use());
        }
        let last_rank = self.catalog.read().presences(queue.id).map(|(_, it)| it.rank).max();
        {
            let mut roster = local.roster();
            if roster.consumers.is_empty() {
                (roster.is_exclusive, roster.rank) = (exclusive, last_rank.unwrap_or(0) + 1);
            } else if exclusive || roster.is_exclusive {
                return Err(in_use());
            }
            roster.consumers.push(consumer);
        }
        // Of two nodes that race, at least the later one now sees the other.
        let announced = self.announce(local).await;
        let result = announced.and_then(|()| if has_rival() { Err(in_use()) } else { Ok(()) });
        if result.is_err() {
            local.roster().consumers.retain(|known| known.id != id);
            // The janitor repeats what fails here.
            _ = self.announce(local).await;
        }
        result
    }

    /// Removes a consumer from the roster, and deletes an auto-delete queue after its last one.
    pub(crate) async fn unsubscribe(&self, local: &Local, id: ConsumerId) -> Result<()> {
        let queue = local.queue();
        let _lock = self.lock_name(&queue.name).await;
        local.roster().consumers.retain(|known| known.id != id);
        if self.catalog.read().queue_by_id(queue.id).is_none() {
            return Ok(());
        }
        self.announce(local).await?;
        if queue.auto_delete && local.consumer_count(self) == 0 {
            return self.remove_queue(&self.system, &queue).await;
        }
        Ok(())
    }

    /// Counts as a use of a queue with `x-expires`.
    pub(crate) async fn touch(&self, local: &Local) -> Result<()> {
        if local.queue().settings.expires_ms.is_none() {
            return Ok(());
        }
        let _lock = self.lock_name(&local.queue().name).await;
        self.announce(local).await
    }

    /// Publishes this node's roster. The caller holds the lock of the queue's name.
    pub(crate) async fn announce(&self, local: &Local) -> Result<()> {
        let (id, presence) = (local.queue().id, local.roster().presence());
        match local {
            // Only its own connection can use it, so no other node needs to know.
            Local::Memory(_) => {
                self.cleanup.used(self, &local.queue());
                local.elect(self);
                Ok(())
            }
            Local::Stored(_) => {
                self.check_active()?;
                self.catalog.write(vec![Change::presence(id, self.incarnation, presence)]).await
            }
        }
    }
}
