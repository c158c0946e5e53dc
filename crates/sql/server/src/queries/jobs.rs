//! Persistent queries and materialized views in the cluster's job list.

use std::sync::atomic::Ordering;

use job_status::{Barrier, Endpoint, JobState, JobStatus, RecordCounts, Repeats, Viewer, Waiting};
use security::Operation;
use sql::QueryDefinition;

use super::{Running, written_topics};
use crate::epochs;
use crate::server::{Server, SqlServer};
use crate::standard::{CORRECTION_HINT, skip_hint};

impl SqlServer {
    /// This server's part of the queries that `SHOW QUERIES` would show to the viewer.
    pub fn jobs(&self, viewer: &dyn Viewer) -> Vec<JobStatus> {
        match viewer.only_source() {
            Some(job_status::PLAIN_VIEWS) => return self.plain_views(viewer),
            Some(_) => return Vec::new(),
            None => {}
        }
        let (snapshot, mut all) = (self.0.commands.snapshot(), Vec::new());
        for query in snapshot.catalog.queries() {
            if !query.topics().all(|topic| viewer.may_on_topic(Operation::Describe, topic)) {
                continue;
            }
            let running = self.0.queries.get(&query.id);
            let mut job = running.as_ref().map(|it| part(&self.0, it, query)).unwrap_or_default();
            job.warnings.extend(
                epochs::warning(&self.0, query).map(|it| ("incomplete-transaction".to_owned(), it)),
            );
            job.warnings.extend(self.0.warnings_of(&query.id));
            job.kind = if is_view(query) { "view" } else { "query" }.to_owned();
            job.name.clone_from(&query.id);
            job.label = snapshot.catalog.view_name(query);
            let owner = snapshot.queries.get(&*query.id).and_then(|it| it.user.as_ref());
            job.owner = owner.map(|it| format!("User:{}", it.name));
            job.reads.extend(query.sources.iter().map(|it| Endpoint::Topic(it.topic.clone())));
            job.reads.push(Endpoint::Group(self.0.config.group_of(&query.id)));
            // A query with an application is planned already, so this does not block.
            let started = running.filter(|it| it.status.lock().application.is_some());
            let plan = started.and_then(|_| query.plan().ok());
            job.commit_interval_ms =
                plan.and_then(|it| it.streams_properties.get("commit.interval.ms")?.parse().ok());
            job.columns = plan.map(|it| it.read_columns()).unwrap_or_default();
            job.writes = match plan {
                Some(plan) => written_topics(plan).cloned().map(Endpoint::Topic).collect(),
                None => query.sink.iter().map(|it| Endpoint::Topic(it.topic.clone())).collect(),
            };
            // The view's readers do not depend on a replacement until the old query has stopped.
            if snapshot.catalog.phase(&query.id) == Some(sql::Phase::Building) {
                job.writes.clear();
            }
            // An error can quote records.
            if !(query.sources.iter().all(|it| viewer.may_on_topic(Operation::Read, &it.topic))
                || viewer.may_on_cluster(Operation::Alter))
            {
                job.hide_details();
            }
            all.push(job);
        }
        all
    }

    /// The views that are not materialized, with what they read.
    fn plain_views(&self, viewer: &dyn Viewer) -> Vec<JobStatus> {
        let Self(server) = self;
        let snapshot = server.commands.snapshot();
        let visible = snapshot.catalog.views().filter(|view| {
            view.topics.iter().all(|topic| viewer.may_on_topic(Operation::Describe, topic))
        });
        Vec::from_iter(visible.map(|view| JobStatus {
            kind: "view".to_owned(),
            name: view.standard_name.clone(),
            reads: view.topics.iter().cloned().map(Endpoint::Topic).collect(),
            columns: view.read_columns.clone(),
            ..JobStatus::default()
        }))
    }

