//! Copies batches from the cluster into packs, and saves how far it is.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::{Cluster, ClusterSnapshot};
use env::Instant;
use futures_util::future::join;
use object_storage::Store;
use sorting::CollectMap as _;
use system_topics::CONSUMER_OFFSETS;

use super::packs::Packs;
use super::samples::Samples;
use super::{Failures, Place};
use crate::fetch::{Cursor, Event, Reader, Run};
use crate::hold::Hold;
use crate::lock::Lock;
use crate::manifest::{Chunk, MANIFEST_BYTES_MAX, Manifest, Partition, Topic};
use crate::repository::{BACKUPS, PROGRESS};
use crate::secrets::Key;
use crate::topic_keys::TopicKeys;
use crate::{Error, Progress, topics};

/// Progress is saved this often, or less if that would take more than a tenth of the time.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);
/// A write-once bucket keeps every save, so there the interval doubles this often: to 8.5 minutes.
const SAVE_DOUBLINGS_MAX: u32 = 8;

/// When a topic is read. The hold lasts until the last phase.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Compacted,
    /// Records are deleted once they are processed. If that is after the cut, their results are not
    /// in the backup.
    Trimmed,
    Unheld,
}

pub(super) struct Uploader<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) store: &'a Store,
    pub(super) progress: &'a Progress,
    /// `None` for cuts, which save no progress either.
    pub(super) lock: Option<Lock>,
    pub(super) hold: Hold,
    pub(super) key: Option<Key>,
    pub(super) topic_keys: TopicKeys,
    /// It may name chunks that are still in `packs`. For a cut, it has only the changed topics.
    pub(super) manifest: Manifest,
    pub(super) failures: Failures,
    pub(super) samples: Samples,
    /// How often progress was saved, and how many of those objects could not be deleted.
    saves: u32,
    kept_saves: u32,
    /// The compacted partitions in which some of the offsets that were read have no record.
    pub(super) thinned: BTreeSet<Place>,
    pub(super) packs: Packs,
    next_save: Instant,
}

