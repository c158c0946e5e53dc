//! Writes entities as RabbitMQ's JSON, without their virtual host.

use amqp_codec::{Table, Value};
use serde_json::{Value as Json, json};

use super::BindingDefinition;
use crate::policy::Policy;
use crate::topology::{Exchange, HostSettings, Queue};

fn value(value: &Value) -> Json {
    match value {
        Value::Bool(flag) => json!(flag),
        Value::F32(number) => json!(number),
        Value::F64(number) => json!(number),
        Value::Decimal(places, digits) => json!(f64::from(*digits) / 10f64.powi((*places).into())),
        Value::Text(bytes) | Value::Bytes(bytes) => json!(String::from_utf8_lossy(bytes)),
        Value::Timestamp(seconds) => json!(seconds),
        Value::Array(values) => values.iter().map(self::value).collect(),
        Value::Table(fields) => table(fields),
        integer_or_void => json!(integer_or_void.as_integer()),
    }
}

pub fn table(table: &Table) -> Json {
    table.0.iter().rev().map(|(name, it)| (name.as_str(), value(it))).collect()
}

/// Spells a policy's arguments as the keys of its definition.
pub fn definition(arguments: &Table) -> Json {
    arguments.0.iter().map(|(name, it)| (name.trim_start_matches("x-"), value(it))).collect()
}

pub fn virtual_host(name: &str, settings: &HostSettings) -> Json {
    let metadata = json!({
        "description": settings.description,
        "tags": settings.tags,
        "default_queue_type": settings.default_queue_type.as_deref().unwrap_or("classic"),
    });
    let mut host = metadata.clone();
    (host["name"], host["metadata"]) = (name.into(), metadata);
    host
}

pub fn policy(policy: &Policy) -> Json {
    json!({
        "name": &*policy.name,
        "pattern": policy.pattern.as_str(),
        "apply-to": policy.apply_to,
        "priority": policy.priority,
        "definition": definition(&policy.arguments),
    })
}

pub fn queue(queue: &Queue) -> Json {
    let mut arguments = table(&queue.arguments);
    arguments["x-queue-type"] = if queue.settings.is_quorum { "quorum" } else { "classic" }.into();
    json!({
        "name": &*queue.name,
        "durable": queue.durable,
        "auto_delete": queue.auto_delete,
        "arguments": arguments,
    })
}

pub fn exchange(exchange: &Exchange) -> Json {
    json!({
        "name": &*exchange.name,
        "type": &*exchange.kind,
        "durable": exchange.durable,
        "auto_delete": exchange.auto_delete,
        "internal": exchange.internal,
        "arguments": table(&exchange.arguments),
    })
}

pub fn binding(binding: &BindingDefinition) -> Json {
    json!({
        "source": &*binding.source,
        "destination": &*binding.destination,
        "destination_type": if binding.is_to_queue { "queue" } else { "exchange" },
        "routing_key": &*binding.routing_key,
        "arguments": table(&binding.arguments),
    })
}
