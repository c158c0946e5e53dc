//! MirrorMaker 2's connectors, with Apache Kafka's class names, settings, source offsets and
//! internal topics, so that either implementation continues the other's work.
//!
//! Apache Kafka's connectors discover topics and groups centrally and restart their tasks on every
//! change. Here each task discovers them itself and takes its share by a hash of the name, so a new
//! topic restarts nothing.

mod background;
mod checkpoint;
mod dedicated;
mod flow;
mod formats;
mod heartbeat;
mod policy;
mod settings;
mod source;

use connector::Plugin;
use env::Env;

pub use dedicated::{DedicatedWorker, dedicated_workers};

/// Returns the connectors of this crate.
pub fn plugins(env: &Env) -> Vec<Plugin> {
    vec![
        Plugin::Source(Box::new(source::MirrorSource { env: env.clone() })),
        Plugin::Source(Box::new(checkpoint::MirrorCheckpoint { env: env.clone() })),
        Plugin::Source(Box::new(heartbeat::MirrorHeartbeat { env: env.clone() })),
    ]
}
