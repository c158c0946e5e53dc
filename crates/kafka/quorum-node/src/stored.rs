//! Reads the metadata log of a directory that is not open, and changes nothing in it.
//!
//! Reading ends at the first damage, where the log's recovery would truncate it.
//! [`StoredLog::check_complete`] reports whether that loses committed records permanently.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use env::{File, Files, OpenOptions};
use log::clean_shutdown::CLEAN_SHUTDOWN_FILE;
use quorum::{BOOTSTRAP_SNAPSHOT, ControlRecord};
use records::{BatchView, batches};

use crate::control::{DECOMPRESSED_BYTES_MAX, summarize, values};
use crate::error::Error;
use crate::format::METADATA_LOG_DIR;
use crate::snapshot::{SnapshotStore, parse_file_name};
use crate::subscription::{CommittedBatch, LoadedSnapshot};
use crate::{quorum_state, voter_state};

/// About how many bytes are read at once.
const READ_BYTES: usize = 1 << 20;

/// The latest snapshot, and as an iterator the batches after it, committed or not.
#[derive(Debug, Default)]
pub struct StoredLog {
    pub snapshot: Option<LoadedSnapshot>,
    /// `kraft.version` as far as the log has been read.
    pub kraft_version: i16,
    /// The number of voters, if the log has them.
    voters: Option<usize>,
    dir: PathBuf,
    is_damaged: bool,
    /// The segments that are left to read, the last one first.
    segments: Vec<File>,
    /// The position in the segment that is being read.
    position: u64,
    next_offset: i64,
    epoch: i32,
}

impl StoredLog {
    /// Opens the metadata log in a log directory; `None` if there is none that can be read.
    ///
    /// # Errors
    /// The latest snapshot or `quorum-state` is corrupt.
    pub fn open(files: &Files, log_dir: &Path) -> Result<Option<Self>, Error> {
        match Self::open_readable(files, log_dir.join(METADATA_LOG_DIR)) {
            // A directory that cannot be read is reported when it is opened for writing.
            Err(Error::Io { .. }) => Ok(None),
            opened => opened.map(Some),
        }
    }

    fn open_readable(files: &Files, dir: PathBuf) -> Result<Self, Error> {
        let entries = files.read_dir(&dir).map_err(Error::io(&dir))?;
        quorum_state::read(files, &dir)?;
        let mut log = Self { dir: dir.clone(), ..Self::default() };
        if let Some(id) = entries.iter().filter_map(|entry| parse_file_name(&entry.name)).max() {
            let contents = SnapshotStore::new(files.clone(), dir.clone()).read(id)?;
            log.voters = contents.voters.map(|voters| voters.len());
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
            let path = dir.join(name);
            log.segments.push(files.open(&path, OpenOptions::read()).map_err(Error::io(&path))?);
            if base_offset <= log.next_offset {
                break;
            }
        }
        Ok(log)
    }

    /// Checks, after the last batch was read, that a controller has every committed record if it is
    /// the only voter. Any other node fetches what it has lost from the leader.
    ///
    /// # Errors
    /// Committed records are lost, and `ottla recover-quorum` has not accepted the loss.
    pub fn check_complete(&self, files: &Files, static_voters: usize) -> Result<(), Error> {
        let found = voter_state::read(files, &self.dir)?;
        let is_only_voter = self.voters.unwrap_or(static_voters) == 1;
        // After a crash, corruption may be a torn write, which was never committed.
        let was_clean = files.metadata(self.dir.with_file_name(CLEAN_SHUTDOWN_FILE)).is_ok();
        let has_lost = (was_clean && (self.is_damaged || self.next_offset == 0))
            || (!found.is_copy && self.next_offset < found.state.committed);
        if !has_lost || !is_only_voter || found.state.status.is_recovering {
            return Ok(());
        }
        Err(Error::Identity {
            path: self.dir.clone(),
            reason: format!(
                "the metadata log is corrupt or truncated at offset {}, and names no other voter \
                 that could have the rest",
                self.next_offset
            ),
            remedy: "restore the directory from a copy, or replace this node if its cluster has \
                     other voters. To give up the topics, users and ACLs that came after that \
                     offset, run `ottla recover-quorum --execute`"
                .to_owned(),
        })
    }

    fn end_at_damage(&mut self) {
        self.is_damaged = true;
        self.segments.clear();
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
            match record {
                ControlRecord::KRaftVersion(version) => self.kraft_version = version,
                ControlRecord::Voters(voters) => self.voters = Some(voters.len()),
                ControlRecord::LeaderChange { .. } => {}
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
            if self.segments.pop()?.len().is_ok_and(|len| self.position < len) {
                self.end_at_damage();
            }
            self.position = 0;
            return Some(Vec::new());
        };
        let mut taken = Vec::new();
        for batch in batches(&buffer).map_while(Result::ok) {
            self.position += batch.size() as u64;
            if batch.last_offset() < self.next_offset && batch.verify_crc().is_ok() {
                continue;
            }
            match self.take(&buffer, &batch) {
                Some(batch) => taken.push(batch),
                None => {
                    self.end_at_damage();
                    break;
                }
            }
        }
        Some(taken)
    }
}
