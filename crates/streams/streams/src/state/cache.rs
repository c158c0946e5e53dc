//! Ordered maps whose host can build them again: a write buffer over a table, without a changelog.
//!
//! A flush writes the buffer as a file of its own, never to the database's journal. So a cache that is
//! deleted leaves nothing on the disk. A cache outlives its process only if its last flush had a
//! checkpoint, which says what the entries reflect.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use env::Env;
use parking_lot::Mutex;

use super::ApplicationState;
use super::database::{Batch, CACHE, Database, FixedEntries, Table};
use super::key::Key;
use crate::StreamsError;

/// The memory of a buffered entry beside its value and a long key.
const ENTRY_BYTES: usize = 112;
/// The pause while compaction catches up.
const STALL: Duration = Duration::from_millis(20);

/// `None` is a tombstone.
type Buffer = BTreeMap<Key, Option<Box<[u8]>>>;

/// The caches in one directory.
#[derive(Clone)]
pub struct Caches(Arc<Shared>);

struct Shared {
    env: Env,
    database: Arc<dyn Database>,
    disk_bytes: AtomicU64,
    /// Holds the directory's lock.
    _state: ApplicationState,
}

/// The table of one cache. The last owner deletes it, unless it is kept.
struct Files {
    shared: Arc<Shared>,
    name: String,
    table: OnceLock<Arc<dyn Table>>,
    /// The number of the last flush. It is locked during one.
    flushed: Mutex<u64>,
    disk_bytes: AtomicU64,
    is_kept: AtomicBool,
}

/// An ordered map. Reads may block.
pub struct Cache {
    /// A write copies it while a cursor shares it.
    buffer: Arc<Buffer>,
    buffered_bytes: usize,
    files: Arc<Files>,
    /// The flushes that have begun.
    flushes: u64,
}

/// The entries that a cache had at one time, in their order.
pub struct CacheCursor {
    buffer: Arc<Buffer>,
    /// The first buffered key that was not visited; `None` after the last.
    next_buffered: Option<Key>,
    stored: FixedEntries,
    next_stored: Option<(Bytes, Bytes)>,
    /// Declared last, so that the files outlive their iterator.
    _files: Arc<Files>,
}

impl Caches {
    pub(super) fn open(env: &Env, state: ApplicationState) -> Result<Self, StreamsError> {
        let missing = || StreamsError::Config("caches need a state directory".to_owned());
        let database = state.database.clone().ok_or_else(missing)?;
        database.delete_if_corrupt()?;
        let disk_bytes = AtomicU64::new(0);
        Ok(Self(Arc::new(Shared { env: env.clone(), database, disk_bytes, _state: state })))
    }

    fn cache(&self, name: String) -> Cache {
        let files = Arc::new(Files {
            shared: Arc::clone(&self.0),
            name,
            table: OnceLock::new(),
            flushed: Mutex::new(0),
            disk_bytes: AtomicU64::new(0),
            is_kept: AtomicBool::new(false),
        });
        Cache { buffer: Arc::default(), buffered_bytes: 0, files, flushes: 0 }
    }

    /// Returns the caches of earlier processes with their checkpoints, and deletes those that have
    /// none. It must be the first call, and blocks.
    ///
    /// # Errors
    /// The database cannot be read.
    pub fn stored(&self) -> Result<Vec<(Cache, Bytes)>, StreamsError> {
        let database = &self.0.database;
        let mut all = Vec::new();
        for name in database.table_names()? {
            let Some(table) = database.table(&name)? else { continue };
            match table.checkpoint() {
                Ok(Some(checkpoint)) if !checkpoint.is_empty() => {
                    let cache = self.cache(name);
                    cache.files.table.get_or_init(|| table);
                    cache.files.is_kept.store(true, Relaxed);
                    cache.files.measure();
                    all.push((cache, Bytes::copy_from_slice(&checkpoint)));
                }
                Ok(_) | Err(StreamsError::CorruptState { .. }) => database.delete_table(&name)?,
                Err(error) => return Err(error),
            }
        }
        Ok(all)
    }

    /// Returns an empty cache. It has no files before its first flush.
    pub fn create(&self) -> Cache {
        self.cache(format!("{CACHE}{:016x}", self.0.env.random().u64()))
    }

    /// The size of the files of all caches.
    pub fn disk_bytes(&self) -> u64 {
        self.0.disk_bytes.load(Relaxed)
    }
}

