//! Asks the other replicas of a partition for records. Apache Kafka's brokers serve these requests too.

use std::cmp::min_by_key;

use log::Refill;
use sorting::SharedSort as _;
use wire::messages::ListOffsetsRequest;
use wire::messages::fetch_response::PartitionData;
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::offset_spec::{DEBUGGING_CONSUMER, EARLIEST};
use wire::{Bytes, ErrorCode, Records, Request, Response};

use crate::fetcher::{FetcherId, ToLeaders};
use crate::partition::Partition;
use crate::repair::{CONNECTION, TIMEOUT, request};

/// The replica ID of a reader that gets an error instead of skipping a loss.
const CONSUMER: i32 = -1;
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
    /// A replica may never serve the range: it has not caught up to it, or is being removed.
    Behind,
    /// A replica in the ISR cannot serve the range yet. It will, or it will leave the ISR.
    Silent,
    /// The leader cannot serve the records until a transaction ends, or the high watermark moves.
    Uncommitted,
}

impl Offer {
    /// Whether taking the offer gives up the record at `offset`.
    pub(super) fn skips(&self, offset: i64) -> bool {
        matches!(self, Self::Batches { .. } | Self::Nothing) && self.first_offset() > offset
    }

    fn first_offset(&self) -> i64 {
        if let Self::Batches { first_offset, .. } = self { *first_offset } else { i64::MAX }
    }
}

pub(super) struct Peers<'a> {
    partition: &'a Partition,
    others: &'a dyn ToLeaders,
    /// Negative if there is none.
    pub(super) leader: i32,
    /// The other replicas; those in sync come first.
    replicas: Vec<i32>,
    isr: Vec<i32>,
    removing: Vec<i32>,
    /// After a restore, this replica's leader epoch: a peer in an earlier one has the old log start.
    pub(super) fence: Option<i32>,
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
        Some(Self {
            fence: partition.refill_fence(&partition.lock()),
            partition,
            others,
            leader: placed.leader,
            replicas,
            isr: placed.isr.to_vec(),
            removing: placed.removing_replicas.to_vec(),
        })
    }

    /// The log start offset of another replica.
    pub(super) async fn log_start(&self, broker: i32) -> Option<i64> {
        let wanted = ListOffsetsPartition {
            partition_index: self.partition.index(),
            timestamp: EARLIEST,
            current_leader_epoch: self.fence.unwrap_or(-1),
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

    /// Returns the batches that begin closest to `offset`. Offsets are skipped only if every replica lacks
    /// them, or an in-sync one that has lost nothing. Once the refill `is_overdue`, replicas that are
    /// behind do not count.
    pub(super) async fn best_offer(&self, refill: &Refill, offset: i64, is_overdue: bool) -> Offer {
        if let Some(source) = refill.range().source {
            return self.offer(source, DEBUGGING_CONSUMER, refill, offset).await;
        }
        let mut best = Offer::Nothing;
        let (mut is_unknown, mut is_silent) = (false, false);
        for &broker in &self.replicas {
            match self.offer(broker, DEBUGGING_CONSUMER, refill, offset).await {
                offer if offer.first_offset() <= offset => return offer,
                Offer::Uncommitted => return Offer::Uncommitted,
                Offer::Unknown => is_unknown = true,
                Offer::Behind => is_unknown |= !is_overdue,
                Offer::Silent => is_silent = true,
                offer => best = min_by_key(best, offer, Offer::first_offset),
            }
        }
        if is_silent || !is_unknown {
            return if is_silent { Offer::Silent } else { best };
        }
        for &broker in self.replicas.iter().filter(|id| self.isr.contains(id)) {
            let offer = self.offer(broker, CONSUMER, refill, offset).await;
            if matches!(offer, Offer::Batches { .. } | Offer::Nothing) {
                return min_by_key(best, offer, Offer::first_offset);
            }
        }
        Offer::Unknown
    }

    async fn offer(&self, broker: i32, reader: i32, refill: &Refill, offset: i64) -> Offer {
        let mut data = self.fetch(broker, reader, offset).await;
        let is_outside =
            data.as_ref().is_some_and(|it| it.error_code == ErrorCode::OffsetOutOfRange.code());
        if is_outside && refill.range().source.is_none() {
            data = match self.log_start(broker).await {
                Some(start) if (offset + 1..refill.range().offsets.end).contains(&start) => {
                    self.fetch(broker, reader, start).await
                }
                Some(_) => return Offer::Nothing,
                None => None,
            };
        }
        let offer = match data {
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
        };
        match offer {
            Offer::Behind if self.isr.contains(&broker) && !self.partition.is_tiered() => {
                Offer::Silent
            }
            Offer::Unknown if self.removing.contains(&broker) => Offer::Behind,
            offer => offer,
        }
    }

    async fn fetch(&self, broker: i32, reader: i32, offset: i64) -> Option<PartitionData> {
        let mut request = request(self.partition, offset, FETCH_BYTES);
        request.replica_state.replica_id = reader;
        request.isolation_level = READ_COMMITTED;
        request.topics[0].partitions[0].current_leader_epoch = self.fence.unwrap_or(-1);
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
        // The replica lacks the records, does not know that they are committed, or loads them.
        None if records.is_empty() => return Offer::Behind,
        _ => return Offer::Unknown,
    };
    let aborted = data.aborted_transactions.iter().flatten();
    let aborted = aborted.map(|it| (it.producer_id, it.first_offset)).collect();
    Offer::Batches { first_offset, records, aborted }
}
