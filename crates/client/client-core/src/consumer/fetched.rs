//! Fetched records that the consumer has not returned yet.

use std::collections::VecDeque;

use bytes::Bytes;
use records::{BatchView, Compression, Record, TimestampType, batches};
use wire::Str;
use wire::messages::fetch_response::AbortedTransaction;

use super::config::{ConsumerConfig, Isolation};
use super::record::ConsumedRecord;
use crate::error::Error;
use crate::raw_fetch::Aborted;

/// The error message of the Java client.
const NO_COMPLETE_RECORD: &str = "Failed to make progress reading messages. Received a non-empty fetch \
                             response from the server, but no complete records were found.";

/// The fetched data of one partition. Only one batch at a time is decompressed.
#[derive(Debug)]
pub(crate) struct Fetched {
    bytes: Bytes,
    aborted: Aborted,
    ready: VecDeque<Record>,
    /// The timestamp type of the last batch that was read.
    timestamp_type: Option<TimestampType>,
    leader_epoch: i32,
    /// True until a batch is found.
    is_first: bool,
    /// The next offset after the records that are ready.
    next_offset: i64,
    /// Whether compaction has removed records before or in a batch that was read.
    pub(crate) has_holes: bool,
    /// For the result of a search: the offset after the batches that it has left out.
    searched_to: Option<i64>,
}

impl Fetched {
    pub(crate) fn new(
        bytes: Bytes,
        position: i64,
        aborted: Option<Vec<AbortedTransaction>>,
    ) -> Self {
        Self {
            bytes,
            aborted: Aborted::new(aborted),
            ready: VecDeque::new(),
            timestamp_type: None,
            leader_epoch: records::NO_PARTITION_LEADER_EPOCH,
            is_first: true,
            next_offset: position,
            has_holes: false,
            searched_to: None,
        }
    }

    /// Takes the batches that a search has found from `position` to `end`, perhaps none.
    pub(super) fn searched(bytes: Bytes, position: i64, end: i64) -> Self {
        let position = if bytes.is_empty() { position.max(end) } else { position };
        Self { searched_to: Some(end), ..Self::new(bytes, position, None) }
    }

    /// Returns the leader epoch of the record before the position. A search does not tell it.
    pub(crate) fn leader_epoch(&self) -> i32 {
        match self.searched_to {
            Some(_) => records::NO_PARTITION_LEADER_EPOCH,
            None => self.leader_epoch,
        }
    }

