//! The machine's real threads and their runtimes.

use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;

use crate::OsOptions;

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
    /// One sender for each data thread. Dropping it ends the thread.
    data: Vec<oneshot::Sender<()>>,
    /// Each data thread sends one message when it ends.
    ended: (Sender<()>, Receiver<()>),
}

impl OsThreads {
    pub(crate) fn start(options: &OsOptions) -> io::Result<Self> {
        let control = Builder::new_multi_thread()
            .enable_all()
            .worker_threads(options.control_threads.max(1))
            .max_blocking_threads(options.blocking_threads.max(1))
            .thread_name("control")
            .build()?;
        let owned = Owned { control: None, data: Vec::new(), ended: channel() };
        let handle = control.handle().clone();
        let owned = Mutex::new(Owned { control: Some(control), ..owned });
        Ok(Self { control: handle, owned })
    }

    /// Starts a single thread, which takes the place of the control runtime. Unless it is urgent, it
    /// has a low priority.
    pub(crate) fn start_separate(name: &str, is_urgent: bool) -> io::Result<Self> {
        let (sender, receiver) = channel();
        let ended = sender.clone();
        let at_end = move || _ = ended.send(());
        let (control, stop) = if is_urgent {
            start_thread(name.to_owned(), || (), at_end)?
        } else {
            start_background_thread(name.to_owned(), at_end)?
        };
        let owned = Owned { control: None, data: vec![stop], ended: (sender, receiver) };
        Ok(Self { control, owned: Mutex::new(owned) })
    }

    /// Uses a runtime that somebody else owns as the control runtime.
    pub(crate) fn borrowed(control: Handle) -> Self {
        let owned = Owned { control: None, data: Vec::new(), ended: channel() };
        Self { control, owned: Mutex::new(owned) }
    }

    pub(crate) fn control(&self) -> &Handle {
        &self.control
    }

    /// Starts another data thread and returns the handle of its runtime.
    pub(crate) fn start_data_thread(&self) -> io::Result<Handle> {
        let mut owned = self.owned();
        let ended = owned.ended.0.clone();
        let name = format!("data-{}", owned.data.len());
        let (handle, stop) = start_thread(name, || (), move || _ = ended.send(()))?;
        owned.data.push(stop);
        Ok(handle)
    }

    pub(crate) fn shutdown(&self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        let mut owned = self.owned();
        let running = owned.data.len();
        // Dropping the senders ends the threads.
        owned.data.clear();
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
    start_thread(name, crate::platform::process::lower_thread_priority, at_end)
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
        // This may run inside a task, where waiting for the end of a runtime is not allowed.
        if let Some(control) = self.owned().control.take() {
            control.shutdown_background();
        }
    }
}
