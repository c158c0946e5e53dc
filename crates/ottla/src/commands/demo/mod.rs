//! `ottla demo`: a temporary node with the traffic of an online shop.

mod queue;
mod records;
mod setup;
mod workload;

use std::io::Write as _;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use clap::Args;
use config::{Origin, StaticConfig};
use env::{Env, Files, Random};
use node::StartError;

use crate::launch::greeting::Greeting;
use crate::launch::start::{Beginning, LogFormat, serve_with};

/// Starts a temporary cluster with example traffic, schemas, connectors, materialized views, an
/// Iceberg table, a queue, and a mistake to find and undo.
///
/// It listens only on localhost, on the default ports or, where those are taken, on free ones. Its
/// data is in a temporary directory that is deleted on exit. No other cluster is touched.
///
/// Example: ottla demo
#[derive(Debug, Args)]
pub struct DemoArguments {
    /// Uses free ports even if the default ones are available.
    #[arg(long)]
    pub random_ports: bool,
    /// The log filter, such as `info`.
    #[arg(long, value_name = "FILTER", default_value = "off")]
    pub log: String,
}

/// Why the demo's own clients failed.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Kafka(#[from] client_core::Error),
    #[error(transparent)]
    Delivery(#[from] std::sync::Arc<client_core::Error>),
    #[error(transparent)]
    File(#[from] std::io::Error),
    #[error(transparent)]
    Queue(#[from] queue_admin::Error),
    #[error("Kafka Connect: {0}")]
    Connect(#[from] connect_client::Error),
    #[error("{target}: {reason}")]
    Http { target: String, reason: String },
}

/// Where the demo's node listens and stores its data.
struct Demo {
    directory: PathBuf,
    broker: u16,
    controller: u16,
    console: u16,
    registry: u16,
    rest: u16,
    connect: u16,
    sql: u16,
    postgres: u16,
    iceberg: u16,
    metrics: u16,
}

/// In the order of the fields of [`Demo`].
const DEFAULT_PORTS: [u16; 10] = [9092, 9093, 8080, 8081, 8082, 8083, 8088, 5433, 8181, 9404];

/// Runs the demo until it is asked to stop.
///
/// # Errors
/// The node did not start, or the demo's clients failed.
pub fn run(arguments: &DemoArguments) -> Result<(), StartError> {
    let failed = |error: std::io::Error| StartError::Unsupported(format!("demo: {error}"));
    let directory = std::env::temp_dir().join(format!("ottla-demo-{:016x}", Random::os().u64()));
    let [broker, controller, console, registry, rest, connect, sql, postgres, iceberg, metrics] =
        ports(DEFAULT_PORTS, arguments.random_ports).map_err(failed)?;
    Files::os().create_dir_all(&directory).map_err(failed)?;
    let demo = Demo {
        directory,
        broker,
        controller,
        console,
        registry,
        rest,
        connect,
        sql,
        postgres,
        iceberg,
        metrics,
    };
    let (directory, settings) = (demo.directory.clone(), demo.settings());
    let beginning = Beginning {
        log: Some(arguments.log.clone()),
        log_format: LogFormat::Text,
        cluster_id: None,
        join: None,
        security: None,
        declared: Vec::new(),
        warnings: Vec::new(),
        settings,
    };
    let result = serve_with(beginning, Greeting::for_stdout(), |env| async move {
        let Err(error) = demo.play(&env).await;
        StartError::Unsupported(format!("demo: {error}"))
    });
    let removed = Files::os().remove_dir_all(&directory).map_err(failed);
    result.and(removed)
}

/// Returns each preferred port if it is free, and otherwise another one that is.
fn ports<const N: usize>(preferred: [u16; N], is_random: bool) -> std::io::Result<[u16; N]> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    let mut ports = preferred;
    // Held until all are chosen, so that no port is chosen twice.
    let mut listeners = Vec::new();
    for port in &mut ports {
        let listener = bind(if is_random { 0 } else { *port }).or_else(|_| bind(0))?;
        *port = listener.local_addr()?.port();
        listeners.push(listener);
    }
    Ok(ports)
}

impl Demo {
    /// The environment's `KAFKA_*` variables are ignored: they may name a real node's data.
    fn settings(&self) -> StaticConfig {
        let mut settings = StaticConfig::without_file(&self.path("data").to_string_lossy());
        let Self { broker, controller, .. } = self;
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let listeners =
            format!("PLAINTEXT://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}");
        for (name, value) in [
            ("listeners", listeners),
            ("controller.quorum.voters", format!("1@127.0.0.1:{controller}")),
            ("console.listeners", url(self.console)),
            ("console.cluster.name", "Demo shop".to_owned()),
            ("schema.registry.listeners", url(self.registry)),
            ("rest.proxy.listeners", url(self.rest)),
            ("connect.listeners", url(self.connect)),
            ("connect.offset.flush.interval.ms", "2000".to_owned()),
            // Without a SQL server, the console would use the default port, which another node may have.
            (
                if cfg!(feature = "sql") { "ksql.listeners" } else { "console.sql.url" },
                url(self.sql),
            ),
            // The data is deleted on exit.
            ("log.flush.before.ack", "false".to_owned()),
            // Retention deletes whole segments, also of the topics that SQL creates.
            ("log.roll.ms", "600000".to_owned()),
            ("iceberg.listeners", url(self.iceberg)),
            ("metrics.listeners", url(self.metrics)),
        ] {
            settings.set(name, value, Origin::CommandLine);
        }
        if cfg!(feature = "sql") {
            let listener = format!("127.0.0.1:{}", self.postgres);
            settings.set("sql.postgres.listener", listener, Origin::CommandLine);
        }
        settings
    }

    /// What to try. The commands name their server, since the default one may be a real cluster.
    fn tour(&self) -> String {
        let Self { broker, console, postgres, iceberg, .. } = self;
        let server = format!("--server 127.0.0.1:{broker}");
        let mut lines = vec![format!("\nThe demo is running: open http://127.0.0.1:{console}\n")];
        if cfg!(feature = "sql") {
            lines.push(format!(
                "  Materialized view  psql -h 127.0.0.1 -p {postgres} -c 'SELECT * FROM revenue'"
            ));
        }
        lines.extend([
            format!("  Iceberg table      ottla table list {server}"),
            format!("  Iceberg catalog    http://127.0.0.1:{iceberg}"),
            format!("  Queue              ottla queue list {server}\n"),
        ]);
        if cfg!(feature = "sql") {
            lines.push(format!(
                "A script has made a mistake that stops one view. Find it in the console's overview \
                 and history,\nand take it back there or with `ottla undo {server}`."
            ));
        }
        lines.push(
            "Also on purpose, two consumer groups lag, a connector fails and the queue has dead \
             letters.\nCtrl+C stops the demo and deletes its data."
                .to_owned(),
        );
        lines.join("\n")
    }

    fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.directory.join(name)
    }

    fn client(&self, env: &Env, client_id: &str) -> Result<client_core::Cluster, Error> {
        let config =
            client_core::ClientConfig::new(&format!("127.0.0.1:{}", self.broker), client_id)?;
        Ok(client_core::Cluster::new(env, config))
    }

    /// Fills the cluster, then keeps its traffic going.
    async fn play(&self, env: &Env) -> Result<std::convert::Infallible, Error> {
        let schemas = setup::prepare(self, env).await?;
        // A closed stdout is no reason to stop.
        let _ = writeln!(std::io::stdout(), "{}", self.tour());
        workload::run(self, env, schemas).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_is_taken_is_replaced() {
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = taken.local_addr().unwrap().port();
        let [first, second] = ports([port, port], false).unwrap();
        assert!(first != port && second != port && first != second);
    }
}
