//! Marks a stopped node as the one from which the quorum is recovered.

use std::path::Path;

use env::Files;
use quorum::OffsetAndEpoch;
use records::batches;

use crate::error::Error;
use crate::format::{METADATA_LOG_DIR, has_metadata_log};
use crate::voter_state;

/// Returns the end of the metadata log in `log_dir`, without changing anything there.
///
/// # Errors
/// The directory has no metadata to recover from, or cannot be read.
pub fn log_end(files: &Files, log_dir: &Path) -> Result<OffsetAndEpoch, Error> {
    let dir = log_dir.join(METADATA_LOG_DIR);
    let entries = if has_metadata_log(files, log_dir)? {
        files.read_dir(&dir).map_err(Error::io(&dir))?
    } else {
        Vec::new()
    };
    let mut segments: Vec<_> =
        entries.iter().filter(|entry| entry.name.ends_with(".log")).collect();
    // Segment names are zero-padded offsets.
    segments.sort_unstable();
    for segment in segments.into_iter().rev() {
        let path = dir.join(&segment.name);
        let bytes = files.read(&path).map_err(Error::io(&path))?;
        let whole = batches(&bytes).map_while(Result::ok);
        if let Some(last) = whole.take_while(|batch| batch.verify_crc().is_ok()).last() {
            return Ok(OffsetAndEpoch::new(last.last_offset() + 1, last.partition_leader_epoch()));
        }
    }
    Err(Error::Identity {
        path: log_dir.to_owned(),
        reason: "this directory has no cluster metadata".to_owned(),
        remedy: "run the command on a node that still has its data".to_owned(),
    })
}

/// Marks the node to recover the quorum from its metadata log at the next start. The caller holds
/// the lock of the directory.
///
/// # Errors
/// `voter-state` cannot be read or written.
pub fn request(files: &Files, log_dir: &Path) -> Result<(), Error> {
    let dir = log_dir.join(METADATA_LOG_DIR);
    let mut state = voter_state::read(files, &dir)?.state;
    state.status.is_recovering = true;
    voter_state::write(files, &dir, &state)
}
