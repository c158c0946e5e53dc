//! `ottla connector --format json`: the worker's own JSON.

use cli::ClusterOptions;
use connect_client::{ConnectorStatus, State, connector_path};
use serde::Deserialize as _;
use serde_json::Value;

use super::runtime::{self, Error};
use super::{ConnectorCommand, LIST_PATH, Worker, connector};

/// Returns what to print, and whether all is good. A command that only changes something confirms
/// that on standard error, as the other commands do.
pub(super) async fn run(
    worker: &Worker,
    command: ConnectorCommand,
    options: &ClusterOptions,
) -> Result<(String, bool), Error> {
    let (value, is_good) = match command {
        ConnectorCommand::List { available: true } => (runtime::available(worker).await?, true),
        ConnectorCommand::List { available: false } => {
            (worker.get(LIST_PATH).await.map_err(Error::Worker)?, true)
        }
        ConnectorCommand::Status { name } => status(worker, &name).await?,
        ConnectorCommand::Test { file } => {
            let file = connector(&file).map_err(Error::Worker)?;
            let report = worker.test(&file).await.map_err(Error::Worker)?;
            let has_passed = report["passed"] == true;
            (report, has_passed)
        }
        change => {
            let done = Box::pin(worker.run(change, options)).await;
            let (text, is_good) = done.map_err(Error::Worker)?;
            eprint!("{text}");
            return Ok((String::new(), is_good));
        }
    };
    Ok((format!("{value:#}\n"), is_good))
}

/// Returns a connector's status with the warnings of its tasks, and whether nothing has failed.
async fn status(worker: &Worker, name: &str) -> Result<(Value, bool), Error> {
    let path = connector_path(name, "/status?expand=skipped&expand=runtime");
    let mut value: Value = worker.get(&path).await.map_err(Error::Worker)?;
    let status = ConnectorStatus::deserialize(&value)?;
    let mut warnings = worker.task_warnings(name, &status).await;
    let tasks = value.get_mut("tasks").and_then(Value::as_array_mut).into_iter().flatten();
    for (task, known) in tasks.zip(&status.tasks) {
        if let (Some(task), Some(texts)) = (task.as_object_mut(), warnings.remove(&known.id)) {
            task.insert("warnings".to_owned(), texts.into());
        }
    }
    let is_good = status.connector.state != State::Failed && status.tasks_in(&State::Failed) == 0;
    let has_failed_table = value.get("failed_tables").is_some();
    Ok((value, is_good && !has_failed_table))
}
