//! `ottla start`: runs a node until it is asked to stop.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use config::{Mapping, Origin, ServerConfig, Sources, StaticConfig};
use env::{Env, Files, OsOptions, Task};
use node::Life;
use node::StartError;
use node::refusals;
use node::{Declared, DeclaredTopic, Inheritance, Node, NodeOptions, Progress};
use node::{join, member};
use service::Services;

use crate::launch::container::{self, health};
use crate::launch::exposure;
use crate::launch::free_memory;
use crate::launch::greeting::Greeting;
use crate::launch::last_data::LastData;
use crate::launch::logging;
use crate::launch::mistakes;
use crate::launch::private_dirs;
use crate::launch::secure::{self, Chosen, Leftovers, Secure, guard};
use crate::launch::service_ports::{self, ConsolePort};
use crate::launch::systemd::Systemd;
use crate::launch::variables;
use crate::services::{SERVICES, backups};

/// Starts a Kafka node.
///
/// Without a config file, the node stores its data in your home directory and listens only on
/// localhost, on port 9092 (9093 for the controller). An empty data directory starts a new cluster.
/// With `--secure` it also accepts remote connections, on port 9093 (9094 for the controller), with
/// TLS and password authentication.
///
/// Example: ottla start --secure
#[derive(Clone, Debug, Default, Args)]
pub struct StartArguments {
    /// An Apache Kafka server.properties file. One without a node ID, roles and a quorum adds to the
    /// single-node defaults.
    pub file: Option<PathBuf>,
    /// Overrides a setting. Can be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    pub overrides: Vec<String>,
    /// The address of the client listener: HOST, PORT or HOST:PORT. One that is not loopback
    /// implies `--secure` for a new node; an existing one needs `--secure` or `--insecure`.
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<String>,
    /// The console's port on localhost instead of 8080, or `off`.
    #[arg(long, value_name = "PORT")]
    pub console: Option<ConsolePort>,
    /// The data directory (`log.dirs`). `ottla delete-data` empties it.
    #[arg(long, value_name = "DIR", value_parser = one_directory)]
    pub data_dir: Option<String>,
    /// Joins a cluster, given the client address of any of its nodes. For a `--secure` cluster,
    /// pass a copy of one node's node.properties file.
    #[arg(long, value_name = "HOST:PORT|FILE")]
    pub join: Option<String>,
    /// Enables TLS, authentication and authorization, and generates the certificates and an admin
    /// user. Later starts with the same data directory stay secure. A file adds to these defaults.
    #[arg(long)]
    pub secure: bool,
    /// Lets `--listen` or `--join` open the node to the network without TLS and authentication.
    /// Everybody who can reach it then has full access.
    #[arg(long, conflicts_with = "secure")]
    pub insecure: bool,
    /// Enables tiered storage in an object store: s3://BUCKET/PREFIX, gs://, az:// or file://.
    /// Credentials come from the usual variables, such as AWS_ACCESS_KEY_ID.
    #[arg(long, value_name = "URL")]
    pub tiered_storage: Option<String>,
    /// Creates a topic unless it exists: `NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY]]]`. Can be
    /// repeated.
    #[arg(long = "topic", value_name = "TOPIC")]
    pub topics: Vec<DeclaredTopic>,
    /// The log filter, such as `debug` or `info,quorum_node=debug` (or RUST_LOG).
    #[arg(long, value_name = "FILTER")]
    pub log: Option<String>,
    /// The log format (or OTTLA_LOG_FORMAT).
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
}

/// `log.dirs` is a list, so a comma would put the data elsewhere.
fn one_directory(path: &str) -> Result<String, &'static str> {
    let is_one = !path.trim().is_empty() && !path.contains(',');
    is_one.then(|| path.to_owned()).ok_or("expected a path without a comma")
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Plain text.
    Text,
    /// One JSON object per line.
    Json,
}

/// The environment variable for `--log-format`.
const LOG_FORMAT: &str = "OTTLA_LOG_FORMAT";

