//! The record that one cluster replaces another, and its signature.

use client_core::{BoxFuture, Cluster};
use env::Env;
use object_storage::Store;
use serde::{Deserialize, Serialize};

use super::location::{self, Kind};
use crate::brokers::retrying;
use crate::history::{History, Witnesses};
use crate::manifest::{Contents, Secrets, Summary, format_time};
use crate::secrets::Key;
use crate::{Error, Listed, Passphrase, repository};

/// As many as a manifest has for its cluster.
const WITNESSES_MAX: usize = 16;

/// One cluster, as opposed to all others that have had its cluster ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Party {
    pub(crate) cluster_id: String,
    /// The label of its backups, by which a recovery knows them. `None` until it is looked up.
    pub(crate) history: Option<String>,
    /// The [witnesses](crate::history) by which it knows itself.
    pub(crate) witnesses: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replacement {
    /// Random. It is signed too, so a copy of a lifted record under another key stays lifted.
    pub(crate) id: String,
    /// When the successor was recovered.
    pub(crate) time_ms: i64,
    pub(crate) replaced: Party,
    pub(crate) successor: Party,
}

/// What is stored in a location.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub(super) replacement: Replacement,
    /// The replacement again, in authenticated encryption with the passphrase.
    #[serde(default)]
    pub(super) signature: Option<Secrets>,
}

/// What a location says about the cluster that a record names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceState {
    Unknown,
    /// It has read the record, and runs no job.
    Held,
    /// An operator has lifted the record there.
    Lifted,
}

/// A record that a cluster has read about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    pub(super) replacement: Replacement,
    /// Whether the record is signed with this cluster's passphrase.
    pub is_authentic: bool,
    pub(super) location: String,
}

impl Party {
    async fn of_running(cluster: &Cluster) -> Result<Self, Error> {
        let own = retrying(cluster.env(), &|| Box::pin(Witnesses::read(cluster))).await?;
        Ok(Self { cluster_id: own.cluster_id.clone(), history: None, witnesses: own.into_stored() })
    }

    /// The history of its backups. It is a new one if none of `listed` belongs to it.
    pub(crate) async fn history_in(
        &self,
        store: &Store,
        listed: &[Listed],
    ) -> Result<History, Error> {
        match &self.history {
            Some(label) => {
                Ok(History { cluster_id: self.cluster_id.clone(), label: label.clone() })
            }
            None => self.as_witnesses().history(store, listed).await,
        }
    }

    pub(super) fn as_witnesses(&self) -> Witnesses {
        Witnesses { cluster_id: self.cluster_id.clone(), ids: self.witnesses.clone() }
    }
}

impl Record {
    fn new(env: &Env, replaced: Party, successor: Party) -> Self {
        let id = format!("{:016x}", env.random().u64());
        let replacement = Replacement { id, time_ms: env.clock().wall_ms(), replaced, successor };
        Self { replacement, signature: None }
    }

    /// The unsigned record that `cluster` replaces the cluster of a backup.
    pub(crate) async fn of_backup(
        cluster: &Cluster,
        summary: &Summary,
        contents: &Contents,
    ) -> Result<Self, Error> {
        // The manifests of older releases have only the IDs of their topics.
        let topic_ids = contents.topics.iter().map(|topic| &topic.id);
        let witnesses = contents.witnesses.iter().chain(topic_ids).take(WITNESSES_MAX);
        let replaced = Party {
            cluster_id: summary.cluster_id.clone(),
            history: Some(summary.history.clone()),
            witnesses: witnesses.cloned().collect(),
        };
        Ok(Self::new(cluster.env(), replaced, Party::of_running(cluster).await?))
    }

