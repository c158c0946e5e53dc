//! Publisher confirms. They are sent in order, and one covers as many messages as it can.

use std::collections::VecDeque;

use amqp_codec::Method;

#[derive(Debug, Default)]
pub struct Confirms {
    /// The number of messages that are confirmed.
    confirmed: u64,
    /// Whether each later message was accepted, once that is known.
    results: VecDeque<Option<bool>>,
}

impl Confirms {
    /// Returns the sequence number of a new message.
    pub fn begin(&mut self) -> u64 {
        self.results.push_back(None);
        self.confirmed + self.results.len() as u64
    }

    pub fn finish(&mut self, sequence: u64, is_accepted: bool) {
        let at = sequence.checked_sub(self.confirmed + 1).and_then(|at| usize::try_from(at).ok());
        if let Some(result) = at.and_then(|at| self.results.get_mut(at)) {
            *result = Some(is_accepted);
        }
    }

    /// The number of messages that are not confirmed yet.
    pub fn pending(&self) -> usize {
        self.results.len()
    }

    /// Returns the next `basic.ack` or `basic.nack`, if one is due.
    pub fn take(&mut self) -> Option<Method<'static>> {
        let is_accepted = (*self.results.front()?)?;
        let count = self.results.iter().take_while(|it| **it == Some(is_accepted)).count();
        self.results.drain(..count);
        self.confirmed += count as u64;
        let (delivery_tag, multiple) = (self.confirmed, count > 1);
        Some(if is_accepted {
            Method::BasicAck { delivery_tag, multiple }
        } else {
            Method::BasicNack { delivery_tag, multiple, requeue: false }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_confirm_covers_a_message_without_a_result() {
        let mut confirms = Confirms::default();
        assert_eq!([(); 5].map(|()| confirms.begin()), [1, 2, 3, 4, 5]);
        for (sequence, is_accepted) in [(2, true), (3, false), (5, true)] {
            confirms.finish(sequence, is_accepted);
        }
        assert_eq!(confirms.take(), None);
        confirms.finish(1, true);
        let expected = [
            Method::BasicAck { delivery_tag: 2, multiple: true },
            Method::BasicNack { delivery_tag: 3, multiple: false, requeue: false },
        ];
        assert_eq!(std::iter::from_fn(|| confirms.take()).collect::<Vec<_>>(), expected);
        assert_eq!((confirms.pending(), confirms.begin()), (2, 6));
    }
}
