//! Decides whether an error of ClickHouse is a row's fault, transient or fatal.

use connector_io::{Error as RemoteError, Response};

/// Names are those of `system.errors`.
const TRANSIENT: &[u32] = &[
    3,   // UNEXPECTED_END_OF_FILE
    107, // FILE_DOESNT_EXIST
    159, // TIMEOUT_EXCEEDED
    160, // TOO_SLOW
    164, // READONLY
    173, // CANNOT_ALLOCATE_MEMORY
    201, // QUOTA_EXCEEDED
    202, // TOO_MANY_SIMULTANEOUS_QUERIES
    203, // NO_FREE_CONNECTION
    209, // SOCKET_TIMEOUT
    210, // NETWORK_ERROR
    225, // NO_ZOOKEEPER
    236, // ABORTED
    241, // MEMORY_LIMIT_EXCEEDED
    242, // TABLE_IS_READ_ONLY
    243, // NOT_ENOUGH_SPACE
    244, // UNEXPECTED_ZOOKEEPER_ERROR
    252, // TOO_MANY_PARTS
    279, // ALL_CONNECTION_TRIES_FAILED
    285, // TOO_FEW_LIVE_REPLICAS
    286, // UNSATISFIED_QUORUM_FOR_PREVIOUS_WRITE
    319, // UNKNOWN_STATUS_OF_INSERT
    394, // QUERY_WAS_CANCELLED
    425, // SYSTEM_ERROR
    439, // CANNOT_SCHEDULE_TASK
    473, // DEADLOCK_AVOIDED
    499, // S3_ERROR
    517, // CANNOT_ASSIGN_ALTER
    745, // SERVER_OVERLOADED
    999, // KEEPER_EXCEPTION
];
const VIOLATED_CONSTRAINT: u32 = 469;
/// What the parser of JSONEachRow adds to its errors, whatever their code.
const PARSER: [&str; 2] = ["the value of key", "(at row "];
/// What the server adds when the table has the rows, but a materialized view failed.
pub(crate) const IN_VIEW: &str = "while pushing to view";

/// Returns the error in a response. Only [`RemoteError::Rejected`] means that nothing was written.
pub(crate) fn classify(response: &Response) -> Option<RemoteError> {
    let header = response.header("x-clickhouse-exception-code");
    if response.is_success() && header.is_none() {
        return None;
    }
    let body = String::from_utf8_lossy(&response.body);
    // Old servers have the code only in the body.
    let in_body = || body.strip_prefix("Code: ")?.split([',', '.']).next();
    let code: Option<u32> = header.or_else(in_body).and_then(|code| code.parse().ok());
    let is_in_view = body.contains(IN_VIEW);
    let mut text = format!("ClickHouse error: {}", response.summary());
    if is_in_view && !text.contains(IN_VIEW) {
        text = format!("{text} ({IN_VIEW})");
    }
    Some(match code {
        Some(code) if TRANSIENT.contains(&code) => RemoteError::Retriable(text),
        Some(_) if is_in_view => RemoteError::Fatal(text),
        Some(VIOLATED_CONSTRAINT) => RemoteError::Rejected(text),
        Some(_) if PARSER.iter().any(|mark| body.contains(mark)) => RemoteError::Rejected(text),
        // A proxy or load balancer answered.
        None if matches!(response.status, 408 | 429 | 500..) => RemoteError::Retriable(text),
        Some(_) | None => RemoteError::Fatal(text),
    })
}
