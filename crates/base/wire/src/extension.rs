//! How Ottla's own requests travel inside Kafka's protocol.
//!
//! An extension is a tagged field or a reserved config key. So no API key is advertised that Apache
//! Kafka lacks, and a broker that does not know an extension responds without it. A request that
//! carries a command, such as an import, is otherwise empty.

use crate::generated::extensions::{
    ActAs, ArrivalsRequest, ArrivalsResponse, CheckCommitsRequest, CheckCommitsResponse,
    CheckRemoteLogRequest, CheckRemoteLogResponse, DescribePrincipalsRequest,
    DescribePrincipalsResponse, DigestRequest, DigestResponse, ExportCredentialsRequest,
    ExportCredentialsResponse, GroupFeedRequest, GroupFeedResponse, Health, HoldRequest,
    HoldResponse, ImportRequest, ImportResponse, ListTrashRequest, ListTrashResponse,
    MetadataFeedRequest, MetadataFeedResponse, NextRecordsRequest, NextRecordsResponse,
    PermissionsRequest, PermissionsResponse, Ping, QueueProbe, QueueStats, QueueStatsRequest,
    RefetchRequest, RefetchResponse, Relay, ReplicaFeedRequest, ReplicaFeedResponse, ScramKeys,
    SearchRequest, SearchResponse, ServiceRequest, ServiceResponse, ShareHandoverRequest,
    ShareHandoverResponse, ShareLocks, StageBranchRequest, StageBranchResponse,
    StoreOutcomeRequest, StoreOutcomeResponse, SummaryRequest, SummaryResponse,
    TrashedRecordsRequest, TrashedRecordsResponse, TruncateRequest, TruncateResponse,
    UserAccessRequest, UserAccessResponse,
};
use crate::{DecodeError, EncodeError, Message, Reader, TaggedFields, Writer};

/// In CreateTopics, a pseudo-configuration with the first leader epoch of the partitions. It is not
/// stored, and Apache Kafka rejects it.
pub const INITIAL_LEADER_EPOCH: &str = "ottla.initial.leader.epoch";

/// In CreateTopics, the only configuration of the only topic: the ID of a topic in the trash, which
/// is restored under that name. The client repeats the request after REQUEST_TIMED_OUT.
pub const RESTORE_TOPIC_ID: &str = "ottla.restore.topic.id";

/// Followed by the name of a local user: the resource of type User on which Read allows running jobs
/// as that user.
pub const SERVICE_ACCOUNT_PREFIX: &str = "ServiceAccount:";

/// The most users that one [`DescribePrincipalsRequest`] may name.
pub const DESCRIBED_PRINCIPALS_MAX: usize = 1_000;

/// The most values, in all terms together, and the most known schemas of a [`SearchRequest`].
pub const SEARCH_VALUES_MAX: usize = 256;

/// The `max_wait_ms` of a ShareFetch without a timeout, on a [multiplexed](tag::MULTIPLEX) connection.
pub const WAIT_UNLIMITED_MS: i32 = i32::MAX;

/// The most fetches of a share session that wait in a [chain](tag::CHAINED_FETCH).
pub const CHAINED_FETCHES_MAX: usize = 8;

