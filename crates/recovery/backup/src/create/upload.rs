//! Copies batches from the cluster into packs, and saves how far it is.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::Cluster;
use env::Instant;
use futures_util::future::join;
use object_storage::Store;

use super::Place;
use crate::cut::Hold;
use crate::fetch::{Cursor, Event, Reader, Run};
use crate::lock::Lock;
use crate::manifest::{Chunk, MANIFEST_BYTES_MAX, Manifest, Partition};
use crate::repository::{BACKUPS, PROGRESS, pack_key, try_all};
use crate::secrets::Key;
use crate::topic_keys::TopicKeys;
use crate::{Error, Progress};

const PACK_BYTES: usize = 16 << 20;
/// Progress is saved this often, or less if that would take more than a tenth of the time.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Uploader<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) store: &'a Store,
    pub(super) progress: &'a Progress,
    pub(super) lock: Lock,
    pub(super) hold: Hold,
    pub(super) key: Option<Key>,
    pub(super) topic_keys: TopicKeys,
    /// It may name chunks that are still in `packs`.
    pub(super) manifest: Manifest,
    pub(super) has_saved: bool,
    /// Not uploaded yet. The last one is being filled.
    packs: Vec<(u64, Vec<u8>)>,
    next_save: Instant,
}

impl<'a> Uploader<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        store: &'a Store,
        lock: Lock,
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
            has_saved: false,
            packs: Vec::new(),
            next_save: cluster.env().now() + SAVE_INTERVAL,
        }
    }

    /// Reads partitions to their ends. Those of compacted topics enter the manifest only whole: a
    /// later attempt could miss a tombstone between the two parts.
    pub(super) async fn copy(
        &mut self,
        cursors: BTreeMap<Place, Cursor>,
        is_compacted: bool,
    ) -> Result<(), Error> {
        let ends: BTreeMap<Place, i64> =
            cursors.iter().map(|(place, it)| (*place, it.end)).collect();
        let mut aside: BTreeMap<Place, Partition> = BTreeMap::new();
        let mut reader = Reader::new(self.cluster, cursors);
        loop {
            let full = self.packs.drain(..self.packs.len().saturating_sub(1)).collect();
            let (uploaded, events) = join(upload(self.store, full), reader.next()).await;
            uploaded?;
            let events = events?;
            if events.is_empty() {
                break;
            }
            for (place, event) in events {
                let mut partition = match aside.remove(&place) {
                    Some(partition) => partition,
                    None if is_compacted => self.partition(place).clone(),
                    None => std::mem::take(self.partition(place)),
                };
                let is_finished = matches!(event, Event::Finished);
                self.apply(&mut partition, place, event, ends[&place])?;
                if is_compacted && !is_finished {
                    _ = aside.insert(place, partition);
                } else {
                    *self.partition(place) = partition
                }
            }
            self.lock.keep().await?;
            let is_due = self.cluster.env().now() >= self.next_save;
            if is_compacted && (is_due || self.hold.is_due()) {
                self.hold.confirm(&reader.sources).await?;
            }
            if is_due {
                self.save().await?;
            }
        }
        if is_compacted && !reader.sources.is_empty() {
            self.hold.confirm(&reader.sources).await
        } else {
            Ok(())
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
        match event {
            Event::StartsAt(start) => {
                *partition = Partition { start, end: start, time_ms, ..Partition::default() }
            }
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

    fn pack(&mut self, run: &Run, (topic, _): Place) -> Result<Chunk, Error> {
        let (env, topic) = (self.cluster.env(), &self.manifest.contents.topics[topic]);
        let mut bytes = run.bytes.clone();
        for key in self.key.iter().filter(|_| topic.is_secret).chain(self.topic_keys.get(&topic.id))
        {
            bytes = key.encrypt(env, &bytes)?;
        }
        let open = self.packs.pop_if(|(_, pack)| pack.len() + bytes.len() <= PACK_BYTES);
        let (id, mut pack) = open.unwrap_or_else(|| (env.random().u64(), Vec::new()));
        let chunk = Chunk {
            pack: id,
            position: pack.len() as u32,
            size: bytes.len() as u32,
            crc: records::crc32c(&bytes),
            end: run.end,
            max_timestamp: run.max_timestamp,
            has_transactions: run.has_transactions,
        };
        pack.extend_from_slice(&bytes);
        self.packs.push((id, pack));
        self.manifest.summary.new_bytes += bytes.len() as u64;
        Ok(chunk)
    }

    /// Uploads all packs, and returns the manifest that may then be written.
    async fn flush(&mut self) -> Result<bytes::Bytes, Error> {
        upload(self.store, std::mem::take(&mut self.packs)).await?;
        self.lock.keep().await?;
        Some(self.manifest.encode()).filter(|it| it.len() as u64 <= MANIFEST_BYTES_MAX).ok_or_else(
            || {
                Error::Rejected(
                    "the manifest would be larger than 1 GiB; take a backup with --full".to_owned(),
                )
            },
        )
    }

    async fn save(&mut self) -> Result<(), Error> {
        let manifest = self.flush().await?;
        let env = self.cluster.env();
        let began = env.now();
        self.store.put(&self.progress_key(), manifest).await?;
        self.has_saved = true;
        self.next_save = env.now() + SAVE_INTERVAL.max((env.now() - began) * 10);
        Ok(())
    }

    fn progress_key(&self) -> String {
        format!("{PROGRESS}/{}", self.manifest.summary.id)
    }

    /// Writes the manifest, by which the backup exists, and deletes the progress that it replaces.
    pub(super) async fn commit(&mut self, unfinished: &[String]) -> Result<(), Error> {
        let manifest = self.flush().await?;
        self.store.create(&format!("{BACKUPS}/{}", self.manifest.summary.id), manifest).await?;
        let own = self.has_saved.then(|| self.progress_key());
        for key in unfinished.iter().chain(&own) {
            // A prune deletes what is left.
            _ = self.store.delete(key).await;
        }
        Ok(())
    }
}

async fn upload(store: &Store, packs: Vec<(u64, Vec<u8>)>) -> Result<(), Error> {
    let mut puts: Vec<client_core::BoxFuture<'_, Result<(), Error>>> = Vec::new();
    for (id, pack) in packs {
        puts.push(Box::pin(async move { Ok(store.put(&pack_key(id), pack.into()).await?) }));
    }
    try_all(puts).await
}
