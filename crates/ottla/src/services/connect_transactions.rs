//! Tells a node's Kafka Connect workers whether the brokers allow exactly-once.

use connect::{BrokerSupport, TransactionSupport};
use metadata::features::JOB_TRANSACTIONS;
use node::BrokerView;
use system_topics::TRANSACTION_STATE;

pub(crate) fn transaction_support(view: &BrokerView) -> TransactionSupport {
    let view = view.clone();
    TransactionSupport::new(move || {
        let Some((image, config)) = view.image().zip(view.config()) else {
            return BrokerSupport::NotUpgraded;
        };
        // A broker that is down counts too: it may come back as it was.
        let mut brokers = image.cluster.brokers.values();
        if !brokers.all(|it| it.features.contains_key(JOB_TRANSACTIONS)) {
            return BrokerSupport::NotUpgraded;
        }
        let replicas = config.given_replicas("transaction.state.log.replication.factor");
        let brokers = image.cluster.unfenced().count();
        let can_create_log = replicas.is_none_or(|it| brokers >= usize::from(it.unsigned_abs()));
        if can_create_log || image.topics.id(TRANSACTION_STATE).is_some() {
            BrokerSupport::Full
        } else {
            BrokerSupport::NoTransactionLog
        }
    })
}
