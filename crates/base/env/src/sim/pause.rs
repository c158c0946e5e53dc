//! Stops all tasks of a simulated process, as SIGSTOP does.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::{Mutex, MutexGuard};

/// While the process is paused, this holds the wakers of the tasks that wanted to run.
#[derive(Clone, Debug, Default)]
pub(super) struct Pause(Arc<Mutex<Option<Vec<Waker>>>>);

/// A task that is not polled while its process is paused. The future is boxed, so that the runtime's
/// task code is compiled once per output type.
pub(super) struct Pausable<T> {
    pause: Pause,
    future: Pin<Box<dyn Future<Output = T> + Send>>,
}

impl Pause {
    pub(super) fn begin(&self) {
        self.wakers().get_or_insert_default();
    }

    pub(super) fn end(&self) {
        let wakers = self.wakers().take();
        wakers.into_iter().flatten().for_each(Waker::wake);
    }

    pub(super) fn apply<T>(&self, future: impl Future<Output = T> + Send + 'static) -> Pausable<T> {
        Pausable { pause: self.clone(), future: Box::pin(future) }
    }

    fn wakers(&self) -> MutexGuard<'_, Option<Vec<Waker>>> {
        self.0.lock()
    }
}

impl<T> Future for Pausable<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        if let Some(wakers) = &mut *self.pause.wakers() {
            wakers.push(cx.waker().clone());
            return Poll::Pending;
        }
        self.future.as_mut().poll(cx)
    }
}
