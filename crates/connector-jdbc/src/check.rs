//! The test of a connection, step by step.

use std::path::Path;
use std::time::Duration;

use connector::{Report, Settings};
use env::Env;

use crate::address::{Address, Server, Tls};
use crate::database::{Database, Trouble, connect};
use crate::settings::Plan;
use crate::table::TableName;
use crate::zone::Zone;

/// Looks whether a task could write with these settings. It changes nothing.
pub(crate) async fn check(env: &Env, plan: &Plan, settings: &Settings) -> Report {
    let mut report = Report::default();
    let later = match &plan.address {
        Address::Sqlite(path) => check_file(env, plan, path, &mut report),
        Address::Postgres(server) | Address::Mysql(server) => {
            check_address(env, server, &mut report).await
        }
    };
    if !later {
        return report;
    }
    let Some(mut database) = login(env, &plan.address, &plan.zone, &mut report).await else {
        return report;
    };
    check_tables(database.as_mut(), plan, settings, &mut report).await;
    database.close().await;
    report
}

/// Looks whether a database can be read. Returns whether there is more to try.
pub(crate) async fn check_server(
    env: &Env,
    address: &Address,
    zone: &Zone,
    report: &mut Report,
) -> bool {
    let is_there = match address {
        Address::Sqlite(path) => {
            let is_there = env.files().exists(path).unwrap_or(false);
            match is_there {
                true => report.good("file", path),
                false => report.bad("file", format!("there is no {path}")),
            }
            is_there
        }
        Address::Postgres(server) | Address::Mysql(server) => {
            check_address(env, server, report).await
        }
    };
    if !is_there {
        return false;
    }
    let Some(mut database) = login(env, address, zone, report).await else { return false };
    database.close().await;
    true
}

/// Connects, and reports how far it came.
async fn login(
    env: &Env,
    address: &Address,
    zone: &Zone,
    report: &mut Report,
) -> Option<Box<dyn Database>> {
    let tls = match address {
        Address::Postgres(server) | Address::Mysql(server) => Some(&server.tls),
        Address::Sqlite(_) => None,
    };
    let mut database = match connect(env, address, zone).await {
        Ok(database) => database,
        Err(error) => {
            let step = if matches!(error, Trouble::Tls(_)) { "TLS" } else { "login" };
            report.bad(step, error.to_string());
            report.skipped(&["tables"]);
            return None;
        }
    };
    match tls {
        Some(Tls::Never) => report.good("TLS", "off, as the URL says"),
        Some(Tls::Prefer) => {
            report.good("TLS", "used if the server has it; nobody checks who it is")
        }
        Some(Tls::Require) => report.good("TLS", "encrypted; nobody checks who the server is"),
        Some(Tls::Authority(_) | Tls::Full(_)) => report.good("TLS", "encrypted and trusted"),
        None => {}
    }
    match database.version().await {
        Ok(version) => report.good("login", version),
        Err(error) => report.bad("login", error.to_string()),
    }
    Some(database)
}

/// Returns whether there is a file to look into. One that is missing is not created here.
fn check_file(env: &Env, plan: &Plan, path: &str, report: &mut Report) -> bool {
    let files = env.files();
    if files.exists(path).unwrap_or(false) {
        report.good("file", path);
        return true;
    }
    let folder = Path::new(path).parent().filter(|folder| !folder.as_os_str().is_empty());
    if !folder.is_none_or(|folder| files.exists(folder).unwrap_or(false)) {
        report.bad("file", format!("there is no folder for {path}: create it"));
        report.skipped(&["tables"]);
        return false;
    }
    report.good("file", format!("{path} will be created"));
    match plan.create {
        true => report.good("tables", "they will be created"),
        false => report.bad("tables", "a new file has none: set auto.create=true"),
    }
    false
}

async fn check_address(env: &Env, server: &Server, report: &mut Report) -> bool {
    let mut failed = String::new();
    for (host, port) in &server.hosts {
        match connector_io::connect(env, host, *port, Duration::from_secs(4)).await {
            Ok(_) => {
                report.good("address", format!("{host}:{port} accepts connections"));
                return true;
            }
            Err(error) => failed = error.to_string(),
        }
    }
    report.bad("address", failed);
    report.skipped(&["TLS", "login", "tables"]);
    false
}

async fn check_tables(
    database: &mut dyn Database,
    plan: &Plan,
    settings: &Settings,
    report: &mut Report,
) {
    let topics = settings.given("topics").unwrap_or_default();
    let topics = topics.split(',').map(str::trim).filter(|topic| !topic.is_empty());
    let mut count = 0;
    for topic in topics.take(20) {
        // Names that depend on a record's source are known only with the record.
        let Ok(table) = TableName::of(plan, topic, None) else { continue };
        count += 1;
        let columns = match database.columns(&table).await {
            Ok(columns) => columns.len(),
            Err(error) => return report.bad("tables", error.to_string()),
        };
        if columns == 0 && !plan.create {
            let text = format!(
                "there is no table {table} for the topic {topic}: create it, or set \
                 auto.create=true (schema.evolution=basic)"
            );
            report.bad("tables", text);
            continue;
        }
        match database.missing_rights(&table, columns > 0).await {
            Ok(None) if columns > 0 => report.good("tables", format!("{table} is there")),
            Ok(None) => report.good("tables", format!("{table} will be created")),
            Ok(Some(missing)) => report.bad("rights", missing),
            Err(error) => report.warning("rights", error.to_string()),
        }
    }
    if count == 0 {
        report.warning("tables", "the tables are known only when records come");
    }
}
