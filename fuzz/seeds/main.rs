//! Writes the initial corpus of every fuzz target: valid inputs, from which the fuzzer starts.
//! An argument names another directory than `fuzz/corpus`.

mod amqp;
mod config;
mod connectors;
mod convert;
mod group;
mod iceberg;
mod log;
mod quorum;
mod records;
mod schema;
mod search;
mod security;
mod share;
mod sql;
mod streams;
mod telemetry;
mod tier;
mod topic;
mod tunnel;
mod txn;
mod web;
mod wire;

use std::path::{Path, PathBuf};

fn main() -> std::io::Result<()> {
    self::amqp::write_corpus()?;
    self::config::write_corpus()?;
    self::connectors::write_corpus()?;
    self::convert::write_corpus()?;
    self::group::write_corpus()?;
    self::iceberg::write_corpus()?;
    self::log::write_corpus()?;
    self::quorum::write_corpus()?;
    self::records::write_corpus()?;
    self::schema::write_corpus()?;
    self::search::write_corpus()?;
    self::security::write_corpus()?;
    self::share::write_corpus()?;
    self::telemetry::write_corpus()?;
    self::tier::write_corpus()?;
    self::topic::write_corpus()?;
    self::tunnel::write_corpus()?;
    self::txn::write_corpus()?;
    self::sql::write_corpus()?;
    self::streams::write_corpus()?;
    self::web::write_corpus()?;
    self::wire::write_corpus()
}

/// Returns the directory for the inputs of a target.
fn corpus(target: &str) -> PathBuf {
    let given = std::env::args_os().nth(1);
    given.map_or_else(|| fuzz_directory().join("corpus"), PathBuf::from).join(target)
}

/// Returns the directory of the fuzz workspace.
fn fuzz_directory() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}
