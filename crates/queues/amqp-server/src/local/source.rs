//! What a consumer or a delivery needs of its queue, wherever the messages are.

use std::sync::Arc;

use amqp_codec::Value;
use amqp_core::Message;
use amqp_core::queue::{Consumer, ConsumerId, Consumers, Item, Verdict};
use amqp_core::topology::Queue;

use super::Memory;
use super::reader::Reader;
use crate::connection::Outlet;

/// A node keeps this much of unacknowledged messages, to route their dead letters itself. The dead
/// letters of further ones come from the brokers.
pub(crate) const UNACKED_BYTES_MAX: usize = 64 << 20;

/// Returns the message as a consumer sees it, if that differs from the item's.
pub(crate) fn presented(source: &Source, item: &Item) -> Option<Message> {
    (item.deliveries > 0 && source.queue().settings.is_quorum).then(|| {
        let mut message = item.message.clone();
        message.change_headers(|it| it.set("x-delivery-count", Value::I64(item.deliveries.into())));
        message
    })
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

    pub(crate) fn queue(&self) -> Arc<Queue> {
        match self {
            Self::Memory(memory) => memory.queue.get(),
            Self::Stored(reader) => reader.queue.get(),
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
        self.with_consumers(|all| all.remove(id));
    }

    pub(crate) fn set_prefetch(&self, id: ConsumerId, prefetch: u16) {
        self.with_consumers(|all| all.set_prefetch(id, prefetch));
    }

    pub(super) fn with_consumers<T: Default>(
        &self,
        change: impl FnOnce(&mut Consumers<Outlet>) -> T,
    ) -> T {
        match self {
            Self::Memory(memory) => memory.with_consumers(change),
            Self::Stored(reader) => reader.with_consumers(change),
        }
    }

    /// Takes note of a delivery that waits for [`settle`](Self::settle), and frees its message if
    /// that is not needed there.
    pub(crate) fn delivered(&self, item: &mut Item) {
        match self {
            Self::Memory(memory) => memory.delivered(item),
            Self::Stored(reader) => reader.delivered(item),
        }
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
