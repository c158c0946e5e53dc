//! The cache for remote reads: the indexes of segments in memory, and verified chunks on the disk.
//!
//! A chunk is an unlinked file. Its space is freed when the last response that refers to it has
//! been sent, and a crash leaves nothing behind.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::{File, Instant, OpenOptions};
use log::{producer_snapshot, txn_index};
use parking_lot::Mutex;
use replica::AbortedTransaction;
use tier::{BatchTable, ChunkIndex, CompressedChunks, ObjectKind, Piece, RemoteSegment};
use tokio::sync::OnceCell;
use wire::Uuid;

use super::aborted::Decided;
use super::cipher::{ObjectCipher, ephemeral};
use super::{Failure, Tiering};

/// The name of each temporary file until it is unlinked.
const TEMPORARY_FILE: &str = "remote-log-cache.tmp";
/// Each chunk takes a file descriptor.
const CHUNKS_MAX: usize = 1_024;
/// Writing a whole chunk at once would keep a data thread off its core for milliseconds.
const WRITE_BYTES: usize = 512 << 10;
const INDEX_BYTES_MAX: usize = 64 << 20;
/// An unread chunk is not evicted for this long. Otherwise more readers than the cache has room for
/// would only evict each other's downloads.
const UNREAD_GRACE: Duration = Duration::from_secs(2);
/// How long a chunk keeps its place in the queue after a reader last requested it.
const QUEUE_GRACE: Duration = Duration::from_secs(1);
/// How long a queued chunk blocks those behind it. A waiting reader retries every 20 ms; one that
/// does not has left, or compaction has replaced its segment.
const QUEUE_HOLD: Duration = Duration::from_millis(100);

/// What is needed to read a segment.
#[derive(Debug)]
pub(super) struct SegmentIndex {
    pub(super) chunks: ChunkIndex,
    compressed: Option<CompressedChunks>,
    cipher: Option<ObjectCipher>,
    pub(super) aborted: Vec<AbortedTransaction>,
    /// The first offset of the transactions that are open at the end of the segment.
    pub(super) first_open_offset: Option<i64>,
    /// The offset after each chunk, `i64::MAX` until the chunk was downloaded once.
    ends: Box<[AtomicI64]>,
}

impl SegmentIndex {
    /// The chunks that may have `offset` or later ones.
    pub(super) fn chunks_from(&self, offset: i64) -> impl Iterator<Item = usize> {
        let numbers = self.chunks.first_for_offset(offset)..self.chunks.count();
        numbers.filter(move |number| self.ends[*number].load(Ordering::Relaxed) > offset)
    }

    fn memory(&self) -> usize {
        1_024 + self.ends.len() * 48 + size_of_val(&self.aborted[..])
    }
}

#[derive(Debug)]
pub(super) struct Chunk {
    pub(super) file: File,
    pub(super) batches: BatchTable,
    pub(super) decided: Mutex<Option<Arc<Decided>>>,
}

/// Consecutive batches in memory.
pub(super) struct Batches {
    pub(super) bytes: Bytes,
    /// The offset from which the following batches are read.
    pub(super) next_offset: i64,
}

pub(super) type ChunkId = (Uuid, usize);

/// A value that the first task to need it initializes while the others wait.
type Shared<T> = Arc<OnceCell<Arc<T>>>;

struct Slot {
    chunk: Shared<Chunk>,
    bytes: u64,
    used: Instant,
    is_read: bool,
    /// The depth of the read-ahead that requested the chunk.
    depth: usize,
}

/// A chunk that a reader needs, and for which there was no room.
struct Queued {
    id: ChunkId,
    bytes: u64,
    asked: Instant,
}

