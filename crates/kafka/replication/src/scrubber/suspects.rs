//! Offsets that are fetched again and again, as by a reader that finds a checksum wrong.

use std::collections::VecDeque;
use std::sync::Weak;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::partition::Partition;

/// An offset is suspected after so many reads.
const REPEATS: u8 = 3;
/// Further suspects are dropped; their readers keep trying.
const QUEUE_MAX: usize = 16;

/// Counts the consecutive reads of one offset, by its low bits.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    offset: u16,
    count: u8,
}

impl Reads {
    pub(crate) fn is_repeated(&mut self, offset: i64) -> bool {
        let is_same = std::mem::replace(&mut self.offset, offset as u16) == offset as u16;
        self.count = if is_same { self.count % REPEATS + 1 } else { 1 };
        self.count == REPEATS
    }
}

/// The offsets that the scrubber checks out of turn.
#[derive(Debug, Default)]
pub(crate) struct Suspects {
    queue: Mutex<VecDeque<(Weak<Partition>, i64)>>,
    added: Notify,
}

impl Suspects {
    pub(crate) fn add(&self, partition: &Partition, offset: i64) {
        let mut queue = self.queue.lock();
        if queue.len() < QUEUE_MAX && !queue.iter().any(|(it, _)| it.ptr_eq(&partition.me)) {
            queue.push_back((partition.me.clone(), offset));
            self.added.notify_one();
        }
    }

    pub(super) async fn next(&self) -> (Weak<Partition>, i64) {
        loop {
            if let Some(suspect) = self.queue.lock().pop_front() {
                return suspect;
            }
            self.added.notified().await;
        }
    }
}
