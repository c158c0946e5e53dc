//! An idempotent producer with `acks=all`, for the partitions of one leader.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::{InitProducerIdRequest, ProduceRequest};
use wire::{ApiKey, Piece, Records};

use crate::Result;
use crate::batches::Batches;
use crate::connection::{Connection, check, retry};
use crate::topic::Leader;

/// `max.in.flight.requests.per.connection` of an idempotent producer.
const IN_FLIGHT_MAX: usize = 5;

/// How much a producer sends, and how fast.
#[derive(Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) requests: usize,
    /// Each is for another partition.
    pub(crate) batches_per_request: usize,
    /// Between the starts of requests, of which one is in flight. `None` for full speed.
    pub(crate) interval: Option<Duration>,
}

/// What a producer has seen.
#[derive(Default)]
pub(crate) struct Produced {
    /// When each batch was sent, in the order of the leader's partitions.
    pub(crate) sent: Vec<Vec<Instant>>,
    /// The time until each request was acknowledged.
    pub(crate) latencies: Vec<Duration>,
}

pub(crate) struct Producer<'a> {
    connection: Connection,
    leader: &'a Leader,
    batches: &'a Batches,
    identity: records::Producer,
    /// The number of batches so far. Partitions take turns.
    count: usize,
}

impl<'a> Producer<'a> {
    /// Connects, and sends one batch to each partition, so that its files exist.
    pub(crate) fn open(leader: &'a Leader, batches: &'a Batches) -> Result<Self> {
        let mut connection = Connection::open(&leader.address)?;
        let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
        let identity = retry(|| {
            let response = connection.call(&request)?;
            check(ApiKey::InitProducerId, response.error_code)?;
            let (id, epoch) = (response.producer_id, response.producer_epoch);
            Ok(records::Producer { id, epoch, base_sequence: 0 })
        })?;
        let mut producer = Self { connection, leader, batches, identity, count: 0 };
        for _ in &leader.partitions {
            let request = producer.request(1);
            retry(|| {
                producer.connection.send(&request)?;
                producer.receive()
            })?;
        }
        Ok(producer)
    }

    /// The number of records that the plan adds to each of the leader's partitions.
    pub(crate) fn planned_records(&self, plan: Plan) -> Vec<i64> {
        let partitions = self.leader.partitions.len();
        let total = plan.requests * plan.batches_per_request.min(partitions);
        let batches = (0..partitions).map(|index| (total + partitions - 1 - index) / partitions);
        batches.map(|count| count as i64 * i64::from(self.batches.records)).collect()
    }

    pub(crate) fn run(&mut self, plan: Plan) -> Result<Produced> {
        let partitions = self.leader.partitions.len();
        let mut produced = Produced { sent: vec![Vec::new(); partitions], ..Produced::default() };
        let in_flight_max = if plan.interval.is_some() { 1 } else { IN_FLIGHT_MAX };
        let (began, mut in_flight) = (Instant::now(), VecDeque::new());
        for number in 0..plan.requests {
            let first = self.count;
            let request = self.request(plan.batches_per_request.min(partitions));
            let due = plan.interval.map(|interval| began + interval * number as u32);
            let start = due.map_or_else(Instant::now, wait_until);
            self.connection.send(&request)?;
            (first..self.count).for_each(|batch| produced.sent[batch % partitions].push(start));
            in_flight.push_back(start);
            let keep = if number + 1 < plan.requests { in_flight_max - 1 } else { 0 };
            for start in in_flight.drain(..in_flight.len().saturating_sub(keep)) {
                self.receive()?;
                produced.latencies.push(start.elapsed());
            }
        }
        Ok(produced)
    }

    fn request(&mut self, batches: usize) -> ProduceRequest {
        let topic = TopicProduceData {
            topic_id: self.leader.topic_id,
            partition_data: (0..batches).map(|_| self.next_batch()).collect(),
            ..Default::default()
        };
        let topic_data = vec![topic];
        ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data, ..Default::default() }
    }

    fn next_batch(&mut self) -> PartitionProduceData {
        let partitions = &self.leader.partitions;
        let base_sequence = (self.count / partitions.len()) as i32 * self.batches.records;
        let mut batch = self.batches.get(self.count);
        batch.stamp_producer(records::Producer { base_sequence, ..self.identity });
        let index = partitions[self.count % partitions.len()];
        self.count += 1;
        let records = Some(Records::Pieces(pieces(&batch).into()));
        PartitionProduceData { index, records, ..Default::default() }
    }

    fn receive(&mut self) -> Result<()> {
        let response = self.connection.receive::<ProduceRequest>()?;
        let mut partitions = response.responses.iter().flat_map(|it| &it.partition_responses);
        partitions.try_for_each(|partition| check(ApiKey::Produce, partition.error_code))
    }
}

/// The header and the records of a batch, which are not copied.
pub(crate) fn pieces(batch: &records::StampedBatch) -> [Piece; 2] {
    [Bytes::copy_from_slice(&batch.io_slices()[0]), batch.body().clone()].map(Piece::Bytes)
}

/// Returns the time that latency counts from. For a request that a slow predecessor has held up,
/// that is when it was due, which avoids coordinated omission.
fn wait_until(due: Instant) -> Instant {
    match due.checked_duration_since(Instant::now()) {
        Some(wait) => {
            std::thread::sleep(wait);
            Instant::now()
        }
        None => due,
    }
}
