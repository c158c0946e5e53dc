//! A cleaning of batches that the caller reads and writes: those in tiered storage.

use records::{Error, batches};
use replica::AbortedTransaction;

use super::cleaning::{CleaningOptions, note_keys};
use super::filter::{self, Filter, Rules};
use super::offset_map::OffsetMap;
use super::transactions::Transactions;
use crate::log::Log;
use crate::log::offset_for_time::DECOMPRESSED_MAX;

/// First [`map`](Self::map) takes the dirty batches, then [`clean`](Self::clean) takes all of them
/// from the log start, both in order and with verified checksums. Each call receives exactly the
/// aborted transactions that overlap its batches.
pub struct StreamCleaning {
    first_dirty_offset: i64,
    first_unread_offset: i64,
    options: CleaningOptions,
    map: OffsetMap,
    mapped_transactions: Transactions,
    filter: Filter,
}

impl StreamCleaning {
    pub fn new(log: &Log, dirty: std::ops::Range<i64>, options: CleaningOptions) -> Self {
        let entries_max = u64::try_from(dirty.end - dirty.start).unwrap_or(0);
        let mut filter = Filter::new(filter::last_records(&log.producers));
        // Objects have no modification time to derive their age from.
        filter.retain_legacy_tombstones = true;
        Self {
            first_dirty_offset: dirty.start,
            first_unread_offset: i64::MAX,
            options,
            map: OffsetMap::new(
                options.map_bytes,
                options.load_factor,
                entries_max,
                &options.hash_key,
            ),
            mapped_transactions: Transactions::default(),
            filter,
        }
    }

    /// Keeps the tombstones from this offset on longer, since a group has not read them.
    pub fn set_first_unread_offset(&mut self, offset: i64) {
        self.first_unread_offset = offset;
    }

    /// Adds keys to the offset map. Returns whether all of them fit.
    pub fn map(&mut self, bytes: &[u8], aborted: Vec<AbortedTransaction>) -> Result<bool, Error> {
        let (transactions, first) = (&mut self.mapped_transactions, self.first_dirty_offset);
        transactions.expect(aborted);
        for batch in batches(bytes) {
            let decompressor = &mut self.filter.decompressor;
            let has_room = note_keys(&mut self.map, transactions, &batch?, first, |batch| {
                batch.records_with(decompressor, DECOMPRESSED_MAX)
            })?;
            if !has_room {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The offset after the last one that was mapped.
    pub fn mapped_end(&self) -> i64 {
        self.map.latest_offset() + 1
    }

    /// Returns the retained part of the batches, and the entries for the transaction index. The
    /// batch that ends at `segment_end` keeps at least its header.
    pub fn clean(
        &mut self,
        bytes: &[u8],
        aborted: Vec<AbortedTransaction>,
        segment_end: i64,
    ) -> Result<(Vec<u8>, Vec<AbortedTransaction>), Error> {
        let CleaningOptions { now_ms, delete_retention_ms, horizon_delay_ms, .. } = self.options;
        let rules = Rules {
            now_ms,
            delete_retention_ms,
            horizon_delay_ms,
            upper_bound_offset: segment_end,
        };
        self.filter.transactions.expect(aborted);
        let mut kept = Vec::new();
        for batch in batches(bytes) {
            let batch = batch?;
            let rules = rules.of_batch(&batch, self.first_unread_offset);
            kept.extend_from_slice(self.filter.filter(&batch, &self.map, &rules)?.bytes(&batch));
        }
        Ok((kept, self.filter.transactions.take_retained()))
    }
}
