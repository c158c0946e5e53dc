//! Kafka Streams for Rust: joins, windows, fault-tolerant state and exactly-once processing.
//!
//! Build a [`Topology`] with a [`StreamsBuilder`], and run it with [`KafkaStreams`] on your tokio
//! runtime. Instances with the same `application.id` share the work, and take over each other's
//! state from changelog topics.

#![warn(missing_docs)]

mod application;
mod barrier;
mod config;
mod cuts;
mod epochs;
mod error;
mod global;
mod group;
mod guarantee;
mod instance;
mod lifecycle;
mod metrics;
mod offsets;
mod placement;
mod query;
#[cfg(feature = "registry")]
pub mod registry;
mod retention;
mod state;
mod supervisor;
mod task;
mod thread;
mod topics;
mod warnings;
mod watermark;

pub use application::{Embedding, KafkaStreams, Mode};
pub use client_core::Partitioner;
pub use config::StreamsConfig;
#[doc(hidden)]
pub use cuts::{Cut, Cuts, TopicCut};
pub use error::StreamsError;
pub use lifecycle::{State, UncaughtErrorResponse};
pub use metrics::{Metrics, PartitionLag, TaskMetadata, TaskRole};
#[doc(hidden)]
pub use offsets::offset_at_commit;
pub use placement::MisplacedKeys;
pub use query::{
    HostInfo, KeyQueryMetadata, QueryError, StorePartition, StoreSnapshot, StreamsMetadata,
};
pub use state::LocalState;
#[doc(hidden)]
pub use state::{Cache, CacheCursor, Caches};
pub use streams_core::*;

// These shadow the runtime's internals in the glob above, which earlier releases have exported. A
// re-export cannot be deprecated, so the traits are only hidden.
#[doc(hidden)]
pub use streams_core::{Collector, DeferredPartitioner, MemoryStorage, Partitioning, Storage};
#[doc(hidden)]
#[deprecated = "internal to the runtime; use KafkaStreams or TopologyTestDriver"]
pub type Task = streams_core::Task;
#[doc(hidden)]
#[deprecated = "internal to the runtime; use KafkaStreams or TopologyTestDriver"]
pub type Prepared = streams_core::Prepared;
#[doc(hidden)]
#[deprecated = "internal to the runtime; use KafkaStreams or TopologyTestDriver"]
pub type OutputRecord<'a> = streams_core::OutputRecord<'a>;

#[doc(hidden)]
pub use warnings::WarningStore;
pub use watermark::TaskWatermark;

/// Compiles and runs the examples of the guide.
#[cfg(all(doctest, feature = "registry"))]
#[doc = include_str!("../../../../docs/guide/streams/README.md")]
struct Guide;
