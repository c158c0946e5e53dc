//! Shows and dismisses the warnings of a task.

use connector::{Policy, Settings};
use web::{Method, Response};

use super::answers::{empty, json};
use super::call::{Call, forward_to_task};
use super::connectors::task_of;
use crate::error::ApiError;

pub(super) async fn show(call: Call) -> Result<Response, ApiError> {
    let id = task_of(&call)?;
    let config = call.herder.existing(&id.connector)?;
    if let Some(response) = forward_to_task(&call, &id, Method::GET, "warnings").await? {
        return Ok(response);
    }
    let warnings = call.herder.task_warnings(&id).await?;
    // A config with an invalid name has no running task.
    let accepted = Policy::read(&Settings::from_iter(&*config)).unwrap_or_default().names();
    json(200, &serde_json::json!({"warnings": warnings, "accepted": accepted}))
}

pub(super) async fn dismiss(call: Call) -> Result<Response, ApiError> {
    let id = task_of(&call)?;
    call.herder.existing(&id.connector)?;
    if let Some(response) = forward_to_task(&call, &id, Method::POST, "dismiss-warnings").await? {
        return Ok(response);
    }
    call.herder.dismiss_warnings(&id).await?;
    Ok(empty(202))
}
