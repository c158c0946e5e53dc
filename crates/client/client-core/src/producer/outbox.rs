//! Packs the batches that are due at the same time into one Produce request for each leader.
//!
//! The task of a partition submits one batch at a time and waits until it is sent, so a request has
//! at most one batch of a partition, and their order is preserved.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::{ProduceRequest, ProduceResponse};
use wire::{ErrorCode, Records};

use super::config::Acks;
use super::topics::Topic;
use super::{Shared, transaction};
use crate::cluster::Role;
use crate::connection::{Answer, Connection};
use crate::error::{Error, check};
use crate::lease::Lease;

/// The response to a request, which all its batches wait for.
enum Response {
    Awaited(Box<Answer<ProduceRequest>>),
    Arrived(Result<ProduceResponse, Error>),
    /// `acks=0`.
    Never,
}

type SharedResponse = Arc<tokio::sync::Mutex<Response>>;

struct Waiting {
    topic: Arc<Topic>,
    partition: i32,
    batch: Bytes,
    sent: oneshot::Sender<SharedResponse>,
}

/// The batches that wait for a request, by leader.
#[derive(Default)]
pub(super) struct Outbox(Mutex<BTreeMap<i32, Vec<Waiting>>>);

/// A batch that was sent.
pub(super) struct Sent {
    topic: Arc<Topic>,
    partition: i32,
    response: SharedResponse,
    lease: Option<Arc<Lease>>,
}

impl Outbox {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<i32, Vec<Waiting>>> {
        self.0.lock()
    }

    /// Sends a batch, together with those that other partitions submit meanwhile.
    pub(super) async fn send(
        &self,
        shared: &Shared,
        (leader, connection): (i32, &Connection),
        (topic, partition): (Arc<Topic>, i32),
        batch: Bytes,
    ) -> Result<Sent, Error> {
        let (sent, response) = oneshot::channel();
        let is_first = {
            let mut leaders = self.lock();
            let waiting = leaders.entry(leader).or_default();
            waiting.push(Waiting { topic: Arc::clone(&topic), partition, batch, sent });
            waiting.len() == 1
        };
        if is_first {
            if shared.queues.len() > 1 {
                tokio::task::yield_now().await;
            }
            let mut waiting = self.lock().remove(&leader).unwrap_or_default();
            while !waiting.is_empty() {
                let mut size = 0;
                let fitting = waiting.iter().take_while(|next| {
                    size += next.batch.len();
                    size <= shared.config.request_size_max
                });
                let rest = waiting.split_off(fitting.count().max(1));
                send_request(shared, connection, std::mem::replace(&mut waiting, rest)).await;
            }
        }
        Ok(Sent {
            topic,
            partition,
            lease: shared.lease.clone(),
            response: response.await.map_err(|_| Error::Closed)?,
        })
    }
}

async fn send_request(shared: &Shared, connection: &Connection, batches: Vec<Waiting>) {
    let config = &shared.config;
    let mut topics = BTreeMap::new();
    for Waiting { topic, partition, batch, .. } in &batches {
        let data = topics.entry((&topic.name, topic.id)).or_insert_with(|| TopicProduceData {
            name: topic.name.clone(),
            topic_id: topic.id,
            ..TopicProduceData::default()
        });
        data.partition_data.push(PartitionProduceData {
            index: *partition,
            records: Some(Records::Bytes(batch.clone())),
            ..PartitionProduceData::default()
        });
    }
    let timeout = shared.cluster.config().request_timeout;
    let request = ProduceRequest {
        transactional_id: config.transactional_id.clone(),
        acks: config.acks.code(),
        timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
        topic_data: topics.into_values().collect(),
        ..ProduceRequest::default()
    };
    let adds_partitions = shared.transaction.is_none() || transaction::by_producing(connection);
    let at_most = if adds_partitions { i16::MAX } else { transaction::PRODUCE_BEFORE };
    shared.stats.requested();
    let partitions = batches.iter().map(|it| (it.topic.name.clone(), it.partition)).collect();
    let connection = connection.with_role(Role::Leader(partitions));
    let response = match config.acks {
        Acks::None => connection.send(&request).await.map(|()| Response::Never),
        _ => connection.begin(&request, at_most).await.map(|it| Response::Awaited(Box::new(it))),
    };
    let response = response.unwrap_or_else(|error| Response::Arrived(Err(error)));
    let response = Arc::new(tokio::sync::Mutex::new(response));
    for batch in batches {
        // The producer may have been dropped.
        let _ = batch.sent.send(Arc::clone(&response));
    }
}

impl Sent {
    pub(super) fn topic_id(&self) -> wire::Uuid {
        self.topic.id
    }

    /// Returns the offset of the batch's first record, -1 if unknown. The future can be dropped
    /// while it waits.
    pub(super) async fn wait(&self) -> Result<i64, Error> {
        let mut response = self.response.lock().await;
        loop {
            match &mut *response {
                Response::Awaited(answer) => {
                    let arrived = answer.wait().await;
                    if let (Some(lease), Ok(arrived)) = (&self.lease, &arrived) {
                        lease.throttle(arrived.throttle_time_ms);
                    }
                    *response = Response::Arrived(arrived);
                }
                Response::Arrived(Ok(arrived)) => return self.read(arrived),
                Response::Arrived(Err(error)) => return Err(error.clone()),
                Response::Never => return Ok(-1),
            }
        }
    }

    fn read(&self, response: &ProduceResponse) -> Result<i64, Error> {
        let topics = response.responses.iter().filter(|topic| {
            if topic.name.is_empty() {
                topic.topic_id == self.topic.id
            } else {
                topic.name == self.topic.name
            }
        });
        let mut partitions = topics.flat_map(|topic| &topic.partition_responses);
        let answer = partitions.find(|answer| answer.index == self.partition);
        let answer =
            answer.ok_or_else(|| Error::refused(ErrorCode::UnknownServerError.code(), None))?;
        if answer.error_code == ErrorCode::DuplicateSequenceNumber.code() {
            // An earlier attempt was stored after all. Its offset is not known any more.
            return Ok(-1);
        }
        let because = answer.record_errors.first();
        let because = because.and_then(|error| error.batch_index_error_message.as_deref());
        check(answer.error_code, because.or(answer.error_message.as_deref()))?;
        Ok(answer.base_offset)
    }
}
