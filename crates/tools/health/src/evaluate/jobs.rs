//! The problems of jobs. A job that is stale only because its input is has no problem of its own.

use job_status::{Cause, Fault, Health, JobState, JobStatus, assess};

use super::Findings;
use crate::kinds::MIRROR_LAG_MAX_MS;
use crate::observe::Observations;
use crate::teams::Labels;
use crate::words::{bytes, duration};
use crate::{Kind, Problem, Resource, Thresholds};

const CAUSE_CHARS_MAX: usize = 400;
/// A source reads old changes for a moment after a restart, or after a long transaction.
const SOURCE_DELAY_MS: i64 = 30_000;
const SOURCE_ADVICE: &str = "Its topics and the jobs that read them are not current. Check the \
    network to the database, and whether the database writes more than the source can read.";
const SLOT_PREFIX: &str = "slot/";
/// A job that has just come to a broker has not read its slot yet.
const SLOT_UNKNOWN_MS: i64 = 120_000;
/// The database's disk is unknown. It is taken to be in danger at this many times the usual WAL.
const WAL_FACTOR_MAX: i64 = 10;
/// Ends the subject of an overdue erasure that began or went on beside another problem of its table.
const ERASURE_SUFFIX: &str = "/erasure";
/// What the failure of each kind of job is. Its area is that of all the job's problems.
const FAILURES: [(&str, Kind); 7] = [
    ("source", Kind::ConnectorFailed),
    ("sink", Kind::ConnectorFailed),
    ("query", Kind::QueryFailed),
    ("view", Kind::QueryFailed),
    ("push", Kind::PushFailing),
    ("table", Kind::IcebergTableFailing),
    ("link", Kind::MirrorProblem),
];
const TABLE_ADVICE: &str =
    "Fix the cause that ottla job list names. The table then catches up by itself.";

fn failure(job: &JobStatus) -> Kind {
    FAILURES.iter().find(|it| it.0 == job.kind).map_or(Kind::JobFailed, |it| it.1)
}

pub(super) fn all_unknown(findings: &mut Findings<'_>) {
    for kind in FAILURES.iter().map(|it| it.1).chain([Kind::JobFailed]) {
        findings.unknown_prefix(&format!("{}/", kind.row().area));
    }
    findings.unknown_prefix(SLOT_PREFIX);
}

pub(super) fn check(findings: &mut Findings<'_>, seen: &Observations, limits: &Thresholds) {
    if seen.jobs.is_partial || !findings.brokers.is_empty() {
        all_unknown(findings);
    }
    let (left_slots, mut jobs): (Vec<_>, Vec<_>) =
        seen.jobs.all.iter().cloned().partition(|job| job.kind == "slot");
    for job in &mut jobs {
        super::backups::adjust(job, seen);
        let limit_ms = allowed_lag_ms(job, limits);
        let is_excepted = job.group().is_some_and(|it| limit_ms == i64::MAX || limits.excepts(it));
        job.lag_ms =
            if is_excepted { Some(0) } else { lag_ms(job, seen, limit_ms, findings.now_ms) };
        // Each job has a threshold of its own, which `assess` takes as a part of this interval.
        job.commit_interval_ms = Some(limit_ms.saturating_add(job.commit_interval_ms.unwrap_or(0)));
    }
    let health = assess(&jobs, &|topic| findings.offline.contains_key(topic), 0);
    let roots: Vec<_> =
        jobs.iter().zip(&health).map(|(job, it)| check_one(findings, job, it)).collect();
    for (job, health) in jobs.iter().zip(&health) {
        check_erasure(findings, job);
        check_slot(findings, job);
        let root = match &health.upstream {
            Some(Cause::Topic(name)) => findings.offline.get(name).cloned(),
            Some(Cause::Job(index, _)) => roots[*index].clone(),
            None => None,
        };
        if let Some(root) = root.filter(|_| job.state != JobState::Paused) {
            findings.affect(&root, Resource::of_job(job));
        }
    }
    left_slots.iter().for_each(|job| add_left_slot(findings, job));
    findings.found.retain(|_, it| it.kind != Kind::JobPaused || !it.affects.is_empty());
}

fn allowed_lag_ms(job: &JobStatus, limits: &Thresholds) -> i64 {
    if job.kind == "link" {
        return MIRROR_LAG_MAX_MS;
    }
    limits.lag_ms(Labels {
        kind: Kind::JobBehind,
        area: failure(job).row().area,
        subject: &Resource::of_job(job).name().unwrap_or_default(),
        owner: job.owner.as_deref(),
        tenant: job.tenant.as_deref(),
    })
}

fn lag_ms(job: &JobStatus, seen: &Observations, limit_ms: i64, now_ms: i64) -> Option<i64> {
    if job.kind == "link" && job.state == JobState::Paused {
        // It does not measure its source, which may have grown ever since.
        return job.since_ms.map(|it| now_ms - it);
    }
    let Some(name) = job.group() else { return job.lag_ms };
    let lag = seen.consumers.groups.get(name).map(|it| it.lag);
    let time_ms = seen.consumers.time_ms(now_ms);
    job.lag_ms.or_else(|| lag.filter(|it| it.exceeds(limit_ms, time_ms).is_some())?.ms(time_ms))
}

