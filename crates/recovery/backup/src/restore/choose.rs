//! Chooses the backup to restore.

use object_storage::Store;

use super::RestoreOptions;
use crate::Error;
use crate::manifest::Manifest;
use crate::repository::{self, Listed, no_such_backup};

/// Returns the backup, and for a restore at an earlier time the one before that time, if any.
///
/// Without an ID it is the newest that has the wanted topics, or the first after the time. A cluster
/// that is restored as a whole is new, so its own backups come last; for single topics they come
/// first.
pub(super) async fn backup(
    store: &Store,
    cluster_id: &str,
    options: &RestoreOptions,
) -> Result<(Manifest, Option<Manifest>), Error> {
    let all = repository::list(store).await?;
    let time = |listed: &Listed| listed.summary.as_ref().map_or(i64::MAX, |it| it.time_ms);
    let mut candidates: Vec<&Listed> = all
        .iter()
        .rev()
        .filter(|it| options.backup.as_ref().is_none_or(|id| it.id == *id))
        .collect();
    if let Some(at_ms) = options.at_ms {
        candidates.sort_by_key(|it| (time(it) < at_ms, time(it).abs_diff(at_ms)));
    }
    // One that cannot be read keeps its place: an older one must not silently stand in for it.
    candidates
        .sort_by_key(|it| it.summary.is_ok() && it.is_of(cluster_id) == options.topics.is_empty());
    let mut lacking = None;
    for listed in candidates {
        let manifest = listed.load(store).await?;
        if let Some((name, _)) =
            options.topics.iter().find(|it| manifest.contents.topic(&it.0).is_none())
        {
            lacking.get_or_insert(name);
            continue;
        }
        let at_ms = options.at_ms.filter(|at_ms| *at_ms < manifest.summary.time_ms);
        let before = at_ms.and_then(|at_ms| {
            all.iter().rfind(|it| it.is_of(&manifest.summary.cluster_id) && time(it) <= at_ms)
        });
        return Ok(match before {
            Some(before) => (manifest, Some(before.load(store).await?)),
            None => (manifest, None),
        });
    }
    Err(match (lacking, &options.backup) {
        (Some(name), Some(id)) => Error::Rejected(format!("backup {id} has no topic {name}")),
        (Some(name), None) => Error::Rejected(format!("no backup in {store} has topic {name}")),
        (None, id) => no_such_backup(store, id.as_deref()),
    })
}
