//! Tables on fjall: one keyspace for each partition of a store.
//!
//! A key of the store has the prefix 0. The checkpoint has the key 1, in the same keyspace, so that
//! one journal entry or one ingested run holds both. It sorts last, beside the newest windows:
//! files with older windows then overlap nothing new, and expire as a whole.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytes::{Buf, Bytes, BytesMut};
use env::Files;
use fjall::compaction::Leveled;
use fjall::compaction::filter::{self, CompactionFilter, ItemAccessor, Verdict};
use fjall::config::{
    BlockSizePolicy, BloomConstructionPolicy, FilterPolicy, FilterPolicyEntry, PartitioningPolicy,
    PinningPolicy, RestartIntervalPolicy,
};
use fjall::{AbstractTree, AnyTree, KeyspaceCreateOptions, PersistMode, SeqNo, Slice};
use parking_lot::Mutex;
use smallvec::SmallVec;

use super::budget::Budget;
use super::database::{Batch, CACHE, Entries, FixedEntries, Table};
use crate::StreamsError;

const DATA: u8 = 0;
const CHECKPOINT: &[u8] = &[1];
/// The values of an ingestion share allocations of this size.
const CHUNK_BYTES: usize = 16 << 10;
/// With this many files in level 0, a writer waits for compaction.
const LEVEL_0_FILES_MAX: usize = 12;
/// The smallest limit that fjall accepts.
const JOURNAL_BYTES_MAX: u64 = 64 << 20;
/// fjall accepts no limit below the first.
const OPEN_FILES: std::ops::RangeInclusive<usize> = 10..=256;
/// A cache is scanned more often than a store, so its blocks are larger.
const CACHE_BLOCK_BYTES: u32 = 16 << 10;

/// The keys below which each keyspace may drop entries.
type Floors = Arc<Mutex<BTreeMap<String, Bytes>>>;

/// An open fjall database.
#[derive(Clone)]
pub(super) struct Keyspaces {
    database: fjall::Database,
    path: Arc<PathBuf>,
    floors: Floors,
    budget: Arc<Budget>,
}

impl Keyspaces {
    pub(super) fn open(
        files: &Files,
        path: &Path,
        budget: &Arc<Budget>,
    ) -> Result<Self, StreamsError> {
        /// The first configuration has the block cache of the process.
        static FIRST: OnceLock<fjall::Config> = OnceLock::new();
        let first = FIRST.get_or_init(|| {
            fjall::Database::builder(path).cache_size(budget.block_cache_bytes()).into_config()
        });
        budget.reserve_shared();
        // A server has one database for stores, and one for caches.
        let open_files = files.descriptor_shares().state_stores / 2;
        let open_files = open_files.clamp(*OPEN_FILES.start(), *OPEN_FILES.end());
        let floors = Floors::default();
        let shared = Arc::clone(&floors);
        let mut config = fjall::Database::builder(path)
            .worker_threads(1)
            .max_journaling_size(JOURNAL_BYTES_MAX)
            .max_cached_files(Some(open_files))
            .with_compaction_filter_factories(Arc::new(move |name| {
                Some(Arc::new(Expiry { name: name.to_owned(), floors: Arc::clone(&shared) }))
            }))
            .into_config();
        config.cache = Arc::clone(&first.cache);
        // Recovery asserts what it reads.
        let opened = catch_unwind(AssertUnwindSafe(|| fjall::Database::open(config)));
        let database = opened.unwrap_or(Err(fjall::Error::Unrecoverable));
        let database = database.map_err(|error| explain(path, &error))?;
        Ok(Self { database, path: Arc::new(path.to_owned()), floors, budget: Arc::clone(budget) })
    }

    fn error(&self, error: impl Into<fjall::Error>) -> StreamsError {
        explain(&self.path, &error.into())
    }

    pub(super) fn exists(&self, name: &str) -> bool {
        self.database.keyspace_exists(name)
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.database.list_keyspace_names().iter().map(ToString::to_string).collect()
    }

    fn keyspace(&self, name: &str) -> Result<fjall::Keyspace, StreamsError> {
        // Partitioned, unpinned filters and indexes stay within the block cache at any size.
        let options = || {
            let bloom = FilterPolicyEntry::Bloom(BloomConstructionPolicy::BitsPerKey(10.0));
            let mut options = KeyspaceCreateOptions::default();
            if name.starts_with(CACHE) {
                // A scan would have to allocate each key that shares a prefix with the one before.
                options = options
                    .data_block_restart_interval_policy(RestartIntervalPolicy::all(1))
                    .data_block_size_policy(BlockSizePolicy::all(CACHE_BLOCK_BYTES));
            }
            options
                .max_memtable_size(self.budget.memtable_bytes())
                .filter_policy(FilterPolicy::all(bloom))
                .filter_block_partitioning_policy(PartitioningPolicy::all(true))
                .index_block_partitioning_policy(PartitioningPolicy::all(true))
                .filter_block_pinning_policy(PinningPolicy::all(false))
                .index_block_pinning_policy(PinningPolicy::all(false))
        };
        self.database.keyspace(name, options).map_err(|error| self.error(error))
    }

