//! Declares what a definitions file lists. What exists already is left as it is.

use std::sync::Arc;

use amqp_core::definitions::Definitions;
use amqp_core::topology::Change;
use client_core::Str;

use crate::error::Result;
use crate::exchanges::{Link, Target};
use crate::node::Node;
use crate::queues::Client;

/// A definition that a client would be refused too is logged and skipped.
///
/// # Errors
/// The cluster is unavailable.
pub(crate) async fn import(node: &Arc<Node>, all: &Definitions) -> Result<()> {
    let hosts = all.virtual_hosts.iter().map(|name| Change::virtual_host(name));
    node.catalog.write(hosts.chain(all.policies.iter().map(Change::policy)).collect()).await?;
    let client = |vhost: &Str| Client::new(node, &node.system, vhost.clone());
    let mut failures = 0;
    let mut note = |what: String, result: Result<()>| match result {
        Err(error) if error.code != amqp_core::Code::InternalError => {
            tracing::error!("cannot import {what}: {error}");
            failures += 1;
            Ok(())
        }
        result => result,
    };
    for exchange in all.exchanges.iter().filter(|it| !it.declaration.name.is_empty()) {
        let (declaration, client) =
            (exchange.declaration.clone(), client(&exchange.declaration.vhost));
        let declared = client.declare_exchange(declaration, &exchange.kind, exchange.internal);
        note(exchange.declaration.label("exchange"), declared.await)?;
    }
    for queue in &all.queues {
        let declared = client(&queue.vhost).declare_queue(queue.clone(), false).await;
        note(queue.label("queue"), declared.map(drop))?;
    }
    for binding in all.bindings.iter().filter(|it| !it.source.is_empty()) {
        let (source, name) = (&*binding.source, &*binding.destination);
        let target = if binding.is_to_queue { Target::Queue(name) } else { Target::Exchange(name) };
        let link = Link {
            source,
            target,
            key: &binding.routing_key,
            arguments: binding.arguments.clone(),
        };
        let bound = client(&binding.vhost).bind(link).await;
        note(format!("the binding from '{source}' to '{name}'"), bound)?;
    }
    all.skipped.iter().for_each(|text| tracing::warn!("AMQP definitions: {text}"));
    let total = all.exchanges.len() + all.queues.len() + all.bindings.len();
    tracing::info!("imported {} of {total} exchanges, queues and bindings", total - failures);
    Ok(())
}
