//! Operations on database copies. Each checks the caller's permissions on the copy's connectors.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use schema::framing::Frame;
use web::url::encode;
use web::{Method, Response};

use super::answers::json;
use super::call::{Call, forward_to_task};
use super::connectors::task_of;
use crate::copy::{Copies, CopyRequest, SinkRequest};
use crate::error::ApiError;

type Answer = Result<Response, ApiError>;

fn copies(call: &Call) -> Copies<'_> {
    Copies { herder: &call.herder, caller: call.caller.as_ref() }
}

pub(super) async fn list(call: Call) -> Answer {
    json(200, &Box::pin(copies(&call).list()).await?)
}

pub(super) async fn status(call: Call) -> Answer {
    json(200, &Box::pin(copies(&call).status(call.argument(0), call.flag("checkSource"))).await?)
}

pub(super) async fn put(call: Call) -> Answer {
    change(&call, &call.json()?).await
}

pub(super) async fn alter(call: Call) -> Answer {
    let mut request: CopyRequest = call.json()?;
    request.is_alteration = true;
    change(&call, &request).await
}

async fn change(call: &Call, request: &CopyRequest) -> Answer {
    web::audit::detail("dry_run", request.dry_run);
    web::audit::detail("delete_data", request.delete_data);
    json(200, &Box::pin(copies(call).create(call.argument(0), request)).await?)
}

pub(super) async fn put_sink(call: Call) -> Answer {
    let request: SinkRequest = call.json()?;
    let warnings = Box::pin(copies(&call).create_sink(call.argument(0), &request)).await?;
    json(201, &serde_json::json!({"message": "The sink was created", "warnings": warnings}))
}

pub(super) async fn delete(call: Call) -> Answer {
    let (keeps_slot, is_dry_run) = (call.flag("keepSlot"), call.flag("dryRun"));
    web::audit::detail("dry_run", is_dry_run);
    json(200, &Box::pin(copies(&call).delete(call.argument(0), keeps_slot, is_dry_run)).await?)
}

/// Its path is a connector's, which decides the permission.
pub(super) async fn example(call: Call) -> Answer {
    let (id, topic) = (task_of(&call)?, call.argument(2));
    call.herder.existing(&id.connector)?;
    let action = format!("examples/{}", encode(topic));
    if let Some(response) = forward_to_task(&call, &id, Method::GET, &action).await? {
        return Ok(response);
    }
    let tasks = call.herder.running_tasks().await;
    let task = tasks.iter().find(|it| it.0 == id);
    let parts = task.and_then(|it| it.1.examples.lock().get(topic).cloned()).unwrap_or_default();
    let [key, value] = parts.map(|it| Some(it).filter(|it| !it.is_empty()));
    let text = |bytes: Bytes| String::from_utf8_lossy(&bytes).into_owned();
    let binary = value.as_ref().filter(|it| Frame::read(it, None).is_some());
    let binary = binary.map(|it| BASE64_STANDARD.encode(it));
    let value = value.filter(|_| binary.is_none()).map(text);
    json(200, &serde_json::json!({"key": key.map(text), "value": value, "value_base64": binary}))
}