/// Ottla's tagged fields in requests and responses. A tag is unique within its message. Apache Kafka
/// numbers its own from 0, and ignores these.
pub mod tag {
    /// BrokerHeartbeat: the broker's replicas that have no leader and no eligible successor.
    pub const LOG_REPORT: u32 = 10_000;
    /// The principal of an Envelope: the sender's groups.
    pub const PRINCIPAL_GROUPS: u32 = 10_000;
    /// The principal of an Envelope: the name of the sender's source.
    pub const PRINCIPAL_SOURCE: u32 = 10_001;
    /// The Envelope response: the offset of the controller's metadata after the request, in eight bytes.
    pub const METADATA_OFFSET: u32 = 10_000;
    /// DelegationTokenRecord: the name of the source that its owner had logged in from.
    pub const TOKEN_OWNER_SOURCE: u32 = 10_001;
    /// The quorum's messages: the ID of the sender's metadata log, in eight bytes.
    pub const LOG_ID: u32 = 10_000;
    /// Vote: the status of a candidate, in one byte of flags.
    pub const VOTER_STATUS: u32 = 10_001;
    /// The quorum's Fetch: the ID of an unverified voter, in four bytes. Its replica ID is -1, so
    /// that an Apache Kafka leader does not count the voter either.
    pub const UNVERIFIED_VOTER: u32 = 10_002;
    /// The quorum's Fetch response: the node ID and directory ID of each static voter, in 20 bytes.
    pub const DIRECTORIES: u32 = 10_003;
    /// AlterReplicaLogDirs: holds commits and compaction for a backup's cut.
    pub const HOLD: u32 = 10_100;
    /// Produce: appends batches at their original offsets.
    pub const IMPORT: u32 = 10_101;
    /// AlterReplicaLogDirs: prepares the segments of a topic branch.
    pub const STAGE_BRANCH: u32 = 10_102;
    /// AlterReplicaLogDirs: reads the SCRAM credentials, and the settings of groups and tenants.
    pub const EXPORT_CREDENTIALS: u32 = 10_103;
    /// AlterUserScramCredentials: stored keys instead of a salted password.
    pub const SCRAM_KEYS: u32 = 10_104;
    /// Fetch: why remote records cannot be read.
    pub const READ_FAILURE: u32 = 10_105;
    /// Fetch, and a partition of its response: only the batches with a key or header.
    pub const SEARCH: u32 = 10_106;
    /// A partition of the Fetch response to a follower: when its records had arrived, in eight bytes.
    pub const ARRIVED: u32 = 10_108;
    /// AlterReplicaLogDirs: verifies the remote log of a partition, or rebuilds its metadata.
    pub const CHECK_REMOTE_LOG: u32 = 10_107;
    /// DescribeShareGroupOffsets: the statistics of a queue.
    pub const QUEUE_STATS: u32 = 10_110;
    /// ShareFetch: whether the group is a queue.
    pub const QUEUE_PROBE: u32 = 10_111;
    /// AlterReplicaLogDirs: removes the last records of a mirror.
    pub const TRUNCATE: u32 = 10_112;
    /// ElectLeaders, empty: the leaders stay, and get a new leader epoch.
    pub const NEW_LEADER_EPOCH: u32 = 10_113;
    /// CreatePartitions, empty: the sender is a mirror link, which may add partitions to a mirror.
    pub const MIRROR_LINK: u32 = 10_114;
    /// AlterReplicaLogDirs: when records were appended.
    pub const ARRIVALS: u32 = 10_115;
    /// ApiVersions, empty: responses to ShareFetch and ShareAcknowledge may come out of order on this
    /// connection. The response repeats it.
    pub const MULTIPLEX: u32 = 10_116;
    /// ShareAcknowledge on a multiplexed connection, empty: the session's fetch goes on waiting.
    pub const KEEP_FETCH: u32 = 10_117;
    /// ShareAcknowledge, empty: only ends a session of this connection, as closing the connection
    /// would. So it needs no permission.
    pub const DISCONNECT_SESSION: u32 = 10_118;
    /// A partition of WriteShareGroupState and of the ReadShareGroupState response, and a stored
    /// share snapshot: the checkpoint of a queue.
    pub const QUEUE_CHECKPOINT: u32 = 10_119;
    /// ApiVersions: failure detection.
    pub const PING: u32 = 10_120;
    /// ApiVersions, beside a ping: the sender's clock, its own problem, and the brokers it reaches.
    pub const HEALTH: u32 = 10_121;
    /// AlterReplicaLogDirs: digests a part of a replica.
    pub const DIGEST: u32 = 10_122;
    /// AlterReplicaLogDirs: replaces a part of a replica with the records of another.
    pub const REFETCH: u32 = 10_123;
    /// ApiVersions, empty: a node asks to make the connection a tunnel for many connections. It is one
    /// after a response that repeats the tag.
    pub const TUNNEL: u32 = 10_124;
    /// ShareFetch on a multiplexed connection, empty: it starts after the session's waiting fetches,
    /// instead of interrupting them.
    pub const CHAINED_FETCH: u32 = 10_125;
    /// ShareFetch: empty in a request, whose sender takes its locks along to a new leader. The response
    /// has `ShareLocks`.
    pub const SHARE_LOCKS: u32 = 10_130;
    /// AlterReplicaLogDirs: a new leader takes over the locks of share partitions.
    pub const SHARE_HANDOVER: u32 = 10_131;
    /// DescribeCluster: empty in a request. The response has the name of the sender's tenant, and the
    /// authorized operations within that tenant.
    pub const TENANT: u32 = 10_144;
    /// DescribeCluster: the response has the name of the sender's principal. If the request has the
    /// stored name of a tenant's user, the connection becomes that user's; this requires ClusterAction.
    pub const PRINCIPAL: u32 = 10_145;
    /// DescribeCluster: the sources, lifetimes and groups of users.
    pub const DESCRIBE_PRINCIPALS: u32 = 10_146;
    /// DescribeCluster: a node hands the connection to a client of one of its services.
    pub const RELAY: u32 = 10_147;
    /// DescribeCluster: a node acts as a user.
    pub const ACT_AS: u32 = 10_148;
    /// DescribeCluster: the sender's permissions on the resources of services.
    pub const PERMISSIONS: u32 = 10_149;
    /// DescribeCluster: a command about Iceberg tables, and its result. Both are JSON, which the
    /// crate `table-admin` defines.
    pub const TABLES: u32 = 10_150;
    /// DescribeCluster: empty in a request, or the name of the only source connector to list. The
    /// response has the broker's jobs as JSON, which the crate `job-status` defines.
    pub const JOBS: u32 = 10_151;
    /// DescribeCluster: empty in a request. The response has the cluster's problems as JSON, which the
    /// crate `health` defines.
    pub const PROBLEMS: u32 = 10_153;
    /// ListOffsets: a client ID in a request. Each partition of the response that has served records
    /// to that client has the seconds since then, as a big-endian `u32`.
    pub const LAST_SERVED: u32 = 10_154;
    /// DescribeCluster: an HTTP request to a service of the node. It requires ClusterAction.
    pub const SERVICE: u32 = 10_155;
    /// DescribeCluster: has queries commit and wait for a cut. The crate `job-status` defines the JSON.
    /// It requires Alter on the cluster.
    pub const BARRIER: u32 = 10_157;
    /// A partition of ListOffsets: the offset and timestamp of the next record from some offsets.
    pub const NEXT_RECORDS: u32 = 10_159;
    /// A partition of ListOffsets: the numbers and timestamps of the records in some ranges of offsets.
    pub const SUMMARY: u32 = 10_161;
    /// DescribeCluster: lists or adopts the queues and AMQP routes that act for an owner. The crate
    /// `job-status` defines the JSON.
    pub const OWNED: u32 = 10_222;
    /// DescribeConfigs, empty: Ottla's client wants the sources that other clients get.
    pub const PUBLIC_SOURCES: u32 = 10_160;
    /// DescribeCluster: empty in a request. The response has the entries of the change history that
    /// the sender may see, as the crate `change-history` defines them.
    pub const LIST_CHANGES: u32 = 10_174;
    /// Entries of the change history for a broker to store: in DescribeCluster, where it requires
    /// ClusterAction and the response confirms it, and in the responses to Envelope and BrokerHeartbeat.
    pub const STORE_CHANGES: u32 = 10_175;
    /// A topic of CreateTopics, empty: a broker creates it for a client that is not the service with
    /// topics of such a name.
    pub const CREATED_FOR_CLIENT: u32 = 10_178;
    /// A topic of CreateTopics, empty: only the number of brokers limits its replication factor, so it
    /// grows with the cluster.
    pub const GROWS: u32 = 10_179;
    /// DeleteTopics, empty: topics that are named bypass the trash, and IDs are erased from it.
    pub const ERASE: u32 = 10_180;
    /// DescribeCluster: the deleted topics in the trash.
    pub const LIST_TRASH: u32 = 10_181;
    /// DeleteTopics: how a transaction has ended that may be open in deleted topics.
    pub const STORE_OUTCOME: u32 = 10_182;
    /// DeleteTopics, empty: the trash holds the topic until it is restored, or it is not deleted. The
    /// request has both its name and its ID, which a controller without a trash rejects.
    pub const HOLD_IN_TRASH: u32 = 10_183;
    /// DescribeLogDirs: empty in a request. Each directory of the response has the bytes of its trash,
    /// as a big-endian `u64`.
    pub const TRASH_BYTES: u32 = 10_188;
    /// DescribeCluster and DeleteTopics: the removed records in the trash.
    pub const TRASHED_RECORDS: u32 = 10_190;
    /// DescribeCluster: whether groups have committed up to some offsets. It requires ClusterAction.
    pub const CHECK_COMMITS: u32 = 10_195;
    /// DeleteRecords, empty: rejected with NOT_CONTROLLER unless the trash keeps the records.
    pub const MUST_KEEP: u32 = 10_196;
    /// DescribeCluster: the ID of an entry of the history that the sender's undo has made.
    pub const MARK_UNDO: u32 = 10_197;
    /// DescribeCluster: the change feed of the metadata. The response has nothing else.
    pub const METADATA_FEED: u32 = 10_200;
    /// DescribeCluster: the change feed of the broker's replicas. The response has nothing else.
    pub const REPLICA_FEED: u32 = 10_201;
    /// DescribeCluster: the change feed of the broker's groups. The response has nothing else.
    pub const GROUP_FEED: u32 = 10_202;
    /// DescribeCluster: a node's recent log and its metrics, as the crate `diagnostics` defines them. It
    /// requires Alter on the cluster.
    pub const DIAGNOSTICS: u32 = 10_210;
    /// DescribeCluster: empty in a request. The response has the broker's own condition as JSON, which
    /// the crate `health` defines. It requires DescribeConfigs on the cluster.
    pub const CONDITION: u32 = 10_211;
    /// DescribeCluster: dismisses a risk, or takes that back. The crate `health` defines the JSON. It
    /// requires AlterConfigs on the cluster.
    pub const DISMISS: u32 = 10_212;
    /// DescribeCluster: ends the hold of a job. The crate `job-status` defines the JSON.
    pub const RESUME_JOB: u32 = 10_213;
    /// DescribeCluster: empty in a request. The response has a JSON array with the deleted source
    /// connectors that still have offsets. It requires Describe on the cluster.
    pub const DELETED_CONNECTORS: u32 = 10_217;
    /// DescribeCluster: a leader tells another broker of fetches below a log start offset. It requires
    /// ClusterAction.
    pub const DELETED_FETCHES: u32 = 10_220;
    /// A stored offset commit, and an offset in the change feed: [`SkippedRecords`](crate::SkippedRecords).
    pub const SKIPPED_RECORDS: u32 = 10_221;
    /// DescribeCluster: the connections of a user, or the disabled users.
    pub const USER_ACCESS: u32 = 10_250;
    /// DescribeCluster: describes or changes the cluster settings. The crate `cluster-settings` defines
    /// the JSON. Describing requires DescribeConfigs on the cluster, and changing a super user.
    pub const CLUSTER_SETTINGS: u32 = 10_260;
    /// DescribeCluster: rotates or replaces the generated CA and the nodes' password. The crate
    /// `cluster-identity` defines the JSON. It requires a super user.
    pub const IDENTITY: u32 = 10_270;
}

