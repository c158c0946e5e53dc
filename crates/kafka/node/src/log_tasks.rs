//! What looks after logs on threads of its own.

use std::sync::Arc;

use config::ServerConfig;
use controller::Liveness;
use env::{Env, Task};
use replication::{Cleaner, Replicas, Scrubber, ToLeaders};

use crate::settings;

/// Compaction, erasure, the search for bit rot, the refill of missing ranges, and the check of replaced logs.
#[derive(Debug, Clone)]
pub(crate) struct LogTasks {
    env: Env,
    pub(crate) cleaner: Arc<Cleaner>,
    pub(crate) scrubber: Arc<Scrubber>,
    erasure: Arc<Task<()>>,
    refill: Arc<Task<()>>,
    replaced: Arc<Task<()>>,
}

impl LogTasks {
    /// `others` is the way to other replicas.
    pub(crate) fn start(
        env: &Env,
        replicas: &Arc<Replicas>,
        others: Arc<dyn ToLeaders>,
        liveness: &Liveness,
        config: &ServerConfig,
    ) -> Self {
        replicas.expire_by(Box::new(PeerClocks(liveness.clone())));
        let cleaner = Cleaner::start(env, Arc::clone(replicas), settings::cleaner(env, config));
        let erasure = Arc::new(env.spawn("erasure", Arc::clone(&cleaner).erase()));
        let refill = Arc::clone(replicas).refill(Arc::clone(&others), Arc::clone(&cleaner));
        let refill = Arc::new(env.spawn("refill", refill));
        let replaced = Arc::clone(replicas).check_replaced(Arc::clone(&others));
        let replaced = Arc::new(env.spawn("replaced replicas", replaced));
        let pace = settings::scrubber(config);
        let scrubber = Scrubber::start(env, Arc::clone(replicas), others, pace);
        Self { env: env.clone(), cleaner, scrubber, erasure, refill, replaced }
    }

    /// Puts settings in force that were changed.
    pub(crate) fn reconfigure(&self, config: &ServerConfig) {
        self.cleaner.reconfigure(settings::cleaner(&self.env, config));
        self.scrubber.reconfigure(settings::scrubber(config));
    }

    pub(crate) fn stop(&self) {
        self.cleaner.stop();
        self.scrubber.stop();
        self.erasure.abort();
        self.refill.abort();
        self.replaced.abort();
    }
}

#[derive(Debug)]
struct PeerClocks(Liveness);

impl replication::ExpiryClock for PeerClocks {
    fn expiry_ms(&self) -> i64 {
        self.0.health().expiry_ms()
    }

    fn is_outvoted(&self) -> bool {
        self.0.health().is_clock_wrong()
    }
}
