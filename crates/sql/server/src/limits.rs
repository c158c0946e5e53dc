//! The limits on the rate, concurrency and bandwidth of one server's queries and commands.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use env::{Env, Instant};
use metrics::Counter;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::config::{self, Config, Setting};
use crate::error::{ApiError, Code, Result};

/// Bandwidth is summed over this time, in steps of [`STEP`].
const WINDOW: Duration = Duration::from_hours(1);
const STEP: Duration = Duration::from_mins(1);

const LARGE_MESSAGES_BYTES: usize = 64 << 20;

pub(crate) struct Limits {
    env: Env,
    pull_permits: Arc<Semaphore>,
    tunnel_permits: Arc<Semaphore>,
    pull_rate: Option<TokenBucket>,
    pull_bandwidth: Option<Arc<Bandwidth>>,
    push_bandwidth: Option<Arc<Bandwidth>>,
    command_rate: Option<TokenBucket>,
    /// Has a permit for each byte of the large messages that PostgreSQL's clients are sending.
    pub(crate) large_messages: Arc<Semaphore>,
    pub(crate) throttled: Counter,
}

/// A query's share of the limits, until it is dropped.
#[derive(Default)]
pub(crate) struct Admission {
    _permit: Option<OwnedSemaphorePermit>,
    bandwidth: Option<Arc<Bandwidth>>,
}

impl Admission {
    /// Counts bytes of the response. A query that has started is never cut off.
    pub(crate) fn count_sent(&self, bytes: usize) {
        if let Some(bandwidth) = &self.bandwidth {
            bandwidth.add(bytes as u64);
        }
    }
}

impl Limits {
    pub(crate) fn new(env: &Env, config: &Config) -> Self {
        let bucket =
            |rate: f64| TokenBucket { rate, tokens: Mutex::new((rate.max(1.0), env.now())) };
        let bandwidth = |mib: u64| {
            let bytes_max = mib.saturating_mul(1 << 20);
            Arc::new(Bandwidth { env: env.clone(), bytes_max, steps: Mutex::default() })
        };
        Self {
            env: env.clone(),
            pull_permits: Arc::new(Semaphore::new(config.pull_queries_max as usize)),
            tunnel_permits: Arc::new(Semaphore::new(config.postgres_connections_max as usize)),
            pull_rate: config.pull_rate_max.map(bucket),
            pull_bandwidth: config.pull_mib_max.map(bandwidth),
            push_bandwidth: config.push_mib_max.map(bandwidth),
            command_rate: config.command_rate_max.map(bucket),
            large_messages: Arc::new(Semaphore::new(LARGE_MESSAGES_BYTES)),
            throttled: Counter::new(),
        }
    }

    fn exceeded(&self, what: &str, setting: &Setting) -> ApiError {
        self.throttled.add(1);
        ApiError::new(Code::TooManyRequests, format!("Host is at {what} ({})", setting.name))
    }

    pub(crate) fn admit_pull(&self) -> Result<Admission> {
        let permit = Arc::clone(&self.pull_permits).try_acquire_owned();
        let permit = permit.map_err(|_| {
            self.exceeded("concurrency limit for pull queries", config::PULL_QUERIES_MAX)
        })?;
        if self.pull_bandwidth.as_ref().is_some_and(|it| it.is_used_up()) {
            return Err(
                self.exceeded("bandwidth rate limit for pull queries", config::PULL_BANDWIDTH_MAX)
            );
        }
        if self.pull_rate.as_ref().is_some_and(|it| !it.take(self.env.now())) {
            return Err(self.exceeded("rate limit for pull queries", config::PULL_RATE_MAX));
        }
        Ok(Admission { _permit: Some(permit), bandwidth: self.pull_bandwidth.clone() })
    }

    pub(crate) fn admit_tunnel(&self) -> Result<OwnedSemaphorePermit> {
        let permit = Arc::clone(&self.tunnel_permits).try_acquire_owned();
        permit.map_err(|_| self.exceeded("its limit of sessions", config::POSTGRES_CONNECTIONS_MAX))
    }

    pub(crate) fn admit_scalable_push(&self) -> Result<Admission> {
        if self.push_bandwidth.as_ref().is_some_and(|it| it.is_used_up()) {
            return Err(
                self.exceeded("bandwidth rate limit for push queries", config::PUSH_BANDWIDTH_MAX)
            );
        }
        Ok(Admission { _permit: None, bandwidth: self.push_bandwidth.clone() })
    }

    /// Waits for a command's turn, so that a script is slowed down and does not fail halfway.
    pub(crate) async fn admit_command(&self, timeout: Duration) -> Result<()> {
        let Some(bucket) = &self.command_rate else { return Ok(()) };
        let deadline = self.env.now() + timeout;
        while !bucket.take(self.env.now()) {
            if self.env.now() >= deadline {
                return Err(self.exceeded("rate limit for commands", config::COMMAND_RATE_MAX));
            }
            self.env.sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }
}

/// Holds the tokens of one second, and at least one.
struct TokenBucket {
    /// Tokens a second.
    rate: f64,
    /// With the time at which they were counted.
    tokens: Mutex<(f64, Instant)>,
}

impl TokenBucket {
    fn take(&self, now: Instant) -> bool {
        let (tokens, counted) = &mut *self.tokens.lock();
        let added = now.saturating_duration_since(*counted).as_secs_f64() * self.rate;
        (*tokens, *counted) = ((*tokens + added).min(self.rate.max(1.0)), now.max(*counted));
        let has_token = *tokens >= 1.0;
        *tokens -= f64::from(u8::from(has_token));
        has_token
    }
}

struct Bandwidth {
    env: Env,
    bytes_max: u64,
    /// The start and the bytes of each step, the oldest first.
    steps: Mutex<VecDeque<(Instant, u64)>>,
}

impl Bandwidth {
    fn add(&self, bytes: u64) {
        let (now, mut steps) = (self.env.now(), self.steps.lock());
        match steps.back_mut() {
            Some((start, sum)) if now < *start + STEP => *sum += bytes,
            _ => {
                steps.retain(|(start, _)| now < *start + WINDOW);
                steps.push_back((now, bytes));
            }
        }
    }

    fn is_used_up(&self) -> bool {
        let (now, steps) = (self.env.now(), self.steps.lock());
        let recent = steps.iter().filter(|(start, _)| now < *start + WINDOW);
        recent.map(|(_, bytes)| bytes).sum::<u64>() >= self.bytes_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_count_for_an_hour_and_a_permit_until_its_query_ends() {
        let env = Env::sim(1);
        let settings =
            [(config::PULL_BANDWIDTH_MAX.name, "1"), (config::PULL_QUERIES_MAX.name, "1")];
        env.block_on(async {
            let limits = Limits::new(&env, &Config::new(settings).unwrap().0);
            for _ in 0..2 {
                let admission = limits.admit_pull().unwrap();
                assert!(limits.admit_pull().is_err());
                admission.count_sent(600_000);
                env.sleep(Duration::from_mins(29)).await;
            }
            assert!(limits.admit_pull().is_err());
            env.sleep(Duration::from_mins(3)).await;
            assert!(limits.admit_pull().is_ok());
        });
    }
}
