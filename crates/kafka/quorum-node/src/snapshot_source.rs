//! Where the contents of snapshots come from.

use bytes::Bytes;

/// Provides the metadata image as records whenever the driver finds a snapshot due. The metadata
/// loader implements it.
pub trait SnapshotSource: Send + Sync {
    /// The newest image; `None` if there is none yet. Called on the driver's task: it should only
    /// take a reference to an immutable image, whose records are generated lazily on another
    /// thread.
    fn image(&self) -> Option<SnapshotImage>;
}

/// The metadata as of an offset.
pub struct SnapshotImage {
    /// The exclusive end offset of the image, which is the end of a committed batch.
    pub end_offset: i64,
    /// Append time of the last record in the image, milliseconds since the Unix epoch.
    pub last_contained_log_timestamp: i64,
    /// Framed metadata records that make up the image.
    pub records: Box<dyn Iterator<Item = Bytes> + Send>,
}
