//! Looks up in the trash what several deletions of records and changes of retention have removed.
//!
//! Each partition is restored once, from the oldest of these removals on.

use std::collections::{BTreeMap, BTreeSet};

use change_history::{Change, Target, Topic};
use client_core::{Admin, Error, RecordRestore, Undone};

use crate::current::Current;
use crate::retention;
use crate::spans::start_offset;

#[derive(Debug, Default)]
pub(crate) struct Removals {
    /// The log start offset before each DeleteRecords of a partition, the oldest first.
    deletions: BTreeMap<(Topic, i32), Vec<i64>>,
    /// The oldest first.
    retentions: Vec<RetentionChange>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RetentionChange {
    /// `None` for a default.
    pub(crate) topic: Option<String>,
    pub(crate) time_ms: i64,
    pub(crate) is_shorter: bool,
}

impl RetentionChange {
    pub(crate) fn undone(&self) -> Undone {
        Undone::Retention { time_ms: self.time_ms }
    }
}

#[derive(Default)]
pub(crate) struct Found {
    /// The partitions with a DeleteRecords.
    pub(crate) deleted: Vec<RecordRestore>,
    /// The other partitions, each with the oldest change that has removed records.
    pub(crate) expired: Vec<(RetentionChange, Vec<RecordRestore>)>,
    /// A line for each partition whose deletion the trash does not know.
    pub(crate) missing: Vec<String>,
}

pub(crate) fn not_in_trash(topic: &Topic, partition: i32) -> String {
    format!("the records of {}-{partition} are not in the trash", topic.name)
}

impl Removals {
    /// Adds a deletion of records or a change of retention. They must be added in their order.
    pub(crate) fn add(&mut self, change: &Change, time_ms: i64, current: &Current) {
        if let Target::Records { topic, partition } = &change.target {
            let old = change.old.as_deref().and_then(|it| it.parse::<i64>().ok());
            self.deletions.entry((topic.clone(), *partition)).or_default().extend(old);
            return;
        }
        let topic = change.target.topic().map(|it| it.name.clone());
        let is_shorter = retention::shortens(change, current);
        match self.retentions.last_mut().filter(|it| it.time_ms == time_ms && it.topic == topic) {
            Some(same_request) => same_request.is_shorter |= is_shorter,
            None => self.retentions.push(RetentionChange { topic, time_ms, is_shorter }),
        }
    }

    /// The topics that may have lost records.
    pub(crate) fn topics(&self) -> BTreeSet<&str> {
        let shortened = self.retentions.iter().filter(|it| it.is_shorter);
        let purged = self.deletions.keys().map(|it| it.0.name.as_str());
        purged.chain(shortened.filter_map(|it| it.topic.as_deref())).collect()
    }

    /// A deletion that is undone already does not count as missing.
    pub(crate) async fn find(&self, admin: &Admin) -> Result<Found, Error> {
        let mut found = Found::default();
        let mut deleted = BTreeMap::new();
        for ((topic, partition), starts) in &self.deletions {
            let restore = find_deletions(admin, topic, *partition, starts).await?;
            let oldest = starts.first().copied().unwrap_or(-1);
            let is_missing = match &restore {
                Some(restore) => starts.len() > 1 && restore.wanted_offset > oldest,
                None => start_offset(admin, &topic.name, *partition).await? > oldest,
            };
            found.missing.extend(is_missing.then(|| not_in_trash(topic, *partition)));
            deleted.extend(restore.map(|it| ((it.topic_id, it.partition), it)));
        }
        let mut expired = BTreeSet::new();
        for change in &self.retentions {
            let mut restores =
                admin.plan_record_restore(change.topic.as_deref(), change.undone()).await?;
            restores.retain(|restore| {
                let key = (restore.topic_id, restore.partition);
                let Some(deletion) = deleted.get_mut(&key) else { return expired.insert(key) };
                extend_back(deletion, restore);
                false
            });
            found.expired.push((change.clone(), restores));
        }
        found.deleted = deleted.into_values().collect();
        Ok(found)
    }
}

/// Plans one restore from the oldest to the newest of these deletions that the trash has.
async fn find_deletions(
    admin: &Admin,
    topic: &Topic,
    partition: i32,
    starts: &[i64],
) -> Result<Option<RecordRestore>, Error> {
    let find = |start_offset| {
        admin.plan_record_restore(
            Some(topic.name.as_str()),
            Undone::Deletion { partition, start_offset },
        )
    };
    for (nth, newest) in starts.iter().enumerate().rev() {
        let Some(mut restore) = find(*newest).await?.pop() else { continue };
        for oldest in &starts[..nth] {
            if let Some(older) = find(*oldest).await?.pop() {
                extend_back(&mut restore, &older);
                break;
            }
        }
        return Ok(Some(restore));
    }
    Ok(None)
}

/// Makes a restore begin at another removal, if that is older. A deletion after the restore's own
/// remains an obstacle.
fn extend_back(restore: &mut RecordRestore, other: &RecordRestore) {
    if other.removed_ms < restore.removed_ms {
        restore.removed_ms = other.removed_ms;
        restore.wanted_offset = other.wanted_offset;
        restore.restorable_offset = other.restorable_offset;
        restore.queue.clone_from(&other.queue);
    }
}
