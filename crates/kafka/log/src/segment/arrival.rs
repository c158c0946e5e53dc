//! When the last record of a segment arrived. Retention counts from it, so that records with old
//! timestamps stay as long as any others.
//!
//! It is stored as the modification time of the log file, which Apache Kafka keeps too. Whatever
//! rewrites that file, such as a repair or `cp`, makes it later and so deletes nothing early.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use env::{Metadata, OpenOptions};

use crate::segment::{Segment, UNKNOWN_TIMESTAMP};
use crate::{Error, SegmentFile};

impl Segment {
    /// When the last record arrived; `i64::MAX` before the first write.
    pub(crate) fn arrived_ms(self: &Arc<Self>) -> Result<i64, Error> {
        if let Some(known) = self.known_arrived_ms() {
            return Ok(known);
        }
        let modified_ms = self.modified_ms()?;
        if modified_ms == i64::MAX {
            return Ok(modified_ms);
        }
        // The writer may have stored a later time meanwhile.
        Ok(self.arrived_ms.fetch_max(modified_ms, Ordering::Relaxed).max(modified_ms))
    }

    /// As [`arrived_ms`](Self::arrived_ms), if that needs no disk I/O.
    pub(crate) fn known_arrived_ms(&self) -> Option<i64> {
        Some(self.arrived_ms.load(Ordering::Relaxed)).filter(|time| *time != UNKNOWN_TIMESTAMP)
    }

    /// Notes an append, whose write has given the file this time.
    pub(crate) fn note_arrival(&self, now_ms: i64) {
        self.arrived_ms.store(now_ms, Ordering::Relaxed);
    }

    /// Sets a time before that of the last write.
    pub(crate) fn backdate(self: &Arc<Self>, arrived_ms: i64) {
        self.note_arrival(arrived_ms);
        // Only the owner of a file may set its time. The later one is safe, so that is no failure.
        _ = self.log().with(OpenOptions::write(), |file| Ok(file.set_modified_ms(arrived_ms)));
    }

    /// When the log file was last written; `i64::MAX` before the first write creates it.
    pub(crate) fn modified_ms(&self) -> Result<i64, Error> {
        Ok(self.metadata()?.map_or(i64::MAX, |it| it.modified_ms))
    }

    /// When the log file was created; `i64::MAX` if the file system does not say.
    pub(crate) fn created_ms(&self) -> Result<i64, Error> {
        let created_ns = self.metadata()?.and_then(|it| it.created_ns);
        Ok(created_ns.map_or(i64::MAX, |ns| ns / 1_000_000))
    }

    fn metadata(&self) -> Result<Option<Metadata>, Error> {
        let path = self.path(SegmentFile::Log);
        match self.home.dir.files().metadata(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            metadata => self.home.checked(&path, metadata).map(Some),
        }
    }

    /// The time from which retention counts: the largest timestamp or the last arrival, whichever is
    /// later.
    pub(crate) fn latest_ms(self: &Arc<Self>) -> Result<i64, Error> {
        let largest = match self.largest_timestamp() {
            // Bit rot must not block retention forever.
            Err(Error::Corrupt { .. }) => -1,
            largest => largest?,
        };
        Ok(largest.max(self.arrived_ms()?))
    }
}
