//! Writes the markers that end transactions (kafka-semantics 148).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use coordination::Reply;
use group::GROUP_TOPIC;
use records::EndTxnMarker;
use replica::TransactionEnd;
use replication::{Appended, Partition};
use txn::{MarkerResult, Markers, MarkersWritten, TopicPartition};
use wire::ErrorCode;

use super::marker_request::RemoteMarkers;
use crate::error_map;
use crate::state::Broker;

/// A marker that is being written.
pub(crate) enum Marker {
    /// The marker waits for the replicas of its partition.
    Appended(Arc<Partition>, Appended),
    /// A group coordinator shard is writing the marker.
    AtGroups(Reply<()>),
    /// The result is known.
    Done(ErrorCode),
}

impl Broker {
    /// Writes the markers of a transaction into its partitions, wherever they are led.
    pub(crate) async fn write_markers(
        self: &Arc<Self>,
        coordinator_epoch: i32,
        markers: Markers,
    ) -> MarkersWritten {
        let Markers { transactional_id, producer, commits, version, partitions } = markers;
        if commits {
            self.holds.count_commit();
        }
        let end = TransactionEnd {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            marker: EndTxnMarker { committed: commits, coordinator_epoch },
            transaction_version: version.level(),
        };
        let image = self.image();
        let deleted = self.topics_without_outcome(&image, &partitions, producer.id);
        if !deleted.is_empty() && !Box::pin(self.store_outcome(deleted, end)).await {
            let results = partitions.into_iter().map(|it| (it, MarkerResult::Retry)).collect();
            return MarkersWritten { transactional_id, producer, results };
        }
        let mut results = Vec::with_capacity(partitions.len());
        let mut here = Vec::new();
        let mut elsewhere: BTreeMap<i32, BTreeSet<TopicPartition>> = BTreeMap::new();
        for partition in partitions {
            let TopicPartition { topic, partition: index } = &partition;
            match image.topics.partition(topic, *index) {
                None => results.push((partition, MarkerResult::Gone)),
                Some(placed) if placed.leader == self.node_id => {
                    let marker = self.begin_marker(topic, *index, &end);
                    // The name may have passed to a new topic meanwhile.
                    if self.image().topics.id(topic) == image.topics.id(topic) {
                        here.push((marker, partition));
                    } else {
                        results.push((partition, MarkerResult::Retry));
                    }
                }
                Some(placed) if placed.has_leader() => {
                    elsewhere.entry(placed.leader).or_default().insert(partition);
                }
                Some(_) => results.push((partition, MarkerResult::Retry)),
            }
        }
        let asked: Vec<_> = elsewhere
            .into_iter()
            .map(|(leader, partitions)| {
                let remote = RemoteMarkers { end, partitions: partitions.clone() };
                (partitions, self.ask_broker(leader, remote))
            })
            .collect();
        for (marker, partition) in here {
            let result = result(self.finish_marker(marker).await, &partition);
            results.push((partition, result));
        }
        for (partitions, answer) in asked {
            let answer = answer.await;
            results.extend(partitions.into_iter().map(|partition| {
                let code = match &answer {
                    Ok(codes) => codes.get(&partition).copied(),
                    Err(code) => Some(*code),
                };
                let result = result(code.unwrap_or(ErrorCode::UnknownServerError), &partition);
                (partition, result)
            }));
        }
        MarkersWritten { transactional_id, producer, results }
    }

    /// Appends a marker to a partition that this broker leads.
    pub(crate) fn begin_marker(&self, topic: &str, index: i32, end: &TransactionEnd) -> Marker {
        let replica = match self.replicas.get(topic, index) {
            Ok(replica) => replica,
            Err(error) => return Marker::Done(error_map::lookup(&error)),
        };
        if topic == GROUP_TOPIC {
            return Marker::AtGroups(self.groups.end_transaction(index, *end));
        }
        let now_ms = self.env.clock().wall_ms();
        match replica.append_transaction_end(end, None, now_ms) {
            Ok(appended) if !appended.awaits.any() => Marker::Done(ErrorCode::None),
            Ok(appended) => Marker::Appended(replica, appended),
            Err(error) => Marker::Done(error_map::append(&error)),
        }
    }

    /// Waits until a marker is on all in-sync replicas.
    pub(crate) async fn finish_marker(&self, marker: Marker) -> ErrorCode {
        match marker {
            Marker::Done(code) => code,
            Marker::Appended(replica, appended) => {
                let timeout = self.config().node.request_timeout_ms;
                let timeout = Duration::from_millis(u64::try_from(timeout).unwrap_or(0));
                let deadline = self.env.now() + timeout;
                match replica.acknowledged(&self.env, appended.awaits, deadline).await {
                    Ok(()) => ErrorCode::None,
                    Err(error) => error_map::append(&error),
                }
            }
            // Map transient group coordinator errors to one that the transaction coordinator knows.
            Marker::AtGroups(reply) => match reply.await {
                Ok(()) => ErrorCode::None,
                Err(error) if error.is_temporary() => ErrorCode::NotLeaderOrFollower,
                Err(error) => error_map::coordination(error),
            },
        }
    }
}

fn result(code: ErrorCode, partition: &TopicPartition) -> MarkerResult {
    let TopicPartition { topic, partition } = partition;
    match code {
        ErrorCode::None => MarkerResult::Written,
        ErrorCode::InvalidProducerEpoch | ErrorCode::TransactionCoordinatorFenced => {
            MarkerResult::Fenced
        }
        // Leadership is moving, or the leader is not reachable yet.
        ErrorCode::NotLeaderOrFollower | ErrorCode::NetworkException => {
            tracing::debug!("retrying the transaction marker for {topic}-{partition}: {code}");
            MarkerResult::Retry
        }
        code => {
            tracing::info!("retrying the transaction marker for {topic}-{partition}: {code}");
            MarkerResult::Retry
        }
    }
}
