//! Brokers that run but should lead nothing: demoted by an operator, or degraded.
//!
//! Both states are stored as cluster-wide broker settings, which Apache Kafka and older releases keep
//! and ignore. DescribeConfigs does not list them, and replacing all settings does not remove them.

use system_topics::hidden::{DEGRADED_PREFIX, DEMOTED_PREFIX};
use wire::Str;
use wire::stored::metadata::{ConfigRecord, MetadataRecord};

use super::{ClusterImage, ResourceType};

/// Who has set a broker's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Demotion {
    ByOperator,
    Degraded,
}

impl Demotion {
    fn prefix(self) -> &'static str {
        match self {
            Self::ByOperator => DEMOTED_PREFIX,
            Self::Degraded => DEGRADED_PREFIX,
        }
    }

    /// The state that a record sets or removes, with its broker.
    pub(crate) fn of(record: &ConfigRecord) -> Option<(Self, i32)> {
        if record.resource_type != ResourceType::Broker.code() || !record.resource_name.is_empty() {
            return None;
        }
        let id = |kind: Self| Some((kind, record.name.strip_prefix(kind.prefix())?.parse().ok()?));
        id(Self::ByOperator).or_else(|| id(Self::Degraded))
    }

    /// Without a reason, the record removes the state.
    pub(crate) fn record(self, id: i32, reason: Option<Str>) -> MetadataRecord {
        MetadataRecord::Config(ConfigRecord {
            resource_type: ResourceType::Broker.code(),
            name: Str::from(format!("{}{id}", self.prefix())),
            value: reason,
            ..ConfigRecord::default()
        })
    }
}

impl ClusterImage {
    /// Whether the broker leads only what no other in-sync replica can.
    pub fn is_demoted(&self, id: i32) -> bool {
        self.demoted.contains_key(&id) || self.is_avoided(id)
    }

    /// Whether the broker is degraded, and at most half of the active brokers are. With more, the cause
    /// is probably a common one, and moving their load would only overwhelm the rest.
    pub fn is_avoided(&self, id: i32) -> bool {
        let degraded = self.degraded.keys().filter(|id| self.is_active(**id));
        let active = self.brokers.values().filter(|broker| broker.is_active());
        self.degraded.contains_key(&id) && 2 * degraded.count() <= active.count()
    }

    /// Each stored state, with its broker and reason.
    pub(crate) fn demotions(&self) -> impl Iterator<Item = (Demotion, i32, &Str)> {
        let demoted = self.demoted.iter().map(|(id, why)| (Demotion::ByOperator, *id, why));
        demoted.chain(self.degraded.iter().map(|(id, why)| (Demotion::Degraded, *id, why)))
    }

    pub(crate) fn replay_demotion(&mut self, kind: Demotion, id: i32, reason: Option<&Str>) {
        let states = match kind {
            Demotion::ByOperator => &mut self.demoted,
            Demotion::Degraded => &mut self.degraded,
        };
        match reason {
            Some(reason) => states.insert(id, reason.detach()),
            None => states.remove(&id),
        };
    }
}
