//! The state of a client connection, from which its requests get their context.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use metadata::{ClientQuotasImage, Image, TenantsImage};
use net::{Call, Connection};
use parking_lot::Mutex;
use security::{Groups, Mechanism, Operation, Principal, Resource, Source};
use wire::extensions::{ActAs, Relay};
use wire::messages::DescribeClusterResponse;
use wire::{ApiKey, ErrorCode, ErrorResponse, Str};

use crate::access::Access;
use crate::bounds::request_bytes_max;
use crate::client_groups::ClientGroups;
use crate::context::RequestContext;
use crate::login::Login;
use crate::logins::Logins;
use crate::principals::{OpenSession, Origin, Peer, Principals, Registration};
use crate::quotas::{ClientLimits, Quotas};
use crate::received::Received;
use crate::tenant::{Impersonated, Member, NotAdmitted, is_service_user};

const TAKEN: &str = "the connection already acts as a user";

/// The state of one client connection.
#[derive(Debug)]
pub struct ClientConnection {
    access: Access,
    /// `None` on a listener without SASL.
    login: Option<Arc<Login>>,
    /// `None` on a node without LDAP and without a claim for groups.
    groups: Option<Arc<ClientGroups>>,
    /// The principal of the client's certificate. Used only on listeners without SASL.
    certified: OnceLock<Box<Certified>>,
    address: SocketAddr,
    /// Copied per connection, so that data threads do not contend on one reference count.
    listener: Str,
    known_limits: Mutex<Option<KnownLimits>>,
    /// Set by the first request of a tenant's user. The connection then stays in that tenant.
    member: OnceLock<Box<Mutex<Option<Member>>>>,
    /// Once set, permanently replaces the client's own principal.
    acting: OnceLock<Box<Acting>>,
    /// The client of a service, to which a node has handed this connection.
    relayed: OnceLock<Box<Self>>,
    /// Whether this is the state of such a client.
    is_relayed: bool,
    principals: Arc<Principals>,
    peer: Arc<Peer>,
    /// Whether the client has sent a request that only nodes send.
    is_noted_as_node: AtomicBool,
}

/// The user of a client's certificate.
#[derive(Debug)]
struct Certified {
    principal: Principal,
    /// The [`Principals::version`] at which the user was last enabled.
    checked: Mutex<Option<(i64, u64)>>,
    _registration: Option<Registration>,
}

