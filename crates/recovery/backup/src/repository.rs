//! The objects of a backup location, and reading them with their checksums verified.
//!
//! | Key | Contents |
//! |---|---|
//! | `backups/ID` | The manifest of a complete backup |
//! | `progress/…` | A manifest of what an unfinished backup has uploaded |
//! | `data/PACK` | Chunks of record batches |
//! | `cuts/…`, `cut-data/…` | The [cuts](crate::cuts) of a continuous backup, and their packs |
//! | `locks/…` | Who is reading, writing or pruning |
//! | `prune-index/…` | Which manifests name which chunks, as of the last prune |
//!
//! Only the packs in `data/` get the location's storage class. The other objects are short-lived or
//! read often, so they are written in the standard class.

use std::collections::BTreeMap;

use bytes::Bytes;
use client_core::BoxFuture;
use futures_util::{StreamExt as _, stream};
use object_storage::{ErrorKind, Object, Store};
use sorting::CollectMap as _;

use crate::Error;
use crate::cuts::{self, CUT_DATA, StoredCut};
use crate::history::History;
use crate::manifest::{
    Chunk, DecodeError, MANIFEST_BYTES_MAX, Manifest, SUMMARY_BYTES_MAX, Summary, id_at,
};
use crate::secrets::Key;

pub(crate) const BACKUPS: &str = "backups";
pub(crate) const PROGRESS: &str = "progress";
pub(crate) const DATA: &str = "data";
pub(crate) const PACK_BYTES: usize = 16 << 20;
/// Requests to the store that are in flight at once.
pub(crate) const CONCURRENCY: usize = 8;

/// A manifest or a cut in a store.
#[derive(Clone, Debug)]
pub struct Listed {
    pub id: String,
    /// An error if the manifest is damaged, or of a later format.
    pub summary: Result<Summary, Error>,
    pub(crate) object: Object,
    /// Of a manifest's contents. It changes when a prune rewrites the manifest.
    pub(crate) checksum: Option<u32>,
}

/// Lists the complete backups, oldest first.
pub fn list(store: &Store) -> BoxFuture<'_, Result<Vec<Listed>, Error>> {
    Box::pin(list_in(store, BACKUPS, &[]))
}

/// Finds a backup or a cut.
pub(crate) async fn find(store: &Store, id: &str) -> Result<Option<Listed>, Error> {
    let backups = list(store).await?;
    if let Some(found) = backups.iter().find(|it| it.id == id) {
        return Ok(Some(found.clone()));
    }
    let all = cuts::list(store).await?;
    Ok(all.iter().filter(|it| id_at(it.time_ms) == id).find_map(|it| it.listed(&backups)))
}

/// Lists manifests, and reads the summaries of those that are not `known`.
pub(crate) async fn list_in(
    store: &Store,
    directory: &str,
    known: &[Listed],
) -> Result<Vec<Listed>, Error> {
    let mut listed = read_summaries(store, directory, known).await?;
    // These were deleted meanwhile.
    listed.retain(|it| !matches!(&it.summary, Err(Error::Store(error)) if error.is_not_found()));
    without_store_errors(listed)
}

/// Lists manifests, and fails if one of them is then not found. A prune would delete its packs.
pub(crate) async fn list_strictly(store: &Store, directory: &str) -> Result<Vec<Listed>, Error> {
    without_store_errors(read_summaries(store, directory, &[]).await?)
}

async fn read_summaries(
    store: &Store,
    directory: &str,
    known: &[Listed],
) -> Result<Vec<Listed>, Error> {
    let mut reads: Vec<BoxFuture<'_, Listed>> = Vec::new();
    for object in store.list(directory).await? {
        let known = known.iter().find(|it| it.object == object && it.summary.is_ok());
        reads.push(Box::pin(async move {
            if let Some(known) = known {
                return known.clone();
            }
            let start = read_start(store, &object).await;
            let checksum = start.as_deref().ok().and_then(contents_checksum);
            let summary = start.and_then(|bytes| {
                Summary::decode(&bytes).map_err(|error| undecodable(store, &object.key, error))
            });
            Listed { id: object.key[directory.len() + 1..].to_owned(), summary, object, checksum }
        }));
    }
    Ok(all(reads).await)
}

fn without_store_errors(listed: Vec<Listed>) -> Result<Vec<Listed>, Error> {
    for entry in &listed {
        if let Err(error @ Error::Store(_)) = &entry.summary {
            return Err(error.clone());
        }
    }
    Ok(listed)
}

/// Runs some at a time, and returns their results in order.
pub(crate) fn all<'a, T: Send + 'a>(work: Vec<BoxFuture<'a, T>>) -> BoxFuture<'a, Vec<T>> {
    Box::pin(stream::iter(work).buffered(CONCURRENCY).collect())
}

/// Runs some at a time, until one fails.
pub(crate) fn try_all<'a>(
    work: Vec<BoxFuture<'a, Result<(), Error>>>,
) -> BoxFuture<'a, Result<(), Error>> {
    use futures_util::TryStreamExt as _;
    Box::pin(stream::iter(work).buffer_unordered(CONCURRENCY).try_collect())
}

