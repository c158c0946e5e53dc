//! The memory of one request.

use std::sync::Arc;
use std::time::Duration;

use budget::{Account, Exhausted, Reservation};
use bytes::Bytes;
use parking_lot::Mutex;

use crate::body::Body;

/// A request may use this much without asking, so that a full pool locks nobody out.
const UNRESERVED_BYTES: usize = 16 << 10;
/// How long a request waits for room in the pool.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// What a request holds in the memory pool, until its response is sent. Clones share it. The default
/// has no limit.
#[derive(Clone, Debug, Default)]
pub struct RequestMemory(Arc<Mutex<Reservation>>);

/// A response body that keeps its memory reserved.
struct Reserved {
    bytes: Bytes,
    _memory: RequestMemory,
}

impl AsRef<[u8]> for Reserved {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl RequestMemory {
    pub fn new(account: &Account) -> Self {
        Self(Arc::new(Mutex::new(account.reservation())))
    }

    pub fn account(&self) -> Account {
        self.0.lock().account().clone()
    }

    /// Raises the reservation to `bytes`. It waits for room only if it holds nothing yet, since
    /// requests could otherwise wait for each other.
    ///
    /// # Errors
    /// There is no room.
    pub async fn reserve(&self, bytes: usize) -> Result<(), Exhausted> {
        match self.try_reserve(bytes) {
            Err(error) if error.is_temporary() && self.0.lock().bytes() == 0 => {
                let account = self.account();
                let waited = tokio::time::timeout(WAIT_MAX, account.reserve(bytes)).await;
                *self.0.lock() = waited.unwrap_or(Err(error))?;
                Ok(())
            }
            result => result,
        }
    }

    /// Raises the reservation to `bytes`, without waiting.
    ///
    /// # Errors
    /// There is no room.
    pub fn try_reserve(&self, bytes: usize) -> Result<(), Exhausted> {
        let mut reservation = self.0.lock();
        if bytes <= reservation.bytes().max(UNRESERVED_BYTES) {
            return reservation.account().check();
        }
        reservation.try_resize(bytes)
    }

    /// Lowers the reservation to `bytes`.
    pub fn release_above(&self, bytes: usize) {
        let mut reservation = self.0.lock();
        let excess = reservation.bytes().saturating_sub(bytes);
        reservation.shrink(excess);
    }

    /// Keeps what the response needs reserved until the client has read it.
    pub(crate) fn pass_to(self, body: &mut Body) {
        match body {
            Body::Stream(pieces) => pieces.hold(self),
            Body::Full(bytes) if bytes.len() > UNRESERVED_BYTES => {
                self.0.lock().resize_anyway(bytes.len());
                *bytes =
                    Bytes::from_owner(Reserved { bytes: std::mem::take(bytes), _memory: self });
            }
            Body::Full(_) => {}
        }
    }
}
