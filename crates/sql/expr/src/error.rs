//! What can be wrong with an expression, and with its value for one row.

use sql_syntax::{Position, nearest};
use sql_types::SqlType;

/// Why an expression is rejected. The message is ksqlDB's where it has one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub message: String,
    pub position: Option<Position>,
}

impl Error {
    pub fn new(message: impl Into<String>) -> Self {
        Error { message: message.into(), position: None }
    }

    /// Sets the position, unless the error has a more precise one already.
    pub fn at(self, position: Position) -> Self {
        Error { position: self.position.or(Some(position)), ..self }
    }

    pub(crate) fn prefixed(self, prefix: &str) -> Self {
        Error { message: format!("{prefix}{}", self.message), ..self }
    }

    /// Adds the known name that is nearest to a misspelled one.
    pub(crate) fn suggest<'a>(self, name: &str, known: impl IntoIterator<Item = &'a str>) -> Self {
        match nearest(name, known) {
            Some(near) => {
                Error { message: format!("{} Did you mean '{near}'?", self.message), ..self }
            }
            None => self,
        }
    }
}

/// Why an expression has no value for a row.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct EvalError {
    message: Box<str>,
    means_null: bool,
}

impl EvalError {
    pub fn new(message: impl Into<Box<str>>) -> Self {
        EvalError { message: message.into(), means_null: false }
    }

    /// Whether NULL is the right result: an operand was NULL, or the query has a fallback for it.
    /// Any other error fails the record.
    pub fn means_null(&self) -> bool {
        self.means_null
    }

    pub(crate) fn into_null(self) -> Self {
        EvalError { means_null: true, ..self }
    }

    pub(crate) fn out_of_range(ty: &SqlType) -> Self {
        EvalError::new(format!("The value is out of range for {ty}"))
    }
}

impl From<java_compat::Error> for EvalError {
    fn from(error: java_compat::Error) -> Self {
        EvalError::new(error.to_string())
    }
}

impl From<EvalError> for Error {
    fn from(error: EvalError) -> Self {
        Error::new(error.message)
    }
}
