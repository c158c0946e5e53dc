//! Stores a cut every few seconds, on top of the schedule's newest backup.
//!
//! A broker does so unless one with a lower ID reports that it does. Standing by needs no request
//! to the store, and two writers do no harm.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use broker_reports::{BackupSchedule, StorageReport};
use client_core::{Admin, Cluster, Placement};

use crate::create::Cutter;
use crate::status::CutStatus;
use crate::{Error, Progress, Schedule, Summary};

/// After this time without a cut, a backup is due, which tolerates more failures.
const BACKUP_AFTER_MS: i64 = 60_000;

struct Writer<'a> {
    schedule: &'a Schedule,
    cluster: &'a Cluster,
    progress: &'a Progress,
    interval: Duration,
    cutter: Option<Cutter<'a>>,
    /// The last backup that was encrypted otherwise than the schedule's, and has made another one due.
    unfit_base: Option<String>,
    /// Whether the cuts of this base have made a backup due.
    has_asked: bool,
    /// Whether the current series of failures has made a backup due.
    is_stuck: bool,
    /// How many cuts the writer ahead of this broker had stored at the last look.
    seen: u64,
}

/// Runs until it is dropped.
pub(crate) async fn run(schedule: &Schedule, shared: &Cluster, interval: Duration) {
    let (env, progress) = (shared.env(), Progress::default());
    // While commits are held, no request may wait behind the fetch of a backup.
    let cluster = Cluster::new(env, shared.config().clone());
    let mut writer = Writer {
        schedule,
        cluster: &cluster,
        progress: &progress,
        interval,
        cutter: None,
        unfit_base: None,
        has_asked: false,
        is_stuck: false,
        seen: 0,
    };
    loop {
        let began = env.now();
        if let Err(error) = Box::pin(writer.turn()).await {
            writer.note_failure(&error);
        }
        // With a fixed period, a periodic task of the brokers could meet the hold every time.
        let period = interval - interval / 1_000 * env.random().below(200) as u32;
        let rest = writer.cutter.as_ref().map_or(Duration::ZERO, |it| it.rest);
        let pause = period.saturating_sub(env.now() - began).max(rest);
        if let Some(cutter) = &mut writer.cutter {
            cutter.release_buffers(pause);
        }
        env.sleep(pause).await;
    }
}

impl Writer<'_> {
    async fn turn(&mut self) -> Result<(), Error> {
        let (schedule, cluster) = (self.schedule, self.cluster);
        let newest_ms = schedule.lock().backups.last().map(|it| it.time_ms);
        let Some(stored_ms) = newest_ms else {
            self.stand_by();
            return Ok(());
        };
        if let Some(count) = cuts_ahead(cluster, schedule.options.node_id).await? {
            schedule.is_active.fetch_or(std::mem::replace(&mut self.seen, count) != count, Relaxed);
            self.stand_by();
            return Ok(());
        }
        let now_ms = cluster.env().clock().wall_ms();
        let first = CutStatus { interval: self.interval, stored_ms, since_ms: now_ms, error: None };
        let base = {
            let mut status = schedule.lock();
            status.cuts.get_or_insert(first);
            status.backups.iter().rfind(|it| it.selection == status.selection).cloned()
        };
        let base = base.ok_or_else(|| {
            Error::Interrupted("no backup has the selection of the schedule".to_owned())
        })?;
        if self.cutter.as_ref().is_none_or(|it| it.base() != base.id) {
            Box::pin(self.open(&base, now_ms)).await?;
        }
        let Some(cutter) = &mut self.cutter else { return Ok(()) };
        if Box::pin(cutter.cut()).await? {
            schedule.is_active.store(true, Relaxed);
            schedule.lock().cuts_written += 1;
            if cutter.needs_backup() && !std::mem::replace(&mut self.has_asked, true) {
                schedule.make_due(now_ms);
            }
        }
        self.is_stuck = false;
        if let Some(cuts) = &mut schedule.lock().cuts {
            (cuts.stored_ms, cuts.since_ms) = (now_ms, now_ms);
            if cuts.error.take().is_some() {
                tracing::info!("the continuous backup to {} has caught up", schedule.store);
            }
        }
        Ok(())
    }

    /// Begins the cuts of a base, or makes a backup due if no cut may depend on it.
    async fn open(&mut self, base: &Summary, now_ms: i64) -> Result<(), Error> {
        if self.unfit_base.as_ref() != Some(&base.id) {
            let previous = &mut self.cutter;
            let next = Cutter::open(self.cluster, self.schedule, self.progress, base, previous);
            if let Some(next) = Box::pin(next).await? {
                (self.cutter, self.has_asked) = (Some(next), false);
                return Ok(());
            }
            self.unfit_base = Some(base.id.clone());
            self.schedule.make_due(now_ms);
            self.is_stuck = true;
        }
        Err(Error::Interrupted(format!(
            "backup {} is not encrypted as backup.passphrase says, so the cuts wait for the next one",
            base.id
        )))
    }

    fn stand_by(&mut self) {
        self.cutter = None;
        self.schedule.lock().cuts = None;
    }

    fn note_failure(&mut self, error: &Error) {
        let (schedule, now_ms) = (self.schedule, self.cluster.env().clock().wall_ms());
        let mut status = schedule.lock();
        status.cut_failures += 1;
        let Some(cuts) = &mut status.cuts else {
            tracing::debug!("cannot find the broker that writes the continuous backup: {error}");
            return;
        };
        if cuts.error.replace(error.to_string()).is_none() {
            tracing::warn!("the continuous backup to {} retries: {error}", schedule.store);
        }
        let is_overdue = now_ms - cuts.since_ms >= BACKUP_AFTER_MS;
        drop(status);
        match error {
            // A prune has deleted the base.
            Error::Store(error) if error.is_not_found() => schedule.wake(),
            Error::Store(_) => {}
            _ if is_overdue && !self.is_stuck => {
                self.is_stuck = true;
                schedule.make_due(now_ms);
            }
            _ => {}
        }
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        self.stand_by();
    }
}

/// Returns how many cuts a writer with a lower ID has stored, if there is one.
///
/// A broker that lacks the setting, is of an older release or keeps failing does not count.
async fn cuts_ahead(cluster: &Cluster, node_id: i32) -> Result<Option<u64>, Error> {
    let (admin, brokers) = (Admin::new(cluster), cluster.snapshot(Some(&[])).await?.broker_ids());
    for broker in Placement::lowest_id(brokers).ahead_of(node_id) {
        // No cut succeeds either while an unfenced broker does not respond.
        let report = admin.read_report::<StorageReport>(broker).await?;
        let schedule = report.and_then(|report| report.backups);
        if let Some(BackupSchedule { cuts: Some(cuts), cut_error: None, .. }) = schedule {
            return Ok(Some(cuts.count));
        }
    }
    Ok(None)
}
