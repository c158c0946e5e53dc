//! Kafka Connect's workers by themselves: `connect-standalone WORKER.properties CONNECTOR…` and
//! `connect-distributed WORKER.properties`.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use broker::Loggers;
use config::Mapping;
use connect::{
    Api, Attached, ConnectorFile, Herder, JavaWorker, Mode, Remote, Worker, WorkerSettings,
};
use connector_exec::Programs;
use env::{Env, OsOptions};
use node::StartError;
use service::{Running, start_error};
use sorting::CollectMap as _;

use crate::launch::logging;
use crate::launch::start::{environment, log_format_of, read, variable};
use crate::services::connect_loggers::ConnectLoggers;

/// The names of the programs.
pub const NAMES: [&str; 2] = ["connect-distributed", "connect-standalone"];
const LISTENERS: &str = "http://localhost:8083";

/// What each of the two is called with.
pub(crate) fn definitions() -> [clap::Command; 2] {
    let file = || clap::Arg::new("FILE").help("A Kafka Connect worker properties file.");
    let [distributed, standalone] = NAMES.map(clap::Command::new);
    [
        distributed
            .about("Runs a Kafka Connect worker in distributed mode.")
            .after_help("Example: connect-distributed worker.properties")
            .arg(file()),
        standalone
            .about("Runs a Kafka Connect worker in standalone mode, with the given connectors.")
            .after_help("Example: connect-standalone worker.properties orders.json")
            .arg(file())
            .arg(
                clap::Arg::new("CONNECTOR")
                    .num_args(0..)
                    .help("Connector configs, as JSON or properties files."),
            ),
    ]
}

