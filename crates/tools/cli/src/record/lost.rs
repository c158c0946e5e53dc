//! Finds the lost segment at which a consumer waits. Its fetches get only a retriable error.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_reports::StorageReport;
use client_core::{Admin, Cluster, Partitions};

const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Asks the leaders of these partitions of one topic. They serve no offset before the end of a loss.
pub(super) async fn why_lost(cluster: &Cluster, stalled: &Partitions<i64>) -> Option<String> {
    let (topic, _) = stalled.keys().next()?;
    // The read reports an outage by itself, and goes on waiting.
    let Ok(metadata) = cluster.metadata(Some(std::slice::from_ref(topic))).await else {
        return None;
    };
    // The position in each partition, by its leader and index.
    let mut positions: BTreeMap<(i32, i32), i64> = BTreeMap::new();
    let mut leaders: BTreeSet<i32> = BTreeSet::new();
    for partition in &metadata.topics.first()?.partitions {
        let leader = partition.leader_id;
        let index = partition.partition_index;
        if let Some(position) = stalled.get(&(topic.clone(), index))
            && leader >= 0
        {
            positions.insert((leader, index), *position);
            leaders.insert(leader);
        }
    }
    let leaders: Vec<i32> = leaders.into_iter().collect();
    let admin = Admin::new(cluster);
    let reports = admin.read_reports::<StorageReport>(&leaders, REPORT_TIMEOUT).await;
    let (reports, _) = reports.into_parts();
    let lost = reports.into_values().flat_map(|report| report.local_damage).find(|it| {
        topic.as_str() == it.topic
            && positions.get(&(it.broker, it.partition)).is_some_and(|at| *at < it.end_offset)
    })?;
    Some(format!(
        "cannot read {name}-{}: no running replica has offsets {} to {}\n  Start any replica that \
         is down, or give these records up with `ottla cluster verify {name} --give-up`.",
        lost.partition,
        lost.start_offset,
        lost.end_offset - 1,
        name = lost.topic
    ))
}
