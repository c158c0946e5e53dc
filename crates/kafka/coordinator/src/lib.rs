//! What every coordinator is made of.
//!
//! A coordinator keeps its state in an internal topic. Each partition of the topic belongs to one
//! [`Shard`]: a machine that turns requests and timers into an [`Outcome`], and records into state.
//! [`requests!`] declares what a shard can be asked. The crate `coordination` runs shards.

mod error;
mod outcome;
mod record;
mod request;
mod shard;

pub use error::Error;
pub use outcome::{Answer, Command, Outcome, Token};
pub use record::{RecordError, StoredRecord};
pub use request::Call;
pub use shard::Shard;
