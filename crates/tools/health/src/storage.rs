//! Asks Ottla's brokers about tiered storage and scheduled backups.

use std::collections::BTreeMap;

use backup::{Created, Drill, Summary};
use client_core::{Admin, Cluster};
use serde::Serialize;
use sorting::CollectMap as _;
use tier_admin::Damage;
use wire::Str;
use wire::extension::report::STORAGE;

use crate::kinds::{BACKUP_GRACE_MS, UPLOAD_LAG_MAX_MS};

/// Brokers report a new backup within this time, or an interval later if the cluster is idle.
const LISTED_WITHIN_MS: i64 = 120_000;

#[derive(Clone, Debug, Default)]
pub struct Storage {
    /// The tiered topics.
    pub remote: BTreeMap<Str, Remote>,
    /// The remote ranges that leaders cannot serve.
    pub damage: Vec<Damage>,
    /// Why a broker refuses to use its store.
    pub refusal: Option<String>,
    /// `None` if no broker has a schedule.
    pub backups: Option<Backups>,
    /// Whether the cluster waits for `ottla recover --activate`.
    pub(crate) is_held: bool,
    pub(crate) failed_shards: Vec<FailedShards>,
    /// The directories of stray logs, by broker and topic.
    pub(crate) strays: BTreeMap<(u64, String), String>,
    /// What each broker says about the Java classes that it runs without.
    pub(crate) unenforced: BTreeMap<u64, Vec<String>>,
    /// The broker that has replaced its ZooKeeper with a controller of its own.
    pub(crate) ignores_zookeeper: Option<u64>,
}

/// The partitions of a coordinator's topic that a broker leads, but does not serve.
#[derive(Clone, Debug)]
pub(crate) struct FailedShards {
    pub(crate) broker: i32,
    pub(crate) topic: String,
    pub(crate) partitions: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Remote {
    pub bytes: u64,
    /// Of closed segments that are not uploaded.
    pub lag_bytes: u64,
    /// The age of the oldest of them.
    pub lag_ms: u64,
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
    lacks_secrets: bool,
}

impl Remote {
    pub fn is_behind(&self) -> bool {
        self.lag_ms > UPLOAD_LAG_MAX_MS
    }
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

    fn add(&mut self, detail: &str, value: &str) {
        let text = value.to_owned();
        match detail {
            "error" => self.error = Some(text),
            "drill" => {
                self.drill =
                    Some(serde_json::from_str::<Drill>(value).unwrap_or_else(|error| Drill {
                        failure: Some(format!("the drill's report is invalid: {error}")),
                        ..Drill::default()
                    }));
            }
            "cuts.error" => _ = self.error.get_or_insert(text),
            "cuts" => {
                let numbers: Vec<u64> = value.split(' ').map_while(|it| it.parse().ok()).collect();
                if let [interval_ms, lag_ms, stalled_ms, ..] = numbers[..] {
                    let limit_ms = interval_ms.saturating_mul(4).saturating_add(BACKUP_GRACE_MS);
                    (self.lag_ms, self.is_stalled) = (Some(lag_ms), stalled_ms > limit_ms);
                }
            }
            "waiting" => self.waiting = Some(text),
            "selection" => self.selection = Some(text),
            "foreign" => self.foreign = value.parse().unwrap_or(0),
            _ => self.failed.extend(detail.strip_prefix("failed.").map(|it| (it.to_owned(), text))),
        }
    }

    pub fn is_behind(&self) -> bool {
        self.is_stalled || self.is_overdue()
    }

    pub(crate) fn is_overdue(&self) -> bool {
        self.age_ms > self.interval_ms.saturating_mul(2).saturating_add(BACKUP_GRACE_MS)
    }
}

/// A broker that is not Ottla, does not respond or denies the request adds nothing.
pub async fn survey(cluster: &Cluster, brokers: &[i32]) -> Storage {
    let mut storage = Storage::default();
    for broker in brokers {
        let entries = Admin::new(cluster).report(*broker, STORAGE).await.unwrap_or_default();
        storage.add(entries.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    }
    storage
}

impl Storage {
    /// Adds the entries of one broker. Unknown ones are those of a later version.
    pub(crate) fn add<'a>(
        &mut self,
        entries: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Option<()> {
        let mut own: Option<Backups> = None;
        for (name, value) in entries {
            let mut words = value.splitn(5, ' ');
            let mut number = || words.next()?.parse::<u64>().ok();
            if let Some(topic) = name.strip_prefix("remote.") {
                let (bytes, lag_bytes, lag_ms) = (number()?, number()?, number()?);
                let sum = self.remote.entry(Str::copy_from(topic)).or_default();
                sum.bytes = sum.bytes.saturating_add(bytes);
                sum.lag_bytes = sum.lag_bytes.saturating_add(lag_bytes);
                sum.lag_ms = sum.lag_ms.max(lag_ms);
            } else if let Some(id) = name.strip_prefix("backup.") {
                let (time_ms, bytes, new_bytes) =
                    (number()?.try_into().ok()?, number()?, number()?);
                let lacks_secrets = words.next()? == "true";
                own.as_mut()?.newest.push(Backup {
                    id: id.to_owned(),
                    time_ms,
                    bytes,
                    new_bytes,
                    lacks_secrets,
                });
            } else if name == "backups" {
                let (interval_ms, age_ms, count) = (number()?, number()?, number()?);
                let (is_running, location) = (words.next()? == "true", words.next()?.to_owned());
                own = Some(Backups {
                    location,
                    interval_ms,
                    age_ms,
                    count,
                    is_running,
                    ..Backups::default()
                });
            } else if let Some(topic) = name.strip_prefix("coordinator.") {
                let (broker, partitions) = (number()?.try_into().ok()?, number()?);
                self.failed_shards.push(FailedShards {
                    broker,
                    topic: topic.to_owned(),
                    partitions,
                });
            } else if let Some(topic) = name.strip_prefix("stray.") {
                let path = value.split_once(' ')?.1.to_owned();
                self.strays.insert((number()?, topic.to_owned()), path);
            } else if name.starts_with("unenforced.") {
                let reason = value.split_once(' ')?.1.to_owned();
                self.unenforced.entry(number()?).or_default().push(reason);
            } else if name == "zookeeper.ignored" {
                self.ignores_zookeeper = number();
            } else if name == "recovery.hold" {
                self.is_held = true;
            } else if name == "tiering.error" {
                self.refusal = Some(value.to_owned());
            } else if let Some(detail) = name.strip_prefix("backups.") {
                own.as_mut()?.add(detail, value);
            } else {
                self.damage.extend(Damage::from_entry(name, value));
            }
        }
        self.merge(own?);
        Some(())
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
        best.error = best.error.or(other.error);
        best.waiting = best.waiting.or(other.waiting);
        best.drill = best.drill.into_iter().chain(other.drill).max_by_key(|it| it.time_ms);
        self.backups = Some(best);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_drill_report_is_a_failure() {
        let mut backups = Backups::default();
        backups.add("drill", "{");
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
        assert!(storage.remote["a.b"].is_behind());
        let backups = storage.backups.unwrap();
        assert_eq!(
            (&*backups.location, &*backups.newest[0].id, backups.is_behind()),
            ("file:///a b", "new", false)
        );
        assert!(backups.is_running && backups.error.is_some());
        assert_eq!(backups.failed.into_keys().collect::<Vec<_>>(), ["a.b"]);
    }
}
