//! Runs the shards of coordinators: loads them by replay, appends their records, responds at the
//! high watermark, and fires their timers.
//!
//! [`Coordinator`] holds the shards of one internal topic that this broker leads, and standbys of
//! those that it follows. The crate `coordinator` defines a shard; [`ShardLog`] is the interface to
//! its partition.

mod driver;
mod inbox;
mod log;
mod message;
mod partition;
mod replay;
mod reply;
mod settings;
mod standby;
mod status;
mod task;
mod timers;

pub use coordinator::Error;
pub use driver::Coordinator;
pub use log::{LogError, ShardLog, Wait};
pub use message::{InTransaction, Origin};
pub use partition::partition_for;
pub use reply::Reply;
pub use settings::{Linger, Settings};
pub use status::Status;
