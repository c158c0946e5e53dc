//! What one node holds of a queue.
//!
//! A [`MemoryQueue`] holds all messages of an exclusive queue. A [`Window`] holds the messages that
//! the node has acquired from a queue's share group. Both hand them to [`Consumers`].

mod budget;
mod consumers;
mod memory;
mod tail;
#[cfg(test)]
mod tests;
mod window;

pub use self::budget::{Budget, Charge};
pub use consumers::{Consumer, ConsumerId, Consumers, Sink};
pub use memory::{MemoryQueue, Refusal};
pub use tail::Tail;
pub use window::{Acknowledgement, Window};

use std::cmp::Reverse;
use std::sync::Arc;

use crate::Message;

/// The place of a message in its queue. Lower ones are delivered first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The priority; in a topic, the partition.
    pub level: Reverse<u8>,
    pub offset: i64,
    /// A record's leader epoch and timestamp, which tell it from another that reuses its offset.
    pub origin: (i32, i64),
}

/// A message in a queue, or on its way to a consumer.
#[derive(Debug)]
pub struct Item {
    pub position: Position,
    pub message: Message,
    /// The number of earlier deliveries.
    pub deliveries: u32,
    /// Whether it may have been delivered before, also by a leader that did not count that.
    pub redelivered: bool,
    /// See [`Settings::urgency`](crate::arguments::Settings::urgency).
    pub urgency: u8,
    /// When it expires in a [`MemoryQueue`].
    expires_ms: i64,
    charge: Option<Charge>,
}

impl Item {
    /// A message that was acquired from a share group.
    pub fn acquired(position: Position, message: Message, deliveries: u32) -> Self {
        Self {
            position,
            message,
            deliveries,
            redelivered: deliveries > 0,
            urgency: 0,
            expires_ms: i64::MAX,
            charge: None,
        }
    }

    /// Forgets the message of a delivered record, unless `budget` has room for it.
    pub fn keep_within(&mut self, budget: Option<&Arc<Budget>>) {
        self.charge = budget.and_then(|budget| budget.charge_spare(self.message.size()));
        self.message = if self.is_kept() { self.message.detach() } else { Message::default() };
    }

    pub fn is_kept(&self) -> bool {
        self.charge.is_some()
    }
}

/// What a consumer says about a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Accept,
    Requeue,
    Reject,
}
