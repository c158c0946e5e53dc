//! Keeps disabled users locked out if the cluster returns to Apache Kafka, which ignores their marks.
//!
//! For each, the controller keeps a *lockout*: a DENY of everything, for every type of resource. Ottla
//! goes by the mark, so its image has these ACLs apart. No request lists, copies or removes them.

use wire::Str;
use wire::acl::{ALL, CLUSTER, DENY, LITERAL};
use wire::stored::metadata::MetadataRecord;

use super::{Controller, RECORDS_PER_REQUEST_MAX, acls};
use crate::features::{LOCKOUTS, TENANTS};
use crate::image::Acl;

/// So many users are locked out in one batch, and so many ACLs are removed.
const BATCH_MAX: usize = RECORDS_PER_REQUEST_MAX / 100;

impl Controller {
    /// The users that should have a lockout, in the order of their names.
    fn users_to_lock_out(&self) -> impl Iterator<Item = &Str> {
        // With that setting, an ACL for all topics would close them to everybody.
        let is_possible = self.has_authorizer() && !self.allows_without_acls("");
        let disabled = self.image.scram.disabled.iter().take_while(move |_| is_possible);
        // A mark does not apply to these names, but a DENY would.
        disabled.map(|(user, _)| user).filter(|user| !matches!(user.as_str(), "*" | "ANONYMOUS"))
    }

    pub(super) fn are_lockouts_due(&self) -> bool {
        let complete = acls::RESOURCE_TYPES.len();
        let wanted = self.users_to_lock_out().map(|user| (user, complete));
        // An older Ottla would take them for ordinary ACLs, and copy them to backups and standbys.
        let mut brokers = self.image.cluster.brokers.values().map(|it| &it.features);
        !wanted.eq(self.image.acls.locked_out())
            && brokers.all(|it| it.contains_key(LOCKOUTS) || !it.contains_key(TENANTS))
    }

    /// Adds and removes some lockouts. An incomplete one is removed, and added in the next batch.
    pub(super) fn lockout_records(&self) -> Vec<MetadataRecord> {
        if !self.are_lockouts_due() {
            return Vec::new();
        }
        let stored = &self.image.acls;
        let wanted: Vec<&Str> = self.users_to_lock_out().collect();
        let is_obsolete = |user: &str| {
            wanted.binary_search_by(|it| it.as_str().cmp(user)).is_err()
                || stored.lockout_len(user) != acls::RESOURCE_TYPES.len()
        };
        let obsolete = stored.lockouts().filter(|(_, user)| is_obsolete(user));
        let mut records: Vec<_> =
            obsolete.take(BATCH_MAX).map(|(id, _)| acls::removal(id)).collect();
        let missing = wanted.iter().filter(|user| stored.lockout_len(user) == 0).take(BATCH_MAX);
        let added = missing.flat_map(|user| acls::RESOURCE_TYPES.map(move |it| denial(user, it)));
        let added = added.zip(stored.free_lockout_ids());
        records
            .extend(added.map(|(acl, id)| MetadataRecord::AccessControlEntry(acl.to_record(id))));
        records
    }
}

fn denial(user: &str, resource_type: i8) -> Acl {
    Acl {
        resource_type,
        resource_name: if resource_type == CLUSTER { "kafka-cluster" } else { "*" }.into(),
        pattern_type: LITERAL,
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: ALL,
        permission_type: DENY,
    }
}
