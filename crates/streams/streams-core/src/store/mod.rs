//! State stores: four kinds, with a cache and a changelog, over one ordered byte map.
//!
//! Changelogs have Kafka Streams' bytes. The storage has a layout of its own, in which every value
//! starts with its timestamp and a changelog key is a suffix of the storage key:
//!
//! | Entry | Storage key |
//! |---|---|
//! | key-value, buffer | `1`, key |
//! | versioned | `1`, key length, key, timestamp |
//! | expiry index (TTL, versioned) | `0`, timestamp, storage key |
//! | window | segment, key length, key, start, sequence number |
//! | session | segment, key length, key, end, start |
//! | [`Progress`] | `255` |

mod cache;
mod cursor;
mod descriptor;
mod expiry;
mod key_value;
mod limits;
mod recent_keys;
mod segments;
mod storage;
mod time_cursor;
mod versioned;
mod windowed;

use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use cache::Cache;
pub(crate) use cache::Flushed;
pub(crate) use cursor::Cursor;
pub(crate) use descriptor::StoreDefinition;
pub use descriptor::{StoreDescriptor, StoreKind};
pub use key_value::{KeyValueStore, Range};
pub(crate) use limits::Limits;
pub use storage::{MemoryStorage, Storage};
pub(crate) use time_cursor::TimeCursor;
pub use versioned::{Version, VersionedStore};
pub use windowed::{SessionStore, WindowStore};

use crate::bytes_reader::{Reader, i64_at};
use crate::error::Result;
use crate::object::{AnyData, Object};
use crate::record::RecordContext;
use crate::{Error, Headers, RawRecord};

const KEY_INLINE_BYTES: usize = 48;

pub(crate) type Key = SmallVec<u8, KEY_INLINE_BYTES>;

const INDEX: u8 = 0;
pub(crate) const DATA: u8 = 1;
const PROGRESS_KEY: &[u8] = &[255];

/// Inlined, so that parts of a fixed size are copied without a call.
#[inline(always)]
pub(crate) fn concat(parts: &[&[u8]]) -> Key {
    let (mut inline, mut length) = ([0; KEY_INLINE_BYTES], 0);
    for part in parts {
        let Some(room) = inline.get_mut(length..length + part.len()) else {
            return Key::from_vec(parts.concat());
        };
        room.copy_from_slice(part);
        length += part.len();
    }
    let mut key = Key::from(inline);
    key.truncate(length);
    key
}

/// A timestamp and a serialized value.
#[derive(Clone)]
pub(crate) struct Stored(pub Bytes);

impl Stored {
    pub(crate) fn new(timestamp: i64, value: &[u8]) -> Self {
        Self([&timestamp.to_be_bytes(), value].concat().into())
    }

    pub(crate) fn timestamp(&self) -> i64 {
        i64_at(&self.0, 0)
    }

    fn into_value(self) -> Bytes {
        let (header, mut bytes) = (self.0.len() - self.value().len(), self.0);
        bytes::Buf::advance(&mut bytes, header);
        bytes
    }

    pub(crate) fn value(&self) -> &[u8] {
        self.0.get(8..).unwrap_or_default()
    }
}

/// What a store remembers besides its entries.
#[derive(Clone, Copy, PartialEq)]
struct Progress {
    /// The latest window start, session end or version that was written.
    observed: i64,
    /// The last sequence number of a store that keeps duplicates.
    sequence: i32,
    /// Kept so that a changed window size cannot make existing segments unreadable.
    segment_interval: i64,
}

/// Changelog records that the task has yet to send.
#[derive(Default)]
pub(crate) struct Changes {
    pub bytes: Vec<u8>,
    /// The lengths of the key and the value in `bytes`, the timestamp and the headers.
    pub records: Vec<(usize, Option<usize>, i64, Headers)>,
}

/// One partition of a store.
///
/// A [`Task`](crate::Task) owns the stores that it writes. Standby replicas and interactive
/// queries open a store on its own.
pub struct StateStore {
    pub(crate) descriptor: Arc<StoreDescriptor>,
    storage: Box<dyn Storage>,
    cache: Option<Cache>,
    pub(crate) changes: Changes,
    pub(crate) limits: Limits,
    progress: Progress,
    saved: Progress,
    /// Segments before this time are deleted.
    deleted_below: i64,
    /// Windows and sessions from this time on are not deleted, since their result is still due.
    pub(crate) held_from: Option<i64>,
    /// No entry of the expiry index is earlier.
    next_expiry: i64,
    recent_keys: recent_keys::RecentKeys,
    scratch: Vec<u8>,
}

