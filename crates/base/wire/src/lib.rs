//! Kafka's messages and stored records: types, codec, API keys and error codes.
//!
//! `cargo xtask codegen` generates the messages from the definitions in `messages/`. The generated
//! code is checked in under `src/generated/`.

pub mod acl;
mod api;
mod control;
mod error;
mod error_code;
pub mod extension;
mod framing;
#[allow(clippy::large_enum_variant, reason = "requests and responses are moved once")]
mod generated;
pub mod offset_spec;
pub mod parked;
mod primitives;
pub mod queue;
mod record_frame;
mod revocation;
pub mod shape;
mod skipped_records;
pub mod topic_change;
pub mod topology_description;

pub use api::{ApiRequest, ApiResponse, ApiSpec, Encode, ErrorResponse, Message};
pub use bytes::Bytes;
pub use control::ControlRecord;
pub use error::{DecodeError, EncodeError};
pub use error_code::{ErrorCode, Remedy};
pub use framing::{counted_response_frame, request_frame, response_frame};
pub use generated::api_key::ApiKey;
pub use generated::header::{RequestHeader, ResponseHeader};
pub use generated::request::Request;
pub use generated::response::Response;
pub use generated::{consumer_protocol, extensions, header, messages, principal, stored};
pub use primitives::{
    Element, ErrorCounts, FileRange, Frame, ParseUuidError, Piece, RangeSource, Reader, Records,
    Str, TaggedFields, Uuid, Writer, varint,
};
pub use revocation::Revocation;
pub use skipped_records::SkippedRecords;
