//! Commits the offsets of what a sink has made safe.

use std::collections::{BTreeMap, BTreeSet};

use checkpoint::Checkpoint;
use client_core::CommittedOffset;
use connector::{Error, SinkTask, TopicId, TopicPartition};
use sorting::CollectMap as _;
use wire::Str;

use super::leased::Halt;
use super::resync::Resync;
use super::sink::{SinkRun, by_name, topic_id};

impl SinkRun<'_> {
    /// Whether a new sink has only skipped records. One that resumes may just have restarted in a
    /// run of bad ones.
    pub(super) async fn is_unproven(&mut self) -> bool {
        if !self.errors.has_only_skipped() {
            return false;
        }
        if self.is_new.is_none() && !self.opened.is_empty() {
            let partitions: Vec<_> = self.opened.keys().cloned().collect();
            let committed = self.consumer.committed(&partitions).await;
            match committed {
                Ok(offsets) => self.is_new = Some(offsets.values().all(is_start)),
                Err(error) => {
                    tracing::warn!("task {}: cannot fetch offsets: {error}", self.context.id);
                }
            }
        }
        self.is_new == Some(true)
    }

    /// Makes records safe, and commits how far the sink is.
    pub(super) async fn commit(&mut self, task: &mut dyn SinkTask) -> Result<(), Halt> {
        self.is_unflushed = false;
        let is_withheld = self.resync.as_ref().is_some_and(Resync::withholds_records);
        if self.put.is_empty() || is_withheld || self.is_midway() {
            return Ok(());
        }
        let began = self.context.env.now();
        let (lease, call) = (self.lease.clone(), task.flush(&self.put));
        let Some(flushed) = self.context.leased(lease, "flushing", call).await? else {
            self.is_unflushed = true;
            return Ok(());
        };
        // The record goes first, so that no offset passes a loss without it.
        let saved = self.context.save_record().await;
        let safe = match flushed.and_then(|safe| saved.map(|()| safe)) {
            Ok(safe) => safe,
            Err(Error::Retry(reason)) => {
                self.context.counts.committed(began, self.context.env.now(), false);
                tracing::warn!("task {}: not committed: {reason}", self.context.id);
                self.is_unflushed = true;
                self.context.retries(&reason).await;
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        // With a corrected config, the sink then reads the skipped records again.
        if self.is_unproven().await {
            return Ok(());
        }
        let mut checkpoints = BTreeMap::new();
        for (at, safe) in safe.into_iter().filter(|(at, _)| !self.parking.is_parked(&at.topic)) {
            let put = self.put.get(&at).copied().unwrap_or(safe);
            let checkpoint = self.positions.checkpoint(&at, safe, put);
            checkpoints.insert(at, checkpoint);
        }
        let committed = self.commit_checkpoints(checkpoints).await;
        self.context.counts.committed(began, self.context.env.now(), committed.is_ok());
        match committed {
            Ok(()) => task.committed(),
            // Others have the partitions, or the next commit has these offsets, too.
            Err(error) => tracing::warn!("task {}: offset commit failed: {error}", self.context.id),
        }
        Ok(())
    }

    /// Commits because the sink asks for it, and returns whether it may get more records.
    pub(super) async fn commit_for_sink(&mut self, task: &mut dyn SinkTask) -> Result<bool, Halt> {
        // Only more records can end these states.
        if self.resync.as_ref().is_some_and(Resync::withholds_records) || self.is_midway() {
            return Ok(true);
        }
        self.pass_markers();
        self.commit(task).await?;
        // Without an offset there is no flush, as after a truncation.
        if !task.wants_commit() || self.put.is_empty() {
            return Ok(true);
        }
        // The member stays in its group until the next attempt.
        self.consumer.set_paused(true);
        let polled = self.poll(task).await;
        self.consumer.set_paused(false);
        polled.map(|_| false)
    }

    /// Offsets are committed by topic name, so those of a deleted topic would skip its successor's records.
    pub(super) async fn commit_checkpoints(
        &mut self,
        safe: BTreeMap<TopicPartition, Checkpoint>,
    ) -> Result<(), client_core::Error> {
        if safe.is_empty() {
            return Ok(());
        }
        let mut names: Vec<Str> = safe.keys().map(|at| Str::copy_from(&at.topic)).collect();
        names.dedup();
        let topics = self.cluster.metadata(Some(&names)).await?.topics;
        let ids: BTreeSet<TopicId> = topics.iter().filter_map(|it| topic_id(it.topic_id)).collect();
        let current = safe.iter().filter(|(at, _)| at.topic_id.is_none_or(|id| ids.contains(&id)));
        let offsets = current.map(|(at, it)| (by_name(at), committed_offset(it))).collect_map();
        if offsets.is_empty() { Ok(()) } else { self.consumer.commit_exactly(offsets).await }
    }
}

fn committed_offset(checkpoint: &Checkpoint) -> CommittedOffset {
    let metadata = Str::from(checkpoint.to_string());
    CommittedOffset { metadata, ..CommittedOffset::new(checkpoint.position.next) }
}

/// Whether the offset only says where the sink began.
fn is_start(committed: &CommittedOffset) -> bool {
    Checkpoint::parse(&committed.metadata, committed.offset).is_some_and(|it| it.is_start)
}
