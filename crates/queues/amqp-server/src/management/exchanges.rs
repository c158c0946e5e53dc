//! Exchanges.

use amqp_core::definitions::{ExchangeDefinition, Object, export};
use amqp_core::policy::Subject;
use amqp_core::topology::Exchange;
use client_core::Str;
use serde_json::{Value as Json, json};
use web::Response;

use super::waiting::{self, Holder};
use super::{Call, Failure, Result, body_with, lists, saved};
use crate::account::Operation;
use crate::queues::Client;

/// The name of the exchange in a path's parameter.
pub(super) fn named(call: &Call, at: usize) -> &str {
    Some(call.argument(at)).filter(|name| *name != "amq.default").unwrap_or("")
}

fn row(call: &Call, vhost: &str, exchange: &Exchange) -> Json {
    let mut row = call.in_host(vhost, export::exchange(exchange));
    if let Some(bridge) = &exchange.bridge {
        row["kafka_error"] = call.node.bridges.problem(bridge.id).into();
    }
    let topology = call.node.catalog.read();
    if let Some(policy) = topology.matching_policy(vhost, &exchange.name, Subject::Exchange) {
        row["policy"] = policy.name.as_str().into();
    }
    row
}

pub(super) async fn visible(call: &Call, vhost: &str) -> Result<Vec<Exchange>> {
    let all: Vec<Exchange> = call.node.catalog.read().exchanges_of(vhost).cloned().collect();
    call.visible(vhost, all, |it| &it.name).await
}

pub(super) async fn rows(call: &Call) -> Result<Vec<Json>> {
    let mut rows = Vec::new();
    for vhost in call.hosts(call.arguments.first())? {
        rows.extend(visible(call, &vhost).await?.iter().map(|it| row(call, &vhost, it)));
    }
    Ok(rows)
}

/// Adds `messages_delayed` to the delayed exchanges, unless the request does without numbers.
async fn measure(call: &Call, rows: &mut [Json]) -> Option<()> {
    let mut counts = None;
    for row in rows {
        if row["type"] != "x-delayed-message" || call.flag("disable_stats") {
            continue;
        }
        let vhost = call.host(row["vhost"].as_str()?).ok()?;
        if counts.is_none() {
            counts = waiting::count(&call.node, &vhost).await;
        }
        let holder = Holder::Exchange(vhost, Str::copy_from(row["name"].as_str()?));
        row["messages_delayed"] = counts.as_ref()?.get(&holder).copied().unwrap_or(0).into();
    }
    Some(())
}

pub(super) async fn list(call: Call) -> Result<Response> {
    let mut rows = rows(&call).await?;
    measure(&call, &mut rows).await;
    lists::list(&call, rows)
}

/// Returns the exchange that the path names.
pub(super) async fn find(call: &Call, operation: Operation) -> Result<(Client, Exchange)> {
    let (client, name) = (call.client(call.argument(0))?, named(call, 1));
    client.check_exchange(operation, name).await?;
    let exchange = call.node.catalog.read().exchange(&client.vhost, name).cloned();
    Ok((client, exchange.ok_or_else(Failure::missing)?))
}

pub(super) async fn show(call: Call) -> Result<Response> {
    let (client, exchange) = find(&call, Operation::Describe).await?;
    let mut row = row(&call, &client.vhost, &exchange);
    measure(&call, std::slice::from_mut(&mut row)).await;
    lists::one(&call, Some(row))
}

pub(super) async fn declare(call: Call) -> Result<Response> {
    let (client, name) = (call.client(call.argument(0))?, named(&call, 1));
    let body = body_with(&call, json!({"vhost": &*client.vhost, "name": name}))?;
    let ExchangeDefinition { declaration, kind, internal } = Object::new(&body).exchange(false)?;
    let is_new = call.node.catalog.read().exchange(&client.vhost, name).is_none();
    client.declare_exchange(declaration, &kind, internal).await?;
    saved(is_new)
}

pub(super) async fn delete(call: Call) -> Result<Response> {
    let (client, exchange) = find(&call, Operation::Delete).await?;
    client.delete_exchange(&exchange.name, call.flag("if-unused")).await?;
    Ok(Response::empty())
}
