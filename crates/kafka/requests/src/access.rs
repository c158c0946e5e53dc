//! Authorization of clients on this node.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use arc_swap::{ArcSwap, Guard};
use config::{ServerConfig, StaticConfig};
use metadata::{AclsImage, Image, SecretReaders, Tenant};
use parking_lot::Mutex;
use security::{
    AclRules, Asked, Authorizer, Decision, InvalidPrincipal, Operation, Principal, Resource,
};
use system_topics::Names;
use wire::ErrorResponse;

use crate::allowed::Allowed;
use crate::audit;
use crate::audit_events::AuditLog;
use crate::context::RequestContext;
use crate::tenant::{Tenancy, TenantRules};

/// The Apache Kafka authorizer whose semantics are built in.
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Authorizes requests. Without an authorizer everything is allowed (kafka-semantics 189).
///
/// Clones share the rules. The outer `Arc` is per connection, so that data threads do not contend
/// on one reference count.
#[derive(Clone, Debug, Default)]
pub struct Access(Option<Arc<Shared>>, Option<Arc<Tenancy>>);

#[derive(Debug)]
struct Shared {
    rules: Arc<Rules>,
    allowed: Allowed,
}

struct Rules {
    authorizer: Authorizer,
    secrets: SecretTopics,
    audit: AuditLog,
    image: Arc<ArcSwap<Image>>,
    ordered: ArcSwap<Ordered>,
    /// Held while `ordered` is replaced, so that only one thread applies a change.
    updating: Mutex<()>,
}

/// The ACLs of an image, indexed for lookup.
#[derive(Default)]
struct Ordered {
    /// The generation, unique to this set of ACLs.
    number: u64,
    acls: Arc<AclsImage>,
    rules: AclRules,
    of_tenants: TenantRules,
    secret_readers: SecretReaders,
    /// The offset of the last image in which those were looked up.
    confirmed: AtomicI64,
}

/// What a node's static configuration says about the topics that hold secrets.
struct SecretTopics {
    names: Names,
    node: String,
    settings: StaticConfig,
}

impl SecretTopics {
    fn new(config: &ServerConfig) -> Self {
        let settings = config.static_config();
        let names = Names::of(|setting| settings.get(setting));
        Self { names, node: config.node.node_id.to_string(), settings: settings.clone() }
    }

    fn readers(&self, image: &Image) -> SecretReaders {
        SecretReaders::of_node(image, &self.node, &self.settings)
    }
}

fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}

/// The authorizer configuration is invalid.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// The authorizer is another Java class.
    #[error(
        "authorizer.class.name={0} is not supported: Java classes cannot be loaded; use the \
         built-in {STANDARD_AUTHORIZER}"
    )]
    UnknownAuthorizer(String),
    /// A name in `super.users` has no type.
    #[error("super.users: {0}")]
    SuperUsers(#[from] InvalidPrincipal),
}

/// The configured authorizer, if any.
///
/// # Errors
/// The authorizer is not built in, or its settings are invalid.
pub fn authorizer(config: &ServerConfig) -> Result<Option<Authorizer>, AccessError> {
    let get = |name: &str| config.static_config().get(name).map_or("", str::trim);
    match get("authorizer.class.name") {
        "" => Ok(None),
        STANDARD_AUTHORIZER => {
            let allows = is_true(get("allow.everyone.if.no.acl.found"));
            Ok(Some(Authorizer::new(get("super.users"), allows)?))
        }
        other => Err(AccessError::UnknownAuthorizer(other.to_owned())),
    }
}

impl Access {
    /// Authorizes by `config` and by the ACLs in `image`, which always holds the latest image.
    pub fn new(config: &ServerConfig, image: Arc<ArcSwap<Image>>, audit: &AuditLog) -> Self {
        // A node does not start with invalid settings. If it did, this would fail closed.
        let Some(authorizer) = authorizer(config).unwrap_or_else(|_| Some(Authorizer::default()))
        else {
            return Self::default();
        };
        let secrets = SecretTopics::new(config);
        let ordered = ArcSwap::from_pointee(Ordered::default().updated(&image.load(), &secrets));
        let audit = audit.clone();
        let updating = Mutex::default();
        let rules = Arc::new(Rules { authorizer, secrets, audit, image, ordered, updating });
        Self(Some(Arc::new(Shared { rules, allowed: Allowed::default() })), None)
    }

    /// The same permissions, for the requests of one connection.
    pub(crate) fn for_connection(&self) -> Self {
        let shared = self
            .0
            .as_ref()
            .map(|shared| Shared { rules: Arc::clone(&shared.rules), allowed: Allowed::default() });
        Self(shared.map(Arc::new), None)
    }

    /// The permissions of a user of a tenant.
    #[must_use]
    pub fn within(&self, tenant: &Arc<Tenant>, user: &Principal) -> Self {
        Self(self.for_connection().0, Some(Arc::new(Tenancy::new(tenant, user))))
    }

