//! Retries metadata log writes while the disk is full.
//!
//! No metadata change can be committed here meanwhile, but the rest of the node keeps running, and
//! any other voters elect a new leader. Writes resume without data loss once space is available.

use std::time::Duration;

use env::Env;

/// The retry backoff.
const PAUSE: Duration = Duration::from_millis(250);
/// The error is logged again after this many attempts.
const SAY_AGAIN_AFTER: u32 = 240;

/// Counts the attempts of one write.
#[derive(Debug, Default)]
pub(crate) struct DiskFullRetry {
    tries: u32,
}

impl DiskFullRetry {
    /// Waits before the next attempt.
    pub(crate) async fn wait(&mut self, env: &Env, error: &log::Error) {
        if self.tries.is_multiple_of(SAY_AGAIN_AFTER) {
            tracing::error!("metadata log writes are waiting for disk space: {error}");
        }
        self.tries += 1;
        env.sleep(PAUSE).await;
    }
}
