//! Shows the mirror links.

use serde_json::json;
use web::Response;

use crate::call::{Call, json as answer};
use crate::error::Error;

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let view = call.console.survey().latest_complete().await?;
    let snapshot = &view.snapshot;
    answer(&json!({
        "time_ms": snapshot.time_ms,
        "failure": view.failure,
        "links": *snapshot.mirrors,
    }))
}
