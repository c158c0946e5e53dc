//! Warns the reader of a view or table if a job that feeds it is not healthy, on whichever node.
//!
//! Reads use a cached job list, and refresh it in the background. The server's own list decides what
//! is stale. The text of a warning comes from the reader's list, which the brokers have filtered.
//! The states of captured tables have to be newer, so the job of their source is also listed alone.
//!
//! A source reports a load before it writes any of its records. So the offsets of a table are a state of
//! its database if a list from after them has the table as current, and has the version of one from before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, Cluster};
use env::{Env, Instant};
use job_status::{
    Cause, Endpoint, Fault, JobList, JobState, JobStatus, MAX_LAG_MS, NoReport, StaleTable,
};
use parking_lot::Mutex;
use sql::Source;
use tokio::sync::watch;

use crate::server::Server;
use crate::session::Session;
use crate::standard::{SOURCE_SUFFIX, Severity, source_of};

#[derive(Clone, Copy)]
struct Ages {
    /// A read that finds an older list starts a refresh.
    refresh: Duration,
    /// An older list is not used.
    max: Duration,
}

const JOBS: Ages = Ages { refresh: Duration::from_secs(5), max: Duration::from_secs(15) };
/// A table of a copy can be loaded or parked within a second.
const TABLES: Ages = Ages { refresh: Duration::from_millis(250), max: Duration::from_millis(500) };
/// Without a usable list, reads wait until the refresh has run this long, and then warn of that.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// As [`WAIT_MAX`], for a reader that cannot go on without the list. A broker has 3 seconds to respond.
const ANEW_WAIT_MAX: Duration = Duration::from_secs(4);
/// Above this number of cached sources, all are forgotten. A client can name any database.
const SOURCES_MAX: usize = 1_000;
const HIDDEN_CAUSE: &str = "a job or topic that feeds it is not healthy";

pub(crate) struct TableFault {
    pub(crate) text: String,
    /// Otherwise the table has failed.
    pub(crate) is_loading: bool,
    pub(crate) is_copied: bool,
}

/// By the name of a source, its [`JobStatus::tables_version`].
pub(crate) type TableVersions = BTreeMap<String, Option<u32>>;

/// What CDC sources report of some tables.
#[derive(Default)]
pub(crate) struct CapturedTables {
    /// By topic, the name of its source.
    pub(crate) sources: BTreeMap<String, String>,
    pub(crate) versions: TableVersions,
    /// By topic, the tables that are not current.
    pub(crate) stale: BTreeMap<String, StaleTable>,
    /// The topics whose source may run on a broker that has not responded.
    pub(crate) unknown: BTreeSet<String>,
}

impl CapturedTables {
    /// Whether the tables have been current at all times since their sources had these versions.
    pub(crate) fn are_current_since(&self, before: &TableVersions) -> bool {
        self.stale.is_empty() && self.versions.iter().all(|(name, it)| before.get(name) == Some(it))
    }
}

/// When a source has to have been asked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Asked {
    Lately,
    AfterTheCall,
}

/// The job list of one user.
#[derive(Clone, Default)]
pub(crate) struct JobCache(watch::Sender<Cached>);

/// The jobs of CDC sources as one user sees them, by name.
#[derive(Default)]
pub(crate) struct SourceCache(Mutex<BTreeMap<String, JobCache>>);

/// What a cache lists.
#[derive(Clone, Copy)]
enum Scope<'a> {
    All { with_lag: bool },
    Source(&'a str),
}

#[derive(Clone, Default)]
struct Cached {
    report: Option<(Instant, Arc<Report>)>,
    /// When the running refresh began.
    refreshing: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct Report {
    pub(crate) jobs: Vec<JobStatus>,
    /// By topic.
    stale: BTreeMap<String, Cause>,
    /// By topic, the name of the source connector that writes it. An incomplete list keeps those of the
    /// list before.
    sources: BTreeMap<String, String>,
    /// Some or all jobs could not be listed.
    pub(crate) is_unknown: bool,
}

impl SourceCache {
    /// Returns a report with only that source. A tenant's source of the same name comes after it.
    pub(crate) async fn get(&self, cluster: &Cluster, name: &str) -> Option<Arc<Report>> {
        self.cache(name).within(TABLES, cluster.env(), cluster, Scope::Source(name)).await
    }

