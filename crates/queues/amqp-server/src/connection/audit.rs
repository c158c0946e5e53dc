//! Describes changes of the topology for the audit log.

use amqp_codec::{Method as M, Value};
use amqp_core::{bridge, names};
use web::audit::{self, Outcome};

use crate::error::Result;

/// An empty queue name stands for `last_queue`, the one that the channel has declared last.
pub(super) fn begin(vhost: &str, last_queue: Option<&str>, method: &M<'_>) {
    let (action, name, binding) = match *method {
        M::ExchangeDeclare { exchange, passive: false, .. } => ("exchange.declare", exchange, None),
        M::ExchangeDelete { exchange, .. } => ("exchange.delete", exchange, None),
        M::ExchangeBind { destination, source, routing_key, .. } => {
            ("exchange.bind", destination, Some((source, routing_key)))
        }
        M::ExchangeUnbind { destination, source, routing_key, .. } => {
            ("exchange.unbind", destination, Some((source, routing_key)))
        }
        M::QueueDeclare { queue, passive: false, .. } if !queue.starts_with(names::REPLY_TO) => {
            ("queue.declare", if queue.is_empty() { "amq.gen-*" } else { queue }, None)
        }
        M::QueueBind { queue, exchange, routing_key, .. } => {
            ("queue.bind", queue, Some((exchange, routing_key)))
        }
        M::QueueUnbind { queue, exchange, routing_key, .. } => {
            ("queue.unbind", queue, Some((exchange, routing_key)))
        }
        M::QueuePurge { queue, .. } => ("queue.purge", queue, None),
        M::QueueDelete { queue, .. } => ("queue.delete", queue, None),
        _ => return,
    };
    let resource = if action.starts_with("queue") {
        format!("Queue:{}", last_queue.filter(|_| name.is_empty()).unwrap_or(name))
    } else {
        format!("Exchange:{name}")
    };
    audit::begin(action, resource);
    audit::detail("vhost", vhost);
    if let M::ExchangeDeclare { arguments, .. } = method {
        for name in bridge::ARGUMENTS {
            if let Some(value) = arguments.get(name).and_then(Value::as_text) {
                audit::detail(name, value);
            }
        }
    }
    if let Some((exchange, routing_key)) = binding {
        audit::detail("exchange", exchange);
        audit::detail("routing_key", &*routing_key.text());
    }
}

pub(super) fn finish(result: &Result<()>) {
    audit::finish(
        result.as_ref().map_or_else(|it| Outcome::of_status(it.code as u16), |()| Outcome::Success),
    );
}
