//! Role bindings and the members of custom roles, which are stored as ACLs.

use client_core::{AclRule, ResourcePattern};
use security::{Acl, ROLES, Role, RoleAssignment, RoleBinding, RoleError, RoleMember};
use serde::Deserialize;
use serde_json::{Value, json};
use web::Response;

use crate::call::{Call, json as answer};
use crate::error::Error;

/// A predefined role with its scope, or without a scope a custom role.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Assignment {
    principal: String,
    role: String,
    scope: Option<String>,
}

impl Assignment {
    fn acls(&self) -> Result<Vec<Acl>, RoleError> {
        let Self { principal, role, scope } = self;
        Ok(match scope {
            Some(scope) => RoleBinding::new(Role::named(role)?, principal, scope.parse()?)?.acls(),
            None => vec![RoleMember::new(role, principal)?.acl()],
        })
    }
}

/// The predefined roles, and who has which role.
pub(super) async fn describe(call: &Call, rules: &[(ResourcePattern, AclRule)]) -> Value {
    let acl = |(pattern, rule): &(ResourcePattern, AclRule)| Acl {
        resource_type: pattern.resource_type,
        resource_name: pattern.name.clone(),
        pattern_type: pattern.pattern_type,
        principal: rule.principal.clone(),
        host: rule.host.clone(),
        operation: rule.operation,
        permission_type: rule.permission,
    };
    let acls: Vec<Acl> = rules.iter().map(acl).collect();
    let tenants = if acls.iter().any(|acl| acl.tenant().is_some()) && !call.console.is_of_tenant() {
        call.admin().describe_tenants().await.ok()
    } else {
        Some(Vec::new())
    };
    // Whoever cannot list the tenants has to go by the form of the ACLs.
    let is_tenant =
        |name: &str| tenants.as_ref().is_none_or(|all| all.iter().any(|it| it.name == name));
    let assignments = RoleAssignment::all(acls, is_tenant).into_iter().map(|it| {
        let scope = it.scope.map(|scope| scope.to_string());
        json!({"tenant": it.tenant, "principal": it.principal, "role": it.role, "scope": scope, "complete": it.is_complete})
    });
    let predefined = ROLES.iter().map(|role| {
        json!({"name": role.name, "summary": role.summary, "cluster_wide": role.is_cluster_wide})
    });
    json!({
        "predefined": predefined.collect::<Vec<_>>(),
        "assignments": assignments.collect::<Vec<_>>(),
    })
}

async fn read(call: &mut Call) -> Result<Vec<(ResourcePattern, AclRule)>, Error> {
    let acls = call.json::<Assignment>().await?.acls();
    let split = |acl: Acl| {
        let Acl {
            resource_type,
            resource_name: name,
            pattern_type,
            principal,
            host,
            operation,
            ..
        } = acl;
        let rule = AclRule { principal, host, operation, permission: acl.permission_type };
        (ResourcePattern { resource_type, name, pattern_type }, rule)
    };
    Ok(acls
        .map_err(|error| Error::bad_request(error.to_string()))?
        .into_iter()
        .map(split)
        .collect())
}

pub(crate) async fn grant(mut call: Call) -> Result<Response, Error> {
    let rules = read(&mut call).await?;
    call.admin().add_entered_acls(&rules).await?;
    Ok(Response::empty())
}

pub(crate) async fn revoke(mut call: Call) -> Result<Response, Error> {
    let rules = read(&mut call).await?;
    call.admin().delete_all_acls(&rules).await?;
    Ok(Response::empty())
}

/// Single sign-on answers this path itself.
pub(crate) fn session() -> Result<Response, Error> {
    answer(&json!({"user": null}))
}
