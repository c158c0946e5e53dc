//! Checks that backups can be restored: reads every chunk, and compares its checksum.

use std::collections::BTreeMap;

use client_core::BoxFuture;
use object_storage::Store;

use crate::manifest::Chunk;
use crate::repository::{self, no_such_backup};
use crate::{Error, Progress};

#[derive(Clone, Debug, Default)]
pub struct Verified {
    pub id: String,
    pub bytes: u64,
    /// What is damaged, and which partition that affects. Empty if the backup is intact.
    pub problems: Vec<String>,
}

/// Verifies one backup, or all. A chunk that several share is read once. It needs no passphrase.
pub fn verify<'a>(
    store: &'a Store,
    id: Option<&'a str>,
    progress: &'a Progress,
) -> BoxFuture<'a, Result<Vec<Verified>, Error>> {
    Box::pin(async move {
        let mut backups = repository::list(store).await?;
        backups.retain(|listed| id.is_none_or(|id| listed.id == id));
        if backups.is_empty() {
            return Err(no_such_backup(store, id));
        }
        progress.begin(backups.iter().flat_map(|it| &it.summary).map(|it| it.bytes).sum());
        let (mut known, mut results) = (BTreeMap::new(), Vec::new());
        for listed in backups {
            let mut verified = Verified { id: listed.id.clone(), ..Verified::default() };
            match listed.load(store).await {
                Ok(manifest) => {
                    verified.bytes = manifest.summary.bytes;
                    read(
                        store,
                        manifest.contents.chunks().copied().collect(),
                        &mut known,
                        progress,
                    )
                    .await?;
                    for topic in &manifest.contents.topics {
                        for (index, partition) in topic.partitions.iter().enumerate() {
                            let found = partition.chunks.iter().filter_map(|it| known[it].as_ref());
                            verified
                                .problems
                                .extend(found.map(|it| format!("{}-{index}: {it}", topic.name)));
                        }
                    }
                    verified.problems.dedup();
                }
                Err(Error::Store(error)) if !error.is_not_found() => return Err(error.into()),
                Err(error) => verified.problems.push(error.to_string()),
            }
            // A prune may have deleted it meanwhile.
            let is_pruned = !verified.problems.is_empty()
                && id.is_none()
                && store.size(&listed.object.key).await.is_err_and(|error| error.is_not_found());
            results.extend((!is_pruned).then_some(verified));
        }
        Ok(results)
    })
}

/// Adds to `known` what is wrong with each chunk, if anything.
async fn read(
    store: &Store,
    mut chunks: Vec<Chunk>,
    known: &mut BTreeMap<Chunk, Option<Box<Error>>>,
    progress: &Progress,
) -> Result<(), Error> {
    chunks.sort_unstable();
    let shared = chunks.extract_if(.., |chunk| known.contains_key(chunk));
    progress.add(shared.map(|chunk| u64::from(chunk.size)).sum(), 0);
    // In groups, so that a store that is down ends this soon.
    for some in chunks.chunks(64) {
        let mut reads: Vec<BoxFuture<'_, Option<Error>>> = Vec::new();
        for chunk in some {
            reads.push(Box::pin(async move {
                let error = chunk.read(store).await.err();
                progress.add(chunk.size.into(), chunk.size.into());
                error
            }));
        }
        for (error, chunk) in repository::all(reads).await.into_iter().zip(some) {
            match error {
                Some(error @ Error::Store(_)) => return Err(error),
                error => known.insert(*chunk, error.map(Box::new)),
            };
        }
    }
    Ok(())
}