/// The values in a [`TrashedRecordsRequest`] and its response.
pub mod trashed_records {
    pub const LIST: i8 = 0;
    pub const RESTORE: i8 = 1;
    pub const ERASE: i8 = 2;
    /// The action of a leader that is about to remove records.
    pub const NOTE: i8 = 3;
    /// The action of a broker that reports the retention in its static configuration.
    pub const STATIC_RETENTION: i8 = 4;
    /// The action with which a broker asks a leader for records without a key in some topics. The start
    /// offset of a range in the response is that of such a record.
    pub const FIND_KEYLESS: i8 = 5;
    /// The action with which a leader has the records below its log start erased from all replicas.
    pub const ERASE_BELOW: i8 = 6;
    /// The action that returns a range for each partition of which the broker still has records below
    /// the start offset.
    pub const CHECK_ERASURE: i8 = 7;
    /// The partition with which [`CHECK_ERASURE`] refers to all records of a deleted topic.
    pub const WHOLE_TOPIC: i32 = -1;
    /// The end offset of a removal by a changed retention.
    pub const BY_RETENTION: i64 = -1;
    /// The end offset of a deletion that was undone.
    pub const UNDONE: i64 = -2;
}

/// Reserved config keys. DescribeConfigs for one of them alone returns a report instead of settings.
/// Apache Kafka returns no entries.
pub mod report {
    /// Of a broker: record counts by client and topic.
    pub const WRITERS: &str = "ottla.writers";
    /// Of a broker: byte counts by topic, and request latencies.
    pub const TRAFFIC: &str = "ottla.traffic";
    /// Of a broker: the size and byte counts of each replica, and the latency of produce requests.
    pub const LOAD: &str = "ottla.load";
    /// Of a broker: the status of the balancer. An entry about a topic has a name that ends in `@TOPIC`.
    pub const BALANCER: &str = "ottla.balancer";
    /// Of a broker: tiered storage and scheduled backups.
    pub const STORAGE: &str = "ottla.storage";
    /// The settings `recovery.*`, and under this key the advertised listeners of all brokers.
    pub const RECOVERY: &str = "ottla.recovery";
    /// Of a broker: the settings that rename system topics, and the status of each service that has no
    /// report of its own.
    pub const SERVICES: &str = "ottla.services";
    /// An entry of [`SERVICES`]: an ID that a cluster does not keep when it is rebuilt with the same
    /// cluster ID. It is empty if the broker knows none.
    pub const HISTORY: &str = "history";
    /// Of a broker: the hidden settings of all demoted and degraded brokers.
    pub const HEALTH: &str = "ottla.health";
    /// An entry of [`HEALTH`]: how far the broker has applied the metadata log.
    pub const METADATA_OFFSET: &str = "metadata.offset";
    /// Followed by a broker ID, an empty entry of [`HEALTH`]: that broker gives up its leaderships.
    pub const IN_EFFECT_PREFIX: &str = "in.effect.";
    /// Of a group: its push subscription. Only the broker that runs the subscription has entries.
    pub const PUSH: &str = "ottla.push";
    /// Of a group, followed by `PARTITION:TOPIC`: the states of a share partition's first records.
    pub const QUEUE_RECORDS: &str = "ottla.queue.records:";
}