    /// The record that `cluster` replaces the source of a link, which has topics with these IDs. The
    /// brokers sign it.
    pub fn of_failover<'a>(
        cluster: &'a Cluster,
        source_cluster_id: &'a str,
        topic_ids: &'a [String],
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let replaced = Party {
                cluster_id: source_cluster_id.to_owned(),
                history: None,
                witnesses: topic_ids.iter().take(WITNESSES_MAX).cloned().collect(),
            };
            Ok(Self::new(cluster.env(), replaced, Party::of_running(cluster).await?))
        })
    }

    pub fn is_signed(&self) -> bool {
        self.signature.is_some()
    }

    /// Returns a copy for the location, which is signed if the passphrase is that of the backup's
    /// cluster. Whoever has such a copy can fence that cluster, so it is never kept in a setting.
    pub fn signed_for<'a>(
        &'a self,
        env: &'a Env,
        store: &'a Store,
        backup: &'a Summary,
        passphrase: &'a Passphrase,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            // A signature cannot be replaced, so a wrong one would keep out the right one.
            let fits = is_passphrase_of(env, store, backup, passphrase).await?;
            self.clone().signed(env, fits.then_some(passphrase)).await
        })
    }

    /// Without a passphrase, it stays as it is.
    pub(super) async fn signed(
        mut self,
        env: &Env,
        passphrase: Option<&Passphrase>,
    ) -> Result<Self, Error> {
        if let Some(passphrase) = passphrase {
            let key = Key::continuing(env, passphrase, None).await?;
            let json = serde_json::json!(self.replacement).to_string();
            self.signature = Some(key.secrets(env, json.as_bytes())?);
        }
        Ok(self)
    }

    pub(super) async fn is_authentic(&self, env: &Env, passphrase: Option<&Passphrase>) -> bool {
        let Some((signature, passphrase)) = self.signature.as_ref().zip(passphrase) else {
            return false;
        };
        let Some((_, json)) = Key::unlock(env, passphrase, signature).await else { return false };
        serde_json::from_slice::<Replacement>(&json).is_ok_and(|it| it == self.replacement)
    }

    /// Stores it, unless the location has it.
    pub fn write<'a>(&'a self, store: &'a Store) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let kind = if self.is_signed() { Kind::Signed } else { Kind::Unsigned };
            let json = serde_json::json!(self).to_string();
            location::create(store, &self.replacement.id, kind, json.into()).await
        })
    }

    pub fn source_state<'a>(
        &'a self,
        store: &'a Store,
    ) -> BoxFuture<'a, Result<SourceState, Error>> {
        Box::pin(async move {
            let listing = location::Listing::read(store).await?;
            let has = |kind| listing.has(&self.replacement.id, kind);
            Ok(if has(Kind::Lifted) {
                SourceState::Lifted
            } else if has(Kind::Held) {
                SourceState::Held
            } else {
                SourceState::Unknown
            })
        })
    }
}

/// Whether it opens the backup or, since a prune may have deleted that, the newest of its cluster.
async fn is_passphrase_of(
    env: &Env,
    store: &Store,
    backup: &Summary,
    passphrase: &Passphrase,
) -> Result<bool, Error> {
    let history = History::from(backup);
    let recovered = repository::find(store, &backup.id).await?;
    let newest = repository::list(store).await?.into_iter().rfind(|it| it.is_of(&history));
    for listed in [recovered, newest] {
        let Some(listed) = listed else { continue };
        let Some(manifest) = listed.load_if_intact(store).await? else { continue };
        let Some(secrets) = &manifest.contents.secrets else { continue };
        if Key::unlock(env, passphrase, secrets).await.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Notice {
    /// The record that the replaced cluster takes its place back.
    pub fn reversed(&self, env: &Env) -> Record {
        let Replacement { replaced, successor, .. } = self.replacement.clone();
        Record::new(env, successor, replaced)
    }
}

impl std::fmt::Display for Notice {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Replacement { time_ms, successor, .. } = &self.replacement;
        write!(
            f,
            "{} says that cluster {} has replaced this one, in a recovery at {}",
            self.location,
            successor.cluster_id,
            format_time(*time_ms)
        )?;
        f.write_str(if self.is_authentic {
            "; its jobs and backups are held"
        } else {
            "; that is not signed with this cluster's backup.passphrase, so its jobs still run"
        })
    }
}