    /// Opens a table, or creates it.
    pub(super) fn table(&self, name: &str) -> Result<Arc<dyn Table>, StreamsError> {
        Ok(Arc::new(Keyspace { keyspace: self.keyspace(name)?, all: self.clone() }))
    }

    pub(super) fn delete(&self, name: &str) -> Result<(), StreamsError> {
        self.floors.lock().remove(name);
        if !self.exists(name) {
            return Ok(());
        }
        self.database.delete_keyspace(self.keyspace(name)?).map_err(|error| self.error(error))
    }

    /// Flushes the largest memtable if all together exceed their share of the budget.
    fn bound_memtables(&self) -> Result<(), StreamsError> {
        // The database's own count is cheap, but too high: an ingestion flushes without telling it.
        if self.database.write_buffer_size() <= self.budget.memtable_bytes() {
            return Ok(());
        }
        let all = self.database.supervisor.keyspaces.read().map(|all| all.clone());
        let all = all.map_err(|_| self.error(fjall::Error::Poisoned))?;
        let size = |keyspace: &&fjall::Keyspace| keyspace.tree.active_memtable().size();
        if all.values().map(|keyspace| size(&keyspace)).sum::<u64>() > self.budget.memtable_bytes()
            && let Some(largest) = all.values().max_by_key(size)
        {
            largest.rotate_memtable().map_err(|error| self.error(error))?;
        }
        Ok(())
    }
}

fn explain(path: &Path, error: &fjall::Error) -> StreamsError {
    use std::io::ErrorKind::{AlreadyExists, InvalidData, NotFound, UnexpectedEof};
    let path = path.to_owned();
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error))
            if !matches!(error.kind(), AlreadyExists | InvalidData | NotFound | UnexpectedEof) =>
        {
            StreamsError::StateDirectory { path, reason: error.to_string() }
        }
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => {
            StreamsError::CorruptState { path, reason: error.to_string() }
        }
        fjall::Error::Poisoned => {
            let reason = "an earlier write failed; is the disk full?".to_owned();
            StreamsError::StateDirectory { path, reason }
        }
        fjall::Error::Locked => {
            StreamsError::StateDirectory { path, reason: "it is in use".to_owned() }
        }
        fjall::Error::Storage(fjall::LsmError::ChecksumMismatch { .. }) => {
            StreamsError::CorruptState { path, reason: "checksum mismatch".to_owned() }
        }
        other => StreamsError::CorruptState { path, reason: format!("{other:?}") },
    }
}

struct Keyspace {
    keyspace: fjall::Keyspace,
    all: Keyspaces,
}

fn data_key(key: &[u8]) -> SmallVec<u8, 64> {
    let mut prefixed = SmallVec::with_capacity(key.len() + 1);
    prefixed.push(DATA);
    prefixed.extend_from_slice_copy(key);
    prefixed
}

impl Keyspace {
    fn entry(&self, guard: fjall::Guard) -> Result<(Bytes, Bytes), StreamsError> {
        let (key, value) = guard.into_inner().map_err(|error| self.all.error(error))?;
        Ok((Bytes::from(key).slice(1..), value.into()))
    }

    fn append(&self, batch: Batch<'_, '_>) -> fjall::Result<()> {
        let mut journal = self.all.database.batch();
        for (key, value) in batch.changes {
            let key = Slice::fused(&[DATA], key);
            match value {
                Some(value) => journal.insert(&self.keyspace, key, value),
                None => journal.remove(&self.keyspace, key),
            }
        }
        journal.insert(&self.keyspace, CHECKPOINT, batch.checkpoint);
        journal.commit()
    }

    /// Writes a file, past the journal and the memtable.
    fn ingest(&self, batch: Batch<'_, '_>) -> fjall::Result<()> {
        let mut ingestion = self.keyspace.start_ingestion()?;
        let mut chunk = BytesMut::new();
        for (key, value) in batch.changes {
            let key = Slice::fused(&[DATA], key);
            match value {
                Some(value) => {
                    if chunk.capacity() < value.len() {
                        chunk = BytesMut::with_capacity(CHUNK_BYTES.max(value.len()));
                    }
                    chunk.extend_from_slice(value);
                    ingestion.write(key, chunk.split().freeze())?;
                }
                None => ingestion.write_tombstone(key)?,
            }
        }
        ingestion.write(CHECKPOINT, batch.checkpoint)?;
        ingestion.finish()
    }
}