#[derive(Default)]
pub(super) struct Cache {
    /// Segment indexes, each with the time of its last use.
    indexes: Mutex<BTreeMap<Uuid, (Shared<SegmentIndex>, Instant)>>,
    chunks: Mutex<BTreeMap<ChunkId, Slot>>,
    /// In the order of arrival. Locked after `chunks`.
    queue: Mutex<Vec<Queued>>,
    /// Held from creating a temporary file until it is unlinked.
    naming: Arc<Mutex<()>>,
}

impl Cache {
    pub(super) fn index(&self, id: Uuid, now: Instant) -> Option<Arc<SegmentIndex>> {
        let mut indexes = self.indexes.lock();
        let (index, used) = indexes.get_mut(&id)?;
        *used = now;
        index.get().cloned()
    }

    pub(super) fn chunk(&self, id: ChunkId) -> Option<Arc<Chunk>> {
        self.chunks.lock().get(&id)?.chunk.get().cloned()
    }

    /// Notes a read. The first one of a chunk returns the depth of its read-ahead.
    pub(super) fn note_read(&self, id: ChunkId, now: Instant) -> Option<usize> {
        let mut chunks = self.chunks.lock();
        let slot = chunks.get_mut(&id)?;
        slot.used = now;
        (!std::mem::replace(&mut slot.is_read, true)).then_some(slot.depth)
    }

    /// Makes a chunk part of a read-ahead; returns whether it is cached or being downloaded.
    pub(super) fn note_ahead(&self, id: ChunkId, depth: usize, now: Instant) -> bool {
        let mut chunks = self.chunks.lock();
        let Some(slot) = chunks.get_mut(&id) else { return false };
        // Readers in the queue wait for chunks to become evictable.
        if self.queue.lock().iter().all(|queued| now > queued.asked + QUEUE_GRACE) {
            (slot.depth, slot.used, slot.is_read) = (slot.depth.max(depth), now, false);
        }
        true
    }

    pub(super) fn bytes(&self) -> u64 {
        self.chunks.lock().values().map(|slot| slot.bytes).sum()
    }

    /// Evicts a segment's chunks and its index, which may be the cause of a failed verification.
    pub(super) fn forget(&self, segment: Uuid) {
        self.indexes.lock().remove(&segment);
        self.chunks.lock().retain(|(id, _), _| *id != segment);
    }

    /// Evicts the segments whose keys were destroyed.
    pub(super) fn forget_destroyed(&self) {
        let is_destroyed = |index: &Shared<SegmentIndex>| {
            index.get().and_then(|it| it.cipher.as_ref()).is_some_and(|it| it.key.is_destroyed())
        };
        let mut indexes = self.indexes.lock();
        let gone = indexes.extract_if(.., |_, (index, _)| is_destroyed(index));
        let gone: Vec<Uuid> = gone.map(|(id, _)| id).collect();
        drop(indexes);
        gone.into_iter().for_each(|id| self.forget(id));
    }

