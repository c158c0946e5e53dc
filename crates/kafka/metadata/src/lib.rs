//! The cluster image, its changes, and the decisions of the controller.

pub mod controller;
mod delta;
mod error;
pub mod features;
mod ids;
mod image;
mod loader;
mod log_report;
mod metadata_version;
pub mod protection;
mod record_version;
mod secret_readers;
mod shared_map;
mod shared_tree;
#[cfg(test)]
mod testing;

pub use delta::{Changes, Delta, LocalReplica, LocalReplicaChanges, TopicChange, Update};
pub use error::ReplayError;
pub use features::LevelRange;
pub use ids::{BrokerIds, Directories, NO_LEADER, directory};
pub use image::*;
pub use loader::{LoadError, Loader, RecordBatch};
pub use log_report::{CopyReport, LOG_REPORTS_MAX, LogEnd, LogReport};
pub use metadata_version::MetadataVersion;
pub use record_version::{RecordOptions, record_version};
pub use secret_readers::SecretReaders;
pub use shared_map::{SharedKey, SharedMap};
pub use shared_tree::{Difference, Entries, SharedTree};
