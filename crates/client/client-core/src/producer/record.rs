//! The records that a producer accepts, and their results.

use std::pin::pin;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use env::Instant;
use records::Header;
use tokio::sync::Notify;
use wire::Str;

use crate::error::Error;

/// A record to send.
#[derive(Debug, Clone, Default)]
pub struct ProducerRecord {
    pub topic: Str,
    /// `None` lets the key choose the partition, or the producer if there is no key.
    pub partition: Option<i32>,
    /// In ms since the Unix epoch; `None` means now.
    pub timestamp: Option<i64>,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
}

/// The position of a delivered record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivered {
    pub topic: Str,
    pub partition: i32,
    /// `None` if the broker did not return the offset (acks=0, or a retry that was a duplicate).
    pub offset: Option<i64>,
}

/// The result of a batch: the offset of its first record, -1 if unknown, or the error.
pub(super) type Outcome = Result<i64, Arc<Error>>;

/// Passes the result of a batch to all callers that wait for one of its records.
#[derive(Debug)]
pub(super) struct BatchResult {
    topic: Str,
    partition: i32,
    end: OnceLock<End>,
    changed: Notify,
}

#[derive(Debug)]
enum End {
    Settled(Instant, Outcome),
    /// The first part has this many records.
    Split(i32, [Arc<BatchResult>; 2]),
}

impl BatchResult {
    pub(super) fn new(topic: Str, partition: i32) -> Self {
        Self { topic, partition, end: OnceLock::new(), changed: Notify::new() }
    }

    /// Sets the result. Only the first call has an effect.
    pub(super) fn set(&self, now: Instant, outcome: Outcome) {
        let _ = self.end.set(End::Settled(now, outcome));
        self.changed.notify_waiters();
    }

    /// Returns the results of the first `count` records and of the rest, which replace this one.
    pub(super) fn split(&self, count: i32) -> [Arc<Self>; 2] {
        let parts = [(); 2].map(|()| Arc::new(Self::new(self.topic.clone(), self.partition)));
        let _ = self.end.set(End::Split(count, parts.clone()));
        self.changed.notify_waiters();
        parts
    }
}

/// The result of a sent record. Dropping this does not cancel the record.
#[derive(Debug)]
pub struct Delivery {
    pub(super) result: Arc<BatchResult>,
    /// The position of the record in the batch.
    pub(super) at: i32,
}

impl Delivery {
    /// Waits until the record is delivered or has failed.
    ///
    /// # Errors
    /// The reason why the record failed permanently; [`Error::Closed`] if the producer was dropped
    /// before.
    pub async fn settled(self) -> Result<Delivered, Arc<Error>> {
        self.settled_at().await.1
    }

    /// Does the same as [`settled`](Self::settled), and also returns the time when the result was
    /// known, even if this is called much later.
    pub async fn settled_at(self) -> (Instant, Result<Delivered, Arc<Error>>) {
        loop {
            if let Some(known) = self.known() {
                return known;
            }
            let (result, _) = self.part();
            let mut changed = pin!(result.changed.notified());
            // From here on, a new result wakes this future.
            changed.as_mut().enable();
            if result.end.get().is_none() {
                changed.await;
            }
        }
    }

    /// Returns the result if it is known already.
    pub fn outcome(&self) -> Option<Result<Delivered, Arc<Error>>> {
        self.known().map(|(_, outcome)| outcome)
    }

    /// Returns the result of the batch that has the record now, and the record's position in it.
    fn part(&self) -> (&BatchResult, i32) {
        let (mut result, mut at) = (&*self.result, self.at);
        while let Some(End::Split(count, [first, rest])) = result.end.get() {
            (result, at) = if at < *count { (first, at) } else { (rest, at - count) };
        }
        (result, at)
    }

    fn known(&self) -> Option<(Instant, Result<Delivered, Arc<Error>>)> {
        let (result, at) = self.part();
        let End::Settled(when, outcome) = result.end.get()? else { return None };
        let delivered = outcome.as_ref().map_err(Arc::clone).map(|base_offset| Delivered {
            topic: self.result.topic.clone(),
            partition: self.result.partition,
            offset: (*base_offset >= 0).then(|| base_offset + i64::from(at)),
        });
        Some((*when, delivered))
    }
}
