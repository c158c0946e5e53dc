//! Runs of a whole cluster: three nodes that are broker and voter, and in some runs further brokers,
//! with faults of each node and of the network between them.

mod damage;
mod damage_plan;
mod disk_plan;
mod disks;
mod faults;
mod plan;
mod replicas;
mod served;
mod undo;

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use config::{Origin, StaticConfig};
use env::{Env, Sim, SimNode, watch};

pub use self::damage_plan::DamagePlan;
pub use self::disk_plan::DiskPlan;
use self::disk_plan::Formation;
use self::disks::Incidents;
use self::faults::Harm;
pub use self::faults::NodeFault;
use self::replicas::Replicas;
use self::undo::Operator;
use crate::audit;
use crate::encrypted::{self, Writes};
use crate::history::{Event, History};
use crate::host::{self, FirstCluster, Host};
use crate::invariants;
use crate::log_audit::LogAudit;
use crate::plan::Plan;
use crate::run::{self, Outcome};
use crate::tiered;
use crate::warnings;
use crate::workload::{self, Phase};

/// The number of nodes that every cluster has. These are the voters.
const NODES: usize = 3;
/// The replication factor of all topics.
const REPLICAS: usize = 3;
/// The maximum time until all nodes serve.
const START_MAX: Duration = Duration::from_secs(60);
/// The maximum time that clients continue after the last fault.
const QUIET_MAX: Duration = Duration::from_secs(25);
/// The maximum time until all clients have ended.
const END_MAX: Duration = Duration::from_secs(120);
/// The maximum time until all replicas are in sync after the faults.
const IN_SYNC_MAX: Duration = Duration::from_secs(60);
/// The same while clients write, when a degraded follower may stay out until it has recovered. That
/// takes two minutes after a relapse.
const RECOVERY_MAX: Duration = Duration::from_secs(180);
/// The maximum time of the whole run.
const RUN_MAX: Duration = Duration::from_secs(3_600);
const GETS_ON: &str = "the cluster gets on";

/// The settings of every node, in addition to those of a single one.
const SETTINGS: &[(&str, &str)] = &[
    ("controller.quorum.voters", "1@n1:9093,2@n2:9093,3@n3:9093"),
    ("log.dirs", "/data0"),
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    ("offsets.topic.replication.factor", "3"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("share.coordinator.state.topic.replication.factor", "3"),
    ("share.coordinator.state.topic.min.isr", "2"),
];

/// Shorter timeouts than the defaults, so that a run has many of them.
const TIMING: &[(&str, &str)] = &[
    ("broker.heartbeat.interval.ms", "500"),
    ("broker.session.timeout.ms", "3000"),
    ("replica.lag.time.max.ms", "4000"),
];

/// Runs a seed with a cluster.
#[must_use]
pub fn run_cluster(seed: u64) -> Outcome {
    run_plan(Plan::of_cluster(seed).with_spare_broker_by_seed().with_blackout_by_seed())
}

/// Runs a seed in which nodes of a cluster start with the wrong directories.
#[must_use]
pub fn run_disks(seed: u64) -> Outcome {
    run_plan(Plan::of_disks(seed))
}

/// Runs a seed in which a broker is degraded, and replicas lose segments.
#[must_use]
pub fn run_damage(seed: u64) -> Outcome {
    run_plan(Plan::of_damage(seed))
}

/// Runs a seed in which topics and records are deleted by mistake, and restored.
#[must_use]
pub fn run_undo(seed: u64) -> Outcome {
    run_plan(Plan::of_undo(seed))
}

pub(crate) fn run_plan(plan: Plan) -> Outcome {
    let plan = Arc::new(plan);
    let formation = plan.disks.as_ref().map_or(Formation::VoterListWithId, |disks| disks.formation);
    let first_cluster = FirstCluster::default();
    let sim = Sim::new(plan.seed ^ 0x5eed_0000_0000_0000);
    let nodes: Vec<SimNode> =
        (1..=plan.node_faults.len()).map(|id| sim.node(&format!("n{id}"))).collect();
    let hosts: Vec<SimNode> =
        (0..plan.clients.len()).map(|nth| sim.node(&format!("client{nth}"))).collect();
    let auditor = sim.node("auditor");
    sim.network().set_latency(Duration::ZERO..=Duration::from_millis(1));
    for node in &nodes {
        node.set_blocking_delay(Duration::ZERO..=Duration::from_millis(plan.disk_ms));
    }
    let history = History::new(sim.clock());
    let replicas = Replicas::new(&plan, &nodes, &hosts, &history);
    let writes = Writes::observe(&plan, &nodes);
    let kept = sim.block_on(async {
        let host = |(nth, node)| {
            let command = disks::command(&plan, formation, nth).with_store_of(&plan);
            Host::new(node, command, Arc::clone(&first_cluster), &history)
        };
        let processes: Vec<Host<'_>> = nodes.iter().enumerate().map(host).collect();
        let stage = Stage { plan: &plan, sim: &sim, nodes: &nodes, hosts: &hosts };
        let auditor = auditor.start();
        let played = stage.play(&processes, &auditor, &history, &replicas);
        let audit = LogAudit { plan: &plan, processes: &processes, history: &history };
        tokio::select! {
            biased;
            kept = Box::pin(played) => {
                audit.finish();
                kept
            }
            () = tokio::time::sleep(RUN_MAX) => {
                wrong(&history, "the run does not come to an end".to_owned());
                Vec::new()
            }
            () = all(processes.iter().map(|process| boxed(process.keep()))) => Vec::new(),
            () = audit.repeat() => Vec::new(),
        }
    });
    writes.report(&plan, &history);
    let history = history.take();
    let violations = invariants::check(&plan, &history, &kept);
    let digest = history.digest();
    Outcome { plan, history, kept, violations, digest }
}

fn settings(plan: &Plan, id: usize) -> StaticConfig {
    let mut settings = StaticConfig::new();
    let alone = ["controller.quorum.bootstrap.servers"];
    let common = host::SETTINGS.iter().filter(|(name, _)| !alone.contains(name));
    for (name, value) in common.chain(SETTINGS).chain(TIMING) {
        settings.set(*name, *value, Origin::CommandLine);
    }
    let mut addresses = format!("PLAINTEXT://n{id}:9092");
    if id <= NODES {
        addresses.push_str(&format!(",CONTROLLER://n{id}:9093"));
    } else {
        settings.set("process.roles", "broker", Origin::CommandLine);
        settings.set("listeners", "PLAINTEXT://:9092", Origin::CommandLine);
    }
    settings.set("node.id", id.to_string(), Origin::CommandLine);
    settings.set("advertised.listeners", addresses, Origin::CommandLine);
    for (name, value) in &plan.server {
        settings.set(*name, value.as_str(), Origin::CommandLine);
    }
    settings
}

fn wrong(history: &History, what: String) {
    history.add(None, Event::Wrong { invariant: GETS_ON, what });
}

struct Stage<'a> {
    plan: &'a Arc<Plan>,
    sim: &'a Sim,
    nodes: &'a [SimNode],
    hosts: &'a [SimNode],
}

