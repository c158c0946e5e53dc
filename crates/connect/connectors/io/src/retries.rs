//! The retry limit and fixed delay that a connector's settings configure. The runtime's
//! exponential back-off applies as well, so the longer of the two delays holds.

use std::time::Duration;

use connector::{Error, Setting, SettingError, Settings};
use env::{Env, Instant};

/// The configured retry limit and delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    /// `None` retries until the external system is available again.
    pub max_retries: Option<u32>,
    pub backoff: Duration,
}

impl RetryPolicy {
    /// Reads the settings for the number of retries and the milliseconds between them.
    pub fn read(
        settings: &Settings,
        max_retries: &Setting,
        backoff: &Setting,
    ) -> Result<Self, SettingError> {
        let max_retries = match settings.text(max_retries)? {
            Some(_) => Some(u32::try_from(settings.integer(max_retries)?).unwrap_or(u32::MAX)),
            None => None,
        };
        let backoff = Duration::from_millis(settings.integer(backoff)?.unsigned_abs());
        Ok(RetryPolicy { max_retries, backoff })
    }
}

/// Counts consecutive failures against a [`RetryPolicy`].
#[derive(Debug)]
pub struct Retries {
    env: Env,
    policy: RetryPolicy,
    failed: u32,
    not_before: Option<Instant>,
}

impl Retries {
    pub fn new(env: &Env, policy: RetryPolicy) -> Self {
        Retries { env: env.clone(), policy, failed: 0, not_before: None }
    }

    pub fn now(&self) -> Instant {
        self.env.now()
    }

    /// Waits until the next try is due.
    pub async fn wait(&self) {
        if let Some(at) = self.not_before {
            self.env.sleep_until(at).await;
        }
    }

    /// Resets the count after a successful request.
    pub fn reset(&mut self) {
        (self.failed, self.not_before) = (0, None);
    }

    /// Counts a failure, and returns the error for the runtime.
    pub fn failed(&mut self, reason: String) -> Error {
        self.failed += 1;
        self.not_before = Some(self.env.now() + self.policy.backoff);
        match self.policy.max_retries {
            Some(max_retries) if self.failed > max_retries => Error::Failed(format!(
                "{reason}; giving up after the configured {max_retries} retries"
            )),
            _ => Error::Retry(reason),
        }
    }
}
