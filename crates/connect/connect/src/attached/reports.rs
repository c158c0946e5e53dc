//! The connectors of another cluster in the job list and in the metrics.

use job_status::{Endpoint, JobState, JobStatus, Viewer};
use metrics::Text;
use metrics::table::connect as table;
use security::{Operation, ServiceResource};
use serde_json::Value;
use system_topics::jobs::SINK_GROUP_PREFIX;

use super::placement::ignored_settings;
use super::remote::{Remote, is_unreported};
use super::{items, text};
use crate::api::implied_operations;
use crate::herder::Herder;
use crate::java::{JavaWorker, State};
use crate::settings::WorkerSettings;

const POSTGRES: &str = "io.debezium.connector.postgresql.PostgresConnector";
const UNCHECKED_SLOT: &str = "after a restore or failover, this jar skips changes without an error; \
    set offset.mismatch.strategy=trust_offset, and if there has been one, reset its offsets";

/// Whether Debezium would go on from a slot that is ahead of its offset, though nobody has chosen that.
pub(super) fn may_skip_changes(config: &Value) -> bool {
    let value = |name: &str| text(&config[name]).trim().to_ascii_lowercase();
    convert::names_class(POSTGRES, text(&config["connector.class"]).trim())
        && value("offset.mismatch.strategy").is_empty()
        && value("lsn.flush.mode") != "manual"
        && value("flush.lsn.source") != "false"
}

fn is_hidden(native: Option<&Herder>, name: &str) -> bool {
    native.is_some_and(|it| it.existing(name).is_ok())
}

impl Remote {
    /// The connectors that the REST API would show to the viewer, except for those that `native` hides.
    pub fn jobs(&self, native: Option<&Herder>, viewer: &dyn Viewer) -> Vec<JobStatus> {
        let (polled, mut jobs) = (self.polled.lock(), Vec::new());
        if self.is_attached() && !viewer.may_on_cluster(Operation::Alter) {
            return jobs;
        }
        for (name, entry) in &polled.connectors {
            let implied = implied_operations(&|it| viewer.may_on_cluster(it), false);
            let acl_name = ServiceResource::Connector.acl_name(name);
            let may =
                |it: Operation| viewer.decided(it, &acl_name).unwrap_or_else(|| it.is_in(implied));
            if is_hidden(native, name) || !may(Operation::Describe) {
                continue;
            }
            let (mut job, sees_config) =
                (job_of(name, &entry["status"]), may(Operation::DescribeConfigs));
            if let Some(error) = &polled.error {
                (job.state, job.reason) = (JobState::Unknown, Some(error.to_string()));
            }
            // An attached cluster may use other brokers.
            if let Some(worker) = self.worker() {
                add_endpoints(&mut job, entry, worker.settings(), sees_config);
                let ignored = ignored_settings(worker, &entry["info"]["config"]).join("; ");
                if !ignored.is_empty() {
                    job.reason.get_or_insert_with(|| ignored.clone());
                    job.warnings.insert("settings".to_owned(), ignored);
                }
                if may_skip_changes(&entry["info"]["config"]) {
                    job.warnings.insert("slot".to_owned(), UNCHECKED_SLOT.to_owned());
                    job.reason.get_or_insert_with(|| UNCHECKED_SLOT.to_owned());
                }
            }
            if !sees_config {
                job.hide_details();
            }
            jobs.push(job);
        }
        jobs
    }

    /// Adds the series of these clusters to a page of metrics.
    pub fn add_metrics(remotes: &[Self], native: Option<&Herder>, page: Vec<u8>) -> Vec<u8> {
        let mut pages =
            Vec::from_iter(remotes.iter().filter_map(|it| Some((None, it.metrics(native)?))));
        if pages.is_empty() {
            return page;
        }
        pages.insert(0, (None, page));
        let mut merged = Text::default();
        merged.merge(&pages);
        merged.take()
    }

    fn metrics(&self, native: Option<&Herder>) -> Option<Vec<u8>> {
        let (polled, mut page) = (self.polled.lock(), Text::default());
        let is_up = polled.error.is_none() && !polled.connectors.values().any(is_unreported);
        if !polled.has_run || (is_up && !self.is_attached() && polled.connectors.is_empty()) {
            return None;
        }
        page.one(&table::REMOTE_UP, [self.name()], is_up);
        // Each node reports what its own Java worker runs.
        let state = self.worker().map(JavaWorker::state);
        let is_local = |part: &Value| match &state {
            Some(State::Ready { worker_id, .. }) => part["worker_id"] == *worker_id,
            other => other.is_none(),
        };
        let shown = polled.connectors.iter().filter(|it| is_up && !is_hidden(native, it.0));
        let shown = Vec::from_iter(shown.map(|(name, entry)| (name.as_str(), &entry["status"])));
        write_states(&mut page, &shown, &is_local);
        if let Some(worker) = self.worker() {
            worker.write_counters(&mut page, &|name| shown.iter().any(|it| it.0 == name));
        }
        Some(page.take())
    }
}

