//! Self-balancing: replaces lost replicas, keeps racks apart and disks under a limit, and evens out load.
//!
//! [`machine`] decides, without I/O or a clock. [`Balancer`] observes the cluster for it and carries out
//! its decisions over the Kafka protocol. The plans come from `reassignment::goals`.

mod driver;
pub mod machine;
mod settings;
#[cfg(test)]
mod tests;

pub use driver::{Balancer, Host};
pub use settings::Settings;
