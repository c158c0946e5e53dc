//! Lists the jobs of a cluster of 0.3.0 that the upgrade will stop, each with its step.

mod jobs;
mod readers;
mod rules;

use client_core::Admin;
use config::ServerConfig;
use env::Env;
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;
use serde_json::Value;
use web::client::ClientRequest;

pub(super) use self::readers::has_old_broker;
use self::rules::Connector;
use super::{Finding, Findings};
use crate::discovery::Service;

pub(super) async fn look(
    admin: &Admin,
    properties: &Properties,
    local: Option<&ServerConfig>,
) -> Vec<Finding> {
    let mut findings = Findings::of("upgrade");
    if local.is_some_and(|it| it.static_config().get("connect.connector.defaults").is_some()) {
        findings.warning(
            "connect.connector.defaults no longer exists",
            "Remove it after the upgrade, which writes those defaults into the connectors' configs.",
        );
    }
    let second_port = local.and_then(|it| it.static_config().get("ksql.postgres.listener"));
    if second_port.is_some_and(|address| !address.trim().is_empty()) {
        findings.warning(
            "the SQL server no longer starts with ksql.postgres.listener",
            "Move its clients to standard SQL on sql.postgres.listener, and remove the setting.",
        );
    }
    if let Err(reason) = list(admin, properties, &mut findings).await {
        findings.warning(
            format!("cannot check which jobs an upgrade stops: {reason}"),
            "Run the command on a broker, or with the --config of a super user.",
        );
    }
    findings.all
}

async fn list(
    admin: &Admin,
    properties: &Properties,
    findings: &mut Findings,
) -> Result<(), Error> {
    let env = admin.cluster().env();
    let mut jobs = job_status::list(admin).await?.jobs;
    Box::pin(readers::list(admin, properties, &jobs, findings)).await?;
    jobs.retain(|job| job.tenant.is_none() && matches!(&*job.kind, "source" | "sink"));
    // A request would start a worker that has not run yet.
    if jobs.is_empty() {
        return Ok(());
    }
    let service = Service::find(admin, properties, &system_topics::CONNECT, None).await?;
    let hidden = || Error::Refused("no broker shows you the listener of Kafka Connect".to_owned());
    let service = service.ok_or_else(hidden)?;
    let all = get(env, &service, "/connectors?expand=info".to_owned()).await?.unwrap_or_default();
    for job in &jobs {
        let connector =
            Connector { config: &all[&job.name]["info"]["config"], warnings: &job.warnings };
        let rules = rules::matching(&connector);
        if rules.is_empty() {
            continue;
        }
        match awaits_upgrade(env, &service, &job.name).await {
            Ok(true) => {}
            Ok(false) => continue,
            Err(error) => {
                let name = &job.name;
                let text =
                    format!("cannot check whether an upgrade stops connector {name}: {error}");
                findings.warning(text, "Run the check again when its first task runs.");
                continue;
            }
        }
        for rule in rules {
            let text = format!("after the upgrade, connector {} {}", job.name, rule.effect);
            findings.warning(text, rule.step);
        }
    }
    Ok(())
}

/// Whether a node of 0.3.0 runs the connector: it does not say what a config accepts. A Java connector
/// has no such route, and its jar stays the same.
async fn awaits_upgrade(env: &Env, service: &Service, name: &str) -> Result<bool, Error> {
    let path = format!("/connectors/{}/tasks/0/warnings", web::url::encode(name));
    Ok(get(env, service, path).await?.is_some_and(|answer| answer.get("accepted").is_none()))
}

/// `None` if there is no such resource.
async fn get(env: &Env, service: &Service, target: String) -> Result<Option<Value>, Error> {
    let (headers, body) = Default::default();
    send(env, service, ClientRequest { method: web::Method::GET, target, headers, body }).await
}

async fn send(
    env: &Env,
    service: &Service,
    request: ClientRequest,
) -> Result<Option<Value>, Error> {
    let response = service.send(env, request, crate::TIMEOUT).await?;
    if response.status == 404 {
        return Ok(None);
    }
    if !response.is_success() {
        return Err(Error::Refused(response.summary()));
    }
    serde_json::from_slice(&response.body)
        .map(Some)
        .map_err(|error| Error::Refused(error.to_string()))
}
