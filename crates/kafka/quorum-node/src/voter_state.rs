//! `voter-state`: what Ottla stores beside Kafka's `quorum-state` to survive lost and restored
//! disks. Apache Kafka ignores the file, and a directory without it starts as it does there.

use std::io;
use std::path::{Path, PathBuf};

use env::{Files, OpenOptions};
use quorum::{ReplicaKey, VoterStatus};
use serde_json::{Value, json};

use crate::error::Error;

/// The name of the file in the directory of the metadata log.
pub(crate) const VOTER_STATE_FILE: &str = "voter-state";

const VERSION: i64 = 1;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VoterState {
    pub(crate) status: VoterStatus,
    /// A recent high watermark. The records below it are durable here.
    pub(crate) committed: i64,
    /// Identifies the first batch of the metadata log. It distinguishes two clusters that were
    /// given the same cluster id.
    pub(crate) log_id: Option<u64>,
    /// The directories that the static voters were last known to use.
    pub(crate) directories: Vec<ReplicaKey>,
}

/// The content of the file, and how it was found.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) state: VoterState,
    /// The file is not the one that was written: the directory was copied or restored.
    pub(crate) is_copy: bool,
}

pub(crate) fn read(files: &Files, log_dir: &Path) -> Result<Found, Error> {
    let path = log_dir.join(VOTER_STATE_FILE);
    let bytes = match files.read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Found::default()),
        bytes => bytes.map_err(Error::io(&path))?,
    };
    let Some((mut state, written)) = decode(&bytes) else {
        let reason = "the file is not valid, or a later release wrote it; restore it, or delete it \
                      if this directory is known to be up to date";
        return Err(Error::corrupt(&path, reason));
    };
    let is_copy = files.metadata(&path).map_err(Error::io(&path))?.created_ns != written;
    if is_copy {
        // An operator's decision was about the original, at that time.
        state.status = VoterStatus { is_unverified: true, is_recovering: false };
    }
    Ok(Found { state, is_copy })
}

/// Replaces the file atomically. It contains its own birth time, which no copy has.
pub(crate) fn write(files: &Files, log_dir: &Path, state: &VoterState) -> Result<(), Error> {
    let path = log_dir.join(VOTER_STATE_FILE);
    let temporary: PathBuf = path.with_extension("tmp");
    let replace = || {
        let file = files.open(&temporary, OpenOptions::truncate())?;
        file.write_all_at(&encode(state, files.metadata(&temporary)?.created_ns), 0)?;
        file.sync_all()?;
        files.rename(&temporary, &path)?;
        files.sync_dir(log_dir)
    };
    replace().map_err(Error::io(&path))
}

fn encode(state: &VoterState, created_ns: Option<i64>) -> Vec<u8> {
    let directory =
        |key: &ReplicaKey| json!({"id": key.id, "directoryId": key.directory_id.to_string()});
    let value = json!({
        "version": VERSION,
        "unverified": state.status.is_unverified,
        "recovering": state.status.is_recovering,
        "committedOffset": state.committed,
        "logId": state.log_id,
        "voters": state.directories.iter().map(directory).collect::<Vec<_>>(),
        "createdNs": created_ns,
    });
    value.to_string().into_bytes()
}

fn decode(bytes: &[u8]) -> Option<(VoterState, Option<i64>)> {
    let value: Value = serde_json::from_slice(bytes).ok()?;
    let status = VoterStatus {
        is_unverified: value.get("unverified")?.as_bool()?,
        is_recovering: value.get("recovering")?.as_bool()?,
    };
    let committed = value.get("committedOffset")?.as_i64()?;
    let directory = |voter: &Value| {
        let id = i32::try_from(voter.get("id")?.as_i64()?).ok()?;
        Some(ReplicaKey::new(id, voter.get("directoryId")?.as_str()?.parse().ok()?))
    };
    let directories =
        value.get("voters")?.as_array()?.iter().map(directory).collect::<Option<_>>()?;
    let state = VoterState { status, committed, log_id: value.get("logId")?.as_u64(), directories };
    (value.get("version")? == VERSION).then_some((state, value.get("createdNs")?.as_i64()))
}
