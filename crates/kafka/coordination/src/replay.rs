//! Replaying batches of a log into a shard that does not serve yet (kafka-semantics 110).

use bytes::Bytes;
use coordinator::{Shard, StoredRecord};
use records::{BatchView, EndTxnMarker, RecordView};

use crate::driver::Common;
use crate::log::ShardLog;

/// The maximum decompressed size of a batch, in bytes. Batches of coordinators are small; this is
/// far above what Kafka writes.
const DECOMPRESSED_MAX: usize = 256 << 20;
/// The maximum number of unreadable records that are logged individually. The rest are only
/// counted.
const NAMED_MAX: u64 = 20;
/// The maximum number of key bytes in a log message.
const KEY_SHOWN_MAX: usize = 300;

/// A shard, and how far its log is replayed.
pub(crate) struct Replay<S: Shard> {
    name: String,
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
    /// Records that cannot be read.
    pub(crate) unreadable: u64,
    pub(crate) bytes: u64,
}

impl<S: Shard> Replay<S> {
    /// Begins with an empty shard at the start of a log.
    pub(crate) fn new(common: &Common<S>, partition: i32, log: &dyn ShardLog) -> Self {
        Self {
            name: format!("{}-{partition}", S::TOPIC),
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
    ) -> Result<Self, String> {
        let now_ms = common.env.clock().wall_ms();
        let _permit = common.loads.acquire().await;
        common
            .env
            .blocking(move || self.replay(&bytes, high_watermark, now_ms).map(|()| self))
            .await
    }

    fn replay(&mut self, bytes: &Bytes, high_watermark: i64, now_ms: i64) -> Result<(), String> {
        for batch in records::batches(bytes) {
            let batch =
                batch.map_err(|error| format!("after offset {}: {error}", self.next_offset))?;
            // The shard drops its rollback state for committed records.
            self.shard.committed(high_watermark);
            self.replay_batch(bytes, &batch, now_ms).map_err(|error| {
                format!("in the batch at offset {}: {error}", batch.base_offset())
            })?;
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
    ) -> Result<(), String> {
        batch.verify_crc().map_err(|error| error.to_string())?;
        let records = batch.records(DECOMPRESSED_MAX).map_err(|error| error.to_string())?;
        for record in &records {
            let record = record.map_err(|error| error.to_string())?;
            self.next_new_offset += i64::from(record.offset == self.next_new_offset);
            if batch.is_control() {
                let marker = EndTxnMarker::read(&record).map_err(|error| error.to_string())?;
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
                Err(error) => self.leave_out(&record, &error.to_string()),
            }
        }
        Ok(())
    }

    /// Logs and skips an unreadable record. It stays in the log, and the other records still apply.
    fn leave_out(&mut self, record: &RecordView<'_>, reason: &str) {
        self.counts.unreadable += 1;
        if self.counts.unreadable <= NAMED_MAX {
            let key = record.key.unwrap_or_default();
            // The raw key contains the group id or the transactional id.
            let key = key[..key.len().min(KEY_SHOWN_MAX)].escape_ascii();
            let (shard, offset) = (&self.name, record.offset);
            tracing::error!(
                shard,
                offset,
                %key,
                reason,
                "skipping an unreadable coordinator record"
            );
        }
    }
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
