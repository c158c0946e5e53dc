//! How often and how fast a request is tried again.

use std::time::Duration;

use connector::{Error, Setting, SettingError, Settings};
use env::{Env, Instant};

/// What the settings say of retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RetryPlan {
    /// Without a limit, a task tries until the other side is back.
    pub(crate) most: Option<u32>,
    pub(crate) backoff: Duration,
}

impl RetryPlan {
    /// Reads the settings for the number of retries and the milliseconds between them.
    pub(crate) fn read(
        settings: &Settings,
        most: &Setting,
        backoff: &Setting,
    ) -> Result<Self, SettingError> {
        let most = match settings.text(most)? {
            Some(_) => Some(u32::try_from(settings.integer(most)?).unwrap_or(u32::MAX)),
            None => None,
        };
        let backoff = Duration::from_millis(settings.integer(backoff)?.unsigned_abs());
        Ok(RetryPlan { most, backoff })
    }
}

#[derive(Debug)]
pub(crate) struct Retries {
    env: Env,
    plan: RetryPlan,
    failed: u32,
    not_before: Option<Instant>,
}

impl Retries {
    pub(crate) fn new(env: &Env, plan: RetryPlan) -> Self {
        Retries { env: env.clone(), plan, failed: 0, not_before: None }
    }

    pub(crate) fn now(&self) -> Instant {
        self.env.now()
    }

    /// Waits until the next try is due.
    pub(crate) async fn wait(&self) {
        if let Some(at) = self.not_before {
            self.env.sleep_until(at).await;
        }
    }

    /// Hears that the other side is there.
    pub(crate) fn worked(&mut self) {
        (self.failed, self.not_before) = (0, None);
    }

    /// Returns what the task tells the runtime after another failure.
    pub(crate) fn failed(&mut self, reason: String) -> Error {
        self.failed += 1;
        self.not_before = Some(self.env.now() + self.plan.backoff);
        match self.plan.most {
            Some(most) if self.failed > most => Error::Failed(format!(
                "{reason}; given up after {most} retries, as the settings say"
            )),
            _ => Error::Retry(reason),
        }
    }
}
