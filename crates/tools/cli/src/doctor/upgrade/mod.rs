//! Lists the connectors of a cluster of 0.3.0 that the upgrade will stop, each with its step.

mod rules;

use client_core::Admin;
use config::ServerConfig;
use env::Env;
use kafka_tools::properties::Properties;
use serde_json::Value;
use web::client::ClientRequest;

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
    if let Err(reason) = list(admin, properties, &mut findings).await {
        findings.warning(
            format!("cannot check which connectors an upgrade stops: {reason}"),
            "Run the command on a broker, or with the --config of a super user.",
        );
    }
    findings.all
}

async fn list(
    admin: &Admin,
    properties: &Properties,
    findings: &mut Findings,
) -> Result<(), String> {
    let env = admin.cluster().env();
    let mut jobs = job_status::list(admin).await.map_err(|error| error.to_string())?.jobs;
    jobs.retain(|job| job.tenant.is_none() && matches!(&*job.kind, "source" | "sink"));
    // A request would start a worker that has not run yet.
    if jobs.is_empty() {
        return Ok(());
    }
    let found = Service::find(admin, properties, &system_topics::CONNECT, None).await;
    let service = found.map_err(|error| error.to_string())?;
    let service = service.ok_or("no broker shows you the listener of Kafka Connect")?;
    let all = get(env, &service, "/connectors?expand=info".to_owned()).await?;
    for job in &jobs {
        let connector =
            Connector { config: &all[&job.name]["info"]["config"], warnings: &job.warnings };
        let rules = rules::matching(&connector);
        if rules.is_empty() || is_upgraded(env, &service, &job.name).await {
            continue;
        }
        for rule in rules {
            let text = format!("after the upgrade, connector {} {}", job.name, rule.effect);
            findings.warning(text, rule.step);
        }
    }
    Ok(())
}

/// Whether an upgraded node runs the connector: 0.3.0 does not say what a config accepts.
async fn is_upgraded(env: &Env, service: &Service, name: &str) -> bool {
    let path = format!("/connectors/{}/tasks/0/warnings", web::url::encode(name));
    get(env, service, path).await.is_ok_and(|answer| answer.get("accepted").is_some())
}

async fn get(env: &Env, service: &Service, target: String) -> Result<Value, String> {
    let (headers, body) = Default::default();
    let request = ClientRequest { method: web::Method::GET, target, headers, body };
    let response = service.send(env, request, crate::TIMEOUT).await.map_err(|it| it.to_string())?;
    if !response.is_success() {
        return Err(response.summary());
    }
    serde_json::from_slice(&response.body).map_err(|error| error.to_string())
}
