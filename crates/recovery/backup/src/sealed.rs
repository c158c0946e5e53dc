//! The part of a manifest or a cut that only the passphrase opens: groups, their offsets, the settings
//! other than those of topics, ACLs, quotas and users.
//!
//! Topics and chunks stay readable, so that listing, verifying and pruning need no passphrase.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use broker_reports::ServicesReport;
use client_core::{Admin, Cluster};
use env::Env;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::manifest::{self, Acl, Configs, Contents, DecodeError, FORMAT_SEALED, Group, Quota};
use crate::secrets::Key;
use crate::{Error, brokers, topics};

/// A [`Private`] as it is stored.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Sealed {
    ciphertext: String,
    /// The topics that queues trim, which a reader without the key cannot tell from the settings.
    pub(crate) trimmed: BTreeSet<String>,
}

/// The fields of [`Contents`] with the same names.
#[derive(Serialize, Deserialize)]
pub(crate) struct Private {
    user_ids: BTreeMap<String, String>,
    disabled_users: BTreeMap<String, i64>,
    groups: Vec<Group>,
    configs: Vec<Configs>,
    acls: Vec<Acl>,
    quotas: Vec<Quota>,
}

impl Contents {
    /// Replaces the private fields with their ciphertext. [`Contents::put_back`] undoes that.
    pub(crate) fn seal(&mut self, env: &Env, key: &Key) -> Result<Private, Error> {
        let trimmed = topics::queued(self).map(str::to_owned).collect();
        let private = Private {
            user_ids: take(&mut self.user_ids),
            disabled_users: take(&mut self.disabled_users),
            groups: take(&mut self.groups),
            configs: take(&mut self.configs),
            acls: take(&mut self.acls),
            quotas: take(&mut self.quotas),
        };
        self.sealed = Some(Sealed { ciphertext: encrypt(env, key, &private)?, trimmed });
        Ok(private)
    }

    pub(crate) fn put_back(&mut self, private: Private) {
        let Private { user_ids, disabled_users, groups, configs, acls, quotas } = private;
        let sealed = None;
        *self = Contents {
            user_ids,
            disabled_users,
            groups,
            configs,
            acls,
            quotas,
            sealed,
            ..take(self)
        };
    }

    /// Without a key, the private fields stay empty.
    pub(crate) fn unseal(&mut self, key: Option<&Key>) -> Result<(), DecodeError> {
        if let Some((sealed, key)) = self.sealed.as_ref().zip(key) {
            let private = decrypt(key, &sealed.ciphertext)?;
            self.put_back(private);
        }
        Ok(())
    }

    /// The secrets, if their passphrase encrypts every chunk. Up to 0.3.0, one encrypted only the
    /// topics that hold secrets.
    pub(crate) fn secrets_of_all_chunks(&self) -> Option<&manifest::Secrets> {
        self.secrets.as_ref().filter(|_| self.logs().all(|topic| topic.is_encrypted))
    }

    /// Whether a backup with this key, or without one, may share these chunks.
    pub(crate) fn is_encrypted_with(&self, key: Option<&Key>) -> bool {
        match key {
            Some(key) => self.secrets_of_all_chunks().is_some_and(|secrets| key.is_of(secrets)),
            None => self.secrets.is_none(),
        }
    }
}

/// Returns the value's JSON, encrypted and in Base64.
pub(crate) fn encrypt(env: &Env, key: &Key, value: &impl Serialize) -> Result<String, Error> {
    let json = serde_json::to_vec(value).map_err(|error| Error::Rejected(error.to_string()))?;
    Ok(BASE64_STANDARD.encode(key.encrypt(env, &json)?))
}

pub(crate) fn decrypt<T: DeserializeOwned>(key: &Key, text: &str) -> Result<T, DecodeError> {
    let json = BASE64_STANDARD.decode(text).ok().and_then(|stored| key.decrypt(&stored));
    manifest::parse(&json.ok_or_else(|| DecodeError::Corrupt("it cannot be decrypted".to_owned()))?)
}

/// Whether the rolling upgrade is over. An earlier release would not find a sealed manifest, and so
/// take backups of its own.
pub(crate) async fn is_read_by_all_brokers(cluster: &Cluster) -> Result<bool, Error> {
    let admin = Admin::new(cluster);
    for broker in brokers::snapshot(cluster, Some(&[])).await?.broker_ids() {
        let report = admin.read_report::<ServicesReport>(broker).await?;
        if report.and_then(|it| it.backup_format) < Some(FORMAT_SEALED) {
            return Ok(false);
        }
    }
    Ok(true)
}
