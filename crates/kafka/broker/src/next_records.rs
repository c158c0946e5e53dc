//! Finds the record that a `read_committed` consumer would get next from an offset, for a time lag.
//!
//! A client asks in a tagged field of ListOffsets, and so downloads no records. `Describe` suffices, as
//! it does for a search by timestamp. The log is read on the blocking pool, up to a budget for each
//! request; the client asks again for what is left.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use records::{BatchHeader, BatchView, TimestampType, layout};
use replica::AbortedTransaction;
use replication::{Partition, ReadAsk, RemoteState, Visibility};
use wire::extension::Extension as _;
use wire::extensions::next_records_response::NextRecord;
use wire::extensions::{NextRecordsRequest, NextRecordsResponse};
use wire::messages::list_offsets_request::ListOffsetsPartition;
use wire::messages::list_offsets_response::ListOffsetsTopicResponse;
use wire::{ErrorCode, FileRange};

use crate::error_map;
use crate::state::Broker;

/// No search of a request starts after this many bytes were read or decompressed.
const REQUEST_BYTES: usize = 1 << 20;
/// What a search is charged for its look-up in the index.
const LOOKUP_BYTES: usize = 1 << 10;
/// A search passes over at most this many bytes of markers and aborted batches.
const SEARCH_BYTES: u32 = 1 << 20;
/// The pause between attempts while a chunk is downloaded from tiered storage.
const LOADING_PAUSE: Duration = Duration::from_millis(10);

/// The partitions of a request that have the tagged field.
#[derive(Default)]
pub(crate) struct NextRecords(Vec<PartitionSearch>);

struct PartitionSearch {
    /// The positions of its topic and partition in the response.
    position: (usize, usize),
    replica: Result<Arc<Partition>, ErrorCode>,
    offsets: Vec<i64>,
    response: NextRecordsResponse,
    bytes_read: usize,
    is_loading: bool,
}

impl NextRecords {
    /// Adds a partition that the sender may describe, if its tagged field asks for records.
    pub(crate) fn add(
        &mut self,
        broker: &Broker,
        topic: &str,
        partition: &ListOffsetsPartition,
        position: (usize, usize),
    ) {
        let tags = &partition.unknown_tagged_fields;
        let Some(request) = NextRecordsRequest::from_tags(tags) else { return };
        let index = partition.partition_index;
        let replica = match &request {
            Ok(_) => broker.replicas.get(topic, index).map_err(|error| error_map::lookup(&error)),
            Err(_) => Err(ErrorCode::InvalidRequest),
        };
        self.0.push(PartitionSearch {
            position,
            replica,
            offsets: request.map(|it| it.offsets).unwrap_or_default(),
            response: NextRecordsResponse::default(),
            bytes_read: 0,
            is_loading: false,
        });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Searches, and adds the results to the response. If all records are still in tiered storage, it
    /// waits for them as long as a fetch would.
    pub(crate) async fn respond(
        mut self,
        broker: &Broker,
        topics: &mut [ListOffsetsTopicResponse],
    ) {
        let env = &broker.env;
        let wait_ms = broker.config().remote_log.fetch_max_wait_ms.unsigned_abs();
        let deadline = env.now() + Duration::from_millis(wait_ms.into());
        loop {
            self = env.blocking(move || self.search()).await;
            let is_waiting = self.0.iter().any(|it| it.is_loading)
                && !self.0.iter().any(PartitionSearch::has_advanced);
            if !is_waiting || env.now() >= deadline {
                break;
            }
            env.sleep(LOADING_PAUSE).await;
        }
        for PartitionSearch { position: (topic, partition), response, .. } in self.0 {
            let partition = &mut topics[topic].partitions[partition];
            partition.unknown_tagged_fields = response.to_tags().unwrap_or_default();
        }
    }

    fn search(mut self) -> Self {
        let mut budget = REQUEST_BYTES;
        for search in &mut self.0 {
            search.response = NextRecordsResponse::default();
            search.bytes_read = 0;
            search.is_loading = false;
            if let Err(error) = search.run(budget) {
                search.response.error_code = error.code();
            }
            search.response.bytes_read = search.bytes_read as i64;
            budget = budget.saturating_sub(search.bytes_read);
        }
        self
    }
}

impl PartitionSearch {
    fn has_advanced(&self) -> bool {
        let mut results = self.response.records.iter().zip(&self.offsets);
        results.any(|(record, from)| record.is_found || record.offset > *from)
    }

    fn run(&mut self, budget: usize) -> Result<(), ErrorCode> {
        let replica = self.replica.clone()?;
        while let Some(&offset) = self.offsets.get(self.response.records.len())
            && self.bytes_read < budget
        {
            self.bytes_read += LOOKUP_BYTES;
            let record = self.find(&replica, offset)?;
            self.response.records.push(record);
        }
        Ok(())
    }

