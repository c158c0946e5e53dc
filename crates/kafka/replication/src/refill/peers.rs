//! Asks the other replicas of a partition for records. Apache Kafka's brokers serve these requests too.

use log::Refill;
use sorting::SharedSort as _;
use wire::messages::ListOffsetsRequest;
use wire::messages::fetch_response::PartitionData;
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::offset_spec::EARLIEST;
use wire::{Bytes, ErrorCode, Records, Request, Response};

use crate::fetcher::{FetcherId, ToLeaders};
use crate::partition::Partition;
use crate::repair::{CONNECTION, TIMEOUT, request};

/// The replica ID of a reader that gets whatever a replica has.
pub const DEBUGGING_CONSUMER: i32 = -2;
/// Only with this isolation level does a response list the aborted transactions.
const READ_COMMITTED: i8 = 1;
const FETCH_BYTES: i32 = 1 << 20;

/// What other replicas have in the rest of a missing range.
pub(super) enum Offer {
    /// The first batch is intact, and begins at `first_offset`.
    Batches {
        first_offset: i64,
        records: Bytes,
        aborted: Vec<(i64, i64)>,
    },
    Nothing,
    /// A replica that may have records cannot serve them now.
    Unknown,
    /// A replica in the ISR does not respond. It will, or it will leave the ISR.
    Silent,
    /// The leader cannot serve the records until a transaction ends, or the high watermark moves.
    Uncommitted,
}

pub(super) struct Peers<'a> {
    partition: &'a Partition,
    others: &'a dyn ToLeaders,
    /// Negative if there is none.
    pub(super) leader: i32,
    /// The other replicas; those in sync come first.
    replicas: Vec<i32>,
    isr: Vec<i32>,
}

impl<'a> Peers<'a> {
    /// `None` if the partition was deleted.
    pub(super) fn of(
        partition: &'a Partition,
        own: i32,
        others: &'a dyn ToLeaders,
    ) -> Option<Self> {
        let image = partition.context.image();
        let placed = image.topics.by_id(partition.topic_id())?.partition(partition.index())?;
        let mut replicas = placed.replicas.without(own).to_vec();
        replicas.shared_sort_by_key(|id| !placed.isr.contains(id));
        Some(Self { partition, others, leader: placed.leader, replicas, isr: placed.isr.to_vec() })
    }

    /// The log start offset of another replica.
    pub(super) async fn log_start(&self, broker: i32) -> Option<i64> {
        let wanted = ListOffsetsPartition {
            partition_index: self.partition.index(),
            timestamp: EARLIEST,
            ..ListOffsetsPartition::default()
        };
        let name = self.partition.topic().clone();
        let topics =
            vec![ListOffsetsTopic { name, partitions: vec![wanted], ..Default::default() }];
        let request =
            ListOffsetsRequest { replica_id: DEBUGGING_CONSUMER, topics, ..Default::default() };
        let Response::ListOffsets(response) = self.send(broker, request.into()).await? else {
            return None;
        };
        let found = response.topics.first()?.partitions.first()?;
        (found.error_code == ErrorCode::None.code()).then_some(found.offset)
    }

    /// Returns the batches that begin closest to `offset`. Offsets are skipped only if every replica has
    /// said that it lacks them, or if the refill `is_overdue`.
    pub(super) async fn best_offer(&self, refill: &Refill, offset: i64, is_overdue: bool) -> Offer {
        if let Some(source) = refill.range().source {
            return self.offer(source, refill, offset).await;
        }
        let (mut best, mut best_offset) = (Offer::Nothing, i64::MAX);
        let (mut is_unknown, mut is_silent) = (false, false);
        for &broker in &self.replicas {
            let offer = self.offer(broker, refill, offset).await;
            match offer {
                Offer::Batches { first_offset, .. } if first_offset <= offset => return offer,
                Offer::Batches { first_offset, .. } if first_offset < best_offset => {
                    (best, best_offset) = (offer, first_offset);
                }
                Offer::Unknown => is_unknown = true,
                Offer::Silent => is_silent = true,
                Offer::Uncommitted => return offer,
                Offer::Batches { .. } | Offer::Nothing => {}
            }
        }
        match best {
            _ if is_silent => Offer::Silent,
            Offer::Batches { .. } if is_overdue => best,
            _ if is_unknown => Offer::Unknown,
            _ => best,
        }
    }

    async fn offer(&self, broker: i32, refill: &Refill, offset: i64) -> Offer {
        let mut data = self.fetch(broker, offset).await;
        let is_outside =
            data.as_ref().is_some_and(|it| it.error_code == ErrorCode::OffsetOutOfRange.code());
        if is_outside && refill.range().source.is_none() {
            data = match self.log_start(broker).await {
                Some(start) if (offset + 1..refill.range().offsets.end).contains(&start) => {
                    self.fetch(broker, start).await
                }
                Some(_) => return Offer::Nothing,
                None => None,
            };
        }
        match data {
            Some(data)
                if broker == self.leader
                    && data.error_code == ErrorCode::None.code()
                    && data.last_stable_offset < refill.range().offsets.end =>
            {
                Offer::Uncommitted
            }
            Some(data) => offer_in(&data, refill, self.partition.is_tiered()),
            None if self.isr.contains(&broker) => Offer::Silent,
            None => Offer::Unknown,
        }
    }

    async fn fetch(&self, broker: i32, offset: i64) -> Option<PartitionData> {
        let mut request = request(self.partition, offset, FETCH_BYTES);
        request.replica_state.replica_id = DEBUGGING_CONSUMER;
        request.isolation_level = READ_COMMITTED;
        let Response::Fetch(response) = self.send(broker, request.into()).await? else {
            return None;
        };
        response.responses.into_iter().flat_map(|topic| topic.partitions).next()
    }

    async fn send(&self, broker: i32, request: Request) -> Option<Response> {
        // A request to a host that is down would hold up the other partitions until it times out.
        let is_up =
            self.partition.context.image().cluster.broker(broker).is_some_and(|it| !it.fenced);
        if !is_up || !self.replicas.contains(&broker) {
            return None;
        }
        let to = FetcherId { leader: broker, number: CONNECTION };
        self.others.send(to, request, TIMEOUT).await.ok()
    }
}

fn offer_in(data: &PartitionData, refill: &Refill, is_tiered: bool) -> Offer {
    if data.error_code != ErrorCode::None.code() {
        return Offer::Unknown;
    }
    let records = data.records.as_ref().and_then(Records::as_bytes).cloned().unwrap_or_default();
    let first_offset = match records::batches(&records).next() {
        Some(Ok(batch)) if batch.verify_crc().is_err() => return Offer::Unknown,
        Some(Ok(batch)) if refill.fits(&batch) => batch.base_offset(),
        Some(Ok(_)) => return Offer::Nothing,
        None if records.is_empty()
            && !is_tiered
            && data.last_stable_offset >= refill.range().offsets.end =>
        {
            return Offer::Nothing;
        }
        // The replica does not know yet that its records are committed, or loads them from a store.
        _ => return Offer::Unknown,
    };
    let aborted = data.aborted_transactions.iter().flatten();
    let aborted = aborted.map(|it| (it.producer_id, it.first_offset)).collect();
    Offer::Batches { first_offset, records, aborted }
}
