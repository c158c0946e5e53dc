//! Serves [`job_status::list_owned`] for the queues, and for the objects of any service.

use std::future::ready;

use client_core::BoxFuture;
use job_status::{JobState, JobStatus, NewOwner, Owned, OwnedRequest};
use metadata::{ConfigMap, Image, ResourceType, TenantState};
use node::BrokerView;
use node::commands::{Command, Malformed, Rejection, Reply, Row, table};
use requests::RequestContext;
use requests::queue_owner::{self, QueueEffects};
use security::{Operation, OwnedKind, Ownership, Resource};
use web::audit::{self, Outcome, Trail};
use wire::{Bytes, Str};

use crate::publish_jobs;

/// The examples that a risk gets.
const OWNERLESS_MAX: usize = 5;

/// The objects of a service that act for an owner, but are not in the list of jobs while they work.
pub trait OwnedObjects: Send + Sync + 'static {
    /// With `only_ownerless`, it may leave out the others. It must not block.
    fn list(&self, only_ownerless: bool) -> Vec<Owned>;

    /// Gives the objects that it has among these to `owner`, and returns a sentence for each failure.
    fn adopt(&self, objects: Vec<Owned>, owner: Ownership) -> BoxFuture<'static, Vec<String>>;
}

/// Lists or adopts objects.
struct OwnedCommand;

/// One service's part of a response.
enum OwnedResponse {
    Objects(Vec<Owned>),
    /// A sentence for each object that was not adopted.
    Failures(Vec<String>),
}

impl Command for OwnedCommand {
    type Request = OwnedRequest;
    type Response = OwnedResponse;

    const ROW: &'static Row = table::LIST_OWNED;

    fn row(request: &OwnedRequest) -> &'static Row {
        match request {
            OwnedRequest::List | OwnedRequest::Ownerless => Self::ROW,
            OwnedRequest::Adopt { .. } => table::ADOPT_OWNED,
        }
    }

    fn decode(bytes: &Bytes) -> Result<OwnedRequest, Malformed> {
        OwnedRequest::decode(bytes).ok_or_else(|| Malformed("the request is unknown".to_owned()))
    }

    fn encode(response: OwnedResponse) -> Reply {
        match response {
            OwnedResponse::Objects(objects) => OwnedRequest::response(&objects).into(),
            OwnedResponse::Failures(failures) => OwnedRequest::response(&failures).into(),
        }
    }

    fn reject(rejection: Rejection) -> Reply {
        let failure = match rejection {
            Rejection::Malformed(Malformed(text)) => text,
            Rejection::Denied(..) => {
                "adopting AMQP routes requires Alter on the cluster".to_owned()
            }
        };
        Self::encode(OwnedResponse::Failures(vec![failure]))
    }
}

/// Call it while the service starts. It lists only what the sender may see, and records adoptions in
/// `trail`.
pub fn publish_owned(view: &BrokerView, trail: Trail, objects: impl OwnedObjects) {
    let own = view.clone();
    view.add_command::<OwnedCommand>(Box::new(move |sender, request| {
        let listed = match request {
            OwnedRequest::List => visible(sender, objects.list(false)),
            // Without ACLs, nothing could be revoked from an owner.
            OwnedRequest::Ownerless if !sender.access.has_authorizer() => Vec::new(),
            OwnedRequest::Ownerless => {
                let all = visible(sender, objects.list(true)).into_iter();
                all.filter(|it| it.owner.is_none()).take(OWNERLESS_MAX).collect()
            }
            OwnedRequest::Adopt { objects: wanted, owner } => {
                let failures = adopt(&own, sender, &trail, &objects, wanted, &owner);
                return Box::pin(async move { OwnedResponse::Failures(failures.await) });
            }
        };
        Box::pin(ready(OwnedResponse::Objects(listed)))
    }));
}

fn visible(sender: &RequestContext, mut all: Vec<Owned>) -> Vec<Owned> {
    if let Some(tenant) = sender.access.tenant() {
        all.retain(|it| it.tenant.as_deref() == Some(tenant.name.as_str()));
    }
    if !sender.may_on_own_cluster_unlogged(Operation::Describe) {
        let own = Some(sender.principal.to_string());
        all.retain(|it| it.owner == own);
    }
    all
}