    /// As [`Self::get`], from a request that is sent after the call. Concurrent callers share it.
    async fn get_anew(&self, cluster: &Cluster, name: &str) -> Option<Arc<Report>> {
        let cache = self.cache(name);
        let JobCache(sender) = &cache;
        let env = cluster.env();
        // A refresh that is running may have its response already.
        let mut changes = sender.subscribe();
        let running = changes.borrow().refreshing;
        if let Some(began) = running
            && !is_refreshed(env, &mut changes, began + ANEW_WAIT_MAX).await
        {
            return None;
        }
        let (before, mut changes) = cache.start_refresh(env, cluster, Scope::Source(name));
        let began = before.refreshing.unwrap_or_else(|| env.now());
        let is_new = is_refreshed(env, &mut changes, began + ANEW_WAIT_MAX).await;
        let report = changes.borrow().report.clone();
        report.filter(|_| is_new).map(|(_, report)| report)
    }

    fn cache(&self, name: &str) -> JobCache {
        let mut caches = self.0.lock();
        if caches.len() > SOURCES_MAX {
            caches.clear();
        }
        caches.entry(name.to_owned()).or_default().clone()
    }
}

/// Waits for the running refresh. Returns false if it is overdue.
async fn is_refreshed(env: &Env, changes: &mut watch::Receiver<Cached>, due: Instant) -> bool {
    tokio::select! {
        biased;
        changed = changes.changed() => changed.is_ok(),
        () = env.sleep_until(due) => false,
    }
}

impl Cached {
    fn younger(&self, age: Duration, now: Instant) -> Option<Arc<Report>> {
        self.report.as_ref().filter(|it| now < it.0 + age).map(|it| Arc::clone(&it.1))
    }
}

impl JobCache {
    async fn get(&self, env: &Env, cluster: &Cluster, with_lag: bool) -> Option<Arc<Report>> {
        self.within(JOBS, env, cluster, Scope::All { with_lag }).await
    }

    async fn within(
        &self,
        ages: Ages,
        env: &Env,
        cluster: &Cluster,
        scope: Scope<'_>,
    ) -> Option<Arc<Report>> {
        let fresh = self.0.borrow().younger(ages.refresh, env.now());
        if fresh.is_some() {
            fresh
        } else {
            Box::pin(self.refresh(ages, env, cluster, scope)).await
        }
    }

    async fn refresh(
        &self,
        ages: Ages,
        env: &Env,
        cluster: &Cluster,
        scope: Scope<'_>,
    ) -> Option<Arc<Report>> {
        let now = env.now();
        let (before, mut changes) = self.start_refresh(env, cluster, scope);
        if before.younger(ages.max, now).is_none() {
            is_refreshed(env, &mut changes, before.refreshing.unwrap_or(now) + WAIT_MAX).await;
        }
        self.0.borrow().younger(ages.max, now)
    }

    /// Starts a refresh unless one is running. Returns the cache as it was, and its later changes.
    fn start_refresh(
        &self,
        env: &Env,
        cluster: &Cluster,
        scope: Scope<'_>,
    ) -> (Cached, watch::Receiver<Cached>) {
        let (now, changes, mut before) = (env.now(), self.0.subscribe(), Cached::default());
        self.0.send_if_modified(|cached| {
            before.clone_from(cached);
            cached.refreshing = cached.refreshing.or(Some(now));
            false
        });
        if before.refreshing.is_none() {
            let cache = self.clone();
            drop(match scope {
                Scope::All { with_lag } => {
                    env.spawn("sql job list", cache.read(cluster.clone(), with_lag))
                }
                Scope::Source(name) => {
                    env.spawn("sql job list", cache.read_source(cluster.clone(), name.to_owned()))
                }
            });
        }
        (before, changes)
    }

    async fn read_source(self, cluster: Cluster, name: String) {
        let report = match job_status::list_source(&Admin::new(&cluster), &name).await {
            Ok(JobList { jobs, unknown }) => {
                // A starting broker runs no task, but it may be the only one that has the connector.
                let may_have_job =
                    |it: &NoReport| jobs.is_empty() && matches!(it, NoReport::Starting);
                let is_unknown = unknown.iter().any(|(_, it)| hides_jobs(it) || may_have_job(it));
                Report { jobs, is_unknown, ..Report::default() }
            }
            Err(error) => {
                tracing::warn!(%error, "cannot list the job {name}");
                Report { is_unknown: true, ..Report::default() }
            }
        };
        let report = Some((cluster.env().now(), Arc::new(report)));
        self.0.send_replace(Cached { report, refreshing: None });
    }

