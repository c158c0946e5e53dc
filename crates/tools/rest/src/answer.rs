//! Answers as JSON.

use serde_json::Value;
use web::Response;

pub(crate) const JSON: &str = "application/json";

pub(crate) fn json(value: &Value) -> Response {
    Response::new(200, JSON, value.to_string())
}

pub(crate) fn created(value: &Value) -> Response {
    Response::new(201, JSON, value.to_string())
}
