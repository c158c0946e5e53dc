//! The threads of the operating system that serve one queue: its owner, and spare ones.

use std::cell::{Cell, RefCell};
use std::io;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};

use super::queue::{HOST, Queue};
use super::turns::Turn;
use crate::platform::process::ThreadState;
use crate::platform::scheduling;

/// About this many polls of one queue can be stalled at a time. Then its other tasks wait, too.
/// Each takes a thread, which ends when it is no longer needed. Every connection that reads from a
/// slow disk is such a poll most of the time, so this must exceed the members of a large group.
const STALLED_MAX: usize = 512;
/// A spare thread ends if it is not needed for this long.
const SPARE_LIFETIME: Duration = Duration::from_secs(10);
/// The most idle time that counts against later work, when a thread judges whether it is busy.
const SLACK_MAX: Duration = Duration::from_millis(2);

thread_local! {
    /// The runner that this thread belongs to.
    static RUNNER: RefCell<Weak<Runner>> = const { RefCell::new(Weak::new()) };
    /// The poll that this thread is in, until it hands over its queue.
    static TURN: Cell<Option<Turn>> = const { Cell::new(None) };
}

/// Whether [`hand_over`] would have an effect.
pub(crate) fn can_hand_over() -> bool {
    TURN.get().is_some()
}

/// Has a spare thread run this data thread's other tasks, because the current one is about to block.
/// Does nothing on other threads, or for the second time in one poll.
///
/// For the rest of the poll, this thread also gives way to the others. A disk completes reads in
/// bursts, and their threads would otherwise take all cores from live traffic at once.
pub(crate) fn hand_over() {
    if let Some(turn) = TURN.take()
        && let Some(runner) = RUNNER.with_borrow(Weak::upgrade)
        && runner.replace(turn)
        && scheduling::defer_thread()
    {
        // A read that was loaded ahead does not block, and the spare may be queued on this core.
        std::thread::yield_now();
    }
}

/// Each thread that is polling holds a reference, and the last one to end drops the runtime.
pub(crate) struct Runner {
    pub(crate) queue: Arc<Queue>,
    name: String,
    runtime: Runtime,
    owner: Mutex<Option<ThreadState>>,
    spares: Mutex<Vec<Sender<Turn>>>,
    /// Dropped after the runtime.
    _ended: Ended,
}

struct Ended(Sender<()>);

impl Drop for Ended {
    fn drop(&mut self) {
        _ = self.0.send(());
    }
}

impl Runner {
    /// Starts a data thread, which sends one message to `ended` after its queue was closed.
    pub(crate) fn start(name: String, group: usize, ended: Sender<()>) -> io::Result<Arc<Self>> {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .on_thread_start(|| _ = scheduling::end_deferral())
            .build()?;
        let queue = Arc::new(Queue::new(runtime.handle().clone(), group));
        let (owner, spares) = Default::default();
        let runner = Arc::new(Self { queue, name, runtime, owner, spares, _ended: Ended(ended) });
        if let Err(error) = runner.spawn(None) {
            // The caller may be a task, which must not wait for the end of a runtime.
            if let Some(runner) = Arc::into_inner(runner) {
                runner.runtime.shutdown_background();
            }
            return Err(error);
        }
        Ok(runner)
    }

    /// Whether the owner waits for a disk or a lock, rather than uses or waits for a processor.
    /// `None` if the system does not tell.
    pub(super) fn is_blocked(&self) -> Option<bool> {
        self.owner.lock().as_ref().map(ThreadState::is_blocked)
    }

    /// Has another thread take over, unless `turn` ends first. Returns whether there is such a thread.
    pub(super) fn replace(self: &Arc<Self>, turn: Turn) -> bool {
        Arc::strong_count(self) <= STALLED_MAX
            && (std::iter::from_fn(|| self.spares.lock().pop()).any(|it| it.send(turn).is_ok())
                || self.spawn(Some(turn)).is_ok())
    }

    fn spawn(self: &Arc<Self>, mut stalled: Option<Turn>) -> io::Result<()> {
        let mut runner = Arc::clone(self);
        let thread = std::thread::Builder::new().name(self.name.clone()).spawn(move || {
            scheduling::shorten_time_slice();
            RUNNER.set(Arc::downgrade(&runner));
            loop {
                if stalled.is_none_or(|turn| runner.queue.turns.take_over(turn)) {
                    runner.serve();
                }
                let Some((again, turn)) = runner.stand_by() else { return };
                (runner, stalled) = (again, Some(turn));
            }
        });
        thread.map(drop)
    }

    fn stand_by(self: Arc<Self>) -> Option<(Arc<Self>, Turn)> {
        let ((sender, receiver), runner) = (channel(), Arc::downgrade(&self));
        self.spares.lock().push(sender);
        drop(self);
        let turn = receiver.recv_timeout(SPARE_LIFETIME).ok()?;
        Some((runner.upgrade()?, turn))
    }

    /// Runs tasks until another thread takes over or the queue is closed.
    fn serve(&self) {
        *self.owner.lock() = ThreadState::current();
        let (queue, turns) = (&self.queue, &self.queue.turns);
        // Slack is by how much the thread has lately slept longer than it has worked.
        let (mut slack, mut idle_since) = (Duration::ZERO, Duration::ZERO);
        while let Some(job) = queue.next(&self.runtime) {
            let turn = turns.begin();
            slack = SLACK_MAX.min(slack + turn.began().saturating_sub(idle_since));
            let can_host = slack > SLACK_MAX / 2 && job.is_light() && turns.stalled() == 0;
            HOST.set(can_host.then(|| Arc::clone(queue)));
            TURN.set(Some(turn));
            if job.run() {
                job.home.schedule_yielded(&job);
            }
            let has_handed_over = TURN.take().is_none();
            if has_handed_over {
                scheduling::end_deferral();
            }
            HOST.set(None);
            let took = turns.age(turn);
            job.note_poll(took);
            if !turns.finish(turn, took) {
                return;
            }
            (slack, idle_since) = (slack.saturating_sub(took), turn.began() + took);
        }
        queue.end_all();
    }
}
