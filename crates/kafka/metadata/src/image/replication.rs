//! The replication factor and the minimum ISR of topics for which nobody has chosen them.

use wire::Uuid;

use super::{ClusterImage, Image, Partition, ResourceType};
use crate::features::{MIN_ISR_OF_ONE, REPLICATION_DEFAULTS};

/// The default replication factor of a cluster with enough brokers.
pub const DEFAULT_REPLICAS: usize = 3;
/// The default minimum ISR of a partition with at least [`DEFAULT_REPLICAS`].
const DEFAULT_MIN_ISR: usize = 2;

impl ClusterImage {
    /// Returns the replication factor that applies if none is set. Fenced brokers count, since the topic
    /// outlives their restart; those that are being drained do not.
    pub fn default_replication_factor(&self) -> i16 {
        let staying = self.brokers.values().filter(|broker| broker.has_uncordoned_directory());
        staying.count().clamp(1, DEFAULT_REPLICAS) as i16
    }

    /// Whether topics may grow with the cluster: no broker runs Apache Kafka or an earlier release.
    pub fn grows_topics(&self) -> bool {
        !self.brokers.is_empty()
            && self.brokers.values().all(|it| it.features.contains_key(REPLICATION_DEFAULTS))
    }

    /// The controller chooses eligible leader replicas by the minimum ISR that it expects of the leader,
    /// so all brokers must apply the default. A controller that expects less does no harm. It also stays
    /// registered when it leaves the quorum, so one that knows the default has to do.
    pub(super) fn refresh_defaults(&mut self) {
        let controllers = || self.controllers.values().map(|it| &it.features);
        let mut nodes = self.brokers.values().map(|it| &it.features).chain(controllers());
        let has_controller = self.controllers.is_empty()
            || controllers().any(|it| it.contains_key(REPLICATION_DEFAULTS));
        let is_declined = nodes.any(|it| it.contains_key(MIN_ISR_OF_ONE));
        self.agrees_on_default_min_isr = self.grows_topics() && has_controller && !is_declined;
    }
}

impl Image {
    /// Whether the topic was created without a replication factor, and gets replicas with new brokers.
    pub fn is_growing(&self, topic_id: Uuid) -> bool {
        self.marks.growing_topics.contains_key(&topic_id)
    }

    /// Whether the brokers' `min.insync.replicas` of 1 is nobody's choice, so that the default applies.
    pub fn has_default_min_isr(&self) -> bool {
        self.cluster.agrees_on_default_min_isr && !self.marks.has_min_isr_of_one
    }

    /// Returns a partition's `min.insync.replicas`, not capped at its replicas. `configured` is the value
    /// in the settings of its topic or of the brokers.
    pub fn min_isr(&self, topic: &str, partition: &Partition, configured: usize) -> usize {
        // During a reassignment, the smaller of the factors before and after it counts.
        let changing = partition.adding_replicas.len().max(partition.removing_replicas.len());
        let replicas = partition.replicas.len().saturating_sub(changing);
        let is_default = configured < DEFAULT_MIN_ISR
            && replicas >= DEFAULT_REPLICAS
            && self.has_default_min_isr()
            && self.configs.value(ResourceType::Topic, topic, "min.insync.replicas").is_none();
        if is_default { DEFAULT_MIN_ISR } else { configured }
    }
}
