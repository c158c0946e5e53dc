//! Keeps a sink's checkpoints, and checks that its partitions continue from them.
//!
//! - A checkpoint is the metadata of a committed offset, and makes retention wait for that offset. So a
//!   task commits one as soon as it knows where it starts.
//! - If the consumer finds its position below the log start, the task fails, and does so again at each
//!   start, until somebody moves the offset.
//! - Only a new leader can lack records that were read. So when a record has another leader epoch than
//!   the last one, the task looks for that last one in the log.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use checkpoint::{Checkpoint, Log, Position, Verdict};
use client_core::{Admin, ConsumedRecord, OffsetReset};
use connector::{Error, OffsetUse, SinkTask, TopicPartition};
use env::Instant;
use system_topics::origin::Gaps;
use wire::Uuid;

use super::Replacement;
use super::last_record::LastRecord;
use crate::task::BACKOFF;
use crate::task::leased::Halt;
use crate::task::sink::{SinkRun, by_name};

/// The pause after a first checkpoint could not be committed.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// A partition by the consumer's name for it.
type Named = client_core::TopicPartition;

/// Of the partitions that a sink has opened.
#[derive(Default)]
pub(in crate::task) struct Positions {
    all: BTreeMap<Named, Progress>,
    /// The partitions that may lack a checkpoint, with the offset at which the task began.
    unpinned: BTreeMap<Named, Option<i64>>,
    pin_due: Option<Instant>,
    /// The consumer's jumps from positions that their partitions did not have, until they are handled.
    jumps: BTreeMap<Named, Range<i64>>,
}

struct Progress {
    last: LastRecord,
    /// The leader epoch of a record whose log is known to have `last`.
    verified_epoch: i32,
}

fn id_of(partition: &TopicPartition) -> Uuid {
    partition.topic_id.map_or(Uuid::ZERO, |id| Uuid(id.0))
}

fn is_in(record: &ConsumedRecord, at: &Named) -> bool {
    record.partition == at.1 && record.topic == at.0
}

/// A poll returns the records of a partition together.
fn runs(records: &[ConsumedRecord]) -> impl Iterator<Item = &[ConsumedRecord]> {
    records.chunk_by(|one, next| one.partition == next.partition && one.topic == next.topic)
}

impl Positions {
    pub(in crate::task) fn open(&mut self, at: Named) {
        self.unpinned.insert(at, None);
    }

    pub(in crate::task) fn close(&mut self, at: &Named) {
        self.all.remove(at);
        self.unpinned.remove(at);
        self.jumps.remove(at);
    }

    /// Takes the records that the sink is about to get.
    pub(in crate::task) fn note(&mut self, records: &[ConsumedRecord]) {
        for record in runs(records).filter_map(<[_]>::last) {
            self.set_last((record.topic.clone(), record.partition), LastRecord::of(record));
        }
    }

    fn set_last(&mut self, at: Named, last: LastRecord) {
        self.all.insert(at, Progress { last, verified_epoch: last.leader_epoch });
    }

    /// Whether the consumer has passed records that the sink never got.
    pub(in crate::task) fn has_jumped(&self, at: &Named) -> bool {
        self.jumps.contains_key(at)
    }

    /// The checkpoint of a sink that has made `safe` safe, and has got everything before `put`.
    pub(in crate::task) fn checkpoint(
        &self,
        partition: &TopicPartition,
        safe: i64,
        put: i64,
    ) -> Checkpoint {
        let mut checkpoint = Checkpoint::at(id_of(partition), safe);
        let last = self.all.get(&by_name(partition)).map(|it| it.last);
        if let Some(last) = last.filter(|it| it.fingerprint.offset < safe) {
            // Only markers follow the last record. Once they expire, they would look like lost records.
            checkpoint.position = Position { next: safe.max(put), last: Some(last.fingerprint) };
            checkpoint.leader_epoch = last.leader_epoch;
        }
        checkpoint
    }
}

