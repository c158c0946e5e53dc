//! The state of the queries on each server, for listings and metrics.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_streams::{PartitionLag, TaskRole};
use serde::{Deserialize, Serialize};
use sorting::CollectMap as _;
use sql::Catalog;

use super::Running;
use super::persistent::QueryError;
use crate::error::Result;
use crate::http::REPORT_PATH;
use crate::peers::{Address, address_text};
use crate::server::Server;
use crate::session::Session;
use crate::visibility::REDACTED;

const MISPLACED_REMEDY: &str =
    "Drop the query, and create it again after SET 'ksql.query.repartition.sources'='always';";
const UNALIGNED: &str = "is joined without a repartition, because an older release created the query. \
    The join misses keys that producers serialize differently. Drop the query, and create it again";

/// The persistent queries of one server, by ID.
pub(crate) type HostReport = BTreeMap<String, QueryReport>;

/// By `host:port`; `None` for a server that does not respond.
pub(crate) type ClusterReport = BTreeMap<String, Option<HostReport>>;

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
                .map(|error| QueryError::new(server, format!("Retrying: {error}")));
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
        report.result_warnings.extend(self.log.warnings().into_iter().map(|(_, text)| text));
        report.waiting.extend(self.step.lock().as_ref().map(|it| it.text.clone()));
        let status = self.status.lock();
        // Only a topic with a second partition is affected, and only one server reads that.
        let inputs = report.tasks.iter().filter(|it| !it.is_standby).flat_map(|it| &it.inputs);
        let unaligned =
            inputs.filter(|it| it.partition == 1 && status.unaligned_topics.contains(&it.topic));
        report.warnings.extend(unaligned.map(|it| format!("topic {} {UNALIGNED}", it.topic)));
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
}

impl Server {
    fn report(&self) -> HostReport {
        self.queries.all().iter().map(|query| (query.id.clone(), query.report(self))).collect_map()
    }

    /// The other servers in the groups of the persistent queries.
    pub(crate) fn other_servers(&self) -> BTreeSet<Address> {
        let applications = self.queries.all().into_iter().filter_map(|query| query.application());
        let instances = applications.flat_map(|application| application.instances());
        let addresses = instances.map(|instance| (instance.host.host, instance.host.port));
        addresses.filter(|address| Some(address) != self.peers.own()).collect()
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
        let requests: Vec<_> = (server.other_servers().into_iter())
            .map(|address| {
                let (name, Session { server, user, .. }) = (address_text(&address), self.clone());
                let request = async move {
                    server.peers.post((&address, REPORT_PATH), &user, Bytes::new()).await.ok()
                };
                (name, self.server.env.spawn("sql report", request))
            })
            .collect();
        let own = server.peers.own().map(address_text).unwrap_or_default();
        let mut report = ClusterReport::from([(own, Some(server.report()))]);
        for (name, request) in requests {
            report.insert(name, request.await.ok().flatten());
        }
        for host in report.values_mut().flatten() {
            self.redact(visible, host).await;
        }
        report
    }
}
