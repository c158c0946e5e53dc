//! An ordered map of any size, in the memory that the pool can spare and otherwise on the disk.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use budget::{Account, Reservation};
use bytes::Bytes;
use ottla_streams::{Cache, CacheCursor, StreamsError};
use parking_lot::Mutex;
use sha1::{Digest, Sha1};
use sql_scalar::Error;

use super::disk::Disk;
use super::entry::{corrupt, put_bytes, take_bytes};
use crate::error::{ApiError, Result};
use crate::spill::{DISK_FULL, IO_ERROR};

/// Larger buffers make fewer files, and so less compaction.
const BUFFER_BYTES_MAX: usize = if cfg!(test) { 8 << 10 } else { 32 << 20 };
/// A smaller buffer is not worth a file.
pub(super) const FLUSH_BYTES_MIN: usize = if cfg!(test) { 8 << 10 } else { 1 << 20 };
/// The reservation grows in these steps, after the buffer. So a small map needs none.
const STEP_BYTES: usize = if cfg!(test) { 4 << 10 } else { 64 << 10 };
/// A digest replaces the rest of a key after so many bytes.
const PLAIN_KEY_BYTES_MAX: usize = 1_024;
const DIGEST_BYTES: usize = 20;

/// What of a map is encrypted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Secrecy {
    Nothing,
    /// For keys that are only numbers. They keep their order.
    Values,
    All,
}

pub(super) struct Map {
    cache: Cache,
    memory: Reservation,
    shared: Arc<Shared>,
}

struct Shared {
    disk: Arc<Disk>,
    secrecy: Secrecy,
    /// Set once a file could not be read.
    is_broken: AtomicBool,
}

/// The entries that a map had at one time.
pub(super) struct Cursor {
    /// It is never locked, but makes this `Sync`.
    cursor: Mutex<CacheCursor>,
    shared: Arc<Shared>,
    plain: Vec<u8>,
}

/// Returns a key as a [`Cursor`] has it. A map treats both alike.
pub(super) fn short(key: &[u8]) -> Cow<'_, [u8]> {
    if key.len() <= PLAIN_KEY_BYTES_MAX + DIGEST_BYTES {
        return Cow::Borrowed(key);
    }
    let (plain, rest) = key.split_at(PLAIN_KEY_BYTES_MAX);
    Cow::Owned([plain, &Sha1::digest(rest)[..]].concat())
}

fn disk_full() -> ApiError {
    let message = "the rows of tables would take half of the free disk space";
    let hint = "Free some space, or set ksql.streams.state.dir to a larger disk.";
    Error::new(DISK_FULL, message).with_hint(hint).into()
}

impl Shared {
    fn stored_key<'a>(&self, key: &'a [u8]) -> Cow<'a, [u8]> {
        match self.secrecy {
            Secrecy::All => Cow::Owned(self.disk.cipher().hide(&short(key))),
            Secrecy::Nothing | Secrecy::Values => short(key),
        }
    }

    #[cold]
    fn unreadable(&self, error: &StreamsError) -> ApiError {
        self.is_broken.store(true, Ordering::Relaxed);
        tracing::warn!("dropping stored rows of a table: {error}");
        let error = Error::new(IO_ERROR, "could not read the stored rows of the table");
        error.with_hint("Run it again. The server's log has the cause.").into()
    }
}

impl Map {
    pub(super) fn new(disk: &Arc<Disk>, secrecy: Secrecy, account: &Account) -> Self {
        Self::of(disk.caches.create(), disk, secrecy, account)
    }

    pub(super) fn of(cache: Cache, disk: &Arc<Disk>, secrecy: Secrecy, account: &Account) -> Self {
        let shared = Shared { disk: Arc::clone(disk), secrecy, is_broken: AtomicBool::new(false) };
        Self { cache, memory: account.reservation(), shared: Arc::new(shared) }
    }

    pub(super) fn cache(&self) -> &Cache {
        &self.cache
    }

    pub(super) fn secrecy(&self) -> Secrecy {
        self.shared.secrecy
    }

    pub(super) fn account(&self) -> &Account {
        self.memory.account()
    }

