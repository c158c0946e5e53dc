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
        // Apache Kafka's default of three replicas is more than a single broker can give.
        let replicas = usize::try_from(config.transaction.state_log_replication_factor);
        let can_create_log = config.node.auto_replication_factor_enable
            || image.cluster.unfenced().count() >= replicas.unwrap_or(1);
        if can_create_log || image.topics.id(TRANSACTION_STATE).is_some() {
            BrokerSupport::Full
        } else {
            BrokerSupport::NoTransactionLog
        }
    })
}
