//! Notices that what a reader of the feed may see has changed.
//!
//! An ACL for one user must not make every reader start again, so changes are counted by the hash of
//! the user or tenant that they concern. A collision only costs a full read.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::atomic::{AtomicU32, Ordering};

use change_index::Version;
use metadata::{Acl, Image, ResourceType, Update};

use crate::request::Request;

const BUCKETS: usize = 1_024;

#[derive(Debug)]
pub(super) struct PermissionChanges {
    /// Of all ACLs.
    any: AtomicU32,
    /// Of the ACLs for groups, roles and all users, and of the protection of secret topics.
    shared: AtomicU32,
    by_name: Box<[AtomicU32]>,
}

/// Differs after the permissions of a request's sender have changed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamp(pub(super) i64);

impl Stamp {
    /// The version that a reader has sent, as its index knows it. With an outdated stamp, no index does.
    pub(super) fn version(self, index: i64, number: i64) -> Version {
        Version { index: index ^ self.0, number }
    }

    /// The index ID for the reader.
    pub(super) fn index(self, version: Version) -> i64 {
        version.index ^ self.0
    }
}

impl Default for PermissionChanges {
    fn default() -> Self {
        let by_name = std::iter::repeat_with(AtomicU32::default).take(BUCKETS).collect();
        Self { any: AtomicU32::default(), shared: AtomicU32::default(), by_name }
    }
}

impl PermissionChanges {
    /// Must be called after the update is in effect.
    pub(super) fn note(&self, update: &Update) {
        for acl in super::metadata::changed_acls(update) {
            self.any.fetch_add(1, Ordering::AcqRel);
            self.counter_of(&update.after, acl).fetch_add(1, Ordering::AcqRel);
        }
        let Update { before, after, changes } = update;
        let has_new_protection = changes.configs.iter().any(|it| {
            it.resource_type == ResourceType::Broker
                && metadata::SecretReaders::SETTINGS.iter().any(|setting| {
                    before.configs.value(ResourceType::Broker, &it.name, setting)
                        != after.configs.value(ResourceType::Broker, &it.name, setting)
                })
        });
        if has_new_protection {
            self.shared.fetch_add(1, Ordering::AcqRel);
        }
    }

    fn counter_of(&self, image: &Image, acl: &Acl) -> &AtomicU32 {
        if let Some(tenant) = acl.tenant().filter(|it| image.tenants.get(it).is_some()) {
            return self.bucket(tenant);
        }
        match acl.principal.split_once(':') {
            // A predefined role is part of the type: `DeveloperRead@User:alice`.
            Some((kind, name)) if kind.ends_with("User") && name != "*" => self.bucket(name),
            _ => &self.shared,
        }
    }

    /// Ignores case, as the ACLs that deny something to an LDAP user do.
    fn bucket(&self, name: &str) -> &AtomicU32 {
        &self.by_name[hash(name.to_lowercase()) as usize % BUCKETS]
    }

    /// Must be called before any permission of the request is checked.
    pub(super) fn stamp(&self, request: &Request) -> Stamp {
        let access = &request.access;
        if !access.is_restricted() || (access.tenant().is_none() && request.is_super_user()) {
            return Stamp(0);
        }
        let own = match access.tenant() {
            Some(tenant) => self.bucket(&tenant.name),
            // An ACL for anybody closes its resource to everybody else.
            None if access.allows_without_acls() => &self.any,
            None => self.bucket(&request.principal.name),
        };
        let counts = [own, &self.shared].map(|it| it.load(Ordering::Acquire));
        let groups = (request.groups.names(), request.groups.is_partial());
        let tenant = access.tenant().map(|it| (&it.super_users, it.allows_without_acls));
        Stamp(hash((counts, &request.principal, groups, tenant)).cast_signed())
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
