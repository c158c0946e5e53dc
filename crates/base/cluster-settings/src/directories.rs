//! Finds the brokers whose `file://` store is not the directory that the others have at that path.
//!
//! The first broker that looks stores a random ID in the directory, and each broker states the ID that it
//! has read. If they differ, the lowest is that of the cluster's directory. The tiered store has a proof
//! of ownership instead.

use std::collections::{BTreeMap, BTreeSet};

use config::cluster::{BACKUP_URL, WAREHOUSE_URL, need};
use env::Random;

use crate::stored::Stored;

/// What a broker lacks that sees another backup directory. It goes on with backups of its own, which
/// are better than none if the cluster's directory is lost with its host.
pub(crate) const BACKUP_DIRECTORY: &str = "backup-directory";
/// The settings whose directory all brokers must share, each with what a broker lacks otherwise.
pub const SHARED_DIRECTORIES: [(&str, &str); 2] =
    [(BACKUP_URL, BACKUP_DIRECTORY), (WAREHOUSE_URL, need::WAREHOUSE)];

/// What a broker has found at a `file://` URL.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
#[serde(default)]
pub struct Directory {
    pub url: String,
    pub id: String,
}

/// Returns an ID that is lower for a directory with data than for an empty one, and then for the older.
pub fn new_directory_id(is_empty: bool, now_ms: i64, random: &Random) -> String {
    format!("{}-{now_ms:013}-{:016x}", u8::from(is_empty), random.u64())
}

impl Stored {
    /// What the other registered brokers have found; `None` if there is no other.
    pub fn directories_of_others(&self, broker: i32) -> Option<BTreeSet<Directory>> {
        let found = self.states_of_others(broker).flat_map(|(_, state)| state.directories.values());
        self.nodes.keys().any(|id| *id != broker).then(|| found.cloned().collect())
    }

    /// A broker that is down counts too: the data is still in its directory.
    fn states_of_others(&self, broker: i32) -> impl Iterator<Item = (i32, &crate::NodeState)> {
        let states = self.states.iter().map(|(id, state)| (*id, state));
        states.filter(move |(id, _)| *id != broker && self.nodes.contains_key(id))
    }

    /// What a broker lacks that has found these directories, and why.
    pub(crate) fn unshared(
        &self,
        broker: i32,
        found: &BTreeMap<String, Directory>,
    ) -> BTreeMap<String, String> {
        let mut lacks = BTreeMap::new();
        for (name, need) in SHARED_DIRECTORIES {
            let Some(own) = found.get(name) else { continue };
            let other = self.states_of_others(broker).find(|(_, state)| {
                state.directories.get(name).is_some_and(|it| it.url == own.url && it.id < own.id)
            });
            if let Some((id, _)) = other {
                let reason = format!(
                    "{name}: {} is not the directory that broker {id} has at that path; mount the \
                     same one on all hosts, or use a bucket",
                    own.url
                );
                lacks.insert(need.to_owned(), reason);
            }
        }
        lacks
    }
}
