//! The marker of a log directory that a running broker uses. Apache Kafka has no such file, and
//! ignores it.
//!
//! The writes of a killed process survive in the page cache. With this file the next process
//! detects that the host did not restart, and reports to the controller that no record was lost.
//! Otherwise replicas that were killed together would all count as incomplete.

use std::path::Path;

use env::Files;
use serde_json::{Value, json};

use super::meta_properties::META_PROPERTIES_FILE;

/// Name of the file in its log directory.
pub(crate) const RUNNING_FILE: &str = ".ottla_running";

const VERSION: i64 = 1;

/// Returns a name that changes when the host restarts, and when the content of the directory is
/// replaced by a copy.
pub(crate) fn lifetime(files: &Files, dir: &Path) -> Option<String> {
    let created = files.metadata(dir.join(META_PROPERTIES_FILE)).ok()?.created_ns;
    Some(format!("{}/{}", files.lifetime(dir)?, created.unwrap_or(0)))
}

/// Writes the file: the epoch that the broker has, and the [`lifetime`] of the directory.
pub(crate) fn encode(broker_epoch: i64, lifetime: &str) -> Vec<u8> {
    let value = json!({"version": VERSION, "brokerEpoch": broker_epoch, "lifetime": lifetime});
    value.to_string().into_bytes()
}

/// The broker epoch in a file that was written in this lifetime of the directory.
pub(crate) fn decode(bytes: &[u8], lifetime: &str) -> Option<i64> {
    let value: Value = serde_json::from_slice(bytes).ok()?;
    let is_same = value.get("version")?.as_i64()? == VERSION && value.get("lifetime")? == lifetime;
    value.get("brokerEpoch")?.as_i64().filter(|_| is_same)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_lifetime_counts() {
        let bytes = encode(42, "a/1/2");
        assert_eq!(decode(&bytes, "a/1/2"), Some(42));
        assert_eq!(decode(&bytes, "b/1/2"), None);
        for text in [&b""[..], b"{}", br#"{"version":2,"brokerEpoch":4,"lifetime":"b"}"#] {
            assert_eq!(decode(text, "b"), None);
        }
    }
}
