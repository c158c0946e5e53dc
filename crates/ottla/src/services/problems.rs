//! Serves the list of problems over the Kafka protocol and as a metric, and stores dismissals. Until
//! the list is requested, this only notes when brokers are fenced, and the broker's own condition.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use client_core::{BoxFuture, Cluster, Error};
use env::Env;
use health::{
    Absence, Absences, Condition, DismissRequest, Evaluator, Kind, ListVersions, Monitor, Observer,
    Problem, ProblemList, Query, Viewer,
};
use job_status::{Endpoint, JobStatus};
use metadata::Image;
use node::{BrokerView, PendingMetrics, StartError};
use parking_lot::Mutex;
use requests::RequestContext;
use security::{Operation, Resource};
use service::{Host, Running, Service, own_client};
use sorting::SharedSort as _;
use tokio::sync::OnceCell;
use wire::Bytes;
use wire::extension::tag::JOBS;

use super::commands::{DescribeCondition, Dismiss, ListProblems};
use super::condition::{Recorder, add_leftovers};

const CLIENT_ID: &str = "ottla-health";
const SCRAPE_AGE_MAX: Duration = Duration::from_secs(25);
/// After this time, a scrape gets the previous list.
const SCRAPE_TIMEOUT: Duration = Duration::from_millis(800);
/// After a dismissal, the list is read this often, at most so many times, until it shows that.
const DISMISSAL_POLL: Duration = Duration::from_millis(500);
const DISMISSAL_POLLS_MAX: usize = 6;

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::HEALTH,
    needs: &[],
    is_required: true,
    start: |host, running| Box::pin(start(host, running)),
};

/// The node's copy of the cluster, once its console has one. The service [shares](Running::shared)
/// this, so that charts and problems come from one copy.
pub(super) type SharedObserver = OnceLock<Arc<Observer>>;

struct Problems {
    env: Env,
    thread: web::LazyThread,
    view: BrokerView,
    node_id: i32,
    addresses: Vec<(String, std::net::SocketAddr)>,
    monitor: OnceCell<Monitor>,
    observer: Arc<SharedObserver>,
    brokers: Mutex<Brokers>,
    latest: Mutex<Option<Arc<ProblemList>>>,
    versions: Mutex<ListVersions>,
}

#[derive(Default)]
struct Brokers {
    /// The epoch in which each was last seen unfenced.
    epochs: BTreeMap<i32, i64>,
    absences: Absences,
}

async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let problems = Arc::new(Problems {
        env: host.env.clone(),
        thread: web::LazyThread::new(host.env, "health"),
        view: host.view.clone(),
        node_id: host.config.node.node_id,
        addresses: host.addresses.to_vec(),
        monitor: OnceCell::new(),
        observer: Arc::default(),
        brokers: Mutex::default(),
        latest: Mutex::default(),
        versions: Mutex::new(ListVersions::new(host.env.random().u64())),
    });
    running.shared = Some(Arc::<SharedObserver>::clone(&problems.observer));
    let [served, scraped] = [(); 2].map(|()| Arc::downgrade(&problems));
    host.view.add_command::<ListProblems>(Box::new(move |sender, request| {
        Box::pin(respond(served.clone(), sender.clone(), request))
    }));
    host.view.metrics.add_source(move || {
        let scraping = scrape(scraped.clone());
        let page = Box::pin(async move {
            scraping.await.map(|it| health::prometheus::metrics(&it).take()).unwrap_or_default()
        });
        vec![PendingMetrics { tenant: None, page }]
    });
    super::diagnostics::serve(host, running);
    let dismissing = Arc::downgrade(&problems);
    host.view.add_command::<Dismiss>(Box::new(move |sender, request| {
        Box::pin(dismiss(dismissing.clone(), request, sender.principal.to_string()))
    }));
    serve_condition(host, running, Arc::downgrade(&problems.observer));
    let mut changes = host.view.changes.clone();
    running.also(host.env.spawn("fenced brokers", async move {
        while problems.follow().is_some() && changes.changed().await.is_ok() {}
    }));
    Ok(())
}

