//! In a write-once bucket, moves a new backup's chunks out of old packs that also have records which
//! it does not need.
//!
//! A prune cannot do that there, because it cannot replace manifests. Without this, one lasting chunk
//! would keep the deleted records of its pack forever. Now the pack goes with the last earlier backup.

use std::collections::BTreeMap;

use sorting::SharedSort as _;

use super::base::Base;
use super::upload::Uploader;
use crate::prune::Repack;
use crate::{Error, repository};

/// With Kafka's default retention and segment age, most packs have no needed chunk left by then.
const PACK_AGE_MS: i64 = 14 * 86_400_000;
/// Bounds the delay of one backup.
const PACKS_MAX: usize = 1_024;

/// Returns warnings. After an error the manifest is unchanged.
pub(super) async fn old_packs(
    uploader: &mut Uploader<'_>,
    base: &Base,
) -> Result<Vec<String>, Error> {
    let Uploader { cluster, store, progress, lock: Some(lock), manifest, .. } = uploader else {
        return Ok(Vec::new());
    };
    // The other topics in the packs of an occasional partial backup are not deleted ones.
    if !manifest.summary.is_scheduled && !manifest.summary.selection.is_empty() {
        return Ok(Vec::new());
    }
    let mut needed = BTreeMap::<u64, u64>::new();
    let records = manifest.contents.logs().flat_map(|topic| topic.chunks());
    for chunk in records.chain(manifest.contents.table_chunks()) {
        *needed.entry(chunk.pack).or_default() += u64::from(chunk.size);
    }
    needed.retain(|pack, bytes| base.pack_sizes.get(pack).is_some_and(|size| *bytes < *size));
    if needed.is_empty() || lock.probe_write_once().await?.is_none() {
        return Ok(Vec::new());
    }
    let mut packs = Vec::from_iter(repository::packs(store).await?);
    packs.retain(|(pack, object)| {
        needed.contains_key(pack) && manifest.summary.time_ms - object.modified_ms >= PACK_AGE_MS
    });
    packs.shared_sort_by_key(|(_, object)| object.modified_ms);
    let oldest = Vec::from_iter(packs.iter().take(PACKS_MAX).map(|(pack, _)| *pack));
    progress.doing(format!("separating the deleted records in {store} from the others"));
    let mut repack = Repack::new(&oldest);
    repack.collect(&manifest.contents);
    repack.copy(cluster.env(), store, lock).await?;
    repack.apply(&mut manifest.contents);
    Ok(repack.warnings)
}
