//! What stores need of a database: named, ordered tables that are written atomically.

use std::sync::Arc;

use bytes::Bytes;

use crate::StreamsError;

/// The maximum length of a key in a table, in bytes.
pub(super) const KEY_BYTES_MAX: usize = 65_534;

/// A batch of this size is worth a file of its own.
pub(super) const LARGE_BATCH_BYTES: usize = 256 << 10;

pub(super) type Entries<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes), StreamsError>> + 'a>;

/// Entries that no later write changes.
pub(super) type FixedEntries =
    Box<dyn Iterator<Item = Result<(Bytes, Bytes), StreamsError>> + Send>;

/// The names of the tables of caches begin with this. They get only large batches.
pub(super) const CACHE: &str = "#";

/// The database that the applications of a process share. All calls may block.
pub(super) trait Database: Send + Sync {
    /// Opens a table if it exists.
    fn table(&self, name: &str) -> Result<Option<Arc<dyn Table>>, StreamsError>;

    fn create_table(&self, name: &str) -> Result<Arc<dyn Table>, StreamsError>;

    fn delete_table(&self, name: &str) -> Result<(), StreamsError>;

    fn table_names(&self) -> Result<Vec<String>, StreamsError>;

    /// Returns what an application noted about its running instance.
    fn read_instance(&self, application_id: &str) -> Option<String>;

    /// Replaces that note; `None` deletes it. It need not survive a power loss.
    fn write_instance(&self, application_id: &str, note: Option<&str>) -> Result<(), StreamsError>;

    /// Deletes the database if it cannot be opened.
    fn delete_if_corrupt(&self) -> Result<(), StreamsError> {
        Ok(())
    }
}

/// One partition of one store.
pub(super) trait Table: Send + Sync {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StreamsError>;

    /// Returns the entries from `from` up to but excluding `to`.
    fn scan(&self, from: &[u8], to: &[u8], reverse: bool) -> Entries<'_>;

    /// Returns the present entries of a cache's table.
    fn entries(&self) -> FixedEntries;

    /// Deletes the files of a cache's table that compaction has replaced.
    fn trim(&self) -> Result<(), StreamsError> {
        Ok(())
    }

    fn checkpoint(&self) -> Result<Option<Bytes>, StreamsError>;

    /// Stores changes and their checkpoint: after a crash the table has all of it, or nothing.
    fn write(&self, batch: Batch<'_, '_>) -> Result<(), StreamsError>;

    /// Tells whether writes have to wait until compaction has caught up.
    fn is_stalled(&self) -> Result<bool, StreamsError> {
        Ok(false)
    }

    /// Allows the table to drop the keys below `floor`, at any time.
    fn expire(&self, floor: &Bytes) -> Result<(), StreamsError>;

    fn approximate_len(&self) -> u64;

    fn disk_bytes(&self) -> u64;
}

pub(super) struct Batch<'a, 'b> {
    /// In ascending order; `None` deletes.
    pub(super) changes: &'b mut dyn Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    /// True if the changes have at least [`LARGE_BATCH_BYTES`].
    pub(super) is_large: bool,
    pub(super) checkpoint: Bytes,
}