fn write_states(page: &mut Text, statuses: &[(&str, &Value)], is_local: &dyn Fn(&Value) -> bool) {
    let state = |part: &Value| text(&part["state"]).to_lowercase();
    let mut family = page.family(&table::CONNECTOR_STATUS);
    for &(name, status) in statuses.iter().filter(|it| is_local(&it.1["connector"])) {
        family.sample([name, &state(&status["connector"])], true);
    }
    let mut family = page.family(&table::TASK_STATUS);
    for &(name, status) in statuses {
        for task in items(&status["tasks"]).iter().filter(|it| is_local(it)) {
            family.sample([name, &task["id"].to_string(), &state(task)], true);
        }
    }
    for (metric, counted) in [
        (&table::TOTAL_TASKS, None),
        (&table::RUNNING_TASKS, Some("RUNNING")),
        (&table::PAUSED_TASKS, Some("PAUSED")),
        (&table::FAILED_TASKS, Some("FAILED")),
        (&table::UNASSIGNED_TASKS, Some("UNASSIGNED")),
        (&table::RESTARTING_TASKS, Some("RESTARTING")),
    ] {
        let mut family = page.family(metric);
        let counts = |task: &&Value| is_local(task) && counted.is_none_or(|it| task["state"] == it);
        for &(name, status) in statuses {
            family.sample([name], items(&status["tasks"]).iter().filter(counts).count());
        }
    }
}

fn job_of(name: &str, status: &Value) -> JobStatus {
    let state = |part: &Value| match text(&part["state"]) {
        "RUNNING" | "UNASSIGNED" if part["trace"].is_string() => JobState::Retrying,
        "RUNNING" => JobState::Running,
        "UNASSIGNED" | "RESTARTING" => JobState::Starting,
        "PAUSED" | "STOPPED" => JobState::Paused,
        "FAILED" => JobState::Failed,
        _ => JobState::Unknown,
    };
    let worst = items(&status["tasks"]).iter().fold(&status["connector"], |worst, task| {
        if state(task) > state(worst) { task } else { worst }
    });
    // The messages of a stack trace, without its frames.
    let messages = text(&worst["trace"]).lines().filter(|it| !it.starts_with('\t'));
    JobStatus {
        kind: if status["type"] == "sink" { "sink" } else { "source" }.to_owned(),
        name: name.to_owned(),
        state: state(worst),
        reason: Some(Vec::from_iter(messages).join("; ")).filter(|it| !it.is_empty()),
        ..JobStatus::default()
    }
}

fn add_endpoints(job: &mut JobStatus, entry: &Value, worker: &WorkerSettings, sees_config: bool) {
    let config = &entry["info"]["config"];
    let topics = |setting: &str| {
        let names = text(&config[setting]).split(',').map(str::trim);
        let names = names.filter(|it| sees_config && !it.is_empty());
        Vec::from_iter(names.map(|it| Endpoint::Topic(it.to_owned())))
    };
    job.writes
        .extend(items(&entry["topics"]).iter().map(|it| Endpoint::Topic(text(it).to_owned())));
    if job.kind == "sink" {
        let group = config["consumer.override.group.id"].as_str();
        let group = group.or_else(|| worker.all.given("consumer.group.id"));
        let group = group.map_or_else(|| format!("{SINK_GROUP_PREFIX}{}", job.name), str::to_owned);
        job.reads = topics("topics");
        job.reads.push(Endpoint::Group(group));
        job.writes = topics("errors.deadletterqueue.topic.name");
        job.commit_interval_ms = i64::try_from(worker.flush_interval.as_millis()).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slot_that_advances_unchecked_may_skip_changes() {
        for (name, value, expected) in [
            ("lsn.flush.mode", "connector", true),
            ("lsn.flush.mode", "manual", false),
            ("offset.mismatch.strategy", "trust_offset", false),
            ("connector.class", "a.Mqtt", false),
        ] {
            let mut config = serde_json::json!({"connector.class": POSTGRES});
            config[name] = value.into();
            assert_eq!(may_skip_changes(&config), expected, "{name}");
        }
    }

    #[test]
    fn a_job_has_the_state_and_the_messages_of_its_worst_task() {
        let failed = serde_json::json!({"state": "FAILED", "trace": "A\n\tat b\nCaused by: C\n"});
        let status = serde_json::json!({"connector": {"state": "RUNNING"}, "tasks": [failed]});
        let job = job_of("x", &status);
        assert_eq!((job.state, job.reason.as_deref()), (JobState::Failed, Some("A; Caused by: C")));
        assert_eq!(job_of("x", &Value::Null).state, JobState::Unknown);
    }
}