/// The configuration of a node, and what else was said about its start.
pub(crate) struct Beginning {
    /// The filter of log lines; `None` for the default.
    pub(crate) log: Option<String>,
    pub(crate) log_format: LogFormat,
    /// The id of the cluster, if `CLUSTER_ID` or a variable like it is set.
    pub(crate) cluster_id: Option<String>,
    /// A node of the cluster to join.
    pub(crate) join: Option<String>,
    /// For a node that strangers may reach.
    pub(crate) security: Option<Chosen>,
    pub(crate) settings: StaticConfig,
    pub(crate) declared: Vec<Declared>,
    /// Logged as soon as logging has started.
    pub(crate) warnings: Vec<String>,
}

impl Beginning {
    fn start_logging(&self) -> Result<std::sync::Arc<node::Loggers>, StartError> {
        let loggers = logging::start(self.log.as_deref(), self.log_format)?;
        let unresolved = config_providers::warnings(&self.settings);
        self.warnings.iter().chain(&unresolved).for_each(|warning| tracing::warn!("{warning}"));
        Ok(loggers)
    }
}

/// Returns the format of log lines that the environment sets.
///
/// # Errors
/// The format is unknown.
pub(crate) fn log_format_of(variables: &[(String, String)]) -> Result<LogFormat, StartError> {
    match variable(variables, LOG_FORMAT) {
        None | Some("text") => Ok(LogFormat::Text),
        Some("json") => Ok(LogFormat::Json),
        Some(other) => {
            Err(StartError::Unsupported(format!("{LOG_FORMAT} is {other}; it may be text or json")))
        }
    }
}

/// Returns the variables of the environment that are text.
///
/// # Errors
/// A variable for this program is not UTF-8.
pub(crate) fn environment() -> Result<Vec<(String, String)>, StartError> {
    let mut variables = Vec::new();
    for (name, value) in std::env::vars_os() {
        match (name.into_string(), value.into_string()) {
            (Ok(name), Ok(value)) => variables.push((name, value)),
            (Ok(name), Err(_)) if name.starts_with("KAFKA_") => {
                let problem = format!("the environment variable {name} is not UTF-8");
                return Err(StartError::Unsupported(problem));
            }
            _ => {}
        }
    }
    Ok(variables)
}

/// Returns the value of a variable, unless it is empty. An `--env-file` that was saved on Windows
/// leaves a return at the end of each value.
pub(crate) fn variable<'a>(variables: &'a [(String, String)], name: &str) -> Option<&'a str> {
    let (_, value) = variables.iter().find(|(known, _)| known == name)?;
    Some(value.trim()).filter(|value| !value.is_empty())
}

/// How long connections may go on after a stop was requested.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs the node; returns when it was asked to stop and has stopped.
///
/// # Errors
/// Why it did not start.
pub fn run(arguments: &StartArguments) -> Result<(), StartError> {
    serve(exposure::begin(arguments)?, Greeting::for_stdout())
}

/// Does the same for `kafka-server-start`, whose start line scripts wait for even on a terminal.
pub(crate) fn run_as_kafka(arguments: &StartArguments) -> Result<(), StartError> {
    let beginning = begin_with(arguments, false)?;
    exposure::check(arguments, &beginning)?;
    serve(beginning, Greeting::Line)
}

/// Runs the node of a container, whose entry point was called as `called` with `words`.
///
/// # Errors
/// Why it did not start.
pub fn run_container(called: &Path, words: &[String]) -> Result<(), StartError> {
    container::run(called, words, environment()?)
}

fn serve(beginning: Beginning, greeting: Greeting) -> Result<(), StartError> {
    serve_with(beginning, greeting, |_| std::future::pending())
}

