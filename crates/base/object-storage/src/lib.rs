//! Object stores behind one interface: S3, Google Cloud Storage, Azure Blob Storage, a directory,
//! and a simulated store with faults.
//!
//! A [`Store`] is made from a URL, from the settings of Aiven's tiered storage plug-in, or from a
//! [`SimStore`]. It gives every request a deadline and retries transient errors a few times. An
//! object appears whole or not at all, and is durable once its write has returned.

mod backend;
mod check;
pub mod cloud;
mod direct_io;
mod directory;
mod error;
mod open;
mod sim;
mod store;
#[cfg(test)]
mod tests;
mod upload;

pub use backend::{Backend, Object, Page, PutMode};
pub use check::{Step, self_test};
pub use error::{Error, ErrorKind};
pub use open::{Variables, process_variables};
pub use sim::{Fault, Operation, SimStore};
pub use store::{Requests, Store};
pub use upload::Upload;
