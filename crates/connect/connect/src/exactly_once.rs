//! Decides whether the sources of a node's worker are exactly-once without a setting.
//!
//! They are while all of these hold. Each can change, so running tasks ask again.
//!
//! - The brokers can store transactions, and all of them know the reserved transactional IDs.
//! - Only nodes are in the worker's group. Apache Kafka's workers would read aborted offsets.
//! - The worker and the connector write to the node's cluster with the node's login, or as an owner.
//!   Another login would need an ACL, and another cluster lacks the offsets topic.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use client_core::{Admin, Cluster, ConfigChange, Error, TOPIC_RESOURCE};
use wire::{ErrorCode, Str};

use crate::settings::WorkerSettings;

pub(crate) const SETTING: &str = "exactly.once.source.support";
const SEGMENT_BYTES: &str = "segment.bytes";
/// The source of a value that is set on the topic itself.
const TOPIC_CONFIG: i8 = 1;

/// How far the brokers of a cluster support the transactions of jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerSupport {
    /// One of them is Apache Kafka, or has not been upgraded yet.
    NotUpgraded,
    /// They are too few to create the transaction log.
    NoTransactionLog,
    Full,
}

/// What a node knows about transactions in its cluster.
#[derive(Clone)]
pub struct TransactionSupport {
    of_brokers: Arc<dyn Fn() -> BrokerSupport + Send + Sync>,
    /// As of the worker's last assignment. No task runs before the first.
    has_only_nodes: Arc<AtomicBool>,
}

impl TransactionSupport {
    /// The segment size of an offsets topic. Each transaction appends offsets, a worker reads the
    /// whole topic when it starts, and the active segment is never compacted.
    pub const OFFSET_SEGMENT_BYTES: &str = "16777216";

    /// `of_brokers` returns the present state.
    pub fn new(of_brokers: impl Fn() -> BrokerSupport + Send + Sync + 'static) -> Self {
        Self { of_brokers: Arc::new(of_brokers), has_only_nodes: Arc::new(AtomicBool::new(true)) }
    }

    pub(crate) fn set_has_only_nodes(&self, has_only_nodes: bool) {
        self.has_only_nodes.store(has_only_nodes, Ordering::Relaxed);
    }
}

impl fmt::Debug for TransactionSupport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TransactionSupport").finish_non_exhaustive()
    }
}

impl WorkerSettings {
    /// Whether no setting decides the guarantee, so that the state of the cluster does.
    pub(crate) fn chooses_guarantee(&self) -> bool {
        self.transaction_support.is_some()
            && self.all.given(SETTING).is_none()
            && !has_own_client(self.all.values().keys())
    }

    /// Whether no node of an earlier release reads what this worker stores.
    pub(crate) fn are_nodes_upgraded(&self) -> bool {
        let support = self.transaction_support.as_ref();
        support.is_none_or(|it| (it.of_brokers)() != BrokerSupport::NotUpgraded)
    }

    pub(crate) fn defaults_to_exactly_once(&self) -> bool {
        let is_supported = |support: &TransactionSupport| {
            support.has_only_nodes.load(Ordering::Relaxed)
                && (support.of_brokers)() == BrokerSupport::Full
        };
        self.chooses_guarantee() && self.transaction_support.as_ref().is_some_and(is_supported)
    }
}

/// Whether a client setting chooses the brokers or the login.
fn is_of_connection(name: &str) -> bool {
    let prefixes = ["bootstrap.servers", "security.protocol", "sasl.", "ssl.keystore."];
    prefixes.iter().any(|prefix| name.starts_with(prefix))
}

/// Whether a worker with settings of these names has producers that are not the node's.
pub(crate) fn has_own_client<'a>(mut names: impl Iterator<Item = &'a String>) -> bool {
    names.any(|name| is_of_connection(name.strip_prefix("producer.").unwrap_or(name)))
}

/// Whether a connector with settings of these names has a producer that is not its worker's.
pub(crate) fn overrides_producer<'a>(mut names: impl Iterator<Item = &'a String>) -> bool {
    names.any(|name| name.strip_prefix("producer.override.").is_some_and(is_of_connection))
}

/// Whether the client may use a transactional ID. A node that is no super user may lack the ACL.
pub(crate) async fn is_authorized(cluster: &Cluster, id: &str) -> Result<bool, Error> {
    match cluster.transaction_coordinator(id).await {
        Ok(_) => Ok(true),
        Err(Error::Refused { code: ErrorCode::TransactionalIdAuthorizationFailed, .. }) => {
            tracing::warn!("sources are at-least-once: the node may not use transactional ID {id}");
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// Gives an offsets topic small segments, unless it has a size of its own. A failure only makes
/// workers start more slowly.
pub(crate) async fn limit_segments(cluster: &Cluster, topic: &str) {
    let admin = Admin::new(cluster);
    let topic = Str::copy_from(topic);
    let name = Str::from_static(SEGMENT_BYTES);
    let limited = async {
        let topics = std::slice::from_ref(&topic);
        let described = admin.describe_configs(TOPIC_RESOURCE, topics).await?.pop();
        let entries = described.map(|(_, entries)| entries).transpose()?.unwrap_or_default();
        if entries.iter().any(|it| it.name == name && it.config_source == TOPIC_CONFIG) {
            return Ok(());
        }
        let size = Str::from_static(TransactionSupport::OFFSET_SEGMENT_BYTES);
        admin.alter_configs(TOPIC_RESOURCE, &topic, vec![(name, ConfigChange::Set(size))]).await
    };
    match limited.await {
        // The worker creates it with that size.
        Ok(()) | Err(Error::Refused { code: ErrorCode::UnknownTopicOrPartition, .. }) => {}
        Err(error) => tracing::warn!("cannot set {SEGMENT_BYTES} of topic {topic}: {error}"),
    }
}

/// Turns exactly-once on in the properties of a node's Java worker, whose user has the ACLs.
pub(crate) async fn enable_in_java(
    node: &Cluster,
    values: &mut BTreeMap<String, String>,
) -> Result<(), Error> {
    // Without logins, the worker is the same principal as the node.
    if is_authorized(node, system_topics::JAVA_GROUP).await? {
        limit_segments(node, system_topics::JAVA_OFFSETS).await;
        values.insert(SETTING.to_owned(), "enabled".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn worker(name: &str, value: &str) -> WorkerSettings {
        let values = [("group.id", "g"), (name, value)];
        let values = values.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut settings = WorkerSettings::new(values.into()).expect("good settings");
        settings.transaction_support = Some(TransactionSupport::new(|| BrokerSupport::Full));
        settings
    }

    #[test]
    fn a_setting_another_login_or_a_foreign_worker_ends_the_default() {
        for name in ["bootstrap.servers", "producer.sasl.jaas.config"] {
            assert!(!worker(name, "other:9092").defaults_to_exactly_once(), "{name}");
        }
        assert!(!worker(SETTING, "disabled").defaults_to_exactly_once());
        let mut settings = worker("producer.linger.ms", "5");
        assert!(settings.defaults_to_exactly_once());
        settings.transaction_support.as_ref().expect("it is set").set_has_only_nodes(false);
        assert!(!settings.defaults_to_exactly_once());
        settings.transaction_support = Some(TransactionSupport::new(|| BrokerSupport::NotUpgraded));
        assert!(!settings.defaults_to_exactly_once());
    }
}
