//! The periodic work on one tiered replica. It is serial, so that a partition's uploads, deletions
//! and cleanings never race with each other on one broker.

use std::ops::Range;
use std::sync::Arc;

use replica::EpochEntry;
use tier::retention::{self, Bounds, Limits, LocalPlan, Span};
use tier::{Piece, RemoteLog, RemoteSegment, SegmentState, Segments, compaction};
use tokio::sync::SemaphorePermit;

use super::detached::may_be_uploading;
use super::gaps::Verdict;
use super::trashed_records::{
    awaits_uploads, final_start, kept_start, must_roll_restored, needs_first_segment,
};
use super::{Failure, Tiering, id_of};
use crate::delete_records::delete_records;
use crate::error::AppendError;
use crate::job_holds::extended;
use crate::partition::{Partition, State};
use crate::replicas::Replicas;

/// The role and the log that a plan was made for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Term {
    pub(super) leader_epoch: i32,
    pub(super) is_leader: bool,
    generation: u64,
}

impl Term {
    pub(super) fn of(partition: &Partition, state: &State) -> Self {
        let (leader_epoch, is_leader) = (state.replica.leader_epoch(), state.replica.is_leader());
        Self { leader_epoch, is_leader, generation: partition.generation() }
    }

    /// Locks the partition if the plan still applies to it.
    pub(super) fn lock(
        self,
        partition: &Partition,
    ) -> Result<parking_lot::MutexGuard<'_, State>, Failure> {
        let state = partition.lock();
        state.log.check_online()?;
        if Self::of(partition, &state) == self && state.log.settings().tiered {
            Ok(state)
        } else {
            Err(Failure::Superseded)
        }
    }
}

/// The work of one round. All fields but the first two apply only to the leader.
#[derive(Debug, Default, PartialEq)]
struct Work {
    restored_epochs: Option<Vec<EpochEntry>>,
    local: LocalPlan,
    log_start: Option<i64>,
    /// Expired offsets that stay unless all jobs have read them.
    held: Option<Range<i64>>,
    /// Offsets that neither tier is known to have.
    gaps: Vec<Range<i64>>,
    obsolete: Vec<Arc<RemoteSegment>>,
    copy_from: Option<i64>,
    cleaning: Option<compaction::Plan>,
}

impl Work {
    /// Keeps the uploads that may still finish, and those in a gap: their end may be among the records
    /// that the metadata has lost.
    fn spare_unfinished_uploads(&mut self, removed: &Range<i64>, node_id: i32, now_ms: i64) {
        let is_spared = |segment: &RemoteSegment| {
            self.gaps.iter().any(|gap| segment.overlaps(gap))
                || may_be_uploading(segment, removed, node_id, now_ms)
        };
        self.obsolete.retain(|it| it.state != SegmentState::CopyStarted || !is_spared(it));
    }
}

impl Tiering {
    pub(super) async fn maintain(
        self: Arc<Self>,
        replicas: Arc<Replicas>,
        partition: Arc<Partition>,
    ) {
        // A short local retention would otherwise close a segment after every copy.
        let mut may_roll = true;
        loop {
            self.resume(&partition).await;
            self.inherit_producers(&partition).await;
            let round = self.round(&replicas, &partition, may_roll).await;
            let restored = Box::pin(self.upload_restored(&partition)).await;
            let detached = Box::pin(self.upload_detached(&partition)).await;
            let rewrap = Box::pin(self.rewrap(&partition)).await;
            let erased = Box::pin(self.erase(&partition)).await;
            let has_worked = [round, restored, detached, rewrap, erased].map(|result| {
                result
                    .inspect_err(|it| it.report(format_args!("tier {partition:?}")))
                    .unwrap_or(false)
            });
            if !has_worked.contains(&true) {
                return;
            }
            may_roll = false;
        }
    }

