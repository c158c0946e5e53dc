//! What a backup can keep of the one before it, be that complete or not.

use std::collections::BTreeMap;
use std::ops::Range;

use env::Env;
use object_storage::Store;

use crate::Error;
use crate::manifest::{Contents, Partition, Topic};
use crate::repository::{self, BACKUPS, DATA, PROGRESS, pack_of};
use crate::secrets::{Key, Passphrase};

/// A compacted partition is read anew when its chunks have doubled, and grown by this much.
const GROWTH_BYTES: u64 = 16 << 20;
/// For the clocks of the brokers and of the backup.
const SKEW_MS: i64 = 60_000;

/// Returns the newest readable manifest of the cluster, without partitions whose packs are missing,
/// and the keys of the cluster's unfinished backups.
pub(super) async fn find(
    store: &Store,
    cluster_id: &str,
    full: bool,
) -> Result<(Contents, Vec<String>), Error> {
    let mut manifests = repository::list_in(store, PROGRESS, &[]).await?;
    manifests.retain(|listed| listed.is_of(cluster_id));
    let unfinished = manifests.iter().map(|listed| listed.object.key.clone()).collect();
    manifests.extend(repository::list_in(store, BACKUPS, &[]).await?);
    manifests.retain(|listed| listed.is_of(cluster_id) && !full);
    manifests.sort_by(|a, b| a.id.cmp(&b.id));
    for listed in manifests.iter().rev() {
        let mut contents = match listed.load(store).await {
            Ok(manifest) => manifest.contents,
            Err(Error::Damaged { .. }) => continue,
            Err(Error::Store(error)) if error.is_not_found() => continue,
            Err(error) => return Err(error),
        };
        let packs = store.list(DATA).await?.into_iter();
        let sizes: BTreeMap<u64, u64> =
            packs.filter_map(|it| Some((pack_of(&it.key)?, it.size))).collect();
        for partition in contents.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            if partition
                .chunks
                .iter()
                .any(|it| sizes.get(&it.pack).is_none_or(|size| *size < it.end_position()))
            {
                *partition = Partition::default();
            }
        }
        return Ok((contents, unfinished));
    }
    Ok((Contents::default(), unfinished))
}

/// Returns the base's key if the passphrase is the same. Otherwise its secrets cannot be kept.
pub(super) async fn key(
    env: &Env,
    passphrase: &Passphrase,
    base: &mut Contents,
) -> Result<Key, Error> {
    if let Some(secrets) = &base.secrets
        && let Some((key, _)) = Key::unlock(env, passphrase, secrets).await
    {
        return Ok(key);
    }
    base.topics.retain(|topic| !topic.is_secret);
    Key::new(env, passphrase).await
}

/// Returns what of `earlier` is the beginning of a log that now has `range`. `topics` is its topic
/// then and now.
pub(super) fn reuse(
    earlier: Option<Partition>,
    topics: [&Topic; 2],
    range: Range<i64>,
    now_ms: i64,
) -> Partition {
    let start = range.start;
    let is_usable = |it: &Partition| {
        let is_intact = |topic: &&Topic| {
            // Compaction removes a tombstone or a transaction marker after this time. If one was
            // never read, what it deletes or aborts would come back.
            let may_have_missed = now_ms.saturating_sub(it.time_ms).saturating_add(SKEW_MS)
                >= topic.delete_retention_ms;
            let has_grown =
                it.bytes() > it.full_bytes.saturating_mul(2).saturating_add(GROWTH_BYTES);
            !topic.is_compacted || it.end == range.end || !(may_have_missed || has_grown)
        };
        it.start <= start && start < it.end && it.end <= range.end && topics.iter().all(is_intact)
    };
    match earlier.filter(is_usable) {
        Some(mut kept) => {
            kept.chunks.retain(|chunk| chunk.end > start);
            Partition { start, ..kept }
        }
        None => Partition { start, end: start, time_ms: now_ms, ..Partition::default() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::Chunk;

    const HOUR: i64 = 3_600_000;

    /// The end offsets of the chunks that are kept of offsets 10 to 30.
    fn kept(is_compacted: bool, size: u32, range: Range<i64>, now_ms: i64) -> Vec<i64> {
        let chunks = [20, 30].map(|end| Chunk { end, size, ..Chunk::default() }).into();
        let earlier =
            Partition { start: 10, end: 30, full_bytes: 100, chunks, ..Partition::default() };
        let topic = Topic { is_compacted, delete_retention_ms: 24 * HOUR, ..Topic::default() };
        reuse(Some(earlier), [&topic, &topic], range, now_ms)
            .chunks
            .iter()
            .map(|it| it.end)
            .collect()
    }

    #[test]
    fn chunks_are_kept_while_they_are_the_beginning_of_the_log() {
        assert_eq!(kept(false, 1, 10..50, 99 * HOUR), [20, 30]);
        assert_eq!(kept(false, 1, 20..50, 0), [30], "retention has deleted the first");
        assert_eq!(kept(false, 1, 35..50, 0), [0; 0], "and all of them");
        assert_eq!(kept(false, 1, 10..25, 0), [0; 0], "the log was truncated");
        assert_eq!(kept(false, 1, 0..50, 0), [0; 0], "another replica has older records");
    }

    #[test]
    fn a_compacted_log_is_read_anew_if_tombstones_may_be_gone_or_the_chunks_have_grown() {
        assert_eq!(kept(true, 1, 10..50, HOUR), [20, 30]);
        assert_eq!(kept(true, 1, 10..50, 24 * HOUR), [0; 0]);
        assert_eq!(kept(true, 1, 10..30, 24 * HOUR), [20, 30], "nothing was written");
        assert_eq!(kept(true, 9 << 20, 10..50, HOUR), [0; 0]);
    }
}
