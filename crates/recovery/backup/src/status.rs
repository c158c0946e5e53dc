//! The status of scheduled backups, as metrics and as a report.

use std::time::Duration;

use broker_reports::{BackupSchedule, Cuts, Entries, ListedBackup, Report as _, StorageReport};
use metrics::Text;
use metrics::table::backup as table;

use crate::Drill;
use crate::manifest::{FailedTopic, Summary};

const REPORTED_MAX: usize = 50;
/// A failed cut is routine during a failover. It is reported after this time without a good one.
const CUT_ERROR_AFTER_MS: i64 = 30_000;

/// What a broker knows of its cluster's backups.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The URL, without options.
    pub location: String,
    pub interval: Duration,
    /// Oldest first.
    pub backups: Vec<Summary>,
    /// Since when a backup has been wanted: the time of the newest one, or else of the first topic
    /// that this broker has seen. `None` while there is nothing to back up.
    pub unprotected_since_ms: Option<i64>,
    /// Whether this broker is taking one.
    pub is_running: bool,
    /// Why its last attempt failed, until it finds a backup that is new or recent enough.
    pub error: Option<String>,
    pub failures: u64,
    /// Why a backup that is due has not begun.
    pub waiting: Option<String>,
    /// The topics that the newest backup could not read.
    pub failed_topics: Vec<FailedTopic>,
    /// Which topics the schedule selects. Empty for all.
    pub selection: String,
    /// Whether the user has accepted backups that lack the secrets.
    pub is_without_secrets: bool,
    /// The number of backups of other clusters with the same cluster ID.
    pub foreign: usize,
    /// What the last prune has left of the records that no backup needs, if this broker ran it.
    pub unerased_bytes: Option<u64>,
    /// Set on the broker that writes the continuous backup.
    pub cuts: Option<CutStatus>,
    pub cuts_written: u64,
    pub cut_failures: u64,
    /// The last drill, judged at the time of the last look at the location.
    pub drill: Option<Drill>,
}

/// The state of the continuous backup.
#[derive(Clone, Debug)]
pub struct CutStatus {
    pub interval: Duration,
    /// The location has all changes before this time.
    pub stored_ms: i64,
    /// The same, or when this broker took over, if that is later.
    pub since_ms: i64,
    /// Why the last attempt failed.
    pub error: Option<String>,
}

impl Status {
    pub(crate) fn cut_error(&self, now_ms: i64) -> Option<String> {
        self.cuts.as_ref().filter(|it| now_ms - it.since_ms >= CUT_ERROR_AFTER_MS)?.error.clone()
    }

    /// The time whose changes would be lost with the cluster.
    fn lag(&self, cuts: &CutStatus, now_ms: i64) -> Duration {
        let lag = Duration::from_millis((now_ms - cuts.stored_ms).try_into().unwrap_or(0));
        lag.min(self.age(now_ms))
    }

    pub fn write_metrics(&self, text: &mut Text, now_ms: i64) {
        text.one(&table::AGE, [], self.age(now_ms).as_secs_f64());
        text.one(&table::INTERVAL, [], self.interval.as_secs_f64());
        text.one(&table::COUNT, [], self.backups.len() as u64);
        text.one(&table::SIZE, [], self.backups.last().map_or(0, |newest| newest.bytes));
        text.one(&table::FAILURES, [], self.failures);
        text.one(&table::CUTS, [], self.cuts_written);
        text.one(&table::CUT_FAILURES, [], self.cut_failures);
        if let Some(bytes) = self.unerased_bytes {
            text.one(&table::UNERASED, [], bytes);
        }
        if let Some(cuts) = &self.cuts {
            text.one(&table::LAG, [], self.lag(cuts, now_ms).as_secs_f64());
        }
        if let Some(drill) = &self.drill {
            drill.write_metrics(text, now_ms);
        }
        let mut failed = text.family(&table::TOPIC_FAILED);
        self.failed_topics.iter().for_each(|topic| failed.sample([&topic.name], 1_u64));
    }

    /// Returns the schedule's entries of the report `ottla.storage`.
    pub fn report(&self, now_ms: i64) -> Entries {
        let millis = |duration: Duration| duration.as_millis().try_into().unwrap_or(u64::MAX);
        let cuts = self.cuts.as_ref().map(|cuts| Cuts {
            interval_ms: millis(cuts.interval),
            lag_ms: millis(self.lag(cuts, now_ms)),
            stalled_ms: (now_ms - cuts.since_ms).try_into().unwrap_or(0),
            count: self.cuts_written,
        });
        let mut schedule = BackupSchedule {
            interval_ms: millis(self.interval),
            age_ms: millis(self.age(now_ms)),
            count: self.backups.len() as u64,
            is_running: self.is_running,
            location: self.location.clone(),
            error: self.error.clone(),
            waiting: self.waiting.clone(),
            selection: Some(self.selection.clone()).filter(|text| !text.is_empty()),
            foreign: self.foreign as u64,
            unerased_bytes: self.unerased_bytes,
            cuts,
            drill: self.drill.as_ref().map(|drill| serde_json::json!(drill).to_string()),
            cut_error: self.cut_error(now_ms),
            ..BackupSchedule::default()
        };
        for topic in self.failed_topics.iter().take(REPORTED_MAX) {
            schedule.failed.insert(topic.name.clone(), topic.to_string());
        }
        for backup in self.backups.iter().rev().take(REPORTED_MAX) {
            let Summary { ref id, time_ms, bytes, new_bytes, lacks_secrets, .. } = *backup;
            let id = id.clone();
            let lacks_secrets = lacks_secrets && !self.is_without_secrets;
            schedule.newest.push(ListedBackup { id, time_ms, bytes, new_bytes, lacks_secrets });
        }
        StorageReport { backups: Some(schedule), ..StorageReport::default() }.encode()
    }

    fn age(&self, now_ms: i64) -> Duration {
        let age_ms = self.unprotected_since_ms.and_then(|since| (now_ms - since).try_into().ok());
        Duration::from_millis(age_ms.unwrap_or(0))
    }
}
