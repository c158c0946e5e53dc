//! A node's part of a queue: the drivers of `amqp_core::queue`.

mod limits;
mod memory;
mod reader;
mod sizes;
mod stored;
mod writer;

use std::sync::Arc;

use amqp_core::queue::{Consumer, ConsumerId, Item, Verdict};
use amqp_core::topology::{Presence, Queue};
use parking_lot::{Mutex, MutexGuard};

pub(crate) use memory::Memory;
pub(crate) use reader::stream_config;
pub(crate) use stored::Stored;
pub(crate) use writer::{Entry, Writer};

use crate::account::Account;
use crate::connection::Outlet;
use crate::error::Result;
use crate::node::Node;
use reader::Reader;

#[derive(Clone)]
pub(crate) enum Local {
    Memory(Arc<Memory>),
    Stored(Arc<Stored>),
}

/// The consumers of a queue on this node, the oldest first.
#[derive(Default)]
pub(crate) struct Roster {
    pub(crate) consumers: Vec<(ConsumerId, Source)>,
    pub(crate) is_exclusive: bool,
    /// See [`Presence::rank`].
    pub(crate) rank: i64,
}

impl Roster {
    pub(crate) fn presence(&self) -> Presence {
        if self.consumers.is_empty() {
            return Presence::default();
        }
        let consumers = u32::try_from(self.consumers.len()).unwrap_or(u32::MAX);
        Presence { consumers, exclusive: self.is_exclusive, rank: self.rank }
    }
}

impl Local {
    fn parts(&self) -> (&Arc<Queue>, &Mutex<Roster>) {
        match self {
            Self::Memory(memory) => (&memory.queue, &memory.roster),
            Self::Stored(stored) => (&stored.queue, &stored.roster),
        }
    }

    pub(crate) fn queue(&self) -> &Arc<Queue> {
        self.parts().0
    }

    pub(crate) fn roster(&self) -> MutexGuard<'_, Roster> {
        self.parts().1.lock()
    }

    /// The number of its consumers on all nodes.
    pub(crate) fn consumer_count(&self, node: &Node) -> u32 {
        match self {
            Self::Memory(_) => self.roster().presence().consumers,
            Self::Stored(stored) => node.catalog.read().consumer_count(stored.queue.id),
        }
    }

    /// Tells the sources who the single active consumer is, if the queue has one.
    pub(crate) fn elect(&self, node: &Node) {
        let queue = self.queue();
        if !queue.settings.single_active_consumer {
            return;
        }
        let is_here = matches!(self, Self::Memory(_))
            || node.catalog.read().active_node(queue.id) == Some(node.incarnation);
        let consumers = self.roster().consumers.clone();
        let active = consumers.first().map(|(id, _)| *id).filter(|_| is_here);
        for (_, source) in consumers {
            source.activate(active);
            source.advance();
        }
    }

    /// Where a user's consumers get their messages.
    pub(crate) fn source(&self, account: &Arc<Account>) -> Result<Source> {
        Ok(match self {
            Self::Memory(memory) => Source::Memory(Arc::clone(memory)),
            Self::Stored(stored) => Source::Stored(stored.reader(account)?),
        })
    }

    /// The number of messages that wait for a consumer, after all that this node has been given.
    pub(crate) async fn ready(&self) -> Result<u64> {
        match self {
            Self::Memory(memory) => Ok(memory.ready()),
            Self::Stored(stored) => {
                stored.flush().await;
                stored.ready().await
            }
        }
    }

    /// Returns the next message, and the number of those after it.
    pub(crate) async fn get(&self, source: &Source) -> Result<Option<(Item, u64)>> {
        let ready = self.ready().await?;
        let item = match source {
            _ if ready == 0 => None,
            Source::Memory(memory) => memory.get(),
            Source::Stored(reader) => reader.take(1).await?.pop(),
        };
        Ok(item.map(|item| (item, ready - 1)))
    }

    /// Removes the messages that wait for a consumer, and returns their number.
    pub(crate) async fn purge(&self, account: &Arc<Account>) -> Result<u64> {
        match self {
            Self::Memory(memory) => Ok(memory.purge()),
            Self::Stored(stored) => stored.purge(account).await,
        }
    }

    pub(crate) fn close(&self) {
        self.roster().consumers.clear();
        match self {
            Self::Memory(memory) => memory.close(),
            Self::Stored(stored) => stored.close(),
        }
    }
}

/// What delivers messages to consumers, and takes their acknowledgements. Changes take effect with
/// [`advance`](Self::advance), so that a batch of them is dispatched once.
#[derive(Clone)]
pub(crate) enum Source {
    Memory(Arc<Memory>),
    Stored(Arc<Reader>),
}

impl Source {
    /// Unique on the node.
    pub(crate) fn id(&self) -> u64 {
        match self {
            Self::Memory(memory) => memory.id,
            Self::Stored(reader) => reader.id,
        }
    }

    pub(crate) fn queue(&self) -> &Arc<Queue> {
        match self {
            Self::Memory(memory) => &memory.queue,
            Self::Stored(reader) => &reader.queue,
        }
    }

    /// If the source has ended, the consumer is cancelled at once.
    pub(crate) fn add(&self, consumer: Consumer<Outlet>) {
        match self {
            Self::Memory(memory) => memory.add(consumer),
            Self::Stored(reader) => reader.add(consumer),
        }
    }

    pub(crate) fn remove(&self, id: ConsumerId) {
        match self {
            Self::Memory(memory) => memory.with_consumers(|all| all.remove(id)),
            Self::Stored(reader) => reader.with_consumers(|all| all.remove(id)),
        }
    }

    fn activate(&self, id: Option<ConsumerId>) {
        match self {
            Self::Memory(memory) => memory.with_consumers(|all| all.activate(id)),
            Self::Stored(reader) => reader.with_consumers(|all| all.activate(id)),
        }
    }

    /// Whether [`settle`](Self::settle) needs the item's message.
    pub(crate) fn needs_message(&self) -> bool {
        matches!(self, Self::Memory(_)) || self.queue().settings.dead_letter_exchange.is_some()
    }

    pub(crate) fn settle(&self, consumer: Option<ConsumerId>, item: Item, verdict: Verdict) {
        match self {
            Self::Memory(memory) => memory.settle(consumer, item, verdict),
            Self::Stored(reader) => reader.settle(consumer, item, verdict),
        }
    }

    pub(crate) fn advance(&self) {
        match self {
            Self::Memory(memory) => memory.advance(),
            Self::Stored(reader) => reader.advance(),
        }
    }

    /// Waits until the share group has stored the acknowledgements so far.
    pub(crate) async fn flush(&self) {
        if let Self::Stored(reader) = self {
            reader.flush().await;
        }
    }
}
