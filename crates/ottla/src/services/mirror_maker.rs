//! `connect-mirror-maker MM2.properties`: a Connect worker with MirrorMaker 2's connectors for each
//! direction of the file.

use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches};
use connect::{Catalogue, ConnectorFile, Herder, Worker, WorkerSettings};
use connector_mirror::{DedicatedWorker, dedicated_workers};
use env::{Backoff, Env, OsOptions};
use node::StartError;
use service::start_error;
use sorting::CollectMap as _;
use tokio::sync::mpsc;

use crate::launch::logging;
use crate::launch::start::{environment, log_format_of, read};

pub const NAME: &str = "connect-mirror-maker";
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Its failure stops no replication. It is usual where the source is read-only for MirrorMaker.
const HEARTBEAT_CONNECTOR: &str = "MirrorHeartbeatConnector";

pub(crate) fn definition() -> clap::Command {
    clap::Command::new(NAME)
        .about("Runs MirrorMaker 2.")
        .after_help("Example: connect-mirror-maker mm2.properties --clusters backup")
        .arg(Arg::new("FILE").required(true).help("A MirrorMaker 2 properties file."))
        .arg(
            Arg::new("clusters")
                .long("clusters")
                .value_name("CLUSTER")
                .num_args(1..)
                .action(ArgAction::Append)
                .help("Runs only the flows into these clusters."),
        )
}

/// Runs until it is asked to stop, or a task fails.
pub fn run(words: &[String]) -> ExitCode {
    match start(&definition().no_binary_name(true).bin_name(NAME).get_matches_from(words)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{NAME}: {error}");
            ExitCode::FAILURE
        }
    }
}

fn start(arguments: &ArgMatches) -> Result<(), StartError> {
    let _loggers = logging::start(None, log_format_of(&environment()?)?)?;
    let file = Path::new(arguments.get_one::<String>("FILE").map_or("", String::as_str));
    let invalid =
        |error: &dyn std::fmt::Display| start_error(format!("{}: {error}", file.display()));
    let properties = config::properties::parse(&read(file)?).map_err(|error| invalid(&error))?;
    let mut properties: std::collections::BTreeMap<String, String> =
        properties.into_iter().map(|it| (it.name, it.value)).collect_map();
    let pool_size = properties.remove(budget::SETTING);
    let (mut workers, warnings) =
        dedicated_workers(&properties).map_err(|error| invalid(&error))?;
    warnings.iter().for_each(|warning| tracing::warn!("{}: {warning}", file.display()));
    let targets: Vec<&String> = arguments.get_many("clusters").into_iter().flatten().collect();
    if let Some(unknown) = targets.iter().find(|name| workers.iter().all(|it| it.target != ***name))
    {
        return Err(invalid(&format!("no flow leads to the cluster {unknown} (--clusters)")));
    }
    workers.retain(|worker| targets.is_empty() || targets.contains(&&worker.target));
    let env = Env::os(&OsOptions::default()).map_err(StartError::Thread)?;
    service::open_memory_pool(&env, pool_size.as_deref())?;
    env.block_on(serve(&env, workers))
}

/// Each direction starts by itself, so one cluster that is down does not hold up the others.
async fn serve(env: &Env, workers: Vec<DedicatedWorker>) -> Result<(), StartError> {
    let (sender, mut started) = mpsc::channel(1);
    for worker in workers {
        let settings = connect::resolve_worker_settings(env, worker.settings.clone());
        let settings = settings.and_then(WorkerSettings::new);
        let settings =
            settings.map_err(|error| start_error(format!("{}: {error}", worker.name)))?;
        let (own, sender) = (env.clone(), sender.clone());
        drop(env.spawn("mirror maker", async move {
            let (name, opened) = (worker.name.clone(), open(&own, worker, settings).await);
            let herder = opened.as_ref().ok().cloned();
            // The receiver is gone only when the process ends.
            let _ = sender.send(opened).await;
            if let Some(herder) = herder {
                let _ = sender.send(Err(failure(&own, &name, &herder).await)).await;
            }
        }));
    }
    let (mut herders, mut termination) = (Vec::new(), std::pin::pin!(env.termination()));
    let result = loop {
        tokio::select! {
            Some(herder) = started.recv() => match herder {
                Ok(herder) => herders.push(herder),
                Err(error) => break Err(error),
            },
            _ = &mut termination => break Ok(()),
            task = env.task_panicked() => {
                break Err(StartError::Failed(format!("task \"{task}\" panicked; this is a bug in Ottla")));
            }
        }
    };
    futures_util::future::join_all(herders.iter().map(|herder| herder.leave())).await;
    result
}

/// Waits until a task has failed. Without a REST API, only the process's exit can show that, and
/// only its restart can restart the task.
async fn failure(env: &Env, flow: &str, herder: &Herder) -> StartError {
    loop {
        env.sleep(CHECK_INTERVAL).await;
        let mut failures = herder.failures().await.into_iter();
        if let Some((connector, error)) = failures.find(|it| it.0 != HEARTBEAT_CONNECTOR) {
            return StartError::Failed(format!("{flow}: a task of {connector} failed: {error}"));
        }
    }
}

/// All workers of a direction have one ID and no listener, so each stores its changes itself.
async fn open(
    env: &Env,
    flow: DedicatedWorker,
    settings: WorkerSettings,
) -> Result<Herder, StartError> {
    let (name, mut backoff) = (flow.name, BACKOFF);
    let failed = |error: connect::ApiError| start_error(format!("{name}: {error}"));
    let catalogue = Catalogue::new(connector_mirror::plugins(env), &[]);
    let worker = loop {
        match Worker::new(env, name.clone(), settings.clone(), catalogue.clone()).await {
            Ok(worker) => break worker,
            Err(error) if error.status < 500 => return Err(failed(error)),
            Err(error) => tracing::warn!("{name}: {error}; trying again"),
        }
        env.sleep(backoff.next(env.random())).await;
    };
    let herder = Herder::start(&worker).await.map_err(failed)?;
    for settings in flow.connectors {
        let name = settings.get("name").cloned().unwrap_or_default();
        let file =
            ConnectorFile { name, settings: settings.into_iter().collect(), initial_state: None };
        herder.put_file(file).await.map_err(failed)?;
    }
    // A closed stdout is no reason not to serve.
    let _ = writeln!(std::io::stdout(), "MirrorMaker 2 has started {name}");
    Ok(herder)
}
