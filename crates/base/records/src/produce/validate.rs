//! Validates a produced batch and prepares it for the append.

use bytes::Bytes;

use super::rejection::{InvalidBatch, RecordError, RecordErrors, RecordFault, Rejection};
use crate::record::RecordShape;
use crate::records::Records;
use crate::stamp::{StampedBatch, TimestampStamp};
use crate::{
    BatchBuilder, BatchHeader, BatchView, Codec, Compression, Compressor, Decompressor, Error,
    NO_TIMESTAMP, Producer, TimestampType,
};

/// The topic settings that produced batches must respect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProduceRules {
    /// `max.message.bytes`, which limits the whole batch as it is stored.
    pub max_message_bytes: usize,
    /// True if `cleanup.policy` contains `compact`: then every record needs a key.
    pub compacted: bool,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`: how far in the past create times may be.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`: how far in the future create times may be.
    pub timestamp_after_max_ms: i64,
    /// `compression.type`: the codec for all stored batches. `None` stands for `producer`, which
    /// keeps the codec of the producer.
    pub compression: Option<Codec>,
    /// The maximum decompressed size of a batch in bytes, which limits memory.
    pub max_decompressed_bytes: usize,
    /// `max.decompressed.message.bytes`, which limits each record of a compressed batch.
    pub max_decompressed_record_bytes: i32,
    /// True if a compressed batch may be accepted by its header and checksum alone. Its records
    /// are then not checked against the limits on decompressed sizes.
    pub trusts_compressed: bool,
}

/// Buffers and codec contexts that are reused for every batch. Each thread needs its own.
#[derive(Debug, Default)]
pub struct Codecs {
    decompressor: Decompressor,
    compressor: Compressor,
}

/// One batch of magic 2 as a client produced it, not yet validated.
#[derive(Debug, Clone)]
pub struct ProducedBatch {
    bytes: Bytes,
}

/// A validated batch, ready to get its offset and to be appended.
#[derive(Debug, Clone)]
pub struct ValidBatch {
    /// The batch with its final timestamps.
    pub batch: StampedBatch,
    /// The append time in ms since the Unix epoch if the topic uses it, else -1 (kafka-semantics
    /// 14).
    pub log_append_time: i64,
    /// False if no record has a key. The records of a trusted batch are not read, so they may.
    pub may_have_keys: bool,
}

impl ProducedBatch {
    /// Takes the record data of one partition in a Produce request, which must be exactly one batch
    /// of magic 2 (kafka-semantics 2). An incomplete batch after it is dropped, as in Kafka.
    /// `allows_zstd` is true for request version 7 and later.
    ///
    /// # Errors
    /// [`InvalidBatch::NotOneBatch`], [`Rejection::UnsupportedCompression`],
    /// [`Rejection::Corrupt`].
    pub fn new(record_data: &Bytes, allows_zstd: bool) -> Result<Self, Rejection> {
        let batch = BatchView::first(record_data).map_err(Rejection::unparsable)?;
        let batch = batch.ok_or(InvalidBatch::NotOneBatch)?;
        if !batch.is_v2() {
            return Err(InvalidBatch::NotOneBatch.into());
        }
        if !allows_zstd && batch.compression() == Ok(Compression::Zstd) {
            return Err(Rejection::UnsupportedCompression);
        }
        if BatchView::first(&record_data[batch.size()..])?.is_some() {
            return Err(InvalidBatch::NotOneBatch.into());
        }
        Ok(Self { bytes: record_data.slice(..batch.size()) })
    }

