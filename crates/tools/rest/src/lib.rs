//! Kafka over HTTP, for applications of Confluent's REST Proxy unchanged, on any Kafka cluster.
//!
//! `v3` shows and changes a cluster, and produces records singly or as a stream. `v2` produces
//! lists of records, and has consumers that live here between requests. `data` turns JSON into what
//! records hold, and back; with the schemas of a Schema Registry.

mod answer;
mod call;
mod data;
mod error;
mod proxy;
mod time;
mod v2;
mod v3;

pub use error::Error;
pub use proxy::{Proxy, Settings};
