//! Commits, and what else a thread does from time to time: checkpoints, eviction and purging.

use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, CommittedOffsets, TopicPartition};
use env::Instant;
use sorting::SharedSort as _;

use super::StreamThread;
use crate::error::{Fault, StreamsError};
use crate::instance::Instance;
use crate::offsets::Offsets;
use crate::task::{ActiveTask, Clock};
use crate::{barrier, epochs};

/// How often a busy thread updates metrics and lags.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(100);
/// How often commits ask for the leader epoch of a changelog, and how long they wait for it.
const EPOCH_INTERVAL: Duration = Duration::from_secs(1);

/// How often tasks commit for the sake of their downstream tasks, if there are no transactions.
const EARLY_COMMIT_INTERVAL: Duration = Duration::from_millis(100);

/// What is due when. An idle thread has nothing due.
#[derive(Default)]
pub(super) struct Schedule {
    commit: Option<Instant>,
    early_commit: Option<Instant>,
    committed_early: Option<Instant>,
    checkpoint: Option<Instant>,
    purge: Option<Instant>,
    /// The last commit that a deadline or the memory budget caused.
    committed: Option<Instant>,
    published: Option<Instant>,
    /// The committed offsets of repartition topics, since the last purge.
    purgeable: Offsets,
    /// True during a commit, and after one that failed.
    is_committing: bool,
}

impl Schedule {
    pub(super) fn deadline(&self) -> Option<Instant> {
        [self.commit, self.early_commit, self.checkpoint, self.purge].into_iter().flatten().min()
    }

    pub(super) fn awaits_commit(&self) -> bool {
        self.commit.is_some()
    }

    pub(super) fn is_committing(&self) -> bool {
        self.is_committing
    }

    /// Notes that stores have changed.
    pub(super) fn restored(&mut self, instance: &Instance) {
        let due = || instance.env().now() + instance.config.checkpoint_interval;
        self.checkpoint.get_or_insert_with(due);
    }
}

impl StreamThread {
    pub(super) async fn keep_schedule(&mut self) -> Result<(), Fault> {
        let now = self.instance.env().now();
        let is_due = |deadline: &mut Option<Instant>| deadline.take_if(|due| *due <= now).is_some();
        if self.tasks.active.values().any(|task| task.needs_commit()) {
            let running = self.running_since.map_or(Duration::ZERO, |since| now - since);
            let next = self.schedule.committed.unwrap_or(now)
                + self.instance.config.commit_interval(running, self.instance.is_transactional());
            self.schedule.commit.get_or_insert(next);
        }
        let requests = self.tasks.active.values_mut().map(|task| task.take_commit_request());
        let is_requested = requests.fold(false, |any, requested| any | requested);
        let is_full = self.report_memory()?;
        let checkpoints = is_due(&mut self.schedule.checkpoint);
        if is_due(&mut self.schedule.commit) || is_requested || is_full || checkpoints {
            Box::pin(self.commit()).await?;
            self.schedule.committed = Some(self.instance.env().now());
            if self.running_since.is_some() {
                self.failing_since = None;
                self.backoff.reset();
            }
        }
        if !self.instance.is_transactional()
            && self.tasks.active.values().any(ActiveTask::commits_early)
        {
            let last = self.schedule.committed_early.max(self.schedule.committed);
            self.schedule
                .early_commit
                .get_or_insert_with(|| last.unwrap_or(now) + EARLY_COMMIT_INTERVAL);
        }
        if is_due(&mut self.schedule.early_commit) {
            Box::pin(self.commit_tasks(ActiveTask::commits_early)).await?;
            self.schedule.committed_early = Some(self.instance.env().now());
        }
        if is_full {
            Box::pin(self.evict()).await?;
        }
        if checkpoints {
            self.schedule.checkpoint = None;
            Box::pin(self.checkpoint()).await?;
        }
        if is_due(&mut self.schedule.purge) {
            self.purge();
        }
        if self.schedule.published.is_none_or(|last| now - last >= PUBLISH_INTERVAL) {
            self.schedule.published = Some(now);
            self.publish();
        }
        Ok(())
    }

    /// Commits the output, the offsets and the stores of all active tasks. The offsets become
    /// visible only after the output is in Kafka.
    pub(super) async fn commit(&mut self) -> Result<(), Fault> {
        (self.schedule.commit, self.schedule.early_commit) = (None, None);
        self.commit_tasks(ActiveTask::needs_commit).await
    }

    /// Processes nothing more until the barriers are lifted.
    pub(super) async fn commit_and_wait(&mut self) -> Result<(), Fault> {
        self.commit().await?;
        if let Some(output) = &mut self.output {
            output.flush().await?;
        }
        let partitions = self.tasks.active.values().map(|task| task.positions().count()).sum();
        barrier::wait(&self.instance, self.index, partitions).await;
        Ok(())
    }

