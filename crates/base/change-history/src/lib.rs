//! The entries of the history of administrative changes, as brokers store and send them.
//!
//! Both forms are lines of JSON. A reader skips a line that it does not understand, so an entry is
//! never undone in part because a later release wrote it.

pub mod acl_names;
mod target;

use serde::{Deserialize, Serialize};

pub use self::target::{Acl, Target, Topic};

/// Stands for a secret, as in Apache Kafka's logs.
pub const HIDDEN: &str = "[hidden]";

/// What one request has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub id: String,
    pub time_ms: i64,
    pub author: Author,
    /// The tenant that owns what was changed.
    pub tenant: Option<String>,
    /// Probably made by a program in its normal operation, and so never anybody's last change.
    pub is_automatic: bool,
    /// In a response: the caller is the author.
    pub is_own: bool,
    /// Some changes are left out, because of their number or the caller's permissions.
    pub is_partial: bool,
    pub changes: Vec<Change>,
    /// An entry without changes: its author says that an undo of theirs has made the entry with this ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub marks_undo: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Author {
    /// The name of the principal.
    pub user: String,
    pub host: String,
    /// The client ID, or the name of the service that was called.
    pub client: String,
}

/// One value before and after. `None` means that it did not exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    pub target: Target,
    pub old: Option<String>,
    pub new: Option<String>,
    /// The values are masked or unknown, so they can be neither compared nor written back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_masked: bool,
    /// The topic has come back from the trash.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restore: bool,
    /// A group has committed past removed records. This was the partition's log start offset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped_to: Option<i64>,
    /// Never displayed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inverse: Option<Inverse>,
}

/// What an undo needs besides the old value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Inverse {
    /// That of the old committed offset.
    Metadata(String),
    /// A request to the target's service.
    Request { method: String, path: String, body: String },
    /// Registers this soft-deleted version of the target's subject again.
    Register(i32),
}

impl Inverse {
    pub fn request(method: &str, path: String, body: String) -> Self {
        Self::Request { method: method.to_owned(), path, body }
    }
}

impl Change {
    pub fn new(target: Target, old: Option<String>, new: Option<String>) -> Self {
        Self {
            target,
            old,
            new,
            is_masked: false,
            is_restore: false,
            skipped_to: None,
            inverse: None,
        }
    }
}

impl Entry {
    /// The line starts with its line feed, which ends a line that a crash has torn.
    pub fn encode(&self) -> Vec<u8> {
        [b"\n".to_vec(), serde_json::to_vec(self).unwrap_or_default()].concat()
    }

    pub fn decode_all(lines: &[u8]) -> Vec<Self> {
        let lines = lines.split(|byte| *byte == b'\n');
        lines.filter_map(|line| serde_json::from_slice(line).ok()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_keeps_its_stored_form() {
        let target = r#"{"offset":{"group":"g","is_share":false,"topic":{"name":"t","id":"x"},"partition":0}}"#;
        for (field, skipped_to) in [("", None), (r#","skipped_to":30"#, Some(30))] {
            let text = format!(r#"{{"target":{target},"old":"10","new":"35"{field}}}"#);
            let change: Change = serde_json::from_str(&text).unwrap();
            assert_eq!(change.skipped_to, skipped_to);
            assert_eq!(serde_json::to_string(&change).unwrap(), text);
        }
    }
}
