//! Mirror links: topics of another Kafka cluster, replicated batch for batch with their offsets.
//!
//! All of it is a client of both clusters. Links and their progress are records of a compacted
//! topic. Every broker runs a [`Service`], which copies the mirrored partitions that it leads. The
//! leader of that topic also *coordinates*: it creates topics, copies what is not records, measures
//! the lag, and carries out a promotion or failover. [`Links`] is what commands use.
//!
//! **Invariants.**
//! - A mirrored partition is a prefix of its source. Whenever copying begins, its last batch is
//!   compared with the source's, and a partition that differs stops.
//! - The topic setting `mirror.link` decides who writes: that link, or clients. Brokers check it
//!   under the partition's lock, so neither a stale copier nor a stale coordinator can append.
//! - An append names the log end that it expects, so none is ever repeated.
//! - A group's offsets are copied only once the mirror has all that the source held when they were read.
//! - An exact cut is stored only once the mirror has all of it, and no broker compacts past it.
//! - A failover ends every transaction at the exact cut, if the link has one.
//! - A promotion stops the source's services before it starts this cluster's.

mod access;
mod claims;
mod coordinator;
mod copy;
mod error;
mod exposure;
mod fencing;
mod gate;
mod journal;
mod layout;
mod link;
mod links;
mod offsets;
mod old_records;
mod reader;
mod report;
mod reverse;
mod rewind;
mod secrets;
mod services;
mod state;
mod store;
mod supervisor;
mod switch_plan;
pub mod truncate;
mod unmirrored;
mod verify;

pub use backup::Fencing;
pub use claims::Claim;
pub use error::Error;
pub use link::{Filter, LinkOptions, Source};
pub use links::{Command, Links};
pub use report::{Ages, LinkReport, Phase, TopicReport};
pub use reverse::{Reversal, SavedRecord, Surplus};
pub use rewind::RemovedRecords;
pub use supervisor::{Host, Service};
pub use switch_plan::{Scope, SwitchPlan};
pub use verify::{Verdict, Verified, Verifier};

/// The topic with the links. It exists once the first one was created.
pub const STATE_TOPIC: &str = system_topics::MIRROR_LINKS;
