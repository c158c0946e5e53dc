//! Sends the records of a request, a bounded number at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use client_core::{Delivery, Error, Producer, ProducerRecord, TopicWriter};
use wire::Str;

use super::offsets::Offsets;
use super::spool::{Record, Spool};

/// The records of a request that wait for their results take at most this much, and one record.
const IN_FLIGHT_BYTES: usize = 2 << 20;
/// What a record in flight takes beside its key and value.
const RECORD_OVERHEAD: usize = 64;

/// The memory for sending the records, beside the spool. A batch is built, and then copied into its
/// request.
pub(super) fn bytes_for(records: &Spool) -> usize {
    let in_flight = (records.bytes() + records.count() * RECORD_OVERHEAD).min(IN_FLIGHT_BYTES);
    2 * in_flight + Offsets::bytes_for(records.count())
}

pub(super) struct Destination<'a> {
    pub(super) producer: &'a Producer,
    pub(super) topic: Str,
    /// For the records that name none.
    pub(super) partition: Option<i32>,
    pub(super) timestamp: i64,
}

struct InFlight {
    /// With their sizes.
    records: VecDeque<(Result<Delivery, Arc<Error>>, usize)>,
    bytes: usize,
    offsets: Offsets,
    /// The first error of a record that has run out of time.
    expired: Option<Arc<Error>>,
}

impl Destination<'_> {
    pub(super) async fn send(&self, mut records: Spool) -> Offsets {
        let count = records.count();
        let mut offsets = Offsets::new(count);
        if count == 0 {
            return offsets;
        }
        let writer = match self.producer.writer(&self.topic).await {
            Ok(writer) => writer,
            Err(error) => {
                offsets.fail(count, &error.to_string(), error.is_retriable());
                return offsets;
            }
        };
        let mut in_flight = InFlight { records: VecDeque::new(), bytes: 0, offsets, expired: None };
        'all: while let Some(chunk) = records.pop() {
            for record in chunk.records() {
                if in_flight.bytes >= IN_FLIGHT_BYTES {
                    in_flight.settle_down_to(IN_FLIGHT_BYTES / 2).await;
                }
                // Each further window would wait as long.
                if in_flight.expired.is_some() {
                    break 'all;
                }
                let len = |data: Option<&[u8]>| data.map_or(0, <[u8]>::len);
                let size = len(record.key) + len(record.value) + RECORD_OVERHEAD;
                let sent = self.send_one(&writer, record).await.map_err(Arc::new);
                in_flight.records.push_back((sent, size));
                in_flight.bytes += size;
            }
        }
        in_flight.settle_down_to(0).await;
        let InFlight { mut offsets, expired, .. } = in_flight;
        if let Some(error) = expired {
            let message = format!("not sent, because an earlier record has failed: {error}");
            offsets.fail(count - offsets.len(), &message, true);
        }
        offsets
    }

    async fn send_one(&self, writer: &TopicWriter, record: Record<'_>) -> Result<Delivery, Error> {
        let partition = record.partition.or(self.partition);
        match writer.send(partition, self.timestamp, record.key, record.value) {
            // The producer looks whether the topic has grown.
            Err(Error::NoSuchPartition { .. }) => {
                let record = ProducerRecord {
                    topic: self.topic.clone(),
                    partition,
                    timestamp: Some(self.timestamp),
                    key: record.key.map(Bytes::copy_from_slice),
                    value: record.value.map(Bytes::copy_from_slice),
                    headers: Vec::new(),
                };
                Box::pin(self.producer.send(record)).await
            }
            sent => sent,
        }
    }
}

impl InFlight {
    /// Waits for the oldest records, until at most `bytes` are in flight.
    async fn settle_down_to(&mut self, bytes: usize) {
        while self.bytes > bytes
            && let Some((sent, size)) = self.records.pop_front()
        {
            self.bytes -= size;
            let result = match sent {
                Ok(delivery) => delivery.settled().await,
                Err(error) => Err(error),
            };
            if let Err(error) = &result
                && matches!(**error, Error::Expired { .. })
            {
                self.expired.get_or_insert_with(|| Arc::clone(error));
            }
            self.offsets.add(result);
        }
    }
}
