//! Leaves out the presumed resets that have turned out to be a consumer's commits.
//!
//! A consumer that keeps its position elsewhere, and sends no leader epochs, begins with the same
//! request as a tool. Unlike the tool, it goes on.

use std::collections::BTreeMap;

use change_history::{Change, Entry, Target};
use client_core::{Admin, GroupOffset, Partitions};
use wire::Str;

use crate::accident::is_of_caller;
use crate::skips::number;

/// The group that an entry has moved forward, if the client ID is not that of a known tool.
fn presumably_reset_group(entry: &Entry) -> Option<&String> {
    let Target::Offset { group, is_share: false, .. } = &entry.changes.first()?.target else {
        return None;
    };
    let client = entry.author.client.to_ascii_lowercase();
    let is_of_tool = matches!(client.as_str(), "ottla" | "console") || client.contains("admin");
    let is_forward = |it: &Change| number(it.new.as_ref()) > number(it.old.as_ref());
    (!is_of_tool && entry.changes.iter().all(is_forward)).then_some(group)
}

/// A presumed reset has no leader epoch, so a later commit with one is of another client.
fn has_gone_on(change: &Change, offsets: &Partitions<GroupOffset>) -> bool {
    let Target::Offset { topic, partition, .. } = &change.target else { return false };
    offsets
        .get(&(Str::copy_from(&topic.name), *partition))
        .is_some_and(|now| now.leader_epoch < 0 && Some(now.offset) > number(change.new.as_ref()))
}

/// Makes such entries of the caller automatic, and returns a note for each group. With `is_last`, it
/// stops at the newest entry that remains.
pub(crate) async fn leave_out(admin: &Admin, entries: &mut [Entry], is_last: bool) -> Vec<String> {
    let mut offsets = BTreeMap::new();
    let mut notes = BTreeMap::new();
    for entry in entries.iter_mut().rev() {
        if !is_of_caller(entry) {
            continue;
        }
        if let Some(group) = presumably_reset_group(entry).cloned() {
            let now = match offsets.remove(&group) {
                Some(now) => now,
                // If the entry remains, its plan reports the error.
                None => {
                    admin.group_offsets(&Str::copy_from(&group), None).await.unwrap_or_default()
                }
            };
            entry.is_automatic = entry.changes.iter().any(|it| has_gone_on(it, &now));
            if entry.is_automatic {
                notes.entry(group.clone()).or_insert_with(|| format!(
                    "change {} is left out, because group {group} has gone on like a consumer; if it was a reset, undo it by its ID",
                    entry.id
                ));
            }
            offsets.insert(group, now);
        }
        if is_last && !entry.is_automatic {
            break;
        }
    }
    notes.into_values().collect()
}
