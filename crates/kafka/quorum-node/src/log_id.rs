//! `log-id`: the ID of the metadata log, on a node that has no peers and so no `voter-state`.
//!
//! The ID is derived from the log's first batch, and the file is written when that is deleted. It has
//! two lines: the version, and the ID in decimal. Apache Kafka ignores it.

use std::io;
use std::path::Path;

use env::Files;

const FILE: &str = "log-id";
const VERSION_LINE: &str = "1\n";

/// A node runs without an ID, so a file that cannot be read counts as missing.
pub(crate) fn read(files: &Files, log_dir: &Path) -> Option<u64> {
    let bytes = files.read(log_dir.join(FILE)).ok()?;
    str::from_utf8(&bytes).ok()?.strip_prefix(VERSION_LINE)?.trim().parse().ok()
}

pub(crate) fn write(files: &Files, log_dir: &Path, id: u64) -> io::Result<()> {
    files.write_atomically(log_dir.join(FILE), format!("{VERSION_LINE}{id}\n").as_bytes())
}
