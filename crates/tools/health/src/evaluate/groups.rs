//! The problems of consumer groups and queues.

use std::collections::BTreeMap;

use job_status::JobState;

use super::Findings;
use crate::observe::{Group, Observations};
use crate::teams::Labels;
use crate::words::{count, duration};
use crate::{Kind, Problem, Resource, State, Thresholds};

/// Begin the identities that depend on the groups' offsets and on the thresholds.
pub(super) const PREFIXES: [&str; 5] =
    ["lag/", "retention/", "skipped/", "expiry/", super::transactions::PREFIX];

/// The time between the two measurements of a running group. Consumers commit every 5 s by default.
const CONFIRMATION_MS: i64 = 10_000;

pub(super) fn tenant_of<'a>(group: &'a str, seen: &Observations) -> Option<&'a str> {
    let prefix = group.split_once('.')?.0;
    seen.tenants.iter().any(|it| it == prefix).then_some(prefix)
}

/// `None` for a group that may have any lag, and may lose records.
pub(super) fn allowed_lag_ms(name: &str, seen: &Observations, limits: &Thresholds) -> Option<i64> {
    let waits_on_purpose = name.ends_with(system_topics::AMQP_DELAYED)
        || name.starts_with(system_topics::ICEBERG_GROUP_PREFIX);
    let tenant = tenant_of(name, seen);
    let labels = Labels { kind: Kind::GroupLate, area: "lag", subject: name, owner: None, tenant };
    let limit_ms = limits.lag_ms(labels);
    (!waits_on_purpose && limit_ms != i64::MAX && !limits.excepts(name)).then_some(limit_ms)
}

pub(super) fn lag(findings: &mut Findings<'_>, seen: &Observations, limits: &Thresholds) {
    if seen.consumers.is_partial || findings.offline.contains_key(system_topics::CONSUMER_OFFSETS) {
        PREFIXES.into_iter().chain(["queue/"]).for_each(|it| findings.unknown_prefix(it));
    }
    let (mut of_jobs, now_ms) = (BTreeMap::new(), findings.now_ms);
    let measured_ms = seen.consumers.time_ms(now_ms);
    of_jobs.extend(seen.jobs.all.iter().filter_map(|it| Some((it.group()?, it.state))));
    for (name, group) in &seen.consumers.groups {
        let id = format!("lag/{name}");
        findings.list.checked.insert(id.clone());
        let Some(limit_ms) = allowed_lag_ms(name, seen, limits) else { continue };
        let tenant = tenant_of(name, seen);
        unread_deleted(findings, seen, name, group);
        skipped(findings, seen, name, group);
        expiry(findings, seen, name, group);
        hold_until_loss_is_raised(findings, name);
        let resource = if group.is_queue {
            Resource::Queue { name: name.clone() }
        } else {
            Resource::Group { name: name.clone() }
        };
        let root = group.topics.iter().find_map(|it| findings.offline.get(it).cloned());
        let root = root.or_else(|| findings.blocked.get(name).cloned());
        let is_late = group.lag.exceeds(limit_ms, measured_ms);
        if let Some(state) = of_jobs.get(name.as_str()) {
            // The job's own problems cover everything else.
            let is_unmeasured = is_late.is_none() && root.is_none() && !group.has_never_committed;
            if *state != JobState::Running || !is_unmeasured {
                continue;
            }
        }
        // AMQP consumers are not members.
        let is_running = group.has_members || system_topics::jobs::is_of_amqp(name);
        if !is_running && root.is_none() {
            defer_expiry_if_late(findings, name, is_late);
        }
        if is_late != Some(true) {
            if let Some(root) = root {
                findings.affect(&root, resource);
                findings.list.folded.insert(id);
            } else if is_late.is_none() {
                findings.list.unknown.insert(id);
                unknown_lag(findings, seen, group, resource, limit_ms);
            }
            continue;
        }
        if group.has_never_committed {
            let problem = Problem::new(Kind::GroupNotCommitting, name, resource, now_ms);
            let problem = Problem { tenant: tenant.map(str::to_owned), ..problem };
            findings.fold(root, problem.because("records have arrived since it joined".to_owned()));
            continue;
        }
        let oldest_ms = group.lag.since_ms.unwrap_or(now_ms);
        let late_ms = oldest_ms.saturating_add(limit_ms);
        let mut problem = Problem::new(Kind::GroupLate, name, resource, late_ms);
        problem.tenant = tenant.map(str::to_owned);
        let noun = if group.is_queue { "Queue" } else { "Consumer group" };
        problem.title =
            format!("{noun} {name} is more than {} behind", duration(limit_ms.unsigned_abs()));
        let state =
            if is_running { "its consumers are slow or stuck" } else { "it has no active members" };
        // It may be the group of a job that is not reported right now.
        if seen.jobs.is_partial {
            problem.due_ms = now_ms + crate::kinds::RECOVERY_MS;
        }
        let waited = duration(measured_ms.abs_diff(oldest_ms));
        let problem = problem.because(format!("{state}; a record has waited {waited}"));
        add_late(findings, root, problem, is_running);
    }
}