    /// Returns whether anything was done.
    async fn round(
        self: &Arc<Self>,
        replicas: &Arc<Replicas>,
        partition: &Arc<Partition>,
        may_roll: bool,
    ) -> Result<bool, Failure> {
        let id = id_of(partition);
        let expired = Arc::clone(partition);
        replicas.in_background(move |replicas| _ = replicas.delete_old_segments(&[expired])).await;
        if partition.is_incomplete() {
            return Ok(false);
        }
        if self.plan(partition, &self.metadata.segments(id), may_roll).await?.1 == Work::default() {
            return Ok(false);
        }
        let segments = self.sync(id).await?;
        let (term, mut work) = self.plan(partition, &segments, may_roll).await?;
        if let Some(epochs) = work.restored_epochs {
            return restore_epochs(partition, term, epochs).map(|()| true);
        }
        if let Some(offset) = work.log_start {
            return self.advance_log_start(partition, term, offset).await.map(|()| true);
        }
        if !work.gaps.is_empty() {
            if awaits_uploads(partition) {
                return Ok(false);
            }
            match Box::pin(self.judge_gaps(partition, std::mem::take(&mut work.gaps))).await? {
                Verdict::Deleted(offset) => {
                    return self.advance_log_start(partition, term, offset).await.map(|()| true);
                }
                Verdict::Unrecorded => return Ok(false),
                Verdict::Lost => {}
            }
        }
        if work == Work::default() || self.ownership.is_pending() {
            return Ok(false);
        }
        if let Err(failure) = self.confirm_ownership().await {
            let failed = u64::from(work.copy_from.is_some());
            self.counters.add(partition.topic(), |counts| {
                counts.copy_requests += failed;
                counts.copy_errors += failed;
            });
            return Err(failure);
        }
        Box::pin(self.carry_out(replicas, partition, term, &segments, work)).await
    }

    /// Deletes, uploads and compacts, as the owner of the store. Returns whether anything was done.
    async fn carry_out(
        self: &Arc<Self>,
        replicas: &Arc<Replicas>,
        partition: &Arc<Partition>,
        term: Term,
        segments: &Arc<Segments>,
        mut work: Work,
    ) -> Result<bool, Failure> {
        let id = id_of(partition);
        self.keep_what_the_store_lacks(partition, term, segments, &mut work).await?;
        let (local, now_ms) = (Arc::clone(partition), self.now_ms());
        let remote = Arc::clone(segments);
        let retain = move || retain_locally(&local, term, &remote, work.local, now_ms);
        let mut has_worked = self.env.blocking(retain).await?;
        if !work.obsolete.is_empty() {
            let expired_offset = self.expired_offset(partition);
            self.track(partition, |it| it.expired_offset = expired_offset);
            match self.delete(id, work.obsolete, Some(final_start(partition, segments))).await {
                Ok(has_deleted) => has_worked |= has_deleted,
                // Each attempt to copy would add a segment that cannot be deleted.
                Err(failure) if failure.is_transient() => return Err(failure),
                Err(failure) => {
                    failure.report(format_args!("delete remote segments of {partition:?}"))
                }
            }
        }
        if let Some(offset) = work.copy_from {
            let Some(_permit) = self.transfer_permit().await else { return Ok(has_worked) };
            has_worked |= self.copy(partition, term, offset).await?;
        }
        if let Some(plan) = work.cleaning
            && !(replicas.is_compaction_held() || self.ownership.is_disputed())
            && let Ok(_permit) = self.cleanings.try_acquire()
        {
            self.clean(partition, term, &plan).await?;
            has_worked = true;
        }
        Ok(has_worked)
    }

