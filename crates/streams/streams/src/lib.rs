//! Kafka Streams for Rust: joins, windows, fault-tolerant state and exactly-once processing.
//!
//! Build a [`Topology`] with a [`StreamsBuilder`], and run it with [`KafkaStreams`] on your tokio
//! runtime. Instances with the same `application.id` share the work, and take over each other's
//! state from changelog topics.

mod application;
mod config;
mod epochs;
mod error;
mod global;
mod group;
mod instance;
mod lifecycle;
mod metrics;
mod offsets;
mod query;
#[cfg(feature = "registry")]
pub mod registry;
mod state;
mod supervisor;
mod task;
mod thread;
mod topics;

pub use application::{Embedding, KafkaStreams, Mode};
pub use config::StreamsConfig;
pub use error::StreamsError;
pub use lifecycle::{State, UncaughtErrorResponse};
pub use metrics::{Metrics, PartitionLag, TaskMetadata, TaskRole};
pub use query::{HostInfo, KeyQueryMetadata, QueryError, StorePartition, StreamsMetadata};
pub use state::LocalState;
pub use streams_core::*;

/// Compiles and runs the examples of the guide.
#[cfg(all(doctest, feature = "registry"))]
#[doc = include_str!("../../../../docs/guide/stream-processing.md")]
struct Guide;
