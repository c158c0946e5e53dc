//! What a power loss has left: partitions that wait for their replicas, and logs that have lost their ends.

use std::collections::BTreeMap;

use sorting::SharedSort as _;

use super::Findings;
use crate::condition::LostEnd;
use crate::observe::Observations;
use crate::words::count;
use crate::{Kind, Problem, Resource};

/// The partitions that a cause names.
const PARTITIONS_MAX: usize = 10;

pub(super) fn check(findings: &mut Findings<'_>, seen: &Observations) {
    let all = &seen.conditions;
    let now_ms = findings.now_ms;
    let waiting =
        Problem::new(Kind::PartitionsAwaitReplicas, "replicas", Resource::Partitions, now_ms);
    if !all.errors.is_empty() {
        findings.list.unknown.insert(waiting.id());
    }
    // A silent broker may know of a loss. The dismissals are read together with the receivers.
    if !all.errors.is_empty() || seen.receivers.is_none() {
        findings.unknown_prefix("lost/");
    }
    let mut lost: BTreeMap<&str, Vec<LostEnd>> = BTreeMap::new();
    for condition in all.known.values() {
        for topic in &condition.topics_awaiting_replicas {
            let id = findings.add(waiting.clone());
            findings.affect(&id, Resource::topic(topic));
        }
        for (topic, ends) in &condition.lost_ends {
            lost.entry(topic).or_default().extend(ends);
        }
    }
    for (topic, ends) in lost.into_iter().filter(|_| seen.receivers.is_some()) {
        add_loss(findings, topic, ends);
    }
}

/// A loss lasts until a dismissal is newer.
fn add_loss(findings: &mut Findings<'_>, topic: &str, mut ends: Vec<LostEnd>) {
    let found_ms = ends.iter().map(|end| end.found_ms).max().unwrap_or_default();
    let since_ms = found_ms.min(findings.now_ms);
    let mut problem = Problem::new(Kind::RecordsLost, topic, Resource::topic(topic), since_ms);
    if findings.dismissal(&problem).is_some_and(|it| it.time_ms >= found_ms) {
        findings.list.checked.insert(problem.id());
        return;
    }
    let placeholder = "ottla risk dismiss lost/TOPIC";
    problem.advice = problem.advice.replace(placeholder, &problem.dismiss_command());
    ends.shared_sort_by_key(|end| end.partition);
    let describe = |LostEnd { partition, first_offset, count: lost, .. }: &LostEnd| {
        let records = count(*lost, "record", "records");
        format!("partition {partition} lacks at least {records} from offset {first_offset}")
    };
    let mut parts = Vec::from_iter(ends.iter().take(PARTITIONS_MAX).map(describe));
    if ends.len() > PARTITIONS_MAX {
        parts.push(format!("and {} more", ends.len() - PARTITIONS_MAX));
    }
    findings.add(problem.because(parts.join("; ")));
}
