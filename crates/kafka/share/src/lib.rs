//! Share groups (KIP-932) as pure machines.
//!
//! [`coordinator::Shard`] is the share coordinator, which stores the state of share partitions in
//! `__share_group_state`. [`partition::SharePartition`] runs on the leader of a partition and
//! tracks the records in flight; [`queue::Queue`] takes its place for groups with dead letters,
//! delays or key order. [`parked::Parking`] keeps the records that either would drop at a default
//! delivery limit. [`session::Sessions`] are the share sessions of members.

pub mod coordinator;
pub mod parked;
pub mod partition;
pub mod queue;
pub mod session;

mod batch;
mod checkpoint;
mod key;
mod lock;

pub use batch::{NO_OFFSET, StateBatch, combine};
pub use checkpoint::Checkpoint;
pub use key::ShareKey;
pub use lock::Lock;
