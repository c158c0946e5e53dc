//! The transaction coordinator of this broker.

pub(crate) mod marker_request;
pub(crate) mod markers;
pub(crate) mod membership;
pub(crate) mod membership_request;
mod outcomes;
pub(crate) mod producing;
pub(crate) mod rejections;
pub(crate) mod stalled_offsets;

use std::sync::{Arc, Weak};

use config::ServerConfig;
use coordination::{Coordinator, Origin, Settings};
use env::Env;
use metadata::{Image, Update, features};
use txn::{Effect, ProducerIdAllocated, TimeOut, TransactionVersion, VersionChanged};
use wire::Str;

use crate::state::Broker;

pub(crate) fn coordinator(
    env: &Env,
    config: &ServerConfig,
    broker: Weak<Broker>,
) -> Coordinator<txn::Shard> {
    let transaction = &config.transaction;
    let settings = Settings {
        load_buffer_bytes: usize::try_from(transaction.state_log_load_buffer_size).unwrap_or(0),
        ..Settings::default()
    };
    let of_transactions = txn::Settings {
        max_timeout_ms: transaction.max_timeout_ms,
        two_phase_commit: transaction.two_phase_commit_enable,
        abort_timed_out_interval_ms: transaction
            .abort_timed_out_transaction_cleanup_interval_ms
            .into(),
        expiration_ms: transaction.transactional_id_expiration_ms.into(),
        remove_expired_interval_ms: transaction
            .remove_expired_transaction_cleanup_interval_ms
            .into(),
    };
    let partitions = transaction.state_log_num_partitions;
    let perform = move |origin, effect| {
        // The broker may already have been dropped during shutdown.
        if let Some(broker) = broker.upgrade() {
            let performing = Arc::clone(&broker);
            let work = async move { performing.perform(origin, effect).await };
            drop(broker.env.spawn("end transactions", work));
        }
    };
    Coordinator::new(env.clone(), settings, of_transactions, partitions, perform)
}

impl Broker {
    /// Performs a shard's effect, and reports the result to the shard.
    async fn perform(self: &Arc<Self>, origin: Origin, effect: Effect) {
        match effect {
            Effect::WriteMarkers(markers) => {
                let written = self.write_markers(origin.leader_epoch, markers).await;
                // If the shard has moved, it resends the markers after loading.
                let _ = self.transactions.call_shard(origin.partition, written).await;
            }
            Effect::AllocateProducerId { transactional_id } => {
                match self.next_producer_id().await {
                    Ok(producer_id) => {
                        let allocated = ProducerIdAllocated { transactional_id, producer_id };
                        let _ = self.transactions.call_shard(origin.partition, allocated).await;
                    }
                    // The shard's next check for timed-out transactions retries.
                    Err(error) => tracing::warn!(
                        "cannot allocate a producer ID to end a transaction: {error}"
                    ),
                }
            }
        }
    }

    /// Aborts an open transaction that this broker coordinates, as its timeout would. Returns false
    /// if there is none, or if that is not possible at the moment.
    pub async fn time_out_transaction(self: &Arc<Self>, transactional_id: &Str) -> bool {
        let Ok(new_producer_id) = self.next_producer_id().await else { return false };
        let request = TimeOut { transactional_id: transactional_id.clone(), new_producer_id };
        self.transactions.call(transactional_id, request).await.unwrap_or(false)
    }

    /// Applies a metadata update after the replicas have: shards follow partition leadership.
    pub fn follow_transactions(&self, update: &Update) {
        let version = version(&update.after);
        let is_new = self.transactions.set_cluster(version) != version;
        self.follow_topic(&self.transactions, update);
        if is_new {
            self.transactions.tell_all(&VersionChanged(version));
        }
    }

    /// Starts the shards that this broker leads, and stops the rest. The replicas must exist first.
    pub(crate) fn place_transactions(&self, image: &Image) {
        self.transactions.set_cluster(version(image));
        self.place_shards(&self.transactions, image);
    }
}

/// The cluster's `transaction.version`. It is always a level that this program knows: a cluster
/// with a higher one does not let this broker register.
fn version(image: &Image) -> TransactionVersion {
    let level = image.features.level(features::TRANSACTION_VERSION);
    TransactionVersion::from_level(level).unwrap_or_default()
}
