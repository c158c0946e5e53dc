//! How much one connection may do before its task yields to the thread's other connections.

pub(crate) const REQUESTS_PER_TURN: usize = 64;
/// Reading and appending this much takes about 0.2 ms. A single system call may move more.
const BYTES_PER_TURN: usize = 256 * 1024;

/// The work of a connection since its task was polled.
#[derive(Debug, Default)]
pub(crate) struct Turn {
    pub(crate) requests: usize,
    /// Bytes received and sent.
    pub(crate) bytes: usize,
}

impl Turn {
    pub(crate) fn may_handle(&self) -> bool {
        self.requests < REQUESTS_PER_TURN
    }

    pub(crate) fn may_transfer(&self) -> bool {
        self.bytes < BYTES_PER_TURN
    }
}
