//! Asks a running CDC source to write rows again.

use std::collections::BTreeMap;

use connector::converge::{Reread, RereadError};
use serde::Deserialize;
use web::{Method, Response};

use super::answers::empty;
use super::call::{Call, forward_to_task};
use super::connectors::task_of;
use crate::error::ApiError;
use crate::store::State;

/// A misspelled `keys` must not read the whole table.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    table: String,
    keys: Option<Vec<BTreeMap<String, String>>>,
}

pub(super) async fn queue(call: Call) -> Result<Response, ApiError> {
    let id = task_of(&call)?;
    call.herder.existing(&id.connector)?;
    let Request { table, keys } = call.json()?;
    if let Some(response) = forward_to_task(&call, &id, Method::POST, "reread").await? {
        return Ok(response);
    }
    let tasks = call.herder.running_tasks().await;
    let status = call.herder.worker().statuses().task(&id);
    let is_running = status.is_some_and(|it| it.state == State::Running);
    let task = tasks.iter().find(|it| it.0 == id && is_running);
    let Some(source) = task.and_then(|it| it.1.converge.lock().clone()) else {
        let text = format!("Task {id} is not a running PostgreSQL, MySQL or MariaDB CDC source");
        return Err(ApiError::new(409, text));
    };
    match source.reread(Reread { table, keys }) {
        Ok(()) => Ok(empty(202)),
        Err(error @ RereadError::Disabled) => Err(ApiError::bad(error.to_string())),
        Err(error @ RereadError::Full(_)) => Err(ApiError::new(409, error.to_string())),
    }
}
