//! The context of a request.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use security::{Asked, Groups, Operation, Principal, Resource, Source};
use system_topics::jobs::TRANSACTIONAL_ID_PREFIX;
use wire::{ApiKey, ErrorResponse, Str};

use crate::access::Access;
use crate::quotas::ClientLimits;

/// The sender and origin of a request. A forwarded request keeps the client's context.
#[derive(Clone, Debug)]
pub struct RequestContext {
    /// The API; `None` for a request that this node makes itself.
    pub api: Option<ApiKey>,
    pub version: i16,
    /// Authorizes the sender's operations.
    pub access: Access,
    pub principal: Principal,
    pub groups: Groups,
    /// How the sender authenticated.
    pub source: Source,
    /// Empty if the client sent null (kafka-apis 4).
    pub client_id: Str,
    pub client_address: SocketAddr,
    /// The listener that received the request. Responses list other nodes' endpoints on it.
    pub listener: Str,
    /// The quotas of the sender; `None` if nothing limits it.
    pub limits: Option<Arc<ClientLimits>>,
    /// Whether a broker validated the request and forwarded it for a client.
    pub is_forwarded: bool,
    /// Whether the sender is the broker in this process.
    pub is_of_this_process: bool,
    /// Whether the sender is a node that acts as `principal`.
    pub is_impersonated: bool,
}

impl RequestContext {
    /// The context of this node's own requests, which have all permissions.
    pub fn of_this_node(version: i16) -> Self {
        Self {
            api: None,
            version,
            access: Access::default(),
            principal: Principal::ANONYMOUS,
            groups: Groups::NONE,
            source: Source::Anonymous,
            client_id: Str::new(),
            client_address: (Ipv4Addr::UNSPECIFIED, 0).into(),
            listener: Str::new(),
            limits: None,
            is_forwarded: false,
            is_of_this_process: false,
            is_impersonated: false,
        }
    }

    /// A copy of this context for forwarding the request to the controller.
    pub fn passed_on(&self) -> Self {
        Self { is_forwarded: true, ..self.clone() }
    }

    pub(crate) fn asks<'a>(&'a self, operation: Operation, resource: Resource<'a>) -> Asked<'a> {
        let (principal, groups, host) = (&self.principal, &self.groups, self.client_address.ip());
        Asked { principal, groups, host, operation, resource }
    }

    /// Whether the sender is authorized. Denials go to the audit log. A tenant's user has no
    /// permissions on the cluster.
    pub fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        if !self.reaches(resource) {
            self.access.audit_outside_tenant(self, operation, resource);
            return false;
        }
        self.is_reserved_for_job(resource) || self.access.allows(self, operation, resource, true)
    }

    /// Whether this is a transactional ID that a node uses for a job of the user it acts as.
    fn is_reserved_for_job(&self, resource: Resource<'_>) -> bool {
        let Resource::TransactionalId(id) = resource else { return false };
        self.is_impersonated
            && self.local_name(id).is_some_and(|id| id.starts_with(TRANSACTIONAL_ID_PREFIX))
    }

    /// Like [`Self::may`], unaudited: to filter a list, or if another permission would suffice.
    pub fn may_unlogged(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.reaches(resource) && self.access.allows(self, operation, resource, false)
    }

    /// Whether `super.users` has the sender or one of its groups; for a tenant's user, that tenant's.
    pub fn is_super_user(&self) -> bool {
        self.access.is_super_user(self)
    }

    /// Cluster settings decide where all data is copied to, so no ACL grants this.
    pub fn may_change_cluster_settings(&self) -> bool {
        self.access.tenant().is_none() && (!self.access.has_authorizer() || self.is_super_user())
    }

    fn reaches(&self, resource: Resource<'_>) -> bool {
        !matches!(resource, Resource::Cluster) || self.access.tenant().is_none()
    }

    /// Whether the sender is authorized on the cluster, which for a tenant's user means that
    /// tenant. The caller must keep the effect inside the tenant.
    pub fn may_on_own_cluster(&self, operation: Operation) -> bool {
        self.access.allows(self, operation, Resource::Cluster, true)
    }

    /// Like [`Self::may_on_own_cluster`], unaudited: if another permission would suffice.
    pub fn may_on_own_cluster_unlogged(&self, operation: Operation) -> bool {
        self.access.allows(self, operation, Resource::Cluster, false)
    }

    /// The name by which the sender knows a topic, group or transactional id, if it does.
    pub fn local_name<'a>(&self, stored: &'a str) -> Option<&'a str> {
        self.access.tenant().map_or(Some(stored), |tenant| tenant.local(stored))
    }

    /// Checks a permission that the whole request requires.
    ///
    /// # Errors
    /// The response with the authorization error.
    pub fn needs<R: ErrorResponse>(
        &self,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), R> {
        if self.may(operation, resource) { Ok(()) } else { Err(R::of_error(resource.denied())) }
    }

    /// The "authorized operations" bit field: what the sender may do with a resource.
    pub fn authorized_operations(&self, resource: Resource<'_>) -> i32 {
        let allowed = resource.operations().iter().filter(|o| self.may_unlogged(**o, resource));
        allowed.fold(0, |bits, operation| bits | (1 << *operation as i32))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_is_allowed_without_an_authorizer() {
        // kafka-semantics 189
        let context = RequestContext::of_this_node(0);
        assert_eq!(context.authorized_operations(Resource::Topic("t")), 3_576);
        assert_eq!(context.authorized_operations(Resource::Group("g")), 3_400);
        assert_eq!(context.authorized_operations(Resource::Cluster), 8_096);
    }
}
