//! The state of the queries on each server, for listings and metrics.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_streams::{PartitionLag, TaskRole};
use serde::{Deserialize, Serialize};
use sorting::CollectMap as _;
use sql::Catalog;

use super::persistent::QueryError;
use super::{OBSERVED_AGE_MAX, Running};
use crate::error::Result;
use crate::http::REPORT_PATH;
use crate::peers::{Address, address_text};
use crate::server::Server;
use crate::session::Session;
use crate::visibility::REDACTED;

const MISPLACED_REMEDY: &str =
    "Drop the query, and create it again after SET 'ksql.query.repartition.sources'='always';";

/// The persistent queries of one server, by ID.
pub(crate) type HostReport = BTreeMap<String, QueryReport>;

/// Begins the error of a query that has not stopped.
const RETRYING: &str = "Retrying: ";
/// How many of a query's servers a bystander asks why the group is empty.
const ASKED_MAX: usize = 3;

#[derive(Default)]
pub(crate) struct ClusterReport {
    /// By `host:port`; `None` for a server that does not respond.
    pub(crate) hosts: BTreeMap<String, Option<HostReport>>,
    /// The servers of each query, as far as this one knows them.
    members: BTreeMap<String, BTreeSet<String>>,
}

impl ClusterReport {
    /// What each server of a query says of it; `None` for one that does not respond.
    pub(crate) fn of<'a>(
        &'a self,
        id: &'a str,
    ) -> impl Iterator<Item = (&'a str, Option<&'a QueryReport>)> {
        let is_member = move |host: &str| self.members.get(id).is_none_or(|it| it.contains(host));
        self.hosts.iter().filter_map(move |(host, report)| match report {
            None => is_member(host).then_some((host.as_str(), None)),
            Some(report) => Some((host.as_str(), Some(report.get(id)?))),
        })
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct QueryReport {
    /// `RUNNING`, `PAUSED` or `ERROR`.
    pub(crate) state: String,
    pub(crate) errors: Vec<QueryError>,
    pub(crate) processed: u64,
    pub(crate) record_errors: u64,
    pub(crate) late_records: u64,
    pub(crate) last_record_ms: Option<i64>,
    /// The lowest of the active tasks that have one.
    pub(crate) watermark_ms: Option<i64>,
    /// For each task that waits, what it waits for.
    pub(crate) waiting: Vec<String>,
    pub(crate) warnings: Vec<String>,
    /// Those that do not concern keys. They quote no records.
    pub(crate) result_warnings: Vec<String>,
    pub(crate) tasks: Vec<TaskReport>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TaskReport {
    pub(crate) id: String,
    pub(crate) is_standby: bool,
    pub(crate) inputs: Vec<Position>,
    pub(crate) changelogs: Vec<Position>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) position: Option<i64>,
    pub(crate) end: Option<i64>,
}

impl Position {
    pub(crate) fn lag(&self) -> i64 {
        self.end.zip(self.position).map_or(0, |(end, position)| (end - position).max(0))
    }
}

impl QueryReport {
    /// The input records that this server's active tasks have yet to process.
    pub(crate) fn lag(&self) -> i64 {
        let active = self.tasks.iter().filter(|task| !task.is_standby);
        active.flat_map(|task| &task.inputs).map(Position::lag).sum()
    }
}

fn positions(partitions: Vec<PartitionLag>) -> Vec<Position> {
    let position = |it: PartitionLag| Position {
        topic: it.topic,
        partition: it.partition,
        position: it.position,
        end: it.end_offset,
    };
    partitions.into_iter().map(position).collect()
}

impl Running {
    pub(crate) fn report(&self, server: &Server) -> QueryReport {
        let mut report = QueryReport {
            record_errors: self.log.errors.get(),
            late_records: self.log.late_records.get(),
            ..QueryReport::default()
        };
        let mut retried = None;
        if let Some(application) = self.application() {
            retried = application
                .transient_error()
                .map(|error| QueryError::new(server, format!("{RETRYING}{error}")));
            let metrics = application.metrics();
            (report.processed, report.last_record_ms) =
                (metrics.process_total, metrics.last_record_ms);
            let tasks = application.local_tasks().into_iter().map(|task| TaskReport {
                id: task.id.to_string(),
                is_standby: task.role == TaskRole::Standby,
                inputs: positions(task.inputs),
                changelogs: positions(task.changelogs),
            });
            report.tasks = tasks.collect();
            report.watermark_ms = metrics.watermark_ms;
            let waiting = application
                .watermarks()
                .into_iter()
                .filter_map(|it| Some(format!("Task {} waits for {}", it.task, it.waiting_for?)));
            report.waiting = waiting.collect();
            // Any one partitioner keeps a key's records together, which is enough without a join.
            let misplaced =
                application.misplaced_keys().into_iter().filter(|it| it.is_joined || !it.is_crc32);
            report.warnings = misplaced.map(|it| format!("{it}. {MISPLACED_REMEDY}")).collect();
        }
        report.result_warnings.extend(server.warnings_of(&self.id).into_values());
        report.waiting.extend(self.step.lock().as_ref().map(|it| it.text.clone()));
        let status = self.status.lock();
        let has_failed = status.has_failed || retried.is_some();
        report.errors = status.errors.iter().cloned().chain(retried).collect();
        report.state = match (has_failed, status.is_paused) {
            (true, _) => "ERROR",
            (false, true) => "PAUSED",
            (false, false) => "RUNNING",
        }
        .to_owned();
        report
    }

    /// The members of its group, and the servers that should be. `None` if it has failed here.
    fn servers(&self) -> Option<Vec<Address>> {
        let members = self.application()?.instances().into_iter();
        let placed = self.status.lock().placed_on.clone().unwrap_or_default();
        Some(members.map(|it| (it.host.host, it.host.port)).chain(placed).collect())
    }
}

impl Server {
    fn report(&self) -> HostReport {
        self.queries.here().iter().map(|query| (query.id.clone(), query.report(self))).collect_map()
    }

    /// The servers of the other nodes, and all others in the groups of the persistent queries.
    pub(crate) async fn other_servers(&self) -> BTreeSet<Address> {
        let mut nodes = BTreeSet::new();
        if let Some(roster) = &self.roster {
            nodes.extend(roster.subscribe().await.others());
        }
        let mut all = nodes.clone();
        for query in self.queries.all() {
            // A bystander may still know a member that is long gone.
            if query.servers().is_some_and(|known| known.iter().any(|it| !nodes.contains(it))) {
                query.located(self, OBSERVED_AGE_MAX).await;
            }
            all.extend(query.servers().unwrap_or_default());
        }
        all.retain(|address| Some(address) != self.peers.own());
        all
    }
}

impl Session {
    /// Returns this server's queries, as far as the user may see them.
    pub(crate) async fn report(&self) -> Result<HostReport> {
        let visible = self.user.visible(&self.server.commands.snapshot().catalog).await?;
        let mut report = self.server.report();
        self.redact(&visible, &mut report).await;
        Ok(report)
    }

    async fn redact(&self, visible: &Catalog, report: &mut HostReport) {
        report.retain(|id, _| visible.query(id).is_some());
        for (id, report) in report {
            if !(report.errors.is_empty() && report.warnings.is_empty())
                && let Some(query) = visible.query(id)
                && !self.user.may_read_sources(query).await
            {
                let errors = report.errors.iter_mut().map(|it| &mut it.error_message);
                errors.chain(&mut report.warnings).for_each(|text| REDACTED.clone_into(text));
            }
        }
    }

    /// Returns the state on all servers of the queries of the user's visible catalog.
    pub(crate) async fn cluster_report(&self, visible: &Catalog) -> ClusterReport {
        let server = &self.server;
        let requests: Vec<_> = (server.other_servers().await.into_iter())
            .map(|address| {
                let (name, Session { server, user, .. }) = (address_text(&address), self.clone());
                let request = async move {
                    server.peers.post((&address, REPORT_PATH), &user, Bytes::new()).await.ok()
                };
                (name, self.server.env.spawn("sql report", request))
            })
            .collect();
        let own = server.peers.own().map(address_text).unwrap_or_default();
        let mut hosts = BTreeMap::from([(own, Some(server.report()))]);
        for (name, request) in requests {
            hosts.insert(name, request.await.ok().flatten());
        }
        for host in hosts.values_mut().flatten() {
            self.redact(visible, host).await;
        }
        let members = server.queries.all().into_iter().filter_map(|query| {
            Some((query.id.clone(), query.servers()?.iter().map(address_text).collect()))
        });
        ClusterReport { hosts, members: members.collect_map() }
    }

    /// Returns the error that has stopped a query: on this server if it runs the query, and otherwise
    /// on its servers, provided that none of them is left in the group.
    pub(crate) async fn failure(&self, id: &str) -> Option<String> {
        let running = self.server.queries.get(id)?;
        let placed_on = running.status.lock().placed_on.clone();
        let Some(placed_on) = placed_on else { return running.failure() };
        if !running.located(&self.server, OBSERVED_AGE_MAX).await?.instances().is_empty() {
            return None;
        }
        let peers = &self.server.peers;
        for address in placed_on.iter().filter(|it| !peers.is_suspect(it)).take(ASKED_MAX) {
            let asking = peers.post::<HostReport>((address, REPORT_PATH), &self.user, Bytes::new());
            let Ok(mut host) = Box::pin(asking).await else { continue };
            let Some(report) = host.remove(id) else { continue };
            let error = report.errors.into_iter().next_back()?.error_message;
            return (report.state == "ERROR" && !error.starts_with(RETRYING)).then_some(error);
        }
        None
    }
}
