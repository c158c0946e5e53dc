//! The settings of a consumer.

use std::time::Duration;

use wire::Str;

/// `auto.offset.reset`: the start position if there is no committed offset, or if its record is
/// deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OffsetReset {
    /// The oldest record.
    Earliest,
    /// The end of the log.
    #[default]
    Latest,
    /// None: the consumer returns an error.
    None,
}

/// `isolation.level`: which records of transactions the consumer returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Isolation {
    /// All records.
    #[default]
    ReadUncommitted,
    /// Only records of committed transactions.
    ReadCommitted,
}

impl Isolation {
    /// Returns the number in requests.
    pub(crate) fn code(self) -> i8 {
        self as i8
    }
}

/// `group.protocol`: how the members of a group get their partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ConsumerProtocol {
    /// A member assigns ranges, and all members revoke all partitions in a rebalance.
    #[default]
    Classic,
    /// The coordinator assigns, and only partitions that move are revoked (KIP-848).
    Consumer,
}

/// The settings of a consumer, with the names and defaults of the Java client.
#[derive(Debug, Clone)]
pub struct ConsumerConfig {
    /// `group.id`, which is needed to subscribe and to commit.
    pub group_id: Option<Str>,
    /// `group.instance.id`, which makes this a static member.
    pub group_instance_id: Option<Str>,
    /// `group.protocol`.
    pub group_protocol: ConsumerProtocol,
    /// `group.remote.assignor`, for [`ConsumerProtocol::Consumer`].
    pub remote_assignor: Option<Str>,
    /// `client.rack`, if it differs from the client's. An empty one reads from leaders only.
    pub rack: Option<Str>,
    /// `auto.offset.reset`.
    pub offset_reset: OffsetReset,
    /// `isolation.level`.
    pub isolation: Isolation,
    /// `auto.commit.interval.ms`; `None` stands for `enable.auto.commit=false`.
    pub auto_commit_interval: Option<Duration>,
    /// `session.timeout.ms`.
    pub session_timeout: Duration,
    /// `heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `max.poll.interval.ms`: a member that does not poll for this time leaves the group.
    pub poll_interval_max: Duration,
    /// `max.poll.records`.
    pub poll_records_max: usize,
    /// A poll ends with the record that reaches this many bytes, and a fetch asks for no more. The
    /// Java client has no such limit.
    pub poll_bytes_max: usize,
    /// `fetch.max.wait.ms`.
    pub fetch_wait_max: Duration,
    /// `fetch.min.bytes`.
    pub fetch_bytes_min: i32,
    /// `fetch.max.bytes`, for one response.
    pub fetch_bytes_max: i32,
    /// `max.partition.fetch.bytes`.
    pub partition_bytes_max: i32,
    /// The maximum decompressed size of one batch in bytes. The Java client has no such limit.
    pub decompressed_bytes_max: usize,
    /// `check.crcs`.
    pub check_crcs: bool,
    /// `allow.auto.create.topics`: brokers may create missing topics.
    pub may_create_topics: bool,
    /// `metadata.max.age.ms`.
    pub metadata_age_max: Duration,
    /// `retry.backoff.ms`.
    pub retry_backoff: Duration,
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        Self {
            group_id: None,
            group_instance_id: None,
            group_protocol: ConsumerProtocol::Classic,
            remote_assignor: None,
            rack: None,
            offset_reset: OffsetReset::Latest,
            isolation: Isolation::ReadUncommitted,
            auto_commit_interval: Some(Duration::from_secs(5)),
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(3),
            poll_interval_max: Duration::from_secs(300),
            poll_records_max: 500,
            poll_bytes_max: usize::MAX,
            fetch_wait_max: Duration::from_millis(500),
            fetch_bytes_min: 1,
            fetch_bytes_max: 50 << 20,
            partition_bytes_max: 1 << 20,
            decompressed_bytes_max: 256 << 20,
            check_crcs: true,
            may_create_topics: true,
            metadata_age_max: Duration::from_secs(300),
            retry_backoff: Duration::from_millis(100),
        }
    }
}
