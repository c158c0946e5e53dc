//! CreateAcls and DeleteAcls (kafka-semantics 188).

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use wire::Uuid;
use wire::acl::{
    ALL, ALLOW, CLUSTER, DENY, LITERAL, MATCH, PREFIXED, TOPIC, TWO_PHASE_COMMIT, USER,
};
use wire::stored::metadata::{MetadataRecord, RemoveAccessControlEntryRecord};

use super::error::{Error, Reason, Result};
use super::tenants::{Counted, TenantUsage};
use super::{Controller, Decision, RECORDS_PER_REQUEST_MAX, Random, check_record_count};
use crate::MetadataVersion;
use crate::features::{TENANTS, TOPIC_CHANGES};
use crate::image::{Acl, AclFilter, Cidr, Image, Tenant};

/// The codes that an ACL can have; those before stand for "unknown" and "any".
pub(super) const RESOURCE_TYPES: std::ops::RangeInclusive<i8> = TOPIC..=USER;
const PATTERN_TYPES: std::ops::RangeInclusive<i8> = LITERAL..=PREFIXED;
const OPERATIONS: std::ops::RangeInclusive<i8> = ALL..=TWO_PHASE_COMMIT;
const PERMISSIONS: std::ops::RangeInclusive<i8> = DENY..=ALLOW;
const CLUSTER_NAME: &str = "kafka-cluster";
/// Apache Kafka reads no longer string, in a request or in the metadata log.
const TEXT_BYTES_MAX: usize = i16::MAX as usize;

/// A result for each ACL of the request.
pub type CreateAclsResult = Vec<Result<()>>;
/// The deleted ACLs for each filter of the request.
pub type DeleteAclsResult = Vec<Result<Vec<Arc<Acl>>>>;

impl Controller {
    /// Adds ACLs. One that exists already is not added again, which is no error. If a deleted user has
    /// left it, it is adopted. `voter_ids` are the controllers that can become active.
    ///
    /// # Errors
    /// `PolicyViolation` for the whole request if it is too large.
    pub fn create_acls(
        &self,
        acls: &[Acl],
        voter_ids: &[i32],
        random: &mut dyn Random,
    ) -> Result<Decision<CreateAclsResult>> {
        let (mut new, mut records) = (HashSet::new(), Vec::new());
        let mut results = Vec::with_capacity(acls.len());
        let mut usage = TenantUsage::new(&self.image);
        for acl in acls {
            let mut valid = check(acl).and_then(|()| self.check_host(&acl.host));
            if valid.is_ok() && !self.image.acls.contains(acl) && !new.contains(acl) {
                let tenant = acl.tenant().and_then(|name| self.image.tenants.get(name));
                valid = self.check_enforced(acl, voter_ids);
                valid = valid.and_then(|()| usage.add(tenant, &[(Counted::Acls, 1)])).map(|()| {
                    new.insert(acl);
                    records.push(self.acl_record(acl, random).1);
                });
            }
            results.push(valid);
        }
        check_record_count(&records)?;
        let mut adoptions = self.unmark_acls(acls.iter());
        adoptions.truncate(RECORDS_PER_REQUEST_MAX.saturating_sub(records.len()));
        records.append(&mut adoptions);
        Ok(Decision::atomic(records, results))
    }

    /// Rejects a DENY that some node would ignore.
    fn check_enforced(&self, acl: &Acl, voter_ids: &[i32]) -> Result<()> {
        if !acl.denies_group() {
            return Ok(());
        }
        let others: Vec<i32> =
            voter_ids.iter().copied().filter(|id| *id != self.settings.node_id()).collect();
        self.image.check_denies_groups(&others)
    }

    pub(super) fn has_authorizer(&self) -> bool {
        let class = self.settings.server.static_config().get("authorizer.class.name");
        class.is_some_and(|it| !it.trim().is_empty())
    }

    /// Whether a resource of this stored name is open to somebody if it has no ACLs.
    pub(super) fn allows_without_acls(&self, name: &str) -> bool {
        let value = self.settings.server.static_config().get("allow.everyone.if.no.acl.found");
        value.is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
            || self.image.tenants.owner(name).is_some_and(|it| it.allows_without_acls)
    }

    fn check_host(&self, host: &str) -> Result<()> {
        if host.is_empty() {
            return Err(invalid("Host pattern cannot be null or empty"));
        }
        if !host.contains('/') {
            return Ok(());
        }
        if !self.metadata_version().is_cidr_acl_supported() && !self.all_nodes_match_ranges() {
            let text = "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.";
            return Err(Error::new(Reason::UnsupportedVersion, text));
        }
        let range = host.parse::<Cidr>();
        range.map(drop).map_err(|why| invalid(format!("Invalid CIDR notation '{host}': {why}")))
    }

    /// Tells whether every registered node applies CIDR ranges, whatever the finalized level. A
    /// restore or a mirror link must be able to bring them into a new cluster.
    fn all_nodes_match_ranges(&self) -> bool {
        let cluster = &self.image.cluster;
        let brokers = cluster.brokers.values().map(|broker| &broker.features);
        let controllers = cluster.controllers.values().map(|controller| &controller.features);
        brokers.chain(controllers).all(|features| {
            let range = features.get(MetadataVersion::FEATURE_NAME);
            range.is_some_and(|range| range.max >= MetadataVersion::V4_4_IV1.level())
        })
    }

    /// The ID and the record of a new ACL.
    pub(super) fn acl_record(&self, acl: &Acl, random: &mut dyn Random) -> (Uuid, MetadataRecord) {
        loop {
            let id = random.uuid();
            if !self.image.acls.acls.contains_key(&id) {
                return (id, MetadataRecord::AccessControlEntry(acl.to_record(id)));
            }
        }
    }

