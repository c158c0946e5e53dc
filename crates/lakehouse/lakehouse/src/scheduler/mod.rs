//! The writers of tables as jobs of the scheduler.

mod commands;
mod detached;
mod files;
mod transfers;

use std::sync::Arc;
use std::time::Duration;

use client_core::BoxFuture;
use config::ServerConfig;
use config::cluster::need;
use env::Env;
use jobs::{
    Definition, Endpoint, Halt, Host, Job, JobKind, JobState, JobStatus, RecordCounts, Runner,
    Scheduler,
};
use metadata::{Image, TopicTable};
use metrics::Text;
use table_admin::{Replay, TableState, TableStatus};
use tokio::sync::oneshot;

pub use self::commands::Commands;
pub use self::detached::Detached;
use crate::settings::{Request, TableSettings, is_unshared};
use crate::shared::Shared;
use crate::status::{self, SharedStatus, State, Status};
use crate::writer;

const NO_WAREHOUSE: &str =
    "a cluster of several brokers needs iceberg.warehouse.url, the same on all of them";
const NO_ACCESS: &str =
    "no running broker can use the cluster's warehouse; `ottla status` says why";
const UNSHARED: &str = "its files are in the data directory of one broker, which alone writes and \
    serves them; set iceberg.warehouse.url on all brokers, and run `ottla table move`";

/// Runs the writers of a broker.
pub struct Tables(pub Arc<Shared>);

impl Runner for Tables {
    const KIND: &'static JobKind = &system_topics::jobs::ICEBERG_TABLE;
    const SERVICE: budget::Service = budget::Service::Iceberg;
    const STOP_TIMEOUT: Duration = Duration::from_secs(2);
    type Plan = TableSettings;
    type Status = SharedStatus;
    type Request = Request;

    fn limit(config: &ServerConfig) -> (&'static str, i32) {
        ("iceberg.max.tables", config.iceberg.max_tables)
    }

    fn plan(
        job: &Definition<'_>,
        config: &ServerConfig,
        host: &dyn Host,
    ) -> Result<Self::Plan, Halt> {
        // A table on standby needs neither a warehouse nor an owner.
        host.admit(job.name)?;
        if job.image.lacks(config.node.node_id, need::WAREHOUSE) {
            return Err(Halt::Blocked(NO_ACCESS.to_owned()));
        }
        if is_unshared(job.image, config) && !has_catalog(job.image) {
            return Err(Halt::Blocked(NO_WAREHOUSE.to_owned()));
        }
        let table = table(job).ok_or_else(|| Halt::Blocked("iceberg.enable is invalid".into()))?;
        TableSettings::read(&table, job.image, config).map_err(Halt::Blocked)
    }

    /// The tables of a single broker stay with their files when others join.
    fn broker(image: &Image, config: &ServerConfig, name: &str) -> Option<i32> {
        // The settings of a broker that lacks the warehouse do not say whether there is one.
        let is_informed = !image.lacks(config.node.node_id, need::WAREHOUSE);
        if is_informed && is_unshared(image, config) && has_catalog(image) {
            return crate::local_warehouse::broker(image);
        }
        jobs::placement_needing(image, name, need::WAREHOUSE)
    }

    fn env(&self) -> &Env {
        &self.0.env
    }

