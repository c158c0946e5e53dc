//! The data for authentication: SCRAM credentials and delegation tokens.

use std::fmt;

use system_topics::hidden::USER_ID_PREFIX;
use wire::extension::tag::TOKEN_OWNER_SOURCE;
use wire::stored::metadata::{ConfigRecord, DelegationTokenRecord, UserScramCredentialRecord};
use wire::{Bytes, Str, TaggedFields, Uuid};

use super::{DisabledUsers, ResourceType, RevokedCertificates, Tenant};
use crate::error::{ReplayError, Result};
use crate::shared_tree::SharedTree;

/// The codes of SCRAM-SHA-256 and SCRAM-SHA-512.
pub(crate) const MECHANISMS: std::ops::RangeInclusive<i8> = 1..=2;

/// The data that a SCRAM exchange needs to check a user's password. `Debug` does not print the
/// secrets.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub salt: Bytes,
    pub stored_key: Bytes,
    pub server_key: Bytes,
    pub iterations: i32,
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential")
            .field("iterations", &self.iterations)
            .finish_non_exhaustive()
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ScramImage {
    /// The key is the mechanism (1 is SHA-256, 2 is SHA-512) and the user.
    pub credentials: SharedTree<(i8, Str), ScramCredential>,
    /// The IDs that tell a user from earlier ones of its name. They are stored as cluster-wide broker
    /// settings, which Apache Kafka and older releases keep in their snapshots.
    pub(crate) ids: SharedTree<Str, Uuid>,
    /// Also has users of other mechanisms.
    pub disabled: DisabledUsers,
    pub revoked_certificates: RevokedCertificates,
}

impl ScramImage {
    /// The mechanisms for which a user has a credential.
    pub(crate) fn mechanisms(&self, user: &Str) -> impl Iterator<Item = i8> {
        self.credentials_of(user).map(|(mechanism, _)| mechanism)
    }

    /// The credentials of a user, with their mechanisms.
    pub fn credentials_of(&self, user: &Str) -> impl Iterator<Item = (i8, &ScramCredential)> {
        MECHANISMS.filter_map(|it| Some((it, self.credentials.get(&(it, user.clone()))?)))
    }

    /// The mechanism and the stored name of each credential of a tenant's users.
    pub(crate) fn of_tenant(&self, tenant: &Tenant) -> impl Iterator<Item = &(i8, Str)> {
        MECHANISMS.flat_map(|mechanism| {
            let lowest = (mechanism, tenant.stored_user(""));
            let keys = self.credentials.iter_from(|key| *key <= lowest).map(|(key, _)| key);
            keys.take_while(move |key| key.0 == lowest.0 && key.1.starts_with(&*lowest.1))
        })
    }

    /// The ID of a user, if it exists. It is zero unless an Ottla controller has given it one.
    pub fn user_id(&self, user: &Str) -> Option<Uuid> {
        self.mechanisms(user).next().map(|_| self.ids.get(user).copied().unwrap_or_default())
    }

    /// The users whose credentials, ID or state differ in a later image; some more than once.
    pub fn changed_users<'a>(&'a self, after: &'a Self) -> impl Iterator<Item = &'a Str> {
        let credentials = self.credentials.differences(&after.credentials);
        let ids = self.ids.differences(&after.ids);
        let changed = credentials.map(|it| &it.key.1).chain(ids.map(|it| it.key));
        changed.chain(self.disabled.changed(&after.disabled))
    }

    /// The user whose ID a record sets or removes.
    pub(crate) fn user_of(record: &ConfigRecord) -> Option<&str> {
        let is_of_cluster =
            record.resource_type == ResourceType::Broker.code() && record.resource_name.is_empty();
        record.name.strip_prefix(USER_ID_PREFIX).filter(|_| is_of_cluster)
    }

    pub(crate) fn id_record(user: &str, id: Option<Uuid>) -> ConfigRecord {
        ConfigRecord {
            resource_type: ResourceType::Broker.code(),
            name: Str::from(format!("{USER_ID_PREFIX}{user}")),
            value: id.map(|id| Str::from(id.to_string())),
            ..ConfigRecord::default()
        }
    }

    pub(crate) fn replay_id(&mut self, user: &str, id: Option<&str>) {
        match id.and_then(|id| id.parse().ok()) {
            Some(id) => self.ids.insert(Str::copy_from(user), id),
            None => self.ids.remove(user),
        };
    }

