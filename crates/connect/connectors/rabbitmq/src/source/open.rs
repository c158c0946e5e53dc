//! Messages that RabbitMQ has not heard to be safe.

use std::collections::{HashMap, VecDeque};

/// More marks are not kept; messages may then come twice after the connection was lost.
const MARKS_MAX: usize = 200_000;

struct Pending {
    /// The number of the record after which this message is safe.
    number: u64,
    /// By which RabbitMQ knows the message on this connection.
    tag: u64,
    /// A hash of what the message contains.
    mark: u64,
}

/// Knows which messages may be acknowledged, and which came before on a connection that was lost.
#[derive(Default)]
pub(super) struct Unacknowledged {
    waiting: VecDeque<Pending>,
    /// How many messages of each mark were not acknowledged when a connection was lost. Their
    /// records are in the topic or on their way there, and RabbitMQ will send them again.
    again: HashMap<u64, u32>,
    last: u64,
    safe: u64,
}

impl Unacknowledged {
    /// Notes a message. Returns the number of its record; `None` if there is one already.
    pub(super) fn add(&mut self, tag: u64, mark: u64, is_redelivered: bool) -> Option<u64> {
        let is_known = is_redelivered && self.again.contains_key(&mark);
        if !is_known {
            self.last += 1;
        } else if let Some(count) = self.again.get_mut(&mark).filter(|count| **count > 1) {
            *count -= 1;
        } else {
            self.again.remove(&mark);
        }
        // A message that is known has an earlier record, which is safe when the last one is.
        self.waiting.push_back(Pending { number: self.last, tag, mark });
        (!is_known).then_some(self.last)
    }

    /// Notes that all records up to a number are safe.
    pub(super) fn is_safe_to(&mut self, number: u64) {
        self.safe = self.safe.max(number);
    }

    /// Takes out what can be acknowledged, and returns the last tag of it.
    pub(super) fn acknowledge(&mut self) -> Option<u64> {
        let count = self.waiting.partition_point(|waiting| waiting.number <= self.safe);
        self.waiting.drain(..count).next_back().map(|waiting| waiting.tag)
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Notes that RabbitMQ will send everything again that was not acknowledged.
    pub(super) fn disconnect(&mut self) {
        for waiting in self.waiting.drain(..) {
            *self.again.entry(waiting.mark).or_default() += 1;
        }
        if self.again.len() > MARKS_MAX {
            self.again.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_safe_is_acknowledged() {
        let mut open = Unacknowledged::default();
        assert_eq!([1, 2, 3].map(|tag| open.add(tag, tag, false)), [Some(1), Some(2), Some(3)]);
        assert_eq!(open.acknowledge(), None);
        open.is_safe_to(2);
        assert_eq!((open.acknowledge(), open.acknowledge(), open.len()), (Some(2), None, 1));
    }

    #[test]
    fn what_comes_again_makes_no_second_record() {
        let mut open = Unacknowledged::default();
        // Two messages are the same; they are two all the same.
        for (tag, mark) in [(1, 7), (2, 7), (3, 8)] {
            open.add(tag, mark, false);
        }
        open.disconnect();
        assert_eq!([7, 7, 7].map(|mark| open.add(1, mark, true)), [None, None, Some(4)]);
        assert_eq!(open.add(4, 8, false), Some(5), "a new message that looks the same");
        // Record 3 is not safe yet when the message comes again.
        open.is_safe_to(3);
        assert_eq!(open.acknowledge(), Some(1));
    }
}