/// The suffix of a source topic's `mirror.link` once its producers have moved to its mirror. Its
/// open transactions can still end.
pub const LINK_FENCED: &str = ":fenced";
/// The suffix of a topic's `mirror.link` while its link stops.
pub const LINK_STOPPING: &str = ":stopping";

/// Set in the IDs of imported producers. No controller allocates such an ID.
pub const IMPORTED_PRODUCER: i64 = 1 << 62;

/// The ID that a producer of a source has in its mirror. A mirror of that mirror has the original
/// again, so the markers that come back after a failback end the right transactions.
pub fn mirrored_producer_id(id: i64) -> i64 {
    if id < 0 { id } else { id ^ IMPORTED_PRODUCER }
}

/// A message that is sent as a tagged field.
pub trait Extension: Message {
    const TAG: u32;

    /// Returns tagged fields that hold only this message.
    fn to_tags(&self) -> Result<TaggedFields, EncodeError> {
        let mut writer = Writer::contiguous();
        self.encode(&mut writer, 0)?;
        let mut tags = TaggedFields::new();
        tags.push(Self::TAG, writer.into_bytes());
        Ok(tags)
    }

    /// Reads the message, if the tagged fields have it.
    fn from_tags(tags: &TaggedFields) -> Option<Result<Self, DecodeError>> {
        let (_, bytes) = tags.as_slice().iter().find(|(tag, _)| *tag == Self::TAG)?;
        Some(Self::decode(&mut Reader::new(bytes.clone()), 0))
    }
}

