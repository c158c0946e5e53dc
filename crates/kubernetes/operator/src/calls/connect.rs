//! Sends requests to the REST API of Kafka Connect.

use std::time::Duration;

use operator_core::Failure;
use operator_core::connect::rest::{PORT, Request, Response};
use web::client::ClientRequest;
use web::header::{CONTENT_TYPE, HeaderValue};
use web::{HeaderMap, Method};

use super::{Io, internal};

/// The test of a connector takes its time.
const TIMEOUT: Duration = Duration::from_secs(55);

pub(super) async fn send(io: &Io, call: Request) -> Result<Response, Failure> {
    let request = ClientRequest {
        method: Method::from_bytes(call.method.as_bytes()).map_err(internal)?,
        target: call.path,
        headers: HeaderMap::from_iter([(
            CONTENT_TYPE,
            HeaderValue::from_static("application/json"),
        )]),
        body: if call.body.is_null() { String::new() } else { call.body.to_string() }.into(),
    };
    let response = web::client::ask(&io.env, (&call.host, PORT), request, TIMEOUT).await;
    let response = response.map_err(|error| Failure::new("ConnectUnreachable", error))?;
    let body = serde_json::from_slice(&response.body).unwrap_or_default();
    Ok(Response { status: response.status, body })
}
