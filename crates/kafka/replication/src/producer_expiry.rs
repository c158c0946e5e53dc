//! Expires the state of inactive producers (kafka-semantics 36).

use std::sync::Arc;
use std::time::Duration;

use crate::partition::Partition;
use crate::replicas::Replicas;

impl Replicas {
    /// Expires producers every `producer.id.expiration.check.interval.ms` until the task is
    /// dropped.
    pub async fn expire_producers(self: Arc<Self>, every: Duration) {
        loop {
            self.env().sleep(every).await;
            let replicas = Arc::clone(&self);
            let pass = move || {
                let now_ms = replicas.env().clock().wall_ms();
                replicas.online().iter().for_each(|partition| expire(partition, now_ms));
            };
            self.env().blocking(pass).await;
        }
    }
}

fn expire(partition: &Partition, now_ms: i64) {
    let mut state = partition.lock();
    let expiration_ms = state.log.settings().producer_id_expiration_ms;
    state.log.producers_mut().remove_expired(now_ms, expiration_ms);
    state.verifications.remove_expired(now_ms, expiration_ms);
}
