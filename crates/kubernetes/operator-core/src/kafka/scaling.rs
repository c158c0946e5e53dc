//! Moves partitions when brokers come and go, and removes the nodes that have nothing left.

use std::collections::BTreeSet;

use super::calls::{Description, Goal, Reassign, Release};
use super::consent::{self, SKIP_DRAIN};
use super::plan::{Node, Plan};
use super::{names, node, poll, quorum};
use crate::{Step, Stop, all};

/// Takes a step towards a goal, and stops until it is reached.
fn reassign(plan: &Plan<'_>, goal: Goal, reason: &str, what: &str) -> Step {
    let (cluster, throttle) = (plan.cluster.clone(), plan.spec.throttle);
    let brokers = plan.wanted(|roles| roles.broker);
    let progress = plan.pass.call(&Reassign { cluster, goal, brokers, throttle })?;
    let topics = names::listed(&progress.reduced);
    if let Some(factor) = progress.needs_consent {
        return Err(consent::ask(plan, &format!("{what}: {topics} would lose a replica"), factor));
    }
    if !progress.reduced.is_empty() {
        let message = format!("too few brokers remain, so these topics lose a replica: {topics}");
        plan.pass.event("ReplicationReduced", message);
    }
    match (progress.obstacle, progress.remaining) {
        (Some(obstacle), _) => Err(poll(plan.pass, 1_000, reason, format!("{what}: {obstacle}"))),
        (None, 0) => Ok(()),
        (None, count) => {
            Err(poll(plan.pass, 1_000, reason, format!("{what}; partitions to move: {count}")))
        }
    }
}

/// Raises the replication factors of internal topics to the settings. The other topics follow only
/// if the cluster had too few brokers for the default, and their KafkaTopic states none.
pub(super) fn grow(plan: &Plan<'_>) -> Step {
    if plan.state.factors == plan.factors {
        return Ok(());
    }
    let others =
        Some(plan.factors.of_new_topics()).filter(|factor| plan.state.balanced.len() < *factor);
    let mut except = BTreeSet::new();
    if others.is_some() {
        let (mut fewer, factor) = (Vec::new(), plan.factors.of_new_topics() as u64);
        for (topic, replicas) in consent::stated_factors(plan) {
            fewer.extend((replicas < factor).then(|| topic.clone()));
            except.insert(topic);
        }
        if !fewer.is_empty() {
            let topics = names::listed(&fewer);
            let message =
                format!("these topics keep the fewer replicas of their KafkaTopic: {topics}");
            plan.pass.event("ReplicationKept", message);
        }
    }
    let goal = Goal::Grow { internal: plan.factors.internal(), others, except };
    reassign(plan, goal, "Replicating", "raising replication factors")
}

/// Has nodes hand over the roles that they are not to have: first their replicas, then their vote.
pub(super) fn hand_over(plan: &Plan<'_>, cluster: &Description) -> Step {
    let mut nodes = plan.nodes();
    nodes.retain(|node| node.member.roles != node.wanted);
    let draining = nodes.iter().filter(|node| node.member.roles.broker && !node.wanted.broker);
    let draining: BTreeSet<i32> = draining.map(|node| node.id).collect();
    if !draining.is_empty() {
        plan.save(|state| {
            draining.iter().for_each(|id| state.nodes.entry(*id).or_default().is_cordoned = true)
        })?;
        if !plan.pass.object.is_annotated(SKIP_DRAIN) {
            let ids: Vec<String> = draining.iter().map(i32::to_string).collect();
            let what = format!("draining broker {}", names::listed(&ids));
            let goal = Goal::Drain { nodes: draining, reduce_to: consent::reduce_to(plan) };
            reassign(plan, goal, "Draining", &what)?;
        }
    }
    quorum::remove_voters(plan, cluster)?;
    plan.save(|state| {
        nodes.iter().for_each(|node| state.nodes.entry(node.id).or_default().roles = node.wanted)
    })
}

/// Lifts the cordons of brokers that stay after all, and unregisters those that have stopped.
pub(super) fn release(plan: &Plan<'_>, cluster: &Description) -> Step {
    for node in plan.nodes().iter().filter(|node| node.member.is_cordoned) {
        let has_stopped = !node.member.roles.broker && !node.running().broker;
        if has_stopped && cluster.brokers.contains(&node.id) {
            return Err(poll(
                plan.pass,
                1_000,
                "Draining",
                format!("broker {} is not fenced yet", node.id),
            ));
        }
        if has_stopped || node.wanted.broker {
            plan.pass.call(&Release {
                cluster: plan.cluster.clone(),
                node: node.id,
                unregister: has_stopped,
                is_retired: node.is_retired(),
            })?;
            plan.save(|state| {
                state.nodes.entry(node.id).or_default().is_cordoned = false;
                state.balanced.remove(&node.id);
            })?;
        }
    }
    Ok(())
}

/// Removes a node that has no role left. Its claims stay unless `deleteClaim` is set.
pub(super) fn remove(plan: &Plan<'_>, node: &Node<'_>) -> Step {
    if let Some(pod) = node.pod {
        return plan.pass.delete(pod);
    }
    if node.member.is_cordoned {
        return Ok(());
    }
    node.mark(plan, None)?;
    let claims = node.claims(plan).into_iter().filter(|(volume, _)| volume.deletes_claim);
    all(claims.filter_map(|(_, claim)| claim).map(|claim| plan.pass.delete(claim)))?;
    node::remove_files(plan, node)?;
    plan.pass.event("NodeRemoved", format!("node {} was removed", node.id));
    plan.save(|state| drop(state.nodes.remove(&node.id)))
}

/// Stops while a node is still to be removed.
pub(super) fn await_removals(plan: &Plan<'_>) -> Step {
    let retired = plan.nodes().into_iter().find(Node::is_retired);
    retired.map_or(Ok(()), |node| Err(Stop::not_ready("Draining", node::describe(plan, &node))))
}

/// Gives new brokers their share of the partitions.
pub(super) fn balance(plan: &Plan<'_>) -> Step {
    let brokers = plan.wanted(|roles| roles.broker);
    if plan.spec.auto_rebalance && !brokers.is_subset(&plan.state.balanced) {
        reassign(plan, Goal::Balance, "Rebalancing", "spreading partitions over the new brokers")?;
    }
    plan.save(|state| state.balanced = brokers)
}
