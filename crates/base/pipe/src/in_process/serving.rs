//! The future that serves a connection, and the two tasks that take turns to poll it.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use env::{Clock, Env, Executor, Network};
use parking_lot::{Mutex, MutexGuard};

use super::frames::Queue;
use super::placement::{Place, Placement};

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// What the ends of a connection share. It is also the waker of `work`, which so never notices a move.
pub(super) struct Shared {
    pub(super) clock: Clock,
    pub(super) network: Network,
    pub(super) executor: Executor,
    /// Not locked while `work` is polled or dropped.
    pub(super) state: Mutex<State>,
    work: Mutex<Option<Work>>,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) requests: Queue,
    pub(super) responses: Queue,
    pub(super) placement: Placement,
    /// The client's task, while it waits.
    pub(super) client: Option<Waker>,
    /// The task on the data thread, while it waits.
    data_thread: Option<Waker>,
    /// The work needs a poll.
    pub(super) is_woken: bool,
    pub(super) is_running: bool,
    /// The work has ended, or was aborted.
    is_stopped: bool,
    pub(super) has_client: bool,
    pub(super) has_server: bool,
}

impl State {
    /// Whether the task at `place` has to poll the work.
    pub(super) fn is_due_at(&self, place: Place) -> bool {
        self.is_woken && !self.is_running && !self.is_stopped && self.placement.place() == place
    }
}

/// Has the work polled by the task at its place. After a poll in progress, `run` does that.
pub(super) fn wake_server(mut state: MutexGuard<'_, State>) {
    state.is_woken = true;
    if state.is_running {
        return;
    }
    let task = match state.placement.place() {
        Place::Caller => state.client.take(),
        Place::DataThread => state.data_thread.take(),
    };
    wake_unlocked(state, task);
}

pub(super) fn wake_client(mut state: MutexGuard<'_, State>) {
    let task = state.client.take();
    wake_unlocked(state, task);
}

fn wake_unlocked(state: MutexGuard<'_, State>, task: Option<Waker>) {
    drop(state);
    if let Some(task) = task {
        task.wake();
    }
}

impl Shared {
    pub(super) fn new(caller: &Env, executor: Executor, placement: Placement) -> Self {
        let state = State {
            requests: Queue::default(),
            responses: Queue::default(),
            placement,
            client: None,
            data_thread: None,
            is_woken: true,
            is_running: false,
            is_stopped: false,
            has_client: true,
            has_server: true,
        };
        Self {
            clock: caller.clock().clone(),
            network: caller.network().clone(),
            executor,
            state: Mutex::new(state),
            work: Mutex::new(None),
        }
    }

    /// Polls the work once, if it is due at `place`. The caller must then look whether it is due again.
    pub(super) fn run(self: &Arc<Self>, place: Place) {
        let mut state = self.state.lock();
        if !state.is_due_at(place) {
            return;
        }
        state.is_woken = false;
        state.is_running = true;
        drop(state);

        let began = self.clock.now();
        let cold_reads = env::cold_reads_of_thread();
        let has_ended = self.executor.enter(|| self.poll_work()).is_ready();
        let has_read_cold = env::cold_reads_of_thread() != cold_reads;
        let ended = self.clock.now();

        let mut state = self.state.lock();
        state.is_running = false;
        state.is_stopped |= has_ended;
        state.placement.polled(began, ended, has_read_cold);
        if state.is_stopped {
            let task = state.data_thread.take();
            wake_unlocked(state, task);
            self.drop_work();
        } else if state.is_woken && state.placement.place() != place {
            wake_server(state);
        }
    }

    fn poll_work(self: &Arc<Self>) -> Poll<()> {
        let waker = Waker::from(Arc::clone(self));
        match &mut *self.work.lock() {
            Some(work) => work.as_mut().poll(&mut Context::from_waker(&waker)),
            None => Poll::Ready(()),
        }
    }

    /// The work holds the server's end, and so this value: only dropping it frees both. A data thread
    /// does not wait for a caller's poll, after which `run` drops the work.
    fn drop_work(&self) {
        let work = self.work.try_lock().and_then(|mut work| work.take());
        self.executor.enter(|| drop(work));
    }
}

impl Wake for Shared {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        wake_server(self.state.lock());
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InProcess").finish_non_exhaustive()
    }
}

/// The task of a connection on its data thread. It ends with the connection, and dropping it closes
/// the connection.
#[derive(Debug)]
#[must_use]
pub struct Serving(Arc<Shared>);

impl Serving {
    pub(super) fn new(shared: Arc<Shared>, work: Work) -> Self {
        *shared.work.lock() = Some(work);
        Self(shared)
    }
}

impl Future for Serving {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.run(Place::DataThread);
        let mut state = self.0.state.lock();
        if state.is_stopped {
            return Poll::Ready(());
        }
        state.data_thread = Some(cx.waker().clone());
        if state.is_due_at(Place::DataThread) {
            wake_server(state);
        }
        Poll::Pending
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.0.state.lock().is_stopped = true;
        self.0.drop_work();
    }
}
