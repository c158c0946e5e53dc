//! What a topic's configuration means for its replicas.

use std::sync::Arc;

use config::{CompressionType, FlushBeforeAck, LogConfig, ThrottledReplicas};
use log::{CleanupSettings, FlushPolicy, LogSettings};
use records::{Codec, Compression, ProduceRules, TimestampType};
use tier::retention::Limits;
use wire::extension::LINK_FENCED;
use wire::topic_change::TopicMark;

use crate::error::AppendError;

/// A batch may decompress to this multiple of `max.message.bytes`, or 64 MiB if that is more: well
/// above real data, well below a decompression bomb (DESIGN: everything has a bound).
const EXPANSION_MAX: usize = 64;
/// The default and largest value of `max.decompressed.message.bytes`.
const RECORD_BYTES_UNLIMITED: i32 = i32::MAX - 8;
const SEGMENTS_PER_RETENTION: i64 = 5;
/// Each roll costs a flush of several files, in every partition that is written to.
const ARRIVAL_SPAN_MIN_MS: i64 = 10 * 60_000;

/// A topic's settings as its replicas use them, shared by topics with the same configuration.
#[derive(Debug, Clone)]
pub struct TopicSettings {
    /// The layout of the log.
    pub log: Arc<LogSettings>,
    /// Retention and compaction settings.
    pub cleanup: CleanupSettings,
    /// Validation rules for produced batches.
    pub produce: ProduceRules,
    /// `min.insync.replicas`, which the default of a partition with three replicas can exceed.
    pub min_insync_replicas: usize,
    /// `leader.replication.throttled.replicas`.
    pub throttled_leaders: ThrottledReplicas,
    /// `follower.replication.throttled.replicas`.
    pub throttled_followers: ThrottledReplicas,
    /// Whether DeleteRecords is allowed: `cleanup.policy` has `delete` or is empty.
    pub deletable: bool,
    /// `mirror.link`: if not empty, only this mirror link may append.
    pub mirror_link: String,
    /// `iceberg.hold.bytes`; 0 without a table, and for a mirror, whose table is not written.
    pub table_hold_bytes: u64,
    /// The same limit for sinks and queries, which any topic may have.
    pub job_hold_bytes: u64,
    /// `None` without `remote.storage.enable`.
    pub tiered: Option<TieredSettings>,
    /// The state of a rename or repartition, which decides who may append.
    pub mark: TopicMark,
}

/// The settings of a tiered topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TieredSettings {
    /// The opposite of `remote.log.copy.disable`.
    pub copies: bool,
    /// `local.retention.bytes` and `local.retention.ms`.
    pub local: Limits,
    /// `remote.copy.lag.bytes` and `remote.copy.lag.ms`.
    pub copy_lag: Limits,
}

/// What a broker sets for all of its topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerDefaults {
    /// `producer.id.expiration.ms`.
    pub producer_id_expiration_ms: i64,
    /// `log.flush.before.ack`.
    pub flush_before_ack: FlushBeforeAck,
}

impl TopicSettings {
    /// Derives the settings from a topic's effective configuration and the broker's defaults.
    pub fn new(config: &LogConfig, broker: BrokerDefaults) -> Self {
        let max_message_bytes = usize::try_from(config.max_message_bytes).unwrap_or(0);
        let has_table = config.iceberg_enable && config.mirror_link.is_empty();
        Self {
            log: Arc::new(log_settings(config, broker)),
            cleanup: CleanupSettings {
                compact: config.cleanup_policy.compact,
                delete: config.cleanup_policy.delete,
                retention_ms: config.retention_ms,
                retention_bytes: config.retention_bytes,
                delete_retention_ms: config.delete_retention_ms,
                min_compaction_lag_ms: config.min_compaction_lag_ms,
                max_compaction_lag_ms: config.max_compaction_lag_ms,
                min_cleanable_dirty_ratio: config.min_cleanable_dirty_ratio,
            },
            produce: ProduceRules {
                max_message_bytes,
                compacted: config.cleanup_policy.compact,
                timestamp_type: match config.message_timestamp_type {
                    config::TimestampType::CreateTime => TimestampType::CreateTime,
                    config::TimestampType::LogAppendTime => TimestampType::LogAppendTime,
                },
                timestamp_before_max_ms: config.message_timestamp_before_max_ms,
                timestamp_after_max_ms: config.message_timestamp_after_max_ms,
                compression: codec(config),
                max_decompressed_bytes: max_message_bytes
                    .saturating_mul(EXPANSION_MAX)
                    .max(64 << 20),
                max_decompressed_record_bytes: config.max_decompressed_message_bytes,
                trusts_compressed: trusts_compressed(config),
            },
            min_insync_replicas: usize::try_from(config.min_insync_replicas).unwrap_or(1),
            throttled_leaders: config.leader_replication_throttled_replicas.clone(),
            throttled_followers: config.follower_replication_throttled_replicas.clone(),
            deletable: config.cleanup_policy.delete || !config.cleanup_policy.compact,
            mirror_link: config.mirror_link.clone(),
            table_hold_bytes: if has_table { config.iceberg_hold_bytes.unsigned_abs() } else { 0 },
            job_hold_bytes: config.iceberg_hold_bytes.unsigned_abs(),
            tiered: config.remote_storage_enable.then(|| tiered_settings(config)),
            mark: TopicMark::default(),
        }
    }