    /// Has the queries without transactions commit and wait for a cut, or continue.
    pub fn set_barrier(&self, barrier: Barrier) -> Vec<Waiting> {
        let (snapshot, mut all) = (self.0.commands.snapshot(), Vec::new());
        for query in snapshot.catalog.queries() {
            let application = self.0.queries.get(&query.id).and_then(|it| it.application());
            if let Some(application) = application.filter(|it| !it.is_transactional()) {
                let partitions = application.set_barrier(barrier.id, barrier.is_raised);
                all.push(Waiting { group: self.0.config.group_of(&query.id), partitions });
            }
        }
        all
    }
}

fn is_view(query: &QueryDefinition) -> bool {
    query.sink.as_ref().is_some_and(|it| it.is_materialized_view())
}

/// Returns what this server knows of a query's health.
fn part(server: &Server, running: &Running, query: &QueryDefinition) -> JobStatus {
    let obstacle = epochs::obstacle(server, query);
    if running.is_bystander() {
        // Any server can be the one that writes the epochs, or the difference of a replacement.
        // Otherwise the state is unknown here, and the job list takes that of the members.
        let step = running.step.lock().clone().filter(|it| it.is_retrying);
        let reason = obstacle.or_else(|| step.map(|it| it.text));
        // What it skipped as a member still counts. A view's count has moved with its state.
        let log = &running.log;
        let skipped = if is_view(query) { 0 } else { log.errors.get() + log.late_records.get() };
        if reason.is_none() || running.status.lock().is_paused {
            return JobStatus { skipped: (skipped > 0).then_some(skipped), ..JobStatus::default() };
        }
        let state = JobState::Retrying;
        return JobStatus { state, reason, skipped: Some(skipped), ..JobStatus::default() };
    }
    let mut job = health(running);
    let failure = running.log.failures.lock().values().next().cloned();
    if let Some(error) = failure.filter(|_| job.state == JobState::Running) {
        let hint = skip_hint(&server.commands.snapshot().catalog, &query.id);
        job.state = JobState::Failed;
        job.reason = Some(format!("A row fails: {error}. {CORRECTION_HINT} {hint}"));
    }
    if job.state == JobState::Running {
        job.state = if obstacle.is_some() { JobState::Retrying } else { job.state };
        job.reason = obstacle.or_else(|| running.status.lock().wait.clone());
    }
    job
}

fn health(running: &Running) -> JobStatus {
    let (application, log) = (running.application(), &running.log);
    let retried = application.as_ref().and_then(|it| it.transient_error());
    let (state, reason) = match (running.failure(), retried) {
        (Some(failure), _) => (JobState::Failed, Some(failure)),
        (None, Some(error)) => (JobState::Retrying, Some(format!("Retrying: {error}"))),
        _ if running.status.lock().is_paused => (JobState::Paused, None),
        _ if application.is_some() => (JobState::Running, None),
        _ => (JobState::Starting, None),
    };
    // The rows that a view skips are logged as errors too, but outlast a restart.
    let failed = log.errors.get().max(log.skipped_rows.load(Ordering::Relaxed).unsigned_abs());
    let late = log.late_records.get().max(log.late_rows.load(Ordering::Relaxed).unsigned_abs());
    let skipped = Some(failed + late);
    // Late records are dropped because the query says so.
    let rejected = log.errors.get();
    let repeats = application
        .as_ref()
        .map(|it| if it.is_transactional() { Repeats::Nothing } else { Repeats::Rows });
    let counts =
        application.map(|it| RecordCounts { processed: it.metrics().process_total, rejected });
    let last_rejection = log.last_error.lock().clone();
    let mut job = JobStatus {
        state,
        reason,
        skipped,
        counts,
        last_rejection,
        repeats,
        ..JobStatus::default()
    };
    let step = running.step.lock().clone();
    if let Some(step) = step.filter(|_| job.reason.is_none() && job.state != JobState::Paused) {
        job.state = if step.is_retrying { JobState::Retrying } else { job.state };
        job.reason = Some(step.text);
    }
    job
}
