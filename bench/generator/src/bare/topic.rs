//! Produce and Fetch of the bare server.

use std::path::Path;

use parking_lot::Mutex;
use records::{BatchView, StampedBatch};
use wire::messages::create_topics_request::CreatableTopic;
use wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use wire::messages::produce_request::TopicProduceData;
use wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use wire::messages::{FetchRequest, FetchResponse, ProduceResponse};
use wire::{Records, Str};

use super::output::Responder;
use super::storage::{Kind, Storage};
use crate::Result;

pub(super) struct Topic {
    pub(super) name: Str,
    pub(super) partition_count: i32,
    state: Mutex<State>,
}

struct State {
    logs: Vec<Log>,
    /// Fetches that found no records. The next producer answers them, which wakes no thread.
    waiting: Vec<(FetchRequest, Responder)>,
}

struct Log {
    storage: Storage,
    /// The offset and position of each batch, and of the end.
    index: Vec<(i64, u64)>,
}

impl Topic {
    pub(super) fn create(wanted: &CreatableTopic, directory: &Path, kind: Kind) -> Result<Self> {
        let logs = (0..wanted.num_partitions).map(|partition| {
            let path = directory.join(format!("{}-{partition}.log", wanted.name));
            Ok(Log { storage: Storage::create(path, kind)?, index: vec![(0, 0)] })
        });
        let state = Mutex::new(State { logs: logs.collect::<Result<_>>()?, waiting: Vec::new() });
        Ok(Self { name: wanted.name.detach(), partition_count: wanted.num_partitions, state })
    }

    pub(super) fn produce(&self, data: &TopicProduceData, responder: &Responder) -> Result<()> {
        let (mut state, mut partition_responses) = (self.state.lock(), Vec::new());
        for data in &data.partition_data {
            let bytes = data.records.as_ref().and_then(Records::as_bytes).ok_or("no records")?;
            BatchView::first(bytes)?.ok_or("incomplete batch")?.verify_crc()?;
            let mut batch = StampedBatch::new(bytes)?.ok_or("incomplete batch")?;
            let log = state.log(data.index)?;
            let ((base_offset, position), index) = (log.end(), data.index);
            batch.stamp(base_offset, 0);
            log.storage.append(&batch, position)?;
            log.index.push((batch.header().next_offset(), position + bytes.len() as u64));
            let response = PartitionProduceResponse { index, base_offset, ..Default::default() };
            partition_responses.push(response);
        }
        let waiting = std::mem::take(&mut state.waiting);
        drop(state);
        let responses = vec![TopicProduceResponse { partition_responses, ..Default::default() }];
        responder.send(&ProduceResponse { responses, ..Default::default() })?;
        waiting.into_iter().try_for_each(|(request, responder)| self.fetch(request, responder))
    }

    pub(super) fn fetch(&self, request: FetchRequest, responder: Responder) -> Result<()> {
        let (mut state, mut partitions) = (self.state.lock(), Vec::new());
        let mut left = u64::try_from(request.max_bytes)?;
        for wanted in request.topics.iter().flat_map(|topic| &topic.partitions) {
            let log = state.log(wanted.partition)?;
            let max_bytes = left.min(u64::try_from(wanted.partition_max_bytes)?);
            let records = log.read(wanted.fetch_offset, max_bytes)?;
            left -= records.len();
            if !records.is_empty() || request.max_wait_ms == 0 {
                partitions.push(PartitionData {
                    partition_index: wanted.partition,
                    high_watermark: log.end().0,
                    records: Some(records),
                    ..Default::default()
                });
            }
        }
        if partitions.is_empty() {
            state.waiting.push((request, responder));
            return Ok(());
        }
        drop(state);
        let responses = vec![FetchableTopicResponse { partitions, ..Default::default() }];
        responder.send(&FetchResponse { responses, ..Default::default() })
    }
}

impl State {
    fn log(&mut self, partition: i32) -> Result<&mut Log> {
        Ok(self.logs.get_mut(usize::try_from(partition)?).ok_or("unknown partition")?)
    }
}

impl Log {
    fn end(&self) -> (i64, u64) {
        self.index[self.index.len() - 1]
    }

    /// The whole batches from `offset` on that fit into `max_bytes`.
    fn read(&self, offset: i64, max_bytes: u64) -> Result<Records> {
        let first = self.index.binary_search_by_key(&offset, |(offset, _)| *offset);
        let start = self.index[first.map_err(|_| "no batch starts at the fetch offset")?].1;
        let fitting = self.index.partition_point(|(_, position)| *position <= start + max_bytes);
        match self.index[fitting - 1].1 {
            end if end == start => Ok(Records::default()),
            end => self.storage.read(start..end),
        }
    }
}
