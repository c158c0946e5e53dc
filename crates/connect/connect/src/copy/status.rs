//! The state of a copy, from its jobs, its source's offset and its topics.

use client_core::Admin;
use connect_client::{CopyRule, CopyStatus, Snapshot, TableStatus};
use connector::rule::Note;
use connector::{FoundTable, JobRecord, JsonObject};
use job_status::{Endpoint, JobList, JobState, JobStatus};
use security::Operation;
use serde_json::Value;
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Str};

use super::added::stored_record;
use super::rule::Rule;
use super::{CopiedTable, Copies, DatabaseCopy, System, configs, sink_name, source_name};
use crate::error::ApiError;

/// Offsets are flat, so they have JSON in strings.
fn embedded(offset: &JsonObject, name: &str) -> Option<Value> {
    serde_json::from_str(offset.get(name)?.as_str()?).ok()
}

pub(super) fn snapshot(offset: Option<&JsonObject>) -> Option<Snapshot> {
    // A snapshot's first records have an offset without a position in the database's log.
    let has_position = |it: &&JsonObject| it.contains_key("lsn") || it.contains_key("file");
    let Some(offset) = offset.filter(has_position) else { return Some(Snapshot::default()) };
    let is_running = offset.get("snapshot_completed").and_then(Value::as_bool) == Some(false)
        || offset.get("incremental_snapshot").is_some_and(Value::is_string);
    let progress = embedded(offset, "snapshot_progress").unwrap_or_default();
    let [tables, tables_done] = ["tables", "tables_done"].map(|name| progress[name].as_u64());
    is_running.then_some(Snapshot { tables, tables_done })
}

/// Counts the tables that the source's offset does not list as pending.
fn count_loads(status: &mut CopyStatus, offset: Option<&JsonObject>) {
    if let Some(Value::Array(pending)) = offset.and_then(|it| embedded(it, "incremental_snapshot"))
    {
        let all = status.tables.len() as u64;
        let done = all.saturating_sub(pending.len() as u64);
        status.snapshot = Some(Snapshot { tables: Some(all), tables_done: Some(done) });
    }
}

fn captured_tables(offset: &JsonObject) -> Option<Vec<String>> {
    let shapes = embedded(offset, "table_shapes")?;
    let name = |it: &Value| Some(format!("{}.{}", it[0][0].as_str()?, it[0][1].as_str()?));
    shapes.as_array()?.iter().map(name).collect()
}

fn writes_iceberg(job: &JobStatus, topic: &str) -> bool {
    job.kind == "table" && job.reads.iter().filter_map(Endpoint::topic).any(|it| it == topic)
}

/// How far a topic is in its Iceberg table. Without it, the job's own, older figure counts.
async fn iceberg_offset(admin: &Admin, jobs: &JobList, partition: &(Str, i32)) -> Option<i64> {
    let job = jobs.jobs.iter().find(|it| writes_iceberg(it, &partition.0))?;
    let group = Str::copy_from(job.group()?);
    let offsets = admin.group_offsets(&group, None).await.ok()?;
    Some(offsets.get(partition).map_or(0, |it| it.offset))
}

/// Adds the Iceberg tables, and the warnings of tasks on all brokers.
fn add_jobs(status: &mut CopyStatus, list: &JobList, is_iceberg: bool) {
    for job in &list.jobs {
        match job.kind.as_str() {
            "source" if status.connectors.contains(&job.name) => status.source_lag_ms = job.lag_ms,
            "sink" if status.connectors.contains(&job.name) => {}
            "table" if is_iceberg => {
                let table =
                    status.tables.iter_mut().find(|it| writes_iceberg(job, &it.names.topic));
                let Some(table) = table else { continue };
                table.lag = table.lag.or(job.lag);
                status.notes.extend(super::states::follow_iceberg(table, job));
                if job.state > JobState::Starting {
                    status.state = status.state.max(job.state);
                    let (name, reason) = (&table.names.target, job.reason.as_ref());
                    status.problems.extend(reason.map(|it| format!("{name}: {it}")));
                }
            }
            _ => continue,
        }
        status.problems.extend(job.warnings.values().map(|it| format!("{}: {it}", job.name)));
        if let Some(count @ 1..) = job.skipped {
            status.problems.push(format!("{}: skipped {count} records", job.name));
        }
    }
    for (broker, reason) in &list.unknown {
        status.notes.push(format!("the warnings of broker {broker} are unknown: {reason}"));
    }
}

/// Adds the rule, and the names that it has followed.
fn add_rule(status: &mut CopyStatus, copy: &DatabaseCopy, record: &JobRecord) {
    for (name, origin) in Note::ColumnName.all(record) {
        status.notes.push(format!("column {name} is excluded as the former {origin}"));
    }
    let Some(rule) = Rule::read(&copy.source, record) else { return };
    for (name, _) in Note::FormerTable.all(record) {
        let is_copied = status.tables.iter().any(|it| it.names.source == name);
        let former = rule.excluded_as(name).filter(|_| rule.keeps(name) && !is_copied);
        status.notes.extend(former.map(|it| format!("{name} is excluded as the former {it}")));
    }
    let publication = configs::foreign_publication(&copy.source).cloned();
    status.rule = Some(CopyRule { publication, ..rule.shown() });
}

fn add_source(status: &mut CopyStatus, found: &[FoundTable]) {
    let names: Vec<String> = found.iter().map(FoundTable::qualified_name).collect();
    for gone in status.tables.iter().filter(|it| !names.contains(&it.names.source)) {
        status.notes.push(super::choose::gone(&gone.names.source));
    }
    let is_other = |name: &String| status.tables.iter().all(|it| it.names.source != *name);
    let others: Vec<String> = names.into_iter().filter(is_other).collect();
    if !others.is_empty() {
        status.notes.push(format!("not copied: {}", others.join(", ")));
    }
}

