//! The problems and risks in what each broker reports about itself.
//!
//! Their identities are `node/BROKER/WHAT`, so all of them are unknown while a broker is silent.

use std::collections::BTreeSet;

use backup::format_time;
use cluster_settings::NoteKind;

use super::Findings;
use crate::condition::{Certificate, Condition, Usage};
use crate::kinds::{CERTIFICATE_NOTICE_MS, DISK_NOTICE_MS, RECOVERY_MS};
use crate::observe::Observations;
use crate::words::{bytes, count, grouped};
use crate::{Kind, Problem, Resource, State};

/// How the error of a handshake with an expired certificate reads.
const EXPIRED: &str = "the certificate expired on";
const CA_ADVICE: &str = "Add a new CA to the truststores of all nodes and clients, and then replace \
    the nodes' keystores with certificates that it has signed.";
/// A disk problem explains what these log.
const WRITING_MODULES: [&str; 4] = ["broker::history", "log::", "quorum_node::", "replication::"];
const HOUR_MS: u64 = 3_600_000;

pub(super) fn check(findings: &mut Findings<'_>, seen: &Observations) {
    let all = &seen.conditions;
    // A broker has no report while its services start.
    let starting = all.lacking.iter().filter(|_| seen.jobs.is_partial);
    for id in seen.absent.iter().chain(all.errors.keys()).chain(starting) {
        findings.unknown_prefix(&format!("node/{id}/"));
    }
    for (id, condition) in &all.known {
        faults(findings, *id, condition);
        settings(findings, *id, condition);
        limits(findings, *id, condition);
        disks(findings, *id, condition);
        certificate(findings, *id, condition);
    }
    for (id, error) in &all.errors {
        unreachable_certificate(findings, *id, error);
    }
    ca(findings, seen);
    partitions(findings, seen);
    super::power_loss::check(findings, seen);
}

fn new(findings: &Findings<'_>, kind: Kind, broker: i32, what: &str) -> Problem {
    let resource = Resource::Report { topic: None };
    let problem = Problem::new(kind, &broker.to_string(), resource, findings.now_ms);
    findings.on_broker(Problem { subject: format!("{broker}/{what}"), ..problem }, broker)
}

fn faults(findings: &mut Findings<'_>, broker: i32, condition: &Condition) {
    for (kind, what, number, one, many) in [
        (Kind::CorruptBatches, "corruption", condition.corrupt_batches, "batch", "batches"),
        (Kind::RequestsPanic, "panics", condition.panics, "request", "requests"),
        (
            Kind::MemoryGuardStopsWork,
            "memory",
            condition.memory_stops,
            "query, job or request",
            "queries, jobs or requests",
        ),
        (
            Kind::IncompleteReplicas,
            "segments",
            condition.incomplete_replicas,
            "replica",
            "replicas",
        ),
    ] {
        if number > 0 {
            let cause = format!("this concerns {}", count(number, one, many));
            findings.add(new(findings, kind, broker, what).because(cause));
        }
    }
    for (topic, reason) in &condition.uncleanable {
        let problem = new(findings, Kind::LogsNotCompacted, broker, "compaction");
        // The reason can name the topic's files.
        let resource = Resource::Report { topic: Some(topic.clone()) };
        let id = findings.add(Problem { resource, ..problem }.because(reason.clone()));
        findings.affect(&id, Resource::topic(topic));
    }
    if let Some((number, reason)) = &condition.unchecked_accounts {
        let problem = new(findings, Kind::DirectoryAccountsUnchecked, broker, "directory");
        let cause = format!("{reason}; this concerns {}", count(*number, "account", "accounts"));
        findings.add(problem.because(cause));
    }
    if let Some(reason) = &condition.growth_failure {
        let problem = new(findings, Kind::TopicsCannotGrow, broker, "growth");
        findings.add(problem.because(reason.clone()));
    }
    if let Some((listener, error)) = condition.reload_errors.first_key_value() {
        let problem = new(findings, Kind::CertificateNotReloaded, broker, "keystore");
        findings.add(problem.because(format!("listener {listener}: {error}")));
    }
}

