//! Turns observations and the previous list into the next list. It is pure.
//!
//! Causes are checked before their consequences: nodes, partitions, jobs, then groups.

mod backups;
mod cluster;
mod conditions;
mod groups;
mod jobs;
#[cfg(test)]
mod lag_tests;
mod leftovers;
mod power_loss;
mod reports;
mod risks;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};

use job_status::JobStatus;
use sorting::{CollectMap as _, SharedSort as _};

use crate::kinds::RECOVERY_MS;
use crate::observe::Observations;
use crate::{Dismissal, Impact, Kind, Problem, ProblemList, Resource, State, Thresholds};

/// After a longer time without an evaluation, a problem that is seen again may be another one.
const CONTINUITY_MS: i64 = 180_000;

struct Findings<'a> {
    now_ms: i64,
    previous: &'a ProblemList,
    seen: &'a Observations,
    /// The previous problems and risks, and the new ones, by identity.
    before: BTreeMap<String, &'a Problem>,
    found: BTreeMap<String, Problem>,
    /// The identity of the problem that explains each broker's trouble.
    brokers: BTreeMap<i32, String>,
    /// The same for each topic with an offline partition.
    offline: BTreeMap<String, String>,
    /// The same for each group that lags only because of an open transaction.
    blocked: BTreeMap<String, String>,
    /// The identities that are listed as risks, whatever their deadlines say.
    deferred: BTreeSet<String>,
    /// The groups whose `RetentionNear` was a raised problem, not only a risk.
    alerting_expiries: BTreeSet<&'a str>,
    list: ProblemList,
}

/// Without `thresholds`, what depends on them is unknown.
pub(crate) fn evaluate(
    seen: &Observations,
    thresholds: Option<&Thresholds>,
    previous: &ProblemList,
    now_ms: i64,
) -> ProblemList {
    let mut findings = Findings::new(previous, seen, now_ms);
    if let Some(failure) = &seen.failure {
        let problem = Problem::new(Kind::ClusterUnreachable, "cluster", Resource::Cluster, now_ms);
        findings.add(problem.because(failure.clone()));
        findings.unknown_prefix("");
        return ProblemList { cluster_id: previous.cluster_id.clone(), ..findings.finish() };
    }
    let off = Thresholds { lag_seconds: 0, disk_percent: 0, ..Thresholds::default() };
    let limits = thresholds.unwrap_or(&off);
    cluster::brokers(&mut findings, seen);
    reports::health(&mut findings, seen);
    reports::settings(&mut findings, seen);
    cluster::disks(&mut findings, seen, limits);
    cluster::partitions(&mut findings, seen);
    conditions::check(&mut findings, seen);
    reports::balancer(&mut findings, seen);
    reports::storage(&mut findings, seen);
    backups::check(&mut findings, seen);
    reports::coordinators(&mut findings, seen);
    conditions::logged_faults(&mut findings, seen);
    transactions::check(&mut findings, seen, limits);
    jobs::check(&mut findings, seen, limits);
    groups::lag(&mut findings, seen, limits);
    groups::dead_letters(&mut findings, seen);
    risks::check(&mut findings, seen, limits);
    leftovers::check(&mut findings, seen);
    let parts = [
        ("the thresholds", thresholds.is_none()),
        ("disks", !seen.nodes.unknown.is_empty()),
        ("the brokers' reports", seen.reports.is_partial || !seen.conditions.errors.is_empty()),
        ("groups", seen.consumers.is_partial),
        ("jobs", seen.jobs.is_partial),
    ];
    let unread: Vec<&str> = parts.iter().filter(|it| it.1).map(|it| it.0).collect();
    if !unread.is_empty() {
        let problem = Problem::new(Kind::ChecksIncomplete, "checks", Resource::Cluster, now_ms);
        let root = findings.brokers.values().chain(findings.offline.values()).next().cloned();
        findings.fold(root, problem.because(format!("cannot read {}", unread.join(", "))));
    }
    if thresholds.is_none() {
        findings.list.checked.clear();
        for prefix in groups::PREFIXES.into_iter().chain(["disk/"]) {
            findings.unknown_prefix(prefix);
        }
        jobs::all_unknown(&mut findings);
    }
    ProblemList { cluster_id: seen.cluster_id.clone(), ..findings.finish() }
}

