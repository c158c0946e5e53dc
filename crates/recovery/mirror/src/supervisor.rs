//! What a broker runs for the links: a copier for each, and the coordinators if it leads the state
//! topic.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use backup::Openness;
use budget::JobId;
use client_core::{Admin, BoxFuture, Cluster, ConfigChange, Placement};
use env::{Env, Task};
use metrics::Text;
use metrics::table::mirror as table;
use system_topics::MirrorCut;
use tokio::sync::watch;
use wire::Str;

use crate::error::During as _;
use crate::layout;
use crate::link::{Goal, Link, Source};
use crate::report::LinkReport;
use crate::state::Key;
use crate::store::Store;
use crate::{Error, STATE_TOPIC, coordinator, copy, rewind, secrets};

const SECRET: &str = "mirror.secret.key";
const BROKER_RESOURCE: i8 = 4;
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Between two reactions to changes of the metadata.
const DELAY: Duration = Duration::from_millis(50);
/// The broker that answered the last lookup may have been behind this one.
const ELECTION_INTERVAL: Duration = Duration::from_secs(5);

type Figure = fn(&LinkReport) -> f64;

/// The broker that runs the service.
pub struct Host {
    pub node_id: i32,
    /// Signals changes of the cluster's metadata.
    pub metadata: watch::Receiver<()>,
    /// Returns the current value of `mirror.secret.key`.
    pub secret: Box<dyn Fn() -> Option<String> + Send + Sync>,
    /// This node's names of the system topics that are `Mirror::WithService`, and its audit topic.
    pub topics_in_use: Vec<String>,
    /// Those of the enabled services, with their names for tenants before `.tenant.NAME`.
    pub served_topics: Vec<String>,
}

/// What the tasks of one link have. They are restarted when the link changes.
pub(crate) struct Context {
    pub(crate) name: String,
    pub(crate) link: Link,
    pub(crate) host: Arc<Host>,
    pub(crate) local: Cluster,
    pub(crate) store: Arc<Store>,
    /// This broker's, once it is known.
    pub(crate) openness: OnceLock<Openness>,
}

impl Context {
    pub(crate) fn env(&self) -> &Env {
        self.local.env()
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.env().clock().wall_ms()
    }

    pub(crate) fn source(&self) -> Result<Cluster, Error> {
        let Link { servers, sealed, all_servers, .. } = &self.link;
        let open = |sealed: &String| secrets::open(&(self.host.secret)()?, servers, sealed);
        let properties = sealed.as_ref().map_or_else(|| Some(BTreeMap::new()), open).ok_or_else(|| {
            Error::Rejected(format!(
                "broker {} cannot decrypt the credentials, because its {SECRET} has changed; give \
                 them again with ottla mirror update",
                self.host.node_id
            ))
        })?;
        let all = if sealed.is_some() {
            properties.get("bootstrap.servers")
        } else {
            all_servers.as_ref()
        };
        Source { servers: all.unwrap_or(servers).clone(), properties }.client(self.env())
    }
}

/// A task that ends when this is dropped.
pub(crate) struct Running(pub(crate) Task<()>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Copier,
    Coordinator,
}

fn job_id(link: &str) -> JobId {
    JobId::new(budget::Service::Mirror, None, link)
}

/// Runs a role of a link while the link is not held.
fn run_job<F>(name: &'static str, context: Arc<Context>, run: fn(Arc<Context>) -> F) -> Task<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    context.env().clone().spawn(name, async move {
        let job = job_id(&context.name);
        context.env().run_job(&job, || run(Arc::clone(&context))).await;
    })
}

/// Mirroring on one broker. Start it once [`STATE_TOPIC`] exists.
pub struct Service {
    host: Arc<Host>,
    local: Cluster,
    store: Arc<Store>,
    is_coordinator: AtomicBool,
    has_read_links: AtomicBool,
}

impl Service {
    /// `local` is a client of the broker's own cluster that may do everything.
    pub fn new(local: &Cluster, host: Host) -> Self {
        let store = Arc::new(Store::open(local));
        Service {
            host: Arc::new(host),
            local: local.clone(),
            store,
            is_coordinator: false.into(),
            has_read_links: false.into(),
        }
    }