    /// Returns the slot of a chunk, for which it evicts the least recently used ones. A read-ahead
    /// (`depth` above 1) leaves half of the cache to readers that wait.
    ///
    /// Readers that find no room queue up, and none takes the room of those ahead of it. Otherwise
    /// small chunks, or a reader that retries at once, could starve the others.
    fn reserve(
        &self,
        id: ChunkId,
        (bytes, depth): (u64, usize),
        limit: u64,
        descriptors: usize,
        now: Instant,
    ) -> Result<Shared<Chunk>, Failure> {
        let chunks_max = CHUNKS_MAX.min(descriptors);
        // Declared first, so that the files are closed after the lock is released.
        let mut evicted = Vec::new();
        let mut chunks = self.chunks.lock();
        if let Some(slot) = chunks.get(&id) {
            return Ok(Arc::clone(&slot.chunk));
        }
        let is_evictable = |slot: &Slot| {
            slot.chunk.initialized() && (slot.is_read || now > slot.used + UNREAD_GRACE)
        };
        let pinned = chunks.values().filter(|slot| !is_evictable(slot));
        let mut queue = self.queue.lock();
        queue.retain(|queued| now <= queued.asked + QUEUE_GRACE);
        let place = queue.iter().position(|queued| queued.id == id);
        let ahead = queue.iter().take(place.unwrap_or(usize::MAX));
        let ahead =
            ahead.filter(|queued| now <= queued.asked + QUEUE_HOLD).map(|queued| queued.bytes);
        let taken = pinned.map(|slot| slot.bytes).chain(ahead);
        let (count, taken) = taken.fold((0, 0), |(count, sum), bytes| (count + 1, sum + bytes));
        let share = if depth > 1 { 2 } else { 1 };
        // A chunk that is larger than the cache is still served, alone.
        if (taken + bytes > limit / share || count >= chunks_max / share as usize)
            && (count > 0 || depth > 1)
        {
            match place {
                _ if depth > 1 => {}
                Some(place) => queue[place].asked = now,
                None if queue.len() < CHUNKS_MAX => queue.push(Queued { id, bytes, asked: now }),
                None => {}
            }
            return Err(Failure::CacheFull);
        }
        queue.retain(|queued| queued.id != id);
        let mut total: u64 = chunks.values().map(|slot| slot.bytes).sum();
        while total + bytes > limit || chunks.len() >= chunks_max {
            let evictable = chunks.iter().filter(|(_, slot)| is_evictable(slot));
            let oldest = evictable.min_by_key(|(_, slot)| slot.used).map(|(id, _)| *id);
            let Some(slot) = oldest.and_then(|id| chunks.remove(&id)) else { break };
            total -= slot.bytes;
            evicted.push(slot);
        }
        let slot = Slot { chunk: Arc::default(), bytes, used: now, is_read: false, depth };
        Ok(Arc::clone(&chunks.entry(id).or_insert(slot).chunk))
    }

    fn trim_indexes(&self, bytes_max: usize) {
        let mut indexes = self.indexes.lock();
        let memory = |index: &OnceCell<Arc<SegmentIndex>>| index.get().map_or(0, |it| it.memory());
        let mut total: usize = indexes.values().map(|(index, _)| memory(index)).sum();
        if total <= bytes_max {
            return;
        }
        let mut by_age: Vec<_> = indexes.iter().map(|(id, (_, used))| (*used, *id)).collect();
        by_age.sort_unstable();
        by_age.pop();
        for (_, id) in by_age {
            if total > bytes_max / 2 {
                total -= indexes.remove(&id).map_or(0, |(index, _)| memory(&index));
            }
        }
    }
}

impl Tiering {
    pub(crate) fn forget_destroyed_keys(&self) {
        self.cache.forget_destroyed();
    }

    /// The index of a segment. Concurrent callers share one download.
    pub(super) async fn segment_index(
        &self,
        segment: &RemoteSegment,
    ) -> Result<Arc<SegmentIndex>, Failure> {
        let cell = {
            let mut indexes = self.cache.indexes.lock();
            let entry =
                indexes.entry(segment.id).or_insert_with(|| (Arc::default(), self.env.now()));
            entry.1 = self.env.now();
            Arc::clone(&entry.0)
        };
        if let Some(index) = cell.get() {
            return Ok(Arc::clone(index));
        }
        let download = async || self.counted(segment, 0, self.download_index(segment).await);
        let result = cell.get_or_try_init(download).await.cloned();
        match result {
            Ok(_) => self.cache.trim_indexes(self.env.memory_budget(INDEX_BYTES_MAX)),
            Err(_) => drop(self.cache.indexes.lock().remove(&segment.id)),
        }
        result
    }

