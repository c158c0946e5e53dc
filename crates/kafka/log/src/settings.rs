//! The settings of one log.

/// What decides the layout of a log and when it is flushed: topic settings of the same names.
///
/// The caller must have validated the values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogSettings {
    /// `segment.bytes`: a segment never grows beyond this. At most 2^31 − 1.
    pub segment_bytes: u32,
    /// `segment.ms`: a segment whose timestamps span more time than this is rolled.
    pub segment_ms: i64,
    /// A segment whose records would have arrived over more time than this is rolled, so that its first
    /// ones do not outlive their retention by more.
    pub arrival_span_ms: i64,
    /// `segment.jitter.ms`: up to this much is subtracted from `segment_ms`, at random for each
    /// segment, so that many partitions do not roll at the same time.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`: a segment with an index this large is rolled.
    pub segment_index_bytes: u32,
    /// `index.interval.bytes`: about this many bytes lie between two entries of the indexes.
    pub index_interval_bytes: u32,
    /// Whether `cleanup.policy` contains `compact`: gaps between offsets are normal then, and no
    /// sign of a loss.
    pub compact: bool,
    /// `remote.storage.enable`: the log may start below its first segment.
    pub tiered: bool,
    /// `encryption.key`: the key of a log that is new. An existing log keeps the one it has.
    pub encryption_key: Option<String>,
    /// `flush.messages`: this many unflushed records make a flush due.
    pub flush_messages: i64,
    /// `flush.ms`: after this time unflushed records make a flush due.
    pub flush_ms: i64,
    pub flush_policy: FlushPolicy,
    /// `file.delete.delay.ms`: how long removed segments and replicas stay on the disk.
    pub file_delete_delay_ms: i64,
    /// `producer.id.expiration.ms`: producers idle for this long expire when a log is loaded.
    pub producer_id_expiration_ms: i64,
}

/// Which replicas sync a record before it is committed: `log.flush.before.ack`, or `flush.messages`
/// = 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlushPolicy {
    NoReplica,
    Leader,
    InSyncReplicas,
}

impl FlushPolicy {
    /// Whether the high watermark waits for the leader's disk.
    pub fn includes_leader(self) -> bool {
        self != Self::NoReplica
    }
}

impl Default for LogSettings {
    /// Kafka's defaults.
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 60 * 60 * 1000,
            arrival_span_ms: i64::MAX,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            compact: false,
            tiered: false,
            encryption_key: None,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            flush_policy: FlushPolicy::NoReplica,
            file_delete_delay_ms: 60_000,
            producer_id_expiration_ms: 24 * 60 * 60 * 1000,
        }
    }
}

/// Retention and compaction: topic settings of the same names. They may change at any time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CleanupSettings {
    /// Whether `cleanup.policy` has `compact`: the latest record of each key is retained.
    pub compact: bool,
    /// Whether `cleanup.policy` has `delete`: segments are deleted by age and size.
    pub delete: bool,
    /// `retention.ms`; negative for no limit.
    pub retention_ms: i64,
    /// `retention.bytes`; negative for no limit.
    pub retention_bytes: i64,
    /// `delete.retention.ms`: how long tombstones and transaction markers are retained after the
    /// first compaction that saw them.
    pub delete_retention_ms: i64,
    /// `min.compaction.lag.ms`: younger records are not compacted.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`: older records are compacted however few they are.
    pub max_compaction_lag_ms: i64,
    /// `min.cleanable.dirty.ratio`: the share of bytes not yet compacted above which a log is
    /// compacted, 0 to 1.
    pub min_cleanable_dirty_ratio: f64,
}

impl Default for CleanupSettings {
    /// Kafka's defaults.
    fn default() -> Self {
        Self {
            compact: false,
            delete: true,
            retention_ms: 7 * 24 * 60 * 60 * 1000,
            retention_bytes: -1,
            delete_retention_ms: 24 * 60 * 60 * 1000,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            min_cleanable_dirty_ratio: 0.5,
        }
    }
}
