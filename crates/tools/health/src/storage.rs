//! Asks Ottla's brokers about tiered storage and scheduled backups.

use std::collections::BTreeMap;
use std::time::Duration;

use backup::{Created, Drill, Summary};
use broker_reports::{BackupSchedule, FailedShards, ListedBackup, LocalDamage, StorageReport};
use client_core::{Admin, Gap, Partial};
use serde::Serialize;
use sorting::CollectMap as _;
use tier_admin::Damage;
use wire::Str;

use crate::kinds::{BACKUP_GRACE_MS, UPLOAD_LAG_MAX_MS};

/// Brokers report a new backup within this time, or an interval later if the cluster is idle.
const LISTED_WITHIN_MS: i64 = 120_000;

#[derive(Clone, Debug, Default)]
pub struct Storage {
    /// The tiered topics.
    pub remote: BTreeMap<Str, broker_reports::Remote>,
    /// The remote ranges that leaders cannot serve.
    pub damage: Vec<Damage>,
    /// The ranges of replicas at which consumers wait, by topic.
    pub(crate) local_damage: BTreeMap<String, Vec<LocalDamage>>,
    /// Why a broker refuses to use its store.
    pub refusal: Option<String>,
    /// `None` if no broker has a schedule.
    pub backups: Option<Backups>,
    /// Whether the cluster waits for `ottla recover --activate`.
    pub(crate) is_held: bool,
    /// Says which cluster has replaced this one.
    pub(crate) replaced: Option<String>,
    pub(crate) failed_shards: Vec<FailedShards>,
    /// The directories of stray logs, by broker and topic.
    pub(crate) strays: BTreeMap<(i32, String), String>,
    /// What each broker says about the Java classes that it runs without.
    pub(crate) unenforced: BTreeMap<i32, Vec<String>>,
    /// The broker that has replaced its ZooKeeper with a controller of its own.
    pub(crate) ignores_zookeeper: Option<i32>,
    /// Ottla's version on each broker that has responded.
    pub versions: BTreeMap<i32, String>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct Backups {
    pub location: String,
    pub interval_ms: u64,
    /// Of the newest; without one, the time since there was something to back up.
    pub age_ms: u64,
    pub count: u64,
    pub is_running: bool,
    pub error: Option<String>,
    /// Why the newest backup lacks records, by topic.
    pub failed: BTreeMap<String, String>,
    /// What the schedule is waiting for.
    pub waiting: Option<String>,
    /// Which topics are backed up, unless all are.
    pub selection: Option<String>,
    /// How many backups an earlier cluster with this ID has left.
    pub foreign: u64,
    /// The last recovery from the location.
    /// The size of the records that no backup needs, and that the last prune has left.
    unerased_bytes: Option<u64>,
    pub drill: Option<Drill>,
    /// The time whose changes the continuous backup may lack. `None` without one.
    pub lag_ms: Option<u64>,
    /// Whether the continuous backup has stored nothing for minutes, although it had to.
    pub is_stalled: bool,
    /// Newest first.
    pub newest: Vec<Backup>,
}

#[derive(Clone, Debug, Serialize)]
pub struct Backup {
    id: String,
    time_ms: i64,
    bytes: u64,
    new_bytes: u64,
    pub(crate) lacks_secrets: bool,
}

/// Returns whether the uploads of a tiered topic are behind.
pub fn is_behind(remote: &broker_reports::Remote) -> bool {
    remote.lag_ms > UPLOAD_LAG_MAX_MS
}

impl Backups {
    /// Adds a backup that was just completed, if the brokers have not listed it yet.
    pub fn add_created(&mut self, (created, completed_ms): &(Created, i64), now_ms: i64) {
        let Summary { ref id, time_ms, bytes, new_bytes, lacks_secrets, .. } = created.summary;
        let is_listed = self.newest.first().is_some_and(|newest| newest.time_ms >= time_ms);
        let idle_ms = if self.lag_ms.is_some() { self.interval_ms } else { 0 };
        if is_listed || now_ms - completed_ms > LISTED_WITHIN_MS.saturating_add_unsigned(idle_ms) {
            return;
        }
        self.newest.insert(0, Backup { id: id.clone(), time_ms, bytes, new_bytes, lacks_secrets });
        self.failed =
            created.failed.iter().map(|it| (it.name.clone(), it.to_string())).collect_map();
        self.age_ms = (now_ms - time_ms).try_into().unwrap_or(0);
        self.count += 1;
    }

