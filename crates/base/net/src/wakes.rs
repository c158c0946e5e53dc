//! Tells whether a connection's task was woken by a waiting request, or only by its socket.
//!
//! librdkafka sends one Produce request per partition, so dozens wait for the same replicas. Polling
//! them whenever another one arrives would take quadratic time. They share one flag, since they
//! mostly complete together and a waker for each would cost an allocation.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use crate::handler::{Reply, Waiting};

/// The wake-ups of one connection's waiting requests. Allocates when the first one is polled.
#[derive(Default)]
pub(crate) struct Wakes(Option<Relay>);

struct Relay {
    flag: Arc<Flag>,
    /// Sets `flag`.
    waker: Waker,
}

struct Flag {
    is_woken: AtomicBool,
    task: Waker,
}

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_woken.swap(true, Ordering::AcqRel);
        self.task.wake_by_ref();
    }
}

impl Wakes {
    pub(crate) fn poll(&mut self, cx: &Context<'_>, request: &mut Waiting) -> Poll<Reply> {
        request.as_mut().poll(&mut Context::from_waker(&self.relay(cx).waker))
    }

    /// Whether a request was woken since the last call. If so, the caller must poll all of them.
    pub(crate) fn take(&mut self, cx: &Context<'_>) -> bool {
        self.0.is_some() && self.relay(cx).flag.is_woken.swap(false, Ordering::AcqRel)
    }

    fn relay(&mut self, cx: &Context<'_>) -> &Relay {
        // If the task has a new waker, every request needs a poll to get it.
        let is_stale = self.0.take_if(|relay| !relay.flag.task.will_wake(cx.waker())).is_some();
        self.0.get_or_insert_with(|| {
            let task = cx.waker().clone();
            let flag = Arc::new(Flag { is_woken: AtomicBool::new(is_stale), task });
            Relay { waker: Waker::from(Arc::clone(&flag)), flag }
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    fn task() -> Arc<Flag> {
        Arc::new(Flag { is_woken: AtomicBool::new(false), task: Waker::noop().clone() })
    }

    #[test]
    fn requests_need_a_poll_only_after_a_wake_up_or_with_a_new_waker() {
        let (sender, receiver) = oneshot::channel::<()>();
        let mut request: Waiting = Box::pin(async move {
            receiver.await.unwrap();
            Reply::nothing()
        });
        let (mut wakes, first) = (Wakes::default(), Waker::from(task()));
        let cx = Context::from_waker(&first);
        assert!(wakes.poll(&cx, &mut request).is_pending());
        assert!(!wakes.take(&cx));

        let second = task();
        let waker = Waker::from(Arc::clone(&second));
        let cx = Context::from_waker(&waker);
        assert!(wakes.take(&cx));
        assert!(wakes.poll(&cx, &mut request).is_pending());
        assert!(!wakes.take(&cx));

        sender.send(()).unwrap();
        assert!(second.is_woken.load(Ordering::Acquire));
        assert!(wakes.take(&cx));
        assert!(wakes.poll(&cx, &mut request).is_ready());
    }
}
