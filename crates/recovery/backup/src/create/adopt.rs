//! Lets a backup keep what the cuts before it have uploaded.
//!
//! The store copies their packs into `data/`, so the backup depends on no cut, and older releases
//! can read it. Small chunks would bloat all later manifests; their records are uploaded again.

use std::collections::{BTreeMap, BTreeSet};

use client_core::BoxFuture;
use object_storage::Store;

use super::base::Base;
use super::upload::Uploader;
use crate::manifest::{Chunk, Manifest, Topic, id_at};
use crate::repository::{self, pack_key};
use crate::{Error, cuts, topics};

/// The least average size of the chunks that are kept.
pub(super) const CHUNK_BYTES_MIN: u64 = 512 << 10;
/// An eighth of what a manifest can hold.
const CHUNKS_MAX: usize = 1 << 20;

/// Advances the base to its last cut. After an error it has the copies that it had before.
pub(super) async fn cuts_of(base: &mut Base, uploader: &mut Uploader<'_>) -> Result<(), Error> {
    let last = last_cut(base, uploader.store, i64::MAX).await?;
    let Some((id, mut cut)) = last else { return Ok(()) };
    if !cut.contents.is_encrypted_with(uploader.key.as_ref()) {
        return Ok(());
    }
    let total = cut.contents.chunks().count();
    // Most new records of these topics are gone by now.
    let trimmed =
        BTreeSet::from_iter(topics::trimmed(&cut.contents).into_iter().map(str::to_owned));
    cut.contents.topics.retain(|it| {
        !it.is_compacted && !trimmed.contains(&it.name) && base.has_no_copy_after(it, &id)
    });
    let new = Vec::from_iter(cut.contents.chunks().filter(|it| it.series != 0).copied());
    let bytes: u64 = new.iter().map(|it| u64::from(it.size)).sum();
    if bytes < CHUNK_BYTES_MIN * new.len().max(1) as u64 || total > CHUNKS_MAX {
        return Ok(());
    }
    copy_packs(&new, base, uploader).await?;
    for mut topic in cut.contents.topics {
        rename_packs(&mut topic, base);
        base.advance(topic, &cut.summary, cut.contents.secrets.as_ref());
    }
    base.adopted_bytes = bytes;
    tracing::info!(bytes, "the backup keeps the records of cut {}", cut.summary.id);
    Ok(())
}

/// Gives the topics that the backup could not read their copies from the last cut before it, whatever
/// the size of the chunks. Those records may exist nowhere else, and the cuts are pruned soon.
pub(super) async fn failed_topics(
    base: &mut Base,
    uploader: &mut Uploader<'_>,
) -> Result<(), Error> {
    let last = last_cut(base, uploader.store, uploader.manifest.summary.time_ms).await?;
    let Some((_, mut cut)) = last else { return Ok(()) };
    let fits = cut.contents.is_encrypted_with(uploader.key.as_ref());
    cut.contents.topics.retain(|it| uploader.failures.contains_key(&*it.name));
    if !fits && cut.contents.chunks().any(|it| it.series != 0) {
        return Err(Error::Rejected(format!(
            "cut {} is encrypted otherwise; restore them from it before it is pruned",
            cut.summary.id
        )));
    } else if !fits {
        return Ok(());
    }
    let new = Vec::from_iter(cut.contents.chunks().filter(|it| it.series != 0).copied());
    copy_packs(&new, base, uploader).await?;
    for mut topic in cut.contents.topics {
        rename_packs(&mut topic, base);
        base.advance_carried(topic, &cut.summary, cut.contents.secrets.as_ref());
    }
    Ok(())
}

/// Returns the ID of the previous backup, and its last cut up to a time.
async fn last_cut(
    base: &Base,
    store: &Store,
    until_ms: i64,
) -> Result<Option<(String, Manifest)>, Error> {
    let Some(id) = base.previous_ms.map(id_at) else { return Ok(None) };
    let all = cuts::list(store).await?;
    let last = all.into_iter().rfind(|it| it.base == id && it.time_ms <= until_ms);
    let Some(last) = last else { return Ok(None) };
    Ok(Some((id, last.load(store, None).await?)))
}

/// The number of the copy of a cut's pack. Each attempt computes the same.
fn copied_pack(chunk: &Chunk) -> u64 {
    chunk.pack ^ (u64::from(chunk.series) << 32)
}

async fn copy_packs(
    chunks: &[Chunk],
    base: &mut Base,
    uploader: &mut Uploader<'_>,
) -> Result<(), Error> {
    let (store, mut missing) = (uploader.store, BTreeMap::new());
    for chunk in chunks {
        if !base.pack_sizes.contains_key(&copied_pack(chunk)) {
            missing.insert(chunk.key(), pack_key(copied_pack(chunk)));
        }
    }
    let missing = Vec::from_iter(missing);
    for some in missing.chunks(32) {
        uploader.keep_lock().await?;
        let mut copies: Vec<BoxFuture<'_, Result<(), Error>>> = Vec::new();
        for (from, to) in some {
            copies.push(Box::pin(async move { Ok(store.copy(from, to).await?) }));
        }
        repository::try_all(copies).await?;
    }
    base.pack_sizes = repository::pack_sizes(store).await?;
    match chunks.iter().find(|it| base.pack_sizes.get(&copied_pack(it)) < Some(&it.end_position()))
    {
        Some(chunk) => Err(repository::damaged(store, &chunk.key(), "its copy is incomplete")),
        None => Ok(()),
    }
}

fn rename_packs(topic: &mut Topic, base: &mut Base) {
    for (index, partition) in topic.partitions.iter_mut().enumerate() {
        let first = partition.chunks.partition_point(|it| it.series == 0);
        let (old, new) = partition.chunks.split_at_mut(first);
        if let Some(last) = old.last().filter(|_| !new.is_empty()) {
            base.seams.insert((topic.id.clone(), index), last.end);
        }
        for chunk in new {
            (chunk.pack, chunk.series) = (copied_pack(chunk), 0);
        }
    }
}
