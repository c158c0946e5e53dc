//! Reads the metadata log of a directory that is not open, and changes nothing in it.
//!
//! Reading ends without an error at the first damage, which is for the log's recovery to repair or
//! report.

use std::path::Path;

use bytes::Bytes;
use env::{File, Files, OpenOptions};
use quorum::{BOOTSTRAP_SNAPSHOT, ControlRecord};
use records::{BatchView, batches};

use crate::control::{DECOMPRESSED_BYTES_MAX, summarize, values};
use crate::format::METADATA_LOG_DIR;
use crate::snapshot::{SnapshotStore, parse_file_name};
use crate::subscription::{CommittedBatch, LoadedSnapshot};

/// About how many bytes are read at once.
const READ_BYTES: usize = 1 << 20;

/// The latest snapshot, and as an iterator the batches after it, committed or not.
#[derive(Debug, Default)]
pub struct StoredLog {
    pub snapshot: Option<LoadedSnapshot>,
    /// `kraft.version` as far as the log has been read.
    pub kraft_version: i16,
    /// The segments that are left to read, the last one first.
    segments: Vec<File>,
    /// The position in the segment that is being read.
    position: u64,
    next_offset: i64,
    epoch: i32,
}

impl StoredLog {
    /// Opens the metadata log in a log directory; `None` if there is none that can be read.
    pub fn open(files: &Files, log_dir: &Path) -> Option<Self> {
        let dir = log_dir.join(METADATA_LOG_DIR);
        let entries = files.read_dir(&dir).ok()?;
        let mut log = Self::default();
        if let Some(id) = entries.iter().filter_map(|entry| parse_file_name(&entry.name)).max() {
            let contents = SnapshotStore::new(files.clone(), dir.clone()).read(id).ok()?;
            (log.kraft_version, log.next_offset, log.epoch) =
                (contents.kraft_version, id.offset, id.epoch);
            log.snapshot = (id != BOOTSTRAP_SNAPSHOT).then_some(LoadedSnapshot {
                id,
                last_contained_log_timestamp: contents.last_contained_log_timestamp,
                records: contents.records,
            });
        }
        let base_offset = |name: &str| name.strip_suffix(".log")?.parse::<i64>().ok();
        let mut segments: Vec<(i64, &String)> =
            entries.iter().filter_map(|it| Some((base_offset(&it.name)?, &it.name))).collect();
        segments.sort_unstable();
        for (base_offset, name) in segments.into_iter().rev() {
            log.segments.push(files.open(dir.join(name), OpenOptions::read()).ok()?);
            if base_offset <= log.next_offset {
                break;
            }
        }
        Some(log)
    }

    /// Returns bytes that begin with a whole batch; `None` at the end of the segment.
    fn read(file: &File, position: u64) -> Option<Bytes> {
        let left = usize::try_from(file.len().ok()?.checked_sub(position)?).ok()?;
        let mut size = READ_BYTES;
        loop {
            let mut buffer = vec![0; size.min(left)];
            file.read_exact_at(&mut buffer, position).ok()?;
            match batches(&buffer).next().map(|first| first.is_ok()) {
                Some(is_batch) => return is_batch.then(|| buffer.into()),
                None if size >= left.min(DECOMPRESSED_BYTES_MAX) => return None,
                None => size *= 4,
            }
        }
    }

    /// Returns the batch if it is intact and continues the log.
    fn take(&mut self, buffer: &Bytes, batch: &BatchView<'_>) -> Option<CommittedBatch> {
        let epoch = batch.partition_leader_epoch();
        if batch.base_offset() != self.next_offset || epoch < self.epoch {
            return None;
        }
        batch.verify_crc().ok()?;
        for (_, record) in summarize(batch).ok()?.control {
            if let ControlRecord::KRaftVersion(version) = record {
                self.kraft_version = version;
            }
        }
        (self.next_offset, self.epoch) = (batch.last_offset().checked_add(1)?, epoch);
        Some(CommittedBatch {
            base_offset: batch.base_offset(),
            last_offset: batch.last_offset(),
            epoch,
            append_time_ms: batch.max_timestamp(),
            records: values(buffer, batch).ok()?,
        })
    }
}

impl Iterator for StoredLog {
    type Item = Vec<CommittedBatch>;

    fn next(&mut self) -> Option<Self::Item> {
        let Some(buffer) = Self::read(self.segments.last()?, self.position) else {
            self.segments.pop();
            self.position = 0;
            return Some(Vec::new());
        };
        let mut taken = Vec::new();
        for batch in batches(&buffer).map_while(Result::ok) {
            self.position += batch.size() as u64;
            if batch.last_offset() < self.next_offset {
                continue;
            }
            match self.take(&buffer, &batch) {
                Some(batch) => taken.push(batch),
                None => {
                    self.segments.clear();
                    break;
                }
            }
        }
        Some(taken)
    }
}
