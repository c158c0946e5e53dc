//! The test of a connection, step by step.

use std::time::Duration;

use bson::{Document, doc};
use connector::{Report, Settings};
use connector_io::Error as RemoteError;
use env::Env;

use crate::server::Server;
use crate::settings::Configs;

/// Looks whether a task could write with these settings. It changes nothing.
pub(crate) async fn check(env: &Env, configs: &Configs, settings: &Settings) -> Report {
    let mut report = Report::default();
    let mut failed = "the URI has no host".to_owned();
    let mut responses = false;
    for (host, port) in &configs.address.hosts {
        match connector_io::connect(env, host, *port, Duration::from_secs(3)).await {
            Ok(_) => {
                report.good("address", format!("{host}:{port} accepts connections"));
                responses = true;
                break;
            }
            Err(error) => failed = error.to_string(),
        }
    }
    if !responses {
        report.bad("address", failed);
        report.skipped(&["login", "rights"]);
        return report;
    }
    let mut server = match Server::connect(env, &configs.address).await {
        Ok(server) => server,
        Err(error) => {
            let step = if matches!(error, RemoteError::Tls(_)) { "TLS" } else { "login" };
            report.bad(step, error.to_string());
            report.skipped(&["rights"]);
            return report;
        }
    };
    report
        .good("login", format!("connected to a writable server, wire version {}", server.version));
    check_rights(&mut server, configs, settings, &mut report).await;
    report
}

async fn check_rights(
    server: &mut Server,
    configs: &Configs,
    settings: &Settings,
    report: &mut Report,
) {
    let status = doc! { "connectionStatus": 1, "showPrivileges": true, "$db": "admin" };
    let response = match server.run(status, None).await {
        Ok(Ok(response)) => response,
        Ok(Err(command_error)) => return report.warning("rights", command_error.text),
        Err(error) => return report.bad("rights", error.to_string()),
    };
    let login = response.get_document("authInfo").cloned().unwrap_or_default();
    let users = login.get_array("authenticatedUsers").map_or(0, Vec::len);
    let topics = settings.given("topics").unwrap_or_default();
    let topic =
        topics.split(',').map(str::trim).find(|topic| !topic.is_empty()).unwrap_or_default();
    let config = configs.of(topic);
    if users == 0 {
        // Without a login everything is allowed, or nothing.
        let list = doc! { "listCollections": 1, "nameOnly": true, "$db": config.database.as_str() };
        return match server.run(list, None).await {
            Ok(Ok(_)) => report.good("rights", "the server does not require authentication"),
            Ok(Err(command_error)) => report.bad("rights", command_error.text),
            Err(error) => report.bad("rights", error.to_string()),
        };
    }
    let granted = login.get_array("authenticatedUserPrivileges").cloned().unwrap_or_default();
    let may = |action: &str| {
        granted.iter().filter_map(|entry| entry.as_document()).any(|entry| {
            let actions = entry.get_array("actions").map_or(&[][..], Vec::as_slice);
            let resource = entry.get_document("resource").cloned().unwrap_or_default();
            covers(&resource, &config.database)
                && actions.iter().any(|known| known.as_str() == Some(action))
        })
    };
    let missing: Vec<&str> =
        ["insert", "update", "remove"].into_iter().filter(|a| !may(a)).collect();
    match missing.is_empty() {
        true => report.good("rights", format!("{} is writable", config.database)),
        false => report.bad(
            "rights",
            format!(
                "the user is not authorized to {} in {}; grant the readWrite role",
                missing.join(", "),
                config.database
            ),
        ),
    }
}

fn covers(resource: &Document, database: &str) -> bool {
    let named = resource.get_str("db").ok();
    resource.get_bool("anyResource").unwrap_or(false)
        || named.is_some_and(|name| name.is_empty() || name == database)
}
