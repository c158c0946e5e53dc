//! Classifies the driver's errors: retry, stop, or reject the record.

use connector_io::Error as RemoteError;
use scylla::errors::{
    BadQuery, ConnectionError, ConnectionPoolError, ConnectionSetupRequestErrorKind as Setup,
    DbError, ExecutionError, MetadataError, NewSessionError, PrepareError, RequestAttemptError,
};

/// Cassandra has one code for all invalid requests, a dropped table included. These parts of its
/// messages, in lower case, mean that the values are at fault.
const INVALID_VALUES: &[&str] = &[
    "key may not be empty",
    "key length of",
    "invalid null value",
    "invalid unset value",
    "invalid empty or null value",
    "clustering columns is too long",
    "oversized mutation",
    "is too large",
    "request is too big",
    "ttl must be greater",
    "exceeds maximum supported expiration date",
    "out of bound timestamp",
    "can't index column value",
    "cannot index value",
    "guardrail column_value_size",
    "guardrail collection_size",
    "guardrail items_per_collection",
];

fn of_server(error: &DbError, message: &str) -> RemoteError {
    let text = format!("Cassandra error: {message}");
    let lower = message.to_lowercase();
    match error {
        // The authenticator could not read its tables.
        DbError::AuthenticationError if lower.contains("cannot achieve consistency") => {
            RemoteError::Retriable(text)
        }
        DbError::AuthenticationError => {
            RemoteError::Auth(format!("{text}. Check auth.username and auth.password"))
        }
        DbError::Unauthorized => {
            RemoteError::Auth(format!("{text}. GRANT the permission to the user"))
        }
        DbError::Invalid if INVALID_VALUES.iter().any(|part| lower.contains(part)) => {
            RemoteError::Rejected(text)
        }
        DbError::Invalid
        | DbError::SyntaxError
        | DbError::ConfigError
        | DbError::ProtocolError
        | DbError::AlreadyExists { .. }
        | DbError::FunctionFailure { .. } => RemoteError::Fatal(text),
        _ => RemoteError::Retriable(text),
    }
}

fn unavailable(error: &dyn std::error::Error) -> RemoteError {
    RemoteError::Retriable(format!("Cassandra is unavailable: {error}"))
}

fn of_attempt(error: &RequestAttemptError) -> RemoteError {
    match error {
        RequestAttemptError::DbError(error, message) => of_server(error, message),
        _ => unavailable(error),
    }
}

fn of_pool(error: &ConnectionPoolError) -> RemoteError {
    let ConnectionPoolError::Broken { last_connection_error: error } = error else {
        return unavailable(error);
    };
    match error {
        ConnectionError::ConnectionSetupRequestError(setup) => match &setup.error {
            Setup::DbError(error, message) => of_server(error, message),
            Setup::MissingAuthentication => RemoteError::Auth(
                "Cassandra requires authentication; set auth.username and auth.password".to_owned(),
            ),
            _ => unavailable(error),
        },
        // rustls reports a failed handshake this way.
        ConnectionError::IoError(io) if io.kind() == std::io::ErrorKind::InvalidData => {
            RemoteError::Tls(format!("TLS handshake with Cassandra failed: {io}"))
        }
        _ => unavailable(error),
    }
}

pub(crate) fn of_session(error: &NewSessionError) -> RemoteError {
    match error {
        NewSessionError::MetadataError(MetadataError::ConnectionPoolError(error)) => of_pool(error),
        _ => unavailable(error),
    }
}

pub(crate) fn of_prepare(error: &PrepareError) -> RemoteError {
    match error {
        PrepareError::ConnectionPoolError(error) => of_pool(error),
        PrepareError::AllAttemptsFailed { first_attempt } => of_attempt(first_attempt),
        _ => unavailable(error),
    }
}

pub(crate) fn of_execution(error: &ExecutionError) -> RemoteError {
    match error {
        ExecutionError::LastAttemptError(error) => of_attempt(error),
        ExecutionError::PrepareError(error) => of_prepare(error),
        ExecutionError::ConnectionPoolError(error) => of_pool(error),
        ExecutionError::BadQuery(BadQuery::ValuesTooLongForKey(..)) => {
            RemoteError::Rejected(error.to_string())
        }
        ExecutionError::BadQuery(_) => RemoteError::Fatal(error.to_string()),
        _ => unavailable(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_invalid_values_blame_the_record() {
        let invalid = |message| of_server(&DbError::Invalid, message);
        assert!(matches!(invalid("Key may not be empty"), RemoteError::Rejected(_)));
        assert!(matches!(invalid("ttl is too large. requested (9)"), RemoteError::Rejected(_)));
        assert!(matches!(invalid("table orders does not exist"), RemoteError::Fatal(_)));
        assert!(matches!(invalid("Undefined column name city"), RemoteError::Fatal(_)));
        assert!(matches!(of_server(&DbError::SyntaxError, "line 1:0"), RemoteError::Fatal(_)));
        assert!(matches!(of_server(&DbError::Overloaded, "busy"), RemoteError::Retriable(_)));
    }
}
