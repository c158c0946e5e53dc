//! The share coordinator: one partition of `__share_group_state`.

mod effect;
mod error;
mod record;
mod request;
mod settings;
mod shard;
mod state;

pub use effect::{Effect, Timer};
pub use error::Error;
pub use record::{Record, Snapshot, Stored, Update};
pub use request::{
    Delete, Initialize, Pruned, Read, ReadState, ReadSummary, Request, Response, Summary,
    TopicsDeleted, Write,
};
pub use settings::Settings;
pub use shard::{SHARE_TOPIC, Shard};
