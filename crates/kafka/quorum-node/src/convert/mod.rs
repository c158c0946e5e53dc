//! Converts between the quorum's types and Kafka's messages. Nothing else in this crate knows the
//! fields of requests and responses.

mod caller;
mod errors;
mod from_wire;
pub(crate) mod tags;
mod to_wire;

pub use caller::Caller;
pub(crate) use from_wire::{
    Refused, refusal, request as request_from_wire, response as response_from_wire,
};
pub(crate) use to_wire::{Payload, request as request_to_wire, response as response_to_wire};

use wire::Uuid;

/// Name of the metadata log's topic.
pub const METADATA_TOPIC: &str = system_topics::CLUSTER_METADATA;
pub const METADATA_TOPIC_ID: Uuid = Uuid::from_halves(0, 1);
/// The only partition of the metadata topic.
pub const METADATA_PARTITION: i32 = 0;
