//! Counts what passes the connections of a client.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::Error;

/// See [`Cluster::counted`](crate::Cluster::counted). Bytes are counted before encryption.
#[derive(Debug, Default)]
pub struct Traffic {
    /// Those that are open now.
    pub connections: AtomicU64,
    pub requests: AtomicU64,
    pub responses: AtomicU64,
    pub bytes_out: AtomicU64,
    pub bytes_in: AtomicU64,
    pub logins: AtomicU64,
    pub failed_logins: AtomicU64,
}

impl Traffic {
    pub(crate) fn sent(&self, bytes: usize) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.bytes_out.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn received(&self, bytes: usize) {
        self.responses.fetch_add(1, Ordering::Relaxed);
        self.bytes_in.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn login_ended(&self, error: Option<&Error>) {
        let counter = match error {
            None => &self.logins,
            Some(Error::Refused { .. }) => &self.failed_logins,
            Some(_) => return,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

/// Counts as a connection until it is dropped.
pub(crate) struct OpenConnection(Arc<Traffic>);

impl OpenConnection {
    pub(crate) fn new(traffic: Arc<Traffic>) -> Self {
        traffic.connections.fetch_add(1, Ordering::Relaxed);
        Self(traffic)
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}