impl Stage<'_> {
    async fn play(
        &self,
        processes: &[Host<'_>],
        auditor: &Env,
        history: &History,
        replicas: &Replicas<'_>,
    ) -> Vec<audit::StoredPartition> {
        let cluster = workload::cluster(self.plan, auditor, "auditor");
        match &self.plan.disks {
            Some(DiskPlan { formation: Formation::Join, .. }) => {
                disks::grow(processes, &cluster).await
            }
            _ => processes.iter().for_each(Host::start),
        }
        let is_whole = replicas.until_whole(&cluster, START_MAX).await;
        if !is_whole || !run::create_topics(self.plan, &cluster).await {
            wrong(history, "the topics are not created".to_owned());
            return Vec::new();
        }
        let (phase, phases) = watch::channel(Phase::Faults);
        let clients = run::start_clients(self.plan, self.hosts, history, &phases);
        history.add(None, Event::Phase("faults"));
        let (plan, nodes) = (self.plan, self.nodes);
        let incidents = Incidents { plan, nodes, processes, cluster: &cluster, history, replicas };
        if let Some(damage) = &self.plan.damage {
            Box::pin(incidents.degrade(self.sim, damage.degradation)).await;
        }
        let operator = Box::pin(Operator::new(&incidents)).await;
        let _watch = plan.is_fault_free.then(|| warnings::forbid(history));
        let harm = Harm::new(self.plan, self.sim, self.nodes, history, replicas);
        let harm = &harm;
        let lives = (0..).zip(processes).map(|(nth, process)| boxed(harm.life(nth, process)));
        let lives = lives.chain([boxed(encrypted::disturb(self.plan, self.nodes, history))]);
        let lives = lives.chain(operator.iter().map(|it| boxed(it.work(harm))));
        all(lives.chain([boxed(tiered::disturb(self.plan, history))])).await;
        harm.heal();
        if let Some(operator) = &operator {
            Box::pin(operator.finish()).await;
        }
        if let Some(disks) = &self.plan.disks {
            incidents.play(disks).await;
        }
        if let Some(damage) = &self.plan.damage {
            Box::pin(incidents.lose_segments(&damage.loss)).await;
        }
        run::calm_down(self.plan, history, &phase, QUIET_MAX).await;
        let ended = async {
            for client in clients {
                // The panic hook reports panics.
                let _ = client.await;
            }
        };
        if tokio::time::timeout(END_MAX, ended).await.is_err() {
            wrong(history, "clients do not come to an end".to_owned());
        }
        workload::share_group::drain(self.plan, &cluster, history).await;
        if !replicas.until_in_sync(&cluster, IN_SYNC_MAX).await {
            let why = replicas::out_of_sync(&cluster, self.nodes.len()).await.unwrap_or_default();
            wrong(history, format!("replicas are out of sync long after the faults: {why}"));
        }
        let kept = audit::read_everything(self.plan, &cluster, history).await;
        replicas.look();
        Box::pin(replicas.compare(&cluster, &kept)).await;
        Box::pin(served::compare(self.plan, &cluster, &kept, history)).await;
        tiered::check_settled(self.plan, self.nodes, &kept, history).await;
        kept
    }
}

/// Work of one node.
type Work<'a> = Pin<Box<dyn Future<Output = ()> + 'a>>;

fn boxed<'a>(work: impl Future<Output = ()> + 'a) -> Work<'a> {
    Box::pin(work)
}

/// Waits for all of them at the same time.
async fn all<'a>(work: impl Iterator<Item = Work<'a>>) {
    let mut left: Vec<Work<'a>> = work.collect();
    poll_fn(|cx| {
        left.retain_mut(|work| work.as_mut().poll(cx).is_pending());
        if left.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}
