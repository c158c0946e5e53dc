//! What a service in the node's process can know of its broker without a request.

use std::net::IpAddr;
use std::sync::{Arc, Weak};

use broker::{Broker, PushReport, ServiceMetrics};
use config::ServerConfig;
use metadata::Image;
use security::{Principal, Resource};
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

    pub fn image(&self) -> Option<Arc<Image>> {
        Some(self.broker.upgrade()?.image())
    }

    /// Whether the current ACLs let a principal read a resource from a host.
    pub fn allows_read(&self, principal: Principal, host: IpAddr, resource: Resource<'_>) -> bool {
        self.broker.upgrade().is_some_and(|broker| broker.allows_read(principal, host, resource))
    }

    /// Ends the share sessions of members with these IDs, so that others get their records. Returns
    /// how many.
    pub fn close_share_sessions(&self, has_failed: &dyn Fn(&str) -> bool) -> usize {
        self.broker.upgrade().map_or(0, |broker| broker.close_share_sessions(has_failed))
    }

    /// Adds metrics to the node's from now on.
    pub fn add_metrics(&self, write: ServiceMetrics) {
        if let Some(broker) = self.broker.upgrade() {
            broker.service_metrics.lock().push(write);
        }
    }

    /// Answers requests for the status of push subscriptions. Only the first call has an effect.
    pub fn report_push(&self, report: PushReport) {
        if let Some(broker) = self.broker.upgrade() {
            _ = broker.push_report.set(report);
        }
    }
}
