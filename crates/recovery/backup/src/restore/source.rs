//! The backups that a restore reads, and their keys.

use std::collections::BTreeMap;

use bytes::Bytes;
use object_storage::Store;
use wire::extensions::ExportCredentialsResponse;

use super::part::Piece;
use super::{Plan, TopicPlan};
use crate::manifest::{Chunk, Contents, Manifest, Summary, Topic};
use crate::repository::{self, damaged};
use crate::secrets::Key;
use crate::topic_keys::{self, TopicKeys};
use crate::{Error, metadata, topics};

pub(super) struct Source {
    pub(super) summary: Summary,
    pub(super) contents: Contents,
    pub(super) credentials: ExportCredentialsResponse,
    pub(super) key: Option<Key>,
    topic_keys: TopicKeys,
    /// Why a topic cannot be decrypted, by topic ID.
    pub(super) locked: BTreeMap<String, Error>,
}

/// A copy of a topic: the place of its backup in the plan, and its place among that backup's logs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub(super) source: usize,
    pub(super) nth: usize,
}

impl Source {
    pub(super) fn new(Manifest { summary, contents }: Manifest) -> Self {
        Source {
            summary,
            contents,
            credentials: ExportCredentialsResponse::default(),
            key: None,
            topic_keys: TopicKeys::new(),
            locked: BTreeMap::new(),
        }
    }

    /// A backup is chosen without the key, so what is sealed needs a second reading.
    async fn open(&mut self, store: &Store, key: Key) -> Result<(), Error> {
        if self.summary.is_sealed() {
            self.contents = load_again(store, &self.summary, Some(&key)).await?;
        }
        self.key = Some(key);
        Ok(())
    }
}

impl Plan {
    pub(super) fn copy_at(&self, Origin { source, nth }: Origin) -> &Topic {
        let contents = &self.sources[source].contents;
        match &contents.commits {
            Some(commits) if nth == contents.topics.len() => commits,
            _ => &contents.topics[nth],
        }
    }

    /// The source that is [`Plan::backup`].
    pub(super) fn latest(&self) -> &Source {
        &self.sources[self.sources.len() - 1]
    }

    pub(super) fn credentials(&self) -> &ExportCredentialsResponse {
        // A later backup may have users of tenants that this one lacks.
        &self.sources[0].credentials
    }

    /// Returns the batches of a chunk.
    pub(super) async fn read(&self, topic: &TopicPlan, piece: &Piece) -> Result<Bytes, Error> {
        self.read_chunk(topic.origins[piece.origin], &piece.chunk).await
    }

    pub(super) async fn read_chunk(&self, origin: Origin, chunk: &Chunk) -> Result<Bytes, Error> {
        let (source, copy) = (&self.sources[origin.source], self.copy_at(origin));
        let stored = chunk.read(&self.store).await?;
        let of_topic = copy.data_key.as_ref().map(|_| source.topic_keys.get(&copy.id));
        let mut keys = of_topic.into_iter().chain(copy.is_encrypted.then_some(source.key.as_ref()));
        let plain = keys.try_fold(stored, |stored, key| key?.decrypt(&stored));
        plain.ok_or_else(|| damaged(&self.store, &chunk.key(), "it cannot be decrypted"))
    }

    /// A missing option fails the plan. A key that is gone only locks its topic.
    pub(super) async fn unlock(&mut self) -> Result<(), Error> {
        match self.unlock_secrets().await {
            // No plan is shown, and the passphrase may be right for a backup that was passed over.
            Err(Error::Rejected(text)) if !self.warnings.is_empty() => {
                return Err(Error::Rejected(format!("{text}; {}", self.warnings.join("; "))));
            }
            result => result?,
        }
        let (options, is_cut) = (&self.options, self.cut_ms().is_some());
        for source in &mut self.sources {
            for topic in source.contents.logs() {
                let is_commits = topic.name == system_topics::CONSUMER_OFFSETS;
                let is_restored = !is_commits && !options.names_of(topic).is_empty();
                let is_read = if is_commits { is_cut } else { topics::allocates_ids(&topic.name) };
                if !is_restored && !is_read {
                    continue;
                }
                match Box::pin(topic_keys::unlock(options.key_store.as_ref(), &[topic])).await {
                    Ok(mut keys) => source.topic_keys.append(&mut keys),
                    Err(error) if options.key_store.is_none() && is_restored => return Err(error),
                    Err(error) => _ = source.locked.insert(topic.id.clone(), error),
                }
                if topic.is_encrypted && source.key.is_none() {
                    source.locked.insert(topic.id.clone(), wrong_passphrase(&source.summary));
                }
            }
        }
        Ok(())
    }