    fn new(schedule: BackupSchedule) -> Self {
        let drill = schedule.drill.map(|json| {
            serde_json::from_str::<Drill>(&json).unwrap_or_else(|error| Drill {
                failure: Some(format!("the drill's report is invalid: {error}")),
                ..Drill::default()
            })
        });
        let is_stalled = schedule.cuts.is_some_and(|cuts| {
            cuts.stalled_ms > cuts.interval_ms.saturating_mul(4).saturating_add(BACKUP_GRACE_MS)
        });
        let backup = |ListedBackup { id, time_ms, bytes, new_bytes, lacks_secrets }| Backup {
            id,
            time_ms,
            bytes,
            new_bytes,
            lacks_secrets,
        };
        Self {
            location: schedule.location,
            interval_ms: schedule.interval_ms,
            age_ms: schedule.age_ms,
            count: schedule.count,
            is_running: schedule.is_running,
            error: schedule.error.or(schedule.cut_error),
            failed: schedule.failed,
            waiting: schedule.waiting,
            selection: schedule.selection,
            foreign: schedule.foreign,
            unerased_bytes: schedule.unerased_bytes,
            drill,
            lag_ms: schedule.cuts.map(|cuts| cuts.lag_ms),
            is_stalled,
            newest: schedule.newest.into_iter().map(backup).collect(),
        }
    }

    pub fn is_behind(&self) -> bool {
        self.is_stalled || self.is_overdue()
    }

    pub(crate) fn is_overdue(&self) -> bool {
        self.age_ms > self.interval_ms.saturating_mul(2).saturating_add(BACKUP_GRACE_MS)
    }
}

/// A broker that is not Ottla adds nothing. One with an invalid entry adds the others, and is a gap.
pub async fn survey(admin: &Admin, brokers: &[i32], timeout: Duration) -> Partial<Storage> {
    let (reports, mut gaps) =
        admin.read_reports::<StorageReport>(brokers, timeout).await.into_parts();
    let mut storage = Storage::default();
    for (broker, mut report) in reports {
        gaps.extend(report.invalid.pop().map(|entry| Gap { broker, error: entry.into() }));
        storage.versions.extend(report.version.take().map(|it| (broker, it)));
        storage.add_report(report);
    }
    Partial::new(storage, gaps)
}

impl Storage {
    fn add_report(&mut self, report: StorageReport) {
        for (topic, remote) in report.remote {
            self.remote.entry(Str::from(topic)).or_default().add(remote);
        }
        self.damage.extend(report.damage.into_iter().map(Damage::from));
        for damage in report.local_damage {
            self.local_damage.entry(damage.topic.clone()).or_default().push(damage);
        }
        self.refusal = report.tiering_error.or_else(|| self.refusal.take());
        self.is_held |= report.is_held;
        self.replaced = self.replaced.take().or(report.replaced);
        self.failed_shards.extend(report.failed_shards);
        for stray in report.strays {
            self.strays.insert((stray.broker, stray.topic), stray.path);
        }
        for class in report.unenforced {
            self.unenforced.entry(class.broker).or_default().push(class.reason);
        }
        self.ignores_zookeeper = report.ignores_zookeeper.or(self.ignores_zookeeper);
        if let Some(schedule) = report.backups {
            self.merge(Backups::new(schedule));
        }
    }

