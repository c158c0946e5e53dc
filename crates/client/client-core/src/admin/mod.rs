//! Administration: reads and changes the state of a cluster.

mod acls;
mod append;
mod configs;
mod credentials;
mod delegation_tokens;
mod deletion_forecast;
mod erasure;
mod features;
mod groups;
mod health;
mod input;
mod log_dirs;
mod nodes;
mod offsets;
mod origins;
mod parked;
mod partitions;
mod principals;
mod queues;
mod quorum;
mod quotas;
mod reports;
mod revocation;
mod scram;
mod share_groups;
mod share_state;
mod streams_groups;
mod tenants;
mod tombstones;
mod topics;
mod transactions;
mod trash;
mod trashed_records;
mod users;

use std::collections::BTreeMap;

use wire::Str;

pub use acls::{AclRule, ResourcePattern};
pub use configs::{ConfigChange, ConfigEntry, ConfigResource};
pub use delegation_tokens::{DelegationToken, Principal};
pub use deletion_forecast::DeletionForecast;
pub use erasure::LateBrokers;
pub use features::FeatureChange;
pub use groups::GroupOffset;
pub use health::ClusterHealth;
pub use input::check_entered_acl;
pub use log_dirs::{LogDirs, trash_bytes};
pub use offsets::OffsetResult;
pub use queues::QueueStats;
pub use quorum::Quorum;
pub use quotas::{QuotaEntity, QuotaEntry, QuotaMatch, QuotaOp};
pub use revocation::{DisabledUser, UserConnection, UserConnections};
pub use scram::ScramChange;
pub use share_groups::ShareOffset;
pub use share_state::Deliveries;
pub use tenants::TenantDescription;
pub use tombstones::Tombstones;
pub use topics::{NewTopic, Reassignments, TopicDescription};
pub use transactions::{AbortedProducer, TransactionFilter};
pub use trash::{DeletedTopic, Trash};
pub use trashed_records::{RecordRestore, RemovedRecords, Undone};

use crate::cluster::Cluster;

/// The default time limit for a change on the brokers (`request.timeout.ms`).
const CHANGE_TIMEOUT_MS: i32 = 30_000;
/// The resource type of topics in requests about configurations.
pub const TOPIC_RESOURCE: i8 = 2;

/// A value for each partition, by topic and index.
pub type Partitions<T> = BTreeMap<(Str, i32), T>;

/// The administration client of a cluster.
#[derive(Debug, Clone)]
pub struct Admin {
    cluster: Cluster,
}

impl Admin {
    pub fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.clone() }
    }

    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }
}

/// A topic with a value for each of some partitions.
type OfTopic<T> = (Str, Vec<(i32, T)>);

/// Groups partitions by topic, as requests need them.
fn by_topic<T>(
    partitions: impl IntoIterator<Item = ((Str, i32), T)>,
) -> BTreeMap<Str, Vec<(i32, T)>> {
    let mut topics: BTreeMap<Str, Vec<(i32, T)>> = BTreeMap::new();
    for ((topic, partition), value) in partitions {
        topics.entry(topic).or_default().push((partition, value));
    }
    topics
}
