//! Errors as PostgreSQL reports them.

use std::fmt::{self, Display};
use std::ops::{Deref, DerefMut};

use crate::code;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A boxed [`Report`], so that a result is no larger than a value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Error(Box<Report>);

/// The fields of an `ErrorResponse` message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Report {
    /// The SQLSTATE; see [`code`].
    pub code: &'static str,
    pub message: String,
    pub detail: Option<String>,
    pub hint: Option<String>,
    /// The position in the statement, in characters from 1.
    pub position: Option<usize>,
}

impl Error {
    #[cold]
    pub fn new(code: &'static str, message: impl Into<String>) -> Self {
        let message = message.into();
        Error(Box::new(Report { code, message, detail: None, hint: None, position: None }))
    }

    pub fn unsupported(what: impl Display) -> Self {
        Error::new(code::FEATURE_NOT_SUPPORTED, format!("{what} is not supported"))
    }

    pub fn internal(message: impl Into<String>) -> Self {
        Error::new(code::INTERNAL_ERROR, message)
    }

    pub fn invalid_text(ty: impl Display, text: &str) -> Self {
        let message = format!("invalid input syntax for type {ty}: \"{text}\"");
        Error::new(code::INVALID_TEXT_REPRESENTATION, message)
    }

    pub fn invalid_parameter(message: impl Into<String>) -> Self {
        Error::new(code::INVALID_PARAMETER_VALUE, message)
    }

    pub fn out_of_range(ty: impl Display) -> Self {
        Error::new(code::NUMERIC_VALUE_OUT_OF_RANGE, format!("{ty} out of range"))
    }

    pub fn division_by_zero() -> Self {
        Error::new(code::DIVISION_BY_ZERO, "division by zero")
    }

    pub fn with_detail(mut self, detail: impl Into<String>) -> Self {
        self.detail = Some(detail.into());
        self
    }

    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Sets the position unless the error has one.
    pub fn at(mut self, position: usize) -> Self {
        self.position.get_or_insert(position);
        self
    }
}

impl From<budget::Exhausted> for Error {
    fn from(cause: budget::Exhausted) -> Self {
        Error::new(code::OUT_OF_MEMORY, cause.to_string())
    }
}

impl Deref for Error {
    type Target = Report;

    fn deref(&self) -> &Report {
        &self.0
    }
}

impl DerefMut for Error {
    fn deref_mut(&mut self) -> &mut Report {
        &mut self.0
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}