fn serve_condition(host: Host<'_>, running: &mut Running, observer: Weak<SharedObserver>) {
    let recorder = Arc::new(Recorder::new(host.env, host.view.metrics.clone()));
    let reporting = Arc::downgrade(&recorder);
    let view = host.view.clone();
    host.view.add_command::<DescribeCondition>(Box::new(move |sender, request| {
        let has_console = observer.upgrade().is_some_and(|it| it.get().is_some());
        let report = reporting.upgrade().and_then(|it| it.report(sender, &request));
        let view = view.clone();
        let sender = sender.clone();
        Box::pin(async move {
            let mut condition =
                Condition { has_console, settings: view.settings_notes(), ..report? };
            add_leftovers(&mut condition, &view, &sender).await;
            Some(condition)
        })
    }));
    running.also(host.env.spawn("condition", async move { recorder.keep_sampling().await }));
}

/// The unfenced brokers, of which the first that responds is the observer. That is the one that has
/// run longest, so one that restarts never takes over.
pub(super) fn observer_order(image: &Image) -> Vec<i32> {
    let mut live: Vec<_> = image.cluster.unfenced().map(|it| (it.epoch, it.id)).collect();
    live.shared_sort();
    live.into_iter().map(|it| it.1).collect()
}

async fn scrape(problems: Weak<Problems>) -> Option<Arc<ProblemList>> {
    let problems = problems.upgrade()?;
    let task = problems.thread.env().spawn("problems", Arc::clone(&problems).list(SCRAPE_AGE_MAX));
    _ = tokio::time::timeout(SCRAPE_TIMEOUT, task).await;
    problems.latest.lock().clone()
}

async fn respond(
    problems: Weak<Problems>,
    sender: RequestContext,
    request: Bytes,
) -> Option<Vec<u8>> {
    let problems = problems.upgrade()?;
    let task = problems.thread.env().spawn("problems", Arc::clone(&problems).list(Duration::ZERO));
    let list = task.await.ok()??;
    // Whoever has ClusterAction can act as any user.
    if sender.may_unlogged(Operation::ClusterAction, Resource::Cluster) {
        return problems.versions.lock().respond(&list, &request);
    }
    // Each service decides who sees its jobs, and lists those of other brokers too.
    let bytes = problems.view.command(&sender, JOBS).await;
    let arrays = serde_json::Deserializer::from_slice(&bytes).into_iter::<Vec<JobStatus>>();
    let mut jobs = BTreeMap::new();
    for job in arrays.map_while(Result::ok).flatten() {
        let has_system =
            job.reads.iter().chain(&job.writes).any(|it| matches!(it, Endpoint::External(_)));
        let has_details = has_system || job.owner.is_some() || job.reason.is_some();
        jobs.insert(health::JobId::new(&job, job.tenant.as_deref()), has_details);
    }
    serde_json::to_vec(&list.visible_to(&Caller { sender, jobs })).ok()
}

async fn dismiss(
    problems: Weak<Problems>,
    request: DismissRequest,
    by: String,
) -> Option<Result<(), Error>> {
    let problems = problems.upgrade()?;
    let storing = Box::pin(Arc::clone(&problems).dismiss(request, by));
    problems.thread.env().spawn("dismissal", storing).await.ok()?
}

impl Problems {
    /// `None` if this node has no list.
    async fn dismiss(
        self: Arc<Self>,
        request: DismissRequest,
        by: String,
    ) -> Option<Result<(), Error>> {
        let list = Arc::clone(&self).list(Duration::ZERO).await?;
        if let Err(error) = self.monitor.get()?.dismiss(&request, &list, by).await {
            return Some(Err(error));
        }
        for _ in 0..DISMISSAL_POLLS_MAX {
            let list = Arc::clone(&self).list(Duration::ZERO).await;
            if list.is_none_or(|it| request.is_applied(&it)) {
                break;
            }
            self.thread.env().sleep(DISMISSAL_POLL).await;
        }
        Some(Ok(()))
    }