/// Adds the connectors of a Kafka Connect outside the brokers; `None` if it does not respond.
/// `state` is kept between calls.
pub fn add_external_jobs(
    list: &mut ProblemList,
    jobs: Option<Vec<JobStatus>>,
    state: &mut ProblemList,
) {
    let is_unknown = jobs.is_none();
    let mut seen = Observations::default();
    seen.jobs.all = jobs.unwrap_or_default();
    let mut findings = Findings::new(state, &seen, list.time_ms);
    if is_unknown {
        findings.unknown_prefix("connector/");
    }
    jobs::check(&mut findings, &seen, &Thresholds::default());
    *state = findings.finish();
    // A sink that has failed or is paused explains the lag of its group.
    let stopped = seen.jobs.all.iter().filter(|it| it.state != job_status::JobState::Running);
    for group in stopped.filter_map(JobStatus::group) {
        list.problems.retain(|it| it.kind != Kind::GroupLate || it.subject != group);
        list.folded.insert(format!("lag/{group}"));
    }
    for problem in &state.problems {
        if list.get(&problem.id()).is_none() {
            list.problems.push(problem.clone());
        }
    }
    list.unknown_prefixes.extend(state.unknown_prefixes.iter().cloned());
    list.unknown.extend(state.unknown.iter().cloned());
    list.problems.shared_sort_by_key(|it| (it.severity, it.id()));
}

impl<'a> Findings<'a> {
    fn new(previous: &'a ProblemList, seen: &'a Observations, now_ms: i64) -> Self {
        let before = previous.problems.iter().chain(&previous.risks);
        let expiries = previous.raised().filter(|it| it.kind == Kind::RetentionNear);
        let mut alerting_expiries = BTreeSet::new();
        alerting_expiries.extend(expiries.map(|it| it.subject.as_str()));
        Self {
            now_ms,
            previous,
            seen,
            before: before.map(|it| (it.id(), it)).collect_map(),
            found: BTreeMap::new(),
            brokers: BTreeMap::new(),
            offline: BTreeMap::new(),
            deferred: BTreeSet::new(),
            blocked: BTreeMap::new(),
            alerting_expiries,
            list: ProblemList { time_ms: now_ms, knows_risks: true, ..ProblemList::default() },
        }
    }

    /// Lists a problem unless its identity is taken, and returns that identity.
    fn add(&mut self, mut problem: Problem) -> String {
        let id = problem.id();
        let is_continuous = self.now_ms - self.previous.time_ms <= CONTINUITY_MS;
        let was_paused = problem.kind == Kind::JobBehind && self.previous.paused.contains(&id);
        // Of the jobs that have failed, only a query restarts by itself.
        let has_stopped = matches!(problem.resource, Resource::Job { .. })
            && problem.is_error()
            && problem.kind != Kind::QueryFailed
            && problem.due_ms <= problem.since_ms;
        let is_recovering = !has_stopped && self.previous.folded.contains(&id);
        let was_excused = was_paused || is_recovering;
        let before = self.before.get(&id).filter(|it| it.kind.alerts() || it.kind == problem.kind);
        match before.filter(|_| is_continuous) {
            Some(before) if before.is_raised() => {
                problem.since_ms = before.since_ms;
                problem.due_ms = before.due_ms.min(self.now_ms);
            }
            Some(before) if before.kind == problem.kind => {
                // Only a recovery has the right to more time than the problem itself asks for.
                self.list.folded.extend(is_recovering.then(|| id.clone()));
                problem.since_ms = problem.since_ms.min(before.since_ms);
                problem.due_ms =
                    if is_recovering { before.due_ms } else { problem.due_ms.min(before.due_ms) };
            }
            _ if is_continuous && was_excused && problem.kind.alerts() => {
                problem.due_ms = problem.due_ms.max(self.now_ms + RECOVERY_MS);
                self.list.folded.insert(id.clone());
            }
            _ => {}
        }
        problem.state = if problem.due_ms <= self.now_ms { State::Firing } else { State::Pending };
        self.found.entry(id.clone()).or_insert(problem);
        id
    }

