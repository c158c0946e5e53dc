//! The status of scheduled backups, as metrics and as a report.

use std::time::Duration;

use metrics::Text;
use metrics::table::backup as table;

use crate::manifest::Summary;

const REPORTED_MAX: usize = 50;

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
    /// Why its last attempt failed, until there is a newer backup.
    pub error: Option<String>,
    pub failures: u64,
}

impl Status {
    pub fn write_metrics(&self, text: &mut Text, now_ms: i64) {
        text.one(&table::AGE, [], self.age(now_ms).as_secs_f64());
        text.one(&table::INTERVAL, [], self.interval.as_secs_f64());
        text.one(&table::COUNT, [], self.backups.len() as u64);
        text.one(&table::SIZE, [], self.backups.last().map_or(0, |newest| newest.bytes));
        text.one(&table::FAILURES, [], self.failures);
    }

    /// Returns the entries for the report `ottla.storage`:
    ///
    /// - `backups`: `INTERVAL_MS AGE_MS COUNT IS_RUNNING LOCATION`
    /// - `backups.error`, if the last attempt failed
    /// - `backup.ID`, for the newest backups: `TIME_MS BYTES NEW_BYTES LACKS_SECRETS`
    pub fn report(&self, now_ms: i64) -> Vec<(String, String)> {
        let Status { location, backups, is_running, .. } = self;
        let (interval, age) = (self.interval.as_millis(), self.age(now_ms).as_millis());
        let summary = format!("{interval} {age} {} {is_running} {location}", backups.len());
        let mut entries = vec![("backups".to_owned(), summary)];
        entries.extend(self.error.clone().map(|error| ("backups.error".to_owned(), error)));
        for backup in backups.iter().rev().take(REPORTED_MAX) {
            let Summary { id, time_ms, bytes, new_bytes, lacks_secrets, .. } = backup;
            let value = format!("{time_ms} {bytes} {new_bytes} {lacks_secrets}");
            entries.push((format!("backup.{id}"), value));
        }
        entries
    }

    fn age(&self, now_ms: i64) -> Duration {
        let age_ms = self.unprotected_since_ms.and_then(|since| (now_ms - since).try_into().ok());
        Duration::from_millis(age_ms.unwrap_or(0))
    }
}
