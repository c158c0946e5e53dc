//! The context of a request, and the connection state that it comes from.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use metadata::{ClientQuotasImage, Image, TenantsImage};
use net::{Call, Connection};
use parking_lot::Mutex;
use security::{Asked, Groups, Operation, Principal, Resource};
use wire::{ApiKey, ErrorResponse, Str};

use crate::access::Access;
use crate::bounds::request_bytes_max;
use crate::client_groups::ClientGroups;
use crate::login::Login;
use crate::logins::Logins;
use crate::quotas::{ClientLimits, Quotas};
use crate::received::Received;
use crate::tenant::{Impersonated, Member, is_service_user};

/// How a client authenticated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Proof {
    #[default]
    None,
    Certificate,
    Login,
    DelegationToken,
}

/// The state of one client connection.
#[derive(Debug)]
pub struct ClientConnection {
    access: Access,
    /// `None` on a listener without SASL.
    login: Option<Arc<Login>>,
    /// `None` on a node without LDAP and without a claim for groups.
    groups: Option<Arc<ClientGroups>>,
    /// The principal of the client's certificate. Used only on listeners without SASL.
    certified: OnceLock<Principal>,
    address: SocketAddr,
    /// Copied per connection, so that data threads do not contend on one reference count.
    listener: Str,
    known_limits: Mutex<Option<KnownLimits>>,
    /// Set by the first request of a tenant's user. The connection then stays in that tenant.
    member: OnceLock<Box<Mutex<Option<Member>>>>,
    /// Once set, permanently replaces the client's own principal.
    impersonated: OnceLock<Box<Impersonated>>,
}

/// The cached quotas of the last request, with their cache key.
#[derive(Debug)]
struct KnownLimits {
    image: Arc<ClientQuotasImage>,
    tenants: Arc<TenantsImage>,
    user: Str,
    client_id: Str,
    limits: Option<Arc<ClientLimits>>,
}

impl ClientConnection {
    /// A connection from `address` through `listener`, with the permissions that `access` gives.
    pub fn new(address: SocketAddr, listener: &str, access: &Access, logins: &Logins) -> Self {
        let groups = logins.client_groups();
        let login = |offer| Arc::new(Login::new(offer, address, groups.clone()));
        Self {
            access: access.for_connection(),
            login: logins.of(listener).map(login),
            groups,
            certified: OnceLock::new(),
            address,
            listener: Str::copy_from(listener),
            known_limits: Mutex::default(),
            member: OnceLock::new(),
            impersonated: OnceLock::new(),
        }
    }

    /// Whether the client is authenticated or need not be.
    pub fn is_known(&self) -> bool {
        self.login.as_ref().is_none_or(|login| login.principal().is_some())
    }

    /// The maximum request size of an API; the SASL limit until the client has authenticated.
    pub fn request_bytes_max(&self, api_key: i16) -> usize {
        match &self.login {
            Some(login) if login.principal().is_none() => login.message_bytes_max(),
            _ => request_bytes_max(api_key),
        }
    }

    /// Reads the header of a frame, unless the frame is part of the SASL exchange.
    ///
    /// # Errors
    /// The reply to send instead, as for [`Received::read`].
    pub fn receive(
        &self,
        connection: &Connection,
        frame: Bytes,
        unstable_versions: bool,
    ) -> Result<Received, Call> {
        if let Some(login) = &self.login {
            return login.receive(frame, unstable_versions);
        }
        if connection.has_tls() {
            self.certified.get_or_init(|| match connection.certified_name() {
                Some(name) => Principal::user(Str::from(name)),
                None => Principal::ANONYMOUS,
            });
        }
        Ok(Received::read(frame, unstable_versions)?)
    }

    /// The context of a request that came over this connection.
    pub fn context(&self, received: &Received) -> RequestContext {
        let (principal, proof) = self.principal();
        let groups = self.groups.as_ref().filter(|_| self.impersonated.get().is_none());
        RequestContext {
            api: Some(received.api()),
            version: received.version(),
            access: self.access.clone(),
            groups: groups.map_or(Groups::NONE, |groups| groups.of(&principal)),
            principal,
            proof,
            client_id: received.client_id(),
            client_address: self.address,
            listener: self.listener.clone(),
            limits: None,
            is_forwarded: false,
            is_of_this_process: false,
        }
    }

