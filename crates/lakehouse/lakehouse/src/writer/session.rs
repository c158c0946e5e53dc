//! The loop of a writer from its start to its next failure: when to read, commit and maintain.

use std::time::Duration;

use checkpoint::Verdict;
use client_core::{BoxFuture, Consumer};
use env::Instant;

use super::batch::Batch;
use super::{Job, LAG_INTERVAL, Rebuild, Retained, replay, start};
use crate::error::Error;
use crate::log::{Continuity, Gaps, STALL_TIMEOUT, stalled};
use crate::maintenance::Maintenance;
use crate::progress::is_unlinked;
use crate::status::State;

/// The longest wait for records. An idle table then looks whether it has to free memory.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// A table is not worth a fetch for each produce request.
const FETCH_BYTES_MIN: i32 = 64 << 10;
/// How long the first record after a pause waits for others.
const LINGER: Duration = Duration::from_secs(1);
/// Well below the age at which files are no longer committed.
const INTERVAL_MAX: Duration = Duration::from_secs(12 * 3600);
/// How often an idle table is loaded and maintained.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// A table that is behind reads this many times as long as its last commit took, up to
/// [`IDLE_INTERVAL`]. Otherwise slow commits would leave time only for tiny files.
const READ_FACTOR: u32 = 4;
/// Maintenance starts steps, and waits for a compaction, for this long.
const MAINTENANCE_TURN: Duration = Duration::from_secs(10);

pub(super) struct Session<'a> {
    job: &'a Job,
    batch: Batch<'a>,
    consumer: Consumer,
    /// The log's end offsets when they were last measured.
    ends: Vec<i64>,
    measured: Instant,
    gaps: Gaps,
    /// Earlier end offsets that are not reached yet, with their wall time.
    goal: Option<(i64, Vec<i64>)>,
    /// Until the first goal is reached, which is committed at once.
    is_catching_up: bool,
    /// While there are records to read, time alone causes no commit before this.
    read_until: Instant,
    /// The time spent in polls that returned none of the records that exist.
    starved: Duration,
    /// Of the table and of its errors table.
    maintenance: [Maintenance; 2],
    maintenance_due: Instant,
    /// The commit after which maintenance last ran.
    maintained: Option<Instant>,
}

