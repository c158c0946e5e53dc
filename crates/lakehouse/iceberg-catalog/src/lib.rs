//! The built-in Iceberg REST catalog, and the client of other catalogs.
//!
//! A table's writer uses a [`Catalog`] for commits and a [`Warehouse`] for files. Readers use the
//! [`Server`], which changes nothing.

mod built_in;
mod catalog;
mod catalog_topic;
mod error;
mod memory;
mod name;
mod ownership;
mod purge;
mod rest;
mod server;
mod small_topic;
mod warehouse;

pub use built_in::BuiltInCatalog;
pub use built_in::files::{TableDirectory, TableFiles};
pub use built_in::moving::{Moved, move_tables};
pub use catalog::{Call, Catalog, NewTable, Table};
pub use error::{CommitError, Error};
pub use memory::{Fault, MemoryCatalog};
pub use name::TableName;
pub use ownership::Source;
pub use rest::RestCatalog;
pub use server::{Logins, Server, Topics};
pub use warehouse::Warehouse;
