//! Errors with PostgreSQL's SQLSTATE codes.

use pgwire::messages::response::ErrorResponse;
use sql_scalar::Error;

use crate::error::ApiError;

pub(super) const NOT_SUPPORTED: &str = "0A000";
pub(super) const CONNECTION_FAILURE: &str = "08006";
pub(super) const PROTOCOL_VIOLATION: &str = "08P01";
pub(super) const NOT_AUTHORIZED: &str = "28000";
pub(super) const INVALID_PASSWORD: &str = "28P01";
pub(super) const TOO_MANY_CONNECTIONS: &str = "53300";

#[derive(Debug, thiserror::Error)]
#[error("{report}")]
pub(super) struct PgError {
    report: Error,
    /// One more field, after its code.
    extra: Option<(u8, String)>,
    /// Whether the connection ends: its socket, its messages or its user are no longer good.
    pub(super) is_fatal: bool,
}

pub(super) type Result<T, E = PgError> = std::result::Result<T, E>;

impl PgError {
    pub(super) fn new(state: &'static str, message: impl ToString) -> Self {
        let error = Self::from(Error::new(state, message.to_string()));
        Self { is_fatal: error.is_fatal || state.starts_with("08"), ..error }
    }

    /// Drivers know this error by the name of PostgreSQL's routine, and prepare the statement again.
    pub(super) fn changed_result() -> Self {
        let error = Self::new(NOT_SUPPORTED, "cached plan must not change result type");
        Self { extra: Some((b'R', "RevalidateCachedQuery".to_owned())), ..error }
    }

    pub(super) fn message(&self) -> &str {
        &self.report.message
    }

    pub(super) fn with_hint(self, hint: String) -> Self {
        Self { report: self.report.with_hint(hint), ..self }
    }

    pub(super) fn within(self, context: String) -> Self {
        Self { extra: Some((b'W', context)), ..self }
    }

    /// Whether a write that ends with this error may have taken effect.
    pub(super) fn leaves_outcome_open(&self) -> bool {
        crate::standard::leaves_outcome_open(self.report.code)
    }

    /// A COMMIT that is cancelled may still take effect.
    pub(super) fn of_commit(self) -> Self {
        if self.report.code != sql_scalar::code::QUERY_CANCELED {
            return self;
        }
        let message = format!("the transaction may or may not have been committed: {self}");
        Self::new(sql_scalar::code::STATEMENT_COMPLETION_UNKNOWN, message)
    }

    /// The error of a wait that follows a commit.
    pub(super) fn after_commit(mut self) -> Self {
        self.report.message = format!("the transaction is committed, but: {}", self.report.message);
        self
    }

    pub(super) fn response(&self) -> ErrorResponse {
        self.with_severity("ERROR")
    }

    pub(super) fn fatal_response(&self) -> ErrorResponse {
        self.with_severity("FATAL")
    }

    fn with_severity(&self, severity: &str) -> ErrorResponse {
        let report = &self.report;
        let position = report.position.map(|it| it.to_string());
        let optional = [(b'D', &report.detail), (b'H', &report.hint), (b'P', &position)];
        let mut all = fields(severity, report.code, &report.message);
        all.extend(optional.iter().filter_map(|(code, it)| Some((*code, c_string(it.as_ref()?)))));
        all.extend(self.extra.iter().map(|(code, text)| (*code, c_string(text))));
        ErrorResponse::new(all)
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

impl From<Error> for PgError {
    fn from(report: Error) -> Self {
        let is_fatal = ["28", "57P"].iter().any(|class| report.code.starts_with(class));
        Self { report, extra: None, is_fatal }
    }
}

impl From<ApiError> for PgError {
    fn from(error: ApiError) -> Self {
        error.into_sql().into()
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
