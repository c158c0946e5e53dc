//! The map from keys to rows: in memory while it fits, otherwise in a temporary fjall database.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use aws_lc_rs::digest::{SHA256, digest};
use bytes::{Buf, BufMut};
use env::Env;
use fjall::compaction::Leveled;
use fjall::config::{
    BloomConstructionPolicy, FilterPolicy, FilterPolicyEntry, PartitioningPolicy, PinningPolicy,
};
use fjall::{AbstractTree, Database, Keyspace, KeyspaceCreateOptions};
use parking_lot::Mutex;

use super::Origin;
use crate::error::Error;
use crate::memory::{Account, Budget};

/// Of a longer key, the rest is replaced by a hash.
const KEY_PREFIX_BYTES: usize = 48;
/// What a buffered key needs besides its own bytes, in a tree whose nodes are half full.
const ENTRY_BYTES: usize = 104;
/// With this many files in level 0, the writer helps to compact.
const LEVEL_0_FILES_MAX: usize = 12;

/// A key of bounded size.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key(Box<[u8]>);

impl Key {
    pub(super) fn new(encoded: &[u8]) -> Self {
        Key(match encoded.split_at_checked(KEY_PREFIX_BYTES) {
            Some((prefix, rest)) => [prefix, digest(&SHA256, rest).as_ref()].concat().into(),
            None => encoded.into(),
        })
    }
}

/// The last change of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Slot {
    /// The index's number of a data file, or [`Slot::DELETED`].
    pub(super) file: u64,
    pub(super) position: u64,
    pub(super) origin: Origin,
}

impl Slot {
    pub(super) const DELETED: u64 = 0;

    fn encode(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(28);
        bytes.put_u64(self.file);
        bytes.put_u64(self.position);
        bytes.put_i32(self.origin.partition);
        bytes.put_i64(self.origin.timestamp);
        bytes
    }

    fn decode(mut bytes: &[u8]) -> Result<Self, bytes::TryGetError> {
        let (file, position) = (bytes.try_get_u64()?, bytes.try_get_u64()?);
        let origin = Origin { partition: bytes.try_get_i32()?, timestamp: bytes.try_get_i64()? };
        Ok(Slot { file, position, origin })
    }
}

/// The memory and the database for the keys of all tables of a node.
pub(crate) struct KeyStore {
    env: Env,
    directory: PathBuf,
    pub(crate) buffers: Arc<Budget>,
    cache_bytes: usize,
    /// Open only while a table has keys in it.
    database: Mutex<Weak<Database>>,
}

impl KeyStore {
    pub(crate) fn new(env: &Env, directory: PathBuf, memory_bytes: usize) -> Arc<Self> {
        let half = memory_bytes / 2;
        Arc::new(KeyStore {
            env: env.clone(),
            directory,
            buffers: Budget::new(half),
            cache_bytes: half,
            database: Mutex::default(),
        })
    }

    fn failed(&self, error: &dyn Display) -> Error {
        Error::Retry(format!("the key index in {} failed: {error}", self.directory.display()))
    }

    fn create(&self) -> fjall::Result<Spilled> {
        let name = format!("{:016x}", self.env.random().u64());
        let mut open = self.database.lock();
        let database = if let Some(database) = open.upgrade() {
            database
        } else {
            // What a killed process has left is of no use, and not in the way if it stays.
            _ = self.env.files().remove_dir_all(&self.directory);
            let builder =
                Database::builder(self.directory.join(&name)).temporary(true).worker_threads(1);
            let files = self.env.files().descriptor_shares().state_stores.clamp(10, 256);
            Arc::new(
                builder.cache_size(self.cache_bytes as u64).max_cached_files(Some(files)).open()?,
            )
        };
        *open = Arc::downgrade(&database);
        // Filters and block indexes must be evictable, or memory would grow with the keys.
        let keyspace = database.keyspace(&name, || {
            KeyspaceCreateOptions::default()
                .filter_policy(FilterPolicy::all(FilterPolicyEntry::Bloom(
                    BloomConstructionPolicy::BitsPerKey(10.0),
                )))
                .filter_block_partitioning_policy(PartitioningPolicy::all(true))
                .index_block_partitioning_policy(PartitioningPolicy::all(true))
                .filter_block_pinning_policy(PinningPolicy::all(false))
                .index_block_pinning_policy(PinningPolicy::all(false))
        })?;
        Ok(Spilled { keyspace, database })
    }
}

struct Spilled {
    keyspace: Keyspace,
    database: Arc<Database>,
}

impl Spilled {
    /// Writes a sorted file, which needs neither journal nor memtable.
    fn ingest(&self, buffer: BTreeMap<Key, Slot>) -> fjall::Result<()> {
        let mut ingestion = self.keyspace.start_ingestion()?;
        for (key, slot) in buffer {
            ingestion.write(key.0.into_vec(), slot.encode())?;
        }
        ingestion.finish()?;
        // fjall takes only one step of compaction for each ingestion.
        for _ in LEVEL_0_FILES_MAX..=self.keyspace.l0_table_count() {
            let unread = self.database.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
            self.keyspace.tree.compact(Arc::new(Leveled::default()), unread)?;
        }
        Ok(())
    }
}

impl Drop for Spilled {
    fn drop(&mut self) {
        // If this fails, the files go with the database.
        _ = self.database.delete_keyspace(self.keyspace.clone());
    }
}

/// The keys of one table.
pub(super) struct Keys {
    store: Arc<KeyStore>,
    buffer: BTreeMap<Key, Slot>,
    account: Account,
    spilled: Option<Spilled>,
    /// Whether keys may have been lost to a disk error.
    pub(super) is_broken: bool,
}

impl Keys {
    pub(super) fn new(store: &Arc<KeyStore>) -> Self {
        Keys {
            store: Arc::clone(store),
            buffer: BTreeMap::new(),
            account: store.buffers.account(),
            spilled: None,
            is_broken: false,
        }
    }

    pub(super) fn get(&mut self, key: &Key) -> Result<Option<Slot>, Error> {
        let buffered = self.buffer.get(key).copied();
        let (None, Some(spilled)) = (buffered, &self.spilled) else { return Ok(buffered) };
        let slot = match spilled.keyspace.get(&key.0) {
            Ok(found) => found
                .map(|it| Slot::decode(&it))
                .transpose()
                .map_err(|error| self.store.failed(&error)),
            Err(error) => Err(self.store.failed(&error)),
        };
        self.is_broken |= slot.is_err();
        slot
    }

    pub(super) async fn insert(&mut self, key: Key, slot: Slot) -> Result<(), Error> {
        let bytes = ENTRY_BYTES + key.0.len();
        if self.buffer.insert(key, slot).is_none() {
            self.account.add(bytes);
        }
        self.free_memory().await
    }

    /// Moves the buffer to the disk if memory is short.
    pub(super) async fn free_memory(&mut self) -> Result<(), Error> {
        if !self.account.must_free() {
            return Ok(());
        }
        let was_broken = std::mem::replace(&mut self.is_broken, true);
        let (store, spilled, buffer) =
            (Arc::clone(&self.store), self.spilled.take(), std::mem::take(&mut self.buffer));
        let writing = self.store.env.blocking(move || {
            let spilled = spilled.map_or_else(|| store.create(), Ok)?;
            spilled.ingest(buffer).map(|()| spilled)
        });
        let written = writing.await;
        self.account.set(0);
        self.spilled = Some(written.map_err(|error| self.store.failed(&error))?);
        self.is_broken = was_broken;
        Ok(())
    }
}
