//! Attaches jobs to their broker: the status of any job, and the scheduler of those that settings define.

use std::future::ready;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use client_core::{BoxFuture, ClientConfig};
use config::ServerConfig;
use env::Env;
use job_status::{END_OF_LIST, Endpoint, JobStatus};
use jobs::{Halt, Open, Runner, Scheduler};
use metadata::Image;
use node::BrokerView;
use node::commands::ListJobs;
use requests::RequestContext;
use security::{JobDenial, Operation, Owner, Resource};
use system_topics::Declaration;
use wire::Str;

use crate::changes::changed_topics;
use crate::{Holds, Host, Running, own_client};

/// Adds a service's jobs to [`job_status::list`]. Call it while the service starts.
///
/// `statuses` is called for each request, must not block, and returns the jobs that the sender may
/// describe. Jobs outside the sender's tenant are removed here, and so are the topics and groups that
/// the sender may not describe.
pub fn publish_jobs(
    view: &BrokerView,
    statuses: impl Fn(&RequestContext) -> Vec<JobStatus> + Send + Sync + 'static,
) {
    view.add_command::<ListJobs>(Box::new(move |sender, source| {
        let part = if source.is_none() { encode(sender, statuses(sender)) } else { Vec::new() };
        Box::pin(ready(part))
    }));
}

/// As [`publish_jobs`], for [`job_status::list_source`]. `statuses` gets the connector's name.
pub(crate) fn publish_sources(
    view: &BrokerView,
    statuses: impl Fn(&RequestContext, &str) -> Vec<JobStatus> + Send + Sync + 'static,
) {
    view.add_command::<ListJobs>(Box::new(move |sender, source| {
        let part = source.map(|name| encode(sender, statuses(sender, &name)));
        Box::pin(ready(part.unwrap_or_default()))
    }));
}

/// Marks the list as complete, once all services have started, and until the result is set to false.
pub(crate) fn end_list(view: &BrokerView) -> Arc<AtomicBool> {
    let is_complete = Arc::new(AtomicBool::new(true));
    let shared = Arc::clone(&is_complete);
    let end =
        move || if shared.load(Ordering::Relaxed) { END_OF_LIST.to_vec() } else { Vec::new() };
    view.add_command::<ListJobs>(Box::new(move |_, _| Box::pin(ready(end()))));
    is_complete
}

fn encode(sender: &RequestContext, mut all: Vec<JobStatus>) -> Vec<u8> {
    if let Some(tenant) = sender.access.tenant() {
        all.retain(|job| job.tenant.as_deref() == Some(tenant.name.as_str()));
    }
    let local = |resource: Resource<'_>| {
        let name = sender.local_name(resource.name())?;
        sender.may_unlogged(Operation::Describe, resource).then(|| name.to_owned())
    };
    for endpoints in all.iter_mut().flat_map(|job| [&mut job.reads, &mut job.writes]) {
        let visible = std::mem::take(endpoints).into_iter().filter_map(|it| match it {
            Endpoint::Topic(name) => local(Resource::Topic(&name)).map(Endpoint::Topic),
            Endpoint::Group(name) => local(Resource::Group(&name)).map(Endpoint::Group),
            external @ Endpoint::External(_) => Some(external),
        });
        endpoints.extend(visible);
    }
    job_status::encode(&all)
}

/// Runs and publishes the jobs of a kind until the service stops, which is before its broker does.
pub fn run_jobs<R: Runner>(
    host: Host<'_>,
    running: &mut Running,
    client_id: &'static str,
    open: Open<R>,
) -> Arc<Scheduler<R>> {
    let broker = Broker {
        env: host.env.clone(),
        config: host.config.clone(),
        addresses: host.addresses.to_vec(),
        view: host.view.clone(),
        holds: Holds::new(host),
        declaration: host.service.declaration,
        client_id,
    };
    let scheduler = Arc::new(Scheduler::new(host.env, Box::new(broker), open));
    let [published, driven] = [(); 2].map(|()| Arc::clone(&scheduler));
    publish_jobs(host.view, move |sender| published.statuses(sender));
    let concerned = Arc::downgrade(&scheduler);
    let declaration = host.service.declaration;
    let changes = host.view.changes_where(move |update| {
        let is_of_service = |name: &Str| declaration.topics.iter().any(|it| *it.name == **name);
        changed_topics(update).any(is_of_service)
            || concerned.upgrade().is_some_and(|it| it.concerns(update, changed_topics(update)))
    });
    running.until_stop(host.env, host.service.declaration.name, |stop| async move {
        tokio::select! {
            biased;
            _ = stop => {}
            () = driven.run(changes) => {}
        }
        driven.stop().await;
    });
    scheduler
}

struct Broker {
    env: Env,
    config: ServerConfig,
    addresses: Vec<(String, SocketAddr)>,
    view: BrokerView,
    holds: Holds,
    declaration: &'static Declaration,
    client_id: &'static str,
}

impl jobs::Host for Broker {
    fn state(&self) -> Option<(Arc<Image>, Arc<ServerConfig>)> {
        self.view.image().zip(self.view.config())
    }

    fn check_read(&self, owner: (&Owner, IpAddr), resource: Resource<'_>) -> Result<(), JobDenial> {
        self.view.check_job(owner, Operation::Read, resource)
    }

    fn admit(&self, topic: &str) -> Result<jobs::Permit, Halt> {
        let admit =
            |topic: &str| self.holds.admit(topic).map_err(|it| Halt::Standby(it.to_string()));
        let mut permits = vec![admit(topic)?];
        for own in self.declaration.topics.iter().filter(|it| it.defines_jobs) {
            permits.push(admit(own.name)?);
        }
        Ok(Box::new(permits))
    }

    fn client(&self) -> BoxFuture<'_, Result<ClientConfig, Halt>> {
        Box::pin(async {
            let client = own_client(&self.env, &self.config, &self.addresses, self.client_id).await;
            client.map_err(Halt::Blocked)
        })
    }
}
