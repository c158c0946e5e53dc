//! Restarts nodes one at a time, each when the cluster says that it can do without it.

use super::calls::{CheckRestart, Description};
use super::plan::{Node, Plan};
use super::{budget, node, node_pod, poll};
use crate::json::{items, text};
use crate::{Object, Step, Stop, all, timestamp};

const REASON: &str = "RollingUpdate";
const MANUAL: &str = "strimzi.io/manual-rolling-update";
pub(super) const DELETE_WITH_CLAIMS: &str = "strimzi.io/delete-pod-and-pvc";
/// A running pod that has not been ready for this long is not waited for any longer.
const STUCK_MS: i64 = 60_000;

struct Restart<'a> {
    node: Node<'a>,
    pod: &'a Object,
    why: &'static str,
    /// The claims that the node will not find again.
    lost_claims: Vec<&'a Object>,
}

/// Returns the restarts that are due.
fn restarts<'a>(plan: &'a Plan<'a>) -> Vec<Restart<'a>> {
    let restart = |node: Node<'a>| {
        let pod = node.pod.filter(|pod| !pod.is_deleting() && !node.is_retired())?;
        let claims = node.claims(plan).into_iter().filter_map(|(_, claim)| claim);
        let is_wiped = pod.is_annotated(DELETE_WITH_CLAIMS);
        let lost_claims: Vec<&Object> =
            claims.filter(|claim| is_wiped || claim.is_deleting()).collect();
        let why = if is_wiped || !lost_claims.is_empty() {
            "its volume is to be replaced"
        } else if pod.is_annotated(MANUAL) {
            "a restart was requested"
        } else if !node::is_current(pod, &node_pod::render(plan, &node).ok()?) {
            "its configuration has changed"
        } else {
            return None;
        };
        Some(Restart { node, pod, why, lost_claims })
    };
    plan.nodes().into_iter().filter_map(restart).collect()
}

impl Restart<'_> {
    fn begin(&self, plan: &Plan<'_>) -> Step {
        plan.pass.event("Restarting", format!("restarting pod {}: {}", self.node.name, self.why));
        all(self.lost_claims.iter().map(|claim| plan.pass.delete(claim)))?;
        plan.pass.delete(self.pod)?;
        Err(Stop::not_ready(REASON, format!("pod {} is restarting", self.node.name)))
    }

    /// Tells whether the pod cannot be expected to become ready as it is.
    fn is_stuck(&self, plan: &Plan<'_>) -> bool {
        if !node::is_running(self.pod) {
            return true;
        }
        // A running node may hold the last copy of something, and come back with the quorum.
        let loses_data = self.node.is_ephemeral() && self.node.cluster_id(plan).is_some()
            || !self.lost_claims.is_empty();
        if self.pod.is_ready() || loses_data && !self.pod.is_annotated(DELETE_WITH_CLAIMS) {
            return false;
        }
        let mut conditions = items(&self.pod.status()["conditions"]).iter();
        let ready = conditions.find(|condition| condition["type"] == "Ready");
        let since = ready.map_or_else(|| self.pod.created(), |it| text(&it["lastTransitionTime"]));
        plan.pass.wake_at(plan.pass.now_ms + STUCK_MS / 4);
        *since < *timestamp(plan.pass.now_ms - STUCK_MS)
    }
}

/// Replaces a pod that serves nobody and is outdated, which may be the cause.
pub(super) fn replace_stuck(plan: &Plan<'_>) -> Step {
    let stuck = restarts(plan).into_iter().find(|restart| restart.is_stuck(plan));
    stuck.map_or(Ok(()), |restart| restart.begin(plan))
}

/// Restarts the next of the chosen nodes; the active controller is the last. All must be ready.
pub(super) fn next(
    plan: &Plan<'_>,
    cluster: &Description,
    is_chosen: fn(&Node<'_>) -> bool,
) -> Step {
    let due = restarts(plan).into_iter().filter(|restart| is_chosen(&restart.node));
    let Some(restart) = due.min_by_key(|restart| restart.node.id == cluster.leader) else {
        return Ok(());
    };
    let node = &restart.node;
    let verdict = plan.pass.call(&CheckRestart { cluster: plan.cluster.clone(), node: node.id })?;
    let is_wiped = !restart.lost_claims.is_empty();
    let only_replica = verdict.only_replica.filter(|_| is_wiped);
    let only_replica =
        only_replica.map(|partition| format!("its volume has the only replica of {partition}"));
    // An empty voter has no vote, so the others must be a majority without it.
    let is_disposable = cluster.voters.len() == 1
        && plan.nodes().iter().all(|it| it.pool.volumes.iter().all(|volume| !volume.is_persistent));
    let loses_quorum = node.running().controller
        && (is_wiped || node.is_ephemeral())
        && cluster.voters.len() < 3
        && !is_disposable;
    let quorum = loses_quorum
        .then(|| "with fewer than three controllers, the quorum needs its volume".to_owned());
    match (verdict.obstacle, only_replica.or(quorum)) {
        (None, None) => budget::close(plan).and_then(|()| restart.begin(plan)),
        (Some(why), _) => Err(poll(
            plan.pass,
            1_000,
            REASON,
            format!("pod {} waits for its restart: {why}", node.name),
        )),
        (_, Some(why)) => Err(poll(
            plan.pass,
            30_000,
            "RestartBlocked",
            format!("pod {} is not restarted: {why}", node.name),
        )),
    }
}
