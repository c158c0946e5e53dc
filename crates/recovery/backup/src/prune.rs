//! Deletes old backups, and then the packs that no manifest names.

use std::collections::{BTreeMap, BTreeSet};

use client_core::BoxFuture;
use env::Env;
use object_storage::{Object, Store};

use crate::Error;
use crate::lock::{Lock, Purpose};
use crate::manifest::Summary;
use crate::repository::{self, DATA, Listed, PROGRESS, pack_of};

/// An unfinished backup can be resumed for this long.
const RESUMABLE_MS: i64 = 7 * 86_400_000;

/// Which backups stay. Each cluster counts by itself, and its newest backup always stays.
#[derive(Clone, Debug, Default)]
pub struct Retention {
    /// This many of the newest stay.
    pub keep_last: usize,
    /// And those that are younger than this, in milliseconds.
    pub keep_within_ms: i64,
    /// If set, all backups of other clusters stay.
    pub cluster_id: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Pruned {
    pub deleted: Vec<Summary>,
    pub kept: usize,
    /// The bytes of the packs that are no longer needed.
    pub freed_bytes: u64,
}

/// Deletes what `retention` lets go; without `execute`, only finds it.
pub fn prune<'a>(
    env: &'a Env,
    store: &'a Store,
    retention: &'a Retention,
    execute: bool,
) -> BoxFuture<'a, Result<Pruned, Error>> {
    Box::pin(async move {
        if !execute {
            return Ok(survey(env, store, retention, None).await?.0);
        }
        let mut lock = Lock::acquire(env, store, Purpose::Prune).await?.map_err(Error::Rejected)?;
        let result = delete(env, store, retention, &mut lock).await;
        lock.release().await;
        result
    })
}

async fn delete(
    env: &Env,
    store: &Store,
    retention: &Retention,
    lock: &mut Lock,
) -> Result<Pruned, Error> {
    let (pruned, manifests, packs) = survey(env, store, retention, Some(lock)).await?;
    // Manifests go first, so that each one that exists is whole at any time.
    for some in manifests.chunks(32).chain(packs.chunks(32)) {
        lock.keep().await?;
        let mut deletes: Vec<BoxFuture<'_, Result<(), Error>>> = Vec::new();
        for object in some {
            deletes.push(Box::pin(async move { Ok(store.delete(&object.key).await?) }));
        }
        repository::try_all(deletes).await?;
    }
    Ok(pruned)
}

/// Returns the manifests and the packs to delete. It fails if a manifest that stays cannot be read,
/// since any pack could be its.
async fn survey(
    env: &Env,
    store: &Store,
    retention: &Retention,
    mut lock: Option<&mut Lock>,
) -> Result<(Pruned, Vec<Object>, Vec<Object>), Error> {
    let now_ms = env.clock().wall_ms();
    let (mut pruned, mut manifests, mut staying) =
        (Pruned::default(), Vec::new(), Vec::<Listed>::new());
    // Of each cluster: how many stay, and the time of the newest.
    let mut clusters: BTreeMap<String, (usize, i64)> = BTreeMap::new();
    for listed in repository::list(store).await?.into_iter().rev() {
        let summary = listed.summary.clone().map_err(unreadable)?;
        let (count, _) = clusters.entry(summary.cluster_id.clone()).or_insert((0, summary.time_ms));
        if *count < retention.keep_last.max(1)
            || now_ms.saturating_sub(summary.time_ms) < retention.keep_within_ms
            || retention.cluster_id.as_ref().is_some_and(|id| *id != summary.cluster_id)
        {
            *count += 1;
            pruned.kept += 1;
            staying.push(listed);
        } else {
            pruned.deleted.insert(0, summary);
            manifests.push(listed.object);
        }
    }
    for listed in repository::list_in(store, PROGRESS, &[]).await? {
        let is_resumable = |it: &Summary| {
            let newest = clusters.get(&it.cluster_id).map_or(i64::MIN, |(_, time_ms)| *time_ms);
            it.time_ms > newest.max(now_ms - RESUMABLE_MS)
        };
        if listed.summary.as_ref().is_ok_and(is_resumable) {
            staying.push(listed)
        } else {
            manifests.push(listed.object)
        }
    }
    let mut needed = BTreeSet::new();
    for listed in staying {
        needed.extend(
            listed.load(store).await.map_err(unreadable)?.contents.chunks().map(|it| it.pack),
        );
        if let Some(lock) = &mut lock {
            lock.keep().await?;
        }
    }
    let mut packs = store.list(DATA).await?;
    packs.retain(|object| pack_of(&object.key).is_some_and(|pack| !needed.contains(&pack)));
    pruned.freed_bytes = packs.iter().map(|object| object.size).sum();
    Ok((pruned, manifests, packs))
}

fn unreadable(error: Error) -> Error {
    match error {
        Error::Damaged { .. } => {
            Error::Rejected(format!("{error}; nothing is pruned until you delete that object"))
        }
        other => other,
    }
}
