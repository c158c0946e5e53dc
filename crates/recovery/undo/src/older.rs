//! Finds the change that a caller who goes further back would undo next.

use std::collections::BTreeMap;

use change_history::{Change, Entry, Target};
use client_core::Admin;
use wire::Str;
use wire::offset_spec::EARLIEST;

use crate::accident::{identity, is_of_caller};
use crate::current::Current;

/// The most entries that are checked against the cluster's state.
const CHECKED_MAX: usize = 20;

/// The caller's last entry before `at` that is neither undone nor an undo.
pub(crate) async fn next_older<'a>(
    admin: &Admin,
    history: &'a [Entry],
    at: usize,
    current: &Current,
) -> Option<&'a Entry> {
    let in_effect = changes_in_effect(history);
    let older = history[..at].iter().zip(in_effect).rev();
    let older = older.filter(|(entry, count)| is_of_caller(entry) && *count > 0);
    for (entry, _) in older.take(CHECKED_MAX) {
        let created_deleted_topic = entry.changes.iter().all(|it| match &it.target {
            Target::Topic(topic) => it.old.is_none() && !current.has(topic),
            _ => false,
        });
        if !created_deleted_topic && !is_restored_deletion(admin, entry, current).await {
            return Some(entry);
        }
    }
    None
}

/// For each entry, the number of its changes that do not form a pair with their inverse.
fn changes_in_effect(history: &[Entry]) -> Vec<usize> {
    let mut counts = vec![0; history.len()];
    let mut stacks = BTreeMap::<Target, Vec<(usize, &Change)>>::new();
    for (at, entry) in history.iter().enumerate() {
        for change in &entry.changes {
            let stack = stacks.entry(identity(&change.target)).or_default();
            // A topic's deletion is no undo of its creation: that would hide the usual accident.
            let is_deletion = change.new.is_none() && matches!(change.target, Target::Topic(_));
            let is_inverse = |(_, it): &mut (usize, &Change)| {
                it.old == change.new && it.new == change.old && !is_deletion
            };
            if let Some((undone, _)) = stack.pop_if(is_inverse) {
                counts[undone] -= 1;
            } else {
                stack.push((at, change));
                counts[at] += 1;
            }
        }
    }
    counts
}

/// A restore of records makes no entry, so the log start offset has to tell. It is read only once,
/// since a hint must not delay or stop the undo.
async fn is_restored_deletion(admin: &Admin, entry: &Entry, current: &Current) -> bool {
    let Some(Change { target: Target::Records { topic, partition }, old, .. }) =
        entry.changes.first()
    else {
        return false;
    };
    let Some(old) =
        old.as_deref().and_then(|it| it.parse::<i64>().ok()).filter(|_| current.has(topic))
    else {
        return false;
    };
    let starts =
        admin.offsets(vec![(Str::copy_from(&topic.name), *partition)], EARLIEST, false).await;
    starts.is_ok_and(|all| all.into_values().flatten().any(|start| start <= old))
}