    /// Makes a problem a consequence of `root`, unless it was raised before. Returns the identity
    /// under which its own consequences belong.
    fn fold(&mut self, root: Option<String>, problem: Problem) -> String {
        let Some(root) = root else { return self.add(problem) };
        let id = problem.id();
        if problem.resource.name().is_some() {
            self.affect(&root, problem.resource.clone());
        }
        if let Some(cause) =
            self.found.get_mut(&root).filter(|_| problem.impact == Impact::Affected)
        {
            cause.impact = Impact::Affected;
        }
        if self.before.get(&id).is_some_and(|it| it.is_raised() && it.kind.alerts()) {
            return self.add(problem);
        }
        self.list.folded.insert(id);
        root
    }

    fn affect(&mut self, root: &str, resource: Resource) {
        if let Some(problem) = self.found.get_mut(root).filter(|it| it.resource != resource) {
            problem.affects.insert(resource);
        }
    }

    fn on_broker(&self, mut problem: Problem, broker: i32) -> Problem {
        problem.hosts.extend(self.seen.addresses.get(&broker).cloned());
        problem
    }

    /// That of the problem itself, or else of its kind.
    fn dismissal(&self, problem: &Problem) -> Option<&'a Dismissal> {
        let all = &self.seen.dismissals;
        let holds = |it: &&Dismissal| {
            it.topic_id == problem.topic_id
                && it.until_ms.is_none_or(|until_ms| self.now_ms < until_ms)
        };
        all.get(&problem.id()).filter(holds).or_else(|| all.get(problem.kind.name()))
    }

    /// Whether it is a risk whose deadline is not near.
    fn is_risk(&self, problem: &Problem) -> bool {
        let row = problem.kind.row();
        if !row.is_risk && !row.is_dismissible {
            return false;
        }
        let was_problem = || self.previous.get(&problem.id()).is_some();
        if !row.can_be_problem() || self.deferred.contains(&problem.id()) {
            return true;
        }
        if problem.state == State::Unknown {
            return !was_problem();
        }
        let Some(deadline_ms) = problem.deadline_ms else { return row.is_risk };
        // An estimate that wavers around the threshold must not send one alert after another.
        let left_seconds = deadline_ms.saturating_sub(self.now_ms) / 1_000;
        row.is_risk
            && left_seconds > row.near_seconds
            && (left_seconds > row.near_seconds * 2 || !was_problem())
    }

    fn unknown_prefix(&mut self, prefix: &str) {
        self.list.unknown_prefixes.insert(prefix.to_owned());
    }

    fn finish(mut self) -> ProblemList {
        for (id, before) in std::mem::take(&mut self.before) {
            let is_kept = before.is_raised() || !self.list.folded.contains(&id);
            if is_kept && before.kind != Kind::JobPaused && self.list.is_undecided(&id) {
                let state = if before.is_raised() { State::Unknown } else { State::Pending };
                self.found.entry(id).or_insert_with(|| Problem { state, ..before.clone() });
            }
        }
        if self.list.unknown_prefixes.is_empty() {
            // `add_external_jobs` may still add this prefix.
            self.list.checked.retain(|id| id.starts_with("connector/"));
        }
        for mut problem in std::mem::take(&mut self.found).into_values() {
            if self.is_risk(&problem) {
                problem.dismissal = self.dismissal(&problem).cloned();
                self.list.risks.push(problem);
            } else {
                self.list.problems.push(Problem { dismissal: None, ..problem });
            }
        }
        self.list.problems.shared_sort_by_key(|it| it.severity);
        self.list
    }
}