/// Adds the settings of `--secure` and `--join`, and free ports. The ID is that of a
/// joined cluster.
fn prepare(
    env: &Env,
    security: Option<Chosen>,
    join: Option<String>,
    mut settings: StaticConfig,
) -> Result<(Option<Secure>, Option<String>, StaticConfig), StartError> {
    // The node checks this too, but only after --secure has written keys and --join has registered.
    node::check_java_classes(&settings)?;
    let preparing = env.clone();
    env.block_on(async move {
        // Until the join, the settings are those of a single node, which has a fixed ID.
        let wanted_id = join.as_ref().and_then(|_| take_node_id(&mut settings));
        // A node that will not start must leave no registration in the cluster.
        if join.is_some()
            && let Ok(config) = ServerConfig::new(settings.clone())
        {
            mistakes::check(preparing.files(), &config)?;
        }
        let secure = match security {
            Some(chosen) => Secure::prepare(&preparing, &mut settings, chosen).await?,
            None => None,
        };
        if let Some((id, origin)) = wanted_id {
            settings.set("node.id", id, origin);
        }
        let cluster_id = match join {
            Some(address) => Some(join::join(&preparing, &address, &mut settings).await?),
            None => None,
        };
        service_ports::avoid_taken(&preparing, &mut settings);
        if let percent @ ..100 = preparing.memory_budget(100) {
            let mib = preparing.memory() >> 20;
            tracing::info!(
                "memory is limited to {mib} MiB: buffers default to {percent}% of their usual size"
            );
        }
        Ok((secure, cluster_id, settings))
    })
}

/// Checks the ID that a joining node asks for, and keeps it under `node.id` alone, because the
/// cluster may assign another.
fn check_wanted_id(settings: &mut StaticConfig) -> Result<(), StartError> {
    let given = |name: &str| {
        let text =
            settings.get(name).filter(|_| settings.origin(name) != Some(&Origin::BuiltIn))?;
        let invalid = || StartError::Unsupported(format!("{name}={text} is not a 32-bit integer"));
        Some(text.trim().parse::<i32>().map_err(|_| invalid()))
    };
    let (node_id, broker_id) = (given("node.id").transpose()?, given("broker.id").transpose()?);
    if let Some((node_id, broker_id)) = node_id.zip(broker_id).filter(|(a, b)| a != b) {
        let problem = format!("node.id={node_id} and broker.id={broker_id} differ; set only one");
        return Err(StartError::Unsupported(problem));
    }
    if let Some((id, origin)) = settings.remove("broker.id") {
        settings.set("node.id", id, origin);
    }
    Ok(())
}

fn take_node_id(settings: &mut StaticConfig) -> Option<(String, Origin)> {
    let origin = settings
        .origin("node.id")
        .filter(|_| settings.origin("controller.quorum.voters") == Some(&Origin::BuiltIn))?
        .clone();
    let id = settings.get("node.id")?.to_owned();
    settings.set("node.id", "1", Origin::BuiltIn);
    Some((id, origin))
}

/// Runs a node, and `clients` once it is ready. If they fail, the node is stopped.
pub(crate) fn serve_with<Clients: Future<Output = StartError>>(
    mut beginning: Beginning,
    greeting: Greeting,
    clients: impl FnOnce(Env) -> Clients,
) -> Result<(), StartError> {
    let last_data = LastData::of_service().filter(|_| beginning.join.is_none());
    let loss = last_data.and_then(|it| it.guard(&Files::os(), &mut beginning.settings));
    // A node with a list of voters does not fail, but waits for one that has data.
    beginning.warnings.extend(loss.clone());
    let generates_keys = matches!(beginning.security, Some(Chosen::Generated(_)));
    let leftovers = Leftovers::before_start(&beginning.settings).filter(|_| generates_keys);
    run_node(beginning, greeting, clients).map_err(|error| {
        if let Some(leftovers) = leftovers {
            leftovers.remove();
        }
        match (error, loss) {
            (StartError::BootstrapDisabled, Some(loss)) => StartError::Unsupported(loss),
            (error, _) => error,
        }
    })
}

