//! Creates, changes and deletes tenants, for `ottla tenant` and the Kubernetes operator.
//!
//! This crate stores nothing, and has only the permissions of its client.

mod contents;
mod create;
mod settings;

pub use contents::{delete, opens_tenant, tables};
pub use create::{Creation, NewTenant};
pub use settings::{Changes, DELETED, alter, find, state};

/// Why an operation on a tenant fails.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The text says what to do instead.
    #[error("{0}")]
    Rejected(String),
    #[error(transparent)]
    Cluster(#[from] client_core::Error),
}
