//! Checks a user's change of the cluster settings.

use std::collections::{BTreeMap, BTreeSet};

use config::cluster::{
    self, BACKUP_PASSPHRASE, BACKUP_URL, CATALOG_SECRETS, CATALOG_TOKEN_URI, CATALOG_URI,
    CATALOG_WAREHOUSE, TIERED_PREFIX, TIERED_URL, WAREHOUSE_URL,
};
use env::Random;
use serde::{Deserialize, Serialize};

use crate::inheritance::LocalNode;
use crate::stored::{Edits, Stored};

/// Sealed, a value still fits into one setting.
const VALUE_BYTES_MAX: usize = 16 << 10;
/// Accepts backups from which the users and connectors cannot be recovered.
pub const BACKUP_WITHOUT_SECRETS: &str = "backup.without.secrets";

/// The body of a request. An empty one changes nothing. It has secrets in clear, and so no `Debug`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Alteration {
    pub set: BTreeMap<String, String>,
    pub unset: Vec<String>,
    /// A recovery takes over the settings of its source, whose schedule goes on as it was.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_recovered: bool,
}

/// The data that the cluster has in its stores.
#[derive(Clone, Debug, Default)]
pub struct Holdings {
    /// One of the tiered topics, which may be in the trash.
    pub tiered_topic: Option<String>,
    /// Whether the built-in catalog has had a table.
    pub has_built_in_tables: bool,
    /// Whether a topic is to be written to a table.
    pub has_table_jobs: bool,
    /// Whether it has users, or a topic that holds secrets.
    pub has_secrets: bool,
}

/// Why nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum Rejection {
    #[error(transparent)]
    Invalid(#[from] config::Error),
    #[error("{0} is both set and unset")]
    Contradiction(String),
    #[error("the value of {0} has more than {VALUE_BYTES_MAX} bytes")]
    TooLong(String),
    #[error(
        "{name} cannot be changed, because the present location holds {data}. If you have copied \
         that data, restart every broker with the new value as its own, and then set it here"
    )]
    HoldsData { name: String, data: String },
    #[error("{secret} would be sent to the new {name}; set or unset it in the same command")]
    SecretWouldMove { name: String, secret: &'static str },
    #[error("the URL in {0} has a password, which would be stored in clear; leave it out")]
    PasswordInUrl(String),
    #[error("{0} cannot be encrypted, because this broker could not store its key; see its log")]
    NoKey(String),
    #[error(
        "without {BACKUP_PASSPHRASE}, backups would lack this cluster's users, connectors or other \
         secrets; add --from-file {BACKUP_PASSPHRASE}=FILE, or accept that with \
         `ottla config set cluster --without-secrets`"
    )]
    BackupsWouldLackSecrets,
}

/// The part of a store's URL that says where the objects are, without how they are accessed.
pub(crate) fn location(url: &str) -> String {
    let url = url.trim();
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let is_place = |it: &&str| it.starts_with("endpoint=") || it.starts_with("account=");
    let mut parts = BTreeSet::from_iter(query.split('&').filter(is_place));
    parts.insert(path.trim_end_matches('/'));
    Vec::from_iter(parts).join(" ")
}

/// Whether a setting that is stored in clear has a URL with `user:password@`.
pub(crate) fn has_password(name: &str, value: &str) -> bool {
    let mut authorities = value.split("://").skip(1).filter_map(|rest| rest.split('/').next());
    !cluster::is_secret(name)
        && authorities.any(|it| it.rsplit_once('@').is_some_and(|(user, _)| user.contains(':')))
}

impl Alteration {
    pub fn is_empty(&self) -> bool {
        self.set.is_empty() && self.unset.is_empty()
    }

    /// Each name with its new value. Only a secret keeps the white space around it.
    pub fn changes(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        let set = self.set.iter().map(|(name, value)| {
            let value = if cluster::is_secret(name) { value.as_str() } else { value.trim() };
            (name.as_str(), Some(value))
        });
        set.chain(self.unset.iter().map(|name| (name.as_str(), None)))
    }

