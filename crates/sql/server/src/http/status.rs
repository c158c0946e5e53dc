//! The endpoints that describe the server, its commands and its cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value as Json, json};
use web::Response;
use web::header::{self, HeaderValue};

use super::json_response;
use crate::commands::Accepted;
use crate::error::{ApiError, Code, Result};
use crate::queries::HostReport;
use crate::server::Server;
use crate::session::Session;

/// The ksqlDB release whose API this is. Clients compare it with their own.
const API_VERSION: &str = "8.5.0";
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn redirect() -> Response {
    let mut response = Response::new(307, "", String::new());
    response.headers.insert(header::LOCATION, HeaderValue::from_static("/info"));
    response
}

pub(super) async fn info(server: &Server) -> Result<Json> {
    Ok(json!({"KsqlServerInfo": {
        "version": API_VERSION,
        "kafkaClusterId": server.cluster_id().await?,
        "ksqlServiceId": server.config.service_id,
        "serverStatus": if server.commands.fault().is_some() { "DEGRADED" } else { "RUNNING" },
        "dialects": ["ksql", "postgres"],
    }}))
}

pub(super) async fn metadata(server: &Server, only_id: bool) -> Result<Json> {
    let clusters = json!({"kafka-cluster": server.cluster_id().await?, "ksql-cluster": server.config.service_id});
    let id = json!({"id": "", "scope": {"path": [], "clusters": clusters}});
    Ok(if only_id { id } else { json!({"version": API_VERSION, "clusterId": id}) })
}

pub(super) async fn health(server: &Server) -> Response {
    let kafka = tokio::time::timeout(PROBE_TIMEOUT, server.own.cluster.metadata(Some(&[]))).await;
    let kafka = matches!(kafka, Ok(Ok(_)));
    let metastore = kafka
        && matches!(tokio::time::timeout(PROBE_TIMEOUT, server.commands.latest()).await, Ok(Ok(_)));
    let commands = server.commands.fault().is_none();
    let is_healthy = kafka && metastore && commands;
    let mut response = json_response(&json!({
        "isHealthy": is_healthy,
        "details": {
            "metastore": {"isHealthy": metastore},
            "kafka": {"isHealthy": kafka},
            "commandRunner": {"isHealthy": commands},
        },
        "serverState": "READY",
    }));
    response.status = if is_healthy { 200 } else { 503 };
    response
}

/// The last command of each ID whose topics the user may describe.
async fn statuses(session: &Session) -> Result<BTreeMap<String, Accepted>> {
    session.server.commands.latest().await?;
    let mut statuses = session.server.commands.statuses();
    let topics = statuses.values().flat_map(|it| it.topics.clone()).collect();
    let hidden = session.user.hidden(topics).await?;
    statuses.retain(|_, it| !it.topics.iter().any(|topic| hidden.contains(topic)));
    Ok(statuses)
}

/// A command is in the topic only if it succeeded.
pub(super) async fn commands(session: &Session) -> Result<Json> {
    let statuses: Json = statuses(session).await?.into_keys().map(|id| (id, "SUCCESS")).collect();
    Ok(json!({"commandStatuses": statuses}))
}

pub(super) async fn command(session: &Session, id: &str) -> Result<Json> {
    let statuses = statuses(session).await?;
    let unquoted = || statuses.values().find(|it| it.id.replace('`', "") == id);
    let found = statuses
        .get(id)
        .or_else(unquoted)
        .ok_or_else(|| ApiError::new(Code::NotFound, "Command not found"))?;
    Ok(json!({"status": "SUCCESS", "message": found.message, "queryId": found.query_id}))
}

pub(super) async fn cluster(session: &Session) -> Result<Json> {
    let visible = session.user.visible(&session.server.commands.snapshot().catalog).await?;
    let now = session.server.env.clock().wall_ms();
    let hosts = session.cluster_report(&visible).await.hosts.into_iter().map(|(host, report)| {
        let is_alive = report.is_some();
        let (tasks, lags) = tasks_and_lags(session, &report.unwrap_or_default());
        let status = json!({
            "hostAlive": is_alive,
            "lastStatusUpdateMs": now,
            "activeStandbyPerQuery": tasks,
            "hostStoreLags": {"stateStoreLags": lags, "updateTimeMs": now},
        });
        (host, status)
    });
    Ok(json!({"clusterStatus": hosts.collect::<Json>()}))
}

fn tasks_and_lags(session: &Session, report: &HostReport) -> (Json, Json) {
    let (mut queries, mut lags) = (json!({}), json!({}));
    for (id, query) in report {
        let group = session.server.config.group_of(id);
        let store = |topic: &str| {
            let name = topic
                .strip_prefix(&group)
                .and_then(|it| it.strip_prefix('-')?.strip_suffix("-changelog"));
            name.unwrap_or(topic).to_owned()
        };
        let tasks =
            |is_standby| query.tasks.iter().filter(move |task| task.is_standby == is_standby);
        let stores = |is_standby| {
            let stores =
                tasks(is_standby).flat_map(|task| &task.changelogs).map(|it| store(&it.topic));
            stores.collect::<std::collections::BTreeSet<_>>()
        };
        let partitions = |is_standby| {
            let inputs = tasks(is_standby).flat_map(|task| &task.inputs);
            inputs.map(|it| json!({"topic": it.topic, "partition": it.partition})).collect::<Json>()
        };
        queries[id] = json!({
            "activeStores": stores(false),
            "activePartitions": partitions(false),
            "standByStores": stores(true),
            "standByPartitions": partitions(true),
        });
        for changelog in query.tasks.iter().flat_map(|task| &task.changelogs) {
            let partitions =
                &mut lags[format!("{group}#{}", store(&changelog.topic))]["lagByPartition"];
            partitions[changelog.partition.to_string()] = json!({
                "currentOffsetPosition": changelog.position.unwrap_or(0),
                "endOffsetPosition": changelog.end.unwrap_or(0),
                "offsetLag": changelog.lag(),
            });
        }
    }
    (queries, lags)
}
