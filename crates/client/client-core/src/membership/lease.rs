//! The time in which a member may act on its assignment outside Kafka, where no generation fences it.

use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use env::{Env, Instant};
use tokio::sync::watch;

use super::GroupConfig;

/// How late a heartbeat may be. The session timeout is no bound: the members in a broker's process
/// are evicted as soon as it is fenced, which takes about two seconds.
const GRACE: Duration = Duration::from_millis(1500);
/// How long work that has not begun waits for a renewal. Its caller may have to stop meanwhile.
const PATIENCE: Duration = Duration::from_secs(3);

/// Holds for a short time after each successful heartbeat, and ends with the generation.
#[derive(Debug, Clone)]
pub struct AssignmentLease {
    env: Env,
    /// When the last successful heartbeat was sent.
    confirmed: watch::Receiver<Instant>,
    term: Duration,
    session_timeout: Duration,
}

/// Why [`AssignmentLease::run`] has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lapse {
    /// The work was never polled.
    BeforeStart,
    /// The work was dropped unfinished.
    Midway,
}

impl AssignmentLease {
    pub(super) fn new(env: &Env, config: &GroupConfig) -> (watch::Sender<Instant>, Self) {
        let (sender, confirmed) = watch::channel(env.now());
        let session_timeout = config.session_timeout;
        let term = config.heartbeat_interval.saturating_add(GRACE).min(session_timeout);
        (sender, Self { env: env.clone(), confirmed, term, session_timeout })
    }

    /// Polls `work` only while the lease holds, and suspends it in between.
    ///
    /// # Errors
    /// The generation has ended, or no heartbeat has succeeded in time: within seconds for work
    /// that has not begun, and otherwise within the session timeout.
    pub async fn run<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Lapse> {
        let (mut work, mut lapse) = (pin!(work), Lapse::BeforeStart);
        while self.is_renewed(lapse).await {
            // The clock is read at each poll: a process that was frozen has fired no timer yet.
            let step = std::future::poll_fn(|context| {
                if !self.holds() {
                    return Poll::Ready(None);
                }
                lapse = Lapse::Midway;
                work.as_mut().poll(context).map(Some)
            });
            if let Some(result) = step.await {
                return Ok(result);
            }
        }
        Err(lapse)
    }

    fn holds(&self) -> bool {
        self.confirmed.has_changed().is_ok()
            && self.env.now() < *self.confirmed.borrow() + self.term
    }

    /// Waits until the lease holds. Returns false if it is time to give up with `lapse`.
    async fn is_renewed(&mut self, lapse: Lapse) -> bool {
        let began = self.env.now();
        loop {
            let confirmed = *self.confirmed.borrow_and_update();
            let expiry = match lapse {
                Lapse::BeforeStart => began + PATIENCE,
                Lapse::Midway => confirmed + self.session_timeout,
            };
            if self.holds() {
                return true;
            }
            tokio::select! {
                biased;
                changed = self.confirmed.changed() => if changed.is_err() { return false },
                () = self.env.sleep_until(expiry) => return false,
            }
        }
    }
}
