//! Keeps the delayed batches of an aborted transaction out of later transactions.
//!
//! Without KIP-890 an abort keeps the producer epoch, and librdkafka reuses the sequence numbers of
//! its unacknowledged batches. Such a batch may still arrive on a connection that the client has
//! abandoned. If it comes after the next transaction's first batch, its connection identifies it. If
//! it comes before, it is appended, and the leader rejects the new batch because its records differ.

/// The aborts of one producer epoch in a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Aborts {
    #[default]
    None,
    /// This replica has not accepted a client's batch since the last abort.
    Recent,
    Earlier,
}

impl Aborts {
    /// Whether a batch is accepted on `connection`. `oldest` is the oldest connection that is still
    /// valid. Only the first batch after an abort and retries raise it, so a client with a pool of
    /// connections replaces each at most once for each of these.
    pub(super) fn accept(&mut self, oldest: &mut u64, connection: u64, is_retry: bool) -> bool {
        if connection < *oldest {
            return false;
        }
        if std::mem::replace(self, Self::Earlier) == Self::Recent || is_retry {
            *oldest = connection;
        }
        true
    }
}
