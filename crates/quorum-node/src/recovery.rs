//! Marks a stopped node as the one from which the quorum is recovered.

use std::path::Path;

use env::Files;

use crate::error::Error;
use crate::format::{METADATA_LOG_DIR, has_metadata_log};
use crate::voter_state;

/// Returns the offset below which the metadata log in `log_dir` is known to be committed; 0 if
/// that was never stored.
///
/// # Errors
/// The directory has no metadata to recover from.
pub fn committed_offset(files: &Files, log_dir: &Path) -> Result<i64, Error> {
    let state = voter_state::read(files, &log_dir.join(METADATA_LOG_DIR))?.state;
    if !has_metadata_log(files, log_dir)? || (state.status.is_unverified && state.committed == 0) {
        return Err(Error::Identity {
            path: log_dir.to_owned(),
            reason: "this directory has no cluster metadata".to_owned(),
            remedy: "run the command on a node that still has its data".to_owned(),
        });
    }
    Ok(state.committed)
}

/// Has the next start of the node recover the quorum from its metadata log. The caller holds the
/// lock of the directory.
///
/// # Errors
/// `voter-state` cannot be read or written.
pub fn request(files: &Files, log_dir: &Path) -> Result<(), Error> {
    let dir = log_dir.join(METADATA_LOG_DIR);
    let mut state = voter_state::read(files, &dir)?.state;
    state.status.is_recovering = true;
    voter_state::write(files, &dir, state)
}
