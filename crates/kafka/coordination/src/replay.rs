//! Replaying batches of a log into a shard that does not serve yet (kafka-semantics 110).

use bytes::Bytes;
use coordinator::{Shard, StoredRecord};
use records::{BatchView, EndTxnMarker, RecordView};

use crate::driver::Common;
use crate::log::ShardLog;

/// The maximum decompressed size of a batch, in bytes. Batches of coordinators are small; this is
/// far above what Kafka writes.
const DECOMPRESSED_MAX: usize = 256 << 20;
/// The maximum number of key bytes in a log message.
const KEY_SHOWN_MAX: usize = 300;

/// A shard, and how far its log is replayed.
pub(crate) struct Replay<S: Shard> {
    pub(crate) shard: S,
    pub(crate) next_offset: i64,
    /// Where the log ended when the replay began, or the first offset after it that was not seen.
    next_new_offset: i64,
    pub(crate) counts: Counts,
}

#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) records: u64,
    /// Records of types that are not known.
    pub(crate) skipped: u64,
    pub(crate) bytes: u64,
}

/// Why a replay has ended.
#[derive(Debug, thiserror::Error)]
#[error("at offset {offset}: {reason}")]
pub(crate) struct Failure {
    offset: i64,
    reason: String,
    /// Whether the batch is intact, but a record of it makes no sense.
    is_undecodable: bool,
}

impl Failure {
    fn corrupt(offset: i64, reason: impl ToString) -> Self {
        Self { offset, reason: reason.to_string(), is_undecodable: false }
    }

    /// Has the log withhold a record that cannot be decoded, until an operator gives it up. Without it, a
    /// shard could serve an offset or a transaction that is outdated. Returns whether the log does.
    pub(crate) async fn reject(&self, log: &dyn ShardLog) -> bool {
        self.is_undecodable && log.reject(self.offset, self.reason.clone()).await
    }
}

impl<S: Shard> Replay<S> {
    /// Begins with an empty shard at the start of a log.
    pub(crate) fn new(common: &Common<S>, log: &dyn ShardLog) -> Self {
        Self {
            shard: common.new_shard(),
            next_offset: log.log_start_offset(),
            next_new_offset: log.log_end_offset(),
            counts: Counts::default(),
        }
    }

    /// Whether the replay has seen every record below `offset` that was appended since it began. If
    /// compaction was faster, it may have missed the tombstone of a record that it has seen.
    pub(crate) fn has_seen_all_below(&self, offset: i64) -> bool {
        self.next_new_offset >= offset
    }

    /// Replays whole batches. It does so on another thread, because other shards are served on this
    /// one.
    ///
    /// # Errors
    /// What is wrong with a batch, and where.
    pub(crate) async fn advance(
        mut self,
        common: &Common<S>,
        bytes: Bytes,
        high_watermark: i64,
    ) -> Result<Self, Failure> {
        let now_ms = common.env.clock().wall_ms();
        let _permit = common.loads.acquire().await;
        common
            .env
            .blocking(move || self.replay(&bytes, high_watermark, now_ms).map(|()| self))
            .await
    }

    fn replay(&mut self, bytes: &Bytes, high_watermark: i64, now_ms: i64) -> Result<(), Failure> {
        for batch in records::batches(bytes) {
            let batch = batch.map_err(|error| Failure::corrupt(self.next_offset, error))?;
            // The shard drops its rollback state for committed records.
            self.shard.committed(high_watermark);
            self.replay_batch(bytes, &batch, now_ms)?;
            self.next_offset = batch.next_offset();
            self.counts.bytes += batch.size() as u64;
        }
        Ok(())
    }

    fn replay_batch(
        &mut self,
        bytes: &Bytes,
        batch: &BatchView<'_>,
        now_ms: i64,
    ) -> Result<(), Failure> {
        let corrupt = |error: records::Error| Failure::corrupt(batch.base_offset(), error);
        batch.verify_crc().map_err(corrupt)?;
        let records = batch.records(DECOMPRESSED_MAX).map_err(corrupt)?;
        for record in &records {
            let record = record.map_err(corrupt)?;
            self.next_new_offset += i64::from(record.offset == self.next_new_offset);
            if batch.is_control() {
                let marker = EndTxnMarker::read(&record).map_err(corrupt)?;
                if let Some(marker) = marker {
                    let producer_id = batch.producer_id();
                    self.shard.replay_marker(record.offset, producer_id, marker.committed);
                }
                continue;
            }
            let producer_id = batch.is_transactional().then(|| batch.producer_id());
            let part = |part: &[u8]| part_of(bytes, part);
            let (key, value) = (record.key.map(part), record.value.map(part));
            match S::Record::decode(key.as_ref(), value.as_ref()) {
                Ok(Some(decoded)) => {
                    self.shard.replay(record.offset, producer_id, decoded, now_ms);
                    self.counts.records += 1;
                }
                // Written by a newer broker, or during an aborted upgrade.
                Ok(None) => self.counts.skipped += 1,
                Err(error) => return Err(undecodable(&record, &error.to_string())),
            }
        }
        Ok(())
    }
}

/// Why a record cannot be decoded. Its raw key contains the group ID or the transactional ID.
fn undecodable(record: &RecordView<'_>, reason: &str) -> Failure {
    let key = record.key.unwrap_or_default();
    let key = key[..key.len().min(KEY_SHOWN_MAX)].escape_ascii();
    let reason = format!("the coordinator cannot decode the record with the key {key}: {reason}");
    Failure { offset: record.offset, reason, is_undecodable: true }
}

/// A part of a record. It shares memory with the bytes that were read, unless the batch was
/// compressed.
fn part_of(bytes: &Bytes, part: &[u8]) -> Bytes {
    if bytes.as_ptr_range().contains(&part.as_ptr()) {
        bytes.slice_ref(part)
    } else {
        Bytes::copy_from_slice(part)
    }
}
