//! Decides whether a cluster may be formed. An empty volume is no evidence that there is none.

use super::names::POOL;
use super::plan::Plan;
use super::{claims, node};
use crate::kinds::CLAIM;
use crate::{Step, Stop, all};

/// Returns the id of the cluster, once it has formed. Until then the state has a founder.
pub(super) fn reconcile<'a>(plan: &'a Plan<'a>) -> Step<Option<&'a str>> {
    let (pass, nodes) = (plan.pass, plan.nodes());
    let marked = nodes.iter().find_map(|node| node.cluster_id(plan));
    let Some(cluster_id) = pass.object.status()["clusterId"].as_str().or(marked) else {
        let mut claims = plan.owned(CLAIM).into_iter().filter(|claim| !claim.is_deleting());
        if let Some((claim, id)) = claims.find_map(|it| Some((it, claims::cluster_id(it)?))) {
            let (name, pool) = (claim.name(), claim.label(POOL).unwrap_or_default());
            let message = format!(
                "claim {name} has data of cluster {id}; create its KafkaNodePool {pool} again, or \
                 delete the old claims to start an empty cluster"
            );
            return Err(Stop::not_ready("UnusedClaims", message));
        }
        return choose_founder(plan).map(|()| None);
    };
    let mut controllers = nodes.iter().filter(|node| node.member.roles.controller);
    if controllers.any(|node| node.cluster_id(plan).is_some()) {
        return plan.save(|state| state.founder = None).map(|()| Some(cluster_id));
    }
    if nodes.iter().any(|node| node.pool.volumes.iter().any(|volume| volume.is_persistent)) {
        return Err(Stop::not_ready(
            "MetadataLost",
            format!(
                "no controller has a volume of cluster {cluster_id}; restore their claims, or \
                 delete the Kafka and its remaining claims to start an empty cluster"
            ),
        ));
    }
    // Nothing was meant to outlive the pods, so a new cluster takes the place of the lost one.
    pass.event(
        "ClusterLost",
        format!("ephemeral cluster {cluster_id} has lost all controllers; forming a new one"),
    );
    all(nodes.iter().filter_map(|node| node.pod).map(|pod| pass.delete(pod)))?;
    if nodes.iter().any(|node| node.pod.is_some()) {
        return Err(Stop::not_ready("Creating", "the pods of the lost cluster are stopping"));
    }
    plan.save(|state| state.dynamic.clear())?;
    pass.patch_status(pass.object, &serde_json::json!({"clusterId": null}))?;
    choose_founder(plan).map(|()| None)
}

/// Explains a cluster that is down because too few controllers still have their volumes.
pub(super) fn check_majority(plan: &Plan<'_>, cluster_id: Option<&str>) -> Step {
    let mut controllers = plan.nodes();
    controllers.retain(|node| node.member.roles.controller);
    let intact = controllers.iter().filter(|node| node.cluster_id(plan).is_some()).count();
    let is_up = controllers.iter().all(|node| node.pod.is_some_and(node::is_running));
    if cluster_id.is_none() || !is_up || intact > controllers.len() / 2 {
        return Ok(());
    }
    let message = format!(
        "no broker is ready, and only {intact} of {} controllers have a volume with the cluster's \
         metadata; an empty volume has no vote",
        controllers.len()
    );
    Err(Stop::not_ready("NoQuorum", message))
}

fn choose_founder(plan: &Plan<'_>) -> Step {
    let nodes = plan.nodes();
    // A founder that is ready may have formed the cluster, so it stays even if it is to leave.
    let founder = nodes.iter().find(|node| plan.state.founder == Some(node.id));
    let founder = founder.filter(|node| node.wanted.controller || node.is_ready());
    let founder = founder.or_else(|| nodes.iter().find(|node| node.wanted.controller));
    plan.save(|state| {
        state.founder = founder.map(|node| node.id);
        for node in nodes.iter().filter(|node| state.founder != Some(node.id)) {
            state.nodes.entry(node.id).or_default().roles = node.wanted;
        }
        // Topics that are created from now on have the right replicas from the start.
        state.factors = plan.factors.clone();
        state.balanced = plan.wanted(|roles| roles.broker);
    })
}