    /// Runs all further requests as a tenant's user. `user` is the stored name.
    ///
    /// # Errors
    /// The sender is not authorized, or the user does not exist.
    pub fn impersonate(
        &self,
        context: &RequestContext,
        (image, logins): (&Image, &Logins),
        user: &str,
    ) -> Result<(), String> {
        let user = Box::new(Impersonated::new(context, (image, logins), user)?);
        self.impersonated.set(user).map_err(|_| "the connection already acts as a user".to_owned())
    }

    /// Confines a request to its sender's tenant, if any.
    ///
    /// # Errors
    /// The tenant is inactive or has too many connections, or the API is closed to tenants.
    pub fn confine(
        &self,
        received: &Received,
        quotas: &Quotas,
        image: &Image,
        context: &mut RequestContext,
    ) -> Result<(), net::Reply> {
        if self.member.get().is_none()
            && self.impersonated.get().is_none()
            && image.tenants.of_user(&context.principal.name).is_none()
        {
            return Ok(());
        }
        match self.impersonated.get() {
            Some(user) => user.check_exists(image).map_err(net::Reply::close)?,
            None if is_service_user(&context.principal.name) => {
                return Err(net::Reply::close(format!("{} is reserved", context.principal)));
            }
            None => {}
        }
        let member = self.member.get_or_init(Box::default);
        let mut member = member.lock();
        let tenants = (image, quotas.tenant_connections());
        context.access = Member::access(&mut member, tenants, &self.access, &context.principal)
            .map_err(net::Reply::close)?;
        // Clients request telemetry subscriptions automatically.
        let is_deliberate = received.api() != ApiKey::GetTelemetrySubscriptions;
        received.check_open_to_tenants().inspect_err(|_| {
            if is_deliberate {
                let operation = Operation::ClusterAction;
                context.access.audit_outside_tenant(context, operation, Resource::Cluster);
            }
        })
    }

    /// The quotas for the sender of a request.
    pub fn limits(
        &self,
        quotas: &Quotas,
        image: &Image,
        context: &RequestContext,
    ) -> Option<Arc<ClientLimits>> {
        let has_rates = context.access.tenant().is_some_and(|tenant| tenant.limits.has_rates());
        if image.client_quotas.entities.is_empty() && !has_rates {
            return None;
        }
        let (user, client_id) = (&context.principal.name, &context.client_id);
        let mut known = self.known_limits.lock();
        if let Some(known) = &*known
            && Arc::ptr_eq(&known.image, &image.client_quotas)
            && Arc::ptr_eq(&known.tenants, &image.tenants)
            && (&known.user, &known.client_id) == (user, client_id)
        {
            return known.limits.clone();
        }
        let limits = quotas.of_client(image, user, client_id);
        *known = Some(KnownLimits {
            image: Arc::clone(&image.client_quotas),
            tenants: Arc::clone(&image.tenants),
            user: user.detach(),
            client_id: client_id.detach(),
            limits: limits.clone(),
        });
        limits
    }

    fn principal(&self) -> (Principal, Proof) {
        if let Some(user) = self.impersonated.get() {
            return (user.principal.clone(), Proof::Login);
        }
        let proven = match &self.login {
            Some(login) => login.proven(),
            None => self.certified.get().map(|name| (name, Proof::Certificate)),
        };
        match proven {
            Some((name, proof)) if *name != Principal::ANONYMOUS => (name.clone(), proof),
            _ => (Principal::ANONYMOUS, Proof::None),
        }
    }
}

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
    pub proof: Proof,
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
            proof: Proof::None,
            client_id: Str::new(),
            client_address: (Ipv4Addr::UNSPECIFIED, 0).into(),
            listener: Str::new(),
            limits: None,
            is_forwarded: false,
            is_of_this_process: false,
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
        self.access.allows(self, operation, resource, true)
    }

    /// Like [`Self::may`], unaudited: to filter a list, or if another permission would suffice.
    pub fn may_unlogged(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.reaches(resource) && self.access.allows(self, operation, resource, false)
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
