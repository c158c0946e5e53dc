//! Reports tiered storage and scheduled backups to consoles via DescribeConfigs, like `traffic`.

use std::time::Duration;

use wire::Str;

use crate::authorization::VisibleName;
use crate::state::Broker;

/// The config key to request. The response has these entries:
///
/// - [`STORAGE`]: Ottla's version.
/// - `remote.NAME`, for each tiered topic with partitions led here: `BYTES LAG_BYTES LAG_MS`.
/// - `tiering.error`, while this broker rejects its remote store.
/// - With scheduled backups, `backups`: `INTERVAL_MS AGE_MS COUNT IS_RUNNING LOCATION`;
///   `backups.error`; and `backup.ID` for the newest: `TIME_MS BYTES NEW_BYTES LACKS_SECRETS`.
pub(crate) const STORAGE: &str = "ottla.storage";

const BACKUPS_MAX: usize = 50;

/// The status of the backup scheduler that runs alongside a broker.
#[derive(Clone, Debug, Default)]
pub struct BackupFigures {
    pub location: String,
    pub interval: Duration,
    /// The age of the newest backup; without one, the time since there was data to back up.
    pub age: Duration,
    /// Oldest first.
    pub backups: Vec<BackupFigure>,
    pub is_running: bool,
    pub error: Option<String>,
    pub failures: u64,
}

#[derive(Clone, Debug)]
pub struct BackupFigure {
    pub id: String,
    pub time_ms: i64,
    pub bytes: u64,
    pub new_bytes: u64,
    pub lacks_secrets: bool,
}

pub type BackupReport = Box<dyn Fn() -> BackupFigures + Send + Sync>;

impl Broker {
    /// Installs the source of backup status. Only the first call takes effect.
    pub fn report_backups(&self, report: BackupReport) {
        _ = self.backups.set(report);
    }

    /// `None` without scheduled backups.
    pub fn backups(&self) -> Option<BackupFigures> {
        self.backups.get().map(|report| report())
    }
}

/// Returns the entries, with only the visible topics.
pub(crate) fn report(broker: &Broker, visible: VisibleName<'_>) -> Vec<(String, String)> {
    let mut entries = vec![(STORAGE.to_owned(), env!("CARGO_PKG_VERSION").to_owned())];
    let mut remote = std::collections::BTreeMap::<Str, [u64; 3]>::new();
    for partition in broker.replicas.online() {
        if let Some(it) = partition.remote_figures().filter(|_| partition.is_leader()) {
            let sum = remote.entry(partition.topic().clone()).or_default();
            *sum = [sum[0] + it.size, sum[1] + it.copy_lag_bytes, sum[2].max(it.copy_lag_ms)];
        }
    }
    for (topic, [bytes, lag_bytes, lag_ms]) in remote {
        let Some(topic) = visible(&topic) else { continue };
        entries.push((format!("remote.{topic}"), format!("{bytes} {lag_bytes} {lag_ms}")));
    }
    let refusal = broker.replicas.tiering().and_then(|tiering| tiering.refusal());
    entries.extend(refusal.map(|refusal| ("tiering.error".to_owned(), refusal)));
    if let Some(figures) = broker.backups() {
        let BackupFigures { location, interval, age, backups, is_running, error, .. } = figures;
        let (interval, age, count) = (interval.as_millis(), age.as_millis(), backups.len());
        let summary = format!("{interval} {age} {count} {is_running} {location}");
        entries.push(("backups".to_owned(), summary));
        entries.extend(error.map(|error| ("backups.error".to_owned(), error)));
        for backup in backups.into_iter().rev().take(BACKUPS_MAX) {
            let BackupFigure { id, time_ms, bytes, new_bytes, lacks_secrets } = backup;
            entries.push((
                format!("backup.{id}"),
                format!("{time_ms} {bytes} {new_bytes} {lacks_secrets}"),
            ));
        }
    }
    entries
}
