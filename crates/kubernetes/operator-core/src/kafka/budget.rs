//! The disruption budget, which allows an eviction only while `restart-safe` allows a restart.
//!
//! A pod is ready before its replicas are in sync, so counting ready pods is not enough. The budget
//! is closed before a pod is created or restarted, and opened only after the cluster has been asked.
//! So there is no moment at which a new pod's readiness allows the next eviction.

use serde_json::json;

use super::calls::CheckEvictions;
use super::names::POD_NAME;
use super::plan::{Node, Plan};
use crate::kinds::DISRUPTION_BUDGET;
use crate::{Failure, Object, Step, Stop, json};

/// The annotation of a Kafka whose budget only counts ready pods.
const ALLOW_UNSAFE: &str = "ottla.io/allow-unsafe-evictions";
/// The annotation of a closed budget that tells where to find the reason.
const CLOSED: &str = "ottla.io/closed";
/// A replica can fall behind while its pod stays ready, which no watch reports.
const OPEN_POLL_MS: i64 = 30_000;
const CLOSED_POLL_MS: i64 = 2_000;

enum Budget<'a> {
    /// This many pods may be unavailable.
    Open(usize),
    /// No ready pod may be evicted, except this one.
    Closed(Option<&'a str>),
}

/// Returns the nodes whose pods the budget selects.
fn members<'a>(plan: &'a Plan<'a>) -> Vec<Node<'a>> {
    let mut nodes = plan.nodes();
    nodes.retain(|node| !node.is_retired() || node.pod.is_some());
    nodes
}

fn follows_cluster(plan: &Plan<'_>) -> bool {
    members(plan).len() > 1
        && plan.spec.templates.max_unavailable > 0
        && !plan.pass.object.is_annotated(ALLOW_UNSAFE)
}

fn awaits_verdict(plan: &Plan<'_>) -> bool {
    follows_cluster(plan) && members(plan).iter().all(Node::is_ready)
}

/// Closes the budget if a pod is missing or not ready. This must precede the creation of pods.
pub(super) fn guard(plan: &Plan<'_>) -> Step {
    if awaits_verdict(plan) { Ok(()) } else { close(plan) }
}

pub(super) fn close(plan: &Plan<'_>) -> Step {
    let counting = Budget::Open(plan.spec.templates.max_unavailable);
    apply(plan, &if follows_cluster(plan) { Budget::Closed(None) } else { counting })
}

/// Opens the budget if any one node may stop. This must be the last step of a pass.
pub(super) fn review(plan: &Plan<'_>) -> Step {
    if !awaits_verdict(plan) {
        return Ok(());
    }
    let (pass, nodes) = (plan.pass, members(plan));
    if plan.spec.templates.max_unavailable > 1 {
        let message = format!(
            "podDisruptionBudget.maxUnavailable counts as 1 without the annotation {ALLOW_UNSAFE}"
        );
        pass.warn("IgnoredField", message);
    }
    let versions = nodes.iter().filter_map(|node| node.pod).map(Object::resource_version);
    let call = CheckEvictions {
        cluster: plan.cluster.clone(),
        nodes: nodes.iter().map(|node| node.id).collect(),
        pods: json::hash(&versions.collect()),
    };
    let (obstacle, lagging) = match pass.try_call(&call)? {
        Ok(verdict) => (verdict.obstacle, verdict.lagging),
        Err(failure) => (Some(format!("the cluster does not answer: {}", failure.message)), None),
    };
    let Some(obstacle) = obstacle else {
        pass.wake_at(pass.now_ms + OPEN_POLL_MS);
        return apply(plan, &Budget::Open(1));
    };
    // Its host may be the reason why it lags, so that host must remain drainable.
    let exempt = nodes.iter().find(|node| Some(node.id) == lagging).map(|node| node.name.as_str());
    let who =
        exempt.map_or_else(|| "no pod".to_owned(), |pod| format!("only pod {pod}, which lags,"));
    let message = format!(
        "{who} may be evicted: {obstacle}; the annotation {ALLOW_UNSAFE}=true overrides this"
    );
    pass.warn("EvictionsBlocked", message);
    pass.wake_at(pass.now_ms + CLOSED_POLL_MS);
    apply(plan, &Budget::Closed(exempt))
}

fn apply(plan: &Plan<'_>, budget: &Budget<'_>) -> Step {
    let (cluster, name) = (&plan.cluster, plan.cluster.component());
    let mut object = cluster.object(&name);
    plan.spec.templates.budget.add_to(&mut object);
    let (spare, exempt) = match *budget {
        Budget::Open(count) => (count, None),
        Budget::Closed(exempt) => {
            object["metadata"]["annotations"][CLOSED] = format!(
                "until all pods are ready and in sync; see the conditions of Kafka {}, or \
                 annotate it with {ALLOW_UNSAFE}=true",
                cluster.name
            )
            .into();
            (usize::from(exempt.is_some()), exempt)
        }
    };
    let others = exempt.map(|pod| [json!({"key": POD_NAME, "operator": "NotIn", "values": [pod]})]);
    let spec = json!({
        // Pods without a workload controller need an absolute number.
        "minAvailable": members(plan).len().saturating_sub(spare),
        "selector": {"matchLabels": cluster.selector(), "matchExpressions": others},
        "unhealthyPodEvictionPolicy": follows_cluster(plan).then_some("AlwaysAllow"),
    });
    object["spec"] = spec.clone();
    plan.pass.apply(DISRUPTION_BUDGET, object)?;
    // A pass does not repeat a write, so closing the budget for a second time needs a new pass.
    let actual = plan.pass.get(DISRUPTION_BUDGET, &name);
    if actual.is_some_and(|actual| actual.spec()["minAvailable"] != spec["minAvailable"]) {
        return Err(Stop::failed(Failure::OUTDATED, "the disruption budget has changed meanwhile"));
    }
    Ok(())
}