    async fn read(self, cluster: Cluster, with_lag: bool) {
        let (admin, env) = (Admin::new(&cluster), cluster.env());
        let last = self.0.borrow().report.as_ref().map(|(_, report)| report.sources.clone());
        let mut former = last.unwrap_or_default();
        let JobList { mut jobs, mut unknown } = match job_status::list(&admin).await {
            Ok(list) => list,
            Err(error) => {
                tracing::warn!(%error, "cannot list the jobs that feed views and tables");
                let unknown = Report { sources: former, is_unknown: true, ..Report::default() };
                let report = Some((env.now(), Arc::new(unknown)));
                self.0.send_replace(Cached { report, refreshing: None });
                return;
            }
        };
        if unknown.is_empty() {
            former.clear();
        }
        unknown.retain(|it| hides_jobs(&it.1));
        // The jobs of a fenced broker have moved. If this request fails, all brokers count.
        if !unknown.is_empty()
            && let Ok(live) = admin.describe_cluster(false).await
        {
            unknown.retain(|it| live.brokers.iter().any(|broker| broker.broker_id == it.0));
        }
        let is_unknown = !unknown.is_empty();
        jobs.retain(|job| {
            job.writes.iter().any(|it| it.topic().is_some())
                || job.kind == "source" && !job.tables.is_empty()
        });
        let unavailable = job_status::unavailable_topics(&cluster, &jobs).await;
        let is_unknown = is_unknown || unavailable.is_err();
        let unavailable = unavailable.unwrap_or_default();
        let report = |jobs: Vec<JobStatus>| {
            let mut known = Report::new(jobs, &|topic| unavailable.contains(topic));
            let mut sources = former.clone();
            sources.append(&mut known.sources);
            Some((env.now(), Arc::new(Report { sources, is_unknown, ..known })))
        };
        if with_lag {
            // Measuring can outlast a read's wait, and that read still has to learn of failures.
            self.0.send_if_modified(|cached| {
                if cached.younger(JOBS.max, env.now()).is_none() {
                    cached.report = report(jobs.clone());
                }
                false
            });
            job_status::add_time_lag(&cluster, &mut jobs).await;
        }
        self.0.send_replace(Cached { report: report(jobs), refreshing: None });
    }
}

/// Apache Kafka's brokers have no jobs, and those of a starting broker have only just begun.
pub(crate) fn hides_jobs(reason: &NoReport) -> bool {
    !matches!(reason, NoReport::Unsupported | NoReport::Starting)
}

fn is_query(job: &JobStatus) -> bool {
    matches!(job.kind.as_str(), "query" | "view")
}

impl Report {
    fn new(mut jobs: Vec<JobStatus>, is_unavailable: &dyn Fn(&str) -> bool) -> Self {
        let (count, mut readers) = (jobs.len(), Vec::new());
        for job in &mut jobs {
            // A read counts the failed rows of views itself, and waits for a query that is new.
            job.is_skipping &= job.kind != "view";
            if is_query(job) && job.state == JobState::Unknown {
                job.state = JobState::Starting;
            }
            // A topic is stale if a healthy job that reads it would be.
            readers.extend(job.writes.iter().map(|it| JobStatus {
                state: JobState::Running,
                reads: vec![it.clone()],
                ..JobStatus::default()
            }));
        }
        jobs.extend(readers);
        let all = job_status::assess(&jobs, is_unavailable, MAX_LAG_MS);
        let mut stale = BTreeMap::new();
        for (mut reader, health) in jobs.drain(count..).zip(all.into_iter().skip(count)) {
            if let (Some(Endpoint::Topic(topic)), Some(cause)) =
                (reader.reads.pop(), health.upstream)
            {
                stale.insert(topic, cause);
            }
        }
        let mut sources = BTreeMap::new();
        for job in jobs.iter().filter(|it| it.kind == "source") {
            let written = job.writes.iter().filter_map(Endpoint::topic);
            // A table may be loading before its first record is written.
            let topics = written.chain(job.tables.keys().map(String::as_str));
            sources.extend(topics.map(|it| (it.to_owned(), job.name.clone())));
        }
        Self { jobs, stale, sources, is_unknown: false }
    }

