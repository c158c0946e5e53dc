//! Answers in JSON.

use serde::Serialize;
use web::Response;
use web::header::HeaderValue;

use super::JSON;
use crate::error::ApiError;

/// An answer with a body.
pub(super) fn json(status: u16, value: &impl Serialize) -> Result<Response, ApiError> {
    let text = serde_json::to_string(value);
    let text = text.map_err(|error| ApiError::internal(error.to_string()))?;
    Ok(Response::new(status, JSON, text))
}

/// An answer that says where what was created is.
pub(super) fn created(path: String, value: &impl Serialize) -> Result<Response, ApiError> {
    let mut response = json(201, value)?;
    if let Ok(path) = HeaderValue::from_str(&path) {
        response.headers.insert(web::header::LOCATION, path);
    }
    Ok(response)
}

/// An answer without a body.
pub(super) fn empty(status: u16) -> Response {
    let mut response = Response::empty();
    response.status = status;
    response
}

/// A message.
#[derive(Serialize)]
pub(super) struct Message<'a> {
    pub(super) message: &'a str,
}
