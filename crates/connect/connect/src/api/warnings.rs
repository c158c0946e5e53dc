//! Shows and dismisses the warnings of a running task.

use std::sync::Arc;

use web::{Method, Response};

use super::answers::{empty, json};
use super::call::{Call, forward_to_task};
use super::connectors::task_of;
use crate::error::ApiError;
use crate::store::TaskId;
use crate::task::Counts;

pub(super) async fn show(call: Call) -> Result<Response, ApiError> {
    let id = task_of(&call)?;
    call.herder.existing(&id.connector)?;
    if let Some(response) = forward_to_task(&call, &id, Method::GET, "warnings").await? {
        return Ok(response);
    }
    let warnings = running(&call, &id).await?.all_warnings(&id.connector);
    json(200, &serde_json::json!({"warnings": Vec::from_iter(warnings.into_values())}))
}

pub(super) async fn dismiss(call: Call) -> Result<Response, ApiError> {
    let id = task_of(&call)?;
    call.herder.existing(&id.connector)?;
    if let Some(response) = forward_to_task(&call, &id, Method::POST, "dismiss-warnings").await? {
        return Ok(response);
    }
    running(&call, &id).await?.dismiss_warnings();
    Ok(empty(202))
}

async fn running(call: &Call, id: &TaskId) -> Result<Arc<Counts>, ApiError> {
    let task = call.herder.running_tasks().await.into_iter().find(|it| it.0 == *id);
    task.map(|it| it.1).ok_or_else(|| ApiError::new(409, format!("Task {id} is not running")))
}