impl SinkRun<'_> {
    pub(in crate::task) fn take_jumps(&mut self) {
        for at in self.opened.keys() {
            let Some(jump) = self.consumer.take_jump(at) else { continue };
            self.positions.jumps.entry(at.clone()).or_insert_with(|| jump.clone()).end = jump.end;
        }
    }

    /// Follows each poll. Removes the records that do not continue what the sink has read.
    pub(in crate::task) async fn check_positions(
        &mut self,
        task: &mut dyn SinkTask,
        records: &mut Vec<ConsumedRecord>,
    ) -> Result<(), Halt> {
        self.take_jumps();
        if !self.positions.unpinned.is_empty() {
            Box::pin(self.pin_starts(records)).await;
        }
        let mut suspects = Vec::new();
        for first in runs(records).filter_map(<[_]>::first) {
            let at = (first.topic.clone(), first.partition);
            let progress = self.positions.all.get(&at);
            if progress.is_some_and(|it| it.verified_epoch != first.leader_epoch) {
                suspects.push((at, first.leader_epoch));
            }
        }
        if suspects.is_empty() && self.positions.jumps.is_empty() {
            return Ok(());
        }
        Box::pin(self.examine(task, records, suspects)).await
    }

    async fn examine(
        &mut self,
        task: &mut dyn SinkTask,
        records: &mut Vec<ConsumedRecord>,
        mut suspects: Vec<(Named, i32)>,
    ) -> Result<(), Halt> {
        for (at, jump) in self.positions.jumps.clone() {
            if jump.end > jump.start {
                if let Err(error) = self.check_gap(task, &at, jump.clone()).await? {
                    // The consumer finds the gap again.
                    self.retry_later(records, &error).await;
                    self.consumer.seek(&at, jump.start);
                }
            } else if self.positions.all.contains_key(&at) {
                suspects.push((at.clone(), -1));
            } else if task.offset_use(&at.0) == OffsetUse::Identity {
                self.inputs.note_reuse(&at.0, Replacement::Truncated.event());
                self.context.try_to_save_record(false).await;
                self.inputs.check_reuse(task, &at.0)?;
            }
            self.positions.jumps.remove(&at);
        }
        for (at, leader_epoch) in suspects {
            match self.check_last_record(task, &at, leader_epoch).await {
                Ok(true) => {}
                Ok(false) => {
                    self.inputs.check_reuse(task, &at.0)?;
                    records.retain(|it| !is_in(it, &at));
                }
                Err(error) if error.may_pass() => {
                    self.retry_later(records, &error).await;
                    break;
                }
                Err(error) => {
                    tracing::warn!("task {}: cannot check its position: {error}", self.context.id);
                }
            }
        }
        Ok(())
    }

    async fn retry_later(&mut self, records: &mut Vec<ConsumedRecord>, error: &client_core::Error) {
        self.rewind(&std::mem::take(records));
        let reason = format!("cannot check the sink's position: {error}");
        let mut backoff = BACKOFF;
        self.context.wait(&reason, &mut self.commands, &mut backoff).await;
    }

    /// Loads the checkpoints of new partitions, and commits one where there is none.
    async fn pin_starts(&mut self, records: &[ConsumedRecord]) {
        let mut starts = BTreeMap::new();
        for (at, start) in &mut self.positions.unpinned {
            *start = start
                .or_else(|| self.positions.jumps.get(at).map(|jump| jump.start))
                .or_else(|| records.iter().find(|it| is_in(it, at)).map(|it| it.offset))
                .or_else(|| self.consumer.position(at));
            starts.extend(start.map(|offset| (at.clone(), offset)));
        }
        if starts.is_empty() || self.positions.pin_due > Some(self.context.env.now()) {
            return;
        }
        match self.commit_starts(&starts).await {
            Ok(()) => self.positions.unpinned.retain(|at, _| !starts.contains_key(at)),
            Err(error) => {
                tracing::warn!("task {}: cannot commit its start: {error}", self.context.id);
                self.positions.pin_due = Some(self.context.env.now() + RETRY_PAUSE);
            }
        }
    }

    async fn commit_starts(&mut self, starts: &BTreeMap<Named, i64>) -> Result<(), Error> {
        let retry = |error: client_core::Error| Error::Retry(error.to_string());
        let partitions = Vec::from_iter(starts.keys().cloned());
        let offsets = self.consumer.committed(&partitions).await.map_err(retry)?;
        let mut missing = BTreeMap::new();
        for (at, start) in starts {
            let Some(partition) = self.opened.get(at) else { continue };
            let id = id_of(partition);
            let Some(committed) = offsets.get(at) else {
                // A copy's topics are compacted, and a table without an offset is read from its start.
                if !self.inputs.is_copy {
                    let checkpoint = Checkpoint { is_start: true, ..Checkpoint::at(id, *start) };
                    missing.insert(partition.clone(), checkpoint);
                }
                continue;
            };
            match Checkpoint::parse(&committed.metadata, committed.offset) {
                Some(Checkpoint { topic_id, position, leader_epoch, .. }) => {
                    let is_new = topic_id == id && !self.positions.all.contains_key(at);
                    if let Some(fingerprint) = position.last.filter(|_| is_new) {
                        self.positions
                            .set_last(at.clone(), LastRecord { fingerprint, leader_epoch });
                    }
                }
                None => _ = missing.insert(partition.clone(), Checkpoint::at(id, committed.offset)),
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        // As at every commit, the record goes first.
        self.context.save_record().await?;
        self.commit_checkpoints(missing).await.map_err(retry)
    }

    /// Handles a jump to the log start. The outer error fails the task, and the inner one is retried.
    async fn check_gap(
        &mut self,
        task: &mut dyn SinkTask,
        at: &Named,
        jump: Range<i64>,
    ) -> Result<Result<(), client_core::Error>, Halt> {
        // The attempts of a parked table have a consumer of their own.
        let partition = self.opened.get(at).filter(|_| !self.parking.is_parked(&at.0)).cloned();
        let Some(partition) = partition else { return Ok(Ok(())) };
        let deleted = match self.deleted_unread(at, jump).await {
            Ok(Some(deleted)) => deleted,
            other => return Ok(other.map(drop)),
        };
        if self.inputs.may_skip_deleted {
            self.inputs.report_unread(at, deleted);
            // A sink that keeps its offsets in the target passes the gap with its next write.
            self.context.try_to_save_record(false).await;
            return Ok(Ok(()));
        }
        self.commit(task).await?;
        if !self.is_unflushed && !self.is_midway() {
            // The position may be only in memory or in the target, and the user has to be able to move it.
            let checkpoint = Checkpoint::at(id_of(&partition), deleted.start);
            if let Err(error) = self.commit_checkpoints([(partition, checkpoint)].into()).await {
                tracing::warn!("task {}: offset commit failed: {error}", self.context.id);
            }
        }
        Err(self.inputs.overtaken(at, &deleted).into())
    }

    /// The offsets of a jump that may have had records for the sink.
    async fn deleted_unread(
        &mut self,
        at: &Named,
        jump: Range<i64>,
    ) -> Result<Option<Range<i64>>, client_core::Error> {
        // An offset in the target lacks the last markers, and what a user has skipped.
        let committed = self.consumer.committed(std::slice::from_ref(at)).await?;
        let next = committed.get(at).map_or(jump.start, |it| it.offset.max(jump.start));
        let gaps = match Admin::new(&self.cluster).restore_gaps(&at.0).await {
            Ok(gaps) => gaps,
            Err(error) if error.may_pass() => return Err(error),
            Err(_) => Gaps::default(),
        };
        let log = Log {
            partition: at.1,
            start: jump.end,
            high_watermark: i64::MAX,
            // What a restore has lost was reported when the topic was opened.
            is_same_topic: gaps == Gaps::default(),
            gaps: &gaps,
        };
        Ok((Position::at(next).verdict(&log, None) == Verdict::Expired).then_some(next..jump.end))
    }

    /// Returns false if the partition has lost the last record, and is read again from an earlier offset.
    async fn check_last_record(
        &mut self,
        task: &mut dyn SinkTask,
        at: &Named,
        leader_epoch: i32,
    ) -> Result<bool, client_core::Error> {
        let Some(progress) = self.positions.all.get_mut(at) else { return Ok(true) };
        let Some(divergence) = progress.last.divergence(&self.cluster, at).await? else {
            progress.verified_epoch = leader_epoch;
            return Ok(true);
        };
        self.positions.all.remove(at);
        match divergence.offset {
            Some(offset) => self.consumer.seek(at, offset),
            None => self.consumer.seek_partition_to(at, OffsetReset::Earliest),
        }
        let Some(partition) = self.opened.get(at).cloned() else { return Ok(false) };
        self.put.remove(&partition);
        if let Some(id) = partition.topic_id {
            // The divergence tells whether offsets are reused, so a failure to ask does not matter.
            _ = self.handle_replacement(task, &at.0, id, Replacement::Truncated).await;
        }
        // A table that is compared with its topic gets all rows again.
        let depends_on_offsets = self.resync.is_none() && task.offset_use(&at.0) != OffsetUse::None;
        if divergence.reuses_offsets && depends_on_offsets {
            self.inputs.note_reuse(&at.0, Replacement::Truncated.event());
        }
        self.context.try_to_save_record(false).await;
        Ok(false)
    }
}