/// Reads the part of a manifest that has its summary.
async fn read_start(store: &Store, object: &Object) -> Result<Bytes, Error> {
    match store.get_range(&object.key, 0..object.size.min(SUMMARY_BYTES_MAX)).await {
        // A prune has rewritten it since the listing.
        Err(error) if error.kind == ErrorKind::Truncated => Ok(store.get(&object.key).await?),
        bytes => Ok(bytes?),
    }
}

/// Returns the checksum with which the second line of a manifest begins.
pub(crate) fn contents_checksum(start: &[u8]) -> Option<u32> {
    let line = start.splitn(2, |byte| *byte == b'\n').nth(1)?;
    u32::from_str_radix(str::from_utf8(line.get(..8)?).ok()?, 16).ok()
}

pub(crate) async fn read(
    store: &Store,
    key: &str,
    passphrase_key: Option<&Key>,
) -> Result<Manifest, Error> {
    // A prune may have rewritten it since the listing.
    let size = store.size(key).await?;
    if size > MANIFEST_BYTES_MAX {
        return Err(damaged(store, key, "it is too large for a manifest"));
    }
    let bytes = store.get_range(key, 0..size).await?;
    let failed = |error| undecodable(store, key, error);
    let mut manifest = Manifest::decode(&bytes).map_err(failed)?;
    manifest.contents.unseal(passphrase_key).map_err(failed)?;
    Ok(manifest)
}

impl Listed {
    /// Leaves out what is [sealed](crate::sealed).
    pub(crate) async fn load(&self, store: &Store) -> Result<Manifest, Error> {
        self.load_with(store, None).await
    }

    pub(crate) async fn load_with(
        &self,
        store: &Store,
        key: Option<&Key>,
    ) -> Result<Manifest, Error> {
        match StoredCut::parse(self.object.clone()) {
            Some(cut) => Box::pin(cut.load(store, key)).await,
            None => read(store, &self.object.key, key).await,
        }
    }

    /// Returns `None` if the manifest is damaged or was deleted meanwhile.
    pub(crate) async fn load_if_intact(&self, store: &Store) -> Result<Option<Manifest>, Error> {
        match self.load(store).await {
            Err(Error::Damaged { .. }) => Ok(None),
            Err(Error::Store(error)) if error.is_not_found() => Ok(None),
            result => result.map(Some),
        }
    }

    pub(crate) fn is_of(&self, history: &History) -> bool {
        self.summary.as_ref().is_ok_and(|summary| History::from(summary) == *history)
    }
}

pub(crate) fn no_such_backup(store: &Store, id: Option<&str>) -> Error {
    Error::Rejected(match id {
        Some(id) => format!("{store} has no backup {id}; list them with `ottla backup list`"),
        None => format!("{store} has no backups"),
    })
}

pub(crate) fn undecodable(store: &Store, key: &str, error: DecodeError) -> Error {
    match error {
        DecodeError::Corrupt(reason) => damaged(store, key, &reason),
        DecodeError::Version(version) => Error::Rejected(format!(
            "{store}/{key} has backup format {version}, which needs a newer version of Ottla"
        )),
    }
}

pub(crate) fn damaged(store: &Store, key: &str, reason: &str) -> Error {
    Error::Damaged { object: format!("{store}/{key}"), reason: reason.to_owned() }
}

pub(crate) fn pack_key(pack: u64) -> String {
    format!("{DATA}/{pack:016x}")
}

pub(crate) async fn packs(store: &Store) -> Result<BTreeMap<u64, Object>, Error> {
    let objects = store.list(DATA).await?;
    Ok(objects.into_iter().filter_map(|it| Some((pack_of(&it.key)?, it))).collect_map())
}

pub(crate) async fn pack_sizes(store: &Store) -> Result<BTreeMap<u64, u64>, Error> {
    Ok(packs(store).await?.iter().map(|(pack, object)| (*pack, object.size)).collect_map())
}

/// The number of a pack, or `None` for an object that is none.
fn pack_of(key: &str) -> Option<u64> {
    let pack = u64::from_str_radix(key.get(DATA.len() + 1..)?, 16).ok()?;
    (pack_key(pack) == key).then_some(pack)
}

pub(crate) fn pack_key_in(series: u32, pack: u64) -> String {
    if series == 0 { pack_key(pack) } else { format!("{CUT_DATA}/{series:08x}-{pack:016x}") }
}

impl Chunk {
    /// The key of its pack.
    pub(crate) fn key(&self) -> String {
        pack_key_in(self.series, self.pack)
    }

    /// Where it ends in its pack.
    pub(crate) fn end_position(&self) -> u64 {
        u64::from(self.position) + u64::from(self.size)
    }

    /// Reads the stored bytes; a second time if they are wrong, which may have happened in transit.
    pub(crate) async fn read(&self, store: &Store) -> Result<Bytes, Error> {
        let key = self.key();
        for _ in 0..2 {
            match store.get_range(&key, self.position.into()..self.end_position()).await {
                Ok(bytes) if records::crc32c(&bytes) == self.crc => return Ok(bytes),
                Ok(_) => {}
                Err(error) => {
                    return Err(match error.kind {
                        ErrorKind::NotFound => damaged(store, &key, "it is missing"),
                        ErrorKind::Truncated => damaged(store, &key, "it is truncated"),
                        _ => error.into(),
                    });
                }
            }
        }
        Err(damaged(store, &key, &format!("the checksum at byte {} does not match", self.position)))
    }
}
