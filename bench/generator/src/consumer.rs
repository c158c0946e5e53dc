//! A consumer with the Java client's default limits and a fetch session, for one leader.

use std::time::Instant;

use wire::messages::FetchRequest;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::{ApiKey, Records};

use crate::Result;
use crate::connection::{Connection, check, retry};
use crate::topic::Leader;

const MAX_WAIT_MS: i32 = 500;
const MAX_BYTES: i32 = 50 << 20;
const PARTITION_MAX_BYTES: i32 = 1 << 20;
/// The epoch that closes a session, or asks for none.
const NO_SESSION: i32 = -1;

/// All lists are in the order of the leader's partitions.
pub(crate) struct Consumer<'a> {
    connection: Connection,
    leader: &'a Leader,
}

impl<'a> Consumer<'a> {
    pub(crate) fn open(leader: &'a Leader) -> Result<Self> {
        Ok(Self { connection: Connection::open(&leader.address)?, leader })
    }

    pub(crate) fn high_watermarks(&mut self) -> Result<Vec<i64>> {
        let starts = (0..self.leader.partitions.len()).map(|position| (position, 0));
        let request = self.request(starts, 0, NO_SESSION);
        let request = FetchRequest { max_wait_ms: 0, max_bytes: 1, ..request };
        retry(|| {
            let response = self.connection.call(&request)?;
            let mut ends = vec![0; self.leader.partitions.len()];
            for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
                check(ApiKey::Fetch, data.error_code)?;
                ends[self.position(data.partition_index)?] = data.high_watermark;
            }
            Ok(ends)
        })
    }

    /// Reads from `offsets` to `ends`. Returns when each batch arrived.
    pub(crate) fn run(&mut self, mut offsets: Vec<i64>, ends: &[i64]) -> Result<Vec<Vec<Instant>>> {
        let mut arrivals = vec![Vec::new(); offsets.len()];
        let (mut session_id, mut epoch, mut changed) = (0, 0, Vec::new());
        while offsets != ends {
            if session_id == 0 {
                (epoch, changed) = (0, (0..offsets.len()).collect());
            }
            let wanted = changed.drain(..).map(|position| (position, offsets[position]));
            let response = self.connection.call(&self.request(wanted, session_id, epoch))?;
            let now = Instant::now();
            check(ApiKey::Fetch, response.error_code)?;
            (session_id, epoch) = (response.session_id, epoch + 1);
            for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
                check(ApiKey::Fetch, data.error_code)?;
                let position = self.position(data.partition_index)?;
                let bytes = data.records.as_ref().and_then(Records::as_bytes);
                let Some(bytes) = bytes.filter(|bytes| !bytes.is_empty()) else { continue };
                for batch in records::batches(bytes) {
                    let (batch, expected) = (batch?, offsets[position]);
                    if batch.base_offset() != expected || batch.next_offset() > ends[position] {
                        let found = batch.base_offset();
                        return Err(format!("unexpected batch at {found} after {expected}").into());
                    }
                    offsets[position] = batch.next_offset();
                    arrivals[position].push(now);
                }
                changed.push(position);
            }
        }
        let close = self.request(std::iter::empty(), session_id, NO_SESSION);
        self.connection.call(&FetchRequest { max_wait_ms: 0, ..close })?;
        Ok(arrivals)
    }

    fn position(&self, partition: i32) -> Result<usize> {
        let found = self.leader.partitions.binary_search(&partition);
        found.map_err(|_| format!("unexpected partition {partition}").into())
    }

    fn request(
        &self,
        offsets: impl Iterator<Item = (usize, i64)>,
        session_id: i32,
        session_epoch: i32,
    ) -> FetchRequest {
        let partitions = offsets.map(|(position, fetch_offset)| FetchPartition {
            partition: self.leader.partitions[position],
            fetch_offset,
            partition_max_bytes: PARTITION_MAX_BYTES,
            ..Default::default()
        });
        let (topic_id, partitions) = (self.leader.topic_id, partitions.collect());
        let topic = FetchTopic { topic_id, partitions, ..Default::default() };
        FetchRequest {
            max_wait_ms: MAX_WAIT_MS,
            min_bytes: 1,
            max_bytes: MAX_BYTES,
            session_id,
            session_epoch,
            topics: if topic.partitions.is_empty() { Vec::new() } else { vec![topic] },
            ..Default::default()
        }
    }
}