fn run_node<Clients: Future<Output = StartError>>(
    beginning: Beginning,
    greeting: Greeting,
    clients: impl FnOnce(Env) -> Clients,
) -> Result<(), StartError> {
    let began = Instant::now();
    let loggers = beginning.start_logging()?;
    let Beginning { cluster_id, join, security, settings, declared, .. } = beginning;
    let env = Env::os(&OsOptions::default()).map_err(StartError::Thread)?;
    health::starting();
    member::check_mounted(env.files(), &settings)?;
    let is_secure = security.is_some();
    let (secure, joined_id, settings) = prepare(&env, security, join, settings)?;
    let cluster_id = joined_id.or(cluster_id);
    let config = checked_config(&env, &settings)?;
    private_dirs::create(&settings);
    let data_threads = env::cores();
    let systemd = Systemd::from_environment();
    let serving = env.clone();
    let result = env.block_on(async move {
        let mut termination = Box::pin(serving.termination());
        let options = NodeOptions { config: config.clone(), cluster_id, data_threads, loggers };
        let loggers = options.loggers.clone();
        let starting = start_node(&serving, options, is_secure, secure, declared);
        let starting = Box::pin(systemd.wait_for(&serving, starting));
        let Some(node) = unless_terminated(starting, &mut termination).await else { return Ok(()) };
        let (node, advice, _renewal) = node?;
        let config = node.static_config().unwrap_or(config);
        private_dirs::restrict(config.static_config());
        let completing = async {
            let services = Services::start(SERVICES, &serving, &config, &node, &loggers).await?;
            node.progress().hold(false);
            health::started(&config, node.watched_at());
            greeting.print(&node, &config, &services, began.elapsed());
            exposure::warn(&node, &config, is_secure);
            // A closed stdout is no reason not to serve.
            let _ = std::io::stdout().write_all(advice.as_bytes());
            Ok::<_, StartError>(services)
        };
        let completed = tokio::select! {
            biased;
            reason = node.failed() => return Err(StartError::Failed(reason)),
            completed = unless_terminated(Box::pin(completing), &mut termination) => completed,
        };
        let Some(services) = completed.transpose()? else {
            node.stop().await;
            return Ok(());
        };
        systemd.ready("serves clients");
        let (life, mut outcome) = (node.life(), Ok(()));
        tokio::select! {
            signal = termination => match signal {
                Ok(reason) => tracing::info!(?reason, "stopping"),
                Err(error) => tracing::error!("signals cannot be waited for: {error}; stopping"),
            },
            reason = node.failed() => return Err(StartError::Failed(reason)),
            error = clients(serving.clone()) => outcome = Err(error),
            () = tell_of(&life, &systemd) => {}
            never = free_memory::give_back(&serving, node.threads.clone()) => match never {},
        }
        systemd.stopping();
        node.keep_replicas_in_memory();
        systemd.wait_for(&serving, services.stop()).await;
        systemd.wait_for(&serving, node.stop()).await;
        outcome
    });
    env.shutdown(STOP_TIMEOUT);
    result
}

/// Rejects own settings with which the node or a required service could not start.
fn checked_config(env: &Env, settings: &StaticConfig) -> Result<ServerConfig, StartError> {
    let config = variables::validate(settings)?;
    mistakes::check(env.files(), &config)?;
    config.warnings().iter().for_each(|warning| tracing::warn!("{warning}"));
    refusals::check(&config).and_then(|()| crate::services::check_listeners(&config))?;
    backups::open_store(env, &config)?;
    Ok(config)
}

/// Waits for a start, which may wait for a quorum for ever. Meanwhile a signal ends the process by
/// itself, except the first process of a container, which gets only signals that it handles.
async fn unless_terminated<T>(starting: impl Future<Output = T>, signal: impl Future) -> Option<T> {
    tokio::select! {
        biased;
        _ = signal, if std::process::id() == 1 => None,
        started = starting => Some(started),
    }
}

/// Starts a node. For one with generated keys, also returns how to connect and the task that renews
/// its certificate; that node is not ready before its `client.properties` works.
async fn start_node(
    env: &Env,
    options: NodeOptions,
    is_secure: bool,
    generated: Option<Secure>,
    declared: Vec<Declared>,
) -> Result<(Node, String, Option<Task<()>>), StartError> {
    let (progress, settings) = (Progress::new(env), options.config.static_config().clone());
    // Until the services listen. They reach the cluster only later, so this waits for no other node.
    progress.hold(true);
    let inheritance = inheritance(&options.config, is_secure);
    let mut node = Node::start_inheriting(env, options, progress.clone(), inheritance).await?;
    super::container::zookeeper::report_if_replaced(&node, &settings);
    if let Some(last_data) = LastData::of_service() {
        last_data.remember(env.files(), &settings);
    }
    // A full disk must not keep a node from serving reads.
    if is_secure && let Err(error) = guard::remember(env.files(), &settings) {
        tracing::error!("the next start cannot notice missing security settings: {error}");
    }
    let (mut advice, mut renewal) = (String::new(), None);
    if let Some(mut secure) = generated {
        let finishing = finish(env, &mut secure, &settings, &node);
        advice = tokio::select! {
            biased;
            reason = node.failed() => return Err(StartError::Failed(reason)),
            advice = progress.during("the admin user to be created", finishing) => advice,
        };
        renewal = Some(secure.keep_current(env, &node));
    }
    node.create(declared).await;
    Ok((node, advice, renewal))
}