    /// Checks that a mirror `link`, or else an ordinary writer, may append.
    pub(crate) fn admit_writer(&self, link: Option<&str>) -> Result<(), AppendError> {
        match self.mirror_link.as_str() {
            own if own == link.unwrap_or_default() => Ok(()),
            "" => Err(AppendError::NotMirrored),
            own if own.ends_with(LINK_FENCED) => Err(AppendError::TopicFenced(own.to_owned())),
            own => Err(AppendError::Mirrored(own.to_owned())),
        }
    }

    /// The copy of a repartition takes whatever its source has, and removes nothing until it is complete.
    #[must_use]
    pub fn with_mark(&self, mark: TopicMark) -> Self {
        let mut settings = Self { mark, ..self.clone() };
        if mark.copy.is_some() {
            settings.deletable = false;
            settings.cleanup.compact = false;
            settings.cleanup.retention_ms = -1;
            settings.cleanup.retention_bytes = -1;
            settings.produce = ProduceRules {
                max_message_bytes: self.produce.max_decompressed_bytes,
                compacted: false,
                timestamp_type: TimestampType::CreateTime,
                timestamp_before_max_ms: i64::MAX,
                timestamp_after_max_ms: i64::MAX,
                ..self.produce
            };
        }
        settings
    }
}

/// Schema validation passes over a batch that it cannot decode, and relies on its rejection here.
fn trusts_compressed(config: &LogConfig) -> bool {
    !config.compression_validate_records
        && !config.key_schema_validation
        && !config.value_schema_validation
        && config.max_decompressed_message_bytes == RECORD_BYTES_UNLIMITED
}

fn tiered_settings(config: &LogConfig) -> TieredSettings {
    let local = Limits {
        bytes: config.effective_local_retention_bytes(),
        ms: config.effective_local_retention_ms(),
    };
    let or_local = |lag, local| if lag == -1 { local } else { lag };
    let copy_lag = Limits {
        bytes: or_local(config.remote_copy_lag_bytes, local.bytes),
        ms: or_local(config.remote_copy_lag_ms, local.ms),
    };
    TieredSettings { copies: !config.remote_log_copy_disable, local, copy_lag }
}

fn log_settings(config: &LogConfig, broker: BrokerDefaults) -> LogSettings {
    LogSettings {
        segment_bytes: u32::try_from(config.segment_size()).unwrap_or(u32::MAX),
        segment_ms: segment_ms(config),
        arrival_span_ms: arrival_span_ms(config),
        segment_jitter_ms: config.segment_jitter_ms,
        segment_index_bytes: u32::try_from(config.segment_index_bytes).unwrap_or(0),
        index_interval_bytes: u32::try_from(config.index_interval_bytes).unwrap_or(0),
        flush_messages: config.flush_messages,
        flush_ms: config.flush_ms,
        flush_policy: match broker.flush_before_ack {
            _ if config.flush_messages <= 1 => FlushPolicy::InSyncReplicas,
            FlushBeforeAck::NoReplica => FlushPolicy::NoReplica,
            FlushBeforeAck::Leader => FlushPolicy::Leader,
            FlushBeforeAck::InSyncReplicas => FlushPolicy::InSyncReplicas,
        },
        file_delete_delay_ms: config.file_delete_delay_ms,
        producer_id_expiration_ms: broker.producer_id_expiration_ms,
        compact: config.cleanup_policy.compact,
        tiered: config.remote_storage_enable,
        encryption_key: Some(config.encryption_key.clone()).filter(|name| !name.is_empty()),
    }
}

/// Caps `segment.ms` at `max.compaction.lag.ms`, since only rolled segments are compacted.
fn segment_ms(config: &LogConfig) -> i64 {
    let segment_ms = config.segment_ms.unwrap_or_else(|| LogSettings::default().segment_ms);
    if config.cleanup_policy.compact && config.max_compaction_lag_ms > 0 {
        segment_ms.min(config.max_compaction_lag_ms)
    } else {
        segment_ms
    }
}

/// A record outlives its retention by up to this span, and the wait for the next retention check. With
/// the default check, that is at most a quarter of the retention, or an hour.
fn arrival_span_ms(config: &LogConfig) -> i64 {
    if !config.cleanup_policy.delete || config.retention_ms < 0 {
        return i64::MAX;
    }
    let share = (config.retention_ms / SEGMENTS_PER_RETENTION).max(ARRIVAL_SPAN_MIN_MS);
    config.segment_ms.unwrap_or_else(|| share.min(LogSettings::default().segment_ms))
}

/// The codec batches are stored with; `None` keeps the producer's.
fn codec(config: &LogConfig) -> Option<Codec> {
    let (compression, level) = match config.compression_type {
        CompressionType::Producer => return None,
        CompressionType::Uncompressed => (Compression::None, None),
        CompressionType::Gzip => (Compression::Gzip, Some(config.compression_gzip_level)),
        CompressionType::Snappy => (Compression::Snappy, None),
        CompressionType::Lz4 => (Compression::Lz4, Some(config.compression_lz4_level)),
        CompressionType::Zstd => (Compression::Zstd, Some(config.compression_zstd_level)),
    };
    Some(Codec { compression, level })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_need_the_records_outrank_trust() {
        let trusting = || LogConfig { compression_validate_records: false, ..LogConfig::default() };
        assert!(trusts_compressed(&trusting()));
        for config in [
            LogConfig::default(),
            LogConfig { key_schema_validation: true, ..trusting() },
            LogConfig { value_schema_validation: true, ..trusting() },
            LogConfig { max_decompressed_message_bytes: 1 << 20, ..trusting() },
        ] {
            assert!(!trusts_compressed(&config));
        }
    }
}