/// An observer that has just started does not know when a record arrived, and goes by its timestamp,
/// which can be days older. So a running group is pending until a later measurement finds it late too.
fn add_late(
    findings: &mut Findings<'_>,
    root: Option<String>,
    mut problem: Problem,
    is_running: bool,
) {
    let id = problem.id();
    let before = findings.before.get(&id).copied();
    if !is_running || before.is_some_and(Problem::is_raised) {
        findings.fold(root, problem);
        return;
    }
    let measured_ms = findings.seen.consumers.time_ms(findings.now_ms);
    let earlier_ms = before.filter(|it| it.kind == problem.kind).map_or(i64::MAX, |it| it.due_ms);
    let confirmed_ms = earlier_ms.min(measured_ms + CONFIRMATION_MS);
    problem.due_ms = problem.due_ms.max(confirmed_ms);
    findings.fold(root, problem);
    // Several evaluations can share one measurement.
    if let Some(found) = findings.found.get_mut(&id).filter(|_| measured_ms < confirmed_ms) {
        found.state = State::Pending;
    }
}

/// An abandoned group has alerted as late, so its retention stays a risk. An open alert stays open.
fn defer_expiry_if_late(findings: &mut Findings<'_>, name: &str, is_late: Option<bool>) {
    let id = format!("expiry/{name}");
    if !findings.found.contains_key(&id) {
        return;
    }
    let lag = findings.before.get(&format!("lag/{name}"));
    let was_late = lag.is_some_and(|it| it.kind == Kind::GroupLate);
    if is_late.unwrap_or(was_late) && !findings.alerting_expiries.contains(name) {
        findings.deferred.insert(id);
    }
}

/// A deletion ends a group's lag and its risk, but that is no all-clear while the loss is pending.
fn hold_until_loss_is_raised(findings: &mut Findings<'_>, name: &str) {
    if findings.found.get(&format!("retention/{name}")).is_some_and(|it| !it.is_raised()) {
        findings.list.unknown.extend([format!("lag/{name}"), format!("expiry/{name}")]);
    }
}

/// It has an identity of its own, so that a group that is already late alerts again.
fn unread_deleted(findings: &mut Findings<'_>, seen: &Observations, name: &str, group: &Group) {
    let resource = Resource::Group { name: name.to_owned() };
    let mut problem = Problem::new(Kind::UnreadRecordsDeleted, name, resource, findings.now_ms);
    problem.tenant = tenant_of(name, seen).map(str::to_owned);
    if group.deleted > 0 {
        let records = count(group.deleted, "record", "records");
        findings
            .add(problem.because(format!("up to {records} after its committed offsets are gone")));
    } else if group.is_deleted_unknown {
        findings.list.unknown.insert(problem.id());
    } else {
        findings.list.checked.insert(problem.id());
    }
}