    /// Limits local retention to the segments whose objects are in the store. A leader that still
    /// has all records of a lost copy deletes it, and so uploads them again.
    async fn keep_what_the_store_lacks(
        &self,
        partition: &Partition,
        term: Term,
        segments: &Arc<Segments>,
        work: &mut Work,
    ) -> Result<(), Failure> {
        let Some(end) = work.local.delete_below else { return Ok(()) };
        let (log, start) =
            (self.remote_log_of(partition, segments), partition.local_log_start_offset());
        let pieces: Vec<&Piece> = log.pieces_in(start..end).collect();
        for Piece { offsets, segment } in pieces {
            let failure = match self.bucket.check_present(segment).await {
                Ok(()) => continue,
                Err(failure) if failure.is_missing() => failure,
                Err(failure) => return Err(failure),
            };
            // The leader may have replaced the segment since the plan, as its compaction does.
            let current = self.sync(id_of(partition)).await?;
            if !current.get(segment.id).is_some_and(|it| it.state == SegmentState::CopyFinished) {
                return Err(Failure::Superseded);
            }
            failure.report(format_args!("delete the local segments of {partition:?}"));
            work.local = LocalPlan { delete_below: Some(offsets.start), roll: false };
            let copies = term.is_leader && partition.settings().tiered.is_some_and(|it| it.copies);
            if copies && segment.cleaned.is_none() && segment.start_offset >= start {
                work.obsolete.push(Arc::clone(segment));
                work.cleaning = None;
            }
            break;
        }
        Ok(())
    }

    /// Like DeleteRecords, so that the new start is on the disk before a client sees it.
    async fn advance_log_start(
        &self,
        partition: &Arc<Partition>,
        term: Term,
        offset: i64,
    ) -> Result<(), Failure> {
        drop(term.lock(partition)?);
        match delete_records(&self.env, vec![(Arc::clone(partition), offset)]).await.pop() {
            Some(Ok(_)) => tracing::info!("the log start offset of {partition:?} is now {offset}"),
            Some(Err(AppendError::Log(error))) => return Err(error.into()),
            _ => return Err(Failure::Superseded),
        }
        Ok(())
    }

    /// Waits at most one interval for a permit, so that a hung store cannot stop retention.
    pub(super) async fn transfer_permit(&self) -> Option<SemaphorePermit<'_>> {
        tokio::select! {
            biased;
            permit = self.transfers.acquire() => permit.ok(),
            () = self.env.sleep(self.task_interval()) => None,
        }
    }

    async fn plan(
        self: &Arc<Self>,
        partition: &Arc<Partition>,
        segments: &Arc<Segments>,
        may_roll: bool,
    ) -> Result<(Term, Work), Failure> {
        let tiering = Arc::clone(self);
        let planned = Arc::clone(partition);
        let segments = Arc::clone(segments);
        let plan = move || {
            let partition = planned;
            let term = Term::of(&partition, &partition.lock());
            let log = tiering.remote_log_of(&partition, &segments);
            let now_ms = partition.context.expiry_ms();
            let mut work = decide(&partition, tiering.node_id, term, &segments, &log, now_ms)?;
            work.local.roll &= may_roll;
            if work.gaps.is_empty() {
                tiering.track(&partition, |it| it.gaps = None);
            }
            tiering.note_copy_lag(&partition, &log)?;
            Ok::<_, Failure>((term, work))
        };
        let (term, mut work) = self.env.blocking(plan).await?;
        if let Some(held) = work.held.take() {
            let read_until = partition.first_unread_by_jobs(held.clone()).await;
            if read_until > held.start {
                work.log_start = Some(read_until);
            }
        }
        Ok((term, work))
    }

    fn note_copy_lag(&self, partition: &Partition, log: &RemoteLog) -> Result<(), Failure> {
        let offset = log.first_uncopied(partition.local_log_start_offset());
        let since_ms = partition.view.with_reader(|reader| {
            (reader.closed_above(offset).0 > 0).then(|| reader.modified_ms_at(offset)).transpose()
        })?;
        let lag = partition.settings().tiered.map(|tiered| tiered.copy_lag);
        let Some(lag) = lag.filter(|lag| lag.ms != 0 && lag.bytes != 0) else {
            let mut partitions = self.partitions.lock();
            partitions.entry(id_of(partition)).or_default().uncopied_since_ms = since_ms;
            return Ok(());
        };
        // A configured delay is not lag, so the wait starts when the copy is first found due.
        let now_ms = self.now_ms();
        let local = partition.view.with_reader(|reader| reader.local_segments(now_ms))?;
        let spans = spans(&local, |segment| segment.timestamp_ms);
        let uncopied = &spans[spans.partition_point(|span| span.end_offset <= offset)..];
        let is_due = since_ms.is_some() && retention::is_copy_due(uncopied, lag, now_ms);
        let mut partitions = self.partitions.lock();
        let known = &mut partitions.entry(id_of(partition)).or_default().uncopied_since_ms;
        *known = is_due.then(|| known.unwrap_or(now_ms));
        Ok(())
    }
}