    /// A transaction must include all tasks that need a commit.
    async fn commit_tasks(&mut self, is_chosen: fn(&ActiveTask) -> bool) -> Result<(), Fault> {
        let instance = Arc::clone(&self.instance);
        let Some(output) = &mut self.output else { return Ok(()) };
        let mut offsets = CommittedOffsets::new();
        let clock = Clock::read(instance.env());
        let mut tasks: Vec<_> =
            self.tasks.active.values_mut().filter(|task| is_chosen(task)).collect();
        if tasks.is_empty() {
            return Ok(());
        }
        self.schedule.is_committing = true;
        self.tasks.calls.drain(&instance, &mut tasks, output).await?;
        output.flush().await?;
        if let Some(warnings) = &instance.config.warnings
            && !warnings.flush().await
        {
            let reason = "cannot commit, because a warning is not stored yet".to_owned();
            return Err(Fault::Transient(StreamsError::Kafka(reason)));
        }
        let producer_id = output.producer.producer_id();
        tasks.iter().for_each(|task| task.add_offsets(producer_id, &mut offsets));
        let mut committing = None;
        if instance.is_transactional() {
            // Every transaction has offsets: with them the group fences a member that it replaced.
            self.member.send_offsets(&output.producer, &offsets).await?;
            committing = Some(instance.committing.read().await);
            output.producer.commit_transaction().await?;
            output.producer.begin_transaction()?;
        }
        for task in tasks {
            task.commit_stores(output);
            task.stores.checkpoint_unlogged().await?;
        }
        drop(committing);
        self.publish();
        if !instance.is_transactional() {
            self.member.commit(&offsets).await?;
        }
        let mut written = Vec::new();
        for task in self.tasks.active.values_mut().filter(|task| !task.needs_commit()) {
            written.extend(task.take_epoch_checks(clock.now, EPOCH_INTERVAL));
            self.output.iter().for_each(|output| task.advance_changelogs(output));
            instance.commits.send_if_modified(|commits| task.share_commit(commits));
        }
        self.schedule.is_committing = false;
        instance.count(|metrics| metrics.commit_total += 1);
        self.note_committed(offsets);
        self.note_epochs(&written).await;
        Ok(())
    }

    /// A produce response has no leader epoch. Without an answer here, the stores keep an older one.
    async fn note_epochs(&mut self, written: &[TopicPartition]) {
        if written.is_empty() {
            return;
        }
        let asked = Box::pin(epochs::current(&self.instance.cluster, written));
        if let Some(Ok(epochs)) = self.instance.within(EPOCH_INTERVAL, asked).await {
            self.tasks.active.values().for_each(|task| task.stores.note_epochs(&epochs));
        }
    }

    fn note_committed(&mut self, offsets: CommittedOffsets) {
        let instance = &*self.instance;
        if self.tasks.local_stores().any(|store| store.needs_checkpoint()) {
            self.schedule.restored(instance);
        }
        let sources = instance.topology.subtopologies.iter().flat_map(|part| &part.sources);
        for source in sources.filter(|source| source.repartition.is_some()) {
            let own = offsets.iter().filter(|((topic, _), _)| **topic == *source.topic);
            for (partition, committed) in own.filter(|(_, committed)| committed.offset > 0) {
                self.schedule.purgeable.insert(partition.clone(), committed.offset);
                let due = || instance.env().now() + instance.config.purge_interval;
                self.schedule.purge.get_or_insert_with(due);
            }
        }
    }

    /// Deletes the processed records of repartition topics, in the background.
    fn purge(&mut self) {
        let offsets = std::mem::take(&mut self.schedule.purgeable);
        // The request waits for the followers, and would hold up a shared connection.
        let admin = Admin::new(&self.instance.cluster.separate());
        drop(self.instance.env().spawn("purge", async move {
            let results = admin.delete_records(offsets).await;
            let failed =
                results.and_then(|all| all.into_values().try_for_each(|one| one.map(drop)));
            if let Err(error) = failed {
                tracing::info!("repartition topics are purged later: {error}");
            }
        }));
    }

    /// Tells whether the thread has to free its write buffers.
    fn report_memory(&mut self) -> Result<bool, Fault> {
        let stores = || self.tasks.local_stores();
        let evictable: usize = stores().map(|store| store.evictable_bytes()).sum();
        let all: u64 = stores().map(|store| store.memory_bytes()).sum();
        let kept = self.account.keep((all as usize).saturating_sub(evictable));
        kept.map_err(|cause| streams_core::Error::new(streams_core::ErrorKind::Store, cause))?;
        let cached: usize = self.tasks.active.values().map(ActiveTask::cache_bytes).sum();
        let unsent = self.output.as_ref().map_or(0, |output| output.producer.buffered_bytes());
        Ok(self.account.report(evictable, cached + unsent))
    }

    /// Moves the largest write buffers to disk, until three eighths of the memory are free. The
    /// others grow on, which makes fewer and larger files than emptying all of them would.
    async fn evict(&mut self) -> Result<(), Fault> {
        let sized = self.tasks.local_stores().map(|store| (store.evictable_bytes(), store.clone()));
        let mut stores: Vec<_> = sized.collect();
        stores.shared_sort_by_key(|(bytes, _)| *bytes);
        let mut used: usize = stores.iter().map(|(bytes, _)| bytes).sum();
        let goal = used / 8 * 5;
        while let Some((bytes, store)) = stores.pop().filter(|_| used > goal) {
            store.checkpoint(self.instance.env()).await?;
            store.evict();
            used -= bytes;
        }
        self.report_memory().map(drop)
    }

    async fn checkpoint(&mut self) -> Result<(), Fault> {
        let all: Vec<_> = self.tasks.stores().collect();
        for stores in all {
            stores.checkpoint().await?;
        }
        Ok(())
    }
}
