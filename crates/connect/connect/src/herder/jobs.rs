//! Connectors in the cluster's job list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use connector::verify::{INTERVAL, Verdict};
use connector::{Plugin, Settings, reporter};
use job_status::{Endpoint, JobState, JobStatus, RecordCounts, Viewer};
use security::{Operation, Owner, ServiceResource};
use system_topics::jobs::SINK_GROUP_PREFIX;

use super::Herder;
use crate::api::{implied_operations, owner_of};
use crate::store::{State, Status, tasks_of};

impl Herder {
    /// The connectors that the REST API would show to the viewer.
    pub fn jobs(&self, viewer: &dyn Viewer) -> Vec<JobStatus> {
        if let Some(name) = viewer.only_source() {
            return Vec::from_iter(self.job(name, viewer));
        }
        let mut jobs =
            Vec::from_iter(self.names().iter().filter_map(|name| self.job(name, viewer)));
        jobs.extend(self.left_slot_jobs(viewer));
        jobs
    }

    /// Whether the viewer has a permission on a connector with this owner.
    pub(super) fn may(
        &self,
        viewer: &dyn Viewer,
        operation: Operation,
        name: &str,
        owner: Option<&Owner>,
    ) -> bool {
        let is_own = self.worker().settings().tenancy.is_some()
            && owner.is_some_and(|it| viewer.may_act_as(it));
        let implied = implied_operations(&|it| viewer.may_on_cluster(it), is_own);
        let acl_name = ServiceResource::Connector.acl_name(name);
        viewer.decided(operation, &acl_name).unwrap_or_else(|| operation.is_in(implied))
    }

    fn job(&self, name: &str, viewer: &dyn Viewer) -> Option<JobStatus> {
        let (config, worker) = (self.existing(name).ok()?, self.worker().settings());
        let owner = owner_of(self, &config);
        if !self.may(viewer, Operation::Describe, name, owner.as_ref()) {
            return None;
        }
        let sees_config = self.may(viewer, Operation::DescribeConfigs, name, owner.as_ref());
        let given = |key: &str| config.get(key).map(|it| it.trim()).filter(|it| !it.is_empty());
        let shown = |key: &str| given(key).filter(|_| sees_config);
        let (plugin, settings) = (self.plugin(&config), Settings::from_iter(config.iter()));
        let effects = plugin.map(|it| it.connector().description().effects).unwrap_or_default();
        let systems = effects.systems.iter().filter_map(|it| Some(origin(shown(it.0)?, it.1)));
        let mut job = self.job_health(name);
        self.add_stale_tables(&mut job);
        let is_scheduled = given(INTERVAL.name).is_some_and(|it| it != "0");
        job.warnings.extend(self.verification_warning(name, is_scheduled));
        job.owner = owner.map(|it| format!("User:{}", it.name));
        if matches!(plugin, Some(Plugin::Source(_))) {
            job.slot = self.slot(name, &config);
        }
        if !sees_config {
            job.hide_details();
        }
        if plugin.is_some_and(|it| effects.may_drop(it.connector().settings(), &settings)) {
            job.skipped = None;
        }
        let mut topics = BTreeSet::from_iter(self.worker().statuses().topics(name));
        if matches!(plugin, Some(Plugin::Sink(_))) {
            if let Some(list) = shown("topics") {
                topics = list.split(',').map(|it| it.trim().to_owned()).collect();
            }
            let group = given("consumer.override.group.id")
                .or_else(|| worker.all.given("consumer.group.id"))
                .map_or_else(|| format!("{SINK_GROUP_PREFIX}{name}"), str::to_owned);
            let dead_letters = shown("errors.deadletterqueue.topic.name").map(str::to_owned);
            job.kind = "sink".to_owned();
            let flush_ms = i64::try_from(worker.flush_interval.as_millis()).unwrap_or(i64::MAX);
            let holding_ms =
                plugin.map_or(0, |it| effects.holding_ms(it.connector().settings(), &settings));
            job.commit_interval_ms = Some(flush_ms.saturating_add(holding_ms));
            job.reads.extend(topics.into_iter().map(Endpoint::Topic));
            job.reads.push(Endpoint::Group(group));
            job.writes.extend(systems.map(Endpoint::External));
            job.writes.extend(dead_letters.map(Endpoint::Topic));
            for setting in [reporter::RESULTS.name.name, reporter::ERRORS.name.name] {
                let topic =
                    shown(setting).map(|it| Endpoint::Topic(it.replace("${connector}", name)));
                let topic = topic.filter(|it| !job.writes.contains(it));
                job.writes.extend(topic);
            }
        } else {
            if topics.is_empty() {
                topics.extend(shown("topic").or_else(|| shown("kafka.topic")).map(str::to_owned));
            }
            job.kind = "source".to_owned();
            job.reads.extend(systems.map(Endpoint::External));
            job.writes.extend(topics.into_iter().map(Endpoint::Topic));
        }
        Some(job)
    }

