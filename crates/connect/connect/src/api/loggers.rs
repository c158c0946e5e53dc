//! Operations on loggers.

use std::collections::BTreeMap;

use web::Response;

use super::answers::{empty, json};
use super::call::Call;
use crate::error::ApiError;

type Answer = Result<Response, ApiError>;

pub(super) async fn list(call: Call) -> Answer {
    json(200, &call.herder.levels())
}

pub(super) async fn show(call: Call) -> Answer {
    json(200, &call.herder.level(call.argument(0))?)
}

pub(super) async fn set(call: Call) -> Answer {
    let body: BTreeMap<String, Option<String>> = call.json()?;
    let level =
        body.get("level").cloned().flatten().ok_or_else(|| {
            ApiError::bad("Desired 'level' parameter was not specified in request.")
        })?;
    let of_cluster = call.query.get("scope").is_some_and(|s| s.eq_ignore_ascii_case("cluster"));
    if of_cluster {
        call.herder.set_level_everywhere(call.argument(0), &level).await?;
        return Ok(empty(204));
    }
    json(200, &call.herder.set_level(call.argument(0), &level)?)
}