impl Files {
    fn measure(&self) {
        let bytes = self.table.get().map_or(0, |table| table.disk_bytes());
        let before = self.disk_bytes.swap(bytes, Relaxed);
        self.shared.disk_bytes.fetch_add(bytes.wrapping_sub(before), Relaxed);
    }

    /// Returns false if compaction has to catch up first.
    fn write(&self, number: u64, buffer: &Buffer, checkpoint: Bytes) -> Result<bool, StreamsError> {
        let mut flushed = self.flushed.lock();
        // A flush that was cancelled may come after the next, which had all of its entries.
        if *flushed > number {
            return Ok(true);
        }
        let table = match self.table.get() {
            Some(table) => table,
            None => {
                let created = self.shared.database.create_table(&self.name)?;
                self.table.get_or_init(|| created)
            }
        };
        if table.is_stalled()? {
            return Ok(false);
        }
        let mut changes = buffer.iter().map(|(key, value)| (&**key, value.as_deref()));
        table.write(Batch { changes: &mut changes, is_large: true, checkpoint })?;
        *flushed = number;
        table.trim()?;
        self.measure();
        Ok(true)
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        self.shared.disk_bytes.fetch_sub(self.disk_bytes.load(Relaxed), Relaxed);
        if self.table.take().is_none() || self.is_kept.load(Relaxed) {
            return;
        }
        let shared = Arc::clone(&self.shared);
        let name = std::mem::take(&mut self.name);
        drop(self.shared.env.blocking(move || {
            if let Err(error) = shared.database.delete_table(&name) {
                tracing::warn!("cannot delete a cache: {error}");
            }
        }));
    }
}

impl Cache {
    /// The maximum length of a key.
    pub const KEY_BYTES_MAX: usize = super::database::KEY_BYTES_MAX;

    /// Returns the value of a key.
    ///
    /// # Errors
    /// Its file cannot be read.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StreamsError> {
        match self.buffer.get::<Key>(&Key::new(key)) {
            Some(buffered) => Ok(buffered.as_deref().map(Bytes::copy_from_slice)),
            None => self.files.table.get().map_or(Ok(None), |table| table.get(key)),
        }
    }

    /// Sets the value of a key in the buffer; `None` deletes it.
    pub fn put(&mut self, key: &[u8], value: Option<&[u8]>) {
        let size = |length: usize| ENTRY_BYTES + Key::heap_bytes(key) + length;
        let is_needed = value.is_some() || self.has_files();
        let buffer = Arc::make_mut(&mut self.buffer);
        let old = if is_needed {
            self.buffered_bytes += size(value.map_or(0, <[u8]>::len));
            buffer.insert(Key::new(key), value.map(Box::from))
        } else {
            buffer.remove::<Key>(&Key::new(key))
        };
        self.buffered_bytes -= old.map_or(0, |old| size(old.map_or(0, |value| value.len())));
    }

    /// The memory that a flush frees.
    pub fn buffered_bytes(&self) -> usize {
        self.buffered_bytes
    }

    /// Whether a flush has begun, in this process or an earlier one.
    pub fn has_files(&self) -> bool {
        self.flushes > 0 || self.files.table.get().is_some()
    }

    /// The size of its files.
    pub fn disk_bytes(&self) -> u64 {
        self.files.disk_bytes.load(Relaxed)
    }

    /// Moves the buffer to the disk, atomically with a checkpoint, which may be empty. Cancel safe.
    ///
    /// # Errors
    /// The files cannot be written. The cache still has all entries.
    pub async fn flush(&mut self, checkpoint: Bytes) -> Result<(), StreamsError> {
        self.flushes += 1;
        self.files.is_kept.store(!checkpoint.is_empty(), Relaxed);
        let env = self.files.shared.env.clone();
        loop {
            let files = Arc::clone(&self.files);
            let buffer = Arc::clone(&self.buffer);
            let checkpoint = checkpoint.clone();
            let number = self.flushes;
            if env.blocking(move || files.write(number, &buffer, checkpoint)).await? {
                break;
            }
            env.sleep(STALL).await;
        }
        self.buffer = Arc::default();
        self.buffered_bytes = 0;
        Ok(())
    }

    /// Deletes the files that compaction has replaced since the last flush, in the background.
    pub fn trim(&self) {
        let files = Arc::clone(&self.files);
        drop(self.files.shared.env.blocking(move || {
            if let Some(Err(error)) = files.table.get().map(|table| table.trim()) {
                tracing::warn!("cannot delete the old files of a cache: {error}");
            }
            files.measure();
        }));
    }

    /// Has its files deleted once it and its cursors are dropped.
    pub fn discard(&self) {
        self.files.is_kept.store(false, Relaxed);
    }

    /// Returns its present entries. Later writes do not change them.
    pub fn cursor(&self) -> CacheCursor {
        let stored: FixedEntries = match self.files.table.get() {
            Some(table) => table.entries(),
            None => Box::new(std::iter::empty()),
        };
        CacheCursor {
            next_buffered: self.buffer.keys().next().cloned(),
            buffer: Arc::clone(&self.buffer),
            stored,
            next_stored: None,
            _files: Arc::clone(&self.files),
        }
    }
}

