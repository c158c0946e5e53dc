//! Turns `x-max-length-bytes` into a number of messages, for a queue whose messages are in a log.

use std::collections::VecDeque;

/// The most sizes that are remembered, and so the longest queue with a limit in bytes.
const MESSAGES_MAX: usize = 1 << 22;

/// The body sizes of the newest messages that together fit the limit. The messages that wait for a
/// consumer are the newest ones, apart from requeued ones.
#[derive(Debug)]
pub struct Tail {
    limit: u64,
    sizes: VecDeque<u32>,
    sum: u64,
}

impl Tail {
    pub fn new(limit: i64) -> Self {
        Self { limit: limit.unsigned_abs(), sizes: VecDeque::new(), sum: 0 }
    }

    pub fn push(&mut self, size: usize) {
        let size = u32::try_from(size).unwrap_or(u32::MAX);
        self.sizes.push_back(size);
        self.sum += u64::from(size);
        while self.sum > self.limit || self.sizes.len() > MESSAGES_MAX {
            self.sum -= u64::from(self.sizes.pop_front().unwrap_or(0));
        }
    }

    /// The number of newest messages that fit.
    pub fn fitting(&self) -> usize {
        self.sizes.len()
    }

    /// The bytes that are left beside the newest `count` messages; `None` if those do not fit.
    pub fn room(&self, count: usize) -> Option<u64> {
        let older = self.sizes.len().checked_sub(count)?;
        Some(self.limit - self.sizes.range(older..).map(|size| u64::from(*size)).sum::<u64>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_keeps_the_newest_messages_that_fit() {
        let mut tail = Tail::new(10);
        [6, 3, 0, 4].into_iter().for_each(|size| tail.push(size));
        assert_eq!(
            (tail.fitting(), tail.room(1), tail.room(3), tail.room(4)),
            (3, Some(6), Some(3), None)
        );
        tail.push(11);
        assert_eq!((tail.fitting(), tail.room(0)), (0, Some(10)));
    }
}
