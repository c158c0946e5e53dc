//! Why a request is refused, with the codes of Confluent's proxy.

use std::sync::Arc;

use wire::ErrorCode;

/// Why a request is refused. The first three digits of the code are the HTTP status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub code: u32,
    pub message: String,
}

impl Error {
    pub(crate) fn new(code: u32, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, message)
    }

    pub(crate) fn no_path() -> Self {
        Self::new(404, "HTTP 404 Not Found")
    }

    pub(crate) fn no_body() -> Self {
        Self::payload("Payload error. Request body is empty. Data is required.")
    }

    /// A body that cannot be parsed. An unknown field has a response of its own.
    pub(crate) fn invalid_json(code: u32, error: &serde_json::Error) -> Self {
        let message = error.to_string();
        match message.strip_prefix("unknown field `").and_then(|rest| rest.split_once('`')) {
            Some((field, rest)) => Self::payload(format!("Unrecognized field: {field}{rest}")),
            None => Self::new(code, message),
        }
    }

    /// A record that cannot be made of what came.
    pub(crate) fn payload(message: impl Into<String>) -> Self {
        Self::new(422, message)
    }
}

impl From<budget::Exhausted> for Error {
    fn from(error: budget::Exhausted) -> Self {
        let error = web::BodyError::from(error);
        Self::new(error.status().into(), error.to_string())
    }
}

impl From<schema_client::Error> for Error {
    fn from(error: schema_client::Error) -> Self {
        Self::new(error.code, error.message)
    }
}

impl From<Arc<client_core::Error>> for Error {
    fn from(error: Arc<client_core::Error>) -> Self {
        Self::from(&*error)
    }
}

impl From<client_core::Error> for Error {
    fn from(error: client_core::Error) -> Self {
        Self::from(&error)
    }
}

impl From<&client_core::Error> for Error {
    fn from(error: &client_core::Error) -> Self {
        let code = match error {
            client_core::Error::Refused { code, .. } => of_kafka(*code),
            client_core::Error::NotInMetadata { .. }
            | client_core::Error::NoSuchPartition { .. } => 40403,
            client_core::Error::RecordTooLarge { .. } => 413,
            error if error.is_retriable() => 50003,
            _ => 50002,
        };
        let message = match error {
            // Brokers may leave the text out.
            client_core::Error::Refused { code, message } if message.is_empty() => {
                code.text().to_owned()
            }
            error => error.to_string(),
        };
        Self::new(code, message)
    }
}

fn of_kafka(code: ErrorCode) -> u32 {
    match code {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => 40403,
        ErrorCode::GroupIdNotFound => 40403,
        ErrorCode::SaslAuthenticationFailed => 40101,
        ErrorCode::TopicAuthorizationFailed
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed
        | ErrorCode::TransactionalIdAuthorizationFailed => 40301,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => 413,
        ErrorCode::UnknownServerError => 50002,
        code if code.is_retriable() => 50003,
        _ => 40002,
    }
}