impl CacheCursor {
    /// Visits the next keys and values until `visit` returns false. Returns false if none was left.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn visit(
        &mut self,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<bool, StreamsError> {
        let Self { buffer, next_buffered, stored, next_stored, .. } = self;
        let rest =
            next_buffered.as_ref().map(|key| buffer.range::<Key, _>((Included(key), Unbounded)));
        let mut buffered = rest.into_iter().flatten().peekable();
        let has_stopped = loop {
            if next_stored.is_none() {
                *next_stored = stored.next().transpose()?;
                if next_stored.is_none() {
                    // The table's iterator may go on past its end.
                    *stored = Box::new(std::iter::empty());
                }
            }
            let stored_key = next_stored.as_ref().map(|(key, _)| &key[..]);
            let is_first = |key: &[u8]| stored_key.is_none_or(|other| key <= other);
            let goes_on = if let Some((key, value)) = buffered.next_if(|(key, _)| is_first(key)) {
                next_stored.take_if(|(other, _)| other[..] == key[..]);
                value.as_deref().is_none_or(|value| visit(key, value))
            } else if let Some((key, value)) = next_stored.take() {
                visit(&key, &value)
            } else {
                break false;
            };
            if !goes_on {
                break true;
            }
        };
        let next = buffered.next().map(|(key, _)| key.clone());
        *next_buffered = next;
        Ok(has_stopped)
    }
}

#[cfg(test)]
mod tests {
    use env::{OsOptions, TempDir};

    use super::*;
    use crate::LocalState;

    type Model = BTreeMap<Vec<u8>, Vec<u8>>;

    /// Stops after each entry.
    fn entries(mut cursor: CacheCursor) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut all = Vec::new();
        let mut visit = |key: &[u8], value: &[u8]| {
            all.push((key.to_vec(), value.to_vec()));
            false
        };
        while cursor.visit(&mut visit).unwrap() {}
        all
    }

    #[test]
    fn a_cache_agrees_with_a_map_and_only_a_checkpoint_keeps_it() {
        let directory = TempDir::new().unwrap();
        let env = Env::os(&OsOptions::default()).unwrap();
        let caches = LocalState::in_directory(&env, directory.path(), false).caches(&env).unwrap();
        let random = env::Random::seeded(1);
        let mut model = Model::new();
        let mut cache = caches.create();
        let mut temporary = caches.create();
        env.block_on(async {
            for round in 0..4 {
                let earlier = cache.cursor();
                let expected = Vec::from_iter(model.clone());
                for _ in 0..200 {
                    let key = vec![random.below(100) as u8; 1 + 50 * random.below(2) as usize];
                    let value = random.chance(2, 3).then(|| vec![round; 3]);
                    cache.put(&key, value.as_deref());
                    match value {
                        Some(value) => model.insert(key.clone(), value),
                        None => model.remove(&key),
                    };
                    assert_eq!(cache.get(&key).unwrap().map(Vec::from).as_ref(), model.get(&key));
                }
                assert_eq!(entries(cache.cursor()), Vec::from_iter(model.clone()));
                cache.flush(Bytes::from(vec![round])).await.unwrap();
                assert_eq!(entries(earlier), expected);
            }
            temporary.put(b"key", Some(b"value"));
            temporary.flush(Bytes::new()).await.unwrap();
        });
        drop(cache);
        let stored = caches.stored().unwrap();
        let [(kept, checkpoint)] = &stored[..] else { panic!("{} caches", stored.len()) };
        assert_eq!(checkpoint[..], [3]);
        assert_eq!(entries(kept.cursor()), Vec::from_iter(model));
    }
}
