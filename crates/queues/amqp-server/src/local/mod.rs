//! A node's part of a queue: the drivers of `amqp_core::queue`.

mod limits;
mod memory;
mod reader;
mod removal;
mod roster;
mod sizes;
mod source;
mod stored;
mod writer;

use std::sync::Arc;

use amqp_core::queue::Item;
use amqp_core::topology::Queue;
use parking_lot::{Mutex, MutexGuard};

pub(crate) use memory::Memory;
pub(crate) use reader::stream_config;
pub(crate) use roster::{Member, Roster};
pub(crate) use source::{Source, UNACKED_BYTES_MAX, presented};
pub(crate) use stored::Stored;
pub(crate) use writer::{Entry, Writer};

use crate::account::Account;
use crate::error::Result;
use crate::node::Node;

#[derive(Clone)]
pub(crate) enum Local {
    Memory(Arc<Memory>),
    Stored(Arc<Stored>),
}

/// A queue's definition, which a change of its policy replaces for all clones.
#[derive(Clone)]
struct Current(Arc<Mutex<Arc<Queue>>>);

impl Current {
    fn new(queue: &Arc<Queue>) -> Self {
        Self(Arc::new(Mutex::new(Arc::clone(queue))))
    }

    fn get(&self) -> Arc<Queue> {
        Arc::clone(&self.0.lock())
    }

    fn replace(&self, queue: &Arc<Queue>) -> Arc<Queue> {
        std::mem::replace(&mut self.0.lock(), Arc::clone(queue))
    }
}

impl Local {
    fn parts(&self) -> (&Current, &Mutex<Roster>) {
        match self {
            Self::Memory(memory) => (&memory.queue, &memory.roster),
            Self::Stored(stored) => (&stored.queue, &stored.roster),
        }
    }

    pub(crate) fn queue(&self) -> Arc<Queue> {
        self.parts().0.get()
    }

    pub(crate) fn roster(&self) -> MutexGuard<'_, Roster> {
        self.parts().1.lock()
    }

    /// The number of its consumers on all nodes.
    pub(crate) fn consumer_count(&self, node: &Node) -> u32 {
        match self {
            Self::Memory(_) => self.roster().presence().consumers,
            Self::Stored(stored) => node.catalog.read().consumer_count(stored.queue.get().id),
        }
    }

    /// The number of unacknowledged deliveries of a queue in memory. The brokers count the others.
    pub(crate) fn unacked(&self) -> Option<u64> {
        match self {
            Self::Memory(memory) => Some(memory.unacked()),
            Self::Stored(_) => None,
        }
    }

    /// Applies what the topology now says about the queue and its consumers.
    pub(crate) fn follow(&self, node: &Node, queue: &Arc<Queue>) {
        if self.parts().0.replace(queue).settings != queue.settings {
            match self {
                Self::Memory(memory) => memory.reconfigure(),
                Self::Stored(stored) => stored.reconfigure(),
            }
        }
        self.elect(node);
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