impl<'a> Session<'a> {
    /// Ends only for the staged table of a rebuild, when it has caught up. Returns whether it exists.
    pub(super) fn run(
        job: &'a Job,
        retained: &'a mut Retained,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let started_ms = job.now_ms();
            let (mut batch, continuity) = Box::pin(start::start(job, retained)).await?;
            batch.follow_table()?;
            Box::pin(batch.declare(&continuity.ends)).await?;
            batch.commit_group().await;
            let gaps = Gaps::find(job.log(), &batch.progress.positions, &continuity.ends).await;
            let mut session = Session::new(job, batch, continuity, gaps, started_ms);
            loop {
                job.status.lock().step_time = Duration::ZERO;
                session.commit_if_due().await?;
                let batch = &mut session.batch;
                if !session.is_catching_up {
                    if matches!(batch.retained.rebuild, Rebuild::Writing(_)) {
                        return Ok(batch.target.is_some());
                    }
                    if batch.retained.request.replay {
                        let result = Box::pin(replay::run(job, batch)).await?;
                        job.status.lock().replay = Some(result);
                        batch.retained.request.replay = false;
                    }
                }
                session.read().await?;
            }
        })
    }

    fn new(
        job: &'a Job,
        mut batch: Batch<'a>,
        continuity: Continuity,
        gaps: Gaps,
        started_ms: i64,
    ) -> Self {
        let Continuity { verdicts, ends, .. } = continuity;
        let mut offsets = Vec::new();
        for (at, position) in batch.progress.positions.iter_mut().enumerate() {
            let mut offset = position.next;
            if let Some(last) = position.last.filter(|_| verdicts[at] == Verdict::Confirmed) {
                // A restored log may have records where the original had markers. In an idle
                // partition, the last record gives the consumer an epoch to detect truncation with.
                offset = last.offset + i64::from(position.next < ends[at]);
                position.next = position.next.min(ends[at]);
            }
            offsets.push((at as i32, offset));
        }
        batch.changes_start.clone_from(&batch.progress.positions);
        let (now, mut status) = (job.shared.env.now(), job.status.lock());
        // A failure counts as over only with the next commit, if there is anything to commit.
        if !matches!(status.state, State::Retrying(_)) || batch.progress.lag(&ends) == 0 {
            status.state = State::Running;
        }
        status.lag = Some(gaps.lag(&batch.progress.positions, &ends));
        Session {
            job,
            batch,
            consumer: job.log().consumer(offsets, FETCH_BYTES_MIN),
            goal: Some((started_ms, ends.clone())),
            ends,
            measured: now,
            gaps,
            is_catching_up: true,
            read_until: now,
            starved: Duration::ZERO,
            maintenance: Default::default(),
            maintenance_due: now + job.between_turns(IDLE_INTERVAL),
            maintained: None,
        }
    }

    fn interval(&self) -> Duration {
        Duration::from_millis(self.job.settings.config.commit_interval_ms.unsigned_abs())
            .min(INTERVAL_MAX)
    }

    fn commit_due(&self) -> Option<Instant> {
        let earliest = self.batch.began?.0 + LINGER;
        let mut due =
            self.batch.last_commit.map_or(earliest, |last| earliest.max(last + self.interval()));
        // Commits that memory or a schema change forces leave no empty batch for maintenance.
        if self.maintained != self.batch.last_commit {
            due = due.min(self.maintenance_due);
        }
        Some(if self.batch.progress.lag(&self.ends) > 0 { due.max(self.read_until) } else { due })
    }

    async fn read(&mut self) -> Result<(), Error> {
        let (env, log) = (&self.job.shared.env, self.job.log());
        let began = env.now();
        let timeout = self.commit_due().map_or(POLL_TIMEOUT, |due| (due - began).min(POLL_TIMEOUT));
        let polled = match log.poll(&mut self.consumer, timeout).await {
            Ok(polled) if polled.is_empty() && self.starved >= STALL_TIMEOUT => Err(stalled()),
            polled => polled,
        };
        let polled = match polled {
            Ok(polled) => polled,
            Err(error) => {
                // Retention may have deleted what was read, so the batch is its only copy.
                if log
                    .starts()
                    .await?
                    .iter()
                    .zip(&self.batch.committed.positions)
                    .any(|(start, it)| it.next < *start)
                {
                    self.batch.commit().await?;
                }
                return Err(error);
            }
        };
        let is_starved = polled.is_empty() && self.goal.is_some();
        self.starved = if is_starved { self.starved + (env.now() - began) } else { Duration::ZERO };
        self.batch.preview(&polled);
        for fetched in polled {
            let end = &mut self.ends[fetched.partition.1 as usize];
            *end = self.consumer.end_offset(&fetched.partition).unwrap_or(*end);
            self.batch.add(&fetched).await?;
        }
        if env.now() >= self.measured + LAG_INTERVAL {
            let now_ms = self.job.now_ms();
            match log.ends().await {
                Ok(ends) => self.ends = ends,
                Err(error) => return self.batch.commit().await.and(Err(error)),
            }
            self.goal.get_or_insert_with(|| (now_ms, self.ends.clone()));
            self.measured = env.now();
        }
        self.batch.free_memory().await
    }

    async fn commit_if_due(&mut self) -> Result<(), Error> {
        let now = self.job.shared.env.now();
        let mut is_due = self.commit_due().is_some_and(|due| due <= now);
        if let Some((reached_ms, _)) =
            self.goal.take_if(|(_, ends)| self.batch.progress.lag(ends) == 0)
        {
            self.batch.progress.complete_ms = reached_ms;
            is_due |= std::mem::take(&mut self.is_catching_up);
        }
        if is_due {
            self.batch.commit().await?;
        }
        let commit_time = self.job.shared.env.now() - now;
        self.job.status.lock().lag =
            Some(self.gaps.lag(&self.batch.committed.positions, &self.ends));
        if self.batch.began.is_some() {
            return Ok(());
        }
        if self.maintained == self.batch.last_commit {
            if now < self.maintenance_due {
                return Ok(());
            }
            // Notices a rollback or a takeover, and keeps the group's offsets from expiring.
            if let Some(target) = &mut self.batch.target {
                target.table.refresh().await?;
                // This writer has seen the snapshots that have expired, and the next one cannot.
                if is_unlinked(&target.table.metadata) {
                    Box::pin(target.commit_offsets(&self.batch.committed)).await?;
                }
            } else {
                Box::pin(self.batch.declare(&self.ends)).await?;
            }
            self.batch.commit_group().await;
        }
        let has_more = Box::pin(self.maintain()).await;
        // A backlog of maintenance leaves half of the time to the records.
        let ended = self.job.shared.env.now();
        self.maintenance_due =
            ended + if has_more { ended - now } else { self.job.between_turns(IDLE_INTERVAL) };
        self.read_until = ended + (commit_time * READ_FACTOR).max(ended - now).min(IDLE_INTERVAL);
        self.maintained = self.batch.last_commit;
        self.batch.follow_table()
    }

    /// Returns whether there is more to do. A failure does not hold up the records.
    async fn maintain(&mut self) -> bool {
        let (job, shared, mut has_more) = (self.job, &self.job.shared, false);
        let (mut overdue, mut sizes) = (None, Vec::new());
        let warn = |warning: &str| job.report(warning);
        let [turn, of_errors] =
            job.turns(shared.env.now() + MAINTENANCE_TURN.min(self.interval()), &warn);
        let tables = [
            self.batch.target.as_mut().map(|it| (&mut it.table, &turn)),
            self.batch.errors.as_mut().map(|it| (&mut it.table, &of_errors)),
        ];
        for (table, maintenance) in tables.into_iter().zip(&mut self.maintenance) {
            let Some((table, turn)) = table else { continue };
            has_more |= loop {
                match maintenance.step(table, turn).await {
                    Ok(true) if shared.env.now() < turn.deadline => {}
                    Ok(has_more) => break has_more,
                    Err(Error::Conflict(_)) => break false,
                    Err(error) => {
                        self.job.report(&format!("maintenance failed: {error}"));
                        break false;
                    }
                }
            };
            if let Some(reason) = maintenance.overdue(table, turn) {
                overdue = Some(format!("erasure is overdue in {}: {reason}", table.name));
            }
            sizes.push(maintenance.stored_bytes());
        }
        let mut status = job.status.lock();
        status.stored_bytes = sizes.into_iter().sum();
        // Until the swap, the readers have the old table.
        if !status.is_rebuilding {
            status.erasure_overdue = overdue;
            status.may_hide_fractions = self.maintenance[0].may_hide_fractions();
            status.unapplied_columns = self.batch.unapplied_columns();
        }
        has_more
    }
}
