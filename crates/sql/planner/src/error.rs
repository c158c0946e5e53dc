//! Why a statement cannot be planned, and why a query stops.

use std::fmt::Display;

use sql_scalar::code;
use sql_syntax::{Position, nearest};

use crate::Need;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Add this to the [`crate::Facts`] and plan again.
    #[error("the statement needs {0}")]
    Needs(Need),
    /// The statement is invalid. The message is ksqlDB's, where ksqlDB has one.
    #[error("{0}")]
    Rejected(String),
    /// The statement needs Schema Registry, and none is configured.
    #[error("{0}")]
    NoRegistry(String),
    /// A statement in standard SQL is invalid.
    #[error(transparent)]
    Sql(#[from] sql_scalar::Error),
}

/// A running query cannot continue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RunError(pub String);

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// Returns it with a SQLSTATE.
    pub fn into_sql(self) -> sql_scalar::Error {
        match self {
            Error::Sql(error) => error,
            other => {
                sql_scalar::Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, other.to_string())
            }
        }
    }

    pub(crate) fn at(position: Position, message: impl Display) -> Self {
        Error::Rejected(format!("{position}: {message}"))
    }
}

impl From<sql_expr::Error> for Error {
    fn from(error: sql_expr::Error) -> Self {
        match error.position {
            Some(position) => Error::at(position, error.message),
            None => Error::Rejected(error.message),
        }
    }
}

impl From<streams_core::Error> for RunError {
    fn from(error: streams_core::Error) -> Self {
        RunError(error.to_string())
    }
}

/// Returns [`Error::Rejected`] from the function, optionally `at` a position.
macro_rules! reject {
    (at $position:expr, $($message:tt)+) => {
        return Err($crate::Error::at($position, format_args!($($message)+)))
    };
    ($($message:tt)+) => {
        return Err($crate::Error::Rejected(format!($($message)+)))
    };
}
pub(crate) use reject;

/// Returns [`Error::Sql`] from the function: a code, a message, and after a semicolon a hint.
macro_rules! fail {
    ($code:expr, $message:literal $(, $argument:expr)* $(; $($hint:tt)+)?) => {
        return Err($crate::Error::Sql(
            sql_scalar::Error::new($code, std::fmt::format(format_args!($message $(, $argument)*)))
                $(.with_hint(std::fmt::format(format_args!($($hint)+))))?
        ))
    };
}
pub(crate) use fail;

/// Returns a sentence that names the nearest candidate, or nothing if none is near.
pub(crate) fn suggestion<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> String {
    nearest(name, candidates).map_or_else(String::new, |near| format!(" Did you mean `{near}`?"))
}

/// Joins items with commas.
pub(crate) fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| format!("{item:#}")).collect::<Vec<_>>().join(", ")
}

/// Joins items as in `A, B and C`.
pub(crate) fn enumerate(items: &[impl Display], conjunction: &str) -> String {
    match items {
        [first @ .., last] if !first.is_empty() => {
            format!("{} {conjunction} {last:#}", list(first))
        }
        _ => list(items),
    }
}

pub(crate) fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}