    pub(crate) fn replay(&mut self, record: &UserScramCredentialRecord) -> Result<()> {
        if !MECHANISMS.contains(&record.mechanism) {
            return Err(ReplayError::unknown("SCRAM mechanism", record.mechanism));
        }
        let credential = ScramCredential {
            salt: detach(&record.salt),
            stored_key: detach(&record.stored_key),
            server_key: detach(&record.server_key),
            iterations: record.iterations,
        };
        self.credentials.insert((record.mechanism, record.name.detach()), credential);
        Ok(())
    }

    pub(crate) fn replay_removal(&mut self, mechanism: i8, user: &Str) {
        self.credentials.remove(&(mechanism, user.clone()));
    }

    pub(crate) fn to_records(&self) -> impl Iterator<Item = UserScramCredentialRecord> {
        self.credentials.iter().map(|((mechanism, name), credential)| UserScramCredentialRecord {
            name: name.clone(),
            mechanism: *mechanism,
            salt: credential.salt.clone(),
            stored_key: credential.stored_key.clone(),
            server_key: credential.server_key.clone(),
            iterations: credential.iterations,
            ..UserScramCredentialRecord::default()
        })
    }
}

fn detach(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

/// A delegation token. Its secret is not stored, but derived (kafka-semantics 195).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationToken {
    /// The principal that the token authenticates.
    pub owner: Str,
    /// The name of the source that the owner had logged in from, if it is not a local user.
    pub owner_source: Option<Bytes>,
    /// The principal that created the token.
    pub requester: Str,
    /// The other principals that may renew the token.
    pub renewers: Vec<Str>,
    /// In ms since the Unix epoch.
    pub issue_timestamp: i64,
    /// The latest time to which the token can be renewed, in ms since the Unix epoch.
    pub max_timestamp: i64,
    /// The time when the token expires if it is not renewed, in ms since the Unix epoch.
    pub expiration_timestamp: i64,
}

impl DelegationToken {
    /// The record that stores the token.
    pub(crate) fn record(&self, id: &Str) -> DelegationTokenRecord {
        let mut unknown_tagged_fields = TaggedFields::new();
        if let Some(source) = &self.owner_source {
            unknown_tagged_fields.push(TOKEN_OWNER_SOURCE, source.clone());
        }
        DelegationTokenRecord {
            owner: self.owner.clone(),
            requester: self.requester.clone(),
            renewers: self.renewers.clone(),
            issue_timestamp: self.issue_timestamp,
            max_timestamp: self.max_timestamp,
            expiration_timestamp: self.expiration_timestamp,
            token_id: id.clone(),
            unknown_tagged_fields,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct DelegationTokensImage {
    /// The tokens by id.
    pub tokens: SharedTree<Str, DelegationToken>,
}

impl DelegationTokensImage {
    pub(crate) fn replay(&mut self, record: &DelegationTokenRecord) {
        let mut tags = record.unknown_tagged_fields.as_slice().iter();
        let source = tags.find(|(tag, _)| *tag == TOKEN_OWNER_SOURCE);
        let token = DelegationToken {
            owner: record.owner.detach(),
            owner_source: source.map(|(_, name)| detach(name)),
            requester: record.requester.detach(),
            renewers: record.renewers.iter().map(Str::detach).collect(),
            issue_timestamp: record.issue_timestamp,
            max_timestamp: record.max_timestamp,
            expiration_timestamp: record.expiration_timestamp,
        };
        self.tokens.insert(record.token_id.detach(), token);
    }

    pub(crate) fn replay_removal(&mut self, token_id: &str) {
        self.tokens.remove(token_id);
    }

    pub(crate) fn to_records(&self) -> impl Iterator<Item = DelegationTokenRecord> {
        self.tokens.iter().map(|(id, token)| token.record(id))
    }
}

#[cfg(test)]
mod tests {
    use wire::stored::metadata::MetadataRecord;

    use super::*;
    use crate::Image;

    #[test]
    fn an_older_user_has_the_zero_id_and_a_snapshot_keeps_ids() {
        let (name, id) = (Str::from("acme/a.b"), "AAAAAAAAAAAAAAAAAAAABw".parse().ok());
        let credential =
            UserScramCredentialRecord { name: name.clone(), mechanism: 2, ..Default::default() };
        let mut image = Image::default();
        image.replay(0, &MetadataRecord::UserScramCredential(credential)).expect("a record");
        assert_eq!(image.scram.user_id(&name), Some(Uuid::default()));
        let record = MetadataRecord::Config(ScramImage::id_record(&name, id));
        image.replay(0, &record).expect("a record");
        assert_eq!(image.scram.user_id(&name), id);
        assert!(image.configs.is_empty() && image.to_records().contains(&record));
    }
}