/// An extension that gets a response, under the same tag.
pub trait ExtensionRequest: Extension {
    type Response: Extension;
}

macro_rules! requests {
    ($($tag:ident $request:ident -> $response:ident;)*) => {$(
        impl Extension for $request {
            const TAG: u32 = tag::$tag;
        }

        impl Extension for $response {
            const TAG: u32 = tag::$tag;
        }

        impl ExtensionRequest for $request {
            type Response = $response;
        }
    )*};
}

requests! {
    HOLD HoldRequest -> HoldResponse;
    IMPORT ImportRequest -> ImportResponse;
    STAGE_BRANCH StageBranchRequest -> StageBranchResponse;
    EXPORT_CREDENTIALS ExportCredentialsRequest -> ExportCredentialsResponse;
    TRUNCATE TruncateRequest -> TruncateResponse;
    ARRIVALS ArrivalsRequest -> ArrivalsResponse;
    CHECK_REMOTE_LOG CheckRemoteLogRequest -> CheckRemoteLogResponse;
    NEXT_RECORDS NextRecordsRequest -> NextRecordsResponse;
    SEARCH SearchRequest -> SearchResponse;
    SUMMARY SummaryRequest -> SummaryResponse;
    DIGEST DigestRequest -> DigestResponse;
    REFETCH RefetchRequest -> RefetchResponse;
    SHARE_HANDOVER ShareHandoverRequest -> ShareHandoverResponse;
    QUEUE_STATS QueueStatsRequest -> QueueStats;
    DESCRIBE_PRINCIPALS DescribePrincipalsRequest -> DescribePrincipalsResponse;
    USER_ACCESS UserAccessRequest -> UserAccessResponse;
    PERMISSIONS PermissionsRequest -> PermissionsResponse;
    SERVICE ServiceRequest -> ServiceResponse;
    LIST_TRASH ListTrashRequest -> ListTrashResponse;
    TRASHED_RECORDS TrashedRecordsRequest -> TrashedRecordsResponse;
    CHECK_COMMITS CheckCommitsRequest -> CheckCommitsResponse;
    STORE_OUTCOME StoreOutcomeRequest -> StoreOutcomeResponse;
    METADATA_FEED MetadataFeedRequest -> MetadataFeedResponse;
    REPLICA_FEED ReplicaFeedRequest -> ReplicaFeedResponse;
    GROUP_FEED GroupFeedRequest -> GroupFeedResponse;
}

impl Extension for Relay {
    const TAG: u32 = tag::RELAY;
}

impl Extension for ActAs {
    const TAG: u32 = tag::ACT_AS;
}

impl Extension for QueueProbe {
    const TAG: u32 = tag::QUEUE_PROBE;
}

impl Extension for ShareLocks {
    const TAG: u32 = tag::SHARE_LOCKS;
}

impl Extension for Ping {
    const TAG: u32 = tag::PING;
}

impl Extension for Health {
    const TAG: u32 = tag::HEALTH;
}

impl Extension for ScramKeys {
    const TAG: u32 = tag::SCRAM_KEYS;
}