    /// The passphrase may have changed between two backups. It must fit the first that needs one, and
    /// each that is encrypted as a whole.
    async fn unlock_secrets(&mut self) -> Result<(), Error> {
        let (options, mut has_key) = (&self.options, false);
        for source in &mut self.sources {
            let contents = &source.contents;
            let is_wanted = |it: &Topic| it.is_encrypted && !options.names_of(it).is_empty();
            let is_all_encrypted =
                source.summary.is_sealed() || contents.logs().any(|it| it.is_ordinary);
            let is_needed = is_all_encrypted
                || (self.is_whole && !options.without_secrets)
                || contents.topics.iter().any(is_wanted);
            let Some(secrets) = contents.secrets.as_ref().filter(|_| is_needed) else { continue };
            let Some(passphrase) = &options.passphrase else {
                return Err(no_passphrase(&source.summary, is_all_encrypted));
            };
            match Key::unlock(self.cluster.env(), passphrase, secrets).await {
                Some((key, credentials)) => {
                    Box::pin(source.open(&self.store, key)).await?;
                    if !options.without_secrets {
                        source.credentials = metadata::decode_credentials(credentials)?;
                        metadata::add_secret_settings(&mut source.contents, &source.credentials);
                    }
                    has_key = true;
                }
                None if has_key && !is_all_encrypted => {}
                None if has_key => {
                    return Err(Error::Rejected(format!(
                        "the passphrase has changed before backup {}, so --at cannot combine it \
                         with the one before; name either with --backup, without --at",
                        source.summary.id
                    )));
                }
                None => return Err(wrong_passphrase(&source.summary)),
            }
        }
        Ok(())
    }

    /// Plans again if a prune has moved chunks since. The caller holds the lock.
    pub(super) async fn reload(&mut self) -> Result<(), Error> {
        let mut has_moved = false;
        for Source { summary, contents, .. } in &self.sources {
            let now = load_again(&self.store, summary, None).await?;
            has_moved |= !now.logs().eq(contents.logs()) || now.warehouse != contents.warehouse;
        }
        if has_moved {
            let mut options = self.options.clone();
            (options.backup, options.at_ms) = (Some(self.backup.id.clone()), self.at_ms);
            let plan = Plan::new(&self.cluster, &self.store, &options).await?;
            *self = Plan { warnings: std::mem::take(&mut self.warnings), ..plan };
        }
        Ok(())
    }
}

async fn load_again(store: &Store, backup: &Summary, key: Option<&Key>) -> Result<Contents, Error> {
    let listed = repository::find(store, &backup.id).await?.ok_or_else(|| {
        Error::Rejected(format!("backup {} was deleted after the plan was made", backup.id))
    })?;
    Ok(listed.load_with(store, key).await?.contents)
}

fn no_passphrase(backup: &Summary, is_all_encrypted: bool) -> Error {
    let way_out = "give its passphrase in OTTLA_BACKUP_PASSPHRASE or with --passphrase-file";
    Error::Rejected(if is_all_encrypted {
        format!("backup {} is encrypted: {way_out}", backup.id)
    } else {
        format!(
            "backup {} has encrypted secrets: {way_out}, or leave them out with --without-secrets",
            backup.id
        )
    })
}

fn wrong_passphrase(backup: &Summary) -> Error {
    Error::Rejected(format!("this is not the passphrase of backup {}", backup.id))
}