    fn find(&mut self, replica: &Partition, offset: i64) -> Result<NextRecord, ErrorCode> {
        let ask = ReadAsk {
            offset,
            max_bytes: SEARCH_BYTES,
            at_least_one_batch: true,
            visibility: Visibility::LastStable,
            current_leader_epoch: None,
            last_fetched_epoch: None,
            follower: None,
            from_any_replica: false,
        };
        let outcome = replica.read(&ask).map_err(|error| error_map::read(&error))?;
        self.response.last_stable_offset = outcome.last_stable_offset;
        self.is_loading |= outcome.remote == Some(RemoteState::Loading);
        let Some(range) = outcome.range else { return Ok(not_found(offset)) };
        let mut scan = Scan {
            range,
            aborted: outcome.aborted_transactions.unwrap_or_default(),
            decompressed_bytes_max: replica.produce_rules().max_decompressed_bytes,
            bytes_read: &mut self.bytes_read,
        };
        scan.next_record(offset).map_err(|error| match error {
            ScanError::Io(_) => ErrorCode::KafkaStorageError,
            ScanError::Records(_) => ErrorCode::CorruptMessage,
        })
    }
}

#[derive(Debug, thiserror::Error)]
enum ScanError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Records(#[from] records::Error),
}

/// Goes from header to header, and reads a batch only if its header does not tell the result.
struct Scan<'a> {
    /// The batches that are left. The last one may be cut off.
    range: FileRange,
    aborted: Vec<AbortedTransaction>,
    decompressed_bytes_max: usize,
    bytes_read: &'a mut usize,
}

impl Scan<'_> {
    fn next_record(&mut self, mut offset: i64) -> Result<NextRecord, ScanError> {
        loop {
            let bytes = self.read(layout::BATCH_OVERHEAD)?;
            let header = BatchHeader::parse(&bytes)?;
            let Some(header) = header.filter(|it| it.size() as u64 <= self.range.len) else {
                return Ok(not_found(offset));
            };
            if header.last_offset() >= offset && !header.is_control() && !self.is_aborted(&header) {
                if let Some(record) = by_header(&header, offset) {
                    return Ok(record);
                }
                if let Some(record) = self.in_batch(header.size(), offset)? {
                    return Ok(record);
                }
            }
            offset = offset.max(header.next_offset());
            self.range.offset += header.size() as u64;
            self.range.len -= header.size() as u64;
        }
    }

    fn is_aborted(&self, header: &BatchHeader<'_>) -> bool {
        header.is_transactional()
            && self.aborted.iter().any(|it| {
                it.producer_id == header.producer_id()
                    && (it.first_offset..=it.last_offset).contains(&header.last_offset())
            })
    }

    /// The first record at or above `offset` in the next batch; compaction may have left none.
    fn in_batch(&mut self, size: usize, offset: i64) -> Result<Option<NextRecord>, ScanError> {
        let bytes = self.read(size)?;
        let Some(batch) = BatchView::first(&bytes)? else { return Ok(None) };
        batch.verify_crc()?;
        let records = batch.records(self.decompressed_bytes_max)?;
        *self.bytes_read += records.uncompressed_size().saturating_sub(size);
        for record in &records {
            let record = record?;
            if record.offset >= offset {
                return Ok(Some(found(record.offset, record.timestamp)));
            }
        }
        Ok(None)
    }

    /// Reads the beginning of the range.
    fn read(&mut self, len_max: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.range.len.min(len_max as u64) as usize];
        if !bytes.is_empty() {
            self.range.source.read_range(self.range.offset, &mut bytes)?;
        }
        *self.bytes_read += bytes.len();
        Ok(bytes)
    }
}

/// The first record at or above `offset` in a batch that ends there or later, if its header tells.
fn by_header(header: &BatchHeader<'_>, offset: i64) -> Option<NextRecord> {
    // After compaction, records may be missing, and the base timestamp may be a delete horizon.
    let count = header.record_count().filter(|_| header.is_v2())?;
    let is_complete = i64::from(count) == i64::from(header.last_offset_delta()) + 1;
    if !is_complete || header.delete_horizon_ms().is_some() {
        return None;
    }
    let offset = offset.max(header.base_offset());
    if header.timestamp_type() == TimestampType::LogAppendTime {
        return Some(found(offset, header.max_timestamp()));
    }
    (offset == header.base_offset()).then(|| found(offset, header.base_timestamp()))
}

fn found(offset: i64, timestamp: i64) -> NextRecord {
    NextRecord { is_found: true, offset, timestamp, ..NextRecord::default() }
}

fn not_found(offset: i64) -> NextRecord {
    NextRecord { offset, ..NextRecord::default() }
}
