//! Keeps a connection's buffers within the node's memory pool, and blocks a publisher that does not fit.
//!
//! A message gets its memory twice: when its content header tells its size, and when routing tells the
//! number of its copies. A blocked connection is not read, but it goes on to get confirms and deliveries.
//! Output cannot be refused, so it may overdraw the pool; its own limit stops further deliveries.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use amqp_codec::Method;
use amqp_core::topology::Route;
use amqp_core::{Code, Exception, Message};
use budget::{Exhausted, Reservation};

use super::{Connection, TICK};
use crate::error::Result;

/// A connection may hold this much without a reservation. So single small messages never wait.
const FREE_BYTES: usize = 16 << 10;
/// The reservation changes in steps, since each change takes the pool's lock.
const STEP_BYTES: usize = 64 << 10;
/// A connection that keeps memory while it waits may be what the others wait for. So it gives up after
/// this time.
const HOLDING_WAIT_MAX: Duration = Duration::from_secs(30);

/// The memory of the copies that the writers of a route's queues make of a message.
pub(super) fn copied_bytes(message: &Message, route: &Route) -> usize {
    let stored = route.queues.iter().filter(|queue| queue.topic().is_some()).count();
    // The first copy takes the place of the message itself.
    message.size() * (stored + route.topics.len()).saturating_sub(1)
}

fn reserved_for(bytes: usize) -> usize {
    bytes.saturating_sub(FREE_BYTES).next_multiple_of(STEP_BYTES)
}

pub(super) fn out_of_memory(cause: Exhausted) -> Exception {
    Code::ResourceError.because(cause)
}

impl Connection {
    fn held_bytes(&self) -> usize {
        self.publisher.held_bytes() + self.output.unsent() + self.mailbox.delivery_bytes()
    }

    /// Reserves what the connection holds now, and gives the rest back.
    pub(super) fn settle_memory(&mut self) {
        let wanted = reserved_for(self.held_bytes());
        let reserved = self.memory.bytes();
        // A busy connection keeps a step.
        if wanted > reserved || wanted + STEP_BYTES < reserved || wanted == 0 {
            self.memory.resize_anyway(wanted);
        }
    }

    /// Returns whether the connection has room for `bytes` more, without a wait.
    pub(super) fn try_room(&mut self, bytes: usize) -> bool {
        let wanted = reserved_for(self.held_bytes() + bytes);
        wanted <= self.memory.bytes() || self.memory.try_resize(wanted).is_ok()
    }

    /// Waits for room for `bytes` more, of which `allocated` are in memory already.
    ///
    /// # Errors
    /// The connection has to be closed: there can be no room, or the wait is over.
    pub(super) async fn await_room(&mut self, bytes: usize, allocated: usize) -> Result<()> {
        // What it has published is stored soon, and is the first memory to come free.
        loop {
            self.serve_blocked(allocated);
            if self.try_room(bytes) {
                return Ok(());
            }
            if !self.publisher.has_in_flight() {
                break;
            }
            self.pause(pin!(std::future::pending::<()>())).await?;
        }
        let account = self.memory.account().clone();
        let missing = reserved_for(self.held_bytes() + bytes).saturating_sub(self.memory.bytes());
        let cause = match account.try_reserve(missing) {
            Ok(granted) => {
                self.adopt(granted, bytes);
                return Ok(());
            }
            Err(cause) if cause.is_temporary() => cause,
            Err(cause) => return Err(out_of_memory(cause)),
        };
        let env = self.client.node.env.clone();
        let is_holding = allocated + self.publisher.buffered > 0;
        let reason = cause.to_string();
        let waiting = async {
            tokio::select! {
                biased;
                granted = account.reserve(missing) => granted,
                () = env.sleep(HOLDING_WAIT_MAX), if is_holding => Err(cause),
            }
        };
        let granted = self.block(&reason, allocated, waiting).await?.map_err(out_of_memory)?;
        self.adopt(granted, bytes);
        Ok(())
    }

    /// Moves granted memory into the connection's own reservation.
    fn adopt(&mut self, granted: Reservation, bytes: usize) {
        self.memory.resize_anyway(reserved_for(self.held_bytes() + bytes));
        drop(granted);
    }

    /// Waits until the queues in memory may grow again.
    ///
    /// # Errors
    /// The connection has to be closed.
    pub(super) async fn await_temporary_room(&mut self, allocated: usize) -> Result<()> {
        let budget = Arc::clone(&self.client.node.budget);
        let reason = format!("the memory pool is used up ({})", budget::SETTING);
        self.block(&reason, allocated, budget.room()).await
    }

    /// Waits as a blocked connection.
    async fn block<F: Future>(
        &mut self,
        reason: &str,
        allocated: usize,
        waiting: F,
    ) -> Result<F::Output> {
        let node = Arc::clone(&self.client.node);
        if node.statistics.may_warn("blocked", node.now_ms()) {
            tracing::warn!("blocking the AMQP publisher at {}: {reason}", self.terms.peer);
        }
        if self.terms.takes_blocks {
            self.output.method(0, &Method::ConnectionBlocked { reason });
        }
        self.publisher.is_blocked = true;
        let mut waiting = pin!(waiting);
        let output = loop {
            self.serve_blocked(allocated);
            if let Some(output) = self.pause(waiting.as_mut()).await? {
                break output;
            }
        };
        self.publisher.is_blocked = false;
        if self.terms.takes_blocks {
            self.output.method(0, &Method::ConnectionUnblocked);
        }
        Ok(output)
    }

    /// Waits for the output of `waiting`. Returns `None` if the connection may have other work first.
    async fn pause<F: Future>(&mut self, waiting: Pin<&mut F>) -> Result<Option<F::Output>> {
        let env = self.client.node.env.clone();
        tokio::select! {
            biased;
            reason = &mut self.guard.task => {
                return Err(reason.unwrap_or_else(|error| Code::InternalError.because(error)));
            }
            output = waiting => return Ok(Some(output)),
            inquiry = self.listing.next() => self.answer(inquiry)?,
            () = self.mailbox.wake.notified() => {}
            () = env.sleep(TICK) => if self.output.is_broken() {
                return Err(Code::ConnectionForced.because("the client is gone"));
            },
        }
        Ok(None)
    }

    /// Sends confirms and deliveries, and gives back the memory that this frees.
    fn serve_blocked(&mut self, allocated: usize) {
        self.take_outcomes();
        self.advance_touched();
        if !self.output.has_backlog() {
            self.take_events();
        }
        self.output.flush();
        self.memory.resize_anyway(reserved_for(self.held_bytes() + allocated));
    }
}
