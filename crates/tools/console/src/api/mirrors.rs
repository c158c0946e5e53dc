//! Shows the mirror links.

use serde_json::json;
use web::Response;

use crate::call::{Call, json as answer};
use crate::error::Error;

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let view = call.console.survey().latest().await?;
    let picture = &view.picture;
    answer(&json!({
        "time_ms": picture.time_ms,
        "failure": view.failure,
        "links": *picture.mirrors,
    }))
}
