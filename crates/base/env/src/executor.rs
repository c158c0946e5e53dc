//! The handle of a data thread.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;

use crate::data_thread::{JobHandle, Queue};
use crate::erased::{AnyFuture, erase};
#[cfg(feature = "sim")]
use crate::sim::SimProcess;
use crate::task::{Task, TaskHandle};

/// A data thread. If one of its tasks blocks, a spare thread runs the others. A task may also run on
/// the thread of its group that wakes it. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Executor(pub(crate) Kind);

#[derive(Clone, Debug)]
pub(crate) enum Kind {
    Data(Arc<Queue>),
    Worker(Handle),
    #[cfg(feature = "sim")]
    Sim(Arc<SimProcess>),
}

impl Executor {
    /// Returns how long this thread has been busy since its start. This is zero in a simulation,
    /// where work takes no time.
    #[must_use]
    pub fn busy(&self) -> Duration {
        self.queue().map_or(Duration::ZERO, |queue| queue.turns.busy())
    }

    /// Returns how often a spare thread has taken over.
    #[must_use]
    pub fn stalls(&self) -> u64 {
        self.queue().map_or(0, |queue| queue.turns.stalls())
    }

    /// Returns for how long the oldest of the tasks that are stalled now has been so; zero if none is.
    #[must_use]
    pub fn stalled_for(&self) -> Duration {
        self.queue().map_or(Duration::ZERO, |queue| queue.turns.stalled_for())
    }

    /// Calls `work` on the current thread, but the timers and sockets that it creates belong to this
    /// data thread.
    pub fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let _context = self.queue().map(|queue| queue.runtime.enter());
        work()
    }

    fn queue(&self) -> Option<&Queue> {
        if let Kind::Data(queue) = &self.0 { Some(queue) } else { None }
    }

    /// Starts a task on this thread.
    pub fn spawn<F>(&self, name: &'static str, future: F) -> Task<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        Task::new(name, self.spawn_erased(erase(future)))
    }

    fn spawn_erased(&self, future: AnyFuture) -> TaskHandle {
        match &self.0 {
            Kind::Data(queue) => TaskHandle::Job(JobHandle::spawn(queue, future)),
            Kind::Worker(handle) => TaskHandle::Tokio(handle.spawn(future)),
            #[cfg(feature = "sim")]
            Kind::Sim(process) => TaskHandle::Tokio(process.spawn(future)),
        }
    }
}