fn spans(local: &[log::LocalSegment], timestamp: fn(&log::LocalSegment) -> i64) -> Vec<Span> {
    let span = |it: &log::LocalSegment| Span {
        end_offset: it.end_offset,
        size: it.size.into(),
        timestamp_ms: timestamp(it),
    };
    local.iter().map(span).collect()
}

/// Plans the work of one round. Reads timestamps from disk.
///
/// Local segments below the log start are left to ordinary retention, which checkpoints it first.
fn decide(
    partition: &Partition,
    node_id: i32,
    term: Term,
    segments: &Segments,
    log: &RemoteLog,
    now_ms: i64,
) -> Result<Work, Failure> {
    let settings = partition.settings();
    let (tiered, cleanup) = (settings.tiered.ok_or(Failure::Superseded)?, settings.cleanup);
    let (log_start, local_start) =
        (partition.log_start_offset(), partition.local_log_start_offset());
    let (high_watermark, stable) = (partition.high_watermark(), partition.uploadable_end());
    let mut work = Work::default();
    if log_start < local_start {
        work.restored_epochs = tier::restore_epochs(segments, log.history(), log_start);
    }
    let local = partition.view.with_reader(|reader| reader.local_segments(now_ms))?;
    let deletable_end =
        log.deletable_end(local_start, partition.log_end_offset()).min(high_watermark);
    let outdated_end = compaction::first_dirty_offset(log, log_start);
    let local_spans = spans(&local, |segment| segment.local_timestamp_ms);
    work.local = retention::local(&local_spans, deletable_end, outdated_end, tiered.local, now_ms);
    if local.len() > 1 && local[0].end_offset <= log_start {
        work.local = LocalPlan::default();
    }
    work.local.roll = tiered.copies && (work.local.roll || must_roll_restored(partition, term));
    if !term.is_leader {
        return Ok(work);
    }
    let keeping = partition.keeping(&cleanup);
    let cleanup = keeping.in_effect(cleanup, &partition.dir());
    let limits = if cleanup.delete {
        Limits { bytes: cleanup.retention_bytes, ms: cleanup.retention_ms }
    } else {
        Limits::NONE
    };
    let bounds = Bounds { log_start, local_start, high_watermark };
    let ages = spans(&local, |segment| segment.timestamp_ms.max(segment.arrived_ms));
    let first_unexpired = |limits| retention::log_start(log, &ages, bounds, limits, now_ms);
    let end = partition.hold_retention_for_table(first_unexpired(limits), Some(log));
    let overdue =
        first_unexpired(Limits { bytes: extended(limits.bytes), ms: extended(limits.ms) });
    // A log that has lost its checkpoint starts at the segments that the trash keeps.
    let deleted = partition.deleted_offset(log.history()).min(high_watermark);
    let held = partition.holdable_for_jobs(overdue.max(deleted)..end, Some(log));
    work.log_start = Some(held.start.max(deleted)).filter(|start| *start > log_start);
    work.held = Some(held).filter(|held| !held.is_empty());
    work.gaps = log.gaps(log_start..local_start);
    let removed = kept_start(&keeping, segments, log_start, now_ms)..log_start;
    work.obsolete = log.obsolete(segments, removed.start);
    work.spare_unfinished_uploads(&removed, node_id, partition.context.wall_ms());
    if !tiered.copies {
        return Ok(work);
    }
    let uncopied = log.first_uncopied(local_start);
    let spans = spans(&local, |segment| segment.timestamp_ms);
    let next = spans[..spans.len() - 1].iter().position(|segment| segment.end_offset > uncopied);
    let is_due = |at: &usize| {
        spans[*at].end_offset <= stable
            && retention::is_copy_due(&spans[*at..], tiered.copy_lag, now_ms)
    };
    work.copy_from = next.filter(is_due).map(|_| uncopied);
    // A new replica cannot serve restored records before their upload, so that comes first.
    let is_uploading_restored = work.copy_from.is_some() && awaits_uploads(partition);
    if cleanup.compact && !is_uploading_restored {
        work.cleaning = plan_cleaning(partition, log, &cleanup, log_start, now_ms);
    }
    Ok(work)
}

