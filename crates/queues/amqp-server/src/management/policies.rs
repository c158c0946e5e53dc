//! Policies.

use amqp_core::definitions::{Object, export};
use amqp_core::policy::Policy;
use amqp_core::topology::Change;
use serde_json::json;
use web::Response;

use super::caller::Privilege;
use super::{Call, Failure, Result, body_with, lists, saved};
use crate::policies;

pub(super) async fn list(call: Call) -> Result<Response> {
    call.require(Privilege::Describe).await?;
    let mut rows = Vec::new();
    for vhost in call.hosts(call.arguments.first())? {
        let topology = call.node.catalog.read();
        rows.extend(topology.policies(&vhost).map(|it| call.in_host(&vhost, export::policy(it))));
    }
    lists::list(&call, rows)
}

async fn find(call: &Call, privilege: Privilege) -> Result<Policy> {
    call.require(privilege).await?;
    let vhost = call.host(call.argument(0))?;
    let topology = call.node.catalog.read();
    let found = topology.policies(&vhost).find(|it| it.name == *call.argument(1));
    found.cloned().ok_or_else(Failure::missing)
}

pub(super) async fn show(call: Call) -> Result<Response> {
    let policy = find(&call, Privilege::Describe).await?;
    lists::one(&call, Some(call.in_host(&policy.vhost, export::policy(&policy))))
}

pub(super) async fn set(call: Call) -> Result<Response> {
    call.require(Privilege::Alter).await?;
    let names = json!({"vhost": &*call.host(call.argument(0))?, "name": call.argument(1)});
    let mut unsupported = Vec::new();
    let policy = Object::new(&body_with(&call, names)?).policy(&mut unsupported)?;
    web::audit::detail("policy", export::policy(&policy));
    if !unsupported.is_empty() {
        return Err(Failure::invalid(unsupported.join("; ")));
    }
    if policy.arguments.0.is_empty() {
        return Err(Failure::invalid("definition: expected at least one key"));
    }
    saved(policies::set(&call.node, &policy).await?)
}

pub(super) async fn delete(call: Call) -> Result<Response> {
    let policy = find(&call, Privilege::Alter).await?;
    policies::write(&call.node, &policy.vhost, Change::policy(&policy).removal()).await?;
    Ok(Response::empty())
}
