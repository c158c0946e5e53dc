//! This broker's copies of deleted topics, kept in step with the trash in the image.
//!
//! **Invariant:** a copy is either in the trash of its log directory, which may evict it, or pinned
//! here. It is pinned before it is reported, and for as long as the image has its topic as being
//! restored or as existing. After a start, all copies are pinned until the image was consulted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use encryption::Wanted;
use log::{Log, LogDirs, TopicPartition, TrashItem, TrashKind, TrashedLog};
use metadata::{CopyReport, Image, LogReport, Topic, TrashState, TrashedTopic};
use parking_lot::Mutex;
use records::EndTxnMarker;
use replica::TransactionEnd;
use wire::Uuid;

use super::leaderless::log_end;
use super::pinned::{Jobs, Pinned, Work};
use super::{Replicas, Slot};
use crate::partition::Partition;
use crate::settings::TopicSettings;

/// A restore scans fewer unflushed bytes than these faster than they could be flushed.
const FLUSH_BYTES_MIN: u64 = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct Copies {
    /// By topic ID and partition index. Changed only under the `change` lock.
    pinned: Mutex<BTreeMap<(Uuid, i32), Pinned>>,
    reports: Mutex<Vec<LogReport>>,
    jobs: Jobs,
    /// The trash or its limits may have changed since its space was checked.
    pub(super) is_unchecked: AtomicBool,
}

impl Copies {
    pub(super) fn pin(&self, copy: TrashedLog) {
        self.add(Pinned::new(copy));
    }

    /// Pins a copy for `work`, which the result does when it is called.
    pub(super) fn prepare(&self, copy: TrashedLog, work: Work) -> impl FnOnce() + use<> {
        let mut pinned = Pinned::new(copy);
        let run = pinned.prepare(work);
        self.add(pinned);
        run
    }

    /// An interrupted move between directories leaves two copies. The larger one is kept.
    fn add(&self, mut new: Pinned) {
        if let Some(mut other) = self.take(new.copy.topic_id, new.copy.partition) {
            if other.copy.bytes() > new.copy.bytes() {
                std::mem::swap(&mut other, &mut new);
            }
            other.discard();
        }
        self.put(new);
    }

    pub(super) fn is_pinned(&self, topic_id: Uuid, index: i32) -> bool {
        self.pinned.lock().contains_key(&(topic_id, index))
    }

    fn take(&self, topic_id: Uuid, index: i32) -> Option<Pinned> {
        self.pinned.lock().remove(&(topic_id, index))
    }

    fn put(&self, pinned: Pinned) {
        self.pinned.lock().insert((pinned.copy.topic_id, pinned.copy.partition), pinned);
    }

    pub(super) fn wanted_keys(&self) -> Vec<Wanted> {
        self.pinned.lock().values().filter_map(|it| it.wanted().cloned()).collect()
    }
}

impl Replicas {
    /// Moves the logs of topics that were deleted or renamed while the broker was down to the trash,
    /// where those of the renamed ones are pinned until they are placed. Call before
    /// the logs are loaded, since their names do not lead to their settings. Blocks on disk I/O.
    pub fn trash_before_load(dirs: &LogDirs, image: &Image, node_id: i32) {
        let mut replicas = Vec::new();
        for entry in image.trash.entries().filter(|it| image.topics.id(&it.name) != Some(it.id)) {
            let here = (0..).zip(&entry.partitions).filter(|it| it.1.replicas.contains(&node_id));
            replicas.extend(here.map(|it| (TopicPartition::new(&*entry.name, it.0), entry.id)));
        }
        let marks = &image.marks.changed_topics;
        if !marks.is_empty() {
            // A topic may have had any number of names since, so only its ID leads to its logs.
            let renamed = dirs.replicas_on_disk().into_iter().filter(|(name, id)| {
                marks.contains_key(id) && image.topics.id(&name.topic) != Some(*id)
            });
            replicas.retain(|it| !marks.contains_key(&it.1));
            replicas.extend(renamed.filter(|it| image.keeps_topic(it.1)));
            // An interrupted move between directories leaves two logs of one name.
            let mut seen = std::collections::HashSet::new();
            replicas.retain(|it| seen.insert(it.clone()));
        }
        dirs.trash_unloaded(&replicas);
    }

    /// Flushes and recovers the copies of deleted topics. Never returns.
    pub async fn run_trash_jobs(self: Arc<Self>) {
        loop {
            self.copies.jobs.run_next(self.env()).await;
            self.keys.changed.notify_one();
        }
    }

    /// This broker's copies of deleted topics, in the directories that are online.
    pub fn trashed_logs(&self) -> Vec<TrashedLog> {
        let mut copies =
            Vec::from_iter(self.copies.pinned.lock().values().map(|it| it.copy.clone()));
        for dir in self.dirs().dirs() {
            copies.extend(dir.trash_logs().iter().filter_map(|it| TrashedLog::at(dir, &it.path)));
        }
        copies.retain(|it| !it.dir.is_offline());
        copies
    }

