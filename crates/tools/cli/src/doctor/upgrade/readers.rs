//! Asks a cluster of 0.3.0 for what the rules in [`jobs`](super::jobs) need, and applies them.

use std::collections::BTreeMap;

use broker_reports::TrafficReport;
use client_core::{Admin, TOPIC_RESOURCE};
use job_status::JobStatus;
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;
use serde_json::{Value, json};
use web::client::ClientRequest;
use web::header::{CONTENT_TYPE, HeaderValue};
use wire::Str;

use super::jobs::{self, Job, Table};
use crate::discovery::Service;
use crate::doctor::Findings;

/// The source of a setting that the topic has itself, in DescribeConfigs.
const OF_TOPIC: i8 = 1;

pub(super) async fn list(
    admin: &Admin,
    properties: &Properties,
    all: &[JobStatus],
    findings: &mut Findings,
) -> Result<(), Error> {
    if all.is_empty() || !has_old_broker(admin).await? {
        return Ok(());
    }
    let mut unknown = |what: &str, error: Error| {
        findings.warning(
            format!("cannot check all that an upgrade does to {what}: {error}"),
            "Run the command on a broker, or with the --config of a super user.",
        );
    };
    let has = |kind: &str| all.iter().any(|it| it.tenant.is_none() && it.kind == kind);
    let mut queries = Vec::new();
    if has("view") || has("query") {
        match Box::pin(describe_queries(admin, properties)).await {
            Ok(described) => queries = described,
            Err(error) => unknown("views and queries", error),
        }
    }
    let mut tables = BTreeMap::new();
    if has("table") {
        match Box::pin(describe_tables(admin)).await {
            Ok(described) => tables = described,
            Err(error) => unknown("Iceberg tables", error),
        }
    }
    for status in all {
        let is_sql = status.tenant.is_none() && matches!(&*status.kind, "view" | "query");
        let query = queries.iter().find(|it| is_sql && it["id"] == *status.name);
        let read = status.reads.iter().find_map(|it| it.topic()).filter(|_| status.kind == "table");
        let table = read.and_then(|topic| tables.get(topic));
        for rule in jobs::matching(&Job { status, query: query.unwrap_or(&Value::Null), table }) {
            let name = status.display_name();
            let text = format!("after the upgrade, {} {name} {}", status.kind, rule.effect);
            findings.warning(text, rule.step);
        }
    }
    Ok(())
}

/// A broker of 0.3.0 has no journal.
pub(in crate::doctor) async fn has_old_broker(admin: &Admin) -> Result<bool, Error> {
    for broker in admin.cluster().metadata(Some(&[])).await?.brokers {
        let report = admin.read_report::<TrafficReport>(broker.node_id).await?;
        if report.is_some_and(|it| it.journal_bytes.is_none()) {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn describe_queries(admin: &Admin, properties: &Properties) -> Result<Vec<Value>, Error> {
    let service = Service::find(admin, properties, &system_topics::SQL, None).await?;
    let hidden = || Error::Refused("no broker shows you the listener of SQL".to_owned());
    let request = ClientRequest {
        method: web::Method::POST,
        target: "/ksql".to_owned(),
        headers: [(CONTENT_TYPE, HeaderValue::from_static("application/json"))]
            .into_iter()
            .collect(),
        body: json!({"ksql": "SHOW QUERIES EXTENDED;"}).to_string().into(),
    };
    let answer = super::send(admin.cluster().env(), &service.ok_or_else(hidden)?, request).await?;
    Ok(answer.unwrap_or_default()[0]["queryDescriptions"].as_array().cloned().unwrap_or_default())
}

/// By topic. Only a table with bad records has its topic's settings.
async fn describe_tables(admin: &Admin) -> Result<BTreeMap<String, Table>, Error> {
    let mut tables = BTreeMap::new();
    for status in table_admin::list(admin.cluster(), false).await? {
        let mut settings = BTreeMap::new();
        if status.bad_records > 0 {
            let names = [Str::copy_from(&status.topic)];
            for (_, entries) in admin.describe_configs(TOPIC_RESOURCE, &names).await? {
                let mut entries = entries?;
                // The defaults of a table's settings are what the upgrade changes.
                entries
                    .retain(|it| it.config_source == OF_TOPIC || !it.name.starts_with("iceberg."));
                let values = entries.into_iter().filter_map(|it| Some((it.name, it.value?)));
                settings.extend(values.map(|(name, value)| (name.to_string(), value.to_string())));
            }
        }
        tables.insert(status.topic.clone(), Table { status, settings });
    }
    Ok(tables)
}
