//! Dynamic configurations: their values in effect, their checks, and the effects of a change.

mod alter;
mod effective;
mod encryption;
mod guards;
mod min_isr;
mod old_retention;
mod remote_metadata;
mod remote_storage;
mod tables;
mod validate;

pub use alter::{
    AlterConfigsResult, ConfigOp, IncrementalAlterConfigs, LegacyAlterConfigs, NewConfigs, OpKind,
};
pub use effective::{ConfigSource, EffectiveConfig};

/// The number of in-sync replicas that a write with acks=all needs.
const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// The log directories of a broker that get no new replicas (KIP-1066).
const CORDONED_LOG_DIRS: &str = "cordoned.log.dirs";

/// Allows a replica outside the ISR to lead if no other can.
const UNCLEAN_LEADER_ELECTION_ENABLE: &str = "unclean.leader.election.enable";