fn plan_cleaning(
    partition: &Partition,
    log: &RemoteLog,
    cleanup: &log::CleanupSettings,
    log_start: i64,
    now_ms: i64,
) -> Option<compaction::Plan> {
    let end = partition.hold_compaction_for_table(partition.end_below_cut(), Some(log));
    let rules = compaction::Rules {
        min_cleanable_dirty_ratio: cleanup.min_cleanable_dirty_ratio,
        min_compaction_lag_ms: cleanup.min_compaction_lag_ms,
        max_compaction_lag_ms: cleanup.max_compaction_lag_ms,
    };
    compaction::plan(log, log_start, end, rules, now_ms)
}

fn restore_epochs(
    partition: &Partition,
    term: Term,
    epochs: Vec<EpochEntry>,
) -> Result<(), Failure> {
    let mut state = term.lock(partition)?;
    if state.log.leader_epochs().latest().map(|it| it.epoch) != epochs.last().map(|it| it.epoch) {
        return Err(Failure::Superseded);
    }
    tracing::info!("restored the leader epochs of {partition:?} from its remote segments");
    state.log.restore_leader_epochs(epochs);
    flush_rolled(partition, state);
    Ok(())
}

fn flush_rolled(partition: &Partition, mut state: parking_lot::MutexGuard<'_, State>) {
    state.flushing.want_rolled();
    let wanted = state.next_flush(partition.context.wall_ms());
    partition.on_log_bounds(state, wanted);
}

/// Applies local retention. Returns whether the log changed. Blocks on disk I/O.
fn retain_locally(
    partition: &Partition,
    term: Term,
    segments: &Segments,
    plan: LocalPlan,
    now_ms: i64,
) -> Result<bool, Failure> {
    if plan == LocalPlan::default() {
        return Ok(false);
    }
    let mut count = 0;
    loop {
        let first_end = term.lock(partition)?.log.first_segment_end_offset();
        let Some(end_offset) = first_end.filter(|end| Some(*end) <= plan.delete_below) else {
            break;
        };
        partition.view.with_reader(log::LogReader::prepare_local_deletion)?;
        let final_start = final_start(partition, segments);
        if partition.trash_start_offset().is_some()
            && needs_first_segment(&term.lock(partition)?.log, segments, final_start)
        {
            let job = term.lock(partition)?.log.trash_job(0, end_offset, now_ms);
            partition.keep_in_trash(job);
        }
        if !term.lock(partition)?.log.delete_local_segment(end_offset, now_ms)? {
            break;
        }
        count += 1;
    }
    let mut state = term.lock(partition)?;
    if plan.roll {
        state.log.roll(now_ms)?;
    }
    if count > 0 {
        let start = state.log.local_log_start_offset();
        tracing::info!(
            "deleted {count} local segments of {partition:?} that are in remote storage; the local \
             log start offset is now {start}"
        );
    }
    flush_rolled(partition, state);
    Ok(count > 0 || plan.roll)
}