impl StateStore {
    /// Opens a store on its storage. Only the runtime needs this.
    pub fn open(descriptor: Arc<StoreDescriptor>, storage: Box<dyn Storage>) -> Result<Self> {
        let segment_interval = descriptor.definition.segment_interval.max(1);
        let progress = Progress { observed: -1, sequence: 0, segment_interval };
        let mut store = Self {
            descriptor,
            storage,
            cache: None,
            changes: Changes::default(),
            limits: Limits::NONE,
            progress,
            saved: progress,
            deleted_below: 0,
            held_from: None,
            next_expiry: 0,
            recent_keys: Default::default(),
            scratch: Vec::new(),
        };
        store.load_progress()?;
        Ok(store)
    }

    /// The key under which a key-value store keeps an entry in its storage.
    #[doc(hidden)]
    pub fn storage_key(key: &[u8]) -> Bytes {
        [&[DATA][..], key].concat().into()
    }

    /// The store's name, kind and changelog.
    pub fn descriptor(&self) -> &Arc<StoreDescriptor> {
        &self.descriptor
    }

    /// Closes the store and returns its storage. Only the runtime needs this.
    pub fn into_storage(self) -> Box<dyn Storage> {
        self.storage
    }

    /// Applies a record of the changelog.
    pub fn restore(&mut self, record: &RawRecord) -> Result<()> {
        let Some(key) = &record.key else { return Ok(()) };
        let value = record.value.as_deref().map(|value| Stored::new(record.timestamp, value));
        match self.descriptor.kind {
            StoreKind::KeyValue | StoreKind::Buffer => {
                let key = concat(&[&[DATA], key]);
                self.index_for_ttl(&key, value.as_ref())?;
                self.write(&key, value)
            }
            StoreKind::Window { .. } | StoreKind::Session { .. } => self.restore_window(key, value),
            StoreKind::Versioned { .. } => {
                self.write_version(&versioned::prefix(key), value, record.timestamp).map(drop)
            }
        }
    }

    /// Writes what the store holds in memory to the storage. Call it after restoring, before the
    /// storage commits; [`Task::flush`](crate::Task::flush) does it for a task's stores.
    pub fn checkpoint(&mut self) -> Result<()> {
        self.write_back()?;
        if self.progress != self.saved {
            let Progress { observed, sequence, segment_interval } = self.progress;
            let (observed, interval) = (observed.to_be_bytes(), segment_interval.to_be_bytes());
            let bytes = [&observed[..], &sequence.to_be_bytes(), &interval].concat();
            self.storage.put(PROGRESS_KEY, bytes.into())?;
            self.saved = self.progress;
        }
        Ok(())
    }

    fn load_progress(&mut self) -> Result<()> {
        if matches!(self.descriptor.kind, StoreKind::KeyValue | StoreKind::Buffer) {
            return Ok(());
        }
        let Some(bytes) = self.storage.get(PROGRESS_KEY)? else { return Ok(()) };
        let mut reader = Reader(&bytes);
        let (Some(observed), Some(sequence), Some(segment_interval @ 1..)) =
            (reader.i64(), reader.i32(), reader.i64())
        else {
            return Err(self.descriptor.corrupt());
        };
        self.progress = Progress { observed, sequence, segment_interval };
        self.saved = self.progress;
        Ok(())
    }

    /// Checks the kind and types of a typed view.
    fn view<K: 'static, V: 'static>(&mut self, is_kind: bool, kind: &str) -> Result<()> {
        let store = &self.descriptor;
        if !is_kind {
            return Err(Error::topology(format_args!("{store:?} is not a {kind} store")));
        }
        store.check_type::<K>("keys", &store.definition.key)?;
        store.check_type::<V>("values", &store.definition.value)?;
        // Another task writes a global store.
        if store.global && self.progress == self.saved { self.load_progress() } else { Ok(()) }
    }

