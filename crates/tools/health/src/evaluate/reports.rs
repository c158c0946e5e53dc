//! The problems in the reports of Ottla's brokers: health, coordinators, balancer, tiering.

use broker_reports::LocalDamage;

use super::Findings;
use crate::observe::Observations;
use crate::words::{count, duration};
use crate::{Kind, Problem, Resource};

fn new(kind: Kind, subject: &str, topic: Option<&String>, now_ms: i64) -> Problem {
    Problem::new(kind, subject, Resource::Report { topic: topic.cloned() }, now_ms)
}

pub(super) fn health(findings: &mut Findings<'_>, seen: &Observations) {
    if seen.reports.is_partial {
        for prefix in [
            "broker/health/",
            "broker/classes/",
            "damage/",
            "leader/coordinators",
            "replica/balancer/",
            "storage/",
        ] {
            findings.unknown_prefix(prefix);
        }
    }
    let health = &seen.reports.health;
    for (kind, reasons) in
        [(Kind::BrokerDegraded, &health.degraded), (Kind::BrokerDemoted, &health.demoted)]
    {
        for (id, reason) in reasons {
            let mut problem = new(kind, &id.to_string(), None, findings.now_ms).below("health");
            problem.title = format!("{}: {reason}", problem.title);
            let problem = findings.on_broker(problem, *id);
            let root = findings.fold(findings.brokers.get(id).cloned(), problem);
            if kind.alerts() {
                findings.brokers.entry(*id).or_insert(root);
            }
        }
    }
}

pub(super) fn settings(findings: &mut Findings<'_>, seen: &Observations) {
    let (storage, now_ms) = (&seen.reports.storage, findings.now_ms);
    for (broker, reasons) in &storage.unenforced {
        let problem = new(Kind::ClassNotEnforced, &broker.to_string(), None, now_ms);
        findings.add(problem.below("classes").because(reasons.join(" ")));
    }
    if let Some(broker) = storage.ignores_zookeeper {
        findings
            .add(new(Kind::ZooKeeperIgnored, &broker.to_string(), None, now_ms).below("zookeeper"));
    }
}

pub(super) fn coordinators(findings: &mut Findings<'_>, seen: &Observations) {
    for it in &seen.reports.storage.failed_shards {
        let partitions = count(it.partitions, "partition", "partitions");
        let cause = format!("broker {} has not loaded {partitions} of {}", it.broker, it.topic);
        let problem = new(Kind::CoordinatorsFailed, "coordinators", None, findings.now_ms);
        // A warning must not hide an outage.
        let root = findings.brokers.get(&it.broker).cloned();
        let root = root.filter(|id| findings.found.get(id).is_some_and(Problem::is_error));
        let root = findings.fold(root, problem.because(cause));
        findings.affect(&root, Resource::topic(&it.topic));
        // As with an offline partition, a group that is not listed may exist.
        findings.offline.entry(it.topic.clone()).or_insert(root);
    }
}

pub(super) fn balancer(findings: &mut Findings<'_>, seen: &Observations) {
    for it in seen.reports.balancer.iter().flat_map(|status| &status.problems) {
        let problem = new(Kind::BalancerStuck, &it.kind, it.topic.as_ref(), findings.now_ms);
        let (title, advice) = (it.title.clone(), it.advice.clone());
        let root = seen.absent.iter().find_map(|id| findings.brokers.get(id).cloned());
        findings.fold(root, Problem { title, advice, ..problem.below("balancer") });
    }
}

pub(super) fn storage(findings: &mut Findings<'_>, seen: &Observations) {
    let (storage, now_ms) = (&seen.reports.storage, findings.now_ms);
    // Only a partition's leader reports on it.
    if !findings.offline.is_empty() {
        findings.list.unknown.extend(["storage/uploads", "storage/damage"].map(str::to_owned));
    }
    let refused = storage.refusal.clone().map(|cause| {
        findings.add(new(Kind::TieredStoreRefused, "owner", None, now_ms).because(cause))
    });
    let behind = || storage.remote.iter().filter(|it| crate::storage::is_behind(it.1));
    if let Some(lag_ms) = behind().map(|it| it.1.lag_ms).max() {
        let cause = format!("a closed segment has waited {}", duration(lag_ms));
        let root = findings
            .fold(refused, new(Kind::UploadsBehind, "uploads", None, now_ms).because(cause));
        behind().for_each(|it| findings.affect(&root, Resource::topic(it.0)));
    }
    for damage in &storage.damage {
        let problem = new(Kind::RemoteRecordsDamaged, "damage", Some(&damage.topic), now_ms);
        let root = findings.add(problem.because(damage.to_string()));
        findings.affect(&root, Resource::topic(&damage.topic));
    }
    for (topic, ranges) in &storage.local_damage {
        add_damage(findings, topic, ranges);
    }
    for ((broker, topic), path) in &storage.strays {
        let problem = new(Kind::StrayRecords, &broker.to_string(), Some(topic), now_ms);
        let cause = format!("a replica was replaced, and its leader has not confirmed {path}");
        let root = findings.add(problem.below("stray").because(cause));
        findings.affect(&root, Resource::topic(topic));
    }
    if let Some(cause) = storage.replaced.clone() {
        let problem = Problem::new(Kind::ClusterReplaced, "replaced", Resource::Cluster, now_ms);
        findings.add(problem.because(cause));
    } else if storage.is_held {
        findings.add(Problem::new(Kind::JobsHeld, "hold", Resource::Cluster, now_ms));
    }
}

fn add_damage(findings: &mut Findings<'_>, topic: &str, ranges: &[LocalDamage]) {
    const NAMED_MAX: usize = 3;
    let describe = |it: &LocalDamage| {
        let LocalDamage { broker, partition, start_offset, reason, .. } = it;
        let last = it.end_offset - 1;
        format!(
            "partition {partition} on broker {broker}, offsets {start_offset} to {last}: {reason}"
        )
    };
    let mut parts = Vec::from_iter(ranges.iter().take(NAMED_MAX).map(describe));
    if ranges.len() > NAMED_MAX {
        parts.push(format!("and {} more", ranges.len() - NAMED_MAX));
    }
    let mut problem =
        Problem::new(Kind::RecordsDamaged, topic, Resource::topic(topic), findings.now_ms);
    problem.advice = problem.advice.replace("TOPIC", topic);
    findings.add(problem.because(parts.join("; ")));
}
