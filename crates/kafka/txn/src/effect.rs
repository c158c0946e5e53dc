//! What a shard has done outside, and what it is woken for.

use std::collections::BTreeSet;

use wire::Str;

use crate::transaction::{ProducerIdAndEpoch, TopicPartition};
use crate::version::TransactionVersion;

/// Work that is done outside of the shard.
#[derive(Debug, PartialEq, Eq)]
pub enum Effect {
    /// Writes markers; answered by [`MarkersWritten`](crate::MarkersWritten). The record that says
    /// how the transaction ends is committed.
    WriteMarkers(Markers),
    /// Gets a producer id; answered by [`ProducerIdAllocated`](crate::ProducerIdAllocated).
    AllocateProducerId {
        /// The transactional id that needs it.
        transactional_id: Str,
    },
}

/// The markers that end a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    pub transactional_id: Str,
    /// Producer and epoch of the markers.
    pub producer: ProducerIdAndEpoch,
    /// The transaction is committed, or else aborted.
    pub commits: bool,
    /// How the client does transactions.
    pub version: TransactionVersion,
    /// The partitions that need a marker.
    pub partitions: BTreeSet<TopicPartition>,
}

/// The transactional ids whose records are written, and whose transactions go on then.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AfterWrite {
    pub(crate) transactional_ids: Vec<Str>,
}

/// The timers of a shard.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// Looks for transactions that take too long.
    AbortTimedOut,
    /// Looks for unused transactional ids.
    RemoveExpired,
    /// Tries again to write the records or markers of a transaction.
    Resume { transactional_id: Str },
}