    pub fn header(&self) -> BatchHeader<'_> {
        *self.view()
    }

    fn view(&self) -> BatchView<'_> {
        BatchView::of_whole_v2(&self.bytes)
    }

    /// Validates the batch by the topic's rules at `now_ms` (ms since the Unix epoch): first the
    /// header, then the checksum, then every record. This is Kafka's order, so a batch with several
    /// errors gets the same answer. The records are neither copied nor changed, unless the topic
    /// has another codec or the records are numbered wrongly: then they go into a new batch
    /// (kafka-semantics 18, 19). [`ProduceRules::trusts_compressed`] can skip the records.
    ///
    /// # Errors
    /// The reason why the batch must not be appended.
    pub fn validate(
        &self,
        rules: &ProduceRules,
        now_ms: i64,
        codecs: &mut Codecs,
    ) -> Result<ValidBatch, Rejection> {
        let batch = self.view();
        if batch.base_offset() != 0 {
            return Err(InvalidBatch::BaseOffset(batch.base_offset()).into());
        }
        check_size(batch.size(), rules)?;
        batch.verify_crc()?;
        let compression = batch.compression()?;
        check_header(&batch)?;
        let check = RecordCheck { rules, now_ms, batch: &batch };
        let log_append_time = match rules.timestamp_type {
            TimestampType::CreateTime => NO_TIMESTAMP,
            TimestampType::LogAppendTime => now_ms,
        };
        let unchanged = |max_timestamp| {
            let mut stamped = StampedBatch::of_whole_v2(&self.bytes);
            stamped.stamp_timestamps(check.stamp(max_timestamp));
            stamped
        };
        if rules.trusts_compressed && check.is_header_enough(compression) {
            let batch = unchanged(batch.max_timestamp());
            return Ok(ValidBatch { batch, log_append_time, may_have_keys: true });
        }
        let Codecs { decompressor, compressor } = codecs;
        let records = batch.records_with(decompressor, rules.max_decompressed_bytes)?;
        let found = check.check(&records)?;
        let target = rules.compression.unwrap_or(Codec { compression, level: None });
        let batch = if target.compression == compression && found.is_consecutive {
            unchanged(found.max_timestamp)
        } else {
            let rebuilt = check.rebuild(&records, target, compressor)?;
            check_size(rebuilt.len(), rules)?;
            StampedBatch::of_whole_v2(&rebuilt)
        };
        Ok(ValidBatch { batch, log_append_time, may_have_keys: found.has_keys })
    }
}

fn check_size(size: usize, rules: &ProduceRules) -> Result<(), Rejection> {
    let limit = rules.max_message_bytes;
    if size > limit { Err(Rejection::TooLarge { size, limit }) } else { Ok(()) }
}

/// Checks the header alone (kafka-semantics 6 to 8).
fn check_header(batch: &BatchHeader<'_>) -> Result<(), InvalidBatch> {
    let last_offset_delta = batch.last_offset_delta();
    let record_count = batch.record_count().unwrap_or(0);
    if record_count <= 0 || i64::from(last_offset_delta) + 1 != i64::from(record_count) {
        return Err(InvalidBatch::Count { last_offset_delta, record_count });
    }
    if batch.is_control() {
        return Err(InvalidBatch::Control);
    }
    if batch.has_producer_id() && batch.base_sequence() < 0 {
        return Err(InvalidBatch::Sequence(batch.base_sequence()));
    }
    Ok(())
}

/// The facts that the check of valid records collects.
struct RecordSummary {
    max_timestamp: i64,
    /// True if the offset deltas are 0, 1, 2 and so on.
    is_consecutive: bool,
    has_keys: bool,
}

/// One pass over the records of a batch.
struct RecordCheck<'w> {
    rules: &'w ProduceRules,
    now_ms: i64,
    batch: &'w BatchView<'w>,
}

