//! The messages to a shard, and the origin of its effects.

use coordinator::Shard;
use replica::{TransactionEnd, Verified};

use crate::reply::ReplyTo;

/// The shard that produced an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The shard's partition.
    pub partition: i32,
    /// The leader epoch that the shard was loaded in.
    pub leader_epoch: i32,
}

/// The transaction that a request writes in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InTransaction {
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// The result of verifying the partition with the transaction coordinator.
    pub verified: Verified,
}

/// A message to a shard. It is small, because an empty queue has room for dozens of them.
pub(crate) enum Message<S: Shard> {
    Request {
        request: Box<S::Request>,
        transaction: Option<Box<InTransaction>>,
        reply_to: ReplyTo<S::Response>,
    },
    EndTransaction {
        end: Box<TransactionEnd>,
        reply_to: ReplyTo<()>,
    },
}

impl<S: Shard> Message<S> {
    /// Whether the calling thread may serve the message inline.
    pub(crate) fn is_quick(&self, shard: &S) -> bool {
        match self {
            Self::Request { request, .. } => shard.is_quick(request),
            Self::EndTransaction { .. } => true,
        }
    }
}
