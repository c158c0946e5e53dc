//! Turns `x-max-length-bytes` into a number of messages, for a queue whose messages are in a log.

use std::collections::VecDeque;

/// The most sizes that are remembered, and so the longest queue with a limit in bytes.
const MESSAGES_MAX: usize = 1 << 22;

/// The body sizes of a partition's newest messages that together fit the limit. The messages that
/// wait for a consumer are the newest ones, apart from requeued ones.
#[derive(Debug)]
pub struct Tail {
    limit: u64,
    /// For each message, the bytes of all that came before it.
    starts: VecDeque<u64>,
    end: u64,
}

impl Tail {
    pub fn new(limit: u64) -> Self {
        Self { limit, starts: VecDeque::new(), end: 0 }
    }

    pub fn push(&mut self, size: usize) {
        self.starts.push_back(self.end);
        self.end += size as u64;
        while self.starts.len() > MESSAGES_MAX
            || self.starts.front().is_some_and(|start| self.end - start > self.limit)
        {
            self.starts.pop_front();
        }
    }

    /// Returns how many of the newest `count` messages fit into `room` bytes, and their size.
    pub fn newest(&self, count: u64, room: u64) -> (u64, u64) {
        let older = self.starts.len().saturating_sub(usize::try_from(count).unwrap_or(usize::MAX));
        let first = self.starts.partition_point(|start| self.end - start > room).max(older);
        let size = self.starts.get(first).map_or(0, |start| self.end - start);
        ((self.starts.len() - first) as u64, size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_keeps_the_newest_messages_that_fit() {
        let mut tail = Tail::new(10);
        [6, 3, 0, 4].into_iter().for_each(|size| tail.push(size));
        let found =
            [(0, 10), (1, 10), (4, 10), (4, 6), (4, 3)].map(|(n, room)| tail.newest(n, room));
        assert_eq!(found, [(0, 0), (1, 4), (3, 7), (2, 4), (0, 0)]);
        tail.push(11);
        assert_eq!(tail.newest(1, 10), (0, 0));
    }
}
