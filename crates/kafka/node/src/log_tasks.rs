//! What looks after logs on threads of its own.

use std::sync::Arc;

use config::ServerConfig;
use env::Env;
use replication::{Cleaner, Replicas, Scrubber, ToLeaders};

use crate::settings;

/// Compaction, and the search for bit rot.
#[derive(Debug, Clone)]
pub(crate) struct LogTasks {
    env: Env,
    pub(crate) cleaner: Arc<Cleaner>,
    pub(crate) scrubber: Arc<Scrubber>,
}

impl LogTasks {
    /// `others` is the way to other replicas.
    pub(crate) fn start(
        env: &Env,
        replicas: &Arc<Replicas>,
        others: Arc<dyn ToLeaders>,
        config: &ServerConfig,
    ) -> Self {
        let cleaner = Cleaner::start(env, Arc::clone(replicas), settings::cleaner(env, config));
        let pace = settings::scrubber(config);
        let scrubber = Scrubber::start(env, Arc::clone(replicas), others, pace);
        Self { env: env.clone(), cleaner, scrubber }
    }

    /// Puts settings in force that were changed.
    pub(crate) fn reconfigure(&self, config: &ServerConfig) {
        self.cleaner.reconfigure(settings::cleaner(&self.env, config));
        self.scrubber.reconfigure(settings::scrubber(config));
    }

    pub(crate) fn stop(&self) {
        self.cleaner.stop();
        self.scrubber.stop();
    }
}
