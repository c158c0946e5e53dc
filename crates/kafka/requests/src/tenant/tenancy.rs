//! The permissions of a tenant's user: nothing outside the tenant, and inside it what the tenant's
//! own ACLs allow. The cluster's ACLs and super users do not count.

use std::sync::Arc;

use config::tenant::SERVICE_USER;
use metadata::{Acl, SharedMap, Tenant};
use security::{AclRules, Asked, Authorizer, Decision, Operation, Principal, Resource};
use wire::Str;

/// A user in its tenant.
#[derive(Debug)]
pub(crate) struct Tenancy {
    pub(crate) tenant: Arc<Tenant>,
    /// The user as the tenant's ACLs name it.
    principal: Principal,
    authorizer: Authorizer,
}

/// The ACLs of each tenant, with the tenant's own names.
#[derive(Clone, Debug, Default)]
pub(crate) struct TenantRules {
    of_tenants: SharedMap<Str, Arc<AclRules>>,
    none: Arc<AclRules>,
}

impl TenantRules {
    /// Adds or removes a stored ACL, if it is a tenant's.
    pub(crate) fn apply(&mut self, stored: &Acl, change: fn(&mut AclRules, &Arc<Acl>)) {
        let Some((tenant, acl)) = stored.tenant().zip(stored.local()) else { return };
        let mut rules = self.of_tenants.remove(tenant).unwrap_or_else(|| Arc::clone(&self.none));
        change(Arc::make_mut(&mut rules), &Arc::new(acl));
        self.of_tenants.insert(Str::copy_from(tenant), rules);
    }
}

impl Tenancy {
    pub(crate) fn new(tenant: &Arc<Tenant>, stored: &Principal) -> Self {
        let name = Str::copy_from(tenant.local_user(&stored.name).unwrap_or_default());
        let authorizer = match &*name {
            SERVICE_USER => Authorizer::new(&format!("User:{SERVICE_USER}"), false),
            _ => Authorizer::new(&tenant.super_users, tenant.allows_without_acls),
        };
        Self {
            tenant: Arc::clone(tenant),
            principal: Principal { kind: stored.kind.clone(), name },
            authorizer: authorizer.unwrap_or_default(),
        }
    }

    /// A resource under the tenant's own name; `None` if it is outside the tenant. The cluster
    /// becomes the tenant itself.
    fn local<'a>(&self, resource: Resource<'a>) -> Option<Resource<'a>> {
        let local = |name| self.tenant.local(name);
        match resource {
            // No topic has an empty name, and the handler returns a better error for it.
            Resource::Cluster | Resource::AnyTopic | Resource::Topic("") => Some(resource),
            Resource::Topic(name) => local(name).map(Resource::Topic),
            Resource::Group(name) => local(name).map(Resource::Group),
            Resource::TransactionalId(name) => local(name).map(Resource::TransactionalId),
            Resource::User(name) => local(name).map(Resource::User),
            _ => None,
        }
    }

    /// Whether the operation is within the scope of the tenant's ACLs.
    pub(crate) fn contains(&self, operation: Operation, resource: Resource<'_>) -> bool {
        operation != Operation::ClusterAction && self.local(resource).is_some()
    }

    pub(crate) fn decide<'a>(&'a self, rules: &'a TenantRules, asked: &Asked<'a>) -> Decision<'a> {
        let Some(resource) = self.local(asked.resource) else { return Decision::NotAllowed };
        let rules = rules.of_tenants.get(&*self.tenant.name).unwrap_or(&rules.none);
        self.authorizer.decide(rules, &Asked { principal: &self.principal, resource, ..*asked })
    }
}
