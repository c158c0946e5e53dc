//! Consumer groups (KIP-848, kafka-semantics J).
//!
//! Members send heartbeats with their subscription and owned partitions; the coordinator computes
//! the *target assignment* and moves every member there step by step (*reconciliation*), so that a
//! partition has one owner at a time. Everything about a group is in its records; a heartbeat
//! returns what changes.
//!
//! ```text
//! group epoch         subscriptions or topics changed       heartbeat.rs
//! assignment epoch    the target assignment is for it       assign/
//! member epoch        how far the member has come           reconcile.rs
//! ```

mod assign;
mod convert;
mod describe;
mod hash;
mod heartbeat;
mod leave;
mod member;
mod mixed;
mod offsets;
mod part;
mod reconcile;
mod regex;
pub(crate) mod request;
mod state;
mod subscribe;

pub use assign::Assignor;
pub(crate) use hash::TopicHashes;
pub use member::{Current, EpochPartitions, MemberState, Subscription};
pub use part::{Part, Resolved};
pub use regex::{PatternReader, RegexesResolved, ResolveRegexes};
pub(crate) use state::ConsumerGroup;
