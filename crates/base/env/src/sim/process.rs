//! One process on a simulated node, from start to end.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinHandle};

use super::SimCore;
use super::pause::Pause;
use crate::Random;
use crate::erased::{AnyOutput, AnyWork, MainFuture};
use crate::termination::Termination;

#[derive(Debug)]
pub(crate) struct SimProcess {
    core: Arc<SimCore>,
    delay: Arc<BlockingDelay>,
    tasks: Mutex<Tasks>,
    terminated: watch::Sender<bool>,
    pub(super) pause: Pause,
}

/// The range of delays for blocking work on a host with a slow disk.
#[derive(Debug, Default)]
pub(super) struct BlockingDelay(Mutex<(Duration, Duration)>);

impl BlockingDelay {
    pub(super) fn set(&self, shortest: Duration, longest: Duration) {
        *self.0.lock() = (shortest, longest.max(shortest));
    }

    fn draw(&self, random: &Random) -> Duration {
        let (shortest, longest) = *self.0.lock();
        if longest.is_zero() {
            return Duration::ZERO;
        }
        let spread = (longest - shortest).as_nanos() as u64;
        shortest + Duration::from_nanos(random.below(spread.saturating_add(1)))
    }
}

#[derive(Debug)]
struct Tasks {
    alive: bool,
    running: Vec<AbortHandle>,
    /// When the list has this length, the ended tasks are removed.
    sweep_at: usize,
}

impl SimProcess {
    pub(super) fn new(core: Arc<SimCore>, delay: Arc<BlockingDelay>) -> Self {
        let tasks = Tasks { alive: true, running: Vec::new(), sweep_at: 64 };
        let (terminated, pause) = (watch::Sender::new(false), Pause::default());
        Self { core, delay, tasks: Mutex::new(tasks), terminated, pause }
    }

    pub(crate) fn block_on(&self, main: MainFuture<'_>) {
        self.core.block_on(main);
    }

    pub(crate) fn spawn(
        &self,
        future: impl Future<Output = AnyOutput> + Send + 'static,
    ) -> JoinHandle<AnyOutput> {
        let handle = self.core.runtime().spawn(self.pause.apply(future));
        self.track(handle.abort_handle());
        handle
    }

    pub(crate) fn blocking(&self, work: AnyWork) -> JoinHandle<AnyOutput> {
        let delay = self.delay.draw(&self.core.random);
        self.spawn(async move {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            work()
        })
    }

    fn track(&self, task: AbortHandle) {
        let mut tasks = self.tasks();
        if !tasks.alive {
            task.abort();
            return;
        }
        tasks.running.push(task);
        if tasks.running.len() >= tasks.sweep_at {
            tasks.running.retain(|task| !task.is_finished());
            tasks.sweep_at = (tasks.running.len() * 2).max(64);
        }
    }

    /// Drops all tasks as soon as the simulation runs again. Later tasks never start.
    pub(crate) fn abort_tasks(&self) {
        let mut tasks = self.tasks();
        tasks.alive = false;
        for task in tasks.running.drain(..) {
            task.abort();
        }
    }

    pub(super) fn terminate(&self) {
        self.terminated.send_replace(true);
    }

    pub(crate) async fn terminated(&self) -> Termination {
        let mut terminated = self.terminated.subscribe();
        // This value holds the sender, so the channel stays open.
        _ = terminated.wait_for(|asked| *asked).await;
        Termination::Terminate
    }

    fn tasks(&self) -> MutexGuard<'_, Tasks> {
        self.tasks.lock()
    }
}
