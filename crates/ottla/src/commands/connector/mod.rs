//! `ottla connector`: connectors of a worker, over its REST interface.

mod debezium;
mod delete;
mod iceberg;
mod iceberg_config;
mod json;
mod moving;
mod reset;
mod runtime;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use cli::client_file::{credentials, tls_settings, with_login};
use cli::discovery::Service;
use cli::{ClusterOptions, Format};
use connect::{ConnectorFile, RestAddress};
use connect_client::{
    Client, ConnectorList, ConnectorStatus, Error, Reply, State, connector_path, request,
};
use connector_exec::{EXAMPLES, PATH};
use env::{Env, OsOptions};
use serde::de::DeserializeOwned;
use serde_json::Value;
use web::Method;
use web::url::encode;

use crate::launch::start::read;

const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// A worker may first start a JVM, which scans its plugins.
const PLUGIN_TIMEOUT: Duration = Duration::from_secs(250);
const LOCAL_URL: &str = "http://localhost:8083";
const LIST_PATH: &str = "/connectors?expand=status&expand=skipped&expand=runtime";
const INVALID_URL: &str =
    "invalid Kafka Connect URL: expected http://host:port or http://name:password@host:port";

/// Lists, creates, tests and deletes Kafka Connect connectors.
///
/// Example: ottla connector list --available
#[derive(Debug, Args)]
pub struct ConnectorArguments {
    #[command(subcommand)]
    command: Option<ConnectorCommand>,
    /// The URL of the Kafka Connect REST API (or OTTLA_CONNECT). The default is that of the cluster,
    /// or port 8083 of localhost.
    #[arg(long, global = true, env = "OTTLA_CONNECT", hide_env = true, value_name = "URL")]
    connect: Option<String>,
    #[command(flatten)]
    cluster: ClusterOptions,
}

impl ConnectorArguments {
    fn local_service(&self, env: &Env) -> Result<Option<Service>, kafka_tools::error::Error> {
        let is_offline = matches!(self.command, Some(ConnectorCommand::New { class: None, .. }));
        if is_offline {
            return Ok(None);
        }
        let mut cluster = self.cluster.clone();
        // Beside a worker's URL, `move` takes the server for an Iceberg table.
        if self.connect.is_some() && matches!(self.command, Some(ConnectorCommand::Move { .. })) {
            cluster.server = None;
        }
        Service::by_default(env, self.connect.as_deref(), &cluster, &system_topics::CONNECT)
    }
}

#[derive(Debug, Subcommand)]
enum ConnectorCommand {
    /// Lists connectors and the state of their tasks.
    List {
        /// Lists the available connector plugins instead.
        #[arg(long)]
        available: bool,
    },
    /// Writes a template: an external connector script, or a connector config.
    New {
        /// The file to create: .py for a Python source, .mjs for a Node.js sink, .json for a
        /// connector config.
        file: PathBuf,
        /// The connector class for a .json file; see `ottla connector list --available`.
        class: Option<String>,
    },
    /// Creates a connector, or updates its config.
    Create {
        /// The connector config, as Kafka Connect JSON or properties.
        file: PathBuf,
    },
    /// Shows the state of a connector and its tasks, with their errors and warnings.
    Status { name: String },
    /// Tests a connector config step by step, without creating the connector.
    Test {
        /// The connector config, as Kafka Connect JSON or properties.
        file: PathBuf,
    },
    /// Pauses a connector. Its offsets are kept.
    Pause { name: String },
    /// Resumes a paused or stopped connector.
    Resume { name: String },
    /// Restarts a connector and its failed tasks.
    Restart { name: String },
    /// Dismisses warnings about past events, such as a skipped TRUNCATE or a rounded value.
    DismissWarnings { name: String },
    /// Makes a connector start over, or removes the offsets that a deleted source connector has left.
    /// A running connector is stopped meanwhile.
    ResetOffsets(reset::ResetArguments),
    /// Deletes a connector. Its topics and the data it wrote are kept. So are its offsets, unless it
    /// has created a replication slot, which is dropped together with them.
    Delete {
        name: String,
        /// Confirms that the replication slot is dropped. Without it, the command only shows that.
        #[arg(long)]
        yes: bool,
        /// Keeps the replication slot and the offsets, for another connector of this name.
        #[arg(long)]
        keep_slot: bool,
    },
    /// Drops the replication slot that a deleted connector has created, and removes its offsets.
    DropSlot {
        name: String,
        /// Drops the slot. Without it, the command only shows it.
        #[arg(long)]
        yes: bool,
        /// Keeps the slot and stops reporting it, as for a database that is gone.
        #[arg(long, conflicts_with = "yes")]
        forget: bool,
    },
    /// Migrates a connector with its config and offsets between Kafka Connect clusters, such as
    /// from Apache Kafka to Ottla, or back. An Iceberg sink becomes its topic's table, in the cluster
    /// of `--server`.
    Move {
        name: String,
        /// The source cluster; the destination is --connect.
        #[arg(long, value_name = "URL", conflicts_with = "to", required_unless_present = "to")]
        from: Option<String>,
        /// The destination cluster; the source is --connect.
        #[arg(long, value_name = "URL")]
        to: Option<String>,
        /// Runs it from the destination's jars, even if its classes are built in.
        #[arg(long)]
        java: bool,
    },
}