impl Copies<'_> {
    /// The copies whose configs the caller may read.
    pub(crate) async fn list(self) -> Result<Vec<CopyStatus>, ApiError> {
        let mut visible = Vec::new();
        for copy in DatabaseCopy::all(self.herder) {
            match self.get(&copy.name, Operation::DescribeConfigs).await {
                Ok(copy) => visible.push(copy),
                Err(error) if matches!(error.status, 403 | 404) => {}
                Err(error) => return Err(error),
            }
        }
        let mut all = Vec::new();
        if !visible.is_empty() {
            let admin = self.admin()?;
            let jobs = self.jobs(&admin).await?;
            for copy in &visible {
                all.push(Box::pin(self.describe(copy, &admin, &jobs)).await?);
            }
        }
        Ok(all)
    }

    pub(crate) async fn status(
        self,
        name: &str,
        with_source: bool,
    ) -> Result<CopyStatus, ApiError> {
        let (copy, admin) = (self.get(name, Operation::DescribeConfigs).await?, self.admin()?);
        let jobs = self.jobs(&admin).await?;
        let mut status = Box::pin(self.describe(&copy, &admin, &jobs)).await?;
        if with_source {
            match self.source_tables(&copy.source).await {
                Ok(found) => add_source(&mut status, &found),
                Err(error) => status.problems.push(error.message),
            }
        }
        Ok(status)
    }

    pub(super) async fn jobs(self, admin: &Admin) -> Result<JobList, ApiError> {
        let mut list = job_status::list(admin).await?;
        if self.herder.worker().settings().tenancy.is_none() {
            list.jobs.retain(|it| it.tenant.is_none());
        }
        Ok(list)
    }

    async fn describe(
        self,
        copy: &DatabaseCopy,
        admin: &Admin,
        jobs: &JobList,
    ) -> Result<CopyStatus, ApiError> {
        // Read before the topics' ends, which then include the whole of a finished snapshot.
        let offsets = self.herder.worker().offsets().read(&source_name(&copy.name)).await?;
        let offset = offsets.iter().next().map(|it| it.1);
        let captured = offset.and_then(captured_tables);
        let has_target = copy.target_system() != Some(System::Topics);
        let table = |names: CopiedTable| TableStatus {
            is_captured: captured.as_ref().is_none_or(|all| all.contains(&names.source)),
            names,
            ..TableStatus::default()
        };
        let mut status = CopyStatus {
            name: copy.name.clone(),
            source: copy.source_url(),
            target: copy.target_url().filter(|_| has_target),
            event_format: super::format::format_of(&copy.source),
            rule: None,
            connectors: copy.connectors(),
            state: JobState::Running,
            snapshot: snapshot(offset),
            source_lag_ms: None,
            problems: Vec::new(),
            tables: copy.tables().into_iter().map(table).collect(),
            notes: Vec::new(),
        };
        add_rule(&mut status, copy, &stored_record(self.herder.worker(), &copy.name));
        for name in &status.connectors {
            let job = self.herder.job_health(name);
            status.state = status.state.max(job.state);
            status.problems.extend(job.reason.map(|it| format!("{name}: {it}")));
        }
        if let Some(table) =
            status.tables.iter().find(|it| has_target && it.names.target.is_empty())
        {
            let name = &table.names.source;
            status.problems.push(format!("nothing writes {name}; create the copy again"));
            status.state = JobState::Failed;
        }
        if let Err(error) = self.add_offsets(copy, admin, jobs, &mut status.tables).await {
            status.problems.push(format!("the lag is unknown: {error}"));
        }
        add_jobs(&mut status, jobs, copy.target_system() == Some(System::Iceberg));
        count_loads(&mut status, offset);
        self.add_states(copy, &mut status);
        Ok(status)
    }

    async fn add_offsets(
        self,
        copy: &DatabaseCopy,
        admin: &Admin,
        jobs: &JobList,
        tables: &mut [TableStatus],
    ) -> Result<(), ApiError> {
        let names: Vec<Str> = tables.iter().map(|it| Str::copy_from(&it.names.topic)).collect();
        let mut partitions = Vec::new();
        for topic in admin.cluster().metadata(Some(&names)).await?.topics {
            let name = topic.name.unwrap_or_default();
            if topic.error_code == ErrorCode::TopicAuthorizationFailed.code() {
                return Err(ApiError::new(403, format!("you may not describe topic {name}")));
            }
            partitions.extend((topic.error_code == 0).then_some((name, 0)));
        }
        let has_target = copy.target_system() != Some(System::Topics);
        let committed = match &copy.sink {
            Some(_) => Some(self.herder.offsets(&sink_name(&copy.name)).await?.offsets),
            None => None,
        };
        for (partition, end) in admin.offsets(partitions, LATEST, false).await? {
            let (topic, end) = (partition.0.as_str(), end?);
            let Some(table) = tables.iter_mut().find(|it| it.names.topic == topic) else {
                continue;
            };
            table.records = Some(job_status::count_offsets(admin, &partition, 0..end).await?);
            let applied = match &committed {
                _ if end == 0 || !has_target => Some(end),
                Some(all) => {
                    let own = all.iter().find(|it| it.partition["kafka_topic"] == topic);
                    own.map_or(Some(0), |it| it.offset["kafka_offset"].as_i64())
                }
                None => iceberg_offset(admin, jobs, &partition).await,
            };
            table.lag = match applied {
                Some(at) => {
                    Some(job_status::count_offsets(admin, &partition, at.max(0)..end).await?)
                }
                None => None,
            };
        }
        Ok(())
    }
}
