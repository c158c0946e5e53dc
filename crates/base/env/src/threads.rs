//! The machine's real threads and their runtimes.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;

use crate::data_thread::{Queue, Runner, Watchdog};
use crate::platform::scheduling;
use crate::{Env, OsOptions};

/// The control runtime with its pool for blocking work, and the data threads. Idle threads sleep in
/// the kernel.
#[derive(Debug)]
pub(crate) struct OsThreads {
    control: Handle,
    owned: Mutex<Owned>,
}

#[derive(Debug)]
struct Owned {
    control: Option<Runtime>,
    /// Dropping it ends the thread that takes the place of the control runtime.
    separate: Option<oneshot::Sender<()>>,
    data: Vec<Arc<Queue>>,
    watchdog: Option<Watchdog>,
    /// The separate thread and each data thread send one message when they end.
    ended: (Sender<()>, Receiver<()>),
}

impl Owned {
    fn new(control: Option<Runtime>) -> Self {
        Self { control, separate: None, data: Vec::new(), watchdog: None, ended: channel() }
    }

    /// Tells the threads outside the control runtime to end, and returns how many will report it.
    fn stop(&mut self) -> usize {
        let running = self.data.len() + usize::from(self.separate.take().is_some());
        self.data.drain(..).for_each(|queue| queue.close());
        self.watchdog = None;
        running
    }
}

impl Env {
    /// Does the same as [`separate`](Self::separate) with `count` threads, for long computations. They
    /// let a thread that wakes run first, but keep their share of a processor: with a low priority,
    /// any busy process would starve them.
    ///
    /// # Errors
    /// A thread or an event queue cannot be created.
    pub fn thread_pool(&self, name: &str, count: usize) -> io::Result<Self> {
        let options = OsOptions { control_threads: count, ..OsOptions::default() };
        self.on_own_threads(&|| {
            OsThreads::start_pool(name, &options, scheduling::run_in_background)
        })
    }
}

impl OsThreads {
    pub(crate) fn start(options: &OsOptions) -> io::Result<Self> {
        // A task starts a thread of the pool, perhaps just after a cold read.
        Self::start_pool("control", options, || _ = scheduling::end_deferral())
    }

    fn start_pool(name: &str, options: &OsOptions, at_start: fn()) -> io::Result<Self> {
        let control = Builder::new_multi_thread()
            .enable_all()
            .worker_threads(options.control_threads.max(1))
            .max_blocking_threads(options.blocking_threads.max(1))
            .thread_name(name)
            .on_thread_start(at_start)
            .build()?;
        Ok(Self { control: control.handle().clone(), owned: Mutex::new(Owned::new(Some(control))) })
    }

    /// Starts a single thread, which takes the place of the control runtime. Unless it is urgent, it
    /// has a low priority.
    pub(crate) fn start_separate(name: &str, is_urgent: bool) -> io::Result<Self> {
        let mut owned = Owned::new(None);
        let ended = owned.ended.0.clone();
        let at_end = move || _ = ended.send(());
        let (control, stop) = if is_urgent {
            start_thread(name.to_owned(), || (), at_end)?
        } else {
            start_background_thread(name.to_owned(), at_end)?
        };
        owned.separate = Some(stop);
        Ok(Self { control, owned: Mutex::new(owned) })
    }

    /// Uses a runtime that somebody else owns as the control runtime.
    pub(crate) fn borrowed(control: Handle) -> Self {
        Self { control, owned: Mutex::new(Owned::new(None)) }
    }

    pub(crate) fn control(&self) -> &Handle {
        &self.control
    }

    /// Starts a group of data threads.
    pub(crate) fn start_data_threads(&self, count: usize) -> io::Result<Vec<Arc<Queue>>> {
        let Owned { data, watchdog, ended, .. } = &mut *self.owned();
        let watchdog = match watchdog {
            Some(watchdog) => watchdog,
            None => watchdog.insert(Watchdog::start()?),
        };
        let first = data.len();
        for number in first..first + count {
            let runner = Runner::start(format!("data-{number}"), first, ended.0.clone())?;
            watchdog.add(&runner);
            data.push(Arc::clone(&runner.queue));
        }
        Ok(data[first..].to_vec())
    }

    pub(crate) fn shutdown(&self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        let mut owned = self.owned();
        let running = owned.stop();
        for _ in 0..running {
            let left = deadline.saturating_duration_since(Instant::now());
            if owned.ended.1.recv_timeout(left).is_err() {
                break;
            }
        }
        if let Some(control) = owned.control.take() {
            control.shutdown_timeout(deadline.saturating_duration_since(Instant::now()));
        }
    }

    fn owned(&self) -> MutexGuard<'_, Owned> {
        self.owned.lock()
    }
}

/// Starts a thread with low priority, for work that is not urgent.
pub(crate) fn start_background_thread(
    name: String,
    at_end: impl FnOnce() + Send + 'static,
) -> io::Result<(Handle, oneshot::Sender<()>)> {
    start_thread(name, scheduling::lower_thread_priority, at_end)
}

/// Starts a thread with its own runtime, which ends when the returned sender is dropped. `at_start`
/// runs first on the thread, and `at_end` last.
pub(crate) fn start_thread(
    name: String,
    at_start: impl FnOnce() + Send + 'static,
    at_end: impl FnOnce() + Send + 'static,
) -> io::Result<(Handle, oneshot::Sender<()>)> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let (stop, stopped) = oneshot::channel();
    std::thread::Builder::new().name(name).spawn(move || {
        scheduling::end_deferral();
        at_start();
        // Nobody sends a message: the receiver returns when the sender is dropped.
        _ = runtime.block_on(stopped);
        drop(runtime);
        at_end();
    })?;
    Ok((handle, stop))
}

impl Drop for OsThreads {
    fn drop(&mut self) {
        self.owned().stop();
        // This may run inside a task, where waiting for the end of a runtime is not allowed.
        if let Some(control) = self.owned().control.take() {
            control.shutdown_background();
        }
    }
}
