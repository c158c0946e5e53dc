//! The integration tests, as one test binary.

mod cluster;
mod formatting;
mod kafka_directory;
mod single_node;
mod support;