impl RecordCheck<'_> {
    /// Whether the header of a trusted batch shows that it respects the rules. If not, the records
    /// decide, so the errors are the same with and without trust.
    fn is_header_enough(&self, compression: Compression) -> bool {
        let Self { rules, now_ms, batch } = self;
        let has_valid_times = match rules.timestamp_type {
            TimestampType::LogAppendTime => true,
            // The header lacks the smallest timestamp, and some clients leave the largest unset.
            TimestampType::CreateTime => {
                rules.timestamp_before_max_ms == i64::MAX
                    && (1..=batch.max_timestamp()).contains(&batch.base_timestamp())
                    && batch.max_timestamp().saturating_sub(*now_ms) <= rules.timestamp_after_max_ms
            }
        };
        // Share groups work per offset, so a few bytes must not claim billions of offsets.
        let is_count_plausible = i64::from(batch.last_offset_delta()) < batch.size() as i64;
        has_valid_times
            && is_count_plausible
            && batch.timestamp_type() == TimestampType::CreateTime
            && !rules.compacted
            && compression != Compression::None
            && rules.compression.is_none_or(|codec| codec.compression == compression)
    }

    /// Checks every record (kafka-semantics 11 to 13). Allocates memory only for invalid records.
    fn check(&self, records: &Records<'_>) -> Result<RecordSummary, Rejection> {
        let mut found =
            RecordSummary { max_timestamp: NO_TIMESTAMP, is_consecutive: true, has_keys: false };
        let mut errors = Vec::new();
        let mut total = 0;
        let mut has_invalid_timestamp = false;
        let limit = match self.batch.compression()? {
            Compression::None => i32::MAX,
            _ => self.rules.max_decompressed_record_bytes,
        };
        for (index, record) in records.shapes().enumerate() {
            let record = record.map_err(Error::from)?;
            if record.body_size > limit {
                return Err(InvalidBatch::RecordSize { size: record.body_size, limit }.into());
            }
            if let Some(fault) = self.fault(&record) {
                total += 1;
                has_invalid_timestamp |= fault.is_timestamp();
                if errors.len() < RecordErrors::LISTED_MAX {
                    errors.push(RecordError { batch_index: index as i32, fault });
                }
            }
            found.max_timestamp = found.max_timestamp.max(record.timestamp);
            found.is_consecutive &= record.offset == index as i64;
            found.has_keys |= record.key_size >= 0;
        }
        if total > 0 {
            let errors = RecordErrors { errors, total, has_invalid_timestamp };
            return Err(Rejection::InvalidRecords(errors));
        }
        Ok(found)
    }

    #[inline]
    fn fault(&self, record: &RecordShape) -> Option<RecordFault> {
        if self.rules.compacted && record.key_size < 0 {
            return Some(RecordFault::NoKey);
        }
        let create_time = self.rules.timestamp_type == TimestampType::CreateTime;
        if create_time && record.timestamp != NO_TIMESTAMP {
            return self.timestamp_fault(record);
        }
        if self.batch.timestamp_type() == TimestampType::LogAppendTime {
            return Some(RecordFault::LogAppendTime {
                timestamp: record.timestamp,
                offset: record.offset,
                key_size: record.key_size.max(0) as usize,
                value_size: record.value_size.max(0) as usize,
            });
        }
        None
    }

    #[inline]
    fn timestamp_fault(&self, record: &RecordShape) -> Option<RecordFault> {
        let Self { rules, now_ms, .. } = self;
        let age = now_ms.wrapping_sub(record.timestamp);
        let is_in_range = age <= rules.timestamp_before_max_ms
            && age.wrapping_neg() <= rules.timestamp_after_max_ms;
        (!is_in_range).then(|| RecordFault::Timestamp {
            timestamp: record.timestamp,
            offset: record.offset,
            earliest: now_ms.wrapping_sub(rules.timestamp_before_max_ms),
            latest: now_ms.wrapping_add(rules.timestamp_after_max_ms),
        })
    }

    /// Returns the final timestamps of the batch (kafka-semantics 14, 15).
    fn stamp(&self, max_timestamp: i64) -> TimestampStamp {
        let timestamp_type = self.rules.timestamp_type;
        match timestamp_type {
            TimestampType::CreateTime => TimestampStamp { timestamp_type, max_timestamp },
            TimestampType::LogAppendTime => {
                TimestampStamp { timestamp_type, max_timestamp: self.now_ms }
            }
        }
    }

    /// Writes the records into a new batch with consecutive offsets and the codec `target`.
    fn rebuild(
        &self,
        records: &Records<'_>,
        target: Codec,
        compressor: &mut Compressor,
    ) -> Result<Bytes, Rejection> {
        let batch = self.batch;
        let mut builder = BatchBuilder::new(0).codec(target).producer(Producer {
            id: batch.producer_id(),
            epoch: batch.producer_epoch(),
            base_sequence: batch.base_sequence(),
        });
        if batch.is_transactional() {
            builder = builder.transactional();
        }
        if self.rules.timestamp_type == TimestampType::LogAppendTime {
            builder = builder.log_append_time(self.now_ms);
        }
        builder.reserve(records.uncompressed_size());
        for record in records {
            builder.push_view(builder.next_offset(), &record?);
        }
        Ok(builder.build_with(compressor))
    }
}