    /// Deletes the ACLs that filters select.
    ///
    /// # Errors
    /// `InvalidRequest` for the whole request if the filters select too many.
    pub fn delete_acls(&self, filters: &[AclFilter]) -> Result<Decision<DeleteAclsResult>> {
        self.delete_acls_of(None, filters)
    }

    /// The same among the ACLs that a tenant sees: filters and results have its own names.
    ///
    /// # Errors
    /// As for [`Self::delete_acls`].
    pub fn delete_acls_of(
        &self,
        tenant: Option<&Tenant>,
        filters: &[AclFilter],
    ) -> Result<Decision<DeleteAclsResult>> {
        let mut deleted = BTreeSet::new();
        let mut results = Vec::with_capacity(filters.len());
        for filter in filters {
            let checked = match (filter.knows_resources(), filter.knows_entries()) {
                (true, true) => Ok(()),
                (false, _) => Err(invalid("Unknown patternFilter.")),
                (true, false) => Err(invalid("Unknown entryFilter.")),
            };
            let selected = checked.map(|()| {
                let selected = self.image.acls.select(tenant, filter).into_iter();
                let selected = selected.map(|(id, acl)| {
                    deleted.insert(id);
                    acl
                });
                selected.collect::<Vec<_>>()
            });
            results.push(selected);
            if deleted.len() > RECORDS_PER_REQUEST_MAX {
                return Err(invalid(format!(
                    "Cannot remove more than {RECORDS_PER_REQUEST_MAX} acls in a single delete \
                     operation."
                )));
            }
        }
        let removed = deleted.iter().filter_map(|id| self.image.acls.acls.get(id));
        // A mark that does not fit into the batch stays, and names no ACL.
        let marks = self.unmark_acls(removed.map(|acl| &**acl));
        let records = deleted.into_iter().map(removal);
        Ok(Decision::atomic(records.chain(marks).take(RECORDS_PER_REQUEST_MAX).collect(), results))
    }
}

pub(super) fn removal(id: Uuid) -> MetadataRecord {
    let record = RemoveAccessControlEntryRecord { id, ..Default::default() };
    MetadataRecord::RemoveAccessControlEntry(record)
}

impl Image {
    /// Checks that all brokers, and these controllers, know groups and roles.
    ///
    /// # Errors
    /// `PolicyViolation`, with the first node that does not.
    pub fn check_denies_groups(&self, controller_ids: &[i32]) -> Result<()> {
        let controller = controller_ids.iter().copied().find(|id| {
            let registered = self.cluster.controllers.get(id);
            registered.is_some_and(|it| !it.features.contains_key(TOPIC_CHANGES))
        });
        let Some(id) = self.kafka_broker().or(controller) else { return Ok(()) };
        let text = format!(
            "Node {id} runs Apache Kafka, which would ignore a DENY for a group or a role. Deny \
             each user instead, or migrate the node first."
        );
        Err(Error::new(Reason::PolicyViolation, text))
    }

    /// Checks that all brokers reject a disabled user. A controller gets only what they forward.
    ///
    /// # Errors
    /// `PolicyViolation`, with the first broker that does not.
    pub fn check_disables(&self, user: &str) -> Result<()> {
        let Some(id) = self.kafka_broker() else { return Ok(()) };
        let text = format!(
            "cannot disable {user}: broker {id} runs Apache Kafka, which would still admit the \
             user; delete its credentials or add DENY ACLs, or migrate that broker first"
        );
        Err(Error::new(Reason::PolicyViolation, text))
    }

    fn kafka_broker(&self) -> Option<i32> {
        self.cluster.brokers.values().find(|it| !it.features.contains_key(TENANTS)).map(|it| it.id)
    }
}

fn invalid(text: impl Into<std::borrow::Cow<'static, str>>) -> Error {
    Error::new(Reason::InvalidRequest, text)
}

fn check(acl: &Acl) -> Result<()> {
    let code = |code: i8| if code == 1 { "ANY" } else { "UNKNOWN" };
    let names_cluster = |acl: &Acl| acl.resource_name == *CLUSTER_NAME;
    if acl.resource_type == CLUSTER && !names_cluster(acl.local().as_ref().unwrap_or(acl)) {
        let text = "The only valid name for the CLUSTER resource is kafka-cluster";
        return Err(invalid(text));
    }
    if acl.resource_name.is_empty() {
        return Err(invalid("Invalid empty resource name"));
    }
    let texts = [&acl.resource_name, &acl.principal, &acl.host];
    if texts.iter().any(|text| text.len() > TEXT_BYTES_MAX) {
        return Err(invalid(format!(
            "The resource name, principal and host of an ACL can have at most {TEXT_BYTES_MAX} bytes"
        )));
    }
    if !RESOURCE_TYPES.contains(&acl.resource_type) {
        return Err(invalid(format!("Invalid resourceType {}", code(acl.resource_type))));
    }
    if !PATTERN_TYPES.contains(&acl.pattern_type) {
        let name = if acl.pattern_type == MATCH { "MATCH" } else { code(acl.pattern_type) };
        return Err(invalid(format!("Invalid patternType {name}")));
    }
    if !OPERATIONS.contains(&acl.operation) {
        return Err(invalid(format!("Invalid operation {}", code(acl.operation))));
    }
    if !PERMISSIONS.contains(&acl.permission_type) {
        return Err(invalid(format!("Invalid permissionType {}", code(acl.permission_type))));
    }
    if !acl.principal.contains(':') {
        return Err(invalid(format!(
            "Could not parse principal from `{}` (no colon is present separating the principal \
             type from the principal name)",
            acl.principal
        )));
    }
    Ok(())
}
