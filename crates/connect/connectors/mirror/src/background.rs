//! Periodic work beside a task. The runtime drops a task's `poll` at any time, so work that takes
//! several requests runs here and hands over its results.

use std::time::Duration;

use connector::{Error, Setting, SettingError, Settings};
use env::{Env, Instant, Task};
use tokio::sync::mpsc;

/// The delay after a failure, unless the regular interval is shorter.
const RETRY_DELAY: Duration = Duration::from_secs(5);

pub(crate) type Results<T> = mpsc::Sender<Result<T, Error>>;

/// Runs until it is dropped.
pub(crate) struct Background<T> {
    task: Task<()>,
    results: mpsc::Receiver<Result<T, Error>>,
}

impl<T> Background<T> {
    pub(crate) fn start<F>(
        env: &Env,
        name: &'static str,
        work: impl FnOnce(Results<T>) -> F,
    ) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (sender, results) = mpsc::channel(1);
        Background { task: env.spawn(name, work(sender)), results }
    }

    /// Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<T, Error> {
        let ended = || Err(Error::Failed("the background work of the task has ended".to_owned()));
        self.results.recv().await.unwrap_or_else(ended)
    }
}

impl<T> Drop for Background<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// When an activity is due: at once, and then at its interval, if it has one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timer {
    interval: Option<Duration>,
    due: Option<Instant>,
}

impl Timer {
    /// Reads a pair of `.enabled` and `.interval.seconds`. `None` if the activity is off.
    pub(crate) fn interval(
        settings: &Settings,
        [enabled, seconds]: &[Setting; 2],
    ) -> Result<Option<Duration>, SettingError> {
        let seconds = u64::try_from(settings.integer(seconds)?).ok();
        let interval = seconds.map(|it| Duration::from_secs(it).max(Duration::from_millis(100)));
        Ok(if settings.boolean(enabled)? { interval } else { None })
    }

    /// For an activity that happens at least once.
    pub(crate) fn at_least_once(env: &Env, interval: Option<Duration>) -> Self {
        Timer { interval, due: Some(env.now()) }
    }

    pub(crate) fn every(env: &Env, interval: Option<Duration>) -> Self {
        Timer { interval, due: interval.map(|_| env.now()) }
    }

    pub(crate) fn is_due(&self, env: &Env) -> bool {
        self.due.is_some_and(|due| due <= env.now())
    }

    pub(crate) fn finished(&mut self, env: &Env, has_succeeded: bool) {
        let retry = self.interval.map_or(RETRY_DELAY, |interval| interval.min(RETRY_DELAY));
        let delay = if has_succeeded { self.interval } else { Some(retry) };
        self.due = delay.map(|delay| env.now() + delay);
    }

    /// Waits until one of the timers is due, which may be never.
    pub(crate) async fn wait(env: &Env, timers: &[Timer]) {
        match timers.iter().filter_map(|timer| timer.due).min() {
            Some(due) => env.sleep_until(due).await,
            None => std::future::pending().await,
        }
    }
}