    /// Describes a cause in another user's `jobs`, with only what this list has of it.
    fn describe(&self, cause: &Cause, jobs: &[JobStatus]) -> Option<String> {
        let visible = match cause {
            Cause::Topic(name) => {
                let mut all = self.jobs.iter().flat_map(|it| it.reads.iter().chain(&it.writes));
                all.any(|it| it.topic() == Some(name.as_str())).then(|| cause.clone())?
            }
            Cause::Job(index, fault) => {
                let job = &jobs[*index];
                let is_same = |it: &JobStatus| {
                    it.kind == job.kind && it.tenant == job.tenant && it.name == job.name
                };
                Cause::Job(self.jobs.iter().position(is_same)?, *fault)
            }
        };
        Some(visible.describe(&self.jobs))
    }
}

impl Server {
    /// Reports on those of the relations that are captured tables. It asks only for their sources.
    pub(crate) async fn captured_tables(
        &self,
        sources: &[Arc<Source>],
        asked: Asked,
    ) -> CapturedTables {
        let mut found = CapturedTables::default();
        let mut topics = BTreeMap::<String, Vec<&String>>::new();
        for source in sources {
            let Some(shape) = source.shape.as_ref().filter(|it| it.is_captured()) else { continue };
            let name = if shape.is_copied() {
                // The copy may be newer than the list.
                source_of(&source.topic)
            } else if let Some(all) = self.own.jobs.get(&self.env, &self.own.cluster, true).await {
                all.sources.get(&source.topic).cloned()
            } else {
                found.unknown.insert(source.topic.clone());
                None
            };
            if let Some(name) = name {
                found.sources.insert(source.topic.clone(), name.clone());
                topics.entry(name).or_default().push(&source.topic);
            }
        }
        for (name, topics) in topics {
            let report = match asked {
                Asked::Lately => self.own.sources.get(&self.own.cluster, &name).await,
                Asked::AfterTheCall => self.own.sources.get_anew(&self.own.cluster, &name).await,
            };
            // Only the broker that runs the task knows at once that a load has begun.
            let Some(report) = report.filter(|it| !it.is_unknown) else {
                found.unknown.extend(topics.into_iter().cloned());
                continue;
            };
            let Some(job) = report.jobs.first() else { continue };
            for topic in topics {
                found.stale.extend(job.stale_table(topic).map(|it| (topic.clone(), it.clone())));
            }
            found.versions.insert(name, job.tables_version);
        }
        found
    }

    /// The versions of all sources.
    pub(crate) async fn table_versions(&self) -> Result<TableVersions, client_core::Error> {
        let JobList { jobs, .. } = job_status::list(&Admin::new(&self.own.cluster)).await?;
        let mut versions = TableVersions::new();
        for job in jobs.into_iter().filter(|it| it.kind == "source") {
            // A tenant's source of the same name comes later.
            versions.entry(job.name).or_insert(job.tables_version);
        }
        Ok(versions)
    }
}

impl Session {
    /// Returns the server's own list. The reader is warned if it is missing or incomplete.
    async fn checked_report(&self) -> Option<Arc<Report>> {
        let server = &self.server;
        let report = server.own.jobs.get(&server.env, &server.own.cluster, true).await;
        if report.as_ref().is_none_or(|it| it.is_unknown) {
            let text = "the result may be stale: the jobs that feed it cannot be checked";
            self.notices.push(Severity::Warning, text.to_owned());
        }
        report
    }

    /// Passes on what the connector that writes a topic says of its table, such as a skipped TRUNCATE.
    pub(crate) async fn warn_of_capture(&self, topic: &str) {
        let (server, user) = (&self.server, &self.user);
        let first = |report: Option<Arc<Report>>| -> Option<String> {
            report?.jobs.iter().find_map(|job| job.table_warnings(topic).next().map(str::to_owned))
        };
        let Some(mut text) = first(self.checked_report().await) else { return };
        if user.credentials.is_some() {
            let visible = first(user.jobs.get(&server.env, &user.cluster, false).await);
            text = visible.unwrap_or_else(|| HIDDEN_CAUSE.to_owned());
        }
        self.notices
            .push(Severity::Warning, format!("the result may differ from the database: {text}"));
    }