impl<'a> Uploader<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        store: &'a Store,
        lock: Option<Lock>,
        progress: &'a Progress,
    ) -> Self {
        Uploader {
            cluster,
            store,
            progress,
            lock,
            hold: Hold::new(cluster),
            key: None,
            topic_keys: TopicKeys::new(),
            manifest: Manifest::default(),
            failures: Failures::new(),
            samples: Samples::default(),
            saves: 0,
            kept_saves: 0,
            thinned: BTreeSet::new(),
            packs: Packs::new(),
            next_save: cluster.env().now() + SAVE_INTERVAL,
        }
    }

    /// Forgets what is left of the last cut.
    pub(super) fn begin_cut(&mut self, series: u32, time_ms: i64) {
        self.packs.begin_cut(self.cluster.env(), series, time_ms);
        (self.manifest.summary.time_ms, self.manifest.summary.new_bytes) = (time_ms, 0);
        self.thinned.clear();
    }

    /// Reads partitions to their ends. Those of compacted topics enter the manifest only whole: a
    /// later attempt could miss a tombstone between the two parts. A recent `layout` saves a request.
    pub(super) async fn copy(
        &mut self,
        cursors: BTreeMap<Place, Cursor>,
        phase: Phase,
        layout: Option<&ClusterSnapshot>,
    ) -> Result<(), Error> {
        let is_compacted = phase == Phase::Compacted;
        let ends: BTreeMap<Place, i64> =
            cursors.iter().map(|(place, it)| (*place, it.end)).collect_map();
        let mut aside: BTreeMap<Place, Partition> = BTreeMap::new();
        let mut reader = Reader::new(self.cluster, cursors).skipping_failures();
        reader.use_buffers(&self.packs.buffers);
        if let Some(layout) = layout {
            reader.use_layout(layout);
        }
        // Each replica compacts by itself, so a change of replica could miss a tombstone.
        if !is_compacted {
            reader.use_followers();
        }
        loop {
            let uploading = self.packs.take_full().upload(self.store);
            let (uploaded, events) = join(uploading, reader.next_reporting(self.progress)).await;
            uploaded?;
            let events = events?;
            if events.is_empty() {
                break;
            }
            // Under an unbroken hold, only a purge or retention deletes records.
            let has_lost_records = events.iter().any(|(_, it)| matches!(it, Event::StartsAt(_)));
            if phase == Phase::Trimmed && has_lost_records {
                self.hold.confirm(&reader.sources).await?;
            }
            for (place, event) in events {
                let mut partition = match aside.remove(&place) {
                    Some(partition) => partition,
                    None if is_compacted => self.partition(place).clone(),
                    None => std::mem::take(self.partition(place)),
                };
                let is_finished = matches!(event, Event::Finished);
                if is_compacted && skips_offsets(&event, partition.end, ends[&place]) {
                    self.thinned.insert(place);
                }
                self.apply(&mut partition, place, event, ends[&place])?;
                if is_compacted && !is_finished {
                    _ = aside.insert(place, partition);
                } else {
                    *self.partition(place) = partition
                }
            }
            let is_due = self.lock.is_some() && self.cluster.env().now() >= self.next_save;
            if is_compacted && (is_due || self.hold.is_due()) {
                self.hold.confirm(&reader.sources).await?;
            }
            self.renew().await?;
            if is_due {
                self.save().await?;
            }
        }
        self.failures.append(&mut reader.failed);
        if is_compacted && !reader.sources.is_empty() {
            self.hold.confirm(&reader.sources).await
        } else {
            Ok(())
        }
    }

    /// Stores a chunk again without the batches below `start`, so that a prune can erase them. If the
    /// chunk is damaged, the partition is read anew.
    pub(super) async fn trim(&mut self, place: Place, nth: usize, start: i64) -> Result<(), Error> {
        let (log_start, time_ms) = (self.partition(place).start, self.manifest.summary.time_ms);
        let Some(chunk) = self.partition(place).chunks.get(nth).copied() else { return Ok(()) };
        let plain = match chunk.read(self.store).await {
            Ok(stored) => {
                let topic = &self.manifest.contents.topics[place.0];
                let keys = keys_of(topic, self.key.as_ref(), &self.topic_keys);
                keys.iter().rev().try_fold(stored, |bytes, key| key.decrypt(&bytes))
            }
            Err(Error::Damaged { .. }) => None,
            Err(error) => return Err(error),
        };
        let Some(plain) = plain else {
            *self.partition(place) = Partition::empty(log_start, time_ms);
            return Ok(());
        };
        let deleted: usize = (records::batches(&plain).flatten())
            .take_while(|batch| batch.next_offset() <= start)
            .map(|batch| batch.size())
            .sum();
        if deleted > 0 {
            let (Chunk { end, has_transactions, .. }, bytes) = (chunk, plain.slice(deleted..));
            let timestamps = records::batches(&bytes).flatten().map(|it| it.max_timestamp());
            let max_timestamp = timestamps.max().unwrap_or(-1);
            let run = Run { bytes, end, max_timestamp, has_transactions, ..Run::default() };
            self.partition(place).chunks[nth] = self.pack(&run, place)?;
        }
        self.packs.take_full().upload(self.store).await?;
        self.renew().await
    }

    /// Renews the lock and the hold on compaction, if that is due.
    pub(super) async fn renew(&mut self) -> Result<(), Error> {
        if self.hold.is_due() {
            self.hold.confirm(&BTreeSet::new()).await?;
        }
        self.keep_lock().await
    }

    pub(super) async fn keep_lock(&mut self) -> Result<(), Error> {
        match &mut self.lock {
            Some(lock) => lock.keep().await,
            None => Ok(()),
        }
    }

    fn partition(&mut self, (topic, index): Place) -> &mut Partition {
        &mut self.manifest.contents.topics[topic].partitions[index]
    }

    fn apply(
        &mut self,
        partition: &mut Partition,
        place: Place,
        event: Event,
        end: i64,
    ) -> Result<(), Error> {
        let time_ms = self.manifest.summary.time_ms;
        let topic = &self.manifest.contents.topics[place.0];
        match event {
            // The hold does not stop a redrive, which writes its copies after the cut.
            Event::StartsAt(start)
                if start > partition.start && topics::has_dead_letters(topic) =>
            {
                return Err(Error::Interrupted(format!(
                    "a redrive or a purge has deleted dead letters in {} while they were read",
                    topic.name
                )));
            }
            Event::StartsAt(start) => *partition = Partition::empty(start, time_ms),
            Event::Batches(run) => {
                self.progress.add((run.end - partition.end) as u64, run.bytes.len() as u64);
                partition.chunks.push(self.pack(&run, place)?);
                partition.end = run.end;
                partition.last_epoch = Some(run.last_epoch).filter(|epoch| *epoch >= 0);
            }
            Event::Finished => {
                // Compaction has removed the last records.
                if partition.end < end {
                    (partition.end, partition.last_epoch) = (end, None);
                }
                if partition.full_bytes == 0 {
                    partition.full_bytes = partition.bytes();
                }
                partition.time_ms = time_ms;
            }
        }
        Ok(())
    }

    fn pack(&mut self, run: &Run, place: Place) -> Result<Chunk, Error> {
        let topic = &self.manifest.contents.topics[place.0];
        let keys = keys_of(topic, self.key.as_ref(), &self.topic_keys);
        let chunk = self.packs.add(self.cluster.env(), run, &keys)?;
        if topic.name != CONSUMER_OFFSETS {
            self.manifest.summary.new_bytes += u64::from(chunk.size);
        }
        Ok(chunk)
    }

    pub(super) async fn upload_all(&mut self) -> Result<(), Error> {
        self.packs.take_all().upload(self.store).await
    }

    /// Uploads all packs, and returns the manifest that may then be written.
    async fn flush(&mut self) -> Result<bytes::Bytes, Error> {
        self.upload_all().await?;
        self.keep_lock().await?;
        let key = self.key.as_ref().filter(|_| self.manifest.summary.is_sealed());
        let private = key.map(|key| self.manifest.contents.seal(self.cluster.env(), key));
        let private = private.transpose()?;
        let bytes = self.manifest.encode();
        if let Some(private) = private {
            self.manifest.contents.put_back(private);
        }
        Some(bytes).filter(|it| it.len() as u64 <= MANIFEST_BYTES_MAX).ok_or_else(|| {
            Error::Rejected(
                "the manifest would be larger than 1 GiB; take a backup with --full".to_owned(),
            )
        })
    }

    async fn save(&mut self) -> Result<(), Error> {
        let manifest = self.flush().await?;
        let env = self.cluster.env();
        let began = env.now();
        let previous = self.has_saved().then(|| self.progress_key(self.saves));
        self.store.in_standard_class().create(&self.progress_key(self.saves + 1), manifest).await?;
        self.saves += 1;
        let took = env.now() - began;
        if !delete_progress(self.store, previous.as_slice()).await {
            self.kept_saves += 1;
        }
        let interval = SAVE_INTERVAL * (1 << self.kept_saves.min(SAVE_DOUBLINGS_MAX));
        self.next_save = env.now() + interval.max(took * 10);
        Ok(())
    }

    pub(super) fn has_saved(&self) -> bool {
        self.saves > 0
    }

    /// Each save has a new key. The keys sort before the ID, which ends with `Z`, so that the
    /// complete backup counts as newer.
    fn progress_key(&self, save: u32) -> String {
        format!("{PROGRESS}/{}-{save:06}", self.manifest.summary.id.trim_end_matches('Z'))
    }

    /// Writes the manifest, by which the backup exists, and deletes the progress that it replaces.
    pub(super) async fn commit(&mut self, unfinished: &[String]) -> Result<(), Error> {
        self.progress.doing(format!("writing to {}", self.store));
        let manifest = self.flush().await?;
        let key = format!("{BACKUPS}/{}", self.manifest.summary.id);
        self.store.in_standard_class().create(&key, manifest).await?;
        let own = self.has_saved().then(|| self.progress_key(self.saves));
        delete_progress(self.store, &[own.as_slice(), unfinished].concat()).await;
        Ok(())
    }
}

/// The keys of a topic's chunks, in the order of encryption.
fn keys_of<'a>(topic: &Topic, secrets: Option<&'a Key>, topic_keys: &'a TopicKeys) -> Vec<&'a Key> {
    secrets.filter(|_| topic.is_encrypted).into_iter().chain(topic_keys.get(&topic.id)).collect()
}

/// Returns whether all are gone. A prune deletes what is left.
async fn delete_progress(store: &Store, keys: &[String]) -> bool {
    for key in keys {
        if let Err(error) = store.delete(key).await {
            tracing::debug!("the progress of a backup stays until a prune: {error}");
            return false;
        }
    }
    true
}

/// Whether the event moves from `offset` past offsets that have no record.
fn skips_offsets(event: &Event, offset: i64, end: i64) -> bool {
    match event {
        Event::Batches(run) => {
            let counts = records::batches(&run.bytes).flatten().filter_map(|it| it.record_count());
            counts.map(i64::from).sum::<i64>() < run.end - offset
        }
        Event::Finished => offset < end,
        Event::StartsAt(_) => false,
    }
}
