//! A share session: the state that one leader keeps for a member. It belongs to a connection and
//! counts the requests.

use std::collections::{BTreeMap, BTreeSet};

use wire::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch as AloneBatch,
};
use wire::messages::share_fetch_request::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic,
};
use wire::messages::{ShareAcknowledgeRequest, ShareFetchRequest};
use wire::{Str, Uuid};

use super::acknowledgements::{Batch, Waiting, batches};
use crate::cluster::Role;
use crate::connection::Connection;
use crate::consumer::config::ConsumerConfig;
use crate::consumer::offsets::TopicPartition;

/// The epochs of the request that opens a session, and of the one that ends it.
const OPENING: i32 = 0;
const ENDING: i32 = -1;

/// The partitions by topic id.
pub(super) type Partitions = BTreeSet<(Uuid, i32)>;

pub(super) fn leader_of(partitions: &Partitions, ids: &BTreeMap<Str, Uuid>) -> Role {
    let of_topics = ids.iter().flat_map(|(name, id)| {
        partitions.range((*id, 0)..=(*id, i32::MAX)).map(|(_, index)| (name.clone(), *index))
    });
    Role::Leader(of_topics.collect())
}

/// A session with one leader.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) connection: Connection,
    epoch: i32,
    partitions: Partitions,
    /// True while a request has no response.
    pub(super) is_waiting: bool,
}

/// The group and the member of a request.
#[derive(Debug, Clone)]
pub(super) struct SessionMember {
    pub(super) group_id: Str,
    pub(super) member_id: Str,
}

impl Session {
    pub(super) fn new(connection: Connection) -> Self {
        Self { connection, epoch: OPENING, partitions: Partitions::new(), is_waiting: false }
    }

    /// Returns whether the leader has opened the session. Only then does it accept
    /// acknowledgements.
    pub(super) fn is_open(&self) -> bool {
        self.epoch != OPENING && self.connection.is_open()
    }

    /// Returns whether the leader has no partitions in the session.
    pub(super) fn is_idle(&self) -> bool {
        !self.is_open() || self.partitions.is_empty()
    }

    /// Returns whether the last fetch had all these partitions.
    pub(super) fn has(&self, partitions: &Partitions) -> bool {
        partitions.is_subset(&self.partitions)
    }

    /// Returns the connection for a request about the session's partitions.
    pub(super) fn leader(&self, ids: &BTreeMap<Str, Uuid>) -> Connection {
        self.connection.with_role(leader_of(&self.partitions, ids))
    }

    /// Counts a request that the leader accepted.
    pub(super) fn advance(&mut self) {
        self.epoch = if self.epoch == i32::MAX { 1 } else { self.epoch + 1 };
    }

    /// Returns a request that fetches `wanted` and contains acknowledgements.
    pub(super) fn fetch(
        &mut self,
        asker: &SessionMember,
        config: &ConsumerConfig,
        wanted: &Partitions,
        (acknowledged, ids): (&Waiting, &BTreeMap<Str, Uuid>),
    ) -> ShareFetchRequest {
        let mut topics: BTreeMap<Uuid, BTreeMap<i32, Vec<AcknowledgementBatch>>> = BTreeMap::new();
        for (topic, partition) in wanted.difference(&self.partitions) {
            topics.entry(*topic).or_default().insert(*partition, Vec::new());
        }
        for ((name, partition), of_partition) in acknowledged {
            let Some(topic) = ids.get(name) else { continue };
            let batch = |(first_offset, last_offset, acknowledge_types)| AcknowledgementBatch {
                first_offset,
                last_offset,
                acknowledge_types,
                ..AcknowledgementBatch::default()
            };
            let batches = batches(of_partition).into_iter().map(batch).collect();
            topics.entry(*topic).or_default().insert(*partition, batches);
        }
        let mut forgotten: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in self.partitions.difference(wanted) {
            forgotten.entry(*topic).or_default().push(*partition);
        }
        if self.partitions != *wanted {
            self.partitions.clone_from(wanted);
        }
        let partition = |(partition_index, acknowledgement_batches)| FetchPartition {
            partition_index,
            acknowledgement_batches,
            ..FetchPartition::default()
        };
        let topic = |(topic_id, partitions): (Uuid, BTreeMap<_, _>)| FetchTopic {
            topic_id,
            partitions: partitions.into_iter().map(partition).collect(),
            ..FetchTopic::default()
        };
        let forget = |(topic_id, partitions)| ForgottenTopic {
            topic_id,
            partitions,
            ..ForgottenTopic::default()
        };
        let records_max = i32::try_from(config.poll_records_max).unwrap_or(i32::MAX);
        ShareFetchRequest {
            group_id: Some(asker.group_id.clone()),
            member_id: Some(asker.member_id.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms: i32::try_from(config.fetch_wait_max.as_millis()).unwrap_or(i32::MAX),
            min_bytes: config.fetch_bytes_min,
            max_bytes: config.fetch_bytes_max,
            max_records: records_max,
            batch_size: records_max,
            topics: topics.into_iter().map(topic).collect(),
            forgotten_topics_data: forgotten.into_iter().map(forget).collect(),
            ..ShareFetchRequest::default()
        }
    }

    /// Returns a request with acknowledgements only. With `is_last` it also ends the session, and
    /// other members get the records that were not acknowledged.
    pub(super) fn acknowledge(
        &self,
        asker: &SessionMember,
        (acknowledged, ids): (&Waiting, &BTreeMap<Str, Uuid>),
        is_last: bool,
    ) -> ShareAcknowledgeRequest {
        let all = acknowledged.iter().map(|(at, of_partition)| (at, batches(of_partition)));
        let request = self.acknowledge_batches(asker, all, ids);
        let share_session_epoch = if is_last { ENDING } else { self.epoch };
        ShareAcknowledgeRequest { share_session_epoch, ..request }
    }

    pub(super) fn acknowledge_batches<'a>(
        &self,
        asker: &SessionMember,
        acknowledged: impl Iterator<Item = (&'a TopicPartition, Vec<Batch>)>,
        ids: &BTreeMap<Str, Uuid>,
    ) -> ShareAcknowledgeRequest {
        let mut topics: BTreeMap<Uuid, Vec<AcknowledgePartition>> = BTreeMap::new();
        for ((name, partition), batches) in acknowledged {
            let Some(topic) = ids.get(name) else { continue };
            let batch = |(first_offset, last_offset, acknowledge_types)| AloneBatch {
                first_offset,
                last_offset,
                acknowledge_types,
                ..AloneBatch::default()
            };
            topics.entry(*topic).or_default().push(AcknowledgePartition {
                partition_index: *partition,
                acknowledgement_batches: batches.into_iter().map(batch).collect(),
                ..AcknowledgePartition::default()
            });
        }
        let topic = |(topic_id, partitions)| AcknowledgeTopic {
            topic_id,
            partitions,
            ..AcknowledgeTopic::default()
        };
        ShareAcknowledgeRequest {
            group_id: Some(asker.group_id.clone()),
            member_id: Some(asker.member_id.clone()),
            share_session_epoch: self.epoch,
            topics: topics.into_iter().map(topic).collect(),
            ..ShareAcknowledgeRequest::default()
        }
    }
}