    /// Returns why a relation is not current, if it is a captured table.
    pub(crate) async fn table_fault(&self, source: &Source) -> Option<TableFault> {
        let (server, user) = (&self.server, &self.user);
        let shape = source.shape.as_ref().filter(|it| it.is_captured())?;
        let topic = source.topic.as_str();
        let general = server.own.jobs.get(&server.env, &server.own.cluster, true).await;
        let writer = general.as_ref().and_then(|it| it.sources.get(topic));
        let name = match writer {
            // A view of an earlier release does not know that it reads a copy.
            Some(name) => name.clone(),
            // The copy may be newer than the list.
            None => source_of(topic).filter(|_| shape.is_copied())?,
        };
        let report = server.own.sources.get(&server.own.cluster, &name).await.or(general)?;
        let (job, state) =
            report.jobs.iter().find_map(|job| Some((job, job.stale_table(topic)?)))?;
        // The reader of a view may not be allowed to know the topic, or the connector.
        let is_visible = match user.hidden([topic.to_owned()].into()).await {
            Ok(hidden) => hidden.is_empty(),
            Err(error) => {
                tracing::debug!(%error, "cannot tell whether a reader may know a table");
                false
            }
        };
        let table =
            if is_visible { format!("table {topic}") } else { "a table that feeds it".to_owned() };
        let is_copied = name.ends_with(SOURCE_SUFFIX);
        let StaleTable::Failed(cause) = state else {
            let loader = if is_copied { "the copy" } else { "the source connector" };
            let text = format!("{loader} is still loading {table}");
            return Some(TableFault { text, is_loading: true, is_copied });
        };
        let mut cause = cause.clone();
        if user.credentials.is_some() {
            let own = user.sources.get(&user.cluster, &job.name).await;
            let jobs = own.iter().flat_map(|it| &it.jobs);
            cause = match jobs.filter(|_| is_visible).find_map(|job| job.stale_table(topic)) {
                Some(StaleTable::Failed(cause)) => cause.clone(),
                _ => String::new(),
            };
        }
        let separator = if cause.is_empty() { "" } else { ": " };
        let text = format!("the copy of {table} has failed{separator}{cause}");
        Some(TableFault { text, is_loading: false, is_copied })
    }

    /// Warns with the first cause if a topic's records are stale or incomplete. `reported` has the IDs
    /// of the queries that the reader has been warned of.
    pub(crate) async fn warn_if_stale(&self, topic: &str, reported: &[&str]) {
        let (server, user) = (&self.server, &self.user);
        let Some(report) = self.checked_report().await else { return };
        let Some(cause) = report.stale.get(topic) else { return };
        if let Cause::Job(index, fault) = cause
            && is_query(&report.jobs[*index])
        {
            // The catalog is newer than the list.
            let (id, snapshot) = (report.jobs[*index].name.as_str(), server.commands.snapshot());
            let is_resumed = *fault == Fault::Paused && !snapshot.catalog.is_paused(id);
            // A view's failing row may have been corrected, which the read has checked itself.
            let is_corrected = *fault == Fault::Failed
                && report.jobs[*index].kind == "view"
                && Box::pin(self.failure(id)).await.is_none();
            if is_resumed
                || is_corrected
                || snapshot.catalog.query(id).is_none()
                || reported.contains(&id)
            {
                return;
            }
        }
        let visible = if user.credentials.is_some() {
            user.jobs.get(&server.env, &user.cluster, false).await
        } else {
            Some(Arc::clone(&report))
        };
        let text = visible.and_then(|it| it.describe(cause, &report.jobs));
        let text = text.as_deref().unwrap_or(HIDDEN_CAUSE);
        let flaw =
            if matches!(cause, Cause::Job(_, Fault::Skipping)) { "incomplete" } else { "stale" };
        self.notices.push(Severity::Warning, format!("the result may be {flaw}: {text}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_broker_hides_jobs_and_one_of_apache_kafka_does_not() {
        assert!(hides_jobs(&NoReport::Timeout));
        assert!(!hides_jobs(&NoReport::Unsupported));
    }
}