    pub(super) async fn download_index(
        &self,
        segment: &RemoteSegment,
    ) -> Result<Arc<SegmentIndex>, Failure> {
        let (indexes, compressed) = Box::pin(self.bucket.get_indexes(segment)).await?;
        let invalid = |error| self.bucket.invalid(segment, ObjectKind::Log, error);
        let corrupt = |reason: String| invalid(tier::Error::Corrupt(reason));
        let chunks =
            ChunkIndex::new(segment, &indexes, self.bucket.chunk_bytes).map_err(invalid)?;
        let aborted = txn_index::decode(&indexes.transactions)
            .map_err(|at| corrupt(format!("its transaction index is corrupt at byte {at}")))?;
        let producers = producer_snapshot::decode(&indexes.producer_snapshot)
            .map_err(|reason| corrupt(format!("its producer snapshot is corrupt: {reason}")))?;
        let cipher = match indexes.encryption {
            Some(encryption) => Some(Box::pin(self.decrypt_object(encryption)).await?),
            None => None,
        };
        let open = producers.iter().map(|producer| producer.current_txn_first_offset);
        Ok(Arc::new(SegmentIndex {
            ends: (0..chunks.count()).map(|_| AtomicI64::new(i64::MAX)).collect(),
            first_open_offset: open.filter(|offset| *offset >= 0).min(),
            chunks,
            compressed,
            cipher,
            aborted,
        }))
    }

    /// Downloads and verifies a chunk, without the cache.
    pub(super) async fn download(
        &self,
        segment: &RemoteSegment,
        index: &Arc<SegmentIndex>,
        number: usize,
    ) -> Result<(Bytes, BatchTable), Failure> {
        let bytes = index.chunks.bytes(number);
        let invalid = |error| self.bucket.invalid(segment, ObjectKind::Log, error);
        let download = async {
            let compressed = index.compressed.as_ref().filter(|_| !bytes.is_empty());
            let range = match compressed {
                Some(compressed) => compressed.stored(&bytes).map_err(invalid)?,
                None => bytes.start.into()..bytes.end.into(),
            };
            self.take_fetch_quota(range.end - range.start).await;
            let key = self.bucket.key(segment, ObjectKind::Log);
            let stored = self.bucket.store.uncached().get_range(&key, range).await?;
            let (index, bytes) = (Arc::clone(index), bytes.clone());
            let verify = move || {
                let compressed = index.compressed.as_ref().filter(|_| !bytes.is_empty());
                let batches = match (&index.cipher, compressed) {
                    (Some(cipher), _) => {
                        let mut batches = Vec::from(stored);
                        cipher.stream.apply(bytes.start.into(), &mut batches);
                        batches.into()
                    }
                    (None, Some(compressed)) => compressed.extract(&bytes, &stored)?,
                    (None, None) => stored,
                };
                let table = index.chunks.verify(number, &batches)?;
                index.ends[number].store(table.next_offset(), Ordering::Relaxed);
                Ok((batches, table))
            };
            self.env.blocking(verify).await.map_err(invalid)
        };
        let result = download.await;
        if result.as_ref().is_err_and(Failure::is_corrupt) {
            self.cache.forget(segment.id);
        }
        self.counted(segment, bytes.len() as u64, result)
    }

    /// The batches of a piece from `offset` to the end of a chunk; empty if the piece has no more.
    /// It adds nothing to the cache, so that a scan evicts no reader's chunks.
    pub(super) async fn remote_batches(
        &self,
        piece: &Piece,
        offset: i64,
    ) -> Result<Batches, Failure> {
        let index = self.segment_index(&piece.segment).await?;
        let offsets = offset..piece.offsets.end;
        for number in index.chunks_from(offset) {
            if let Some(chunk) = self.cache.chunk((piece.segment.id, number))
                && let Some((range, next_offset)) = chunk.batches.slice(offsets.clone(), u32::MAX)
            {
                return Ok(Batches { bytes: self.read_cached(&chunk, range).await?, next_offset });
            }
            let _permit = self.loads.downloads.acquire().await;
            let (bytes, table) = self.download(&piece.segment, &index, number).await?;
            if let Some((range, next_offset)) = table.slice(offsets.clone(), u32::MAX) {
                let bytes = bytes.slice(range.start as usize..range.end as usize);
                return Ok(Batches { bytes, next_offset });
            }
            if table.next_offset() >= offsets.end {
                break;
            }
        }
        Ok(Batches { bytes: Bytes::new(), next_offset: offsets.end })
    }

