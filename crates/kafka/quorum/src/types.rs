//! Basic types that all parts of the quorum use.

use std::fmt;

use wire::Uuid;

/// A node's id. Real nodes have ids of 0 and above. On the wire, `-1` means that there is no node.
/// Ids below `-1` stand for bootstrap servers whose real id is not known yet.
pub type NodeId = i32;

/// A position in the metadata log: the number of records before it.
pub type Offset = i64;

/// The epoch of a leader. Epoch 0 has no leader and no records.
pub type LeaderEpoch = i32;

/// Milliseconds of the monotonic clock: a point in time or a duration.
pub type Millis = u64;

/// The time of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Monotonic milliseconds. All deadlines use this clock.
    pub ms: Millis,
    /// Wall time in milliseconds since 1970. It is only reported; no decision depends on it.
    pub wall_ms: i64,
}

/// A source of random numbers. The driver provides it; in a simulation it has a seed.
pub trait Random {
    /// Returns a number in `0..bound`, or 0 if `bound` is 0.
    fn below(&mut self, bound: u64) -> u64;
}

/// An offset with the epoch of the record before it.
///
/// The order compares epochs first: of two logs, the one with the greater value is more up to date
/// (kafka-semantics 214). The name of a snapshot is such a pair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OffsetAndEpoch {
    /// The epoch of the last record below `offset`; 0 for an empty log.
    pub epoch: LeaderEpoch,
    /// The first offset that is not included.
    pub offset: Offset,
}

impl OffsetAndEpoch {
    pub const fn new(offset: Offset, epoch: LeaderEpoch) -> Self {
        Self { epoch, offset }
    }
}

impl fmt::Display for OffsetAndEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.offset, self.epoch)
    }
}

/// The name of a snapshot. It contains all records below `offset`, and the last of them has
/// `epoch`.
pub type SnapshotId = OffsetAndEpoch;

/// The snapshot that a formatted directory starts with. It contains the first voter set. No other
/// replica ever gets it.
pub const BOOTSTRAP_SNAPSHOT: SnapshotId = SnapshotId::new(0, 0);

/// A replica of the metadata log: a node and its log directory (KIP-853).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaKey {
    pub id: NodeId,
    /// The id of the log directory. Zero means that it is unknown, as with static voters.
    pub directory_id: Uuid,
}

impl ReplicaKey {
    pub const fn new(id: NodeId, directory_id: Uuid) -> Self {
        Self { id, directory_id }
    }

    /// Creates the key of a replica whose directory is unknown.
    pub const fn without_directory(id: NodeId) -> Self {
        Self { id, directory_id: Uuid::ZERO }
    }

    /// Returns whether `other` can be the replica that this key stands for: it has the same node
    /// id, and the same directory if this key has one.
    pub fn accepts(&self, other: &Self) -> bool {
        self.id == other.id
            && (self.directory_id.is_zero() || self.directory_id == other.directory_id)
    }
}

impl fmt::Display for ReplicaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.directory_id.is_zero() {
            write!(f, "{}", self.id)
        } else {
            write!(f, "{}-{}", self.id, self.directory_id)
        }
    }
}

/// An address of a node, with the name of the listener.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Endpoint {
    /// The listener's name, for example `CONTROLLER`; empty if it is unknown.
    pub name: String,
    /// A host name or an IP address.
    pub host: String,
    pub port: u16,
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// The receiver of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    /// Below -1 for a bootstrap server.
    pub id: NodeId,
    pub endpoint: Endpoint,
}

/// The versions of the feature `kraft.version` that a replica supports. Both ends are included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KRaftVersions {
    pub min: i16,
    pub max: i16,
}

impl KRaftVersions {
    /// The versions that this program supports: 0 (static voters) and 1 (voters in the log,
    /// KIP-853).
    pub const SUPPORTED: Self = Self { min: 0, max: 1 };

    pub fn contains(self, version: i16) -> bool {
        (self.min..=self.max).contains(&version)
    }
}
