//! Bindings. A user sees those whose source and destination they may describe.

use std::hash::Hasher;

use amqp_codec::Table;
use amqp_core::definitions::{BindingDefinition, Object, export};
use client_core::Str;
use serde_json::{Value as Json, json};
use siphasher::sip::SipHasher24;
use sorting::SharedSort as _;
use web::{Response, header, url};

use super::{Call, Failure, Result, body_with, exchanges, lists, queues, saved};
use crate::account::Operation;

/// Tells a binding from the others between its source and its destination.
fn properties_key(binding: &BindingDefinition) -> String {
    let key = url::encode(&binding.routing_key).replace("%20", "+").replace('~', "%7E");
    if binding.arguments.0.is_empty() {
        return if key.is_empty() { "~".to_owned() } else { key };
    }
    let (mut arguments, mut hasher) = (binding.arguments.clone(), SipHasher24::new());
    arguments.0.shared_sort_by(|(a, _), (b, _)| a.cmp(b));
    hasher.write(&arguments.to_fields());
    format!("{key}~{:x}", hasher.finish())
}

fn row(call: &Call, binding: &BindingDefinition) -> Json {
    let mut row = call.in_host(&binding.vhost, export::binding(binding));
    row["properties_key"] = properties_key(binding).into();
    row
}

type Filter<'a> = &'a (dyn Fn(&BindingDefinition) -> bool + Sync);

/// Includes the implicit bindings of the default exchange.
pub(super) async fn visible(
    call: &Call,
    vhost: &Str,
    wanted: Filter<'_>,
) -> Result<Vec<BindingDefinition>> {
    let mut all: Vec<BindingDefinition> = {
        let topology = call.node.catalog.read();
        let implicit = topology.queues_of(vhost).map(|queue| BindingDefinition {
            vhost: vhost.clone(),
            source: Str::new(),
            destination: queue.name.clone(),
            is_to_queue: true,
            routing_key: queue.name.clone(),
            arguments: Table::default(),
        });
        implicit.chain(topology.bindings_of(vhost)).filter(wanted).collect()
    };
    all.sort_by_cached_key(|it| [&it.source, &it.destination, &it.routing_key].map(Str::clone));
    let all = call.visible(vhost, all, |it| &it.destination).await?;
    call.visible(vhost, all, |it| if it.source.is_empty() { &it.destination } else { &it.source })
        .await
}

async fn respond(call: &Call, wanted: Filter<'_>) -> Result<Response> {
    let mut rows = Vec::new();
    for vhost in call.hosts(call.arguments.first())? {
        rows.extend(visible(call, &vhost, wanted).await?.iter().map(|it| row(call, it)));
    }
    lists::list(call, rows)
}

pub(super) async fn list(call: Call) -> Result<Response> {
    respond(&call, &|_| true).await
}

pub(super) async fn to_queue(call: Call) -> Result<Response> {
    let (_, queue) = queues::find(&call, Operation::Describe).await?;
    respond(&call, &|it| it.is_to_queue && it.destination == queue.name).await
}

pub(super) async fn from_exchange(call: Call) -> Result<Response> {
    let (_, exchange) = exchanges::find(&call, Operation::Describe).await?;
    respond(&call, &|it| it.source == exchange.name).await
}

pub(super) async fn to_exchange(call: Call) -> Result<Response> {
    let (_, exchange) = exchanges::find(&call, Operation::Describe).await?;
    respond(&call, &|it| !it.is_to_queue && it.destination == exchange.name).await
}

/// Whether a binding has the source and the destination that the path names.
fn has_ends(call: &Call, binding: &BindingDefinition) -> bool {
    let kind = if binding.is_to_queue { "q" } else { "e" };
    [&*binding.source, kind, &*binding.destination]
        == [exchanges::named(call, 1), call.argument(2), call.argument(3)]
}

pub(super) async fn between(call: Call) -> Result<Response> {
    respond(&call, &|it| has_ends(&call, it)).await
}

async fn find(call: &Call) -> Result<BindingDefinition> {
    let (client, _) = exchanges::find(call, Operation::Describe).await?;
    // Clients differ in which characters of the key they encode twice.
    let decoded = |key: &str| {
        let (key, hash) = key.split_once('~').unwrap_or((key, ""));
        (url::decode(&key.replace('+', " ")).map(String::from), hash.to_owned())
    };
    let all = visible(call, &client.vhost, &|it| has_ends(call, it)).await?;
    let wanted = decoded(call.argument(4));
    all.into_iter().find(|it| decoded(&properties_key(it)) == wanted).ok_or_else(Failure::missing)
}

pub(super) async fn show(call: Call) -> Result<Response> {
    lists::one(&call, Some(row(&call, &find(&call).await?)))
}

pub(super) async fn delete(call: Call) -> Result<Response> {
    let binding = find(&call).await?;
    call.client(call.argument(0))?.unbind((&binding).into()).await?;
    Ok(Response::empty())
}

pub(super) async fn create(call: Call) -> Result<Response> {
    let kind = match call.argument(2) {
        "q" => "queue",
        "e" => "exchange",
        _ => return Err(Failure::missing()),
    };
    let (source, destination) = (exchanges::named(&call, 1), call.argument(3));
    let ends = json!({"source": source, "destination_type": kind, "destination": destination});
    let binding = Object::new(&body_with(&call, ends)?).binding()?;
    web::audit::detail("routing_key", &*binding.routing_key);
    call.client(call.argument(0))?.bind((&binding).into()).await?;
    let location = [destination, &properties_key(&binding)].map(url::encode).join("/");
    let mut response = saved(true)?;
    response.headers.extend(location.parse().ok().map(|it| (header::LOCATION, it)));
    Ok(response)
}
