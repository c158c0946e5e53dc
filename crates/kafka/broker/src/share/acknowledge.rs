//! Applies a request's acknowledgements to the share partitions, and collects the results.

use std::collections::HashMap;

use share::ShareKey;
use share::partition::Acknowledgement;
use share::session::TopicIdPartition;
use tokio::sync::oneshot;
use wire::queue::PUT_BACK;
use wire::{ErrorCode, Str};

use super::partition::Result;
use super::settings::GroupSettings;
use crate::authorization::may_read;
use crate::request::Request;

/// The acknowledgement type that renews a lock.
const RENEW: i8 = 4;

/// The acknowledgements of a member for one partition.
pub(crate) struct PartitionAcks {
    pub(crate) partition: TopicIdPartition,
    pub(crate) acknowledgements: Vec<Acknowledgement>,
}

/// The result for one partition.
pub(crate) struct AckResult {
    pub(crate) partition: TopicIdPartition,
    /// The error, if the acknowledgements were rejected.
    pub(crate) error: ErrorCode,
    pub(crate) text: Option<Str>,
}

/// Acknowledgements that are in progress.
pub(crate) struct PendingAcks(Vec<(TopicIdPartition, PendingAck)>);

enum PendingAck {
    Done(Result<()>),
    Waits(oneshot::Receiver<Result<()>>),
}

impl PendingAcks {
    pub(crate) fn none() -> Self {
        Self(Vec::new())
    }

    /// Submits acknowledgements to the share partitions, which start on them before this returns.
    /// `renews` is whether acquisition locks may be renewed (KIP-1222).
    pub(crate) fn begin(
        request: &Request,
        group_id: &Str,
        member: &Str,
        acknowledged: Vec<PartitionAcks>,
        renews: bool,
    ) -> Self {
        let broker = &request.broker;
        let settings = broker.share_settings(group_id);
        // As in Apache Kafka, only a repeated partition's last entry is applied and gets a result.
        let places = acknowledged
            .iter()
            .enumerate()
            .map(|(place, acknowledged)| (acknowledged.partition, place));
        let last: HashMap<TopicIdPartition, usize> = places.collect();
        let mut acks: Vec<(TopicIdPartition, PendingAck)> = Vec::with_capacity(last.len());
        for (place, PartitionAcks { partition, acknowledgements }) in
            acknowledged.into_iter().enumerate()
        {
            if last.get(&partition) != Some(&place) {
                continue;
            }
            let pending =
                match check(request, partition, &acknowledgements, renews, settings.is_queue) {
                    Err(error) => PendingAck::Done(Err((error, Str::from(error.text())))),
                    Ok(()) if acknowledgements.is_empty() => PendingAck::Done(Ok(())),
                    Ok(()) => {
                        let by = Member { request, group_id, member, settings: &settings };
                        by.acknowledge(partition, &acknowledgements)
                    }
                };
            acks.push((partition, pending));
        }
        Self(acks)
    }

    /// Waits until all acknowledgements are durable or rejected.
    pub(crate) async fn finish(self) -> Vec<AckResult> {
        let mut results = Vec::with_capacity(self.0.len());
        for (partition, pending) in self.0 {
            let result = match pending {
                PendingAck::Done(result) => result,
                PendingAck::Waits(receiver) => receiver.await.unwrap_or_else(|_| {
                    let error = ErrorCode::NotLeaderOrFollower;
                    Err((error, Str::from(error.text())))
                }),
            };
            let (error, text) = match result {
                Ok(()) => (ErrorCode::None, None),
                Err((error, text)) => (error, Some(text)),
            };
            results.push(AckResult { partition, error, text });
        }
        results
    }
}

struct Member<'a> {
    request: &'a Request,
    group_id: &'a Str,
    member: &'a Str,
    settings: &'a GroupSettings,
}

impl Member<'_> {
    fn acknowledge(
        &self,
        of: TopicIdPartition,
        acknowledgements: &[Acknowledgement],
    ) -> PendingAck {
        let TopicIdPartition { topic_id, partition } = of;
        let key = ShareKey { group_id: self.group_id.clone(), topic_id, partition };
        let broker = &self.request.broker;
        let Some(shared) = broker.shares.get(&key) else {
            let error = ErrorCode::UnknownTopicOrPartition;
            return PendingAck::Done(Err((error, Str::from(error.text()))));
        };
        let settings = &self.settings.partition;
        match shared.acknowledge(broker, &self.member.detach(), acknowledgements, settings) {
            Ok(Some(result)) => PendingAck::Waits(result),
            Ok(None) => PendingAck::Done(Ok(())),
            Err(refusal) => PendingAck::Done(Err(refusal)),
        }
    }
}

/// kafka-semantics 163: ranges ascend and do not overlap, with one type for all or one for each
/// offset.
fn check(
    request: &Request,
    of: TopicIdPartition,
    acknowledgements: &[Acknowledgement],
    renews: bool,
    is_queue: bool,
) -> std::result::Result<(), ErrorCode> {
    let topic = request.image.topics.by_id(of.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
    let type_max = if request.version >= 2 { RENEW } else { RENEW - 1 };
    let mut previous = -1;
    for ack in acknowledgements {
        let Acknowledgement { first_offset, last_offset, types } = ack;
        let is_ordered = first_offset <= last_offset && *first_offset >= previous;
        let span = last_offset.checked_sub(*first_offset).unwrap_or(i64::MAX);
        let has_types = match types.len() {
            0 => false,
            1 => true,
            count => i64::try_from(count - 1) == Ok(span),
        };
        let are_known =
            types.iter().all(|id| (0..=type_max).contains(id) || (is_queue && *id == PUT_BACK));
        let may_renew = renews || !types.contains(&RENEW);
        if !(is_ordered && has_types && are_known && may_renew) {
            return Err(ErrorCode::InvalidRequest);
        }
        previous = *last_offset;
    }
    match topic.partition(of.partition) {
        _ if !may_read(request, of.topic_id) => Err(ErrorCode::TopicAuthorizationFailed),
        Some(_) => Ok(()),
        None => Err(ErrorCode::UnknownTopicOrPartition),
    }
}
