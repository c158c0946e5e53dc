//! Linux's own system calls, and `/proc`.

mod cgroup;
pub(crate) mod cores;
pub(crate) mod crashes;
pub(crate) mod executable;
pub(crate) mod files;
pub(crate) mod gauge;
pub(crate) mod memory;
pub(crate) mod network;
pub(crate) mod process;
pub(crate) mod random;
pub(crate) mod scheduling;
pub(crate) mod usage;
