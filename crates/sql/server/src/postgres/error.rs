//! Errors with PostgreSQL's SQLSTATE codes.

use pgwire::messages::response::ErrorResponse;

use crate::error::{ApiError, Code};

pub(super) const NOT_SUPPORTED: &str = "0A000";
pub(super) const CONNECTION_FAILURE: &str = "08006";
pub(super) const PROTOCOL_VIOLATION: &str = "08P01";
pub(super) const INVALID_VALUE: &str = "22023";
pub(super) const UNKNOWN_STATEMENT: &str = "26000";
pub(super) const NOT_AUTHORIZED: &str = "28000";
pub(super) const INVALID_PASSWORD: &str = "28P01";
pub(super) const UNKNOWN_PORTAL: &str = "34000";
pub(super) const INVALID_STATEMENT: &str = "42000";
pub(super) const DUPLICATE_STATEMENT: &str = "42P05";
pub(super) const TOO_MANY_CONNECTIONS: &str = "53300";
pub(super) const LIMIT_EXCEEDED: &str = "54000";
pub(super) const CANCELLED: &str = "57014";

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(super) struct PgError {
    state: &'static str,
    message: String,
}

pub(super) type Result<T, E = PgError> = std::result::Result<T, E>;

impl PgError {
    pub(super) fn new(state: &'static str, message: impl ToString) -> Self {
        Self { state, message: message.to_string() }
    }

    /// Whether the connection ends: its socket, its messages or its user are no longer good.
    pub(super) fn is_fatal(&self) -> bool {
        ["08", "28", "57P"].iter().any(|class| self.state.starts_with(class))
    }

    pub(super) fn response(&self) -> ErrorResponse {
        ErrorResponse::new(fields("ERROR", self.state, &self.message))
    }

    pub(super) fn fatal_response(&self) -> ErrorResponse {
        ErrorResponse::new(fields("FATAL", self.state, &self.message))
    }
}

/// The fields of an error or a notice.
pub(super) fn fields(severity: &str, state: &str, message: &str) -> Vec<(u8, String)> {
    let fields = [(b'S', severity), (b'V', severity), (b'C', state), (b'M', message)];
    fields.into_iter().map(|(code, text)| (code, c_string(text))).collect()
}

/// A zero byte would end the string, and the client would misread the rest of the message.
pub(super) fn c_string(text: &str) -> String {
    text.replace('\0', "\u{fffd}")
}

impl From<ApiError> for PgError {
    fn from(error: ApiError) -> Self {
        let state = match error.code {
            Code::Unauthorized => INVALID_PASSWORD,
            Code::Forbidden | Code::KafkaAccess => "42501",
            Code::TooManyPushQueries | Code::TooManyRequests => "53400",
            Code::ShuttingDown => "57P01",
            code if code.status() < 500 => INVALID_STATEMENT,
            _ => "58000",
        };
        Self::new(state, error)
    }
}

impl From<sql_expr::Error> for PgError {
    fn from(error: sql_expr::Error) -> Self {
        Self::new(INVALID_STATEMENT, error)
    }
}

impl From<std::io::Error> for PgError {
    fn from(error: std::io::Error) -> Self {
        Self::new(CONNECTION_FAILURE, error)
    }
}

impl From<pgwire::error::PgWireError> for PgError {
    fn from(error: pgwire::error::PgWireError) -> Self {
        Self::new(PROTOCOL_VIOLATION, error)
    }
}