    fn run(
        &self,
        job: &mut Job<Self>,
        plan: TableSettings,
        request: Request,
        stop: oneshot::Receiver<()>,
    ) -> BoxFuture<'static, ()> {
        // The old writer may still change its own status.
        let before = std::mem::take(&mut job.status);
        let is_same =
            |old: &TableSettings| old.namespace == plan.namespace && old.name == plan.name;
        if !request.rebuild && job.plan.as_ref().is_none_or(is_same) {
            let Status {
                records,
                bad_records,
                rest_records,
                commits,
                last_error,
                last_rejection,
                ..
            } = before.lock().clone();
            *job.status.lock() = Status {
                records,
                bad_records,
                rest_records,
                commits,
                last_error,
                last_rejection,
                ..Status::default()
            };
        }
        let (was_stopped, mut status) = (before.lock().cause.is_some(), job.status.lock());
        // The advice of a stop is outdated, unless the new writer stops too.
        status.last_error.take_if(|_| was_stopped);
        status.commit_interval_ms = Some(plan.config.commit_interval_ms);
        status.replay = request.replay.then(Replay::default);
        status.is_unshared = plan.is_unshared;
        drop(status);
        writer::run(Arc::clone(&self.0), plan, request, job.status.clone(), stop)
    }

    fn group(job: &Definition<'_>) -> Option<String> {
        Some(format!("{}{}", system_topics::ICEBERG_GROUP_PREFIX, job.name))
    }

    fn writes(job: &Definition<'_>) -> Vec<Endpoint> {
        let Some(table) = table(job) else { return Vec::new() };
        let uri = format!("iceberg:{}.{}", table.namespace, table.name);
        let stops = job.settings.get("iceberg.errors").is_some_and(|it| it.trim() == "stop");
        let errors = (!stops).then(|| format!("{uri}{}", config::iceberg::ERRORS_SUFFIX));
        std::iter::once(uri).chain(errors).map(Endpoint::External).collect()
    }

    fn health(status: &SharedStatus, _: i64) -> JobStatus {
        let mut status = status.lock().clone();
        let mut job = JobStatus {
            commit_interval_ms: status.commit_interval_ms,
            skipped: Some(status.bad_records),
            counts: Some(RecordCounts { processed: status.records, rejected: status.bad_records }),
            last_rejection: status.last_rejection.take(),
            ..JobStatus::default()
        };
        if let Some(reason) = status.erasure_overdue.take() {
            job.warnings.insert(JobStatus::ERASURE_OVERDUE.to_owned(), reason);
        }
        if let Some(reason) = &status.unapplied_columns {
            job.warnings.insert("columns".to_owned(), reason.clone());
        }
        if status.may_differ {
            job.warnings.insert("lost-records".to_owned(), status::MAY_DIFFER.to_owned());
        }
        if status.may_hide_fractions {
            job.warnings.insert("fractions".to_owned(), status::HIDDEN_FRACTIONS.to_owned());
        }
        if status.is_unshared {
            job.warnings.insert("warehouse".to_owned(), UNSHARED.to_owned());
        }
        let TableStatus { state, is_slow, reason, lag, .. } = status.report(true);
        let state = match state {
            TableState::Starting if !is_slow => JobState::Starting,
            TableState::Running if !is_slow => JobState::Running,
            TableState::Stopped => JobState::Failed,
            _ => JobState::Retrying,
        };
        JobStatus { state, reason, lag, ..job }
    }

    fn warn_blocked(topic: &str, reason: &str) {
        // Logger names are public.
        const LOGGER: &str = "lakehouse::scheduler::entry";
        tracing::warn!(target: LOGGER, topic = topic, "the Iceberg table is blocked: {reason}");
    }
}

fn has_catalog(image: &Image) -> bool {
    image.topics.id(system_topics::ICEBERG_CATALOG).is_some()
}

fn table<'a>(job: &Definition<'a>) -> Option<TopicTable<'a>> {
    TopicTable::of(job.image, job.name, job.settings)
}

/// The tables that should be written.
fn tables(image: &Image) -> Vec<TopicTable<'_>> {
    Definition::all(Tables::KIND, image).iter().filter_map(table).collect()
}

fn status_of(job: Job<Tables>) -> Status {
    let status = job.status.lock().clone();
    let state = match job.halt {
        None => return status,
        Some(Halt::Standby(reason)) => State::Standby(reason),
        Some(Halt::Blocked(reason)) => State::Blocked(reason),
        Some(halt) => State::Stopped(halt.to_string()),
    };
    Status { state, lag: None, ..status }
}

pub fn write_metrics(scheduler: &Scheduler<Tables>, text: &mut Text) {
    if let Some(tables) = scheduler.opened() {
        crate::warehouse_metrics::of_writers(&tables.0.warehouse, text);
    }
    let all = scheduler.jobs(status_of);
    if !all.is_empty() {
        status::write_metrics(text, &all);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unapplied_columns_are_a_warning() {
        let status = SharedStatus::default();
        status.lock().unapplied_columns = Some("id stays long".to_owned());
        let job = Tables::health(&status, 0);
        assert_eq!(job.warnings["columns"], "id stays long");
        assert_eq!(job.reason.as_ref(), job.warnings.get("columns"));
    }

    #[test]
    fn hidden_fractions_are_a_warning_with_its_remedy() {
        let status = SharedStatus::default();
        status.lock().may_hide_fractions = true;
        let job = Tables::health(&status, 0);
        assert!(job.warnings["fractions"].contains("iceberg.columns"));
        assert_eq!(job.reason.as_ref(), job.warnings.get("fractions"));
    }

    #[test]
    fn a_table_reports_its_rejected_records_and_its_commit_interval() {
        let (status, commit_interval_ms) = (SharedStatus::default(), Some(900_000));
        *status.lock() =
            Status { records: 3, bad_records: 2, commit_interval_ms, ..Status::default() };
        let job = Tables::health(&status, 0);
        assert_eq!(job.counts, Some(RecordCounts { processed: 3, rejected: 2 }));
        assert_eq!(job.commit_interval_ms, commit_interval_ms);
    }
}
