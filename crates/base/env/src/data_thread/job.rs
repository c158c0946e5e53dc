//! A task of a data thread.

use std::fmt;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU32, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::Queue;
use crate::erased::{AnyFuture, AnyOutput};

/// The task is in a queue, or goes there after its current poll.
const WOKEN: u8 = 1;
/// The task is being polled. This stays set once it has ended, so that nothing queues it again.
const RUNNING: u8 = 2;
const ABORTED: u8 = 4;

/// A task is light if its polls take less than this on average.
const LIGHT_MICROS: u32 = 250;

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

pub(super) struct Job {
    pub(super) home: Arc<Queue>,
    state: AtomicU8,
    work: Mutex<Option<Work>>,
    /// A moving average of the duration of its polls.
    poll_micros: AtomicU32,
}

impl Job {
    /// Polls the task once. Returns whether it was woken meanwhile, and has to be queued again.
    pub(super) fn run(self: &Arc<Self>) -> bool {
        let is_aborted = self.state.fetch_xor(WOKEN | RUNNING, Ordering::AcqRel) & ABORTED != 0;
        if is_aborted || self.poll().is_ready() {
            self.end();
            return false;
        }
        self.state.fetch_and(!RUNNING, Ordering::AcqRel) & WOKEN != 0
    }

    fn poll(self: &Arc<Self>) -> Poll<()> {
        let waker = Waker::from(Arc::clone(self));
        let mut work = self.work.lock();
        let Some(work) = work.as_mut() else { return Poll::Ready(()) };
        // This gives the poll its runtime, and Tokio's budget for cooperative scheduling.
        let once = poll_fn(|_| Poll::Ready(work.as_mut().poll(&mut Context::from_waker(&waker))));
        self.home.runtime.block_on(once)
    }

    /// Drops the task's future, after waiting for a poll that is in progress.
    pub(super) fn end(self: &Arc<Self>) {
        let _context = self.home.runtime.enter();
        // The panic hook has reported a destructor's panic, and the thread has other tasks.
        _ = catch_unwind(AssertUnwindSafe(|| drop(self.work.lock().take())));
        self.home.forget(self);
    }

    pub(super) fn is_running(&self) -> bool {
        self.state.load(Ordering::Acquire) & RUNNING != 0
    }

    pub(super) fn is_light(&self) -> bool {
        self.poll_micros.load(Ordering::Relaxed) < LIGHT_MICROS
    }

    pub(super) fn note_poll(&self, took: Duration) {
        // One preemption must not make a task heavy for long.
        let micros = took.as_micros().min(4 * u128::from(LIGHT_MICROS)) as u32;
        let average = (7 * self.poll_micros.load(Ordering::Relaxed) + micros) / 8;
        self.poll_micros.store(average, Ordering::Relaxed);
    }
}

impl Wake for Job {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.fetch_or(WOKEN, Ordering::AcqRel) & (WOKEN | RUNNING) == 0 {
            self.home.schedule(self);
        }
    }
}

/// A future and the receiver of its result. The future is dropped first, so that whoever awaits an
/// aborted task finds its sockets closed.
struct Reporting {
    future: AnyFuture,
    result: Option<oneshot::Sender<std::thread::Result<AnyOutput>>>,
}

impl Future for Reporting {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let result = match catch_unwind(AssertUnwindSafe(|| self.future.as_mut().poll(cx))) {
            Ok(Poll::Pending) => return Poll::Pending,
            Ok(Poll::Ready(output)) => Ok(output),
            Err(panic) => Err(panic),
        };
        if let Some(sender) = self.result.take() {
            _ = sender.send(result);
        }
        Poll::Ready(())
    }
}

pub(crate) struct JobHandle {
    job: Arc<Job>,
    /// Closed without a value if the task was aborted.
    pub(crate) result: oneshot::Receiver<std::thread::Result<AnyOutput>>,
}

impl JobHandle {
    pub(crate) fn spawn(home: &Arc<Queue>, future: AnyFuture) -> Self {
        let (sender, result) = oneshot::channel();
        let work = Reporting { future, result: Some(sender) };
        let job = Arc::new(Job {
            home: Arc::clone(home),
            state: AtomicU8::new(WOKEN),
            work: Mutex::new(Some(Box::pin(work))),
            poll_micros: AtomicU32::new(0),
        });
        home.add(&job);
        Self { job, result }
    }

    pub(crate) fn abort(&self) {
        self.job.state.fetch_or(ABORTED, Ordering::AcqRel);
        self.job.wake_by_ref();
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.result.is_terminated() || !self.job.home.has(&self.job)
    }
}

impl fmt::Debug for JobHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobHandle").finish_non_exhaustive()
    }
}
