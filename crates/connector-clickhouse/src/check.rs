//! The test of a connection, step by step.

use connector::{Report, Settings};
use connector_io::Unreachable;
use env::Env;

use crate::server::Server;
use crate::settings::Plan;

/// Looks whether a task could write with these settings. It changes nothing.
pub(crate) async fn check(env: &Env, plan: &Plan, settings: &Settings) -> Report {
    let mut report = Report::default();
    let mut server = match Server::new(env, plan) {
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
    report.good("address", format!("{}:{} answers", plan.host, plan.port));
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
    if plan.exactly_once {
        check_keeper(&mut server, &mut report).await;
    }
    check_tables(&mut server, plan, settings, &mut report).await;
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
                    "exactlyOnce needs keeper_map_path_prefix in the server's configuration",
                ),
                prefix => report.good("Keeper", format!("KeeperMap tables below {prefix}")),
            }
        }
        Err(error) => report.warning("Keeper", error.to_string()),
    }
}

async fn check_tables(server: &mut Server, plan: &Plan, settings: &Settings, report: &mut Report) {
    let topics = settings.given("topics").unwrap_or_default();
    let topics = topics.split(',').map(str::trim).filter(|topic| !topic.is_empty());
    let mut count = 0;
    for topic in topics.take(20) {
        count += 1;
        let (database, table) = plan.table(topic);
        match server.columns(&database, &table).await {
            Ok(columns) if columns.is_empty() => report.bad(
                "tables",
                format!("there is no table {database}.{table} for the topic {topic}: create it"),
            ),
            Ok(columns) => {
                report.good("tables", format!("{database}.{table} has {} columns", columns.len()));
            }
            Err(error) => report.bad("tables", error.to_string()),
        }
    }
    if count == 0 {
        report.warning("tables", "the tables are known only when records come");
    }
}
