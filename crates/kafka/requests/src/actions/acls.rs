//! Changes of ACLs. Those that make up a role are one action.

use std::collections::BTreeMap;

use change_history::acl_names::{OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES, name};
use security::{Acl, RoleAssignment, RoleBinding, RoleMember};
use serde_json::json;
use wire::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
};

use super::{Recorder, by_code};

pub(super) fn create(
    log: &Recorder<'_>,
    request: &CreateAclsRequest,
    response: Option<&CreateAclsResponse>,
) {
    let acls = request.creations.iter().enumerate().map(|(at, it)| {
        let acl = Acl {
            resource_type: it.resource_type,
            resource_name: it.resource_name.clone(),
            pattern_type: it.resource_pattern_type,
            principal: it.principal.clone(),
            host: it.host.clone(),
            operation: it.operation,
            permission_type: it.permission_type,
        };
        (response.and_then(|it| it.results.get(at)).map(|it| it.error_code), acl)
    });
    record(log, ("CreateAcl", "GrantRole"), by_code(acls));
}

/// Records the ACLs that were deleted, or the filter if it failed.
pub(super) fn delete(
    log: &Recorder<'_>,
    request: &DeleteAclsRequest,
    response: Option<&DeleteAclsResponse>,
) {
    let mut acls = Vec::new();
    for (at, it) in request.filters.iter().enumerate() {
        match response.and_then(|it| it.filter_results.get(at)) {
            Some(result) if result.error_code == 0 => {
                acls.extend(result.matching_acls.iter().map(|it| {
                    let acl = Acl {
                        resource_type: it.resource_type,
                        resource_name: it.resource_name.clone(),
                        pattern_type: it.pattern_type,
                        principal: it.principal.clone(),
                        host: it.host.clone(),
                        operation: it.operation,
                        permission_type: it.permission_type,
                    };
                    (Some(it.error_code), acl)
                }))
            }
            result => {
                let filter = Acl {
                    resource_type: it.resource_type_filter,
                    resource_name: it.resource_name_filter.clone().unwrap_or_default(),
                    pattern_type: it.pattern_type_filter,
                    principal: it.principal_filter.clone().unwrap_or_default(),
                    host: it.host_filter.clone().unwrap_or_default(),
                    operation: it.operation,
                    permission_type: it.permission_type,
                };
                acls.push((result.map(|it| it.error_code), filter));
            }
        }
    }
    record(log, ("DeleteAcl", "RevokeRole"), by_code(acls.into_iter()));
}

fn record(
    log: &Recorder<'_>,
    (of_acl, of_role): (&'static str, &'static str),
    acls: BTreeMap<Option<i16>, Vec<Acl>>,
) {
    let is_tenant = |name: &str| log.image.tenants.get(name).is_some();
    let stored = |acl| match log.context.access.tenant() {
        Some(tenant) => tenant.stored_acl(acl),
        None => acl,
    };
    let is_of_role = |acl: &Acl| {
        let local =
            if acl.tenant().is_some_and(is_tenant) { acl.local() } else { Some(acl.clone()) };
        local.is_some_and(|it| RoleBinding::of(&it).is_some() || RoleMember::of(&it).is_some())
    };
    for (code, acls) in acls {
        let (roles, others): (Vec<_>, Vec<_>) = acls.into_iter().map(stored).partition(is_of_role);
        for it in RoleAssignment::all(roles, is_tenant) {
            let details = json!({
                "principal": it.principal,
                "scope": it.scope.map(|scope| scope.to_string()),
                "partial": (!it.is_complete).then_some(true),
            });
            log.add(of_role, ("Role", &it.role), details, code);
        }
        for acl in others {
            let details = json!({
                "principal": &*acl.principal,
                "permission": name(PERMISSIONS, acl.permission_type),
                "operation": name(OPERATIONS, acl.operation),
                "pattern": name(PATTERNS, acl.pattern_type),
                "host": &*acl.host,
            });
            log.add(
                of_acl,
                (name(RESOURCES, acl.resource_type), &acl.resource_name),
                details,
                code,
            );
        }
    }
}