    /// The reports for the restores that are in progress.
    pub fn copy_reports(&self) -> Vec<LogReport> {
        self.copies.reports.lock().clone()
    }

    /// Removes the replica of a deleted topic, and pins its log. `before` precedes the deletion.
    pub(super) fn move_to_trash(&self, replica: &Partition, before: &Image) {
        self.remove_with(replica, &|state| {
            let is_whole = self.is_registered_in(before) && !state.is_placeholder;
            let (id, high_watermark) = (replica.topic_id(), state.replica.high_watermark());
            let (log, percent) = (&mut state.log, self.directory_settings().trash_max_disk_percent);
            let mut pinned = Pinned::new(self.dirs().trash(log, id, high_watermark, is_whole)?);
            if log.unflushed_bytes() >= FLUSH_BYTES_MIN
                && log.dir().trash_fits(log.size(), percent)
                && let Some(flush) = log.close_later(self.context.wall_ms())
            {
                let work = Work::Flush(log.topic_partition().clone(), Box::new(flush));
                pinned.start(work, &self.copies.jobs);
            }
            self.copies.add(pinned);
            Ok(())
        });
    }

    /// Whether the controller has accounted for what this process may have lost before its start.
    pub(super) fn is_registered_in(&self, image: &Image) -> bool {
        image.cluster.broker(self.node_id).is_some_and(|it| it.epoch == self.broker_epoch())
    }