impl Table for Keyspace {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StreamsError> {
        let value = self.keyspace.get(data_key(key)).map_err(|error| self.all.error(error))?;
        Ok(value.map(Bytes::from))
    }

    fn scan(&self, from: &[u8], to: &[u8], reverse: bool) -> Entries<'_> {
        let range = self.keyspace.range(data_key(from)..data_key(to));
        if reverse {
            Box::new(range.rev().map(|guard| self.entry(guard)))
        } else {
            Box::new(range.map(|guard| self.entry(guard)))
        }
    }

    fn entries(&self) -> FixedEntries {
        let AnyTree::Standard(tree) = &self.keyspace.tree else {
            return Box::new(std::iter::once(Err(self.all.error(fjall::Error::Unrecoverable))));
        };
        // The iterator keeps its files, and nothing is in a memtable. A snapshot would keep the files
        // of all tables.
        let path = Arc::clone(&self.all.path);
        Box::new(tree.create_iter(SeqNo::MAX, None).map_while(move |entry| match entry {
            Ok((key, value)) => {
                let mut key = Bytes::from(key);
                (key.try_get_u8().ok()? == DATA).then(|| Ok((key, Bytes::from(value))))
            }
            Err(error) => Some(Err(explain(&path, &error.into()))),
        }))
    }

    fn trim(&self) -> Result<(), StreamsError> {
        let mut versions = self.keyspace.tree.get_version_history_lock();
        versions
            .maintenance(self.keyspace.path(), SeqNo::MAX)
            .map_err(|error| self.all.error(error))
    }

    fn checkpoint(&self) -> Result<Option<Bytes>, StreamsError> {
        let value = self.keyspace.get(CHECKPOINT).map_err(|error| self.all.error(error))?;
        Ok(value.map(Bytes::from))
    }

    fn write(&self, batch: Batch<'_, '_>) -> Result<(), StreamsError> {
        let written = if batch.is_large { self.ingest(batch) } else { self.append(batch) };
        written.map_err(|error| self.all.error(error))?;
        self.all.bound_memtables()
    }

    fn is_stalled(&self) -> Result<bool, StreamsError> {
        // Fails if the compaction thread has failed, which an ingestion would not notice.
        self.all.database.persist(PersistMode::Buffer).map_err(|error| self.all.error(error))?;
        let is_stalled = || self.keyspace.l0_table_count() >= LEVEL_0_FILES_MAX;
        if is_stalled() {
            // fjall takes only one step of compaction for each ingestion, so waiting may not help.
            let unread = self.all.database.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
            let step = self.keyspace.tree.compact(Arc::new(Leveled::default()), unread);
            step.map_err(|error| self.all.error(error))?;
        }
        Ok(is_stalled())
    }

    fn expire(&self, floor: &Bytes) -> Result<(), StreamsError> {
        // The checkpoint with this floor must be durable before the keys below it go.
        self.all.database.persist(PersistMode::SyncData).map_err(|error| self.all.error(error))?;
        self.all.floors.lock().insert(self.keyspace.name().to_string(), floor.clone());
        self.keyspace.tree.drop_range(..data_key(floor)).map_err(|error| self.all.error(error))
    }

    fn approximate_len(&self) -> u64 {
        self.keyspace.approximate_len().saturating_sub(1) as u64
    }

    fn disk_bytes(&self) -> u64 {
        self.keyspace.disk_space()
    }
}

/// Drops expired keys from the files that also hold live ones, when they are compacted.
struct Expiry {
    name: String,
    floors: Floors,
}

// Each change of the floors is a single insertion or removal.
impl std::panic::RefUnwindSafe for Expiry {}

struct Below(Bytes);

impl filter::Factory for Expiry {
    fn name(&self) -> &str {
        "expiry"
    }

    fn make_filter(&self, _: &filter::Context) -> Box<dyn CompactionFilter> {
        Box::new(Below(self.floors.lock().get(&self.name).cloned().unwrap_or_default()))
    }
}

impl CompactionFilter for Below {
    fn filter_item(
        &mut self,
        item: ItemAccessor<'_>,
        _: &filter::Context,
    ) -> filter::CompactionFilterResult {
        Ok(match item.key().split_first() {
            Some((&DATA, key)) if key < &self.0[..] => Verdict::Destroy,
            _ => Verdict::Keep,
        })
    }
}
