//! The errors of the client.

use std::io;
use std::sync::Arc;

use wire::{ApiKey, DecodeError, EncodeError, ErrorCode};

use crate::foreign::Speaks;

/// The reason why a call failed. Clones of an error inform several callers about the same failure.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// No bootstrap server responds. Each has its own error.
    #[error("no bootstrap server is reachable: {}", joined(.0))]
    NoBootstrapServer(Vec<Error>),
    /// The address of a server is invalid.
    #[error("invalid address '{0}': expected host:port")]
    Address(String),
    /// The host name of a server cannot be resolved.
    #[error("connection to {host}:{port}: {source}")]
    Unresolved {
        host: String,
        /// The port of the server.
        port: u16,
        source: Arc<io::Error>,
    },
    /// The server does not use Kafka's protocol.
    #[error("connection to {address}: the server speaks {speaks}")]
    Foreign {
        address: String,
        /// The protocol that it uses.
        speaks: Speaks,
    },
    /// A broker cannot be reached at its advertised address (`advertised.listeners`), although the
    /// server that returned this address responds.
    #[error("{source}")]
    Advertised { broker: i32, source: Box<Error> },
    /// The connection to a server failed, or the server closed it.
    #[error("connection to {address}: {source}")]
    Connection { address: String, source: Arc<io::Error> },
    /// The server did not respond in time.
    #[error("no response from {address} within {timeout_ms} ms")]
    TimedOut { address: String, timeout_ms: u64 },
    /// A broker did not respond, and other brokers report that it was replaced.
    #[error(
        "no response from broker {broker} at {address}, and {failover}{}",
        if *is_in_doubt { "; the request may or may not have taken effect" } else { "" }
    )]
    Abandoned {
        address: String,
        broker: i32,
        failover: Failover,
        /// True for a batch or an administrative change that was sent.
        is_in_doubt: bool,
    },
    /// Client and server have no common version of an API.
    #[error("the server supports no version of {0} that this client supports")]
    Unsupported(ApiKey),
    /// The common version cannot express the request.
    #[error("request: {0}")]
    Encode(#[from] EncodeError),
    /// The server's response is invalid.
    #[error("response: {0}")]
    Decode(#[from] DecodeError),
    /// Fetched records are invalid.
    #[error("{topic}-{partition} at offset {offset}: {source}")]
    Corrupt {
        topic: String,
        partition: i32,
        /// The offset where reading stopped.
        offset: i64,
        source: records::Error,
    },
    /// A record is larger than a request or the whole buffer.
    #[error(
        "The message is {size} bytes when serialized which is larger than {allowed}, which is the value of the {setting} configuration."
    )]
    RecordTooLarge {
        /// The serialized size in bytes.
        size: usize,
        /// The limit in bytes.
        allowed: usize,
        /// The setting with the limit.
        setting: &'static str,
    },
    /// The records that wait for their delivery use the whole buffer (`buffer.memory`).
    #[error("failed to allocate {size} bytes for a record within {timeout_ms} ms (buffer.memory)")]
    NoRoom {
        /// The requested size in bytes.
        size: usize,
        /// The time that the call has waited.
        timeout_ms: u64,
    },
    /// The topic did not appear in time (`max.block.ms`).
    #[error("Topic {topic} not present in metadata after {timeout_ms} ms.")]
    NotInMetadata {
        topic: String,
        /// The time that the call has waited.
        timeout_ms: u64,
    },
    /// The topic has no such partition.
    #[error("topic {topic} has no partition {partition}")]
    NoSuchPartition { topic: String, partition: i32 },
    /// A batch was not delivered in time (`delivery.timeout.ms`).
    #[error("not delivered within {timeout_ms} ms; the last attempt failed: {last}")]
    Expired {
        timeout_ms: u64,
        /// The error of the last attempt.
        last: String,
    },
    /// There is no start offset, and `auto.offset.reset=none` does not allow to choose one.
    #[error("Undefined offset with no reset policy for partitions: [{0}]")]
    NoOffset(String),
    /// The leader's log no longer has the records before the position, as after an unclean leader
    /// election, and `auto.offset.reset=none` does not allow to move the position.
    #[error(
        "{topic}-{partition} was truncated at offset {end_offset}, before the position {position}"
    )]
    Truncated { topic: String, partition: i32, position: i64, end_offset: i64 },
    /// The consumer has no group, but the call needs one.
    #[error(
        "To use the group management or offset commit APIs, you must provide a valid group.id in the consumer configuration."
    )]
    NoGroup,
    /// The transaction cannot continue.
    #[error("{0}")]
    Transaction(String),
    #[error("the client is closed")]
    Closed,
    /// The server rejects the request.
    #[error("{}", if message.is_empty() { code.text() } else { message })]
    Refused {
        code: ErrorCode,
        /// The server's message, or the standard text of the code. Apache Kafka may send an empty
        /// one, which its tools print as it is.
        message: String,
    },
}

