//! Marks the deletions in the history that the trash cannot take back.
//!
//! An entry cannot store this, because each broker evicts by its own disk space, at any later time.

use std::collections::BTreeMap;
use std::time::Duration;

use change_history::{Change, Entry, Target};
use client_core::{Admin, BoxFuture, Error};

use crate::ShownEntry;

const TIMEOUT: Duration = Duration::from_secs(5);
const NOT_IN_TRASH: &str = "not in the trash";
const EVICTED: &str = "evicted from the brokers' disks";
const UNREACHABLE: &str = "no complete copy on the brokers that are up";

/// The cluster's state of the topics that some entries delete.
#[derive(Debug, Default)]
pub struct Unrestorable {
    /// By ID, the topics that exist or are in the trash, and why one cannot be restored. `None` if
    /// the cluster was not asked, or did not respond.
    known: Option<BTreeMap<String, Option<&'static str>>>,
}

impl Unrestorable {
    /// Makes no request unless an entry deletes a topic.
    pub fn read<'a>(admin: &'a Admin, entries: &'a [Entry]) -> BoxFuture<'a, Self> {
        Box::pin(async move {
            if !entries.iter().flat_map(|it| &it.changes).any(|it| deleted_id(it).is_some()) {
                return Self::default();
            }
            tokio::select! {
                biased;
                known = known_topics(admin) => Self { known: known.ok() },
                () = admin.cluster().env().sleep(TIMEOUT) => Self::default(),
            }
        })
    }

    /// As [`ShownEntry::of`], and says which of its deleted topics cannot be restored.
    pub fn show(&self, entry: &Entry) -> ShownEntry {
        let mut shown = ShownEntry::of(entry);
        let causes: Vec<&str> = entry.changes.iter().filter_map(|it| self.cause(it)).collect();
        let Some(first) = causes.first() else { return shown };
        let note = if entry.changes.len() == 1 {
            format!(" (cannot be restored: {first})")
        } else {
            format!(" ({} cannot be restored)", causes.len())
        };
        shown.summary.push_str(&note);
        // Only entries of ACLs are shown with other changes than they have.
        for (row, change) in shown.changes.iter_mut().zip(&entry.changes) {
            row.unrestorable = self.cause(change);
        }
        shown
    }

    fn cause(&self, change: &Change) -> Option<&'static str> {
        let state = self.known.as_ref()?.get(deleted_id(change)?);
        state.copied().unwrap_or(Some(NOT_IN_TRASH))
    }
}

fn deleted_id(change: &Change) -> Option<&str> {
    match &change.target {
        Target::Topic(topic) if change.new.is_none() => Some(&topic.id),
        _ => None,
    }
}

async fn known_topics(admin: &Admin) -> Result<BTreeMap<String, Option<&'static str>>, Error> {
    // The trash is read first, so that a topic that is restored meanwhile is in one of the lists.
    let trash = admin.list_trash().await?;
    let is_any_down = admin.describe_cluster(true).await?.brokers.iter().any(|it| it.is_fenced);
    let cause = if is_any_down { UNREACHABLE } else { EVICTED };
    let mut known = BTreeMap::new();
    for topic in trash.topics {
        known.insert(topic.id.to_string(), (!topic.missing_partitions.is_empty()).then_some(cause));
    }
    for topic in admin.cluster().metadata(None).await?.topics {
        known.insert(topic.topic_id.to_string(), None);
    }
    Ok(known)
}
