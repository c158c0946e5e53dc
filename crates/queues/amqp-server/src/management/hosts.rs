//! Virtual hosts.

use amqp_core::definitions::{Object, export};
use amqp_core::names;
use amqp_core::topology::{Change, HostSettings};
use client_core::Str;
use serde_json::{Value as Json, json};
use web::Response;

use super::caller::Privilege;
use super::directory::Question;
use super::{Call, Failure, Result, body_with, lists, merged, peers, queues, saved};
use crate::account::Operation;

pub(super) fn definition(call: &Call, vhost: &str) -> Json {
    let settings = call.node.catalog.read().host_settings(vhost).cloned().unwrap_or_default();
    export::virtual_host(call.shown(vhost), &settings)
}

async fn rows(call: &Call) -> Result<Vec<Json>> {
    let mut all = queues::rows(call, call.arguments.first()).await?;
    queues::measure(call, &mut all).await?;
    let row = |vhost: Str| {
        let own = all.iter().filter(|it| it["vhost"] == call.shown(&vhost));
        merged(definition(call, &vhost), queues::totals(call, &vhost, own))
    };
    Ok(call.hosts(call.arguments.first())?.into_iter().map(row).collect())
}

pub(super) async fn list(call: Call) -> Result<Response> {
    lists::list(&call, rows(&call).await?)
}

pub(super) async fn show(call: Call) -> Result<Response> {
    lists::one(&call, rows(&call).await?.pop())
}

/// Checks that the user can have a virtual host of this name, and gives it its stored name.
pub(super) fn admit(call: &Call, (name, settings): &mut (Str, HostSettings)) -> Result<()> {
    *name = match (call.host(name), &call.account.tenant) {
        (Ok(stored), _) => stored,
        (_, Some(tenant)) => {
            return Err(Failure::invalid(format!("tenant {tenant} has only the vhost /")));
        }
        _ if name.is_empty() || names::tenant_of(name).is_some() => {
            return Err(Failure::invalid(format!("the vhost name '{name}' is reserved")));
        }
        _ => name.clone(),
    };
    settings.is_private =
        call.account.tenant.is_some() && !call.node.catalog.read().is_imported(name);
    Ok(call.node.catalog.check_room(name)?)
}

pub(super) async fn set(call: Call) -> Result<Response> {
    call.require(Privilege::Alter).await?;
    let (existing, mut unsupported) = (call.host(call.argument(0)).ok(), Vec::new());
    // What the request leaves out stays.
    let metadata = existing.as_ref().map(|vhost| definition(&call, vhost));
    let body =
        merged(json!({"metadata": metadata}), body_with(&call, json!({"name": call.argument(0)}))?);
    let mut host = Object::new(&body).virtual_host(&mut unsupported)?;
    if !unsupported.is_empty() {
        return Err(Failure::invalid(unsupported.join("; ")));
    }
    admit(&call, &mut host)?;
    call.node.catalog.write(vec![Change::virtual_host(&host.0, &host.1)]).await?;
    saved(existing.is_none())
}

pub(super) async fn delete(call: Call) -> Result<Response> {
    call.require(Privilege::Alter).await?;
    let (node, client) = (&call.node, call.client(call.argument(0))?);
    let vhost = &client.vhost;
    if names::tenant_of(vhost).is_some() {
        return Err(Failure::invalid("a tenant's vhost is deleted with the tenant"));
    }
    if node.config.virtual_hosts.iter().any(|it| **it == **vhost) {
        return Err(Failure::invalid(format!("remove {vhost} from amqp.virtual.hosts first")));
    }
    let queues = || Vec::from_iter(node.catalog.read().queues_of(vhost).cloned());
    for queue in queues() {
        client.check_queue(Operation::Delete, &queue.name).await?;
    }
    let close = Some(format!("vhost '{vhost}' is deleted"));
    let question = Question { vhosts: [vhost.to_string()].into(), close, ..Question::default() };
    // The virtual host's own record goes last, so that a failed request can be repeated. The second
    // round is for the clients that have reconnected until then.
    for _ in 0..2 {
        peers::ask(node, &question).await?;
        for queue in queues() {
            Box::pin(node.remove_queue(&call.account, &queue)).await?;
        }
        let changes = node.catalog.read().host_removal(vhost);
        node.catalog.write(changes).await?;
    }
    Ok(Response::empty())
}
