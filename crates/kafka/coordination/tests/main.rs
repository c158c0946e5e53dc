//! The integration tests, as one test binary.

mod history;
mod hostile;
mod shards;
mod standbys;
mod support;
mod transactions;