/// Runs after the checks that find outages, since those make brokers log their consequences.
pub(super) fn logged_faults(findings: &mut Findings<'_>, seen: &Observations) {
    let is_outage = |it: &Problem| {
        it.is_error() && it.area == "broker" || it.kind == Kind::PartitionsBelowMinIsr
    };
    let has_outage = !findings.offline.is_empty() || findings.found.values().any(is_outage);
    for (broker, condition) in &seen.conditions.known {
        let disks = format!("disk/{broker}:");
        let next = findings.found.range(disks.clone()..).next();
        let has_disk_problem = next.is_some_and(|(id, _)| id.starts_with(&disks));
        let is_disturbed = has_outage || findings.brokers.contains_key(broker);
        for fault in &condition.logged_faults {
            let what = format!("log:{}", fault.module);
            let mut problem = new(findings, Kind::FaultInLog, *broker, &what);
            let before = findings.before.get(&problem.id()).copied();
            problem.since_ms = fault.since_ms.min(findings.now_ms);
            problem.due_ms = before.map_or(findings.now_ms, |it| it.due_ms);
            let id = findings.add(problem.because(fault.text.clone()));
            let writes_files = WRITING_MODULES.iter().any(|it| fault.module.starts_with(it));
            let is_explained = is_disturbed || has_disk_problem && writes_files;
            let waits = is_explained && !before.is_some_and(Problem::is_raised);
            // A broker reports a fault for a window after its last line, so this must outlast that.
            if let Some(found) = findings.found.get_mut(&id).filter(|_| waits) {
                found.state = State::Pending;
                found.due_ms = findings.now_ms + Kind::FaultInLog.window_ms() + RECOVERY_MS;
            }
        }
    }
}

fn settings(findings: &mut Findings<'_>, broker: i32, condition: &Condition) {
    for (kind, what, note_kind) in [
        (Kind::BrokerLacksAccess, "access", NoteKind::Lacks),
        (Kind::BrokerNeedsRestart, "restart", NoteKind::NeedsRestart),
        (Kind::BrokerSettingsDiffer, "settings", NoteKind::Differs),
    ] {
        let notes = condition.settings.iter().filter(|note| note.kind == note_kind);
        let cause = Vec::from_iter(notes.map(|note| note.text.as_str())).join("; ");
        if !cause.is_empty() {
            findings.add(new(findings, kind, broker, what).because(cause));
        }
    }
}

fn limits(findings: &mut Findings<'_>, broker: i32, condition: &Condition) {
    let busy = Usage { used: condition.busy_percent, limit: 100 };
    for (kind, what, usage, unit) in [
        (Kind::TooManyProducerIds, "producers", condition.producer_ids, "producer IDs"),
        (Kind::FewFilesLeft, "files", condition.open_files, "file descriptors"),
        (Kind::DataThreadsBusy, "threads", busy, "seconds of each data thread"),
    ] {
        if usage.exceeds(kind.row().limit) {
            let cause =
                format!("it uses {} of {} {unit}", grouped(usage.used), grouped(usage.limit));
            findings.add(new(findings, kind, broker, what).because(cause));
        }
    }
}

fn disks(findings: &mut Findings<'_>, broker: i32, condition: &Condition) {
    // A replica that is being copied fills a disk quickly, but only until it has caught up.
    let is_copying = findings.seen.partitions.iter().any(|it| it.missing.contains(&broker));
    for (path, growth) in &condition.disks {
        let hours = growth.available_bytes as f64 / growth.bytes_per_hour.max(1) as f64;
        let left_ms = (hours * HOUR_MS as f64) as i64;
        if left_ms > DISK_NOTICE_MS {
            continue;
        }
        let mut problem = new(findings, Kind::DiskFillingUp, broker, &format!("disk:{path}"));
        problem.deadline_ms = Some(findings.now_ms + left_ms);
        let cause = format!(
            "{path} grows by {} an hour, and has {} left",
            bytes(growth.bytes_per_hour),
            bytes(growth.available_bytes)
        );
        let is_full = findings.found.contains_key(&format!("disk/{broker}:{path}"));
        let id = findings.add(problem.because(cause));
        if is_copying || is_full || !growth.is_established {
            findings.deferred.insert(id);
        }
    }
}

