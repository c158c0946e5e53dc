//! Polls that return one thing at a time: an event, or a record.

use std::time::Duration;

use super::{ConsumedRecord, Consumer, Rebalance, TopicPartition, Until};
use crate::CallFuture;
use crate::error::Error;

/// The result of [`Consumer::poll_event`].
#[derive(Debug)]
pub enum ConsumerEvent {
    /// Empty after the timeout.
    Records(Vec<ConsumedRecord>),
    /// The next poll revokes these partitions. Until then their offsets can be committed.
    Revoking(Vec<TopicPartition>),
    Rebalanced(Rebalance),
}

impl Consumer {
    /// Does the same as [`poll`](Self::poll), but returns before a revocation, and after each change
    /// of the assignment. Cancel safe.
    ///
    /// # Errors
    /// The same as [`poll`](Self::poll).
    pub fn poll_event(&mut self, timeout: Duration) -> CallFuture<'_, ConsumerEvent> {
        Box::pin(async move {
            if self.rebalances.is_empty() {
                let records = self.poll_until(timeout, Until::Event, Self::take_ready).await?;
                if !records.is_empty() {
                    return Ok(ConsumerEvent::Records(records));
                }
            }
            if !self.revoking.is_empty() {
                return Ok(ConsumerEvent::Revoking(std::mem::take(&mut self.revoking)));
            }
            Ok(match self.rebalances.pop_front() {
                Some((_, change)) => ConsumerEvent::Rebalanced(change),
                None => ConsumerEvent::Records(Vec::new()),
            })
        })
    }

    /// Waits for a record, and moves the position past that one only. Cancel safe.
    ///
    /// # Errors
    /// The same as [`poll`](Self::poll).
    pub async fn next_record(&mut self) -> Result<ConsumedRecord, Error> {
        // A poll costs more than a record, so fetched records are returned without one for a while.
        if self.cluster.env().now() < self.poll_due
            && !self.is_paused
            && let Some(record) = self.take_at_most(1)?.pop()
        {
            return Ok(record);
        }
        loop {
            let timeout = self.config.poll_interval_max / 2;
            let poll = self.poll_until(timeout, Until::Records, |it| it.take_at_most(1));
            if let Some(record) = Box::pin(poll).await?.pop() {
                self.poll_due = self.cluster.env().now() + Duration::from_millis(1);
                return Ok(record);
            }
        }
    }
}