fn inheritance(config: &ServerConfig, is_secure: bool) -> Inheritance {
    let settings = config.static_config();
    // The checks of a secure data directory can be waived, and the services' login turned off.
    let has_logins = config.text_of("authentication.method") != "NONE"
        && !config.listeners.bound.iter().any(|it| guard::is_anonymous(config, &it.listener));
    Inheritance {
        is_secure: is_secure && has_logins && crate::services::has_certificate(settings),
        // Where files describe the quorum, they are the truth, and removing a line has to work.
        adopts: settings.origin("process.roles") == Some(&Origin::BuiltIn)
            && !settings.names_quorum(),
    }
}

/// Completes the files of a secure node, and retries for as long as nobody could log in.
async fn finish(env: &Env, secure: &mut Secure, settings: &StaticConfig, node: &Node) -> String {
    loop {
        match secure.finish(env, settings, &node.addresses()).await {
            Ok(advice) => return advice,
            Err(error) => tracing::error!("{error}"),
        }
        if !secure.lacks_client_file(env) {
            return String::new();
        }
        env.sleep(Duration::from_secs(5)).await;
    }
}

/// Reports to systemd that the node is alive, as often as its watchdog wants it, while all data
/// threads answer.
async fn tell_of(life: &Life, systemd: &Systemd) {
    let Some(period) = systemd.period() else { return std::future::pending().await };
    loop {
        life.pause(period).await;
        match life.stuck_thread().await {
            None => systemd.alive(),
            Some(thread) => tracing::error!("data thread {thread} does not answer"),
        }
    }
}

/// Reads the configuration: built-in values or the file, then the environment, then the command
/// line.
pub(crate) fn begin(arguments: &StartArguments) -> Result<Beginning, StartError> {
    begin_with(arguments, true)
}

/// Whether the settings are meant to be complete. Defaults would hide what is missing in them.
pub(super) fn describes_node(settings: &StaticConfig) -> bool {
    let names = ["node.id", "broker.id", "process.roles", "zookeeper.connect"];
    settings.names_quorum() || names.iter().any(|name| settings.get(name).is_some())
}

fn begin_with(arguments: &StartArguments, file_may_add: bool) -> Result<Beginning, StartError> {
    let mut environment = environment()?;
    let warnings = variables::drop_those_of_clients(&mut environment);
    let log_dir = data_dir(&environment);
    let path = arguments.file.as_deref();
    let content = path.map(read).transpose()?.unwrap_or_default();
    let path = path.map(Path::to_string_lossy);
    let mut overrides = arguments.overrides.clone();
    overrides.extend(arguments.data_dir.as_ref().map(|path| format!("log.dirs={path}")));
    overrides.extend(arguments.console.map(ConsolePort::to_override));
    let combine = |secure, file_adds| {
        let resolve = |it: &mut _| config_providers::resolve(&Files::os(), &environment, it);
        StaticConfig::from_sources_with(
            Sources {
                log_dir: &log_dir.to_string_lossy(),
                file: path.as_deref().map(|path| (path, content.as_slice())),
                file_adds,
                secure,
                environment: environment.clone(),
                mapping: Mapping::Apache,
                listen: arguments.listen.as_deref(),
                overrides: overrides.iter().map(String::as_str).collect(),
            },
            &resolve,
        )
    };
    let mut join = arguments.join.clone();
    let (security, mut settings) =
        secure::choose(arguments, |secure| combine(secure, false), &mut join)?;
    let file_adds = file_may_add && security.is_none() && !describes_node(&settings);
    if file_adds {
        settings = combine(false, true)?;
    }
    if join.is_some() {
        check_wanted_id(&mut settings)?;
    }
    if let Some(url) = &arguments.tiered_storage {
        settings.tier_to(url);
    }
    if arguments.file.is_none() || file_adds || security.is_some() && !settings.names_quorum() {
        member::recall(&Files::os(), &mut settings)?;
    }
    let log_format = match arguments.log_format {
        Some(format) => format,
        None => log_format_of(&environment)?,
    };
    let cluster_id = variable(&environment, "CLUSTER_ID").map(str::to_owned);
    let log = arguments.log.clone();
    let declared = arguments.topics.iter().cloned().map(Declared::Topic).collect();
    Ok(Beginning { log, log_format, cluster_id, join, security, settings, declared, warnings })
}

