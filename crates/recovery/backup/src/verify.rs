//! Checks that backups can be restored: the checksum of every chunk, the passphrase and the keys.

use std::collections::BTreeMap;

use client_core::BoxFuture;
use encryption::KeyStore;
use env::Env;
use object_storage::Store;

use crate::lock::ReadLock;
use crate::manifest::{Chunk, Contents};
use crate::repository::{self, no_such_backup};
use crate::secrets::{Key, Passphrase};
use crate::{Error, Progress, newest_cuts, topic_keys};

#[derive(Clone, Debug, Default)]
pub struct VerifyOptions {
    /// The ID of one backup or cut. By default, all backups and the newest cuts are verified.
    pub backup: Option<String>,
    pub passphrase: Option<Passphrase>,
    pub key_store: Option<KeyStore>,
}

#[derive(Clone, Debug, Default)]
pub struct Verified {
    pub id: String,
    pub bytes: u64,
    /// What is damaged, and which partition that affects. Empty if the backup is intact.
    pub problems: Vec<String>,
    /// What the passphrase or the key store cannot decrypt.
    pub undecryptable: Vec<String>,
    /// What was not tested, and what the backup lacks.
    pub warnings: Vec<String>,
}

/// Verifies one backup, or all. A chunk or a key that several share is tested once.
pub fn verify<'a>(
    env: &'a Env,
    store: &'a Store,
    options: &'a VerifyOptions,
    progress: &'a Progress,
) -> BoxFuture<'a, Result<Vec<Verified>, Error>> {
    Box::pin(async move {
        let mut lock = ReadLock::acquire(env, store, progress).await?;
        let (chunks, keys) = (BTreeMap::new(), BTreeMap::new());
        let results = Verifier { env, store, options, progress, chunks, keys }.run().await;
        lock.release().await;
        let mut results = results?;
        results.iter_mut().for_each(|it| it.warnings.extend(lock.warning.clone()));
        Ok(results)
    })
}

struct Verifier<'a> {
    env: &'a Env,
    store: &'a Store,
    options: &'a VerifyOptions,
    progress: &'a Progress,
    chunks: BTreeMap<Chunk, Option<Box<Error>>>,
    /// What is wrong with each key, by its salt or its wrapped form.
    keys: BTreeMap<String, Option<String>>,
}

impl Verifier<'_> {
    async fn run(&mut self) -> Result<Vec<Verified>, Error> {
        let (store, id) = (self.store, self.options.backup.as_deref());
        let backups = match id {
            Some(id) => Vec::from_iter(repository::find(store, id).await?),
            None => {
                let complete = repository::list(store).await?;
                let cuts = newest_cuts(store, &complete).await?;
                [complete, cuts].concat()
            }
        };
        if backups.is_empty() {
            return Err(no_such_backup(store, id));
        }
        self.progress.begin(backups.iter().flat_map(|it| &it.summary).map(|it| it.bytes).sum());
        let mut results = Vec::new();
        for listed in backups {
            let mut verified = Verified { id: listed.id.clone(), ..Verified::default() };
            match listed.load(store).await {
                Ok(manifest) => {
                    verified.bytes = manifest.summary.bytes;
                    self.check_passphrase(&manifest.contents, &mut verified).await;
                    self.check_topic_keys(&manifest.contents, &mut verified).await;
                    self.check_chunks(&manifest.contents, &mut verified).await?;
                    let failed = manifest.contents.failed.iter();
                    verified.warnings.extend(failed.map(|it| format!("{}: {it}", listed.id)));
                }
                Err(Error::Store(error)) if !error.is_not_found() => return Err(error.into()),
                Err(error) => verified.problems.push(error.to_string()),
            }
            // Without a lock, a prune may have deleted it meanwhile.
            let is_pruned = !verified.problems.is_empty()
                && id.is_none()
                && store.size(&listed.object.key).await.is_err_and(|error| error.is_not_found());
            results.extend((!is_pruned).then_some(verified));
        }
        Ok(results)
    }

    async fn check_passphrase(&mut self, contents: &Contents, verified: &mut Verified) {
        let Some(secrets) = &contents.secrets else { return };
        let Some(passphrase) = &self.options.passphrase else {
            let text = "the passphrase was not tested: set OTTLA_BACKUP_PASSPHRASE, or give \
                        --passphrase-file";
            return verified.warnings.push(text.to_owned());
        };
        if !self.keys.contains_key(&secrets.salt) {
            self.progress.doing("deriving the key from the passphrase");
            let is_wrong = Key::unlock(self.env, passphrase, secrets).await.is_none();
            let problem = is_wrong.then(|| "this is not its passphrase".to_owned());
            self.keys.insert(secrets.salt.clone(), problem);
        }
        verified.undecryptable.extend(self.keys[&secrets.salt].clone());
    }

    async fn check_topic_keys(&mut self, contents: &Contents, verified: &mut Verified) {
        for topic in &contents.topics {
            let Some(wrapped) = &topic.data_key else { continue };
            let Some(key_store) = &self.options.key_store else {
                let text = "the keys of encrypted topics were not tested: give --key-store";
                return verified.warnings.push(text.to_owned());
            };
            if !self.keys.contains_key(wrapped) {
                self.progress
                    .doing(format!("asking the key store for the key of topic {}", topic.name));
                let problem = topic_keys::check(key_store, topic).await.err();
                self.keys.insert(wrapped.clone(), problem.map(|error| error.to_string()));
            }
            verified.undecryptable.extend(self.keys[wrapped].clone());
        }
    }

    async fn check_chunks(
        &mut self,
        contents: &Contents,
        verified: &mut Verified,
    ) -> Result<(), Error> {
        let known = &mut self.chunks;
        read(self.store, contents.chunks().copied().collect(), known, self.progress).await?;
        for topic in &contents.topics {
            for (index, partition) in topic.partitions.iter().enumerate() {
                let found = partition.chunks.iter().filter_map(|it| known[it].as_ref());
                verified.problems.extend(found.map(|it| format!("{}-{index}: {it}", topic.name)));
            }
        }
        for table in contents.tables() {
            let found = table.chunks().filter_map(|it| known[it].as_ref());
            verified.problems.extend(found.map(|it| format!("table {}: {it}", table.name)));
        }
        verified.problems.dedup();
        if let Some(commits) = &contents.commits {
            read(self.store, commits.chunks().copied().collect(), known, &Progress::default())
                .await?;
            verified.warnings.extend(commits.chunks().find_map(|it| known[it].as_ref()).map(
                |it| {
                    format!(
                        "a restore with --at will get the group offsets of an earlier backup: {it}"
                    )
                },
            ));
        }
        Ok(())
    }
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
