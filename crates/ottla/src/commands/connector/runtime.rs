//! The commands that say where a connector runs, and those that may need the scan of `plugin.path`.

use std::io::IsTerminal as _;

use connect::ConnectorFile;
use connect_client::{ConnectorStatus, connector_path};
use serde::Deserialize as _;
use serde_json::Value;
use web::Method;

use super::{Worker, array, printable, shown, text};

/// Workers of Apache Kafka tell only classes and versions.
const PLUGINS: &str = "/connector-plugins?expand=about";

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("{0}")]
    Worker(String),
    #[error("the worker's status of the connector is invalid: {0}")]
    Status(#[from] serde_json::Error),
}

/// The connector classes. A person gets the built-in ones at once, with a warning while the jars are
/// being scanned. A script waits as long as the worker does.
pub(super) async fn available(worker: &Worker) -> Result<Value, Error> {
    let wait = if std::io::stdout().is_terminal() { 2 } else { 90 };
    worker.get(&format!("{PLUGINS}&wait={wait}")).await.map_err(Error::Worker)
}

/// The description of a connector class. Only a class that is not built in waits for the scan.
pub(super) async fn plugin(worker: &Worker, class: &str) -> Result<Value, Error> {
    for query in ["&java=false", ""] {
        let all: Value = worker.get(&format!("{PLUGINS}{query}")).await.map_err(Error::Worker)?;
        let is_named = |it: &&Value| convert::names_class(&text(it, "class"), class);
        if let Some(found) = array(&all).iter().find(is_named) {
            return Ok(found.clone());
        }
    }
    Err(Error::Worker(format!(
        "unknown connector class {class}: it is neither built in nor in a jar of the Java worker; \
         list the classes with `ottla connector list --available`, or add its jar to plugin.path"
    )))
}

/// Saves a config. The warnings are those of its connection test, such as a mask that matches no
/// column; Apache Kafka's workers have no such test.
pub(super) async fn create(worker: &Worker, file: &ConnectorFile) -> Result<String, Error> {
    let name = &file.name;
    let report = worker.test(file).await.unwrap_or_default();
    let steps = array(&report["steps"]).iter().filter(|step| step["outcome"] == "warning");
    let steps = steps.filter(|step| step["name"] != "runtime");
    let mut warnings = Vec::from_iter(steps.map(|step| text(step, "detail")));
    let body = serde_json::to_string(&file.settings).unwrap_or_default();
    let path = connector_path(name, "/config?expand=runtime");
    let saved = worker.ask(Method::PUT, path, Some(body)).await.map_err(Error::Worker)?;
    // The test may have given up on a JVM that was starting.
    for warning in warnings_of(&saved) {
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }
    let lines = lines(&saved, &warnings);
    Ok(format!("{lines}saved connector {name}; check it with `ottla connector status {name}`\n"))
}

/// Returns what to print, and whether nothing has failed.
pub(super) async fn status(worker: &Worker, name: &str) -> Result<(String, bool), Error> {
    let path = connector_path(name, "/status?expand=skipped&expand=runtime");
    let body: Value = worker.get(&path).await.map_err(Error::Worker)?;
    let status = ConnectorStatus::deserialize(&body)?;
    let (states, is_good) = shown(&status, &worker.task_warnings(name, &status).await);
    let failed = body["failed_tables"].as_object().into_iter().flatten();
    let failed = String::from_iter(failed.map(|(table, cause)| {
        let cause = printable(cause.as_str().unwrap_or_default());
        format!("table {}: FAILED\n  {cause}\n", printable(table))
    }));
    let shown = format!("{states}{failed}{}", lines(&body, &warnings_of(&body)));
    Ok((shown, is_good && failed.is_empty()))
}

fn warnings_of(body: &Value) -> Vec<String> {
    array(&body["warnings"]).iter().filter_map(Value::as_str).map(printable).collect()
}

/// A worker names the runtime only if it has more than one.
fn lines(body: &Value, warnings: &[String]) -> String {
    let mut out = match (text(body, "runtime").as_str(), text(body, "runtime_reason").as_str()) {
        ("", _) => String::new(),
        (runtime, "") => format!("runtime: {runtime}\n"),
        (runtime, reason) => format!("runtime: {runtime}, because {reason}\n"),
    };
    out.extend(warnings.iter().map(|it| format!("warning: {it}\n")));
    out
}