    /// Returns whether all records have been returned.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.ready.is_empty() && self.bytes.is_empty()
    }

    /// Returns the next record, and the offset after it. Without a record, all have been returned.
    pub(crate) fn next(
        &mut self,
        (topic, partition): (&Str, i32),
        config: &ConsumerConfig,
    ) -> Result<(Option<ConsumedRecord>, i64), Error> {
        loop {
            if let Some(record) = self.ready.pop_front() {
                let next = if self.ready.is_empty() { self.next_offset } else { record.offset + 1 };
                let record = ConsumedRecord {
                    topic: topic.clone(),
                    partition,
                    offset: record.offset,
                    timestamp: record.timestamp,
                    timestamp_type: self.timestamp_type,
                    leader_epoch: self.leader_epoch,
                    delivery_count: None,
                    key: record.key,
                    value: record.value,
                    headers: record.headers,
                };
                return Ok((Some(record), next));
            }
            if self.is_exhausted() {
                return Ok((None, self.next_offset));
            }
            self.read_batch((topic, partition), config)?;
        }
    }

    /// Returns whole batches until they have `max.poll.records` records, and the offset after them.
    /// The records before an invalid batch are returned first; the next call returns the error.
    pub(crate) fn take(
        &mut self,
        at: (&Str, i32),
        config: &ConsumerConfig,
    ) -> Result<(Vec<Record>, i64), Error> {
        while self.ready.len() < config.poll_records_max && !self.bytes.is_empty() {
            match self.read_batch(at, config) {
                Ok(()) => {}
                Err(error) if self.ready.is_empty() => return Err(error),
                Err(_) => break,
            }
        }
        Ok((std::mem::take(&mut self.ready).into(), self.next_offset))
    }

    /// Adds the records of the next batch to those that are ready: all of them, or none.
    fn read_batch(
        &mut self,
        (topic, partition): (&Str, i32),
        config: &ConsumerConfig,
    ) -> Result<(), Error> {
        let (bytes, offset) = (self.bytes.clone(), self.next_offset);
        let corrupt =
            |source| Error::Corrupt { topic: topic.to_string(), partition, offset, source };
        let Some(batch) = batches(&bytes).next().transpose().map_err(corrupt)? else {
            if self.is_first {
                // Another request would return the same data, since a server always sends the
                // first batch as a whole.
                return Err(corrupt(records::Error::Record(NO_COMPLETE_RECORD)));
            }
            self.bytes = Bytes::new();
            return Ok(());
        };
        let before = self.ready.len();
        if let Err(error) = self.read(config, &batch) {
            self.ready.truncate(before);
            return Err(corrupt(error));
        }
        self.is_first = false;
        self.timestamp_type = (batch.magic() > 0).then(|| batch.timestamp_type());
        self.leader_epoch = batch.partition_leader_epoch();
        if let Some(count) = batch.record_count() {
            let first = offset.min(batch.base_offset());
            self.has_holes |= first.saturating_add(count.into()) < batch.next_offset();
        }
        self.bytes = bytes.slice(batch.size()..);
        self.next_offset = self.next_offset.max(batch.next_offset());
        if let Some(end) = self.searched_to.filter(|_| self.bytes.is_empty()) {
            self.next_offset = self.next_offset.max(end);
        }
        Ok(())
    }

    fn read(
        &mut self,
        config: &ConsumerConfig,
        batch: &BatchView<'_>,
    ) -> Result<(), records::Error> {
        if config.check_crcs {
            batch.verify_crc()?;
        }
        let records = batch.records(config.decompressed_bytes_max)?;
        let is_aborted = self.aborted.pass(batch)?;
        if batch.is_control() || is_aborted && config.isolation == Isolation::ReadCommitted {
            return Ok(());
        }
        // In this case the records share the memory of the response and are not copied.
        let is_plain = batch.is_v2() && batch.compression()? == Compression::None;
        for record in &records {
            let record = record?;
            if record.offset >= self.next_offset {
                let record =
                    if is_plain { record.to_record_of(&self.bytes) } else { record.to_record() };
                self.ready.push_back(record);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use records::{BatchBuilder, EndTxnMarker, Producer};

    use super::*;

    fn batch(base_offset: i64, values: &[&str], producer_id: Option<i64>) -> Bytes {
        let mut builder = BatchBuilder::new(base_offset);
        if let Some(id) = producer_id {
            builder = builder.producer(Producer { id, epoch: 0, base_sequence: 0 }).transactional();
        }
        for value in values {
            builder.push_key_value(7, None, Some(value.as_bytes()));
        }
        builder.build()
    }

    fn marker(offset: i64, producer_id: i64, committed: bool) -> Bytes {
        let marker = EndTxnMarker { committed, coordinator_epoch: 0 };
        let mut bytes = marker.batch(producer_id, 0, 7).to_vec();
        bytes[..8].copy_from_slice(&offset.to_be_bytes());
        bytes.into()
    }

    fn read(mut fetched: Fetched, isolation: Isolation) -> (Vec<String>, i64) {
        let config = ConsumerConfig { isolation, ..ConsumerConfig::default() };
        let mut values = Vec::new();
        loop {
            match fetched.next((&Str::from("t"), 0), &config).unwrap() {
                (Some(record), _) => {
                    let value = record.value.unwrap();
                    values.push(String::from_utf8(value.to_vec()).unwrap());
                }
                (None, next) => return (values, next),
            }
        }
    }

    #[test]
    fn records_before_the_position_and_partial_batches_are_passed_over() {
        let mut bytes = batch(10, &["a", "b", "c"], None).to_vec();
        bytes.extend_from_slice(&batch(13, &["d"], None)[..40]);
        let fetched = Fetched::new(bytes.into(), 11, None);
        assert_eq!(
            read(fetched, Isolation::ReadUncommitted),
            (vec!["b".to_owned(), "c".to_owned()], 13)
        );
    }

    #[test]
    fn aborted_records_are_left_out_where_only_committed_ones_are_read() {
        let mut bytes = batch(0, &["aborted"], Some(1)).to_vec();
        bytes.extend_from_slice(&batch(1, &["other"], Some(2)));
        bytes.extend_from_slice(&marker(2, 1, false));
        bytes.extend_from_slice(&batch(3, &["later"], Some(1)));
        let aborted =
            AbortedTransaction { producer_id: 1, first_offset: 0, ..AbortedTransaction::default() };
        let fetched = || Fetched::new(Bytes::from(bytes.clone()), 0, Some(vec![aborted.clone()]));
        let committed = vec!["other".to_owned(), "later".to_owned()];
        assert_eq!(read(fetched(), Isolation::ReadCommitted), (committed, 4));
        assert_eq!(read(fetched(), Isolation::ReadUncommitted).0.len(), 3);
    }

    #[test]
    fn a_transaction_of_which_only_the_marker_is_left_does_not_hide_the_next() {
        let mut bytes = marker(5, 1, false).to_vec();
        bytes.extend_from_slice(&batch(6, &["later"], Some(1)));
        bytes.extend_from_slice(&marker(7, 1, true));
        let aborted =
            AbortedTransaction { producer_id: 1, first_offset: 3, ..AbortedTransaction::default() };
        let fetched = Fetched::new(bytes.into(), 0, Some(vec![aborted]));
        assert_eq!(read(fetched, Isolation::ReadCommitted), (vec!["later".to_owned()], 8));
    }

    #[test]
    fn bytes_that_are_no_batch_are_an_error() {
        let mut broken = batch(0, &["a"], None).to_vec();
        let last = broken.len() - 1;
        broken[last] ^= 1;
        let mut fetched = Fetched::new(broken.into(), 0, None);
        let result = fetched.next((&Str::from("t"), 3), &ConsumerConfig::default());
        assert!(matches!(result, Err(Error::Corrupt { partition: 3, .. })));
        let cut = batch(0, &["a"], None).slice(..40);
        let result =
            Fetched::new(cut, 0, None).next((&Str::from("t"), 3), &ConsumerConfig::default());
        assert!(matches!(result, Err(Error::Corrupt { partition: 3, .. })));
    }
}
