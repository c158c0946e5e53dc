//! The metrics that clients push: `MetricsData` of OpenTelemetry's protocol (OTLP), and its
//! conversion to JSON.
//!
//! [`schema`] is a table of the messages, [`wire`](mod@wire) reads protobuf's encoding, and
//! [`json_line`] uses both to write OTLP's JSON.

mod json;
mod schema;
mod wire;

pub use json::json_line;

/// The reason why metrics cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The bytes are not valid protobuf, or not the expected message.
    #[error("invalid OTLP metrics: {0}")]
    Malformed(&'static str),
    /// The JSON would be larger than this limit.
    #[error("the metrics exceed {0} bytes as JSON")]
    TooLarge(usize),
}
