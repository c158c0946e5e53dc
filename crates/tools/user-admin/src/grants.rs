//! Selects the ACLs and roles that apply to a user: by its name, the wildcard, a group or a role.

use std::collections::BTreeSet;

use security::{Acl, Groups, Operation, Role, RoleBinding, RoleMember};
use serde::Serialize;
use wire::acl::{ALLOW, PREFIXED};

/// An ACL that is no part of a role binding.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct GrantedAcl {
    pub resource_type: &'static str,
    pub resource_name: String,
    pub is_prefix: bool,
    /// `ALLOW` or `DENY`.
    pub permission: &'static str,
    pub operation: String,
    pub host: String,
    /// The principal that the ACL names, such as `Group:billing`.
    pub through: String,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct GrantedRole {
    /// A custom role is `Role:NAME`.
    pub role: String,
    /// `None` for a custom role.
    pub scope: Option<String>,
    /// The principal that has the role.
    pub through: String,
    /// Whether all of its ACLs exist.
    pub is_complete: bool,
}

/// Returns what applies to a user from any host. Within a tenant, all names are the tenant's own.
pub(crate) fn select(
    acls: &[Acl],
    user: &str,
    groups: &Groups,
) -> (Vec<GrantedRole>, Vec<GrantedAcl>) {
    let own = format!("User:{user}");
    let mut principals = BTreeSet::from([own.clone(), "User:*".to_owned()]);
    principals.extend(groups.names().iter().map(|name| format!("{}:{name}", Groups::TYPE)));
    // Roles cannot be members of roles, so one pass finds them all.
    let mut roles = Vec::new();
    for RoleMember { role, principal } in acls.iter().filter_map(RoleMember::of) {
        if principals.contains(&principal) {
            let role = format!("Role:{role}");
            roles.push(GrantedRole { role, scope: None, through: principal, is_complete: true });
        }
    }
    principals.extend(roles.iter().map(|it| it.role.clone()));
    let applies = |acl: &&Acl| {
        let principal = Role::split(&acl.principal).1;
        let is_of_several = principal.starts_with("Group:") || principal.starts_with("Role:");
        // As in the brokers, doubt never lifts a DENY.
        let may_apply = (groups.is_partial() && is_of_several)
            || (groups.ignores_case() && principal.to_lowercase() == own.to_lowercase());
        principals.contains(principal) || (may_apply && acl.permission_type != ALLOW)
    };
    let applying: Vec<Acl> = acls.iter().filter(applies).cloned().collect();
    for (RoleBinding { principal, role, scope }, is_complete) in RoleBinding::all(&applying) {
        roles.push(GrantedRole {
            role: role.name.to_owned(),
            scope: Some(scope.to_string()),
            through: principal,
            is_complete,
        });
    }
    let is_plain = |acl: &&Acl| RoleBinding::of(acl).is_none() && RoleMember::of(acl).is_none();
    let plain: BTreeSet<GrantedAcl> = applying.iter().filter(is_plain).map(in_words).collect();
    (roles, plain.into_iter().collect())
}

fn in_words(acl: &Acl) -> GrantedAcl {
    let operation = Operation::ALL.into_iter().find(|it| it.code() == acl.operation);
    GrantedAcl {
        resource_type: match acl.resource_type {
            2 => "topic",
            3 => "group",
            4 => "cluster",
            5 => "transactional-id",
            6 => "delegation-token",
            7 => "user",
            _ => "unknown",
        },
        resource_name: acl.resource_name.to_string(),
        is_prefix: acl.pattern_type == PREFIXED,
        permission: if acl.permission_type == ALLOW { "ALLOW" } else { "DENY" },
        operation: operation.map_or_else(|| "ALL".to_owned(), |it| it.to_string()),
        host: acl.host.to_string(),
        through: acl.principal.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use security::Scope;
    use wire::Str;
    use wire::acl::DENY;

    use super::*;

    fn read(topic: &str, principal: &str, permission_type: i8) -> Acl {
        Acl {
            resource_type: 2,
            resource_name: Str::copy_from(topic),
            pattern_type: 3,
            principal: Str::copy_from(principal),
            host: Str::from_static("*"),
            operation: Operation::Read.code(),
            permission_type,
        }
    }

    fn billing(is_partial: bool) -> Groups {
        Groups::new([Str::from_static("billing")], is_partial)
    }

    fn topics(acls: &[Acl], groups: &Groups) -> Vec<String> {
        select(acls, "ann", groups).1.into_iter().map(|it| it.resource_name).collect()
    }

    #[test]
    fn acls_apply_by_name_wildcard_group_and_custom_role() {
        let acls = [
            read("a", "User:ann", ALLOW),
            read("b", "User:*", ALLOW),
            read("c", "Group:billing", DENY),
            read("d", "Role:auditors", ALLOW),
            RoleMember::new("auditors", "Group:billing").unwrap().acl(),
            RoleMember::new("sellers", "User:bob").unwrap().acl(),
            read("other", "User:anna", ALLOW),
            read("other", "Group:ann", ALLOW),
            read("other", "Role:sellers", DENY),
        ];
        assert_eq!(topics(&acls, &billing(false)), ["a", "b", "c", "d"]);
        assert_eq!(topics(&acls, &Groups::NONE), ["a", "b"]);
    }

    #[test]
    fn a_role_is_one_row_that_names_who_has_it() {
        let grant = |principal| {
            let role = Role::named("DeveloperRead").unwrap();
            RoleBinding::new(role, principal, Scope::Prefix("pay.".to_owned())).unwrap().acls()
        };
        let member = vec![RoleMember::new("auditors", "User:ann").unwrap().acl()];
        let acls = [grant("Role:auditors"), grant("User:bob"), member].concat();
        let (roles, plain) = select(&acls, "ann", &Groups::NONE);
        let rows: Vec<_> =
            roles.iter().map(|it| (&*it.role, it.scope.as_deref(), &*it.through)).collect();
        let bound = ("DeveloperRead", Some("prefix:pay."), "Role:auditors");
        assert_eq!(rows, [("Role:auditors", None, "User:ann"), bound]);
        assert_eq!(plain, []);
    }

    #[test]
    fn doubt_adds_denials_and_no_permissions() {
        let acls = [
            read("of-group", "Group:sales", DENY),
            read("of-spelling", "User:Ann", DENY),
            read("other", "Group:sales", ALLOW),
            read("other", "User:Ann", ALLOW),
        ];
        assert!(topics(&acls, &billing(false)).is_empty());
        assert_eq!(topics(&acls, &billing(true)), ["of-group"]);
        assert_eq!(topics(&acls, &billing(false).ignoring_case(true)), ["of-spelling"]);
    }
}
