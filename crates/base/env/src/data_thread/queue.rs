//! The tasks of one data thread, and the order in which they run.

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::{Handle, Runtime};

use super::job::Job;
use super::turns::Turns;

/// Sockets and timers are checked after this many polls at the latest.
const POLLS_PER_CHECK: u32 = 61;
/// A thread takes another's task only while fewer than this many are waiting for it.
const HOST_BACKLOG_MAX: usize = 4;

thread_local! {
    /// This thread's queue, while the thread has time for other threads' tasks.
    pub(super) static HOST: RefCell<Option<Arc<Queue>>> = const { RefCell::new(None) };
}

pub(crate) struct Queue {
    pub(crate) runtime: Handle,
    pub(crate) turns: Turns,
    /// Threads that were started together may run each other's tasks.
    group: usize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// All tasks that have not ended, by address.
    all: HashMap<usize, Arc<Job>>,
    ready: VecDeque<Arc<Job>>,
    /// These run again after the tasks that the next check wakes.
    yielded: VecDeque<Arc<Job>>,
    polls_since_check: u32,
    /// Set while the thread sleeps.
    sleeper: Option<Waker>,
    is_closed: bool,
}

impl Queue {
    pub(super) fn new(runtime: Handle, group: usize) -> Self {
        Self { runtime, turns: Turns::new(), group, state: Mutex::default() }
    }

    pub(super) fn add(&self, job: &Arc<Job>) {
        let mut state = self.state.lock();
        if state.is_closed {
            drop(state);
            return job.end();
        }
        state.all.insert(Arc::as_ptr(job).addr(), Arc::clone(job));
        push(state, job);
    }

    pub(super) fn has(&self, job: &Arc<Job>) -> bool {
        self.state.lock().all.contains_key(&Arc::as_ptr(job).addr())
    }

    pub(super) fn forget(&self, job: &Arc<Job>) {
        self.state.lock().all.remove(&Arc::as_ptr(job).addr());
    }

    /// Queues a woken task. Waking a thread costs more than a light task's poll, so such a task runs
    /// on the data thread that woke it: a producer's thread also answers the waiting consumer.
    pub(super) fn schedule(&self, job: &Arc<Job>) {
        let is_hosted =
            HOST.try_with(|host| host.borrow().as_ref().is_some_and(|host| host.try_host(job)));
        if is_hosted != Ok(true) {
            push(self.state.lock(), job);
        }
    }

    fn try_host(&self, job: &Arc<Job>) -> bool {
        let home = &job.home;
        if home.group != self.group || !job.is_light() || home.state.lock().sleeper.is_none() {
            return false;
        }
        let state = self.state.lock();
        let has_room = !state.is_closed
            && state.ready.len() < HOST_BACKLOG_MAX
            && state.ready.iter().all(|job| job.is_light());
        if has_room {
            push(state, job);
        }
        has_room
    }

    /// Queues a task that was woken during its own poll.
    pub(super) fn schedule_yielded(&self, job: &Arc<Job>) {
        let mut state = self.state.lock();
        if !state.is_closed {
            state.yielded.push_back(Arc::clone(job));
            wake(state);
        }
    }

    /// Waits for a task that can run. Returns `None` once the queue is closed.
    pub(super) fn next(&self, runtime: &Runtime) -> Option<Arc<Job>> {
        let mut state = self.state.lock();
        while !state.is_closed {
            if state.polls_since_check < POLLS_PER_CHECK
                && let Some(job) = state.ready.pop_front()
            {
                state.polls_since_check += 1;
                return Some(job);
            }
            if state.is_idle() {
                MutexGuard::unlocked(&mut state, || runtime.block_on(self.work()));
            } else {
                MutexGuard::unlocked(&mut state, || runtime.block_on(tokio::task::yield_now()));
            }
            let State { ready, yielded, polls_since_check, .. } = &mut *state;
            ready.append(yielded);
            *polls_since_check = 0;
        }
        None
    }

    fn work(&self) -> impl Future<Output = ()> {
        poll_fn(|cx| {
            let mut state = self.state.lock();
            if !state.is_idle() {
                return Poll::Ready(());
            }
            state.sleeper = Some(cx.waker().clone());
            Poll::Pending
        })
    }

    /// Makes the thread drop all tasks and end.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        wake(state);
    }

    pub(super) fn end_all(&self) {
        let closed = State { is_closed: true, ..State::default() };
        let state = std::mem::replace(&mut *self.state.lock(), closed);
        // A stalled task must not keep the others' sockets open.
        let (running, waiting): (Vec<_>, Vec<_>) =
            state.all.values().partition(|job| job.is_running());
        waiting.into_iter().chain(running).for_each(Job::end);
    }
}

impl State {
    fn is_idle(&self) -> bool {
        self.ready.is_empty() && self.yielded.is_empty() && !self.is_closed
    }
}

fn push(mut state: MutexGuard<'_, State>, job: &Arc<Job>) {
    if !state.is_closed {
        state.ready.push_back(Arc::clone(job));
        wake(state);
    }
}

fn wake(mut state: MutexGuard<'_, State>) {
    let sleeper = state.sleeper.take();
    drop(state);
    if let Some(sleeper) = sleeper {
        sleeper.wake();
    }
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queue").finish_non_exhaustive()
    }
}
