//! The test of a connection, step by step.

use connector::{Report, Settings};
use connector_io::Unreachable;
use env::Env;

use crate::server::Server;
use crate::settings::Config;

/// Looks whether a task could write with these settings. It changes nothing.
pub(crate) async fn check(env: &Env, config: &Config, settings: &Settings) -> Report {
    let mut report = Report::default();
    let mut server = match Server::new(env, config) {
        Ok(server) => server,
        Err(error) => {
            report.bad("TLS", error);
            return report;
        }
    };
    if let Err(error) = server.connect().await {
        let step = if matches!(error, Unreachable::Tls { .. }) { "TLS" } else { "address" };
        report.bad(step, error.to_string());
        report.skipped(&["login", "tables"]);
        return report;
    }
    report.good("address", format!("connected to {}:{}", config.host, config.port));
    match server.rows("SELECT version() AS version", &[]).await {
        Ok(rows) => {
            let version = rows.first().and_then(|row| row.get("version")?.as_str());
            report.good("login", format!("ClickHouse {}", version.unwrap_or_default()));
        }
        Err(error) => {
            report.bad("login", error.to_string());
            report.skipped(&["tables"]);
            return report;
        }
    }
    if config.exactly_once {
        check_keeper(&mut server, &mut report).await;
    }
    check_tables(&mut server, config, settings, &mut report).await;
    report
}

async fn check_keeper(server: &mut Server, report: &mut Report) {
    let query = "SELECT value FROM system.server_settings WHERE name = 'keeper_map_path_prefix'";
    match server.rows(query, &[]).await {
        Ok(rows) => {
            let prefix = rows.first().and_then(|row| row.get("value")?.as_str());
            match prefix.unwrap_or_default() {
                "" => report.warning(
                    "Keeper",
                    "exactlyOnce requires keeper_map_path_prefix in the server configuration",
                ),
                prefix => {
                    report.good("Keeper", format!("KeeperMap tables are stored under {prefix}"))
                }
            }
        }
        Err(error) => report.warning("Keeper", error.to_string()),
    }
}

async fn check_tables(
    server: &mut Server,
    config: &Config,
    settings: &Settings,
    report: &mut Report,
) {
    let topics = settings.given("topics").unwrap_or_default();
    let topics = topics.split(',').map(str::trim).filter(|topic| !topic.is_empty());
    let mut count = 0;
    for topic in topics.take(20) {
        count += 1;
        let (database, table) = config.table(topic);
        match server.columns(&database, &table).await {
            Ok(columns) if columns.is_empty() => report.bad(
                "tables",
                format!("table {database}.{table} for topic {topic} does not exist; create it"),
            ),
            Ok(columns) => {
                report.good("tables", format!("{database}.{table} has {} columns", columns.len()));
            }
            Err(error) => report.bad("tables", error.to_string()),
        }
    }
    if count == 0 {
        report.warning("tables", "the tables cannot be checked until records arrive");
    }
}