    /// The topic, if it exists and has this partition on this broker.
    pub(super) fn assigned<'a>(&self, image: &'a Image, id: Uuid, index: i32) -> Option<&'a Topic> {
        let topic: &Topic = image.topics.by_id(id)?;
        topic.partition(index)?.replicas.contains(&self.node_id).then_some(topic)
    }

    /// Pins the copies of the topics that are held, are being restored, or exist again.
    pub(super) fn pin_copies(&self, image: &Image) {
        let is_needed = |item: &TrashItem| match image.trash.get(item.topic_id) {
            Some(entry) => entry.state == TrashState::Restoring || entry.is_held,
            None => image.keeps_topic(item.topic_id),
        };
        for dir in self.dirs().dirs() {
            let items = dir.trash_take_logs(&is_needed);
            let copies = items.iter().filter_map(|item| TrashedLog::at(dir, &item.path));
            copies.for_each(|copy| self.copies.pin(copy));
        }
    }

    /// Takes the log and high watermark of a restored replica out of the trash. `None` if the replica
    /// is to start empty.
    pub(super) fn restore_copy(
        &self,
        topic: &Topic,
        name: &TopicPartition,
        settings: &TopicSettings,
    ) -> Option<Result<(Log, i64), log::Error>> {
        let partition = topic.partition(name.partition)?;
        let mut pinned = self.copies.take(topic.id, name.partition)?;
        self.forget_checkpoints(&pinned.copy.dir, name);
        pinned.finish();
        let (is_replicated, now_ms) = (partition.replicas.len() > 1, self.context.wall_ms());
        let recovered = match pinned.recovered.take() {
            Some(Ok(log)) => Ok(log),
            _ => pinned.copy.load(Arc::clone(&settings.log), is_replicated, now_ms),
        };
        if let Err(log::Error::NoKey { path, wanted, reason }) = &recovered {
            let (path, wanted, reason) = (path.clone(), wanted.clone(), reason.clone());
            pinned.recovered = Some(Err(log::Error::NoKey { path, wanted, reason }));
        }
        match recovered.and_then(|log| pinned.copy.restore(log, name)) {
            Ok(mut log) => {
                log.set_settings(Arc::clone(&settings.log));
                let (start, end) = (log.log_start_offset(), log.log_end_offset());
                Some(Ok((log, pinned.copy.high_watermark().clamp(start, end))))
            }
            Err(error)
                if partition.has_leader()
                    && !partition.isr.contains(&self.node_id)
                    && !partition.eligible_leader_replicas.contains(&self.node_id) =>
            {
                tracing::warn!("cannot restore {name}; fetching it from its leader: {error}");
                pinned.discard();
                None
            }
            Err(error) => {
                self.copies.put(pinned);
                Some(Err(error))
            }
        }
    }

    /// Releases the copies that no restore needs, erases what has left the trash, and does this
    /// broker's part in restores. Call under the `change` lock, after replicas were placed.
    pub(super) fn follow_trash(&self, image: &Image) {
        self.release_copies(image);
        let settings = self.directory_settings();
        let expired_ms = self.context.expiry_ms().saturating_sub(settings.trash_retention_ms);
        self.context.trash.expire(expired_ms);
        for dir in self.dirs().dirs() {
            dir.trash_erase_oldest(&|item| {
                let is_segment = matches!(item.kind, TrashKind::Segment { .. });
                !image.keeps_topic(item.topic_id)
                    || (is_segment && item.deleted_ms <= expired_ms)
                    || self.context.trash.is_obsolete(item)
            });
        }
        self.follow_erasures(image);
        // An eviction can take long, and metadata must not wait for it.
        self.copies.is_unchecked.store(true, Ordering::Relaxed);
        let mut reports = Vec::new();
        for entry in image.trash.iter().filter(|it| it.state == TrashState::Restoring) {
            self.report_copies(image, entry, &mut reports);
        }
        *self.copies.reports.lock() = reports;
        if !self.copies.wanted_keys().is_empty() {
            self.keys.is_wanted.notify_one();
        }
    }

    pub(super) fn release_copies(&self, image: &Image) {
        let all = std::mem::take(&mut *self.copies.pinned.lock());
        for ((topic_id, index), mut pinned) in all {
            let is_idle = pinned.poll();
            let is_offline = |topic: &Topic| self.slot(&topic.name, index).online().is_none();
            match image.trash.get(topic_id) {
                Some(entry) if is_idle && entry.state == TrashState::Deleted && !entry.is_held => {
                    let copy = &pinned.copy;
                    copy.dir.trash_put(copy.item(entry.deleted_ms, entry.is_routine()));
                }
                None if !self.assigned(image, topic_id, index).is_some_and(is_offline) => {
                    pinned.discard();
                }
                _ => self.copies.put(pinned),
            }
        }
    }

    fn report_copies(&self, image: &Image, entry: &TrashedTopic, reports: &mut Vec<LogReport>) {
        let settings = self.settings_of(&image.with_configs_of(entry), &entry.name);
        for (index, partition) in (0..).zip(&entry.partitions) {
            let report = match self.copies.take(entry.id, index) {
                Some(mut pinned) => {
                    let work = self.recovery(&settings, &partition.replicas);
                    let report = self.report_copy(&mut pinned, work);
                    self.copies.put(pinned);
                    report
                }
                None => Some(CopyReport::Missing),
            };
            if partition.candidates().contains(&self.node_id) {
                reports.extend(report.map(|it| it.encode(entry, index)));
            } else if index == 0 {
                // The controller waits for every broker, since each may coordinate a group.
                reports.push(CopyReport::Missing.encode(entry, index));
            }
        }
    }

    fn recovery(&self, settings: &TopicSettings, replicas: &[i32]) -> Work {
        let (settings, now_ms) = (Arc::clone(&settings.log), self.context.wall_ms());
        Work::Recover { settings, is_replicated: replicas.len() > 1, now_ms }
    }

    /// `None` until the copy is recovered, which this starts.
    fn report_copy(&self, pinned: &mut Pinned, recovery: Work) -> Option<CopyReport> {
        if !pinned.poll() {
            return None;
        }
        match (&pinned.recovered, pinned.wanted()) {
            (Some(Ok(log)), _) => {
                Some(CopyReport::Found { end: log_end(log), is_intact: pinned.copy.is_intact(log) })
            }
            (Some(Err(error)), None) => {
                tracing::warn!("cannot recover {}: {error}", pinned.copy.path().display());
                Some(CopyReport::Missing)
            }
            (_, Some(key)) if self.dirs().keyring().get(key).is_err() => None,
            _ => {
                pinned.start(recovery, &self.copies.jobs);
                None
            }
        }
    }

    /// Writes the transaction markers that restored partitions have missed, where this broker leads.
    pub(super) fn write_missed_markers(&self, image: &Image) {
        // An earlier image may show leaderships of the previous process.
        if !self.is_registered_in(image) {
            return;
        }
        for entry in image.trash.entries().filter(|it| it.has_outcomes()) {
            let Some(topic) = image.topics.by_id(entry.id) else { continue };
            for (index, _) in topic.partitions().filter(|it| it.1.leader == self.node_id) {
                if let Slot::Online(replica) = self.slot(&topic.name, index) {
                    end_transactions(&replica, entry, self.context.wall_ms());
                }
            }
        }
    }
}

/// Ends the transactions that began before the restore, and whose outcome is known.
fn end_transactions(replica: &Partition, entry: &TrashedTopic, now_ms: i64) {
    let state = replica.lock();
    let epochs = state.log.leader_epochs();
    let mut open = Vec::new();
    for producer in state.log.producers().active() {
        if let Some(offset) = producer.current_txn_first_offset
            && let Some(epoch) =
                epochs.epoch_for_offset(offset).or_else(|| Some(epochs.earliest()?.epoch))
            && let Some(outcome) = entry.outcome(producer.producer_id, epoch)
        {
            open.push((producer.producer_id, outcome));
        }
    }
    drop(state);
    for (producer_id, outcome) in open {
        let (committed, coordinator_epoch) = (outcome.committed, outcome.coordinator_epoch);
        let end = TransactionEnd {
            producer_id,
            producer_epoch: outcome.producer_epoch,
            marker: EndTxnMarker { committed, coordinator_epoch },
            transaction_version: outcome.transaction_version,
        };
        // Tried again with each metadata update, and periodically.
        if let Err(error) = replica.append_missed_end(&end, now_ms) {
            tracing::info!("cannot yet end a transaction in the restored {replica:?}: {error}");
        }
    }
}
