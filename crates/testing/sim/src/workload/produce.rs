//! Produce requests that are built by hand, for clients that need more control than a producer
//! offers.

use std::time::Duration;

use bytes::Bytes;
use client_core::{Connection, Error};
use wire::messages::ProduceRequest;
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::{ErrorCode, Records, Str};

use super::Client;
use crate::history::Partition;

/// The value for acks=all.
const ALL: i16 = -1;

/// The result of a batch that was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    /// The batch is stored. Its base offset is -1 if the response does not contain it.
    Written(i64),
    Refused(ErrorCode),
    /// There was no response.
    None,
}

/// Returns a request with one batch; `None` while the topic's id is unknown.
pub(super) async fn request(
    client: &Client,
    (topic, index): &Partition,
    batch: Bytes,
    transactional_id: Option<Str>,
) -> Option<ProduceRequest> {
    let name = Str::copy_from(topic);
    let metadata = client.cluster.metadata(Some(std::slice::from_ref(&name))).await.ok()?;
    let topic_id = metadata.topics.first().filter(|topic| topic.error_code == 0)?.topic_id;
    let partition = PartitionProduceData {
        index: *index,
        records: Some(Records::Bytes(batch)),
        ..PartitionProduceData::default()
    };
    let topic = TopicProduceData {
        name,
        topic_id,
        partition_data: vec![partition],
        ..TopicProduceData::default()
    };
    Some(ProduceRequest {
        transactional_id,
        acks: ALL,
        timeout_ms: 2_000,
        topic_data: vec![topic],
        ..ProduceRequest::default()
    })
}

pub(super) async fn send(
    connection: &Connection,
    request: &ProduceRequest,
    at_most: i16,
    timeout: Duration,
) -> Answer {
    let call = async {
        let version = connection.version(wire::ApiKey::Produce, at_most)?;
        connection.call_version(request, version, timeout).await
    };
    let Ok::<_, Error>(response) = call.await else { return Answer::None };
    let answer = response.responses.into_iter().next();
    let answer = answer.and_then(|topic| topic.partition_responses.into_iter().next());
    let Some(answer) = answer else { return Answer::None };
    match ErrorCode::from_code(answer.error_code) {
        Some(ErrorCode::None) => Answer::Written(answer.base_offset),
        // An earlier attempt was stored after all.
        Some(ErrorCode::DuplicateSequenceNumber) => Answer::Written(-1),
        Some(code) => Answer::Refused(code),
        None => Answer::None,
    }
}