/// How the cluster has replaced a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Failover {
    #[error("the cluster has fenced it")]
    Fenced,
    #[error("another broker is now the leader")]
    NewLeader,
    #[error("another broker is now the coordinator")]
    NewCoordinator,
}

impl Error {
    /// Creates an error with the server's message, if there is one.
    pub fn refused(code: i16, message: Option<&str>) -> Self {
        let code = ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
        let message = message.map_or_else(|| code.text().to_owned(), str::to_owned);
        Self::Refused { code, message }
    }

    /// Returns whether the request was abandoned, and may have taken effect all the same.
    pub fn is_in_doubt(&self) -> bool {
        matches!(self, Self::Abandoned { is_in_doubt: true, .. })
    }

    /// Returns whether the connection was refused: the server's process has exited, or never ran.
    pub fn nothing_listens(&self) -> bool {
        match self {
            Self::Connection { source, .. } => source.kind() == io::ErrorKind::ConnectionRefused,
            Self::Advertised { source, .. } => source.nothing_listens(),
            _ => false,
        }
    }

    /// Returns whether the server rejected the authentication. Every other server would, too.
    pub fn is_denial(&self) -> bool {
        let denials = [ErrorCode::SaslAuthenticationFailed, ErrorCode::IllegalSaslState];
        matches!(self, Self::Refused { code, .. } if denials.contains(code))
    }

    /// Returns whether the settings of one side have to change before a connection can be made.
    pub fn needs_change(&self) -> bool {
        match self {
            // TLS errors have no `ErrorKind` of their own.
            Self::Connection { source, .. } => {
                matches!(source.kind(), io::ErrorKind::Other | io::ErrorKind::InvalidInput)
            }
            Self::Foreign { .. } => true,
            other => other.is_denial(),
        }
    }

    /// Returns whether a long-running task should keep trying. Brokers that cannot be reached may
    /// return, and a leader that is gone is replaced.
    pub fn may_pass(&self) -> bool {
        let is_gone = matches!(self, Self::Refused { code: ErrorCode::BrokerNotAvailable, .. });
        is_gone || self.is_retriable() || matches!(self, Self::NoBootstrapServer(_))
    }

    /// Returns whether another producer or group member has taken over, or the coordinator has
    /// aborted the transaction. The work since the last commit must be discarded.
    pub fn is_fenced(&self) -> bool {
        let codes = [
            ErrorCode::ProducerFenced,
            ErrorCode::InvalidProducerEpoch,
            ErrorCode::InvalidProducerIdMapping,
            ErrorCode::InvalidTxnState,
            ErrorCode::TransactionAbortable,
            ErrorCode::UnknownMemberId,
            ErrorCode::IllegalGeneration,
            ErrorCode::StaleMemberEpoch,
            ErrorCode::FencedMemberEpoch,
            ErrorCode::FencedInstanceId,
        ];
        matches!(self, Self::Refused { code, .. } if codes.contains(code))
    }

    /// Returns whether the same call may succeed later.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Connection { .. }
            | Self::TimedOut { .. }
            | Self::Abandoned { .. }
            | Self::Unresolved { .. }
            | Self::Foreign { .. } => true,
            Self::Advertised { source, .. } => source.is_retriable(),
            Self::Refused { code, .. } => code.is_retriable(),
            _ => false,
        }
    }
}

fn joined(errors: &[Error]) -> String {
    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

/// Converts a response's error code to a result.
///
/// # Errors
/// [`Error::Refused`] unless the code is 0.
pub fn check(code: i16, message: Option<&str>) -> Result<(), Error> {
    if code == ErrorCode::None.code() { Ok(()) } else { Err(Error::refused(code, message)) }
}
