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
    stored: Arc<Stored>,
    /// With a limit in bytes.
    sizes: Option<Sizes>,
    /// It belongs to the node's own writer, which also trims after requeues.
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
    pub(super) fn of(stored: &Arc<Stored>, account: &Account) -> Option<Self> {
        let settings = &stored.queue.settings;
        settings.max_length.or(settings.max_length_bytes)?;
        let sizes = settings.max_length_bytes.map(|limit| Sizes::new(stored, limit.unsigned_abs()));
        let is_system = account.id == stored.node.system.id;
        Some(Self { stored: Arc::clone(stored), sizes, is_system })
    }

    async fn measure(&mut self) -> Result<Fill> {
        self.stored.flush_readers().await;
        let depth = self.stored.depth().await?;
        let (ready, settings) = (depth.ready, &self.stored.queue.settings);
        let length = settings.max_length.map_or(u64::MAX, i64::unsigned_abs);
        let (fitting, free_bytes) = match &mut self.sizes {
            Some(sizes) => Box::pin(sizes.measure(&depth)).await?,
            None => (ready, Some(u64::MAX)),
        };
        Ok(Fill {
            ready,
            excess: ready.saturating_sub(fitting.min(length)),
            free_messages: free_bytes.map_or(0, |_| length.saturating_sub(ready)),
            free_bytes: free_bytes.unwrap_or(0),
        })
    }

    async fn measure_with_grace(&mut self, is_full: impl Fn(Fill) -> bool) -> Result<Fill> {
        let mut fill = self.measure().await?;
        let (node, id) = (Arc::clone(&self.stored.node), self.stored.queue.id);
        for _ in 0..GRACE_ROUNDS {
            if !is_full(fill) || node.catalog.read().consumer_count(id) == 0 {
                break;
            }
            node.env.sleep(GRACE).await;
            let before = std::mem::replace(&mut fill, self.measure().await?);
            if fill.ready >= before.ready {
                break;
            }
        }
        Ok(fill)
    }

    /// Returns how many of the first `count` entries may be sent. If the first may not, this removes
    /// it and the others that do not fit, and finishes their tickets.
    pub(super) async fn admit(&mut self, entries: &mut VecDeque<Entry>, count: usize) -> usize {
        let overflow = self.stored.queue.settings.overflow;
        if overflow == Overflow::DropHead {
            return count;
        }
        let size = |entry: &Entry| entry.message.as_ref().map_or(0, |it| it.body.len() as u64);
        let fits = |fill: Fill, size| fill.free_messages > 0 && size <= fill.free_bytes;
        let first = entries.front().map_or(0, size);
        let mut fill = match self.measure_with_grace(|fill| !fits(fill, first)).await {
            Ok(fill) => fill,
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
                    let (queue, reason) = (Arc::clone(&self.stored.queue), Reason::MaxLength);
                    let ticket = Ticket::new(move |_| ticket.finish(Outcome::Refused));
                    _ = self.stored.node.dead_letters.send(DeadLetter {
                        queue,
                        message,
                        reason,
                        ticket,
                    });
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

    /// Trims the queue if [`Stored::trim_requeued`] has asked for it.
    pub(super) async fn trim_requeued(&mut self) {
        if self.is_system && self.stored.has_requeued.swap(false, Relaxed) {
            self.trim().await;
        }
    }

    /// Drops or dead-letters the oldest messages beyond the limit, if that is the queue's policy.
    pub(super) async fn trim(&mut self) {
        if self.stored.queue.settings.overflow != Overflow::DropHead {
            return;
        }
        let trimmed = async {
            let excess = self.measure_with_grace(|fill| fill.excess > 0).await?.excess;
            let system = &self.stored.node.system;
            self.stored.remove(system, excess, Some(Reason::MaxLength)).await
        };
        if let Err(error) = trimmed.await {
            tracing::warn!(
                "cannot limit the length of {}: {error}",
                self.stored.queue.label("queue")
            );
        }
    }
}