/// The listeners of a broker usually share one certificate, so only the first to expire is listed.
fn certificate(findings: &mut Findings<'_>, broker: i32, condition: &Condition) {
    let own = condition.certificates.iter().filter(|it| !it.is_ca);
    let Some(first) = own.min_by_key(|it| it.not_after_ms) else { return };
    if let Some(kind) = expiry_kind(first, findings.now_ms) {
        let problem = new(findings, kind, broker, "certificate");
        add_expiry(findings, problem, first);
    }
}

/// The brokers share their CA, so it is one entry.
fn ca(findings: &mut Findings<'_>, seen: &Observations) {
    let all = &seen.conditions;
    let cas = all.known.values().flat_map(|it| &it.certificates).filter(|it| it.is_ca);
    let Some(first) = cas.min_by_key(|it| it.not_after_ms) else {
        if !all.errors.is_empty() || seen.jobs.is_partial {
            findings.list.unknown.insert("node/ca".to_owned());
        }
        return;
    };
    if let Some(kind) = expiry_kind(first, findings.now_ms) {
        let mut problem =
            Problem::new(kind, "ca", Resource::Report { topic: None }, findings.now_ms);
        problem.title = problem.title.replace("broker ca", "the CA");
        CA_ADVICE.clone_into(&mut problem.advice);
        add_expiry(findings, problem, first);
    }
}

fn expiry_kind(certificate: &Certificate, now_ms: i64) -> Option<Kind> {
    match certificate.not_after_ms.saturating_sub(now_ms) {
        ..0 => Some(Kind::CertificateExpired),
        0..=CERTIFICATE_NOTICE_MS => Some(Kind::CertificateExpiring),
        _ => None,
    }
}

fn add_expiry(findings: &mut Findings<'_>, problem: Problem, certificate: &Certificate) {
    let Certificate { ref listener, ref subject, not_before_ms, not_after_ms, .. } = *certificate;
    let cause =
        format!("listener {listener}: {subject} is valid until {}", format_time(not_after_ms));
    let id = findings.add(Problem { deadline_ms: Some(not_after_ms), ..problem }.because(cause));
    // A short-lived certificate is always about to expire. SPIRE renews one when half of its lifetime
    // is left, and cert-manager at a third.
    let left_ms = not_after_ms.saturating_sub(findings.now_ms);
    if left_ms > not_after_ms.saturating_sub(not_before_ms).max(0) / 4 {
        findings.deferred.insert(id);
    }
}

/// A broker cannot report an expired certificate over a new connection, but the handshake does.
fn unreachable_certificate(findings: &mut Findings<'_>, broker: i32, error: &str) {
    if error.contains(EXPIRED) {
        let problem = new(findings, Kind::CertificateExpired, broker, "certificate");
        findings.add(problem.because(error.to_owned()));
    }
}

/// The brokers report the same elections, and a partition's leader changes, so each is one problem.
fn partitions(findings: &mut Findings<'_>, seen: &Observations) {
    let (all, now_ms) = (&seen.conditions, findings.now_ms);
    let unclean =
        Problem::new(Kind::UncleanLeaderElection, "unclean", Resource::Partitions, now_ms);
    let below = Problem::new(Kind::PartitionsBelowMinIsr, "min-isr", Resource::Partitions, now_ms);
    if !all.errors.is_empty() {
        findings.list.unknown.extend([unclean.id(), below.id()]);
    }
    let mut topics = BTreeSet::new();
    for condition in all.known.values() {
        for topic in &condition.unclean_topics {
            let id =
                findings.add(Problem { link: Resource::topic(topic).link(), ..unclean.clone() });
            findings.affect(&id, Resource::topic(topic));
        }
        topics.extend(&condition.topics_below_min_isr);
    }
    for partition in seen.partitions.iter().filter(|it| topics.contains(&it.topic)) {
        // A warning must not hide an outage.
        let mut roots = partition.missing.iter().filter_map(|id| findings.brokers.get(id));
        let root = roots.find(|id| findings.found.get(*id).is_some_and(Problem::is_error)).cloned();
        let id = findings.fold(root, below.clone());
        findings.affect(&id, Resource::topic(&partition.topic));
    }
}
