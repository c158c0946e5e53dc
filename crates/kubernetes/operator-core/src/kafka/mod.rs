//! Reconciles a Kafka with its KafkaNodePools.
//!
//! Each pass first makes sure that every node has its objects. Then it asks the cluster, and takes
//! the first step of [`operate`] that is due. The Kafka is Ready when none is.

mod access;
mod addresses;
mod authority;
mod budget;
pub mod calls;
mod claims;
mod consent;
mod formation;
mod names;
mod network;
mod node;
mod node_config;
mod node_pod;
pub(crate) mod node_pool;
mod plan;
mod policy;
mod quorum;
mod roll;
mod scaling;
mod spec;
mod state;
#[cfg(test)]
mod tests;
mod trust;

use std::fmt::Display;

use serde_json::{Value, json};

use self::calls::{Configure, Describe, Description};
use self::plan::{Node, Plan};
use self::spec::{KAFKA_VERSION, METADATA_VERSIONS};
use self::state::State;
use self::trust::Trust;
use crate::cluster::ClusterRef;
use crate::kinds::KAFKA;
use crate::{Controller, Failure, Pass, Step, Stop, all};

pub(crate) const CONTROLLER: Controller = Controller::new(KAFKA, reconcile);

fn reconcile(pass: &Pass<'_>) -> Step {
    if pass.object.is_deleting() {
        return Ok(());
    }
    let cluster =
        ClusterRef { namespace: pass.namespace().to_owned(), name: pass.name().to_owned() };
    if !pass.object.status()["operatorLastSuccessfulVersion"].is_null() {
        let message = "this cluster was created by Strimzi, and cannot be taken over in place; \
                       create a Kafka with another name and mirror the topics";
        return Err(Stop::not_ready("ResourceConflict", message));
    }
    let saved = State::load(pass, &cluster)?;
    match Plan::of_resources(pass, &cluster, &saved) {
        Ok(plan) => {
            if plan.state.nodes != saved.nodes || plan.state.pools != saved.pools {
                pass.announce("Reconciling", "the node pools have changed")?;
            }
            converge(&plan)
        }
        Err(Stop::Pending) => Err(Stop::Pending),
        Err(invalid) => {
            // A typing error must not keep a lost pod from being replaced.
            let last_valid = Plan::of_state(pass, &cluster, saved).and_then(|plan| converge(&plan));
            match (last_valid, invalid) {
                (Err(Stop::Pending), _) => Err(Stop::Pending),
                (Err(Stop::Failed(_)), Stop::NotReady(invalid)) => Err(Stop::Failed(invalid)),
                (_, invalid) => Err(invalid),
            }
        }
    }
}

/// Stops, and looks again after a while, for what no watch reports.
fn poll(pass: &Pass<'_>, delay_ms: i64, reason: &str, message: impl Display) -> Stop {
    pass.wake_at(pass.now_ms + delay_ms);
    Stop::not_ready(reason, message)
}

/// Puts off a reason for not being ready, so that it does not hold up the other nodes.
fn defer(step: Step) -> Step<Step> {
    if step == Err(Stop::Pending) { Err(Stop::Pending) } else { Ok(step) }
}

fn converge(plan: &Plan<'_>) -> Step {
    let cluster_id = formation::reconcile(plan)?;
    let outcome = defer(run_nodes(plan, cluster_id))?;
    all([outcome, budget::review(plan)])
}

fn run_nodes(plan: &Plan<'_>, cluster_id: Option<&str>) -> Step {
    let network = all([budget::guard(plan), network::reconcile(plan)]);
    let trust = Trust::reconcile(plan);
    let (network, trust) = (defer(network)?, trust?);
    // The budget may still be open, so the next pass creates the pods.
    let is_outdated = matches!(&network, Err(Stop::Failed(it)) if it.reason == Failure::OUTDATED);
    // If Strimzi runs a cluster of this name, its Services are in the way, and nothing is started.
    if cluster_id.is_none() || is_outdated {
        network.clone()?;
    }
    let nodes = plan.nodes();
    let objects = defer(all(nodes.iter().map(|node| {
        if node.is_retired() {
            scaling::remove(plan, node)
        } else {
            node::reconcile(plan, &trust, node)
        }
    })))?;
    let listeners = defer(report(plan, &trust, cluster_id))?;
    let objects = all([network, objects]);
    roll::replace_stuck(plan)?;
    let is_serving = |node: &Node<'_>| node.is_ready() && node.running().broker;
    if !nodes.iter().any(is_serving) {
        objects?;
        formation::check_majority(plan, cluster_id)?;
        return await_pods(plan);
    }
    let cluster = match plan.pass.try_call(&Describe { cluster: plan.cluster.clone() })? {
        Ok(cluster) => cluster,
        Err(failure) => {
            plan.pass.wake_at(plan.pass.now_ms + 5_000);
            all([objects, await_pods(plan)])?;
            return Err(Stop::failed("ClusterUnreachable", failure.message));
        }
    };
    identify(plan, &cluster, cluster_id)?;
    quorum::add_voters(plan, &cluster)?;
    all([objects, listeners])?;
    if let Some(waiting) = &trust.waiting {
        return Err(Stop::not_ready("ReplacingCa", waiting));
    }
    operate(plan, &cluster)
}

