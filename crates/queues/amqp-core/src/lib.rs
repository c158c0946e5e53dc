//! The decisions of the AMQP 0-9-1 server, without I/O.
//!
//! - [`topology`]: exchanges, queues and bindings, replayed from records, and routing through them.
//! - [`channel`]: content frames, delivery tags and publisher confirms.
//! - [`queue`]: what a node holds of a queue, and which consumer gets the next message.
//!
//! Error codes and texts follow RabbitMQ's, because clients match on them.

pub mod arguments;
pub mod bridge;
pub mod channel;
pub mod dead_letter;
pub mod definitions;
mod exception;
mod message;
pub mod names;
pub mod permissions;
pub mod policy;
pub mod queue;
mod record;
pub mod topology;

pub use exception::{Code, Exception};
pub use message::{Message, Schedule};
pub use record::KEY_HEADER;
