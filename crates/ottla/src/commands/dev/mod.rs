//! `ottla dev`: the process around a temporary cluster for tests.

mod directory;

use std::fs::File;
use std::io::{self, IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use config::{Origin, StaticConfig};
use dev_server::{DevServer, Options, TlsFiles, Topic, User};
use env::{Env, Files, OsOptions};
use futures_util::FutureExt as _;
use node::StartError;
use tokio::signal::unix::{SignalKind, signal};

use self::directory::Directory;
use crate::launch::start::LogFormat;
use crate::launch::{logging, secure};
use crate::services::{SERVICES, backups};

/// Starts a temporary cluster for tests, with faults on demand.
///
/// It listens only on localhost and prints its addresses as one line of JSON. It exits and
/// deletes its data when its standard input closes, or on SIGINT, SIGTERM or SIGHUP.
///
/// Example: ottla dev --nodes 3 --topic orders:6
#[derive(Debug, Args)]
pub struct DevArguments {
    /// The number of nodes.
    #[arg(long, value_name = "COUNT", default_value = "1")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=64))]
    pub nodes: u16,
    /// The Kafka port of the first node, with the others on the next ports; or one port for each
    /// node, separated by commas. By default, and for 0, a free one.
    #[arg(long = "port", value_name = "PORT", value_delimiter = ',')]
    pub ports: Vec<u16>,
    /// The ID of the first node, instead of 1. The others have the next IDs.
    #[arg(long, value_name = "ID")]
    pub node_id: Option<i32>,
    /// Creates a user, and requires SASL (PLAIN or SCRAM). May be repeated: the first user is a super
    /// user, and the others need ACLs.
    #[arg(long = "user", value_name = "NAME:PASSWORD")]
    pub users: Vec<User>,
    /// Requires TLS from Kafka clients, with a generated certificate.
    #[arg(long)]
    pub tls: bool,
    /// Creates a topic: `NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY]]]`. May be repeated.
    #[arg(long = "topic", value_name = "TOPIC")]
    pub topics: Vec<Topic>,
    /// Sets a broker setting. May be repeated. KAFKA_* variables are ignored.
    #[arg(short = 'c', long = "override", value_name = "KEY=VALUE")]
    pub overrides: Vec<String>,
    /// Keeps running when standard input closes, as in a background job of a script.
    #[arg(long)]
    pub ignore_stdin: bool,
    /// The log filter, such as `info`.
    #[arg(long, value_name = "FILTER", default_value = "warn")]
    pub log: String,
}

/// Why `ottla dev` failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Server(#[from] dev_server::Error),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("cannot create a directory in {} (TMPDIR): {source}", parent.display())]
    Directory { parent: PathBuf, source: io::Error },
    #[error("cannot handle signals: {0}")]
    Signals(io::Error),
    #[error("cannot write the addresses to standard output: {0}")]
    Stdout(io::Error),
    #[error("standard input closed before the cluster had started")]
    Abandoned,
}

/// How long a start goes on after standard input has closed, so that its result is still reported.
const START_GRACE: Duration = Duration::from_secs(10);

/// The listeners of the services that this build lacks.
const LEFT_OUT: &[&str] = &[
    #[cfg(not(feature = "connect"))]
    "connect.listeners",
    #[cfg(not(feature = "sql"))]
    "ksql.listeners",
];