    /// Notes which brokers are fenced. Returns `None` once this one has stopped.
    fn follow(&self) -> Option<Arc<Image>> {
        let mut brokers = self.brokers.lock();
        let (Brokers { epochs, absences }, image) = (&mut *brokers, self.view.image()?);
        let all = &image.cluster.brokers;
        epochs.retain(|id, _| all.contains_key(id));
        absences.retain(|id, _| all.get(id).is_some_and(|it| it.fenced));
        for broker in all.values() {
            if !broker.fenced {
                epochs.insert(broker.id, broker.epoch);
                continue;
            }
            // Older controllers mark no shutdown of a broker without leaderships, such as a demoted one.
            let is_planned = broker.in_controlled_shutdown
                || image.cluster.demoted.contains_key(&broker.id)
                || epochs.get(&broker.id) != Some(&broker.epoch);
            let since_ms = self.env.clock().wall_ms();
            absences.entry(broker.id).or_insert(Absence { since_ms, is_planned });
        }
        Some(image)
    }

    fn query(&self, max_age: Duration) -> Option<Query> {
        let image = self.follow()?;
        let ahead = observer_order(&image).into_iter().take_while(|id| *id != self.node_id);
        Some(Query {
            evaluator: Evaluator::FirstOf(ahead.collect()),
            thresholds: None,
            absences: self.brokers.lock().absences.clone(),
            tenants: image.tenants.iter().map(|it| it.name.to_string()).collect(),
            max_age,
            observer: self.observer.get().cloned(),
        })
    }

    fn list(self: Arc<Self>, max_age: Duration) -> BoxFuture<'static, Option<Arc<ProblemList>>> {
        Box::pin(async move {
            let (env, config) = (self.thread.env(), self.view.config()?);
            let open = || async {
                let client = own_client(env, &config, &self.addresses, CLIENT_ID).await;
                client.map(|client| Monitor::new(&Cluster::new(env, client)))
            };
            let list = match self.monitor.get_or_try_init(open).await {
                Ok(monitor) => {
                    let query = self.query(max_age)?;
                    monitor.list(query).await
                }
                Err(cause) => {
                    // Clients evaluate by themselves, but the metric must not look healthy.
                    let problem = Problem::new(
                        Kind::ChecksIncomplete,
                        "checks",
                        health::Resource::Cluster,
                        0,
                    );
                    let problems = vec![Problem { state: health::State::Firing, ..problem }];
                    let list = Arc::new(ProblemList { problems, ..ProblemList::default() });
                    if self.latest.lock().replace(list).is_none() {
                        tracing::warn!("cannot check the cluster's health: {cause}");
                    }
                    return None;
                }
            };
            *self.latest.lock() = Some(Arc::clone(&list));
            Some(list)
        })
    }
}

struct Caller {
    sender: RequestContext,
    /// The jobs that the sender may describe, and whether with their details.
    jobs: BTreeMap<health::JobId, bool>,
}

impl Viewer for Caller {
    fn local(&self, resource: &health::Resource) -> Option<health::Resource> {
        use health::Resource as Subject;
        let sender = &self.sender;
        let describes = |it: Resource<'_>| sender.may_unlogged(Operation::Describe, it);
        let is_visible = match resource {
            Subject::Cluster | Subject::Partitions => true,
            Subject::Nodes => describes(Resource::Cluster),
            Subject::Report { topic } => {
                sender.may_unlogged(Operation::DescribeConfigs, Resource::Cluster)
                    && topic.as_deref().is_none_or(|it| describes(Resource::Topic(it)))
            }
            Subject::Topic { name } => describes(Resource::Topic(name)),
            Subject::Group { name } | Subject::Queue { name } => describes(Resource::Group(name)),
            Subject::Job { .. } => resource.job_id().is_some_and(|id| self.jobs.contains_key(&id)),
        };
        let mut local = is_visible.then(|| resource.clone())?;
        match &mut local {
            Subject::Topic { name } | Subject::Group { name } | Subject::Queue { name } => {
                *name = sender.local_name(name)?.to_owned();
            }
            Subject::Job { tenant, .. } if sender.access.tenant().is_some() => *tenant = None,
            _ => {}
        }
        Some(local)
    }

    fn sees_details(&self, resource: &health::Resource) -> bool {
        resource.job_id().and_then(|id| self.jobs.get(&id)) != Some(&false)
    }

    fn sees_transactional_id(&self, id: &str) -> bool {
        self.sender.may_unlogged(Operation::Describe, Resource::TransactionalId(id))
    }
}