    /// Adds the text of one broker's report.
    #[cfg(test)]
    pub(crate) fn add<'a>(&mut self, entries: impl Iterator<Item = (&'a str, &'a str)>) {
        use broker_reports::Report as _;
        let entries = entries.map(|(name, value)| (Str::copy_from(name), Str::copy_from(value)));
        self.add_report(StorageReport::decode(&Vec::from_iter(entries)).unwrap().unwrap());
    }

    fn merge(&mut self, own: Backups) {
        // Each broker lists the location at its own time, and only one takes the backup.
        let (mut best, mut other) = (own, self.backups.take().unwrap_or_default());
        let rank = |it: &Backups| {
            (it.newest.first().map(|newest| newest.time_ms), it.age_ms, it.interval_ms)
        };
        if rank(&other) > rank(&best) {
            std::mem::swap(&mut best, &mut other);
        }
        if other.lag_ms.is_some_and(|lag_ms| best.lag_ms.is_none_or(|it| lag_ms < it)) {
            (best.lag_ms, best.is_stalled) = (other.lag_ms, other.is_stalled);
        }
        best.is_running |= other.is_running;
        best.unerased_bytes = best.unerased_bytes.or(other.unerased_bytes);
        best.error = best.error.or(other.error);
        best.waiting = best.waiting.or(other.waiting);
        best.drill = best.drill.into_iter().chain(other.drill).max_by_key(|it| it.time_ms);
        self.backups = Some(best);
    }
}

#[cfg(test)]
mod tests {
    use broker_reports::Remote;

    use super::*;

    #[test]
    fn an_unreadable_drill_report_is_a_failure() {
        let drill = Some("{".to_owned());
        let backups = Backups::new(BackupSchedule { drill, ..BackupSchedule::default() });
        assert!(backups.drill.is_some_and(|it| it.failure.is_some()));
    }

    #[test]
    fn the_continuous_backup_is_behind_until_another_broker_takes_over() {
        let (mut storage, schedule) = (Storage::default(), ("backups", "3600000 9 1 false b"));
        storage.add([schedule, ("backups.cuts", "5000 400000 400000")].into_iter());
        storage.add([schedule].into_iter());
        assert!(storage.backups.as_ref().is_some_and(Backups::is_behind));
        storage.add([schedule, ("backups.cuts", "5000 7 7")].into_iter());
        assert!(storage.backups.is_some_and(|it| it.lag_ms == Some(7) && !it.is_behind()));
    }

    #[test]
    fn brokers_add_up_and_the_one_with_the_newest_backup_counts() {
        let mut storage = Storage::default();
        let ahead = [
            ("remote.a.b", "10 1 5"),
            ("backups", "1000 20 2 false file:///a b"),
            ("backup.new", "7 9 1 false"),
            ("backups.failed.a.b", "it has no leader"),
        ];
        let behind = [
            ("remote.a.b", "20 2 900001"),
            ("backups", "1000 302001 1 true file:///a b"),
            ("backups.error", "it is full"),
            ("backups.failed.c", "only the older backup lacks it"),
            ("backup.old", "5 8 8 true"),
        ];
        storage.add(behind.into_iter());
        assert!(storage.backups.as_ref().is_some_and(Backups::is_behind));
        storage.add(ahead.into_iter());
        storage.add([("remote.a.b", "x"), ("backup.lone", "1 1 1 true")].into_iter());
        assert_eq!(storage.remote["a.b"], Remote { bytes: 30, lag_bytes: 3, lag_ms: 900_001 });
        assert!(is_behind(&storage.remote["a.b"]));
        let backups = storage.backups.unwrap();
        assert_eq!(
            (&*backups.location, &*backups.newest[0].id, backups.is_behind()),
            ("file:///a b", "new", false)
        );
        assert!(backups.is_running && backups.error.is_some());
        assert_eq!(backups.failed.into_keys().collect::<Vec<_>>(), ["a.b"]);
    }
}