/// Runs the cluster until standard input closes or a signal arrives.
///
/// # Errors
/// The cluster did not start, or a node has failed.
pub fn run(arguments: &DevArguments) -> Result<(), Error> {
    let loggers = logging::start(Some(&arguments.log), LogFormat::Text)?;
    Files::disable_sync();
    let threads = OsOptions { control_threads: 1, ..OsOptions::default() };
    let env = Env::os(&threads).map_err(StartError::Thread)?;
    env.block_on(async {
        let signalled = signalled().map_err(Error::Signals)?;
        let parent = std::env::temp_dir();
        let directory =
            Directory::create(&parent).map_err(|source| Error::Directory { parent, source })?;
        let own = directory.path.clone();
        let sweep = env.blocking(move || directory::sweep(&own));
        let options = Options {
            nodes: arguments.nodes,
            directory: directory.path.clone(),
            node_id: arguments.node_id,
            ports: arguments.ports.clone(),
            users: arguments.users.clone(),
            tls: arguments.tls.then(|| tls_files(&env, &directory.path)).transpose()?,
            defaults: defaults(),
            overrides: arguments.overrides.clone(),
            services: SERVICES,
            loggers: Arc::clone(&loggers),
        };
        let mut server = DevServer::new(&env, options)?;
        server.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        let failed = server.failed();
        let result = tokio::select! {
            biased;
            () = signalled => Ok(()),
            error = failed => Err(error.into()),
            result = Box::pin(serve(&env, &mut server, arguments, &directory.path)) => result,
        };
        // Otherwise each node reports the loss of the others.
        loggers.set_below(broker::ROOT_LOGGER, broker::LogLevel::Off);
        server.close().await;
        // A directory that cannot be listed cannot be swept.
        _ = sweep.await;
        result
    })
}

fn defaults() -> StaticConfig {
    let mut settings = StaticConfig::new();
    LEFT_OUT.iter().for_each(|name| settings.set(*name, "", Origin::BuiltIn));
    settings
}

fn tls_files(env: &Env, directory: &Path) -> Result<TlsFiles, StartError> {
    let paths = secure::issue_for_localhost(env, directory)?;
    let [ca, keystore] = paths.map(|path| path.to_string_lossy().into_owned());
    Ok(TlsFiles { ca, keystore })
}

async fn serve(
    env: &Env,
    server: &mut DevServer,
    arguments: &DevArguments,
    directory: &Path,
) -> Result<(), Error> {
    backups::open_store(env, server.config())?;
    // Reading a terminal would suspend a background job. When a terminal closes, it sends SIGHUP.
    let is_terminal = io::stdin().is_terminal();
    let reads_stdin = !is_terminal && !arguments.ignore_stdin;
    let closed = async { env.blocking(read_stdin_to_end).await }.shared();
    let abandoned = async {
        closed.clone().await;
        env.sleep(START_GRACE).await;
    };
    let mut line = tokio::select! {
        biased;
        line = server.start(&arguments.topics) => line?,
        () = abandoned, if reads_stdin => return Err(Error::Abandoned),
    };
    line["directory"] = directory.to_string_lossy().into();
    line["pid"] = std::process::id().into();
    io::stdout().write_all(format!("{line}\n").as_bytes()).map_err(Error::Stdout)?;
    if is_terminal {
        _ = writeln!(io::stderr(), "Ottla is ready. Ctrl+C stops it and deletes its data.");
        if cfg!(debug_assertions) {
            _ = writeln!(io::stderr(), "ottla: {}", crate::launch::greeting::UNOPTIMIZED);
        }
    }
    tokio::select! {
        biased;
        is_expected = closed, if reads_stdin => if !is_expected {
            let advice = "use --ignore-stdin to run until a signal";
            _ = writeln!(io::stderr(), "ottla: exiting because standard input has ended; {advice}");
        },
        () = server.serve() => {}
    }
    Ok(())
}

/// Installs the handlers at once, so that no signal leaves a directory behind.
fn signalled() -> io::Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(async move {
        tokio::select! {
            biased;
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    })
}

/// Returns whether a parent process closed it, as opposed to the end of a file such as `/dev/null`.
fn read_stdin_to_end() -> bool {
    let mut stdin = io::stdin();
    let result = io::copy(&mut stdin, &mut io::sink());
    let metadata = stdin.as_fd().try_clone_to_owned().and_then(|fd| File::from(fd).metadata());
    let is_pipe = metadata.is_ok_and(|it| it.file_type().is_fifo() || it.file_type().is_socket());
    result.is_ok() && is_pipe
}
