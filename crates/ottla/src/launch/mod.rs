//! Starting a node as a process: command line, containers, systemd, logging, `--secure`.

pub mod container;
pub(crate) mod exposure;
pub mod free_memory;
pub(crate) mod greeting;
pub(crate) mod last_data;
pub(crate) mod logging;
pub(crate) mod mistakes;
mod mounts;
mod private_dirs;
pub(crate) mod secure;
pub mod server_start;
pub mod service_ports;
pub mod start;
pub(crate) mod systemd;
mod variables;