    fn writer<'a>(&self, context: Option<&'a RecordContext>) -> Result<&'a RecordContext> {
        let name = &self.descriptor.name;
        context.ok_or_else(|| Error::topology(format_args!("store {name} is read-only here")))
    }

    /// The serialized key after `prefix`.
    pub(crate) fn encode_key(&mut self, prefix: &[u8], key: &AnyData) -> Result<Key> {
        self.scratch.clear();
        self.scratch.extend_from_slice(prefix);
        self.descriptor.write(&self.descriptor.definition.key, key, &mut self.scratch)?;
        Ok(Key::from(self.scratch.as_slice()))
    }

    pub(crate) fn encode(&mut self, value: Option<&AnyData>, time: i64) -> Result<Option<Stored>> {
        let serde = &self.descriptor.definition.value;
        let Some(value) = value.filter(|value| !serde.is_null(*value)) else { return Ok(None) };
        self.scratch.clear();
        self.scratch.extend_from_slice(&time.to_be_bytes());
        self.descriptor.write(serde, value, &mut self.scratch)?;
        Ok(Some(Stored(Bytes::copy_from_slice(&self.scratch))))
    }

    pub(crate) fn decode(&self, stored: &Stored) -> Result<Option<Object>> {
        self.descriptor.read(&self.descriptor.definition.value, stored.value())
    }

    /// The value and its timestamp.
    pub(crate) fn decode_timestamped(&self, stored: &Stored) -> Result<Option<(Object, i64)>> {
        Ok(self.decode(stored)?.map(|value| (value, stored.timestamp())))
    }

    fn decode_key(&self, bytes: &[u8]) -> Result<Object> {
        self.descriptor.read_key(&self.descriptor.definition.key, bytes)
    }

    /// The storage key of a table's key, which is windowed if the store is.
    pub(crate) fn table_key(&mut self, key: &AnyData) -> Result<Key> {
        if let Some(windowed) = self.descriptor.definition.windowed {
            let (key, window) = (windowed.split)(key);
            let key = self.encode_key(&[], key)?;
            Ok(self.window_key(&key, window))
        } else if self.is_versioned() {
            Ok(versioned::prefix(&self.encode_key(&[], key)?))
        } else {
            self.encode_key(&[DATA], key)
        }
    }

    /// The inverse of [`table_key`](Self::table_key), for stores that are not versioned.
    pub(crate) fn decode_table_key(&self, key: &[u8]) -> Result<Object> {
        let Some(windowed) = self.descriptor.definition.windowed else {
            return self.decode_key(&key[1..]);
        };
        Ok((windowed.wrap)(self.decode_key(self.plain_key(key))?, self.window_of(key)))
    }

    pub(crate) fn is_versioned(&self) -> bool {
        matches!(self.descriptor.kind, StoreKind::Versioned { .. })
    }

    /// The current value under a storage key.
    pub(crate) fn get(&mut self, key: &[u8]) -> Result<Option<Stored>> {
        if self.is_versioned() {
            return self.version_at(key, i64::MAX);
        }
        if self.is_expired(key) {
            return Ok(None);
        }
        let Some(cache) = &mut self.cache else { return Ok(self.storage.get(key)?.map(Stored)) };
        let slot = cached(cache, &*self.storage, key)?;
        Ok(cache.value(slot).cloned())
    }

    /// The value under a storage key, and its timestamp.
    pub(crate) fn get_decoded(&mut self, key: &[u8]) -> Result<Option<(Object, i64)>> {
        let expired = self.is_expired(key);
        let Some(cache) = self.cache.as_mut().filter(|_| !expired) else {
            return self.get(key)?.map_or(Ok(None), |stored| self.decode_timestamped(&stored));
        };
        // The first clone of the bytes would allocate.
        let slot = cached(cache, &*self.storage, key)?;
        let stored = self.cache.as_ref().and_then(|cache| cache.value(slot));
        stored.map_or(Ok(None), |stored| self.decode_timestamped(stored))
    }

    /// Writes and logs, now or when the cache is flushed. Not for versioned stores.
    pub(crate) fn put(
        &mut self,
        key: &[u8],
        value: Option<Stored>,
        context: &RecordContext,
    ) -> Result<()> {
        self.check(key, value.as_ref(), context.timestamp)?;
        self.index_for_ttl(key, value.as_ref())?;
        self.observe(key)?;
        if let Some(cache) = &mut self.cache {
            let slot = cached(cache, &*self.storage, key)?;
            cache.update(slot, value, context);
            return Ok(());
        }
        self.log(key, value.as_ref(), context);
        self.write(key, value)
    }

    fn write(&mut self, key: &[u8], value: Option<Stored>) -> Result<()> {
        write(&mut *self.storage, self.deleted_below, key, value)
    }

    /// A tombstone has the timestamp of `context`; a value has its own.
    pub(crate) fn log(&mut self, key: &[u8], value: Option<&Stored>, context: &RecordContext) {
        let key = &key[if self.retention().is_some() { segments::PREFIX } else { 1 }..];
        let (definition, mut headers) = (&self.descriptor.definition, Headers::default());
        if definition.logs_headers {
            headers = context.headers.clone();
        } else if definition.suppression && value.is_some() {
            headers.push("v", Some(Bytes::from_static(&[3])));
        }
        self.log_as(key, value, context.timestamp, headers);
    }

    fn log_as(&mut self, key: &[u8], value: Option<&Stored>, timestamp: i64, headers: Headers) {
        if self.descriptor.changelog.is_some() {
            let timestamp = value.map_or(timestamp, Stored::timestamp);
            let value = value.map(Stored::value);
            self.changes.bytes.extend_from_slice(key);
            self.changes.bytes.extend_from_slice(value.unwrap_or_default());
            self.changes.records.push((key.len(), value.map(<[u8]>::len), timestamp, headers));
        }
    }

    /// As [`Storage::scan`], with the cached updates.
    pub(crate) fn scan(
        &mut self,
        (from, to): (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        self.write_back()?;
        if from < to { self.storage.scan(from, to, reverse, limit, out) } else { Ok(()) }
    }

    /// The first or last entry of a range.
    pub(crate) fn first(
        &mut self,
        range: (&[u8], &[u8]),
        reverse: bool,
    ) -> Result<Option<(Bytes, Bytes)>> {
        let mut found = Vec::with_capacity(1);
        self.scan(range, reverse, 1, &mut found)?;
        Ok(found.pop())
    }

    fn write_back(&mut self) -> Result<()> {
        while let Some((key, value)) = self.cache.as_mut().and_then(Cache::pop_unwritten) {
            write(&mut *self.storage, self.deleted_below, key, value.cloned())?;
        }
        Ok(())
    }

    pub(crate) fn is_cached(&self) -> bool {
        self.cache.is_some()
    }

    /// Disabling requires that the cache is flushed.
    pub(crate) fn enable_cache(&mut self, enable: bool) {
        self.cache = enable.then(Cache::default);
    }

    /// Forgets what only a running task needs.
    pub(crate) fn release(&mut self) {
        (self.cache, self.changes, self.held_from) = (None, Changes::default(), None);
    }

    pub(crate) fn cache_bytes(&self) -> usize {
        self.cache.as_ref().map_or(0, |cache| cache.bytes)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.cache_bytes() + self.storage.memory_bytes() + self.changes.bytes.len()
    }

    pub(crate) fn has_pending(&self) -> bool {
        self.cache.as_ref().is_some_and(Cache::has_pending)
    }

    /// Starts a flush of the cache: each slot goes to [`flush_slot`](Self::flush_slot).
    pub(crate) fn take_pending(&mut self) -> Result<Vec<u32>> {
        self.write_back()?;
        Ok(self.cache.as_mut().map(Cache::take_pending).unwrap_or_default())
    }

    pub(crate) fn flush_slot(&mut self, slot: u32) -> Option<Flushed> {
        self.cache.as_mut()?.flush(slot)
    }

    /// Frees the cache, which must be flushed.
    pub(crate) fn clear_cache(&mut self) -> Result<()> {
        self.write_back()?;
        self.cache.iter_mut().for_each(Cache::clear);
        Ok(())
    }
}

/// The cache slot of `key`, filled from the storage if it is new.
fn cached(cache: &mut Cache, storage: &dyn Storage, key: &[u8]) -> Result<u32> {
    match cache.find(key) {
        Some(slot) => Ok(slot),
        None => Ok(cache.insert(key, storage.get(key)?.map(Stored))),
    }
}

fn write(
    storage: &mut dyn Storage,
    deleted_below: i64,
    key: &[u8],
    value: Option<Stored>,
) -> Result<()> {
    match value {
        _ if deleted_below > 0 && i64_at(key, 0) < deleted_below => Ok(()),
        Some(value) => storage.put(key, value.0),
        None => storage.delete(key),
    }
}
