//! The loaded share partition of a queue.

use std::sync::Arc;

use share::coordinator::ReadState;
use share::partition::{Acknowledgement, StartError};
use share::queue::{Now, Queue};
use tokio::sync::oneshot;
use wire::Str;

use super::settings::QueueSettings;
use crate::share::partition::{Access, Phase, Result, SharedPartition, refused};
use crate::state::Broker;

/// A queue's state machine, and the driver state kept under the same lock.
pub(in crate::share) struct Served {
    pub(super) machine: Queue,
    pub(super) settings: Arc<QueueSettings>,
    pub(super) state_epoch: i32,
    /// The start offset of the last write that succeeded.
    pub(super) stored_start_offset: i64,
    /// Acknowledgements that wait for the next write.
    pub(super) waiters: Vec<oneshot::Sender<Result<()>>>,
    pub(super) epoch_check: EpochCheck,
    /// Whether a task is writing dead letters.
    pub(super) is_forwarding: bool,
    /// When the task wakes by itself, on the monotonic clock.
    pub(super) wakes_at_ms: i64,
}

/// While a group has no members, its state can be reset through another broker. So a write has to
/// succeed before the next member gets records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EpochCheck {
    Passed,
    Due,
    Running,
}

impl Served {
    pub(in crate::share) fn new(
        broker: &Broker,
        group_id: &str,
        state: &ReadState,
        start_offset: i64,
    ) -> std::result::Result<Self, StartError> {
        let settings = QueueSettings::of(&broker.image(), &broker.config(), group_id);
        Ok(Self {
            machine: Queue::new(state, start_offset, settings.machine, now(broker))?,
            settings: Arc::new(settings),
            state_epoch: state.state_epoch,
            stored_start_offset: 0,
            waiters: Vec::new(),
            epoch_check: EpochCheck::Passed,
            is_forwarding: false,
            wakes_at_ms: i64::MAX,
        })
    }

    /// Forces a write that validates the state epoch. Called when the first member arrives.
    pub(in crate::share) fn check_epoch(&mut self) {
        self.epoch_check = EpochCheck::Due;
        self.machine.force_write();
    }

    pub(in crate::share) fn configure(&mut self, settings: QueueSettings) {
        self.machine.reconfigure(settings.machine);
        self.settings = Arc::new(settings);
    }

    /// Applies acknowledgements. They are durable once the returned receiver yields `Ok`.
    pub(in crate::share) fn acknowledge(
        &mut self,
        member: &Str,
        acknowledgements: &[Acknowledgement],
    ) -> Result<Option<oneshot::Receiver<Result<()>>>> {
        if !self.machine.acknowledge(member, acknowledgements).map_err(refused)? {
            return Ok(None);
        }
        let (waiter, result) = oneshot::channel();
        self.waiters.push(waiter);
        Ok(Some(result))
    }

    pub(in crate::share) fn release(&mut self, member: &Str) {
        self.machine.release(member);
    }

    /// The conditions that a fetch may be waiting for.
    fn prospects(&self) -> [bool; 4] {
        let machine = &self.machine;
        let is_checked = self.epoch_check == EpochCheck::Passed;
        [machine.can_deliver(), machine.free_locks() > 0, machine.has_room(), is_checked]
    }

    pub(super) fn needs_forwarder(&self) -> bool {
        !self.is_forwarding && self.machine.dead_letters(0).next().is_some()
    }

    fn needs_task(&self, now: Now) -> bool {
        let timer = self.machine.next_timer_ms().map(|ms| now.monotonic_ms.saturating_add(ms));
        self.machine.has_write()
            || self.needs_forwarder()
            || timer.is_some_and(|at_ms| at_ms.saturating_add(TIMER_SLACK_MS) < self.wakes_at_ms)
    }
}

/// The monotonic and wall clocks do not tick at the same moment.
const TIMER_SLACK_MS: i64 = 1;

pub(super) fn now(broker: &Broker) -> Now {
    Now { monotonic_ms: broker.shares.now_ms(&broker.env), wall_ms: broker.env.clock().wall_ms() }
}

impl SharedPartition {
    /// Advances the queue's time and calls `act`, then wakes fetches and the task as needed.
    pub(in crate::share) fn with_queue<T>(
        &self,
        broker: &Broker,
        act: impl FnOnce(&mut Served) -> T,
    ) -> Access<T> {
        let mut inner = self.lock();
        let served = match &mut inner.phase {
            Phase::Queue(served) => served,
            other => return other.refusal(),
        };
        let (before, now) = (served.prospects(), now(broker));
        served.machine.tick(now);
        served.machine.log_start_moved(self.replica.log_start_offset());
        let done = act(served);
        let has_news = served.prospects().into_iter().zip(before).any(|(is, was)| is && !was);
        let needs_task = served.needs_task(now);
        drop(inner);
        if has_news {
            self.wake();
        }
        if needs_task {
            self.work.notify_one();
        }
        Access::Done(done)
    }
}
