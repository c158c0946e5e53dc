//! Replication throttles (KIP-73).
//!
//! Topic settings list the throttled replicas, and broker settings give the rates. Reassignments
//! set both, so that clients keep their share of the network.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::moves::throttle::{Throttle, Window};

/// The replication throttle rates and their measurement window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ThrottleSettings {
    /// `leader.replication.throttled.rate`, in bytes per second.
    pub leader_rate: u64,
    /// `follower.replication.throttled.rate`, in bytes per second.
    pub follower_rate: u64,
    /// `replication.quota.window.num`.
    pub samples: u32,
    /// `replication.quota.window.size.seconds`, in ms.
    pub sample_ms: u64,
}

/// Returns the current throttle settings.
pub type ThrottleSettingsOf = dyn Fn() -> ThrottleSettings + Send + Sync;

/// The throttles of a broker.
#[derive(Debug)]
pub(crate) struct Throttles {
    node_id: i32,
    /// Limits the bytes that throttled leaders on this broker send.
    pub(crate) leader: RateThrottle,
    /// Limits the bytes that throttled followers on this broker fetch.
    pub(crate) follower: RateThrottle,
}

impl Throttles {
    pub(crate) fn new(node_id: i32, settings: Arc<ThrottleSettingsOf>) -> Self {
        let throttle = |rate| RateThrottle {
            began: OnceLock::new(),
            throttle: Mutex::default(),
            settings: Arc::clone(&settings),
            rate,
        };
        Self {
            node_id,
            leader: throttle(|settings| settings.leader_rate),
            follower: throttle(|settings| settings.follower_rate),
        }
    }

    #[cfg(test)]
    pub(crate) fn none() -> Self {
        let (leader_rate, follower_rate) = (u64::MAX, u64::MAX);
        let settings =
            ThrottleSettings { leader_rate, follower_rate, samples: 11, sample_ms: 1_000 };
        Self::new(1, Arc::new(move || settings))
    }

    pub(crate) fn node_id(&self) -> i32 {
        self.node_id
    }
}

/// A rate limit shared by all throttled leaders, or by all throttled followers.
pub(crate) struct RateThrottle {
    began: OnceLock<Instant>,
    throttle: Mutex<Throttle>,
    settings: Arc<ThrottleSettingsOf>,
    rate: fn(&ThrottleSettings) -> u64,
}

impl RateThrottle {
    pub(crate) fn record(&self, bytes: u64, now: Instant) {
        let (now_ms, window) = (self.ms(now), window(&(self.settings)()));
        self.lock().record(bytes, now_ms, window);
    }

    /// How long to wait before replicating more; zero if the rate is within the limit.
    pub(crate) fn pause(&self, now: Instant) -> Duration {
        let settings = (self.settings)();
        let now_ms = self.ms(now);
        let pause_ms = self.lock().pause_ms((self.rate)(&settings), now_ms, window(&settings));
        Duration::from_millis(pause_ms)
    }

    fn ms(&self, now: Instant) -> u64 {
        let elapsed = now.saturating_duration_since(*self.began.get_or_init(|| now));
        u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
    }

    fn lock(&self) -> MutexGuard<'_, Throttle> {
        self.throttle.lock()
    }
}

fn window(settings: &ThrottleSettings) -> Window {
    Window { samples: settings.samples, sample_ms: settings.sample_ms }
}

impl fmt::Debug for RateThrottle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RateThrottle").field("throttle", &self.throttle).finish_non_exhaustive()
    }
}
