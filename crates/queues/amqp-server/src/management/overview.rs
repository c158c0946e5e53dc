//! The cluster as a whole: totals, nodes and the user.

use serde_json::{Value as Json, json};
use web::Response;

use super::caller::Privilege;
use super::directory::{Question, Report};
use super::rates::with_rates;
use super::{API_VERSION, Call, Result, clients, exchanges, lists, node_name, ok, peers, queues};

const EXCHANGE_TYPES: [&str; 5] = ["direct", "fanout", "headers", "topic", "x-delayed-message"];

/// A tenant has a cluster ID of its own.
async fn cluster_id(call: &Call) -> Result<String> {
    let cluster = call.account.admin.cluster();
    let metadata = Box::pin(cluster.retrying(|| cluster.metadata(Some(&[])))).await?;
    Ok(metadata.cluster_id.unwrap_or_default().to_string())
}

pub(super) async fn show(call: Call) -> Result<Response> {
    let mut queues = queues::rows(&call, None).await?;
    queues::measure(&call, &mut queues).await?;
    let (exchanges, name) = (exchanges::rows(&call).await?, cluster_id(&call).await?);
    let report = clients::gather(&call, None, None).await?;
    let counters = report.counters.iter().map(|(name, count)| (name.as_str(), *count as i64));
    let overview = json!({
        "product_name": "Ottla",
        "product_version": env!("CARGO_PKG_VERSION"),
        "rabbitmq_version": API_VERSION,
        "management_version": API_VERSION,
        "cluster_name": name,
        "node": node_name(call.node.incarnation.node),
        "exchange_types": EXCHANGE_TYPES.map(|name| json!({"name": name, "enabled": true})),
        "message_stats": with_rates(&call.node, "", counters),
        "queue_totals": queues::totals(&call, "", queues.iter()),
        "object_totals": {
            "queues": queues.len(),
            "exchanges": exchanges.len(),
            "connections": report.connections.len(),
            "channels": report.channels.len(),
            "consumers": report.consumers.len(),
        },
    });
    lists::one(&call, Some(overview))
}

pub(super) async fn cluster_name(call: Call) -> Result<Response> {
    ok(&json!({"name": cluster_id(&call).await?}))
}

pub(super) async fn nodes(call: Call) -> Result<Response> {
    call.require(Privilege::Describe).await?;
    let row = |(id, report): (i32, Option<Report>)| {
        let uptime = report.map(|it| it.uptime_ms);
        json!({"name": node_name(id), "type": "disc", "running": uptime.is_some(), "uptime": uptime})
    };
    let rows: Vec<Json> =
        peers::ask(&call.node, &Question::default()).await?.into_iter().map(row).collect();
    match call.arguments.first() {
        Some(name) => lists::one(&call, rows.into_iter().find(|it| it["name"] == **name)),
        None => lists::list(&call, rows),
    }
}

pub(super) async fn whoami(call: Call) -> Result<Response> {
    let tag = match (call.has(Privilege::Alter).await?, call.has(Privilege::Describe).await?) {
        (true, _) => "administrator",
        (_, true) => "monitoring",
        _ => "management",
    };
    ok(&json!({"name": call.user, "tags": [tag]}))
}
