//! Keeps a scale-down from reducing replication factors, unless the Kafka's annotations allow it.

use super::calls::Describe;
use super::plan::Plan;
use super::state::State;
use super::{names, poll};
use crate::{Step, Stop, topic};

/// The annotation with the replication factor that topics may be reduced to.
const REDUCE_TO: &str = "ottla.io/reduce-replicas-to";
/// The annotation that removes brokers without moving their replicas first.
pub(super) const SKIP_DRAIN: &str = "strimzi.io/skip-broker-scaledown-check";
const REASON: &str = "ScaleDownBlocked";

pub(super) fn reduce_to(plan: &Plan<'_>) -> Option<usize> {
    plan.pass.object.annotation(REDUCE_TO)?.trim().parse().ok()
}

/// Removes the annotation once the scale-down is over, so that it allows no later one.
pub(super) fn consume(plan: &Plan<'_>) -> Step {
    let brokers = plan.wanted(|roles| roles.broker).len();
    if reduce_to(plan).is_some_and(|least| brokers <= least) {
        return plan.pass.remove_annotation(plan.pass.object, REDUCE_TO);
    }
    Ok(())
}

pub(super) fn ask(plan: &Plan<'_>, problem: &str, factor: usize) -> Stop {
    let message = format!(
        "{problem}; keep more brokers, or annotate the Kafka with {REDUCE_TO}={factor} to reduce \
         replication factors"
    );
    poll(plan.pass, 10_000, REASON, message)
}

/// Returns the topics whose KafkaTopic states their replication factor.
pub(super) fn stated_factors(plan: &Plan<'_>) -> Vec<(String, u64)> {
    let topics = plan.pass.members(topic::KIND, &plan.cluster.name).into_iter();
    let managed = topics.filter(|it| topic::is_managed(it) && !it.is_deleting());
    managed
        .filter_map(|it| Some((topic::topic_name(it).to_owned(), it.spec()["replicas"].as_u64()?)))
        .collect()
}

/// Rejects a plan before it is saved, since its first steps would lower `min.insync.replicas`.
pub(super) fn check(plan: &Plan<'_>, saved: &State) -> Step {
    let (pass, brokers) = (plan.pass, |plan: &Plan<'_>| plan.wanted(|roles| roles.broker).len());
    let left = brokers(plan);
    if plan.state == *saved
        || pass.object.status()["clusterId"].is_null()
        || pass.object.is_annotated(SKIP_DRAIN)
        || !Plan::of_state(pass, &plan.cluster, saved.clone()).is_ok_and(|old| brokers(&old) > left)
    {
        return Ok(());
    }
    let stated = stated_factors(plan).into_iter().filter(|(_, factor)| *factor > left as u64);
    let topics: Vec<String> = stated.map(|(topic, _)| topic).collect();
    if !topics.is_empty() {
        let message = format!(
            "the KafkaTopics of {} need more brokers than {left}; keep more brokers, or lower their \
             spec.replicas",
            names::listed(&topics)
        );
        return Err(Stop::not_ready(REASON, message));
    }
    if reduce_to(plan).is_some_and(|least| least <= left) {
        return Ok(());
    }
    let described = pass.try_call(&Describe { cluster: plan.cluster.clone() })?;
    let problem = match described.map(|cluster| cluster.widest_topic) {
        Ok(Some((factor, topic))) if factor > left => {
            format!("topic {topic} has {factor} replicas")
        }
        Ok(_) => return Ok(()),
        Err(failure) => format!("cannot read the replication factors: {}", failure.message),
    };
    Err(ask(plan, &problem, left))
}