    /// Copies bytes of a cached chunk into memory.
    pub(super) async fn read_cached(
        &self,
        chunk: &Chunk,
        bytes: Range<u32>,
    ) -> Result<Bytes, Failure> {
        let range = chunk.file.range(bytes.start.into(), bytes.len() as u64);
        let read = move || {
            let mut buffer = vec![0; bytes.len()];
            range.source.read_range(range.offset, &mut buffer)?;
            Ok(buffer.into())
        };
        self.env.blocking(read).await
    }

    fn counted<T>(
        &self,
        segment: &RemoteSegment,
        bytes: u64,
        result: Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.counters.add(&segment.topic, |counts| {
            counts.fetch_requests += 1;
            match result {
                Ok(_) => counts.fetch_bytes += bytes,
                Err(_) => counts.fetch_errors += 1,
            }
        });
        result
    }

    /// Brings a chunk into the cache. `depth` is 1 if a reader waits for it.
    pub(super) async fn cache_chunk(
        &self,
        segment: &RemoteSegment,
        number: usize,
        depth: usize,
    ) -> Result<(), Failure> {
        let index = self.segment_index(segment).await?;
        if number >= index.chunks.count() {
            return Ok(());
        }
        let (id, bytes) = ((segment.id, number), index.chunks.bytes(number).len() as u64);
        let limit = self.config.load().remote_log.cache_bytes.unsigned_abs();
        let descriptors = self.env.files().descriptor_shares().remote_chunks;
        let cell = self.cache.reserve(id, (bytes, depth), limit, descriptors, self.env.now())?;
        let fill = async || {
            let _permit = self.loads.downloads.acquire().await;
            let (bytes, batches) = self.download(segment, &index, number).await?;
            let create = self.temporary_file(bytes.len(), index.cipher.is_some())?;
            let env = self.env.clone();
            let store = move || -> Result<File, Failure> {
                let file = create()?;
                for (nth, piece) in bytes.chunks(WRITE_BYTES).enumerate() {
                    env.give_way();
                    file.write_all_at(piece, (nth * WRITE_BYTES) as u64)?;
                }
                Ok(file)
            };
            let file = self.env.blocking(store).await?;
            Ok::<_, Failure>(Arc::new(Chunk { file, batches, decided: Mutex::default() }))
        };
        let result = cell.get_or_try_init(fill).await.map(drop);
        let mut chunks = self.cache.chunks.lock();
        if let Some(slot) = chunks.get_mut(&id).filter(|slot| Arc::ptr_eq(&slot.chunk, &cell)) {
            slot.used = self.env.now();
            if !cell.initialized() {
                chunks.remove(&id);
            }
        }
        result
    }

    /// Returns a closure that creates an unlinked file, if the disk has room for `bytes`. Errors of
    /// such files do not take the log directory offline.
    pub(super) fn temporary_file(
        &self,
        bytes: usize,
        is_encrypted: bool,
    ) -> Result<impl FnOnce() -> Result<File, Failure> + Send + use<>, Failure> {
        let (dir, files, naming) =
            (self.dir()?.clone(), self.env.files().clone(), Arc::clone(&self.cache.naming));
        let random = self.env.random().clone();
        Ok(move || {
            dir.admit(bytes)?;
            let (path, _one_at_a_time) = (dir.path().join(TEMPORARY_FILE), naming.lock());
            // A file left by an earlier failure may still be open elsewhere.
            _ = files.remove_file(&path);
            let file = files.open(&path, OpenOptions::create_new())?;
            files.remove_file(&path)?;
            Ok(if is_encrypted { ephemeral(file, &random) } else { file })
        })
    }
}
