//! Before a controlled shutdown, lets Kafka's share consumers finish the records that they hold.
//!
//! They acknowledge a record only at the broker that delivered it, and only while that leads the
//! partition. So their locks cannot move, and must end before the leadership does.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::state::Broker;

/// It leaves time for the rest of a shutdown within Docker's 10 seconds.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
const DRAIN_POLL: Duration = Duration::from_millis(50);

impl Broker {
    /// Gives those consumers no more records, and waits until their acknowledgements are stored.
    pub async fn drain_share_consumers(&self) {
        self.shares.handovers.is_draining.store(true, Ordering::SeqCst);
        let deadline = self.env.now() + DRAIN_TIMEOUT;
        while !self.is_drained() {
            if self.env.now() >= deadline {
                tracing::info!("share consumers still hold records, which will be redelivered");
                return;
            }
            self.env.sleep(DRAIN_POLL).await;
        }
    }

    pub(in crate::share) fn is_draining_shares(&self) -> bool {
        self.shares.handovers.is_draining.load(Ordering::SeqCst)
    }

    fn is_drained(&self) -> bool {
        let all = Vec::from_iter(self.shares.lock().values().cloned());
        all.iter().all(|shared| shared.is_drained())
    }
}
