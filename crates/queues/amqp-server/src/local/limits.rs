//! Enforces the length limits of a queue in a topic, at the node that publishes.
//!
//! Nodes measure and publish independently, so together they can exceed a limit by what each has in
//! flight.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use amqp_core::arguments::Overflow;
use amqp_core::dead_letter::Reason;

use super::sizes::Sizes;
use super::stored::Depth;
use super::{Entry, Stored};
use crate::account::Account;
use crate::dead_letters::DeadLetter;
use crate::error::Result;
use crate::ticket::{Outcome, Ticket};

/// A full queue with consumers is measured again after this time, for as long as it shrinks but at
/// most [`GRACE_ROUNDS`] times. Messages that a consumer is about to get then do not count.
const GRACE: Duration = Duration::from_millis(10);
const GRACE_ROUNDS: usize = 5;

pub(super) struct Limits {
    pub(super) stored: Arc<Stored>,
    /// With a limit in bytes.
    sizes: Option<Sizes>,
    /// It belongs to the node's own writer, which also trims on request.
    is_system: bool,
}

/// What a queue can take, or has too much.
#[derive(Clone, Copy)]
struct Fill {
    ready: u64,
    excess: u64,
    free_messages: u64,
    free_bytes: u64,
}

impl Limits {
    pub(super) fn new(stored: &Arc<Stored>, account: &Account) -> Self {
        Self {
            stored: Arc::clone(stored),
            sizes: None,
            is_system: account.id == stored.node.system.id,
        }
    }

    /// Whether the queue has a length limit now.
    pub(super) fn apply(&self) -> bool {
        self.stored.queue.get().settings.has_length_limit()
    }

    async fn measure(&mut self) -> Result<(Fill, Depth)> {
        self.stored.flush_readers().await;
        let depth = self.stored.depth().await?;
        let queue = self.stored.queue.get();
        let (ready, settings) = (depth.ready, &queue.settings);
        let bytes = settings.max_length_bytes.map(i64::unsigned_abs);
        if self.sizes.as_ref().map(|sizes| sizes.limit) != bytes {
            self.sizes = bytes.map(|limit| Sizes::new(&self.stored, limit));
        }
        let length = settings.max_length.map_or(u64::MAX, i64::unsigned_abs);
        let (fitting, free_bytes) = match &mut self.sizes {
            Some(sizes) => Box::pin(sizes.measure(&depth)).await?,
            None => (ready, Some(u64::MAX)),
        };
        let fill = Fill {
            ready,
            excess: ready.saturating_sub(fitting.min(length)),
            free_messages: free_bytes.map_or(0, |_| length.saturating_sub(ready)),
            free_bytes: free_bytes.unwrap_or(0),
        };
        Ok((fill, depth))
    }

    async fn measure_with_grace(
        &mut self,
        is_full: impl Fn(Fill) -> bool,
    ) -> Result<(Fill, Depth)> {
        let (mut fill, mut depth) = self.measure().await?;
        let (node, id) = (Arc::clone(&self.stored.node), self.stored.queue.get().id);
        for _ in 0..GRACE_ROUNDS {
            if !is_full(fill) || node.catalog.read().consumer_count(id) == 0 {
                break;
            }
            node.env.sleep(GRACE).await;
            let before = fill;
            (fill, depth) = self.measure().await?;
            if fill.ready >= before.ready {
                break;
            }
        }
        Ok((fill, depth))
    }

    /// Returns how many of the first `count` entries may be sent. If the first may not, this removes
    /// it and the others that do not fit, and finishes their tickets.
    pub(super) async fn admit(&mut self, entries: &mut VecDeque<Entry>, count: usize) -> usize {
        let overflow = self.stored.queue.get().settings.overflow;
        if overflow == Overflow::DropHead {
            return count;
        }
        let size = |entry: &Entry| entry.message.as_ref().map_or(0, |it| it.body.len() as u64);
        let fits = |fill: Fill, size| fill.free_messages > 0 && size <= fill.free_bytes;
        let first = entries.front().map_or(0, size);
        let mut fill = match self.measure_with_grace(|fill| !fits(fill, first)).await {
            Ok((fill, _)) => fill,
            Err(error) => {
                entries
                    .drain(..count)
                    .for_each(|it| it.ticket.finish(Outcome::Failed(error.clone())));
                return 0;
            }
        };
        let refused = entries.iter().take(count).take_while(|it| !fits(fill, size(it))).count();
        for Entry { message, ticket, .. } in entries.drain(..refused) {
            match message.filter(|_| overflow == Overflow::RejectPublishDlx) {
                Some(message) => {
                    let ticket = Ticket::new(move |_| ticket.finish(Outcome::Refused));
                    let queue = self.stored.queue.get();
                    DeadLetter::new(queue, message, Reason::MaxLength, ticket)
                        .send(&self.stored.node);
                }
                None => ticket.finish(Outcome::Refused),
            }
        }
        let admitted = entries.iter().take(count - refused).map(size).take_while(|size| {
            let is_admitted = fits(fill, *size);
            if is_admitted {
                fill.free_messages -= 1;
                fill.free_bytes -= size;
            }
            is_admitted
        });
        admitted.count()
    }

    /// Trims the queue if [`Stored::trim`] has asked for it.
    pub(super) async fn trim_if_asked(&mut self) {
        if self.is_system && self.stored.needs_trim.swap(false, Relaxed) {
            self.trim().await;
        }
    }

    /// Drops or dead-letters the oldest messages beyond the limit, if that is the queue's policy.
    pub(super) async fn trim(&mut self) {
        if self.stored.queue.get().settings.overflow != Overflow::DropHead {
            return;
        }
        let trimmed = async {
            let (fill, depth) = self.measure_with_grace(|fill| fill.excess > 0).await?;
            let system = &self.stored.node.system;
            self.stored.remove(system, &depth, fill.excess, Some(Reason::MaxLength)).await
        };
        if let Err(error) = trimmed.await {
            tracing::warn!(
                "cannot limit the length of {}: {error}",
                self.stored.queue.get().label("queue")
            );
        }
    }
}
