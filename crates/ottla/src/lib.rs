//! The `ottla` binary: it launches a node, the services beside it, and the commands.

pub mod commands;
pub mod features;
pub mod launch;
pub mod services;