/// The maximum size of a configuration file. A larger one is probably another kind of file.
const FILE_BYTES_MAX: u64 = 1 << 20;

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, StartError> {
    let read = std::fs::metadata(path).and_then(|metadata| match metadata.len() {
        ..=FILE_BYTES_MAX => std::fs::read(path),
        bytes => Err(std::io::Error::other(format!(
            "{bytes} bytes are more than a properties file has ({FILE_BYTES_MAX}); is it the right \
             file?"
        ))),
    });
    read.map_err(|source| StartError::File { path: path.display().to_string(), source })
}

/// Returns the default log directory, which is in the user's home.
pub(crate) fn data_dir(variables: &[(String, String)]) -> PathBuf {
    config::data_dir(|name| variable(variables, name).map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_not_ready_before_its_services_start() {
        let mut settings = StaticConfig::new();
        for (name, value) in [
            ("process.roles", "broker,controller"),
            ("node.id", "1"),
            ("listeners", "PLAINTEXT://broker:9092,CONTROLLER://broker:9093"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", "1@broker:9093"),
            ("log.dirs", "/data"),
            ("metrics.listeners", "http://0.0.0.0:9404"),
        ] {
            settings.set(name, value, Origin::CommandLine);
        }
        service_config::join();
        let (config, loggers) = (ServerConfig::new(settings).unwrap(), node::Loggers::none());
        let options = NodeOptions { config, cluster_id: None, data_threads: 1, loggers };
        let sim = env::Sim::new(1);
        let broker = sim.node("broker");
        sim.block_on(Box::pin(async {
            let env = broker.start();
            let (node, ..) =
                Box::pin(start_node(&env, options, false, None, Vec::new())).await.unwrap();
            for status in [503, 200] {
                let request = web::client::ClientRequest {
                    method: web::Method::GET,
                    target: "/ready".to_owned(),
                    headers: web::HeaderMap::new(),
                    body: bytes::Bytes::new(),
                };
                let asked =
                    web::client::ask_over(&env, None, ("broker", 9404), request, STOP_TIMEOUT);
                assert_eq!(asked.await.unwrap().status, status);
                node.progress().hold(false);
            }
        }));
    }

    #[test]
    fn the_data_directory_is_an_option() {
        let directory = env::TempDir::new().unwrap();
        let data_dir = one_directory(directory.path().to_str().unwrap()).ok();
        let settings = begin(&StartArguments { data_dir, ..Default::default() }).unwrap().settings;
        assert_eq!(settings.get("log.dirs"), directory.path().to_str());
        assert!(one_directory("a,b").is_err());
    }

    #[test]
    fn only_a_file_that_describes_no_node_adds_to_the_defaults() {
        let directory = env::TempDir::new().unwrap();
        let (file, data) = (directory.path().join("file"), directory.path().join("data"));
        for (text, may_add, node_id) in [
            ("console.cluster.name=a", true, Some("1")),
            ("console.cluster.name=a", false, None),
            ("process.roles=broker", true, None),
            ("zookeeper.connect=a:1", true, None),
        ] {
            std::fs::write(&file, format!("{text}\nlog.dirs={}", data.display())).unwrap();
            let arguments = StartArguments { file: Some(file.clone()), ..Default::default() };
            let settings = begin_with(&arguments, may_add).unwrap().settings;
            assert_eq!(settings.get("node.id"), node_id, "{text}");
            assert_eq!(settings.get("log.dirs"), data.to_str());
        }
    }
}