    /// The tenant to which these permissions are confined.
    pub fn tenant(&self) -> Option<&Tenant> {
        self.1.as_ref().map(|tenancy| &*tenancy.tenant)
    }

    pub(crate) fn tenancy(&self) -> Option<&Arc<Tenancy>> {
        self.1.as_ref()
    }

    /// Whether anything can be denied.
    pub fn is_restricted(&self) -> bool {
        self.0.is_some() || self.1.is_some()
    }

    pub fn has_authorizer(&self) -> bool {
        self.0.is_some()
    }

    /// Whether `allow.everyone.if.no.acl.found` is set.
    pub fn allows_without_acls(&self) -> bool {
        self.0.as_ref().is_some_and(|it| it.rules.authorizer.allows_without_acls())
    }

    /// Authorizes an operation, and audits the decision if `is_logged`. For a tenant's user, the
    /// cluster resource stands for that tenant.
    pub(crate) fn allows(
        &self,
        context: &RequestContext,
        operation: Operation,
        resource: Resource<'_>,
        is_logged: bool,
    ) -> bool {
        if self.1.as_ref().is_some_and(|tenancy| !tenancy.contains(operation, resource)) {
            if is_logged {
                self.audit_outside_tenant(context, operation, resource);
            }
            return false;
        }
        let Some(Shared { rules, allowed }) = self.0.as_deref() else { return true };
        let asked = context.asks(operation, resource);
        let ordered = rules.ordered();
        let is_new = !allowed.has(ordered.number, &asked);
        let is_recorded = is_logged && (is_new || rules.audit.records_each(operation));
        if !(is_new || is_recorded || is_logged && audit::has_rights()) {
            return true;
        }
        let mut decision = self.decide(rules, &ordered, &asked);
        if !rules.is_loaded() && decision != Decision::SuperUser {
            decision = Decision::NotAllowed;
        }
        if is_logged {
            audit::log(context, &asked, &decision);
        }
        if is_recorded {
            rules.audit.decision(context, &asked, &decision);
        }
        let is_allowed = decision.is_allowed();
        // Caching an unlogged check must not hide a permission's first use from the audit topic.
        if is_allowed && is_new && (is_logged || !rules.audit.records_all()) {
            allowed.note(ordered.number, &asked);
        }
        is_allowed
    }

    /// Audits a request by a tenant's user that no ACL of the tenant can allow.
    pub(crate) fn audit_outside_tenant(
        &self,
        context: &RequestContext,
        operation: Operation,
        resource: Resource<'_>,
    ) {
        let asked = context.asks(operation, resource);
        audit::log(context, &asked, &Decision::NotAllowed);
        if let Some(Shared { rules, .. }) = self.0.as_deref() {
            rules.audit.decision(context, &asked, &Decision::NotAllowed);
        }
    }

    pub(crate) fn is_super_user(&self, context: &RequestContext) -> bool {
        let Some(Shared { rules, .. }) = self.0.as_deref() else { return false };
        let (ordered, asked) = (rules.ordered(), context.asks(Operation::Alter, Resource::Cluster));
        matches!(
            self.decide(rules, &ordered, &asked),
            Decision::SuperUser | Decision::SuperGroup(_)
        )
    }

    /// What an ACL or `super.users` decides. `allow.everyone.if.no.acl.found` decides nothing here.
    pub(crate) fn decided(
        &self,
        context: &RequestContext,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Option<bool> {
        let Shared { rules, .. } = self.0.as_deref()?;
        let (ordered, asked) = (rules.ordered(), context.asks(operation, resource));
        match self.decide(rules, &ordered, &asked) {
            Decision::WithoutAcls { .. } | Decision::NotAllowed => None,
            decision => Some(decision.is_allowed()),
        }
    }

    fn decide<'a>(
        &'a self,
        rules: &'a Rules,
        acls: &'a Ordered,
        asked: &Asked<'a>,
    ) -> Decision<'a> {
        let decide = |asked: &Asked<'a>| match &self.1 {
            Some(tenancy) => tenancy.decide(&acls.of_tenants, asked),
            None => rules.authorizer.decide(&acls.rules, asked),
        };
        let decision = decide(asked);
        let Resource::Topic(topic) = asked.resource else { return decision };
        // A parked AMQP message is readable only by those who could read it in its queue.
        if asked.operation == Operation::Read
            && decision.is_allowed()
            && let Some(queue) = system_topics::jobs::amqp_queue_of_dead_letters(topic)
            && !self.allows_read(rules, acls, asked, &queue)
        {
            return Decision::NotAllowed;
        }
        // No ACL lets a user forge or delete audit events.
        let is_trusted = match asked.operation {
            _ if rules.audit.topic() != Some(topic) || !decision.is_allowed() => true,
            Operation::Write => {
                let (operation, resource) = (Operation::ClusterAction, Resource::Cluster);
                self.1.is_none() && decide(&Asked { operation, resource, ..*asked }).is_allowed()
            }
            Operation::Delete => self.is_super(decision),
            _ => true,
        };
        if is_trusted { decision } else { Decision::NotAllowed }
    }

    fn allows_read(&self, rules: &Rules, acls: &Ordered, asked: &Asked<'_>, topic: &str) -> bool {
        self.decide(rules, acls, &Asked { resource: Resource::Topic(topic), ..*asked }).is_allowed()
    }

    fn is_super(&self, decision: Decision<'_>) -> bool {
        self.1.is_none() && matches!(decision, Decision::SuperUser | Decision::SuperGroup(_))
    }

    /// Whether this is the audit topic, and the sender is not a super user, who alone may weaken it.
    pub fn protects(&self, context: &RequestContext, topic: &str) -> bool {
        let Some(Shared { rules, .. }) = self.0.as_deref() else { return false };
        let asked = context.asks(Operation::Alter, Resource::Cluster);
        rules.audit.topic() == Some(topic)
            && !self.is_super(self.decide(rules, &rules.ordered(), &asked))
    }

    /// Audits an operation on a resource that was allowed by the same permission on the cluster.
    pub fn audit_by_cluster(
        &self,
        context: &RequestContext,
        operation: Operation,
        resource: Resource<'_>,
    ) {
        let Some(Shared { rules, .. }) = self.0.as_deref() else { return };
        if rules.audit.records_each(operation) {
            let (ordered, asked) = (rules.ordered(), context.asks(operation, Resource::Cluster));
            let decision = self.decide(rules, &ordered, &asked);
            rules.audit.decision(context, &Asked { resource, ..asked }, &decision);
        }
    }
}