    /// Whether a file is damaged, or the memory guard has stopped its account.
    pub(super) fn is_broken(&self) -> bool {
        self.shared.is_broken.load(Ordering::Relaxed) || self.account().check().is_err()
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        let shared = &self.shared;
        let found = self.cache.get(&shared.stored_key(key));
        match found.map_err(|error| shared.unreadable(&error))? {
            Some(sealed) if shared.secrecy != Secrecy::Nothing => {
                let mut plain = Vec::new();
                shared.disk.cipher().open(&sealed, &mut plain).ok_or_else(corrupt)?;
                let mut value = &plain[..];
                take_bytes(&mut value).ok_or_else(corrupt)?;
                Ok(Some(Bytes::copy_from_slice(value)))
            }
            found => Ok(found),
        }
    }

    /// `None` deletes. [`Self::make_room`] must follow soon.
    pub(super) fn put(&mut self, key: &[u8], value: Option<&[u8]>) {
        let stored_key = self.shared.stored_key(key);
        let Some(value) = value.filter(|_| self.shared.secrecy != Secrecy::Nothing) else {
            return self.cache.put(&stored_key, value);
        };
        let mut sealed = Vec::with_capacity(key.len() + value.len() + 16);
        put_bytes(&short(key), &mut sealed);
        sealed.extend_from_slice(value);
        self.shared.disk.cipher().seal(&mut sealed);
        self.cache.put(&stored_key, Some(&sealed));
    }

    /// Reserves the memory of the last writes, or flushes them. Fails if neither the pool nor the disk
    /// has room. Cancel safe.
    pub(super) async fn make_room(
        &mut self,
        checkpoint: &(dyn Fn() -> Bytes + Sync),
    ) -> Result<()> {
        self.account().check().map_err(Error::from)?;
        let bytes = self.cache.buffered_bytes();
        let growth = (bytes / STEP_BYTES * STEP_BYTES).saturating_sub(self.memory.bytes());
        if growth == 0 || bytes < BUFFER_BYTES_MAX && self.memory.try_grow_spare(growth).is_ok() {
            return Ok(());
        }
        if bytes < FLUSH_BYTES_MIN {
            return Ok(self.memory.try_grow(growth).map_err(Error::from)?);
        }
        if self.shared.disk.has_room(bytes as u64) {
            return self.flush(checkpoint()).await;
        }
        self.memory.try_grow(growth).map_err(|_| disk_full())
    }

    /// Moves the buffer to the disk. With a `checkpoint` that is not empty, the map outlives the process,
    /// unless it is encrypted. Cancel safe.
    pub(super) async fn flush(&mut self, mut checkpoint: Bytes) -> Result<()> {
        if !self.shared.disk.has_room(self.cache.buffered_bytes() as u64) {
            return Err(disk_full());
        }
        if self.shared.secrecy != Secrecy::Nothing {
            checkpoint.clear();
        }
        self.cache.flush(checkpoint).await.map_err(|error| {
            Error::new(IO_ERROR, format!("could not store the rows of the table: {error}"))
        })?;
        self.memory.shrink(usize::MAX);
        Ok(())
    }

    pub(super) fn cursor(&self) -> Cursor {
        Cursor {
            cursor: self.cache.cursor().into(),
            shared: Arc::clone(&self.shared),
            plain: Vec::new(),
        }
    }
}

impl Cursor {
    /// Visits the next keys and values until `visit` returns false. Returns false if none was left.
    /// They come in the order of the keys, unless those are encrypted.
    pub(super) fn visit(
        &mut self,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<bool>,
    ) -> Result<bool> {
        let Self { cursor, shared, plain } = self;
        let cipher = (shared.secrecy != Secrecy::Nothing).then(|| shared.disk.cipher());
        let mut open = |key: &[u8], value: &[u8]| {
            let Some(cipher) = cipher else { return visit(key, value) };
            cipher.open(value, plain).ok_or_else(corrupt)?;
            let mut value = &plain[..];
            let key = take_bytes(&mut value).ok_or_else(corrupt)?;
            visit(key, value)
        };
        let mut failure = None;
        let visited = cursor.get_mut().visit(&mut |key, value| {
            open(key, value).unwrap_or_else(|error| {
                failure = Some(error);
                false
            })
        });
        let has_more = visited.map_err(|error| shared.unreadable(&error))?;
        failure.map_or(Ok(has_more), Err)
    }
}
