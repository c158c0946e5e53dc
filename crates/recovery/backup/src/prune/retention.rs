//! Decides which manifests stay.

use std::collections::{BTreeMap, BTreeSet};

use object_storage::Store;

use crate::Error;
use crate::history::History;
use crate::manifest::{Contents, Summary};
use crate::repository::{self, BACKUPS, Listed, PROGRESS, no_such_backup};

/// An unfinished backup can be resumed for this long.
const RESUMABLE_MS: i64 = 7 * 86_400_000;
/// A repack may replace every manifest. A schedule repacks this often in its retention period, so
/// each backup pays for at most this many manifests, however many backups stay.
const REPACKS_PER_RETENTION: i64 = 7;

/// Which backups stay. A backup is only replaced by newer ones of its history that cover its
/// selection, so the newest of each cluster stays.
#[derive(Clone, Debug, Default)]
pub struct Retention {
    /// This many of the newest stay.
    pub keep_last: usize,
    /// And those that are younger than this, in milliseconds.
    pub keep_within_ms: i64,
    /// If not empty, exactly the backups with these IDs are deleted.
    pub only: Vec<String>,
    /// The backup that a schedule has just taken. It replaces the earlier scheduled ones, whatever
    /// their selection. Manual backups stay, and all backups of other histories.
    pub scheduled: Option<Summary>,
    /// If set, all backups of clusters with another ID stay.
    pub cluster_id: Option<String>,
    /// A periodic job prunes: manual backups stay, and replace no others.
    pub is_periodic: bool,
}

/// The manifests of complete and of unfinished backups.
#[derive(Default)]
pub(super) struct Decision {
    pub(super) staying: Vec<Listed>,
    pub(super) obsolete: Vec<Listed>,
    /// The complete backups among the obsolete, oldest first.
    pub(super) deleted: Vec<Summary>,
    pub(super) kept: usize,
}

impl Decision {
    /// Returns the key of the newest remaining backup of each history that loses backups.
    pub(super) fn successors(&self) -> BTreeSet<&str> {
        let mut histories = BTreeSet::from_iter(self.deleted.iter().map(History::from));
        let mut keys = BTreeSet::new();
        // The complete backups come first, from the newest to the oldest.
        for Listed { summary, object, .. } in self.staying.iter().take(self.kept) {
            if summary.as_ref().is_ok_and(|it| histories.remove(&History::from(it))) {
                keys.insert(object.key.as_str());
            }
        }
        keys
    }
}

impl Retention {
    pub(super) async fn decide(&self, store: &Store, now_ms: i64) -> Result<Decision, Error> {
        let listed = repository::list_strictly(store, BACKUPS).await?;
        if let Some(id) = self.only.iter().find(|id| listed.iter().all(|it| it.id != **id)) {
            return Err(no_such_backup(store, Some(id)));
        }
        let (mut decision, mut relied_on) = (Decision::default(), BTreeSet::new());
        let mut kept = BTreeMap::<History, Vec<Summary>>::new();
        for entry in listed.into_iter().rev() {
            let summary = match entry.summary.clone() {
                Err(Error::Damaged { .. }) if self.only.contains(&entry.id) => {
                    Summary { id: entry.id.clone(), ..Summary::default() }
                }
                summary => summary?,
            };
            let newer = kept.entry(History::from(&summary)).or_default();
            let stays = match &*self.only {
                [] => relied_on.contains(&entry.id) || self.keeps(&summary, newer, now_ms),
                only => !only.contains(&entry.id),
            };
            if !stays {
                decision.deleted.insert(0, summary);
                decision.obsolete.push(entry);
                continue;
            }
            if summary.failed_topics > 0 || summary.has_losses {
                let Contents { failed, losses, .. } = entry.load(store).await?.contents;
                relied_on.extend(losses.into_keys());
                relied_on.extend(failed.into_iter().filter_map(|topic| topic.kept_in));
            }
            newer.push(summary);
            decision.staying.push(entry);
        }
        decision.kept = decision.staying.len();
        let is_resumable = |it: &Summary| {
            let mut complete = kept.get(&History::from(it)).into_iter().flatten();
            it.time_ms > now_ms - RESUMABLE_MS
                && !complete.any(|other| other.time_ms >= it.time_ms && other.covers(&it.selection))
        };
        for entry in repository::list_strictly(store, PROGRESS).await? {
            if entry.summary.as_ref().is_ok_and(is_resumable) {
                decision.staying.push(entry);
            } else {
                decision.obsolete.push(entry);
            }
        }
        Ok(decision)
    }

    pub(super) fn is_repack_due(&self, repacked_ms: i64, now_ms: i64) -> bool {
        let pause = 0..self.keep_within_ms / REPACKS_PER_RETENTION;
        self.scheduled.is_none() || !pause.contains(&now_ms.saturating_sub(repacked_ms))
    }

    /// `newer` are the later backups of its history that stay.
    fn keeps(&self, backup: &Summary, newer: &[Summary], now_ms: i64) -> bool {
        let scheduled = self.scheduled.as_ref();
        let is_exempt = |it: &Summary| self.is_periodic && it.is_manual;
        let replaces = |it: &&Summary| {
            (it.covers(&backup.selection) && !is_exempt(it)) || scheduled == Some(*it)
        };
        let is_own =
            |own: &Summary| backup.is_scheduled && History::from(own) == History::from(backup);
        now_ms.saturating_sub(backup.time_ms) < self.keep_within_ms
            || self.cluster_id.as_ref().is_some_and(|own| *own != backup.cluster_id)
            || is_exempt(backup)
            || scheduled.is_some_and(|own| !is_own(own))
            || newer.iter().filter(replaces).count() < self.keep_last.max(1)
    }
}

#[cfg(test)]
mod tests {
    use object_storage::{ErrorKind, Fault, Operation, SimStore};

    use super::{Retention, Summary};

    #[test]
    fn the_retention_of_one_cluster_keeps_the_backups_of_others() {
        let retention = Retention { cluster_id: Some("own".to_owned()), ..Retention::default() };
        for (id, stays) in [("own", false), ("other", true)] {
            let backup = || Summary { cluster_id: id.to_owned(), ..Summary::default() };
            assert_eq!(retention.keeps(&backup(), &[backup()], 1), stays, "{id}");
        }
    }

    #[test]
    fn a_schedule_prunes_only_scheduled_backups() {
        let backup = |is_scheduled| Summary { is_scheduled, ..Summary::default() };
        let retention = Retention { scheduled: Some(backup(true)), ..Retention::default() };
        assert!(retention.keeps(&backup(false), &[backup(true)], 1));
        assert!(!retention.keeps(&backup(true), &[backup(true)], 1));
    }

    #[test]
    fn a_listed_manifest_that_is_not_found_stops_a_prune() {
        for key in ["backups/a", "progress/a"] {
            let (env, sim) = (env::Env::sim(1), SimStore::new());
            env.block_on(async {
                let store = sim.store(&env);
                store.put(key, bytes::Bytes::from("manifest")).await.unwrap();
                sim.inject(Operation::Read, Fault::Fail(ErrorKind::NotFound), 100);
                assert!(Retention::default().decide(&store, 0).await.is_err(), "{key}");
            });
        }
    }
}
