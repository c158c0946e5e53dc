//! Waiting for the next event.

use std::future::{pending, poll_fn};
use std::pin::Pin;

use coordinator::Shard;
use env::{Env, Instant};
use tokio::sync::mpsc;
use tokio::time::Sleep;

use super::{ActiveShard, Decision, Stop};
use crate::inbox::Inbox;
use crate::log::{LogError, ShardLog, Wait};
use crate::message::Message;
use crate::settings::Linger;

/// Messages served before timers and the high watermark have their turn again.
const MESSAGES_PER_TURN: usize = 256;

/// One timer of the runtime for all deadlines of a shard. It is only moved when its time changes.
pub(super) struct Alarm {
    sleep: Option<Pin<Box<Sleep>>>,
}

impl Alarm {
    pub(super) fn new() -> Self {
        Self { sleep: None }
    }

    /// Waits until `at`, or forever if it is `None`.
    async fn ring(&mut self, env: &Env, at: Option<Instant>) {
        let Some(at) = at else { return pending().await };
        let sleep = self.sleep.get_or_insert_with(|| Box::pin(env.sleep_until(at)));
        if sleep.deadline() != at {
            sleep.as_mut().reset(at);
        }
        poll_fn(|cx| sleep.as_mut().poll(cx)).await;
    }
}

/// What wakes the task of a shard, besides the inbox.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WakeUp {
    /// The next deadline.
    at: Option<Instant>,
    /// The high watermark that an event waits for.
    offset: Option<i64>,
}

impl WakeUp {
    /// Whether a task that waits on these conditions would miss one of `next`.
    fn misses(self, next: Self) -> bool {
        let is_sooner = next.at.is_some_and(|next| self.at.is_none_or(|at| next < at));
        is_sooner || next.offset.is_some() && self.offset.is_none()
    }
}

/// Serves the queue, the timers and the high watermark until there is a reason to stop.
pub(super) async fn serve<S: Shard>(
    env: &Env,
    log: &dyn ShardLog,
    inbox: &Inbox<S>,
    queue: &mut mpsc::Receiver<Message<S>>,
) -> Stop {
    let mut alarm = Alarm::new();
    let mut committed: Option<Wait<Result<i64, LogError>>> = None;
    loop {
        // Only the task puts the shard into the inbox and takes it out.
        let Some(next) = inbox.shard().as_mut().and_then(|shard| shard.take_turn(queue)) else {
            return Stop::OutOfStep;
        };
        if !queue.is_empty() {
            inbox.wake_task();
        }
        if committed.is_none() {
            committed = next.offset.map(|offset| log.committed(offset));
        }
        tokio::select! {
            biased;
            result = poll_fn(|cx| match &mut committed {
                Some(wait) => wait.as_mut().poll(cx),
                None => std::task::Poll::Pending,
            }) => {
                committed = None;
                match result {
                    Ok(high_watermark) => {
                        inbox.shard().iter_mut().for_each(|shard| shard.reached(high_watermark));
                    }
                    Err(error) => return Stop::Lost(error),
                }
            }
            () = alarm.ring(env, next.at) => {
                inbox.shard().iter_mut().for_each(ActiveShard::expire);
            }
            () = inbox.task_woken() => {}
        }
    }
}

impl<S: Shard> ActiveShard<S> {
    /// Executes the outcome of loading the shard.
    pub(super) fn begin(&mut self) {
        let outcome = self.shard.loaded(self.now_ms());
        self.carry_out(Decision::unasked(outcome));
    }

    /// Serves what is in the queue, so that its records share a batch. Returns what to wait for, or
    /// nothing if the shard has to be loaded again.
    fn take_turn(&mut self, queue: &mut mpsc::Receiver<Message<S>>) -> Option<WakeUp> {
        for _ in 0..MESSAGES_PER_TURN {
            match queue.try_recv() {
                Ok(message) => self.handle(message),
                Err(_) => break,
            }
        }
        self.append_if_due();
        self.wake_up = self.next_wake_up();
        (!self.is_out_of_step).then_some(self.wake_up)
    }

    /// Serves one message on the calling thread. Returns whether the task has to wake up.
    pub(crate) fn serve_now(&mut self, message: Message<S>) -> bool {
        self.handle(message);
        self.append_if_due();
        self.is_out_of_step || self.wake_up.misses(self.next_wake_up())
    }

    pub(crate) fn is_quick(&self, message: &Message<S>) -> bool {
        message.is_quick(&self.shard)
    }

    fn reached(&mut self, high_watermark: i64) {
        self.advance(high_watermark);
        self.carry_out_all();
    }

    fn next_wake_up(&self) -> WakeUp {
        let offset = || self.uncommitted.next_offset().unwrap_or(self.log_end_offset);
        WakeUp {
            at: self.next_deadline(),
            offset: (self.high_watermark < self.log_end_offset).then(offset),
        }
    }

    /// Appends the open batch unless it waits for more records. What follows may open another one.
    fn append_if_due(&mut self) {
        while self.batch.is_some() {
            let is_due = match self.context.common.settings.linger {
                Linger::WhileBusy => true,
                Linger::For(_) => {
                    self.batch_deadline().is_some_and(|at| at <= self.context.common.env.now())
                }
            };
            if !is_due {
                break;
            }
            // A failure is reported to the batch's events.
            let _ = self.append_batch();
            self.carry_out_all();
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        [self.timers.next(), self.uncommitted.next_deadline(), self.batch_deadline()]
            .into_iter()
            .flatten()
            .min()
    }
}
