//! Requests to the REST API of Kafka Connect.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::files::Files;
use crate::json::text;
use crate::{Call, Pass, Step, Stop};

pub const PORT: u16 = 8083;

/// An HTTP request. The call fails only if there is no response.
#[derive(Serialize, Deserialize)]
pub struct Request {
    pub host: String,
    pub method: String,
    pub path: String,
    pub body: Value,
}

#[derive(Serialize, Deserialize)]
pub struct Response {
    pub status: u16,
    #[serde(default)]
    pub body: Value,
}

impl Call for Request {
    const NAME: &'static str = "connect";
    type Reply = Response;
}

/// The API of one Connect cluster.
pub(super) struct Api<'a> {
    pub(super) pass: &'a Pass<'a>,
    pub(super) host: String,
    /// Knows the secrets that responses may repeat.
    pub(super) files: &'a Files,
}

impl Api<'_> {
    /// Returns the body of a successful response, or the status and message of another.
    pub(super) fn try_send(
        &self,
        method: &str,
        path: &str,
        body: Value,
    ) -> Step<Result<Value, (u16, String)>> {
        let (method, path) = (method.to_owned(), path.to_owned());
        let Response { status, body } =
            self.pass.call(&Request { host: self.host.clone(), method, path, body })?;
        Ok(match status {
            200..300 => Ok(body),
            _ => Err((status, self.files.redact(text(&body["message"])))),
        })
    }

    pub(super) fn send(&self, method: &str, path: &str, body: Value) -> Step<Value> {
        self.try_send(method, path, body)?.map_err(failed)
    }

    /// Returns `None` for what does not exist.
    pub(super) fn find(&self, method: &str, path: &str) -> Step<Option<Value>> {
        match self.try_send(method, path, Value::Null)? {
            Err((404, _)) => Ok(None),
            other => other.map(Some).map_err(failed),
        }
    }
}

pub(super) fn failed((status, message): (u16, String)) -> Stop {
    Stop::failed("ConnectError", format!("Kafka Connect responded with {status}: {message}"))
}

/// Returns a path in which the name is one segment.
pub(super) fn path(collection: &str, name: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    format!("/{collection}/{}", utf8_percent_encode(name, ESCAPED))
}