/// Runs a worker; returns when it was asked to stop.
pub fn run(name: &str, words: &[String]) -> ExitCode {
    let is_alone = name == NAMES[1];
    let words: Vec<&String> = words.iter().filter(|word| !word.starts_with("--log")).collect();
    let Some((file, connectors)) = words.split_first().filter(|(file, _)| !file.starts_with('-'))
    else {
        let more = if is_alone { " [connector1.properties connector2.json ...]" } else { "" };
        eprintln!("USAGE: {name} worker.properties{more}");
        return ExitCode::FAILURE;
    };
    let connectors = connectors.iter().map(PathBuf::from).collect();
    match start(Path::new(file), connectors, is_alone) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{name}: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the worker of a container, whose settings are `CONNECT_…`. There a port is nobody's until it
/// is published.
///
/// # Errors
/// Why it did not start.
pub fn run_container() -> Result<(), StartError> {
    let variables = environment()?;
    let level = variable(&variables, "CONNECT_LOG4J_ROOT_LOGLEVEL").map(str::to_ascii_lowercase);
    // Log4j's name for silence but for the last words.
    let level = level.as_deref().map(|level| if level == "fatal" { "off" } else { level });
    let loggers = logging::start(level, log_format_of(&variables)?)?;
    let mut values = BTreeMap::new();
    for (variable, value) in &variables {
        let name = variable.strip_prefix("CONNECT_");
        if let Some(name) = name.and_then(|name| Mapping::Confluent.name_of(name, &variables)) {
            values.insert(name, value.clone());
        }
    }
    // Confluent's image knows the port alone, too.
    let port = values.get("rest.port").map_or("8083", |port| port.trim()).to_owned();
    values.entry("listeners".to_owned()).or_insert_with(|| format!("http://:{port}"));
    serve(values, Vec::new(), &loggers)
}

fn start(file: &Path, connectors: Vec<PathBuf>, is_alone: bool) -> Result<(), StartError> {
    let variables = environment()?;
    let loggers = logging::start(None, log_format_of(&variables)?)?;
    let properties = config::properties::parse(&read(file)?)
        .map_err(|error| StartError::Unsupported(format!("{}: {error}", file.display())))?;
    let mut values: BTreeMap<String, String> =
        properties.into_iter().map(|property| (property.name, property.value)).collect_map();
    if is_alone {
        values.remove("group.id");
    } else if !values.contains_key("group.id") {
        return Err(StartError::Unsupported(format!("{}: group.id is missing", file.display())));
    }
    let connectors = connectors.iter().map(|path| {
        let file = ConnectorFile::read(&read(path)?);
        file.map_err(|error| StartError::Unsupported(format!("{}: {error}", path.display())))
    });
    serve(values, connectors.collect::<Result<_, _>>()?, &loggers)
}

fn serve(
    mut values: BTreeMap<String, String>,
    connectors: Vec<ConnectorFile>,
    loggers: &Arc<Loggers>,
) -> Result<(), StartError> {
    let loggers = ConnectLoggers::new(loggers);
    let env = Env::os(&OsOptions::default()).map_err(StartError::Thread)?;
    service::open_memory_pool(&env, values.remove(budget::SETTING).as_deref())?;
    let serving = env.clone();
    env.block_on(async move {
        let (herder, running) = open(&serving, values, loggers).await?;
        let mut line = "Kafka Connect started, listening for requests...".to_owned();
        for url in &running.urls {
            line.push_str(&format!(" {url}"));
        }
        // A closed stdout is no reason not to serve.
        let _ = writeln!(std::io::stdout(), "{line}");
        for connector in connectors {
            let name = connector.name.clone();
            let created = herder.put_file(connector).await;
            created
                .map_err(|error| StartError::Unsupported(format!("connector {name}: {error}")))?;
        }
        let result = tokio::select! {
            _ = serving.termination() => Ok(()),
            task = serving.task_panicked() => Err(StartError::Failed(format!(
                "task \"{task}\" panicked; this is a bug in Ottla"
            ))),
        };
        herder.leave().await;
        running.stop().await;
        result
    })
}

/// Opens the REST interface of a worker with these settings.
async fn open(
    env: &Env,
    values: BTreeMap<String, String>,
    loggers: Arc<ConnectLoggers>,
) -> Result<(Herder, Running), StartError> {
    let values = connect::resolve_worker_settings(env, values).map_err(start_error)?;
    let get = |name: &str| values.get(name).map(|text| text.trim()).filter(|text| !text.is_empty());
    let listeners: Vec<String> = get("listeners")
        .unwrap_or(LISTENERS)
        .split(',')
        .map(|text| text.trim().to_owned())
        .collect();
    let origins: Vec<String> =
        get("access.control.allow.origin").map(str::to_owned).into_iter().collect();
    let host = get("rest.advertised.host.name").map(str::to_owned);
    let port = get("rest.advertised.port").map(str::to_owned);
    let first = listeners.first().map_or(LISTENERS, String::as_str);
    let first = node::http_address::any_address(first);
    let (own_host, own_port) = first.map(|(at, _)| (at.host, at.port)).unwrap_or_default();
    let tls = tls::Settings::new(|name| {
        let own = values.get(&format!("listeners.https.{name}"));
        own.or_else(|| values.get(name)).cloned()
    });
    let own_host = if own_host.is_empty() { "localhost".to_owned() } else { own_host };
    let own_host = host.clone().unwrap_or(own_host);
    let id = format!("{own_host}:{}", port.unwrap_or_else(|| own_port.to_string()));
    let catalogue = catalogue(env, &Programs::for_worker(env, &values).await);
    let settings = WorkerSettings::new(values).map_err(start_error)?;
    let mut remotes = Vec::from_iter(settings.attached.iter().map(|it| Remote::attached(env, it)));
    let java = JavaWorker::new(env, own_host, settings.clone(), None);
    if matches!(settings.mode, Mode::Distributed(_)) && java.has_jars().await {
        remotes.insert(0, Remote::java(env, java));
    }
    let worker = Worker::new(env, id, settings, catalogue).await;
    let worker = worker.map_err(start_error)?.with_loggers(loggers);
    let herder = Herder::start(&worker).await.map_err(start_error)?;
    let mut running = Running::with_tls(tls);
    for remote in &remotes {
        running.until_stop(env, "attached Connect", |stop| remote.clone().run(stop));
    }
    let own: Arc<dyn web::Handler> = Arc::new(Api::new(&herder));
    let lookup = Arc::clone(&own);
    let handler: Arc<dyn web::Handler> =
        Arc::new(Attached { herder: herder.clone(), own, lookup, remotes, caller: None });
    let hosts: Vec<String> = host.into_iter().collect();
    running
        .listen_at(
            env,
            budget::Service::Connect,
            ("listeners", &listeners),
            (&hosts, &origins),
            &handler,
        )
        .await?;
    Ok((herder, running))
}

/// Returns every plugin that a worker can run: the built-in connectors and the external ones.
pub(crate) fn catalogue(env: &Env, programs: &Programs) -> connect::Catalogue {
    let built_in = connect::file_connectors(env).into_iter().chain(connectors::plugins(env));
    let plugins = built_in.chain(programs.plugins()).collect();
    connect::Catalogue::with_predicates(plugins, connectors::TRANSFORMS, connectors::PREDICATES)
}