/// Returns the identity of the problem that the job has, or is a consequence of.
fn check_one(findings: &mut Findings<'_>, job: &JobStatus, health: &Health) -> Option<String> {
    let id = format!("{}/{}", failure(job).row().area, Resource::of_job(job).name()?);
    findings.list.checked.insert(id.clone());
    let before = findings.before.get(&id).filter(|it| it.is_raised()).map(|it| it.kind);
    let is_link_behind = job.kind == "link" && job.lag_ms > Some(MIRROR_LAG_MAX_MS);
    // A failed query restarts by itself, and runs until it reaches the same record again.
    let is_stuck = before == Some(Kind::QueryFailed)
        && job.state == JobState::Running
        && job.lag_ms > findings.before.get(&id).map(|it| findings.now_ms - it.since_ms);
    let kind = match health.fault {
        Some(Fault::Failed | Fault::Blocked | Fault::Retrying | Fault::FailedTable) => failure(job),
        _ if job.warnings.contains_key(JobStatus::COPY_DIFFERS) => Kind::CopyDiffers,
        // The backlog of a failure is not a second alert.
        Some(Fault::Lagging) if before == Some(failure(job)) => failure(job),
        // A paused link still decides what a failover loses.
        Some(Fault::Lagging | Fault::Paused) if is_link_behind => Kind::MirrorBehind,
        Some(Fault::Lagging) => Kind::JobBehind,
        _ if job.warnings.contains_key(JobStatus::ERASURE_OVERDUE) => {
            if findings.before.contains_key(&format!("{id}{ERASURE_SUFFIX}")) {
                return None;
            }
            Kind::ErasureOverdue
        }
        Some(Fault::Skipping) => Kind::JobSkipping,
        Some(Fault::Paused) => Kind::JobPaused,
        Some(Fault::Unknown) => Kind::JobNotRunning,
        None if is_stuck => Kind::QueryFailed,
        None if job.state == JobState::Starting => Kind::JobNotRunning,
        None if !job.warnings.is_empty() => Kind::JobWarning,
        None => {
            let was_behind = matches!(before, Some(Kind::JobBehind | Kind::MirrorBehind));
            if matches!(health.upstream, Some(Cause::Topic(_))) {
                findings.list.folded.insert(id);
            } else if was_behind && job.lag_ms.is_none() && job.state == JobState::Running {
                findings.list.unknown.insert(id);
            }
            return None;
        }
    };
    // A restart is not a repair yet.
    if kind == Kind::JobNotRunning && before.is_some_and(|it| it != kind && it.alerts()) {
        findings.list.unknown.insert(id);
        return None;
    }
    // The lag that it gathers is a consequence of the pause.
    if kind == Kind::JobPaused {
        findings.list.paused.insert(id);
    }
    let root = match (&health.upstream, job.broker) {
        _ if kind == Kind::JobBehind => job.group().and_then(|it| findings.blocked.get(it)),
        _ if kind != Kind::JobNotRunning => None,
        (Some(Cause::Topic(name)), _) => findings.offline.get(name),
        (_, Some(broker)) => findings.brokers.get(&broker),
        _ => findings.brokers.values().next(),
    };
    let mut problem = problem(job, kind, findings.now_ms);
    if let Some(broker) = job.broker {
        problem = findings.on_broker(problem, broker);
    }
    Some(findings.fold(root.cloned(), problem))
}

/// Lists an overdue erasure that [`check_one`] has not, since a job's identity has only one problem.
fn check_erasure(findings: &mut Findings<'_>, job: &JobStatus) {
    if failure(job) != Kind::IcebergTableFailing {
        return;
    }
    let mut overdue = problem(job, Kind::ErasureOverdue, findings.now_ms);
    let of_job = overdue.id();
    overdue.subject.push_str(ERASURE_SUFFIX);
    let id = overdue.id();
    findings.list.checked.insert(id.clone());
    if !job.warnings.contains_key(JobStatus::ERASURE_OVERDUE) {
        // A restart is not a repair yet.
        if matches!(job.state, JobState::Starting | JobState::Unknown)
            && findings.before.contains_key(&id)
        {
            findings.list.unknown.insert(id);
        }
    } else if findings.found.get(&of_job).is_none_or(|it| it.kind != overdue.kind) {
        if let Some(before) = findings.before.get(&of_job).filter(|it| it.kind == overdue.kind) {
            (overdue.since_ms, overdue.due_ms) = (before.since_ms, before.due_ms);
        }
        findings.add(overdue);
    }
}

/// Nothing reads the slot of a deleted source, so it is a problem however little it retains yet.
fn add_left_slot(findings: &mut Findings<'_>, job: &JobStatus) {
    let resource = Resource::of_job(job);
    let subject = resource.name().unwrap_or_default();
    let mut problem = Problem::new(Kind::SlotRetainsWal, &subject, resource, findings.now_ms);
    problem.title = format!("The replication slot of deleted source {subject} retains WAL");
    problem.advice =
        format!("Run ottla connector drop-slot {}, or create the source again.", job.name);
    problem.cause.clone_from(&job.reason);
    findings.add(Problem { tenant: job.tenant.clone(), owner: job.owner.clone(), ..problem });
}

