//! Users, which are the brokers' SCRAM users.

use client_core::{ErrorCode, Str, new_user};
use serde_json::{Value as Json, json};
use web::Response;

use super::caller::Privilege;
use super::{Call, Failure, Result, body_with, lists, permissions, saved};
use crate::error::is_code;

/// The tags that give a user of RabbitMQ more than any login has.
const PRIVILEGED_TAGS: [&str; 4] = ["administrator", "monitoring", "policymaker", "impersonator"];

/// Only `whoami` has tags, since they follow from what the caller is authorized for.
fn row(name: &str) -> Json {
    json!({"name": name, "tags": []})
}

/// Returns the user that an argument of the path names.
pub(super) fn named(call: &Call, argument: usize) -> Result<Str> {
    match call.argument(argument) {
        name @ ("" | "*") => Err(Failure::invalid(format!("'{name}' is not a valid user name"))),
        name => Ok(Str::copy_from(name)),
    }
}

/// Clients without a login may share the node's certificate or credentials. Those are lent for AMQP,
/// and must not become a login or an ACL for the whole cluster.
pub(super) async fn check_own_identity(call: &Call) -> Result<()> {
    if call.has_login || call.account.admin.whoami().await?.is_some_and(|it| it.name == "ANONYMOUS")
    {
        return Ok(());
    }
    Err(Failure::denied(
        "users and permissions cannot be changed without a login, because this node would do it \
         under its own name; use `ottla user`, or give the node a SASL listener and remove \
         authentication.method=NONE",
    ))
}

async fn exists(call: &Call, user: &Str) -> Result<bool> {
    Ok(!call.account.admin.describe_scram(Some(std::slice::from_ref(user))).await?.is_empty())
}

pub(super) async fn list(call: Call) -> Result<Response> {
    call.require(Privilege::Describe).await?;
    let users = call.account.admin.describe_scram(None).await?;
    lists::list(&call, users.iter().map(|(name, _)| row(name)).collect())
}

pub(super) async fn show(call: Call) -> Result<Response> {
    call.require(Privilege::Describe).await?;
    let user = named(&call, 0)?;
    let is_known = *user == *call.user || exists(&call, &user).await?;
    lists::one(&call, is_known.then(|| row(&user)))
}

/// A privileged tag is true of everybody without ACLs. With them, it would stand for a permission on
/// the whole Kafka cluster, which a script for RabbitMQ does not mean to give.
async fn check_tags(call: &Call, tags: &Json) -> Result<()> {
    let lists = tags.as_array().into_iter().flatten().chain([tags]).filter_map(Json::as_str);
    let privileged = lists
        .flat_map(|list| list.split(','))
        .map(str::trim)
        .find(|tag| PRIVILEGED_TAGS.contains(tag));
    match privileged {
        Some(tag) if permissions::acls(call).await?.is_some() => Err(Failure::invalid(format!(
            "the tag {tag} is not supported with ACLs; leave it out, and grant the user Describe \
             or Alter on the cluster"
        ))),
        _ => Ok(()),
    }
}

pub(super) async fn set(call: Call) -> Result<Response> {
    call.require(Privilege::Alter).await?;
    let user = named(&call, 0)?;
    let body = body_with(&call, json!({}))?;
    check_tags(&call, &body["tags"]).await?;
    let is_new = !exists(&call, &user).await?;
    let field = |name: &str| body[name].as_str().filter(|text| !text.is_empty());
    let Some(password) = field("password") else {
        if is_new || field("password_hash").is_some() {
            return Err(Failure::invalid("a user needs a password; a hash cannot be imported"));
        }
        return saved(false);
    };
    let admin = &call.account.admin;
    if is_new {
        if let Some(problem) = new_user::name_problem(&user) {
            return Err(Failure::invalid(problem));
        }
        admin.check_user_name(&user).await?;
    }
    admin.set_password(&user, password).await?;
    call.await_change(|| exists(&call, &user)).await;
    saved(is_new)
}

pub(super) async fn delete(call: Call) -> Result<Response> {
    call.require(Privilege::Alter).await?;
    let user = named(&call, 0)?;
    let was_known = exists(&call, &user).await?;
    let is_found = match call.account.admin.delete_user(&user).await {
        // Alter suffices for all but the last step, which removes the quotas.
        Err(error) if is_code(&error, ErrorCode::ClusterAuthorizationFailed) => {
            call.require(Privilege::Alter).await?;
            was_known
        }
        deleted => deleted?,
    };
    if !is_found {
        return Err(Failure::missing());
    }
    call.await_change(|| async { Ok(!exists(&call, &user).await?) }).await;
    Ok(Response::empty())
}
