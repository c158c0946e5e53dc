//! Fits the responses of a fetcher into the node's memory pool.

use budget::Reservation;

/// A fetcher may always ask for this much, so that a link goes on in a full pool.
const RESPONSE_BYTES_MIN: usize = 1 << 20;
/// A fetcher that has caught up asks for this much, and reserves nothing while it waits.
const CALM_RESPONSE_BYTES: usize = 4 << 20;

pub(super) struct ResponseMemory(Reservation);

impl ResponseMemory {
    pub(super) fn new() -> Self {
        Self(env::current_account().reservation())
    }

    /// Returns the size of the next response, which arrives while `appended_bytes` are still held.
    pub(super) fn next_response(&mut self, wanted_bytes: i32, appended_bytes: usize) -> i32 {
        let mut bytes = wanted_bytes as usize;
        if appended_bytes < RESPONSE_BYTES_MIN {
            self.0.shrink(usize::MAX);
            return bytes.min(CALM_RESPONSE_BYTES) as i32;
        }
        self.0.resize_anyway(appended_bytes);
        while self.0.try_grow_spare(bytes).is_err() && bytes > RESPONSE_BYTES_MIN {
            bytes = (bytes / 2).max(RESPONSE_BYTES_MIN);
        }
        bytes as i32
    }
}

#[cfg(test)]
mod tests {
    use budget::{Pool, Service};

    use super::*;

    #[test]
    fn a_backlog_is_fetched_in_responses_that_fit() {
        let pool = Pool::new(40 << 20);
        let mut memory = ResponseMemory(pool.account(Service::Mirror, "link").reservation());
        assert_eq!(memory.next_response(32 << 20, 4 << 20), 16 << 20);
        assert_eq!(pool.reserved(), 20 << 20);
        assert_eq!(memory.next_response(32 << 20, 40 << 20), 1 << 20);
        assert_eq!(memory.next_response(32 << 20, 100), 4 << 20);
        assert_eq!(pool.reserved(), 0);
    }
}
