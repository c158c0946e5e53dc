//! Publishes the jobs that a service schedules itself, with their tenant and the age of their state.

use std::collections::BTreeMap;
use std::sync::Arc;

use budget::{JobId, Pool, Service};
use job_status::{
    Barrier, CHECK_INTERVAL, Endpoint, History, JobState, JobStatus, Units, Viewer, Waiting,
};
use node::BrokerView;
use node::commands::{Command, Malformed, Rejection, Reply, Row, table};
use parking_lot::Mutex;
use requests::RequestContext;
use security::{Operation, Owner, Resource};
use tokio::sync::Notify;
use wire::Bytes;

use crate::{Host, Running, publish_jobs};

type Statuses = dyn Fn(&RequestContext) -> Vec<JobStatus> + Send + Sync;
type SetBarrier = dyn Fn(Barrier) -> Vec<Waiting> + Send + Sync;
/// By kind, tenant and name.
type Seen = BTreeMap<(String, Option<String>, String), History>;

/// Like [`publish_jobs`], and keeps each job's [`History`]. Until the first job, only a change of the
/// metadata or a request causes a check. The topics with the state of a query cannot be deleted.
pub fn track_jobs(host: Host<'_>, running: &mut Running, statuses: Box<Statuses>) {
    let pool = host.env.memory_pool().clone();
    let statuses: Box<Statuses> = Box::new(move |sender| with_holds(&pool, statuses(sender)));
    let shared = Arc::new((statuses, Mutex::new(Seen::new()), Notify::new()));
    let (published, clock) = (Arc::downgrade(&shared), host.env.clock().clone());
    publish_jobs(host.view, move |sender| {
        let Some(shared) = published.upgrade() else { return Vec::new() };
        let (statuses, seen, requested) = &*shared;
        let (mut jobs, mut seen) = (statuses(sender), seen.lock());
        let current = observe(&seen, &mut jobs, clock.wall_ms());
        seen.extend(current);
        requested.notify_one();
        jobs
    });
    let protected = Arc::downgrade(&shared);
    host.view.add_state_owners(move |topic| {
        let shared = protected.upgrade()?;
        let (statuses, ..) = &*shared;
        let queries = Units::of(&statuses(&RequestContext::of_this_node(0)));
        queries.owner(topic).map(|query| query.name.clone())
    });
    let (env, mut changes) = (host.env.clone(), host.view.changes.clone());
    running.also(host.env.spawn("job states", async move {
        let ((statuses, seen, requested), mut had_jobs) = (&*shared, false);
        loop {
            env.sleep(CHECK_INTERVAL).await;
            {
                let mut jobs = statuses(&RequestContext::of_this_node(0));
                let mut seen = seen.lock();
                *seen = observe(&seen, &mut jobs, env.clock().wall_ms());
                had_jobs |= !jobs.is_empty();
            }
            if !had_jobs {
                tokio::select! {
                    biased;
                    Ok(()) = changes.changed() => {}
                    () = requested.notified() => {}
                }
            }
        }
    }));
}

/// Shows held jobs as failed, also on the brokers that do not run them.
fn with_holds(pool: &Pool, mut jobs: Vec<JobStatus>) -> Vec<JobStatus> {
    if pool.held_jobs().is_empty() {
        return jobs;
    }
    for job in &mut jobs {
        let id = |service| JobId::new(service, job.tenant.as_deref(), &job.name);
        if let Some(hold) = Service::of_job_kind(&job.kind).and_then(|it| pool.hold_of(&id(it))) {
            job.state = JobState::Failed;
            job.reason = Some(hold.to_string());
        }
    }
    jobs
}

/// Raises or lifts a barrier, and lists the queries that wait.
struct MoveBarrier;

impl Command for MoveBarrier {
    type Request = Barrier;
    type Response = Vec<Waiting>;

    const ROW: &'static Row = table::BARRIER;

    fn decode(bytes: &Bytes) -> Result<Barrier, Malformed> {
        Ok(serde_json::from_slice(bytes)?)
    }

    fn encode(waiting: Vec<Waiting>) -> Reply {
        serde_json::to_vec(&waiting).unwrap_or_default().into()
    }

    fn reject(_: Rejection) -> Reply {
        Reply::empty()
    }
}

pub(crate) fn serve_barriers(view: &BrokerView, set: Box<SetBarrier>) {
    view.add_command::<MoveBarrier>(Box::new(move |_, barrier| {
        Box::pin(std::future::ready(set(barrier)))
    }));
}

fn observe(before: &Seen, jobs: &mut [JobStatus], now_ms: i64) -> Seen {
    let mut seen = Seen::new();
    for job in jobs {
        let key = (job.kind.clone(), job.tenant.clone(), job.name.clone());
        let mut history = before.get(&key).copied().unwrap_or_default();
        history.observe(job, now_ms);
        seen.insert(key, history);
    }
    seen
}

/// The sender of a request, as one instance of a service sees it.
pub(crate) struct InstanceViewer<'a> {
    pub(crate) view: &'a BrokerView,
    pub(crate) sender: &'a RequestContext,
    /// That of the instance.
    pub(crate) tenant: Option<&'a str>,
    pub(crate) only_source: Option<&'a str>,
}

impl InstanceViewer<'_> {
    /// Returns the instance's jobs with stored names.
    pub(crate) fn list(&self, jobs: &dyn Fn(&dyn Viewer) -> Vec<JobStatus>) -> Vec<JobStatus> {
        // Whoever has ClusterAction can act as any user of a tenant.
        let has_access = self.sender.access.tenant().map(|it| it.name.as_str()) == self.tenant
            || self.sender.may_unlogged(Operation::ClusterAction, Resource::Cluster);
        let mut all = if has_access { jobs(self) } else { Vec::new() };
        if let Some(name) = self.only_source.filter(|it| *it != job_status::PLAIN_VIEWS) {
            all.retain(|job| job.kind == "source" && job.name == name);
        }
        for job in &mut all {
            job.tenant = self.tenant.map(str::to_owned);
            for endpoint in job.reads.iter_mut().chain(&mut job.writes) {
                if let Endpoint::Topic(name) | Endpoint::Group(name) = endpoint {
                    *name = self.stored(name);
                }
            }
        }
        all
    }

    fn stored(&self, name: &str) -> String {
        self.tenant.map_or_else(|| name.to_owned(), |tenant| format!("{tenant}.{name}"))
    }
}

impl Viewer for InstanceViewer<'_> {
    fn may_on_cluster(&self, operation: Operation) -> bool {
        self.sender.may_on_own_cluster_unlogged(operation)
    }

    fn may_on_topic(&self, operation: Operation, topic: &str) -> bool {
        self.sender.may_unlogged(operation, Resource::Topic(&self.stored(topic)))
    }

    fn decided(&self, operation: Operation, acl_name: &str) -> Option<bool> {
        // The cluster's own ACLs do not name a tenant's resources.
        let is_inside = self.sender.access.tenant().is_some() == self.tenant.is_some();
        self.sender.decided(operation, acl_name).filter(|_| is_inside)
    }

    fn may_act_as(&self, owner: &Owner) -> bool {
        self.view.may_act_as(self.sender, owner)
    }

    fn only_source(&self) -> Option<&str> {
        self.only_source
    }
}