    /// Returns what the broker `node` has to store.
    ///
    /// # Errors
    /// For the first change that is not allowed.
    pub fn edits(
        &self,
        node: &LocalNode,
        stored: &Stored,
        holdings: &Holdings,
        random: &Random,
    ) -> Result<Edits, Rejection> {
        let mut edits = Edits::new();
        for (name, value) in self.changes() {
            match value {
                Some(value) if value.len() > VALUE_BYTES_MAX => {
                    return Err(Rejection::TooLong(name.to_owned()));
                }
                Some(value) if has_password(name, value) => {
                    return Err(Rejection::PasswordInUrl(name.to_owned()));
                }
                Some(value) => cluster::check(name, value)?,
                None if self.set.contains_key(name) => {
                    return Err(Rejection::Contradiction(name.to_owned()));
                }
                // A setting of a later release can be removed after a rollback.
                None if stored.settings.contains_key(name) || cluster::is_setting(name) => {}
                None => cluster::check(name, "")?,
            }
            check_location(stored, holdings, name, value)?;
            self.check_secrets(stored, name, value)?;
            let written = stored.write(node, random, name, value);
            edits.extend(written.ok_or_else(|| Rejection::NoKey(name.to_owned()))?);
        }
        if holdings.has_secrets && self.leaves_secrets_out_of_backups(node, stored) {
            return Err(Rejection::BackupsWouldLackSecrets);
        }
        Ok(edits)
    }

    /// Whether it starts a schedule without a passphrase, or removes that of a schedule. One that has
    /// none already goes on, and its other settings can be changed.
    fn leaves_secrets_out_of_backups(&self, node: &LocalNode, stored: &Stored) -> bool {
        let own = |name: &str| node.own.get(name).map(|it| it.value.as_str());
        let before =
            |name: &str| own(name).or_else(|| stored.settings.get(name).map(String::as_str));
        let after = |name: &str| match self.changes().find(|(changed, _)| *changed == name) {
            Some((_, value)) => own(name).or(value),
            None => before(name),
        };
        let is_set = |value: Option<&str>| value.is_some_and(|it| !it.is_empty());
        let is_accepted =
            after(BACKUP_WITHOUT_SECRETS).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"));
        let was_lacking = is_set(before(BACKUP_URL)) && !is_set(before(BACKUP_PASSPHRASE));
        let is_lacking = is_set(after(BACKUP_URL)) && !is_set(after(BACKUP_PASSPHRASE));
        is_lacking && !was_lacking && !is_accepted && !self.is_recovered
    }

    /// Whoever could point the brokers at another server could read the catalog's secrets there.
    fn check_secrets(
        &self,
        stored: &Stored,
        name: &str,
        new: Option<&str>,
    ) -> Result<(), Rejection> {
        let has = |name: &str| stored.settings.get(name).map_or("", String::as_str);
        if ![CATALOG_URI, CATALOG_TOKEN_URI].contains(&name) || has(name) == new.unwrap_or_default()
        {
            return Ok(());
        }
        let stays = |secret: &&str| {
            !has(secret).is_empty() && !self.changes().any(|(name, _)| name == *secret)
        };
        let secret = CATALOG_SECRETS.into_iter().find(stays);
        secret.map_or(Ok(()), |secret| {
            Err(Rejection::SecretWouldMove { name: name.to_owned(), secret })
        })
    }
}

/// Rejects a change after which the cluster would look for its data elsewhere.
fn check_location(
    stored: &Stored,
    holdings: &Holdings,
    name: &str,
    new: Option<&str>,
) -> Result<(), Rejection> {
    // The own value of each running broker.
    let running = stored.nodes.values().filter(|node| node.is_up);
    let own = running.map(|node| node.state.as_ref()?.uses(name)?.value.as_deref().map(location));
    let own = Vec::from_iter(own);
    let present = match stored.settings.get(name).filter(|value| !value.is_empty()) {
        Some(value) => vec![location(value)],
        None if new.is_none() => return Ok(()),
        None => Vec::from_iter(own.iter().flatten().cloned()),
    };
    let new = location(new.unwrap_or_default());
    let has_moved = !own.is_empty() && own.iter().all(|it| it.as_ref() == Some(&new));
    if present.contains(&new) || present.is_empty() && new.is_empty() || has_moved {
        return Ok(());
    }
    let tiered = || Some(format!("the tiered topic {}", holdings.tiered_topic.as_ref()?));
    let has_tables = holdings.has_built_in_tables || holdings.has_table_jobs && !present.is_empty();
    let data = match name {
        // `ottla table move` takes tables from a data directory to the first warehouse.
        TIERED_URL | WAREHOUSE_URL if present.is_empty() => None,
        TIERED_URL | TIERED_PREFIX => tiered(),
        WAREHOUSE_URL | CATALOG_URI | CATALOG_WAREHOUSE => {
            has_tables.then(|| "Iceberg tables".to_owned())
        }
        _ => None,
    };
    data.map_or(Ok(()), |data| Err(Rejection::HoldsData { name: name.to_owned(), data }))
}
