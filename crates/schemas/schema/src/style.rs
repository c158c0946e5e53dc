//! The two kinds of JSON for a record.

/// How a record is written as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// The JSON encoding that Avro and Protobuf specify, which Confluent's REST Proxy uses.
    Standard,
    /// Human-readable JSON. Decimals are exact numbers; dates, times and timestamps are ISO 8601
    /// strings; UUIDs are strings; other bytes are Base64; and Avro unions have no wrapper object.
    Readable,
}
