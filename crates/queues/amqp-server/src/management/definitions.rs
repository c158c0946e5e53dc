//! Exports and imports definitions.

use std::collections::BTreeSet;

use amqp_core::definitions::{Definitions, export};
use amqp_core::names;
use client_core::Str;
use serde_json::{Value as Json, json};
use web::Response;

use super::caller::Privilege;
use super::{API_VERSION, Call, Failure, Result, bindings, exchanges, hosts, merged, ok, queues};

/// Leaves out exclusive queues and their bindings, and the predeclared exchanges.
async fn of_host(call: &Call, vhost: &Str) -> Result<[(&'static str, Vec<Json>); 4]> {
    let mut queues = queues::visible(call, vhost).await?;
    let mut exchanges = exchanges::visible(call, vhost).await?;
    let mut bindings = bindings::visible(call, vhost, &|it| !it.source.is_empty()).await?;
    queues.retain(|it| it.topic().is_some());
    exchanges.retain(|it| !it.name.is_empty() && !names::is_reserved(&it.name));
    let stored: BTreeSet<&Str> = queues.iter().map(|it| &it.name).collect();
    bindings.retain(|it| !it.is_to_queue || stored.contains(&it.destination));
    Ok([
        ("policies", call.node.catalog.read().policies(vhost).map(export::policy).collect()),
        ("queues", queues.iter().map(|it| export::queue(it)).collect()),
        ("exchanges", exchanges.iter().map(export::exchange).collect()),
        ("bindings", bindings.iter().map(export::binding).collect()),
    ])
}

pub(super) async fn export(call: Call) -> Result<Response> {
    call.require(Privilege::Describe).await?;
    let (vhosts, is_single) = (call.hosts(call.arguments.first())?, !call.arguments.is_empty());
    let mut all = json!({
        "rabbit_version": API_VERSION, "rabbitmq_version": API_VERSION,
        "parameters": [], "policies": [], "queues": [], "exchanges": [], "bindings": [],
    });
    for vhost in &vhosts {
        for (section, rows) in of_host(&call, vhost).await? {
            let Json::Array(section) = &mut all[section] else { continue };
            section.extend(
                rows.into_iter().map(|it| if is_single { it } else { call.in_host(vhost, it) }),
            );
        }
    }
    let vhosts: Json = vhosts.iter().map(|it| hosts::definition(&call, it)).collect();
    let more = if is_single {
        json!({"metadata": vhosts[0]["metadata"]})
    } else {
        json!({"vhosts": vhosts, "users": [], "permissions": []})
    };
    ok(&merged(all, more))
}

pub(super) async fn import(call: Call) -> Result<Response> {
    call.require(Privilege::Alter).await?;
    let mut all = Definitions::parse(&call.body)?;
    if let Some(target) = call.arguments.first() {
        let target = call.host(target)?;
        // The settings of several virtual hosts cannot be those of one.
        if all.virtual_hosts.len() > 1 {
            all.virtual_hosts.clear();
        }
        all.virtual_hosts.iter_mut().for_each(|(name, _)| name.clone_from(&target));
        all.vhosts_mut().for_each(|name| name.clone_from(&target));
    }
    all.virtual_hosts.iter_mut().try_for_each(|host| hosts::admit(&call, host))?;
    let listed: BTreeSet<Str> = all.virtual_hosts.iter().map(|it| it.0.clone()).collect();
    for name in all.vhosts_mut().filter(|name| !listed.contains(&**name)) {
        *name = call.host(name).map_err(|_| Failure::invalid(format!("vhost {name} not found")))?;
    }
    let failures = Box::pin(crate::import::import(&call.node, &call.account, &all)).await?;
    if !failures.is_empty() {
        return Err(Failure::invalid(format!("{}; the rest is imported", failures.join("; "))));
    }
    if all.skipped.is_empty() {
        Ok(Response::empty())
    } else {
        ok(&json!({"skipped": all.skipped}))
    }
}
