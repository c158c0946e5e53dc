//! The broker's limits on bytes per second to and from remote storage (KIP-956).

use std::time::Duration;

use env::{Env, Instant};
use parking_lot::Mutex;

use super::Tiering;
use crate::moves::throttle::{Throttle, Window};

pub(super) struct Quota {
    began: Instant,
    throttle: Mutex<Throttle>,
}

/// Bytes per second, the number of samples, and their length in seconds.
type Limit = (i64, i32, i32);

impl Quota {
    pub(super) fn new(env: &Env) -> Self {
        Self { began: env.now(), throttle: Mutex::default() }
    }

    /// Waits until the rate is within the limit, which may change meanwhile, and records `bytes`.
    async fn take(&self, env: &Env, bytes: u64, limit: impl Fn() -> Limit) {
        loop {
            let (rate, samples, seconds) = limit();
            let sample_ms = u64::from(seconds.unsigned_abs()) * 1_000;
            let window = Window { samples: samples.unsigned_abs(), sample_ms };
            let now_ms = env.now().saturating_duration_since(self.began).as_millis() as u64;
            let pause_ms = match rate {
                i64::MAX => return,
                rate => self.throttle.lock().pause_ms(rate.unsigned_abs(), now_ms, window),
            };
            if pause_ms == 0 {
                return self.throttle.lock().record(bytes, now_ms, window);
            }
            env.sleep(Duration::from_millis(pause_ms)).await;
        }
    }
}

impl Tiering {
    pub(super) async fn take_copy_quota(&self, bytes: u64) {
        let limit = || {
            let it = &self.config.load().remote_log;
            (
                it.copy_max_bytes_per_second,
                it.copy_quota_window_num,
                it.copy_quota_window_size_seconds,
            )
        };
        self.copy_quota.take(&self.env, bytes, limit).await;
    }

    pub(super) async fn take_fetch_quota(&self, bytes: u64) {
        let limit = || {
            let it = &self.config.load().remote_log;
            (
                it.fetch_max_bytes_per_second,
                it.fetch_quota_window_num,
                it.fetch_quota_window_size_seconds,
            )
        };
        self.fetch_quota.take(&self.env, bytes, limit).await;
    }
}
