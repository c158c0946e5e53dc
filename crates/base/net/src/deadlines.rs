//! Deadlines that are rarely reached.
//!
//! A fetch typically waits up to half a second, and mostly gets records earlier. A runtime timer
//! per wait would often be the next to expire, and registering it would wake the thread. So each
//! data thread has one timer, which keeps running when the wait that set it ends early.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use env::{Env, Executor, Instant};
use parking_lot::{Mutex, MutexGuard};

/// The deadlines of the connections of one data thread.
#[derive(Debug)]
pub(crate) struct Deadlines {
    env: Env,
    executor: Executor,
    waits: Mutex<Waits>,
}

#[derive(Debug, Default)]
struct Waits {
    /// By deadline and number.
    wakers: BTreeMap<(Instant, u64), Waker>,
    /// The number of the latest wait or timer.
    last: u64,
    /// The expiry and number of the current timer. Superseded timers wake no task.
    timer: Option<(Instant, u64)>,
}

impl Waits {
    fn next_number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }
}

/// A future that completes at its deadline. Dropping it cancels the wait.
#[derive(Debug)]
pub(crate) struct Reached {
    deadlines: Arc<Deadlines>,
    at: Instant,
    /// Set by the first poll.
    number: Option<u64>,
}

impl Deadlines {
    pub(crate) fn new(env: Env, executor: Executor) -> Arc<Self> {
        Arc::new(Self { env, executor, waits: Mutex::default() })
    }

    pub(crate) fn reached(self: &Arc<Self>, at: Instant) -> Reached {
        Reached { deadlines: Arc::clone(self), at, number: None }
    }

    fn add(self: &Arc<Self>, at: Instant, waker: &Waker) -> u64 {
        let mut waits = self.lock();
        let number = waits.next_number();
        waits.wakers.insert((at, number), waker.clone());
        if waits.timer.is_none_or(|(end, _)| at < end) {
            let timer = (at, waits.next_number());
            waits.timer = Some(timer);
            drop(waits);
            self.executor.spawn("deadlines", Arc::clone(self).watch(timer));
        }
        number
    }

    /// Wakes the tasks that are due, until no wait remains or an earlier timer takes over.
    async fn watch(self: Arc<Self>, mut timer: (Instant, u64)) {
        loop {
            self.env.sleep_until(timer.0).await;
            let mut due = Vec::new();
            let next = {
                let mut waits = self.lock();
                if waits.timer != Some(timer) {
                    return;
                }
                let now = self.env.now();
                while let Some(first) = waits.wakers.first_entry()
                    && first.key().0 <= now
                {
                    due.push(first.remove());
                }
                let next = waits.wakers.first_key_value().map(|((at, _), _)| *at);
                waits.timer = next.map(|at| (at, timer.1));
                waits.timer
            };
            due.into_iter().for_each(Waker::wake);
            match next {
                Some(next) => timer = next,
                None => return,
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Waits> {
        self.waits.lock()
    }
}

impl Future for Reached {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(number) = self.number else {
            if self.at <= self.deadlines.env.now() {
                return Poll::Ready(());
            }
            self.number = Some(self.deadlines.add(self.at, cx.waker()));
            return Poll::Pending;
        };
        match self.deadlines.lock().wakers.get_mut(&(self.at, number)) {
            Some(waker) => {
                waker.clone_from(cx.waker());
                Poll::Pending
            }
            None => Poll::Ready(()),
        }
    }
}

impl Drop for Reached {
    fn drop(&mut self) {
        if let Some(number) = self.number {
            self.deadlines.lock().wakers.remove(&(self.at, number));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Runs a check on a simulated thread, where time advances only while all tasks wait.
    fn simulated<C: Future<Output = ()>>(check: impl FnOnce(Env, Arc<Deadlines>) -> C) {
        let env = Env::sim(1);
        let executor = env.data_threads(1).expect("a thread").swap_remove(0);
        let deadlines = Deadlines::new(env.clone(), executor);
        env.block_on(check(env.clone(), deadlines));
    }

    #[test]
    fn each_wait_ends_at_its_own_time() {
        simulated(|env, deadlines| async move {
            let start = env.now();
            let ended = Mutex::new(Vec::new());
            let wait = async |seconds: u32| {
                deadlines.reached(start + SECOND * seconds).await;
                let took = env.now() - start;
                assert!(took >= SECOND * seconds && took < SECOND * (seconds + 1), "{took:?}");
                ended.lock().push(seconds);
            };
            // Some deadlines are before the running timer, some after it.
            tokio::join!(wait(5), wait(3), wait(4), wait(1), wait(9), wait(0));
            assert_eq!(*ended.lock(), [0, 1, 3, 4, 5, 9]);
            deadlines.reached(start).await;
            deadlines.reached(env.now() + SECOND).await;
            assert_eq!(env.now().duration_since(start).as_secs(), 10);
        });
    }

    #[test]
    fn waits_that_end_early_leave_nothing_behind() {
        simulated(|env, deadlines| async move {
            for _ in 0..3 {
                let mut wait = deadlines.reached(env.now() + SECOND);
                assert!(
                    std::future::poll_fn(|cx| Poll::Ready(Pin::new(&mut wait).poll(cx)))
                        .await
                        .is_pending()
                );
                env.sleep(SECOND / 10).await;
            }
            assert!(deadlines.lock().wakers.is_empty());
            env.sleep(SECOND * 2).await;
            assert_eq!(deadlines.lock().timer, None);
        });
    }
}