/// Runs a command. The exit code is 1 after an error, and after a test that found one.
pub fn run(arguments: ConnectorArguments) -> ExitCode {
    let result = Env::os(&OsOptions::default()).map_err(Box::from).and_then(|env| {
        // The search for the worker blocks, so it cannot run inside the runtime.
        let own = arguments.local_service(&env)?;
        env.block_on(run_in(&env, own, arguments))
    });
    match result {
        Ok((text, is_good)) => {
            // Whoever closed it does not want to read.
            let _ = std::io::stdout().write_all(text.as_bytes());
            if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("ottla: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the command in `env`, and returns its output and whether it has succeeded. `own` is the
/// worker that was found in the cluster.
///
/// # Errors
/// If the arguments are invalid, or a request fails.
pub async fn run_in(
    env: &Env,
    own: Option<Service>,
    mut arguments: ConnectorArguments,
) -> Result<(String, bool), Box<dyn std::error::Error>> {
    let at = worker_address(env, own, arguments.connect.as_deref(), &arguments.cluster)?;
    let worker = Worker { env: env.clone(), at };
    let command = arguments.command.take().unwrap_or(ConnectorCommand::List { available: false });
    Ok(match arguments.cluster.format {
        Format::Table => Box::pin(worker.run(command, &arguments.cluster)).await?,
        Format::Json => Box::pin(json::run(&worker, command, &arguments.cluster)).await?,
    })
}

/// The worker that was found in the cluster, or else the one at `url`, with the login of `options`.
pub(super) fn worker_address(
    env: &Env,
    own: Option<Service>,
    url: Option<&str>,
    options: &ClusterOptions,
) -> Result<RestAddress, Box<dyn std::error::Error>> {
    let url = own.as_ref().map(|it| it.url.as_str()).or(url).unwrap_or(LOCAL_URL);
    let at = RestAddress::parse(url).ok_or(INVALID_URL)?;
    if let Some(own) = own {
        return Ok(at.with_client(tls_settings(&own.properties), own.login_with(options.login()?)));
    }
    let client = with_login(env, options, options.config.as_deref())?;
    Ok(at.with_client(tls_settings(&client), credentials(&client)))
}

/// By task.
type TaskWarnings = BTreeMap<u32, Vec<String>>;

struct Worker {
    env: Env,
    at: RestAddress,
}

impl Worker {
    fn new(env: &Env, url: &str) -> Result<Self, String> {
        let at = RestAddress::parse(url).ok_or(INVALID_URL)?;
        Ok(Worker { env: env.clone(), at })
    }

    /// Returns what to print, and whether all is good.
    async fn run(
        &self,
        command: ConnectorCommand,
        flags: &ClusterOptions,
    ) -> Result<(String, bool), String> {
        let text = match command {
            ConnectorCommand::List { available: true } => {
                plugin_table(&runtime::available(self).await.map_err(|it| it.to_string())?)
            }
            ConnectorCommand::List { available: false } => {
                status_table(&self.get(LIST_PATH).await?)
            }
            ConnectorCommand::New { file, class: None } => new_program(&self.env, &file)?,
            ConnectorCommand::New { file, class: Some(class) } => {
                let plugin = runtime::plugin(self, &class).await.map_err(|it| it.to_string())?;
                new_settings(&self.env, &file, &plugin)?
            }
            ConnectorCommand::Create { file } => {
                runtime::create(self, &connector(&file)?).await.map_err(|it| it.to_string())?
            }
            ConnectorCommand::Status { name } => {
                return runtime::status(self, &name).await.map_err(|it| it.to_string());
            }
            ConnectorCommand::Test { file } => {
                return Ok(tested(&self.test(&connector(&file)?).await?));
            }
            ConnectorCommand::Pause { name } => {
                self.change(Method::PUT, connector_path(&name, "/pause")).await?
            }
            ConnectorCommand::Resume { name } => {
                self.change(Method::PUT, connector_path(&name, "/resume")).await?
            }
            ConnectorCommand::Restart { name } => {
                let path = connector_path(&name, "/restart?includeTasks=true&onlyFailed=true");
                self.change(Method::POST, path).await?
            }
            ConnectorCommand::DismissWarnings { name } => {
                self.dismiss_warnings(&name).await.map_err(|it| it.to_string())?;
                String::new()
            }
            ConnectorCommand::ResetOffsets(arguments) => {
                Box::pin(reset::run(self, &arguments)).await.map_err(|it| it.to_string())?
            }
            ConnectorCommand::Delete { name, yes, keep_slot } => {
                let deleted = Box::pin(delete::connector(self, &name, yes, keep_slot)).await;
                return deleted.map_err(|it| it.to_string());
            }
            ConnectorCommand::DropSlot { name, yes, forget } => {
                let dropped = Box::pin(delete::left_slots(self, &name, yes, forget)).await;
                return dropped.map_err(|it| it.to_string());
            }
            ConnectorCommand::Move { name, from, to, java } => {
                let goes_away = to.is_some();
                let other = Worker::new(&self.env, &from.or(to).unwrap_or_default())?;
                let sink = iceberg::move_sink(&name, &other, self, flags);
                let moved = if goes_away || java { Ok(None) } else { Box::pin(sink).await };
                if let Some(text) = moved.map_err(|it| it.to_string())? {
                    return Ok((text, true));
                }
                let sides = if goes_away { (self, &other) } else { (&other, self) };
                moving::move_connector(&self.env, &name, sides, java).await?
            }
        };
        Ok((text, true))
    }

    async fn dismiss_warnings(&self, name: &str) -> Result<(), runtime::Error> {
        let status: ConnectorStatus =
            self.get(&connector_path(name, "/status")).await.map_err(runtime::Error::Worker)?;
        // Without a task, the worker says why there is nothing to dismiss.
        for task in 0..status.tasks.len().max(1) {
            let path = connector_path(name, &format!("/tasks/{task}/dismiss-warnings"));
            self.change(Method::POST, path).await.map_err(runtime::Error::Worker)?;
        }
        Ok(())
    }

    /// Returns the warnings of each running task that can have some.
    async fn task_warnings(&self, name: &str, status: &ConnectorStatus) -> TaskWarnings {
        let mut all = TaskWarnings::new();
        for task in &status.tasks {
            // Workers without the count of skipped records do not have the route either.
            if task.status.state != State::Running || task.status.skipped.is_none() {
                continue;
            }
            let path = connector_path(name, &format!("/tasks/{}/warnings", task.id));
            let warnings = match self.ask(Method::GET, path, None).await {
                Ok(found) => {
                    let texts = array(&found["warnings"]).iter().filter_map(Value::as_str);
                    texts.map(str::to_owned).collect()
                }
                Err(error) => vec![format!("cannot read the task's warnings: {error}")],
            };
            all.insert(task.id, warnings);
        }
        all
    }

    async fn test(&self, file: &ConnectorFile) -> Result<Value, String> {
        let class = file.settings.get("connector.class");
        let class = class.ok_or("the connector config has no connector.class")?;
        let path = format!("/connector-plugins/{}/config/test", encode(class));
        let mut settings = file.settings.clone();
        settings.entry("name".to_owned()).or_insert_with(|| file.name.clone());
        self.ask(Method::PUT, path, Some(serde_json::to_string(&settings).unwrap_or_default()))
            .await
    }

    async fn change(&self, method: Method, path: String) -> Result<String, String> {
        self.ask(method, path, None).await.map(|_| String::new())
    }

    async fn ask(
        &self,
        method: Method,
        target: String,
        body: Option<String>,
    ) -> Result<Value, String> {
        let reply = self.request(method, &target, body).await;
        reply.map(|it| it.body).map_err(|error| self.explain(&error, &target))
    }

    async fn get<T: DeserializeOwned>(&self, target: &str) -> Result<T, String> {
        let reply = self.request(Method::GET, target, None).await;
        reply.and_then(|it| it.parse()).map_err(|error| self.explain(&error, target))
    }

    /// Prints the warnings of the response.
    async fn request(
        &self,
        method: Method,
        target: &str,
        body: Option<String>,
    ) -> Result<Reply, Error> {
        let timeout = timeout(&method, target);
        let request = request(method, target, body.unwrap_or_default());
        let reply = Client::new(&self.env, &self.at).call(request, timeout).await?;
        for warning in &reply.warnings {
            eprintln!("warning: {}", printable(warning));
        }
        Ok(reply)
    }

    /// Describes the error of a request, with what to do about it.
    fn explain(&self, error: &Error, target: &str) -> String {
        let unexpected = |what: &str| {
            format!(
                "{} responded with {what}; check that this is the URL of the Kafka Connect REST \
                 API (--connect, usually port 8083)",
                self.at.url()
            )
        };
        match error {
            Error::Unreachable(_) => format!(
                "{error}. Check that Kafka Connect is running there, or pass its URL with --connect"
            ),
            Error::Unauthorized(_) => {
                "the worker requires authentication: use --user, --config or --connect \
                 http://name:password@host:port"
                    .to_owned()
            }
            Error::Rejected { status: 404, .. } if target.starts_with("/connectors/") => {
                format!("{error}; list the connectors with `ottla connector list`")
            }
            Error::Rejected { .. } => error.to_string(),
            Error::NoRoute { status, .. } => unexpected(&format!("HTTP status {status}")),
            Error::Invalid(_) => unexpected("a body that is not JSON of Kafka Connect"),
        }
    }
}

/// Any change may need a plugin, but of the reads only those of plugins and offsets do.
fn timeout(method: &Method, target: &str) -> Duration {
    let needs_plugin = *method != Method::GET
        || target.starts_with("/connector-plugins")
        || target.ends_with("/offsets");
    if needs_plugin { PLUGIN_TIMEOUT } else { READ_TIMEOUT }
}

fn connector(path: &Path) -> Result<ConnectorFile, String> {
    let content = read(path).map_err(|error| error.to_string())?;
    ConnectorFile::read(&content).map_err(|error| format!("{}: {error}", path.display()))
}

/// Writes the example for the end of a file's name, and returns what to do with it.
fn new_program(env: &Env, file: &Path) -> Result<String, String> {
    let path = file.display();
    let example = EXAMPLES.iter().find(|(end, _)| file.to_string_lossy().ends_with(end));
    let (_, text) = example.ok_or_else(|| {
        format!(
            "cannot choose a template for {path}: use a .py or .mjs file, or a .json file \
             followed by a connector class"
        )
    })?;
    write_new(env, file, text)?;
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
    let folder = folder.unwrap_or_else(|| Path::new(".")).display();
    Ok(format!(
        "created the external connector {path}; to run it:\nchmod +x {path}\nottla start \
         --override connect.{PATH}={folder}\n"
    ))
}

/// Writes the example of a connector's settings.
fn new_settings(env: &Env, file: &Path, plugin: &Value) -> Result<String, String> {
    let mut config = plugin["example"].as_object().cloned().unwrap_or_default();
    config.insert("connector.class".to_owned(), plugin["class"].clone());
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    let text = serde_json::to_string_pretty(&serde_json::json!({"name": name, "config": config}));
    write_new(env, file, &(text.unwrap_or_default() + "\n"))?;
    let path = file.display();
    Ok(format!("edit {path}, then run: ottla connector test {path}\n"))
}

fn write_new(env: &Env, file: &Path, text: &str) -> Result<(), String> {
    let fail = |error: std::io::Error| format!("{}: {error}", file.display());
    if env.files().exists(file).map_err(fail)? {
        return Err(format!("{} already exists; choose another file name", file.display()));
    }
    if let Some(folder) = file.parent() {
        env.files().create_dir_all(folder).map_err(fail)?;
    }
    env.files().write_atomically(file, text.as_bytes()).map_err(fail)
}

pub(super) fn array(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// A text without signs that a terminal would obey.
pub(super) fn text(value: &Value, name: &str) -> String {
    printable(value.get(name).and_then(Value::as_str).unwrap_or_default())
}

/// Removes what a terminal would obey.
pub(super) fn printable(text: &str) -> String {
    text.replace(|it: char| it.is_control() && it != '\n', " ")
}

pub(super) fn table<const N: usize>(
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let rows: Vec<[String; N]> = std::iter::once(head.map(str::to_owned)).chain(rows).collect();
    let widths: [usize; N] = std::array::from_fn(|column| {
        rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default()
    });
    let mut out = String::new();
    for row in rows {
        let mut line = String::new();
        for (cell, width) in row.iter().zip(widths) {
            // `format!` panics at a width above 65,535.
            line.push_str(cell);
            line.push_str(&" ".repeat(width - cell.chars().count() + 2));
        }
        out.push_str(line.trim_end());
        out.push('\n');
    }
    out
}

fn plugin_table(found: &Value) -> String {
    let rows = array(found).iter().map(|plugin| {
        let [kind, class] = ["type", "class"].map(|name| text(plugin, name));
        [kind, class, text(plugin, "tested_with"), text(plugin, "summary")]
    });
    table(["TYPE", "CLASS", "TESTED WITH", "ABOUT"], rows)
}

/// One row for each connector in the response to `/connectors?expand=status`.
fn status_table(connectors: &ConnectorList) -> String {
    let unknown = ConnectorStatus::default();
    let rows = connectors.iter().map(|(name, connector)| {
        let status = connector.status.as_ref().unwrap_or(&unknown);
        // A connector is RUNNING for the REST API even if all its tasks have failed.
        let has_failed = status.tasks_in(&State::Failed) > 0;
        let state = if has_failed { &State::Failed } else { &status.connector.state };
        let skipped =
            status.tasks.iter().try_fold(0_u64, |sum, it| sum.checked_add(it.status.skipped?));
        let skipped = skipped.map_or_else(|| "-".to_owned(), |sum| sum.to_string());
        let running = status.tasks_in(&State::Running);
        let tasks = format!("{running} of {} running", status.tasks.len());
        let runtime = connector.runtime.as_deref().unwrap_or("built-in").to_owned();
        let state = printable(&state.to_string());
        [name.clone(), printable(&status.kind), state, tasks, skipped, runtime]
    });
    if connectors.values().any(|it| it.runtime.is_some()) {
        return table(["NAME", "TYPE", "STATE", "TASKS", "SKIPPED", "RUNTIME"], rows);
    }
    let rows = rows.map(|[row @ .., _]| row);
    table(["NAME", "TYPE", "STATE", "TASKS", "SKIPPED"], rows)
}

fn shown(status: &ConnectorStatus, warnings: &TaskWarnings) -> (String, bool) {
    let connector = &status.connector;
    let mut out = format!("{} ({}): {}\n", status.name, status.kind, connector.state);
    if let Some(trace) = &connector.trace {
        let _ = writeln!(out, "  {trace}");
    }
    for task in &status.tasks {
        let part = &task.status;
        let _ = writeln!(out, "task {}: {} on {}", task.id, part.state, part.worker_id);
        if let Some(is_on) = part.exactly_once {
            let _ = writeln!(out, "  exactly-once: {}", if is_on { "yes" } else { "no" });
        }
        if let Some(count @ 1..) = part.skipped {
            let _ = writeln!(out, "  skipped records: {count}");
        }
        for warning in warnings.get(&task.id).into_iter().flatten() {
            let _ = writeln!(out, "  warning: {warning}");
        }
        if let Some(trace) = &part.trace {
            let _ = writeln!(out, "  {trace}");
        }
    }
    let is_good = connector.state != State::Failed && status.tasks_in(&State::Failed) == 0;
    (printable(&out), is_good)
}

fn tested(report: &Value) -> (String, bool) {
    let mut out = String::new();
    for step in array(&report["steps"]) {
        let mark = match step["outcome"].as_str() {
            Some("good") => "ok  ",
            Some("warning") => "warn",
            Some("skipped") => "-   ",
            _ => "FAIL",
        };
        let _ = writeln!(out, "{mark} {}: {}", text(step, "name"), text(step, "detail"));
    }
    for sample in array(&report["samples"]) {
        let _ =
            writeln!(out, "would write to {}: {}", text(sample, "topic"), text(sample, "value"));
    }
    (out, report["passed"] == true)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{Method, PLUGIN_TIMEOUT, READ_TIMEOUT, timeout};

    fn status_table(list: Value) -> String {
        super::status_table(&serde_json::from_value(list).unwrap())
    }

    #[test]
    fn only_a_request_that_may_need_a_plugin_waits_for_a_jvm() {
        assert_eq!(timeout(&Method::GET, "/connectors?expand=status"), READ_TIMEOUT);
        assert_eq!(timeout(&Method::GET, "/connector-plugins?expand=about"), PLUGIN_TIMEOUT);
        assert_eq!(timeout(&Method::PUT, "/connectors/c/config"), PLUGIN_TIMEOUT);
    }

    #[test]
    fn skipped_records_are_added_up_unless_a_task_has_no_count() {
        for (second, end) in [(Some(3), " 5\n"), (None, " -\n")] {
            let status = json!({"tasks": [{"skipped": 2}, {"skipped": second}]});
            let table = status_table(json!({"c": {"status": status}}));
            assert!(table.ends_with(end), "{table}");
        }
    }

    #[test]
    fn the_list_has_the_runtime_if_a_connector_is_not_built_in() {
        let table = status_table(json!({"a": {}, "b": {"runtime": "java"}}));
        assert!(table.contains(" built-in\n") && table.ends_with(" java\n"), "{table}");
    }

    #[test]
    fn a_failed_task_is_the_state_of_its_connector_in_the_list() {
        let status = json!({"connector": {"state": "RUNNING"}, "tasks": [{"state": "FAILED"}]});
        assert!(status_table(json!({"c": {"status": status}})).contains("FAILED"));
    }
}
