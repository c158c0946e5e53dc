//! Validation and `connector test` of the sink. It changes nothing.

use std::collections::BTreeSet;

use bson::{Bson, Document, doc};
use connector::{Report, Settings};
use env::Env;

use super::config::Configs;
use crate::connection::{Connection, Deployment};
use crate::error::Error;

pub(super) async fn check(env: &Env, configs: &Configs, settings: &Settings) -> Report {
    let mut report = Report::default();
    let Some(deployment) = Connection::probe(env, configs.uri.clone()).check(&mut report).await
    else {
        report.skipped(&["rights"]);
        return report;
    };
    let topics = settings.given("topics").unwrap_or_default().split(',');
    let mappers = topics.map(|topic| &configs.of(topic.trim()).mapper);
    let databases: BTreeSet<&str> = mappers.map(|mapper| mapper.database.as_str()).collect();
    match rights(&deployment, &databases).await {
        Ok(detail) => report.good("rights", detail),
        Err(Error::Auth(reason)) => report.bad("rights", reason),
        // Servers that only imitate MongoDB may not know the command.
        Err(error) => report.warning("rights", error.to_string()),
    }
    report
}

async fn rights(deployment: &Deployment, databases: &BTreeSet<&str>) -> Result<String, Error> {
    let status =
        deployment.command("admin", doc! { "connectionStatus": 1, "showPrivileges": true }).await?;
    let login = status.get_document("authInfo")?;
    let is_anonymous = login.get_array("authenticatedUsers")?.is_empty();
    for database in databases {
        if is_anonymous {
            // Without a login everything is allowed, or nothing.
            deployment.command(database, doc! { "listCollections": 1, "nameOnly": true }).await?;
            return Ok("the server does not require authentication".to_owned());
        }
        let granted =
            login.get_array("authenticatedUserPrivileges")?.iter().filter_map(Bson::as_document);
        let is_missing =
            |action: &&str| !granted.clone().any(|privilege| grants(privilege, database, action));
        let missing: Vec<&str> =
            ["insert", "update", "remove"].into_iter().filter(is_missing).collect();
        if !missing.is_empty() {
            let actions = missing.join(", ");
            let reason = format!(
                "the user is not authorized to {actions} in {database}; grant the readWrite role"
            );
            return Err(Error::Auth(reason));
        }
    }
    Ok(format!("{} is writable", Vec::from_iter(databases.iter().copied()).join(", ")))
}

fn grants(privilege: &Document, database: &str, action: &str) -> bool {
    let Ok(resource) = privilege.get_document("resource") else { return false };
    let actions = privilege.get_array("actions").map_or(&[][..], Vec::as_slice);
    let covers = resource.get_bool("anyResource").unwrap_or(false)
        || resource.get_str("db").is_ok_and(|name| name.is_empty() || name == database);
    covers
        && actions
            .iter()
            .any(|known| known == &Bson::from(action) || known == &Bson::from("anyAction"))
}
