//! Errors, with RabbitMQ's statuses and bodies.

use std::fmt::Display;

use amqp_core::definitions::Invalid;
use amqp_core::{Code, Exception};
use serde_json::json;
use web::Response;
use web::api::CallError;

use super::{JSON, REALM};

pub(super) type Result<T> = std::result::Result<T, Failure>;

#[derive(Debug)]
pub(super) struct Failure {
    status: u16,
    error: &'static str,
    reason: String,
}

impl Failure {
    pub(super) fn new(status: u16, error: &'static str, reason: impl Display) -> Self {
        Self { status, error, reason: reason.to_string() }
    }

    pub(super) fn invalid(reason: impl Display) -> Self {
        Self::new(400, "bad_request", reason)
    }

    /// RabbitMQ has one status for a failed login and a missing permission.
    pub(super) fn denied(reason: impl Display) -> Self {
        Self::new(401, "not_authorised", reason)
    }

    pub(super) fn missing() -> Self {
        Self::new(404, "Object Not Found", "Not Found")
    }

    pub(super) fn unavailable(reason: impl Display) -> Self {
        Self::new(503, "service_unavailable", reason)
    }

    pub(super) fn wrong_method(others: &[&str]) -> Self {
        Self::new(405, "method_not_allowed", format!("this path supports {}", others.join(", ")))
    }

    /// What cannot be created does not exist, so reading or deleting it finds nothing.
    pub(super) fn unknown_path(method: &str, section: Option<&String>) -> Self {
        let reason = match section.map_or("", String::as_str) {
            "topic-permissions" => "topic permissions are not supported",
            "parameters" | "global-parameters" => {
                "shovels, federation and parameters are not supported"
            }
            "operator-policies" => "operator policies are not supported",
            "vhost-limits" | "user-limits" => "limits are not supported; see `ottla tenant`",
            _ => return Self::new(404, "Object Not Found", "no such path; see /api/openapi.json"),
        };
        match method {
            "PUT" | "POST" => Self::new(501, "not_implemented", reason),
            _ => Self::missing(),
        }
    }

    /// The response to a failed login.
    pub(super) fn challenge(self) -> Response {
        let mut response = Response::from(self);
        if response.status == 401 {
            response.headers = Response::unauthorized(REALM).headers;
        }
        response
    }
}

impl From<Failure> for Response {
    fn from(Failure { status, error, reason }: Failure) -> Self {
        let mut body = json!({"error": error, "reason": reason});
        // The clients of health checks read this field.
        if status == 503 {
            body["status"] = "failed".into();
        }
        Self::new(status, JSON, body.to_string())
    }
}

impl From<Exception> for Failure {
    fn from(Exception { code, reason }: Exception) -> Self {
        match code {
            Code::AccessRefused => Self::denied(reason),
            Code::NotFound => Self::new(404, "not_found", reason),
            Code::InternalError | Code::ConnectionForced => Self::unavailable(reason),
            _ => Self::invalid(reason),
        }
    }
}

impl From<client_core::Error> for Failure {
    fn from(error: client_core::Error) -> Self {
        crate::error::from_kafka(&error).into()
    }
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        Self::new(error.status(), "bad_request", error)
    }
}

impl From<Invalid> for Failure {
    fn from(error: Invalid) -> Self {
        Self::invalid(error)
    }
}