/// Takes the next step that a running cluster needs.
fn operate(plan: &Plan<'_>, cluster: &Description) -> Step {
    configure(plan, cluster)?;
    scaling::release(plan, cluster)?;
    await_pods(plan)?;
    quorum::await_voters(plan, cluster)?;
    // A node must have its new role before another can hand that role over.
    roll::next(plan, cluster, |node| node.running().union(node.wanted) != node.running())?;
    scaling::grow(plan)?;
    // Those that stay restart while the others still hold replicas, unless one of those is down.
    if plan.nodes().iter().all(Node::is_ready) {
        roll::next(plan, cluster, |node| node.member.roles == node.wanted)?;
    }
    scaling::hand_over(plan, cluster)?;
    scaling::await_removals(plan)?;
    roll::next(plan, cluster, |_| true)?;
    // Only now do all nodes create topics with the new factors.
    plan.save(|state| state.factors = plan.factors.clone())?;
    consent::consume(plan)?;
    scaling::balance(plan)?;
    if !cluster.offline.is_empty() {
        let partitions = names::listed(&cluster.offline);
        let message = format!("no leader for {partitions}; the brokers' logs say why");
        return Err(Stop::failed("PartitionsOffline", message));
    }
    if plan.factors.of_new_topics() == 1 && cluster.brokers.len() >= 3 {
        let message = "spec.kafka.config.default.replication.factor is 1, so topics do not survive \
                       the loss of a broker; without it they get three replicas";
        plan.pass.warn("NotReplicated", message);
    }
    let version = METADATA_VERSIONS.iter().find(|(_, level)| *level == cluster.metadata_version);
    plan.pass.status("kafkaMetadataVersion", version.map(|(name, _)| *name));
    plan.pass.status("kafkaVersion", KAFKA_VERSION);
    Ok(())
}

/// Stops unless all nodes that stay are ready.
fn await_pods(plan: &Plan<'_>) -> Step {
    const NAMED_MAX: usize = 3;
    let nodes = plan.nodes();
    let late = nodes.iter().filter(|node| !node.member.is_leaving && !node.is_ready());
    let mut late: Vec<&Node<'_>> = late.collect();
    // The likely cause comes first: running pods wait for the others, and brokers for controllers.
    late.sort_by_key(|node| {
        (node.pod.is_some_and(node::is_running), !node.member.roles.controller)
    });
    let more = (late.len() > NAMED_MAX).then(|| format!("and {} more", late.len() - NAMED_MAX));
    let named = late.iter().take(NAMED_MAX).map(|node| node::describe(plan, node));
    let late: Vec<String> = named.chain(more).collect();
    let reason = if plan.state.founder.is_some() { "Creating" } else { "NodesNotReady" };
    if late.is_empty() && nodes.iter().any(Node::is_ready) {
        return Ok(());
    }
    Err(Stop::not_ready(reason, late.join("; ")))
}

/// Records which volumes belong to the cluster, and then its id.
fn identify(plan: &Plan<'_>, cluster: &Description, known: Option<&str>) -> Step {
    let id = cluster.cluster_id.as_str();
    if let Some(known) = known.filter(|known| *known != id) {
        return Err(Stop::failed(
            "ForeignCluster",
            format!("the brokers belong to cluster {id}, not {known}"),
        ));
    }
    let mut nodes = plan.nodes();
    // The description may be older than a pod that has just been created with an empty volume.
    nodes.retain(|node| node.pod.is_some_and(node::is_running));
    // A mark on a broker alone would look like a cluster that has lost its controllers.
    let voters = nodes.iter().filter(|node| quorum::is_voting(cluster, node) && !node.is_retired());
    all(voters.map(|node| node.mark(plan, Some(id))))?;
    if known.is_some() {
        let is_broker =
            |node: &&Node<'_>| !node.member.roles.controller && node.member.roles.broker;
        let brokers = nodes
            .iter()
            .filter(is_broker)
            .filter(|it| it.is_ready() && cluster.brokers.contains(&it.id));
        all(brokers.map(|node| node.mark(plan, Some(id))))?;
        plan.pass.patch_status(plan.pass.object, &json!({"clusterId": id}))?;
    }
    Ok(())
}

fn report(plan: &Plan<'_>, trust: &Trust, cluster_id: Option<&str>) -> Step {
    let pools: Vec<Value> = plan.state.pools.keys().map(|name| json!({"name": name})).collect();
    plan.pass.status("kafkaNodePools", pools);
    if cluster_id.is_none() {
        return Ok(());
    }
    let listeners =
        plan.spec.listeners.iter().map(|listener| addresses::status(plan, trust, listener));
    let listeners: Vec<Step<Value>> = listeners.collect();
    plan.pass.status("listeners", listeners.iter().flatten().cloned().collect::<Value>());
    all(listeners.into_iter().map(|listener| listener.map(drop)))
}

/// Applies the settings that need no restart.
fn configure(plan: &Plan<'_>, cluster: &Description) -> Step {
    const MIN_ISR: &str = "min.insync.replicas";
    let (old, mut new) = (&plan.state.dynamic, node_config::dynamic(plan));
    // Changing it clears the eligible leader replicas, which a partition without a leader needs.
    if !cluster.offline.is_empty() || !plan.nodes().iter().all(Node::is_ready) {
        new.remove(MIN_ISR);
        new.extend(old.get(MIN_ISR).map(|value| (MIN_ISR.to_owned(), value.clone())));
    }
    let names = old.keys().chain(new.keys()).filter(|name| old.get(*name) != new.get(*name));
    let changes: std::collections::BTreeMap<_, _> =
        names.map(|name| (name.clone(), new.get(name).cloned())).collect();
    if changes.is_empty() {
        return Ok(());
    }
    let has_removals = changes.values().any(Option::is_none);
    plan.pass.call(&Configure { cluster: plan.cluster.clone(), changes })?;
    plan.save(|state| {
        state.removals += u32::from(has_removals);
        state.dynamic = new;
    })
}
