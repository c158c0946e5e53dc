//! Administers queues, for `ottla queue` and the console.
//!
//! A queue is a share group with its settings and topics, and is named after the group. This crate
//! stores nothing, and has only the permissions of its client.

mod amqp;
mod create;
mod delete;
mod describe;
mod error;
mod parked;
mod peek;
mod purge;
mod push;
mod reader;
mod redrive;
mod settings;
mod warnings;

pub use amqp::{count_amqp_consumers, count_amqp_delayed, warnings_about_owner};
pub use create::{NewQueue, Source, create, update};
pub use delete::Deletion;
pub use describe::{PartitionDepth, Queue, count_dead_letters, describe, list};
pub use error::Error;
pub use peek::{Peeked, peek, peek_dead_letters};
pub use purge::Purge;
pub use push::{PUSH_CLIENT_ID, Push, PushStatus, new_secret, push_statuses};
pub use redrive::Redrive;
pub use settings::{Changes, Settings};
pub use warnings::warn_if_suspended;
