//! A Schema Registry client with a cache, and the serialization of records by their schemas.
//!
//! [`Registry`] finds schemas, [`Known`] converts between JSON and the bytes of a record, and
//! [`RecordChecks`] is the broker's schema validation.

mod checks;
mod error;
mod format;
mod known;
mod registry;
mod server;

pub use checks::{Expected, RecordChecks, SubjectNames, Unanswered};
pub use error::Error;
pub use format::{Format, compact};
pub use known::{Known, Wanted};
pub use registry::{Place, Registry};
pub use server::SchemaRegistry;