/// The user that a node acts as.
#[derive(Debug)]
struct Acting {
    user: Impersonated,
    address: SocketAddr,
    /// Has none of the node's cached decisions.
    access: Access,
    _registration: Option<Registration>,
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
        Self::of_origin(Origin::Client, address, listener, access, logins)
    }

    fn of_origin(
        origin: Origin,
        address: SocketAddr,
        listener: &str,
        access: &Access,
        logins: &Logins,
    ) -> Self {
        let groups = logins.client_groups();
        let peer = Arc::<Peer>::default();
        let login = |offer| Arc::new(Login::new(offer, address, origin, &peer, groups.clone()));
        Self {
            access: access.for_connection(),
            login: logins.of(listener).map(login),
            groups,
            certified: OnceLock::new(),
            address,
            listener: Str::copy_from(listener),
            known_limits: Mutex::default(),
            member: OnceLock::new(),
            acting: OnceLock::new(),
            relayed: OnceLock::new(),
            is_relayed: origin == Origin::Service,
            principals: Arc::clone(logins.principals()),
            peer,
            is_noted_as_node: AtomicBool::new(false),
        }
    }

    /// The state of whoever sends the requests now. It differs from `self` after [`Self::relay`].
    pub fn current(&self) -> &Self {
        self.relayed.get().map_or(self, |client| client)
    }

    /// The SASL mechanism with which the client has authenticated.
    pub fn mechanism(&self) -> Option<Mechanism> {
        self.login.as_ref()?.mechanism()
    }

    /// Whether [`Self::check_session`] can fail.
    pub fn is_revocable(&self) -> bool {
        self.login.is_some() || self.acting.get().is_some()
    }

    /// Checks that the connection's user, and the password or token that it has used, are still valid.
    ///
    /// # Errors
    /// The reply that closes the connection.
    pub fn check_session(&self) -> Result<(), net::Reply> {
        let own = self.login.as_ref().map_or(Ok(()), |login| login.check_session());
        own.and_then(|()| self.check_acting()).map_err(|why| self.revoke(why))
    }

    fn revoke(&self, why: String) -> net::Reply {
        self.principals.revoked_sessions.add(1);
        net::Reply::close(why)
    }

    /// Checks that the client's certificate, if it has presented one, is not revoked, and that its user
    /// is enabled.
    fn check_certificate(&self, connection: &Connection) -> Result<(), String> {
        let certified = self.certified.get_or_init(|| {
            let name = connection.certified_name().map(Str::from);
            let register = |name| self.register(name, Source::Certificate, None);
            let registration = name.as_ref().and_then(register);
            let principal = name.map_or(Principal::ANONYMOUS, Principal::user);
            Box::new(Certified {
                principal,
                checked: Mutex::default(),
                _registration: registration,
            })
        });
        let image = self.principals.image.load();
        let version = Some(self.principals.version(&image));
        let mut checked = certified.checked.lock();
        if *checked != version {
            let name = &certified.principal.name;
            self.principals.check_enabled(&image, name, Source::Certificate)?;
            let is_revoked = |since| image.scram.revoked_certificates.contains(name, since);
            if connection.certified_since().is_some_and(is_revoked) {
                return Err(format!("the certificate is that of a deleted user {name}"));
            }
            *checked = version;
        }
        Ok(())
    }

    /// Lists a user who has not used SASL, unless it is revoked and gets no request served.
    /// `acting_from` is the client's address if a node acts as the user.
    fn register(
        &self,
        user: &Str,
        source: Source,
        acting_from: Option<SocketAddr>,
    ) -> Option<Registration> {
        let session = OpenSession {
            listener: self.listener.clone(),
            address: acting_from.unwrap_or(self.address),
            origin: if acting_from.is_some() { Origin::Node } else { Origin::Client },
            mechanism: None,
            source,
            user_source: source,
            since_ms: self.principals.env.clock().wall_ms(),
            peer: Arc::clone(&self.peer),
        };
        let revocation = self.principals.revocation(&self.principals.image.load(), user, source);
        revocation.is_none().then(|| self.principals.register(user, session))
    }

    /// Protects the sender of a request that only nodes send from being disabled.
    pub fn note_node(&self, context: &RequestContext) {
        if !self.is_noted_as_node.load(Ordering::Relaxed) {
            self.is_noted_as_node.store(true, Ordering::Relaxed);
            self.principals.node_users.note(context);
        }
    }

    /// Checks that the user whom the connection acts as, if any, exists, is enabled and has known
    /// groups.
    ///
    /// # Errors
    /// Why no request can be served for that user.
    pub fn check_acting(&self) -> Result<(), String> {
        self.acting.get().map_or(Ok(()), |it| it.user.check(&self.principals))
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
        connection: &Arc<Connection>,
        frame: Bytes,
        unstable_versions: bool,
    ) -> Result<Received, Call> {
        self.peer.connection.get_or_init(|| Arc::downgrade(connection));
        self.check_session()?;
        if let Some(login) = &self.login {
            return login.receive(frame, unstable_versions);
        }
        if connection.has_tls() {
            self.check_certificate(connection).map_err(|why| self.revoke(why))?;
        }
        Ok(Received::read(frame, unstable_versions)?)
    }

    /// The context of a request that came over this connection.
    pub fn context(&self, received: &Received) -> RequestContext {
        let ((principal, source), acting) = (self.principal(), self.acting.get());
        let groups = match (acting, &self.groups) {
            (Some(acting), _) => acting.user.groups(),
            (None, Some(groups)) => groups.of(&principal, source),
            (None, None) => Groups::NONE,
        };
        let client_id = received.client_id();
        self.peer.set_client_id(&client_id);
        RequestContext {
            api: Some(received.api()),
            version: received.version(),
            access: acting.map_or(&self.access, |it| &it.access).clone(),
            groups,
            principal,
            source,
            client_id,
            client_address: acting.map_or(self.address, |it| it.address),
            listener: self.listener.clone(),
            limits: None,
            is_forwarded: false,
            is_of_this_process: false,
            is_impersonated: acting.is_some(),
        }
    }

    /// Runs all further requests as another user. The sender must have ClusterAction.
    ///
    /// # Errors
    /// The user does not exist.
    pub fn act_as(&self, asked: &ActAs) -> Result<(), String> {
        let address = self.asserted_address(&asked.address)?;
        let user = Impersonated::new(&self.principals, &asked.name, &asked.identity)?;
        let registration = self.register(&user.principal.name, user.source, Some(address));
        let acting = Acting {
            user,
            address,
            access: self.access.for_connection(),
            _registration: registration,
        };
        self.acting.set(Box::new(acting)).map_err(|_| TAKEN.to_owned())
    }

    /// Hands the connection to a client of one of the sender's services, which then has to log in.
    /// The sender must have ClusterAction.
    ///
    /// # Errors
    /// The listener does not use SASL.
    pub fn relay(
        &self,
        context: &RequestContext,
        logins: &Logins,
        asked: &Relay,
    ) -> Result<(), String> {
        let address = self.asserted_address(&asked.address)?;
        if self.is_relayed || self.acting.get().is_some() {
            return Err(TAKEN.to_owned());
        }
        let listener = if asked.listener.is_empty() { &self.listener } else { &asked.listener };
        let client = Self::of_origin(Origin::Service, address, listener, &self.access, logins);
        if client.login.is_none() {
            return Err(format!("this broker has no SASL listener {listener}"));
        }
        self.note_node(context);
        let client = Self { listener: self.listener.clone(), ..client };
        self.relayed.set(Box::new(client)).map_err(|_| TAKEN.to_owned())
    }

    fn asserted_address(&self, address: &str) -> Result<SocketAddr, String> {
        if address.is_empty() {
            return Ok(self.address);
        }
        let host: IpAddr =
            address.parse().map_err(|_| "the client address is not an IP address")?;
        Ok((host.to_canonical(), 0).into())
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
        if self.member.get().is_none() && image.tenants.of_user(&context.principal.name).is_none() {
            return Ok(());
        }
        let is_acting = self.acting.get().is_some();
        if !is_acting && is_service_user(&context.principal.name) {
            return Err(net::Reply::close(format!("{} is reserved", context.principal)));
        }
        let member = self.member.get_or_init(Box::default);
        let mut member = member.lock();
        // Services have their own limits, and must not lock out Kafka clients.
        let tenants =
            (image, (!is_acting && !self.is_relayed).then(|| quotas.tenant_connections()));
        context.access = Member::access(&mut member, tenants, &self.access, &context.principal)
            .map_err(|why| refuse(received, &why))?;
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

    fn principal(&self) -> (Principal, Source) {
        if let Some(acting) = self.acting.get() {
            return (acting.user.principal.clone(), acting.user.source);
        }
        let proven = match &self.login {
            Some(login) => login.proven(),
            None => self.certified.get().map(|it| (&it.principal, Source::Certificate)),
        };
        match proven {
            Some((name, source)) if *name != Principal::ANONYMOUS => (name.clone(), source),
            _ => (Principal::ANONYMOUS, Source::Anonymous),
        }
    }
}

/// Closes a tenant's connection. DescribeCluster has a field for the reason, so tools can ask for it.
fn refuse(received: &Received, why: &NotAdmitted) -> net::Reply {
    let (NotAdmitted::Limit(_), ApiKey::DescribeCluster) = (why, received.api()) else {
        return net::Reply::close(why.to_string());
    };
    let response = DescribeClusterResponse {
        error_message: Some(Str::from(why.to_string())),
        ..DescribeClusterResponse::of_error(ErrorCode::PolicyViolation)
    };
    received.answering().answer(&response).then_close(why.to_string())
}
