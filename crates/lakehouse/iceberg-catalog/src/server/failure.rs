//! A failed request, in the error formats of Iceberg, OAuth 2 and S3.

use bytes::Bytes;
use client_core::LoginError;
use serde_json::json;
use web::Response;
use web::header::{CACHE_CONTROL, HeaderValue};

use crate::{Error, TableName};

#[derive(Debug)]
pub(super) struct Failure {
    status: u16,
    /// The name of the exception in Iceberg's Java library.
    kind: &'static str,
    message: String,
}

/// Responses may contain credentials, so no cache may keep them.
pub(super) fn json_response(status: u16, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(status, "application/json", body.into());
    response.headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

impl Failure {
    pub(super) fn new(status: u16, message: &str) -> Self {
        let kind = match status {
            401 => "NotAuthorizedException",
            403 => "ForbiddenException",
            404 => "NotFoundException",
            500 => "ServiceFailureException",
            503 => "ServiceUnavailableException",
            _ => "BadRequestException",
        };
        Self { status, kind, message: message.to_owned() }
    }

    pub(super) fn no_table(name: &TableName) -> Self {
        Self {
            status: 404,
            kind: "NoSuchTableException",
            message: format!("table {name} does not exist"),
        }
    }

    pub(super) fn no_namespace(name: &str) -> Self {
        Self {
            status: 404,
            kind: "NoSuchNamespaceException",
            message: format!("namespace {name} does not exist"),
        }
    }

    pub(super) fn read_only() -> Self {
        Self::new(403, "this catalog is read-only: its tables are written from topics")
    }

    pub(super) fn for_rest(&self) -> Response {
        let error = json!({"message": self.message, "type": self.kind, "code": self.status});
        let response = json_response(self.status, json!({"error": error}).to_string());
        if self.status == 401 { response.or_bearer() } else { response }
    }

    pub(super) fn for_oauth(&self) -> Response {
        let error = match self.status {
            401 => "invalid_client",
            500.. => return self.for_rest(),
            _ => "invalid_request",
        };
        json_response(
            self.status,
            json!({"error": error, "error_description": self.message}).to_string(),
        )
    }

    pub(super) fn for_s3(&self) -> Response {
        let (status, code) = match self.status {
            401 | 403 => (403, "AccessDenied"),
            404 => (404, "NoSuchKey"),
            416 => (416, "InvalidRange"),
            500.. => (503, "ServiceUnavailable"),
            _ => (400, "InvalidRequest"),
        };
        let message = self.message.replace('&', "&amp;").replace('<', "&lt;");
        let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
        Response::new(status, "application/xml", body)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::new(if error.is_transient() { 503 } else { 500 }, &error.to_string())
    }
}

impl From<client_core::Error> for Failure {
    fn from(error: client_core::Error) -> Self {
        if error.is_denial() { LoginError::Refused.into() } else { Error::from(error).into() }
    }
}

impl From<LoginError> for Failure {
    fn from(error: LoginError) -> Self {
        let status = match error {
            LoginError::Refused => 401,
            LoginError::Tenant(_) | LoginError::Address(_) => 403,
            _ => 503,
        };
        Self::new(status, &error.to_string())
    }
}
