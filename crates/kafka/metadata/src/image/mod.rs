//! The cluster's metadata at one offset of the log.

mod acl_filter;
mod acls;
mod cidr;
mod client_quotas;
mod cluster;
mod cluster_settings;
mod configs;
mod demotions;
mod disabled_users;
mod features;
mod marks;
mod partition;
mod records;
mod replay;
mod replication;
mod revoked_certificates;
mod security;
mod tables;
mod tenant_entries;
mod tenants;
mod topic;
mod topics;
mod trash;
mod trashed_records;
mod trashed_topic;

use std::sync::Arc;

pub use acl_filter::AclFilter;
pub use acls::{Acl, AclsImage};
pub use cidr::Cidr;
pub use client_quotas::{ClientQuotasImage, QuotaEntity};
pub use cluster::{BrokerRegistration, ClusterImage, ControllerRegistration, Endpoint};
pub use cluster_settings::ClusterSettingsImage;
pub use configs::{ConfigMap, ConfigResource, ConfigsImage, ResourceType};
pub(crate) use demotions::Demotion;
pub use disabled_users::DisabledUsers;
pub use features::FeaturesImage;
pub(crate) use marks::LeftAclsMark;
pub use marks::MarksImage;
pub use partition::{LeaderRecoveryState, NO_LEADER_CHANGE, Partition};
pub(crate) use replay::{Election, Replayed};
pub use replication::DEFAULT_REPLICAS;
pub use revoked_certificates::RevokedCertificates;
pub(crate) use security::MECHANISMS;
pub use security::{DelegationToken, DelegationTokensImage, ScramCredential, ScramImage};
pub use tables::TopicTable;
pub use tenants::{Tenant, TenantLimits, TenantState, TenantsImage};
pub use topic::Topic;
pub use topics::TopicsImage;
pub use trash::TrashImage;
pub use trashed_records::{
    ErasedRecords, OldRetention, Removal, RestoredStart, StaticRetention, TrashedRecords,
    TrashedRecordsImage,
};
pub(crate) use trashed_topic::STATE_FIELD;
pub use trashed_topic::{TransactionOutcome, TrashState, TrashedPartition, TrashedTopic};

/// The position of an image in the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Provenance {
    /// The offset of the last record in the image; -1 if it has none.
    pub last_contained_offset: i64,
    /// The epoch of that record; -1 if there is none.
    pub last_contained_epoch: i32,
    /// The time when the batch of that record was appended, in ms since the Unix epoch; -1 if there
    /// is none.
    pub last_contained_log_time_ms: i64,
}

impl Provenance {
    /// The position of an image without records.
    pub const EMPTY: Self = Self {
        last_contained_offset: -1,
        last_contained_epoch: -1,
        last_contained_log_time_ms: -1,
    };
}

impl Default for Provenance {
    fn default() -> Self {
        Self::EMPTY
    }
}

/// The content of the metadata log up to one offset.
///
/// An image is published as `Arc<Image>` and does not change afterwards. A request uses the same
/// image from start to end. A clone copies only a dozen pointers, since every part is shared until
/// it changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Image {
    pub provenance: Provenance,
    pub features: Arc<FeaturesImage>,
    pub cluster: Arc<ClusterImage>,
    pub topics: TopicsImage,
    pub trash: Arc<TrashImage>,
    pub trashed_records: Arc<TrashedRecordsImage>,
    pub configs: ConfigsImage,
    /// Derived from `configs`.
    pub tenants: Arc<TenantsImage>,
    pub client_quotas: Arc<ClientQuotasImage>,
    /// The first producer id that is still free; `None` before the first allocation.
    pub next_producer_id: Option<i64>,
    pub acls: Arc<AclsImage>,
    pub scram: Arc<ScramImage>,
    pub marks: Arc<MarksImage>,
    pub cluster_settings: Arc<ClusterSettingsImage>,
    pub delegation_tokens: Arc<DelegationTokensImage>,
}

impl Image {
    pub fn is_empty(&self) -> bool {
        let same = Self { provenance: self.provenance, ..Self::default() };
        *self == same
    }
}