/// Whatever the state of a source, its database keeps the WAL that it has not confirmed.
fn check_slot(findings: &mut Findings<'_>, job: &JobStatus) {
    if job.kind != "source" {
        return;
    }
    let now_ms = findings.now_ms;
    let resource = Resource::of_job(job);
    let subject = resource.name().unwrap_or_default();
    let id = format!("{SLOT_PREFIX}{subject}");
    let Some(slot) = &job.slot else {
        let is_new = job.since_ms.is_none_or(|it| now_ms - it < SLOT_UNKNOWN_MS);
        // A source that does not run may have an unreachable database. The previous list proves
        // nothing, since it does not outlast a restart of all nodes, while an alert does.
        if is_new || job.state != JobState::Running {
            findings.list.unknown.insert(id);
        }
        return;
    };
    let retained = slot.retained_bytes;
    if retained <= slot.usual_bytes && slot.bytes_left.is_none_or(|left| left > retained) {
        findings.list.checked.insert(id);
        return;
    }
    let mut problem = Problem::new(Kind::SlotRetainsWal, &subject, resource, now_ms);
    let limit = match slot.bytes_left {
        Some(left) => {
            let left_ms = left.saturating_mul(1_000).checked_div(slot.bytes_per_second);
            problem.deadline_ms = left_ms.map(|it| now_ms.saturating_add(it));
            let left = bytes(left.unsigned_abs());
            format!("after {left} more, max_slot_wal_keep_size makes the source lose changes")
        }
        None => {
            let is_excessive = retained / WAL_FACTOR_MAX > slot.usual_bytes;
            problem.deadline_ms = is_excessive.then_some(now_ms);
            "without max_slot_wal_keep_size, it grows until the database's disk is full".to_owned()
        }
    };
    let state = match job.state {
        JobState::Paused => " while the source is paused",
        JobState::Failed => " while the source has failed",
        _ => "",
    };
    let retained = bytes(retained.unsigned_abs());
    problem.cause = Some(format!("slot {} retains {retained} of WAL{state}; {limit}", slot.name));
    findings.add(Problem { tenant: job.tenant.clone(), owner: job.owner.clone(), ..problem });
}

fn problem(job: &JobStatus, kind: Kind, now_ms: i64) -> Problem {
    let resource = Resource::of_job(job);
    let (subject, label) = (resource.name().unwrap_or_default(), resource.describe());
    let is_of_state = !matches!(
        kind,
        Kind::JobBehind
            | Kind::MirrorBehind
            | Kind::JobSkipping
            | Kind::JobWarning
            | Kind::CopyDiffers
            | Kind::ErasureOverdue
    );
    let since_ms = job.since_ms.filter(|_| is_of_state).map_or(now_ms, |it| it.min(now_ms));
    let mut problem = Problem::new(kind, &subject, resource, since_ms);
    if let Some(predicate) = kind.row().title.strip_prefix("Job {}") {
        problem.title = format!("The {label}{predicate}");
    }
    match job.state {
        JobState::Failed => problem.due_ms = since_ms,
        JobState::Retrying => problem.title = problem.title.replace(" has failed", " is retrying"),
        JobState::Blocked => problem.title = problem.title.replace(" has failed", " is blocked"),
        JobState::Running if kind == failure(job) && job.failed_tables().next().is_some() => {
            problem.due_ms = now_ms;
            problem.title = format!("The {label} has a failed table");
            problem.advice = TABLE_ADVICE.to_owned();
        }
        JobState::Running if kind == failure(job) => {
            problem.title = format!("The {label} is still behind after a failure");
        }
        _ => {}
    }
    let reason = job.reason.as_deref().and_then(|it| it.lines().next());
    let cause = match (kind, job.lag_ms) {
        (Kind::JobBehind, Some(ms)) if job.kind == "source" => {
            problem.due_ms = now_ms + SOURCE_DELAY_MS;
            problem.advice = SOURCE_ADVICE.to_owned();
            Some(format!("a change has waited {} in its database", duration(ms.unsigned_abs())))
        }
        (Kind::JobBehind | Kind::MirrorBehind, Some(ms)) => {
            Some(format!("a record has waited {}", duration(ms.unsigned_abs())))
        }
        (Kind::ErasureOverdue, _) => job.warnings.get(JobStatus::ERASURE_OVERDUE).cloned(),
        (Kind::CopyDiffers, _) => job.warnings.get(JobStatus::COPY_DIFFERS).cloned(),
        _ => reason.map(|it| it.chars().take(CAUSE_CHARS_MAX).collect()),
    };
    let area = failure(job).row().area.to_owned();
    Problem { area, cause, tenant: job.tenant.clone(), owner: job.owner.clone(), ..problem }
}
