//! What the node's ACLs say of the author of a persistent query, who is not logged in. So
//! its roles and LDAP groups count, but not the groups of the token that it once had.

use std::net::Ipv4Addr;
use std::sync::Arc;

use client_core::{AclRule, Admin, ClientConfig, Cluster, ResourcePattern};
use env::Env;
use metadata::Acl;
use security::{AclRules, Asked, Groups, Principal, Resource, Role};
use service::Host;
use sql_server::IsDenied;
use wire::Str;

/// The pattern type of a filter for every ACL that applies to a name.
const MATCH: i8 = 2;
const ALLOW: i8 = 3;

/// `None` if the node has no authorizer.
pub(crate) fn is_denied(env: &Env, host: Host<'_>, client: &ClientConfig) -> Option<IsDenied> {
    let authorizer = Arc::new(requests::authorizer(host.config).ok()??);
    let directory = host.identity.directory.clone();
    let cluster = Cluster::new(env, client.clone());
    Some(Arc::new(move |user, operation, topic| {
        let (authorizer, admin) = (Arc::clone(&authorizer), Admin::new(&cluster));
        let listed = directory.as_ref().map(|it| it.groups_of(&user)).unwrap_or_default();
        Box::pin(async move {
            if listed.is_unknown {
                return Err("the LDAP groups are unknown".to_owned());
            }
            let groups = &Groups::new(listed.names.into_iter().map(Str::from), false);
            let resource = Resource::Topic(&topic);
            let name = Str::copy_from(&topic);
            let filter =
                ResourcePattern { resource_type: resource.type_code(), name, pattern_type: MATCH };
            let mut found =
                admin.describe_acls(Some(&filter)).await.map_err(|it| it.to_string())?;
            if found.iter().any(|(_, rule)| Role::split(&rule.principal).1.starts_with("Role:")) {
                // No filter selects only the ACLs with the members of custom roles.
                found = admin.describe_acls(None).await.map_err(|it| it.to_string())?;
            }
            let acls: Vec<_> = found.into_iter().filter_map(for_any_host).collect();
            let (principal, host) =
                (&Principal::user(Str::copy_from(&user)), Ipv4Addr::LOCALHOST.into());
            let asked = Asked { principal, groups, host, operation, resource };
            Ok(!authorizer.decide(&AclRules::new(&acls), &asked).is_allowed())
        })
    }))
}

/// A query has no client host, so an ACL for one host can allow it but not deny it.
fn for_any_host((pattern, rule): (ResourcePattern, AclRule)) -> Option<Arc<Acl>> {
    (rule.permission == ALLOW || &*rule.host == "*").then(|| {
        Arc::new(Acl {
            resource_type: pattern.resource_type,
            resource_name: pattern.name,
            pattern_type: pattern.pattern_type,
            principal: rule.principal,
            host: Str::from_static("*"),
            operation: rule.operation,
            permission_type: rule.permission,
        })
    })
}
