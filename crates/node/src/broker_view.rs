//! What a service in the node's process can know of its broker without a request.

use std::sync::{Arc, Weak};

use broker::{Broker, ServiceMetrics};
use config::ServerConfig;
use tokio::sync::watch;
use wire::Uuid;

/// It does not keep the broker alive. Once that has stopped, nothing is known.
#[derive(Clone)]
pub struct BrokerView {
    broker: Weak<Broker>,
    /// Signals every change of the cluster's metadata.
    pub changes: watch::Receiver<()>,
}

impl BrokerView {
    pub(crate) fn of(broker: &Arc<Broker>) -> Self {
        BrokerView { broker: Arc::downgrade(broker), changes: broker.changes.subscribe() }
    }

    pub fn topic_id(&self, name: &str) -> Option<Uuid> {
        Some(self.broker.upgrade()?.image().topics.by_name(name)?.id)
    }

    /// The settings in force, with the dynamic ones.
    pub fn config(&self) -> Option<Arc<ServerConfig>> {
        Some(self.broker.upgrade()?.config())
    }

    /// Adds metrics to the node's from now on. Only the first call has an effect.
    pub fn add_metrics(&self, write: ServiceMetrics) {
        if let Some(broker) = self.broker.upgrade() {
            _ = broker.service_metrics.set(write);
        }
    }
}
