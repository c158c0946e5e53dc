//! The asynchronous Kafka client of nodes, tools, Connect and Streams. Applications use it through
//! `ottla-client`.

mod admin;
mod api_kind;
mod buffer_pool;
mod cluster;
mod connection;
mod consumer;
mod error;
mod foreign;
mod group_session;
mod ignored_properties;
mod impersonation;
mod import;
mod kerberos;
pub mod lag;
mod lease;
mod membership;
pub mod new_user;
mod partial;
mod permissions;
mod placement;
mod producer;
mod properties;
pub mod raw_fetch;
mod read_replicas;
mod relay;
pub mod report;
mod retry_log;
mod security;
mod snapshot;
mod state_topic;
mod streams_member;
mod tokens;
mod traffic;
mod users;

pub use admin::check_entered_acl;
pub use admin::{
    AbortedProducer, AclRule, Admin, ClusterHealth, ConfigChange, ConfigEntry, ConfigResource,
    DelegationToken, DeletedTopic, Deliveries, FeatureChange, GroupOffset, LateBrokers, LogDirs,
    NewTopic, OffsetResult, Partitions, Principal, QueueStats, Quorum, QuotaEntity, QuotaEntry,
    QuotaMatch, QuotaOp, Reassignments, RecordRestore, RemovedRecords, ResourcePattern,
    ScramChange, ShareOffset, TOPIC_RESOURCE, TenantDescription, TopicDescription,
    TransactionFilter, Trash, Undone,
};
pub use admin::{DeletionForecast, Tombstones, trash_bytes};
pub use admin::{DisabledUser, UserConnection, UserConnections};
pub use buffer_pool::BufferPool;
pub use cluster::{ClientConfig, Cluster, OwnBroker, node_of_classic_member, node_of_member};
pub use connection::{Connection, Dialing};
pub use consumer::{
    AcknowledgeType, Acknowledged, CommittedOffset, CommittedOffsets, ConsumedRecord, Consumer,
    ConsumerConfig, ConsumerEvent, ConsumerProtocol, GroupMetadata, Isolation, OffsetReset,
    PartitionRecords, Rebalance, RecordId, Search, ShareConsumer, ShareEvent, ShareHandle,
    ShareStream, TopicPartition, commit_offsets, committed_offsets, end_of_epoch,
};
pub use error::{Error, Failover, check};
pub use foreign::{Speaks, probe};
pub use impersonation::impersonating;
pub use membership::{
    Assignment, AssignmentLease, GroupChange, GroupConfig, GroupProtocol, JoinedMember,
    JoinedMembers, Lapse, Membership, remove_member,
};
pub use partial::{Gap, Partial, unless_withheld};
pub use permissions::{OwnerError, Permissions};
pub use placement::Placement;
pub use producer::{
    Acks, Claim, Delivered, Delivery, HashedKeys, Partitioner, Producer, ProducerConfig,
    ProducerRecord, ProducerStats, TopicWriter, partition_of_key,
};
pub use properties::PropertyError;
pub use read_replicas::{ReadReplicas, Redirect};
pub use records::{Header, Record, TimestampType};
pub use relay::{RelayRoute, RelayingNode};
pub use security::{Sasl, Security, SecurityError};
pub use snapshot::{ClusterSnapshot, TopicSnapshot};
pub use state_topic::{Follow, Follower, Offsets, Replay, StateTopic};
pub use streams_member::{
    Endpoint, EndpointPartitions, InternalTopic, StreamsAssignment, StreamsMember,
    StreamsMemberConfig, StreamsStatus, StreamsTasks, Subtopology, remove_streams_member,
};
pub use traffic::Traffic;
pub use users::{LoginError, UserLogin, UserLogins, Users};
pub use wire::{ErrorCode, Revocation, Str, acl, queue};

/// The future of a call to the cluster. An `async fn` is compiled again in every crate that awaits
/// it, with all that it calls; a boxed future is compiled once, here. Nothing is boxed per record.
pub type BoxFuture<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The [`BoxFuture`] of a call that can fail.
pub type CallFuture<'a, T> = BoxFuture<'a, Result<T, Error>>;