impl Rules {
    /// A controller receives requests before it has loaded the cluster's ACLs.
    fn is_loaded(&self) -> bool {
        self.image.load().provenance.last_contained_offset >= 0
    }

    /// The ACLs of the latest image. The first request after a change applies it to the index.
    fn ordered(&self) -> Guard<Arc<Ordered>> {
        let ordered = self.ordered.load();
        if ordered.is_of(&self.image.load(), &self.secrets) { ordered } else { self.update() }
    }

    #[cold]
    fn update(&self) -> Guard<Arc<Ordered>> {
        let _updating = self.updating.lock();
        let (image, ordered) = (self.image.load(), self.ordered.load());
        if ordered.is_of(&image, &self.secrets) {
            return ordered;
        }
        let new = Arc::new(ordered.updated(&image, &self.secrets));
        self.ordered.store(Arc::clone(&new));
        Guard::from_inner(new)
    }
}

impl Ordered {
    fn is_of(&self, image: &Image, secrets: &SecretTopics) -> bool {
        if !Arc::ptr_eq(&image.acls, &self.acls) {
            return false;
        }
        let offset = image.provenance.last_contained_offset;
        if self.confirmed.load(Ordering::Relaxed) != offset {
            if self.secret_readers != secrets.readers(image) {
                return false;
            }
            self.confirmed.store(offset, Ordering::Relaxed);
        }
        true
    }

    /// The next generation. Its cost follows the number of ACLs that differ.
    fn updated(&self, image: &Image, secrets: &SecretTopics) -> Self {
        let mut rules = self.rules.clone();
        let mut of_tenants = self.of_tenants.clone();
        for change in self.acls.acls.differences(&image.acls.acls) {
            if let Some(removed) = change.before {
                rules.remove(removed);
                of_tenants.apply(removed, AclRules::remove);
            }
            if let Some(added) = change.after {
                rules.add(added);
                of_tenants.apply(added, AclRules::add);
            }
        }
        let secret_readers = secrets.readers(image);
        Self {
            number: self.number + 1,
            acls: Arc::clone(&image.acls),
            rules: rules.protecting(secrets.names.clone(), secret_readers.clone()),
            of_tenants,
            secret_readers,
            confirmed: AtomicI64::new(image.provenance.last_contained_offset),
        }
    }
}

impl fmt::Debug for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rules").field("authorizer", &self.authorizer).finish_non_exhaustive()
    }
}

/// Authorization for an API that is open to every sender.
///
/// # Errors
/// None.
pub fn anyone<M, R>(_: &M, _: &RequestContext) -> Result<(), R> {
    Ok(())
}

/// Authorization for an API whose handler checks each resource ([`RequestContext::may`]).
///
/// # Errors
/// None.
pub fn each_item<M, R>(_: &M, _: &RequestContext) -> Result<(), R> {
    Ok(())
}

/// Authorization for an API that requires one operation on the cluster.
pub fn on_cluster<M, R: ErrorResponse>(
    operation: Operation,
) -> impl Fn(&M, &RequestContext) -> Result<(), R> {
    move |_, context| context.needs(operation, Resource::Cluster)
}

/// Like [`on_cluster`], for an API that limits a tenant's user to that tenant's resources.
pub fn on_own_cluster<M, R: ErrorResponse>(
    operation: Operation,
) -> impl Fn(&M, &RequestContext) -> Result<(), R> {
    move |_, context| {
        if context.may_on_own_cluster(operation) {
            Ok(())
        } else {
            Err(R::of_error(Resource::Cluster.denied()))
        }
    }
}
