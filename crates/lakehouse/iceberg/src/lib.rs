//! Apache Iceberg's table format, version 2: metadata, manifests and snapshots.
//!
//! [`TableMetadata`] lists a table's snapshots. Each [`Snapshot`] has a manifest list, whose
//! [`Manifest`]s list the [`DataFile`]s. A [`SnapshotProducer`] turns added and removed files into
//! new manifests and a [`Commit`], which a catalog applies. Nothing here does I/O: the caller reads
//! and writes the files, and supplies the time and random numbers.

mod data_file;
mod live_files;
mod location;
pub mod maintenance;
mod manifest;
mod metadata;
mod partition;
mod producer;
mod schema;
pub mod value;

pub use connector::Value;
pub use data_file::{
    ColumnStats, Content, DELETE_FILE_PATH_ID, DELETE_POS_ID, DataFile, FileFormat,
};
pub use live_files::{DeleteIndex, LiveFiles};
pub use location::{FileKind, uuid};
pub use manifest::{Entry, FieldSummary, Manifest, ManifestFile, Status, read_manifest_list};
pub use metadata::{
    Commit, MAIN, MetadataLogEntry, RefKind, Requirement, Snapshot, SnapshotLogEntry, SnapshotRef,
    TAG, TableMetadata, Update,
};
pub use partition::{
    Partition, PartitionBy, PartitionField, PartitionSpec, Partitioner, Transform,
};
pub use producer::{FileChanges, Produced, SnapshotProducer, Step};
pub use schema::{Field, MAX_DEPTH, Schema, Type};

/// The properties of a table, or the summary of a snapshot.
pub type Properties = std::collections::BTreeMap<String, String>;

/// Why a table cannot be read or changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A file, a setting or a change violates the specification.
    #[error("{0}")]
    Invalid(String),
    /// The table uses a feature that is not implemented.
    #[error("{0} is not supported")]
    Unsupported(String),
    /// The table has changed in a way that contradicts a commit.
    #[error("{0}")]
    Conflict(String),
}
