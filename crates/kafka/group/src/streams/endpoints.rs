//! Endpoints for interactive queries.

use std::collections::BTreeSet;

use wire::Str;

use super::configure::ConfiguredTopology;
use super::member::MemberMetadata;
use super::reconcile::CurrentAssignment;
use super::request::{EndpointPartitions, TaskList};
use super::tasks::Tasks;
use crate::cluster::Cluster;

/// The partitions that a member can serve interactive queries for. `None` if it has no endpoint.
pub(super) fn endpoint_partitions(
    metadata: &MemberMetadata,
    current: &CurrentAssignment,
    configured: &ConfiguredTopology,
    cluster: &dyn Cluster,
) -> Option<EndpointPartitions> {
    let assigned = &current.assigned;
    let mut standby = assigned.standby.clone();
    for (id, tasks) in &assigned.warmup {
        standby.entry(id.clone()).or_default().extend(tasks);
    }
    Some(EndpointPartitions {
        endpoint: metadata.user_endpoint.clone()?,
        active: partitions(&assigned.active_tasks(), configured, cluster),
        standby: partitions(&standby, configured, cluster),
    })
}

/// The partitions that tasks read. Topics that do not exist are omitted.
fn partitions(tasks: &Tasks, configured: &ConfiguredTopology, cluster: &dyn Cluster) -> TaskList {
    let mut list = TaskList::new();
    for (id, tasks) in tasks {
        let Some(part) = configured.subtopologies.get(id) else { continue };
        let repartition = part.repartition_source_topics.iter().map(|topic| &topic.name);
        let sources: BTreeSet<&Str> = part.source_topics.iter().chain(repartition).collect();
        for topic in sources {
            // Some tasks have no partition of a smaller topic.
            let count = cluster.topic(topic).map_or(0, |topic| topic.partitions);
            let partitions: Vec<i32> = tasks.range(..count).copied().collect();
            if !partitions.is_empty() {
                list.push((topic.clone(), partitions));
            }
        }
    }
    list
}