    /// Whoever starts a verification sees its failure, so only a schedule warns of one.
    fn verification_warning(&self, name: &str, is_scheduled: bool) -> Option<(String, String)> {
        let report = self.worker().statuses().verification(name)?;
        match report.verdict {
            _ if report.differing_rows > 0 => {
                Some((JobStatus::COPY_DIFFERS.to_owned(), report.summary))
            }
            Verdict::Unknown if is_scheduled => Some(("verification".to_owned(), report.summary)),
            _ => None,
        }
    }

    /// The worst state of the connector and its tasks, and what this worker's tasks have skipped.
    pub(crate) fn job_health(&self, name: &str) -> JobStatus {
        let statuses = self.worker().statuses();
        let tasks = self.task_statuses(name).into_iter().map(|(_, status)| status);
        let worst = tasks.chain(statuses.connector(name)).max_by_key(job_state);
        let mut job = JobStatus {
            name: name.to_owned(),
            state: worst.as_ref().map_or(JobState::Starting, job_state),
            reason: worst.and_then(|it| it.trace),
            ..JobStatus::default()
        };
        let mut here = BTreeMap::new();
        // The lock is held while tasks start and stop.
        if let Ok(running) = self.0.running.try_lock() {
            let mut sum = RecordCounts::default();
            let now_ms = self.worker().env().clock().wall_ms();
            for (id, task) in running.tasks.range(tasks_of(name)) {
                here.insert(id.task, Arc::clone(&task.counts));
                // A paused task does not read, so its stream cannot tell what waits.
                if job.state != JobState::Paused
                    && let Some(capture) = &*task.counts.capture.lock()
                {
                    job.lag_ms = job.lag_ms.max(capture.meter.lag_ms(now_ms));
                }
                let errors = &task.counts.errors;
                sum.processed += task.counts.records_in.load(Ordering::Relaxed);
                sum.rejected += errors.records_skipped.load(Ordering::Relaxed);
                if job.last_rejection.is_none() {
                    job.last_rejection.clone_from(&errors.last_rejection.lock());
                }
            }
            (job.skipped, job.counts) = (Some(sum.rejected), Some(sum));
        }
        job.warnings.extend(self.warnings(name, &here, |_| true));
        job
    }
}

fn job_state(status: &Status) -> JobState {
    match status.state {
        State::Running if status.trace.is_some() => JobState::Retrying,
        State::Running => JobState::Running,
        State::Unassigned | State::Restarting => JobState::Starting,
        State::Paused | State::Stopped => JobState::Paused,
        State::Failed => JobState::Failed,
    }
}

/// Keeps only the scheme and the hosts, since any other part can hold a secret. It leaves out the
/// hosts too if they could be a piece of an unescaped password.
fn origin(address: &str, default_scheme: &str) -> String {
    let is_plain = |text: &str| text.chars().all(|c| c.is_alphanumeric() || ".:,-_+[]".contains(c));
    let split = address.split_once("://").filter(|it| is_plain(it.0));
    let (scheme, rest) = split.unwrap_or((default_scheme, address));
    let (authority, tail) = rest.split_at(rest.find(['/', '?', ';', '#']).unwrap_or(rest.len()));
    let hosts = authority.rsplit('@').next().filter(|it| is_plain(it) && !tail.contains('@'));
    format!("{scheme}://{}", hosts.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_origin_has_no_credentials() {
        for (address, expected) in [
            ("https://ann:secret@hooks/secret?key=secret", "https://hooks"),
            ("jdbc:postgresql://db:5432/shop?password=secret", "jdbc:postgresql://db:5432"),
            ("jdbc:sqlserver://db;password=a@secret", "jdbc:sqlserver://"),
            ("mongodb://ann:secret/a@db", "mongodb://"),
            ("host=db password=secret", "x://"),
            ("a:1,b:2", "x://a:1,b:2"),
        ] {
            assert_eq!(super::origin(address, "x"), expected);
        }
    }
}
