//! The lifetime of a SCRAM user: from its first credential to the deletion of its last.
//!
//! What would let a user act after its deletion is removed in the same batch. Quotas stay, as in
//! Apache Kafka, and so do [ACLs](super::left_acls) until the name has a new user.

use std::collections::BTreeSet;

use config::tenant::{STATE, setting_name};
use wire::stored::metadata::{ConfigRecord, MetadataRecord};
use wire::{Str, Uuid};

use super::error::{Error, Reason, Result};
use super::{Administrator, Controller, RECORDS_PER_REQUEST_MAX, Random, delegation_tokens, scram};
use crate::image::{ResourceType, ScramImage, Tenant};

/// Whether a user, given by its stored name, is among some.
type Selected<'a> = &'a dyn Fn(&str) -> bool;

impl Controller {
    /// Returns the records that follow from changes of credentials, of which a user has at most one.
    pub(super) fn follow_credentials(
        &self,
        changes: &[MetadataRecord],
        by: &Administrator,
        random: &mut dyn Random,
    ) -> Vec<MetadataRecord> {
        let users = &self.image.scram;
        let (mut records, mut changed, mut deleted) =
            (Vec::new(), BTreeSet::new(), BTreeSet::new());
        let mut created = Vec::new();
        for change in changes {
            match change {
                MetadataRecord::UserScramCredential(set) => {
                    if users.user_id(&set.name).is_none() {
                        created.push(&set.name);
                    }
                    // A restore can leave an ID for a user whose password it does not have.
                    if users.user_id(&set.name).is_none() && !users.ids.contains_key(&set.name) {
                        records.push(id_record(&set.name, Some(random.uuid())));
                    }
                    // A mirror link or an operator can store the same credential again.
                    let stored = users.credentials.get(&(set.mechanism, set.name.clone()));
                    if stored.is_none_or(|it| it.stored_key[..] != set.stored_key[..]) {
                        changed.insert(&*set.name);
                    }
                }
                MetadataRecord::RemoveUserScramCredential(removal)
                    if users.mechanisms(&removal.name).all(|it| it == removal.mechanism) =>
                {
                    deleted.insert(&*removal.name);
                }
                _ => {}
            }
        }
        changed.extend(&deleted);
        if !changed.is_empty() {
            records.extend(self.token_removals(&|user| changed.contains(user)));
        }
        if !deleted.is_empty() {
            let with_id = deleted.iter().filter(|user| users.ids.contains_key(**user));
            records.extend(with_id.map(|user| id_record(user, None)));
            records.extend(self.end_users(&|user| deleted.contains(user), Some(by)));
        }
        records.extend(self.end_left_acls(&created, by, random));
        records
    }

    /// Adds the deletion of the users of those tenants that `records` mark as deleted. If that does not
    /// fit into the batch, the users stay for separate requests; the state alone locks them out.
    pub(super) fn follow_deleted_tenants(&self, records: &mut Vec<MetadataRecord>) {
        let tenants: Vec<&Tenant> =
            records.iter().filter_map(|it| self.deleted_tenant(it)).collect();
        if tenants.is_empty() {
            return;
        }
        let is_deleted = |user: &str| tenants.iter().any(|it| it.local_user(user).is_some());
        let credentials = self.image.scram.credentials.keys().filter(|(_, user)| is_deleted(user));
        let mut more: Vec<_> =
            credentials.map(|(mechanism, user)| scram::removal(user.clone(), *mechanism)).collect();
        more.extend(self.token_removals(&is_deleted));
        let with_id = self.image.scram.ids.keys().filter(|user| is_deleted(user));
        more.extend(with_id.map(|user| id_record(user, None)));
        more.extend(self.end_users(&is_deleted, None));
        let disabled = self.image.scram.disabled.iter().filter(|(user, _)| is_deleted(user));
        more.extend(disabled.map(|(user, _)| crate::DisabledUsers::record(user, None)));
        if records.len() + more.len() <= RECORDS_PER_REQUEST_MAX {
            // An explicit change of the same setting comes later, and so wins.
            records.splice(..0, more);
        }
    }

    fn deleted_tenant(&self, record: &MetadataRecord) -> Option<&Tenant> {
        let MetadataRecord::Config(record) = record else { return None };
        let (name, key) = config::tenant::split(&record.name)?;
        let is_deletion = record.resource_type == ResourceType::Broker.code()
            && key == STATE
            && record.value.as_deref()?.trim() == "deleted";
        self.image.tenants.get(name).filter(|_| is_deletion).map(|tenant| &**tenant)
    }

    /// Removes the tokens that users own or have requested, since both know the secret.
    fn token_removals(&self, users: Selected<'_>) -> Vec<MetadataRecord> {
        let tokens = self.image.delegation_tokens.tokens.iter();
        let known = tokens.filter(|(_, it)| names(&it.owner, users) || names(&it.requester, users));
        known.map(|(id, _)| delegation_tokens::removal(id)).collect()
    }

    /// Removes the entries of users in `super.users` of tenants, and their ownership of the jobs
    /// that settings define. Their ACLs stay, and are marked.
    fn end_users(&self, users: Selected<'_>, by: Option<&Administrator>) -> Vec<MetadataRecord> {
        let mut records = self.mark_left_acls(users, by);
        for tenant in self.image.tenants.iter() {
            let is_deleted = |entry: &&str| names(entry, &|user| users(&tenant.stored_user(user)));
            let (gone, kept): (Vec<_>, Vec<_>) =
                tenant.super_users.split(';').partition(is_deleted);
            if !gone.is_empty() {
                let name = setting_name(&tenant.name, "super.users");
                let value = (!kept.is_empty()).then(|| Str::from(kept.join(";")));
                records.push(setting(ResourceType::Broker, "", &name, value));
            }
        }
        for job in system_topics::jobs::kinds() {
            let (kind, principal) = (ResourceType::of_job(job), job.owner[0]);
            for (resource, settings) in self.image.configs.of_jobs(job) {
                if settings.get(principal).is_some_and(|owner| names(owner, users)) {
                    records.push(setting(kind, resource, principal, None));
                }
            }
        }
        // A queue without a principal is one of an earlier release, and would go on working.
        let [principal, _, identity, _] = wire::queue::OWNER;
        for (group, settings) in self.image.configs.of_type(ResourceType::Group) {
            if settings.get(principal).is_some_and(|owner| names(owner, users)) {
                let deleted = Str::from_static(wire::queue::DELETED_OWNER);
                records.push(setting(ResourceType::Group, group, identity, Some(deleted)));
            }
        }
        records
    }
}

/// Checks a user's ID that a request sets.
pub(super) fn check_id(record: &ConfigRecord) -> Result<()> {
    match ScramImage::user_of(record).and(record.value.as_deref()) {
        Some(id) if id.parse::<Uuid>().is_err() => {
            Err(Error::new(Reason::InvalidConfig, format!("{} must be a UUID", record.name)))
        }
        _ => Ok(()),
    }
}

fn names(principal: &str, users: Selected<'_>) -> bool {
    principal.trim().strip_prefix("User:").is_some_and(users)
}

fn id_record(user: &str, id: Option<Uuid>) -> MetadataRecord {
    MetadataRecord::Config(ScramImage::id_record(user, id))
}

fn setting(kind: ResourceType, resource: &str, name: &str, value: Option<Str>) -> MetadataRecord {
    MetadataRecord::Config(ConfigRecord {
        resource_type: kind.code(),
        resource_name: Str::copy_from(resource),
        name: Str::copy_from(name),
        value,
        ..ConfigRecord::default()
    })
}
