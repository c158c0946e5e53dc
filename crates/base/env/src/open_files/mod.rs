//! One budget of file descriptors for the process.
//!
//! Accepted connections and the caches of open files each have a [share](DescriptorShares) of the
//! limit. What they leave is for everything else, such as outgoing connections, which nobody
//! counts. They need not be counted: the kernel gives out the lowest free number, so a new
//! descriptor with a high number shows that few are left. Sockets are refused the highest numbers,
//! which thereby stay free for files.

mod connections;
mod limit;
mod shortage;
#[cfg(test)]
mod tests;

pub use connections::Priority;
pub(crate) use connections::{Direction, Slot, admit};
pub(crate) use limit::raise;
pub use shortage::{FileCache, is_out_of_descriptors};
pub(crate) use shortage::{check_outgoing, register_cache, relieved, retrying};

/// How the limit of open files is divided. The rest, at least an eighth, is for the node's own
/// clients, its threads, and files that are open only briefly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DescriptorShares {
    /// The accepted connections of all listeners.
    pub connections: usize,
    /// The files of logs that are kept open.
    pub logs: usize,
    /// The chunks of tiered storage that are cached.
    pub remote_chunks: usize,
    /// The files of state stores that are kept open.
    pub state_stores: usize,
    /// From this descriptor number on, a listener has to evict a connection to accept another.
    accept_below: usize,
    /// From this descriptor number on, no connection is opened.
    connect_below: usize,
}

impl DescriptorShares {
    pub(crate) fn of(limit: usize) -> Self {
        Self {
            connections: limit / 2,
            logs: limit / 4,
            remote_chunks: limit / 16,
            state_stores: limit / 16,
            accept_below: limit - limit / 8,
            connect_below: limit - limit / 16,
        }
    }

    pub(crate) fn current() -> Self {
        Self::of(limit::current())
    }
}