/// The loss is stored with the group's offsets, so it lasts until a dismissal is newer.
fn skipped(findings: &mut Findings<'_>, seen: &Observations, name: &str, group: &Group) {
    let Some(skipped) = &group.skipped else { return };
    let resource = Resource::Group { name: name.to_owned() };
    let since_ms = skipped.time_ms.min(findings.now_ms);
    let mut problem = Problem::new(Kind::RecordsSkipped, name, resource, since_ms);
    // The dismissals are read together with the receivers.
    if seen.receivers.is_none() {
        findings.list.unknown.insert(problem.id());
        return;
    }
    if findings.dismissal(&problem).is_some_and(|it| it.time_ms >= skipped.time_ms) {
        findings.list.checked.insert(problem.id());
        return;
    }
    problem.tenant = tenant_of(name, seen).map(str::to_owned);
    problem.affects.extend(skipped.topics.iter().map(|it| Resource::topic(it)));
    let placeholder = "ottla risk dismiss skipped/GROUP";
    problem.advice = problem.advice.replace(placeholder, &problem.dismiss_command());
    let records = count(skipped.count, "record", "records");
    let cause = format!("about {records} were deleted before its consumers fetched them");
    findings.add(problem.because(cause));
}

fn expiry(findings: &mut Findings<'_>, seen: &Observations, name: &str, group: &Group) {
    let is_unknown = group.is_expiry_unknown || group.lag.is_unknown;
    // What has happened is no risk any more.
    let Some(expiry) = group.expiry.as_ref().filter(|_| group.deleted == 0) else {
        let id = format!("expiry/{name}");
        if is_unknown && group.deleted == 0 && findings.before.contains_key(&id) {
            findings.list.unknown.insert(id);
        }
        return;
    };
    let resource = Resource::Group { name: name.to_owned() };
    let mut problem = Problem::new(Kind::RetentionNear, name, resource, findings.now_ms);
    problem.tenant = tenant_of(name, seen).map(str::to_owned);
    problem.deadline_ms = Some(expiry.deadline_ms);
    problem.affects.insert(Resource::topic(&expiry.topic));
    let when = match expiry.deadline_ms.saturating_sub(findings.now_ms) {
        ..=0 => "at any time".to_owned(),
        left_ms => format!("in {}", duration(left_ms.unsigned_abs())),
    };
    let cause = format!("{} can delete its oldest unread record {when}", expiry.setting);
    findings.add(problem.because(cause));
}

/// Lag that stays unknown for longer than its threshold may hide a late group.
fn unknown_lag(
    findings: &mut Findings<'_>,
    seen: &Observations,
    group: &Group,
    resource: Resource,
    limit_ms: i64,
) {
    let (kind, cause) = if group.has_never_committed {
        (Kind::GroupNotCommitting, "it has fetched records from before it joined")
    } else {
        (Kind::LagUnknown, "its offsets or the age of its next record cannot be read")
    };
    let name = resource.name().unwrap_or_default();
    let mut problem = Problem::new(kind, &name, resource, findings.now_ms);
    problem.due_ms = problem.due_ms.max(findings.now_ms.saturating_add(limit_ms));
    problem.tenant = tenant_of(&name, seen).map(str::to_owned);
    let before = findings.before.get(&problem.id());
    let has_other_alert = before.is_some_and(|it| it.is_raised() && it.kind != kind);
    // A broker that does not respond is one problem, not one for each group.
    if !has_other_alert && !seen.consumers.is_partial {
        findings.add(problem.because(cause.to_owned()));
    }
}

pub(super) fn dead_letters(findings: &mut Findings<'_>, seen: &Observations) {
    for (name, dead_letters) in &seen.consumers.dead_letters {
        let resource = Resource::Queue { name: name.clone() };
        let mut problem = Problem::new(Kind::DeadLetters, name, resource, findings.now_ms);
        problem.tenant = tenant_of(name, seen).map(str::to_owned);
        let group = seen.consumers.groups.get(name);
        let total = match group.map(|it| (it.parked, it.is_parked_unknown)) {
            Some((parked @ 1.., _)) => Some(parked.saturating_add(dead_letters.unwrap_or(0))),
            Some((_, true)) => dead_letters.filter(|count| *count > 0),
            _ => *dead_letters,
        };
        match total {
            None => _ = findings.list.unknown.insert(problem.id()),
            Some(0) => _ = findings.list.checked.insert(problem.id()),
            Some(number) => {
                let push = Some(format!("push/{name}"))
                    .filter(|it| findings.found.get(it).is_some_and(Problem::is_error));
                let cause =
                    format!("{} not processed", count(number, "record was", "records were"));
                findings.fold(push, problem.because(cause));
            }
        }
    }
}