fn adopt(
    view: &BrokerView,
    sender: &RequestContext,
    trail: &Trail,
    objects: &dyn OwnedObjects,
    wanted: Vec<Owned>,
    owner: &NewOwner,
) -> BoxFuture<'static, Vec<String>> {
    let owner = match owner {
        NewOwner::Sender => view.ownership(sender, None),
        NewOwner::User(name) => view.ownership(sender, Some(name)),
        NewOwner::System => Some(Ownership::System),
    };
    let Some(owner) = owner else {
        return Box::pin(ready(vec!["the new owner does not exist".to_owned()]));
    };
    let (wanted, principal) = (visible(sender, wanted), owner.principal().unwrap_or_default());
    let routes = Vec::from_iter(wanted.iter().map(|it| {
        let tenant = it.tenant.as_ref().map(|it| format!(" in tenant {it}")).unwrap_or_default();
        format!("{} {}{tenant} of {}", it.kind, it.name, it.owner.as_deref().unwrap_or("nobody"))
    }));
    let (user, source) = (sender.principal.name.clone(), sender.source);
    let adopting = objects.adopt(wanted, owner);
    Box::pin(trail.scope(sender.client_address.ip(), async move {
        audit::identify(&user, Some(source.name()));
        audit::begin("AdoptRoutes", format!("Owner:{principal}"));
        audit::detail("routes", routes);
        let failures = adopting.await;
        let failure = || Outcome::Failure("NOT_ALL_ADOPTED".to_owned());
        audit::finish(if failures.is_empty() { Outcome::Success } else { failure() });
        failures
    }))
}

/// Lists the queues that copy or delete records. Those that are suspended are jobs too.
pub fn publish_queues(view: &BrokerView) {
    // Adopting a queue changes its settings, which is audited as such.
    publish_owned(view, Trail::default(), Queues(view.clone()));
    let queues = Queues(view.clone());
    publish_jobs(view, move |sender| queues.suspended(sender));
}

struct Queues(BrokerView);

impl Queues {
    /// The queues that this broker reports, with their stored names.
    fn placed_here<'a>(&self, image: &'a Image) -> Vec<(&'a Str, &'a ConfigMap)> {
        let node_id = self.0.config().map(|it| it.node.node_id);
        let mut queues = Vec::new();
        for (group, settings) in image.configs.of_type(ResourceType::Group) {
            // The AMQP server lists the owners of its own queues.
            let is_of_amqp = system_topics::jobs::is_of_amqp(group)
                && settings.get(wire::queue::PRINCIPAL).is_none_or(|it| **it == *Ownership::SYSTEM);
            if !is_of_amqp
                && QueueEffects::of(settings).moves_records()
                && image.tenants.owner(group).is_none_or(|it| it.state != TenantState::Deleted)
                && jobs::placement(image, group) == node_id
            {
                queues.push((group, &**settings));
            }
        }
        queues
    }

    fn describe(&self, image: &Image, group: &str, settings: &ConfigMap) -> Owned {
        let needed = QueueEffects::of(settings).permissions();
        let suspended = queue_owner::suspension(settings, &needed, |owner, operation, resource| {
            self.0.check_job(owner, operation, resource)
        });
        let tenant = image.tenants.owner(group);
        Owned {
            kind: OwnedKind::Queue.name().to_owned(),
            tenant: tenant.map(|it| it.name.to_string()),
            name: tenant.and_then(|it| it.local(group)).unwrap_or(group).to_owned(),
            owner: queue_owner::read(settings).principal(),
            suspended,
        }
    }

    fn suspended(&self, sender: &RequestContext) -> Vec<JobStatus> {
        let Some(image) = self.0.image() else { return Vec::new() };
        let mut jobs = Vec::new();
        for (group, settings) in self.placed_here(&image) {
            let Owned { kind, tenant, name, owner, suspended } =
                self.describe(&image, group, settings);
            let Some(reason) = suspended else { continue };
            // A mirror writes no dead letters and trims nothing, whoever owns it.
            let topics = QueueEffects::of(settings).topics;
            if topics.iter().any(|topic| image.configs.is_being_copied(topic)) {
                continue;
            }
            let reason = Some(format!(
                "its dead letters or its trimming wait, because {reason}; undo that, or run ottla job adopt"
            ));
            let state = JobState::Blocked;
            let mut job =
                JobStatus { kind, tenant, name, owner, state, reason, ..JobStatus::default() };
            if !sender.may_unlogged(Operation::DescribeConfigs, Resource::Group(group)) {
                job.hide_details();
            }
            jobs.extend(
                sender.may_unlogged(Operation::Describe, Resource::Group(group)).then_some(job),
            );
        }
        jobs
    }
}

impl OwnedObjects for Queues {
    fn list(&self, only_ownerless: bool) -> Vec<Owned> {
        let Some(image) = self.0.image() else { return Vec::new() };
        let mut queues = self.placed_here(&image);
        queues.retain(|(_, settings)| {
            !only_ownerless || !settings.contains_key(wire::queue::PRINCIPAL)
        });
        queues.into_iter().map(|(group, settings)| self.describe(&image, group, settings)).collect()
    }

    /// The owner of a queue is one of its settings, which the client changes.
    fn adopt(&self, _: Vec<Owned>, _: Ownership) -> BoxFuture<'static, Vec<String>> {
        Box::pin(ready(Vec::new()))
    }
}