    /// Runs until it is dropped.
    pub fn run(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let env = self.local.env();
            let (mut metadata, mut state) = (self.host.metadata.clone(), self.store.changes());
            let mut tasks = BTreeMap::new();
            while self.store.catch_up().await.is_err() {
                env.sleep(RETRY_DELAY).await;
            }
            self.has_read_links.store(true, Ordering::Release);
            loop {
                metadata.mark_unchanged();
                state.mark_unchanged();
                let elected = self.elect().await;
                self.reconcile(&mut tasks);
                if let Err(error) = elected {
                    tracing::debug!("mirror links: {error}");
                    env.sleep(RETRY_DELAY).await;
                    continue;
                }
                env.sleep(DELAY).await;
                tokio::select! {
                    biased;
                    Ok(()) = state.changed() => {}
                    Ok(()) = metadata.changed() => {}
                    () = env.sleep(ELECTION_INTERVAL) => {}
                }
            }
        })
    }

    async fn elect(&self) -> Result<(), Error> {
        let layout = layout::local(&self.local, Some(&[Str::from_static(STATE_TOPIC)])).await;
        let was_coordinator = self.is_coordinator.swap(false, Ordering::Relaxed);
        let layout = layout?;
        let leader = layout.leader(STATE_TOPIC, 0).map(|(leader, _)| leader);
        if Placement::with_leader(layout.broker_ids(), leader).owner() == Some(self.host.node_id) {
            if !was_coordinator {
                self.store.catch_up().await?;
            }
            self.is_coordinator.store(true, Ordering::Relaxed);
            self.publish_key().await?;
        }
        Ok(())
    }

    /// Makes a secret for the cluster unless the operator has set one.
    async fn publish_key(&self) -> Result<(), Error> {
        let (secret, published) = ((self.host.secret)(), self.store.state().public_key.clone());
        let Some(secret) = secret else {
            let secret = Str::from(secrets::generate(self.local.env().random()));
            let change = vec![(Str::from_static(SECRET), ConfigChange::Set(secret))];
            let altered =
                Admin::new(&self.local).alter_configs(BROKER_RESOURCE, &Str::new(), change).await;
            altered.during(format!("set {SECRET}"))?;
            // Until the broker has the value, another one would be made.
            for _ in 0..100 {
                if (self.host.secret)().is_some() {
                    break;
                }
                self.local.env().sleep(DELAY).await;
            }
            return Ok(());
        };
        match secrets::public_key(&secret).filter(|key| Some(key) != published.as_ref()) {
            Some(key) => self.store.write(vec![Key::Encryption.put("", &key)]).await,
            None => Ok(()),
        }
    }

    fn reconcile(&self, tasks: &mut BTreeMap<(String, Role), (Link, Running)>) {
        let mut wanted = BTreeMap::new();
        for (name, state) in &self.store.state().links {
            let Some(link) = &state.link else { continue };
            if state.switch.is_none() && matches!(link.goal, Goal::Mirror | Goal::Promote) {
                // A promotion does not interrupt the copier.
                let link = Link { goal: Goal::Mirror, part: None, fences: false, ..link.clone() };
                wanted.insert((name.clone(), Role::Copier), link);
            }
            if self.is_coordinator.load(Ordering::Relaxed) {
                wanted.insert((name.clone(), Role::Coordinator), link.clone());
            }
        }
        for (name, _) in tasks.keys() {
            // A deleted link must not leave its hold to a later one of its name.
            if self.store.state().links.get(name).is_none_or(|state| state.link.is_none()) {
                self.local.env().memory_pool().resume_job(&job_id(name));
            }
        }
        tasks.retain(|key, (link, _)| wanted.get(key) == Some(link));
        for ((name, role), link) in wanted {
            tasks.entry((name.clone(), role)).or_insert_with(|| {
                let (host, store) = (Arc::clone(&self.host), Arc::clone(&self.store));
                let local = self.local.separate();
                let openness = OnceLock::new();
                let context =
                    Arc::new(Context { name, link: link.clone(), host, local, store, openness });
                let task = match role {
                    Role::Copier => run_job("mirror copier", context, copy::run),
                    Role::Coordinator => run_job("mirror coordinator", context, coordinator::run),
                };
                (link, Running(task))
            });
        }
    }

    /// How far back a failover may truncate a mirror's partition.
    pub fn cut_of(&self, topic: &str, partition: i32) -> MirrorCut {
        if !self.has_read_links.load(Ordering::Acquire) {
            return MirrorCut::Unknown;
        }
        let state = self.store.state();
        let mut cuts = state.links.values().map(|it| rewind::of_partition(it, topic, partition));
        cuts.find(|it| *it != MirrorCut::None).unwrap_or(MirrorCut::None)
    }

    /// The links that have not ended.
    pub fn jobs(&self) -> Vec<job_status::JobStatus> {
        let links = LinkReport::all(&self.store.state(), self.local.env().clock().wall_ms());
        links.into_iter().filter_map(LinkReport::into_job).collect()
    }

    /// Writes the metrics of all links, on the broker that coordinates them.
    pub fn write_metrics(&self, text: &mut Text) {
        if !self.is_coordinator.load(Ordering::Relaxed) {
            return;
        }
        let mut links = LinkReport::all(&self.store.state(), self.local.env().clock().wall_ms());
        links.retain(|link| !link.phase.has_ended());
        let figures: [(_, Figure); 4] = [
            (&table::LAG_RECORDS, |link| link.lag_records as f64),
            (&table::LAG_SECONDS, |link| link.lag_ms as f64 / 1_000.0),
            (&table::PROBLEMS, |link| link.problems.len() as f64),
            (&table::PARTITIONS, |link| {
                link.topics.iter().map(|it| f64::from(it.partitions)).sum()
            }),
        ];
        for (metric, figure) in figures {
            let mut family = text.family(metric);
            for link in &links {
                family.sample([&link.name], figure(link));
            }
        }
    }
}
