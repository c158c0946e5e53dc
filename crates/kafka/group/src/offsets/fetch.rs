//! OffsetFetch (kafka-semantics 117, 118).

use std::collections::BTreeMap;

use wire::{Str, Uuid};

use super::request::{FetchOffsets, FetchTopic, FetchedTopic};
use super::{CommittedOffset, Entry};
use crate::error::Error;
use crate::groups::Group;
use crate::state::State;

/// Which offsets a request gets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Selection {
    /// They include writes that are not committed yet.
    pub(crate) is_newest: bool,
    pub(crate) has_expired: bool,
}

/// The offsets of a group that a request may see.
struct View<'a> {
    state: &'a State,
    request: &'a FetchOffsets,
    has_expired: bool,
    /// Committed offsets where a newer one is not committed yet. Empty if the request wants the
    /// newest ones.
    committed: BTreeMap<(&'a Str, i32), Option<&'a Entry>>,
}

impl State {
    /// Checks whether the member may fetch offsets.
    pub(crate) fn validate_fetch(&self, request: &FetchOffsets) -> Result<(), Error> {
        let (member_id, member_epoch) = &request.member;
        match self.groups.get(&request.group_id) {
            Some(Group::Consumer(group)) => group.validate_fetch(member_id.as_ref(), *member_epoch),
            Some(Group::Streams(group)) => group.validate_fetch(member_id.as_ref(), *member_epoch),
            // Share groups have no offsets here, which is not an error in Apache Kafka.
            Some(Group::Share(_) | Group::Classic(_) | Group::Other(_)) | None => Ok(()),
        }
    }

    pub(crate) fn fetch_offsets(
        &self,
        request: &FetchOffsets,
        selection: Selection,
    ) -> Vec<FetchedTopic> {
        let committed = if selection.is_newest {
            BTreeMap::new()
        } else {
            self.uncommitted.offsets_before(&request.group_id)
        };
        let view = View { state: self, request, has_expired: selection.has_expired, committed };
        match &request.topics {
            Some(topics) => topics.iter().map(|topic| view.topic(topic)).collect(),
            None => view.everything(),
        }
    }
}

impl View<'_> {
    fn topic(&self, topic: &FetchTopic) -> FetchedTopic {
        let partitions = topic.partitions.iter().map(|index| {
            let offset = self.offset(&topic.name, *index).map(|offset| {
                // Offsets of a deleted topic with the same name do not count.
                offset.filter(|offset| is_same_topic(offset.topic_id, topic.id))
            });
            (*index, offset)
        });
        FetchedTopic { name: topic.name.clone(), id: topic.id, partitions: partitions.collect() }
    }

    fn everything(&self) -> Vec<FetchedTopic> {
        let mut topics: Vec<FetchedTopic> = Vec::new();
        let mut keys: Vec<(&Str, i32)> = self.committed.keys().copied().collect();
        for (topic, partitions) in
            self.state.offsets.of_group(&self.request.group_id).into_iter().flatten()
        {
            keys.extend(partitions.keys().map(|index| (topic, *index)));
        }
        keys.sort_unstable();
        keys.dedup();
        for (topic, index) in keys {
            let offset = self.offset(topic, index);
            if offset == Ok(None) {
                continue;
            }
            match topics.last_mut() {
                Some(last) if last.name == *topic => last.partitions.push((index, offset)),
                _ => topics.push(FetchedTopic {
                    name: topic.clone(),
                    id: Uuid::ZERO,
                    partitions: vec![(index, offset)],
                }),
            }
        }
        topics
    }

    fn offset(&self, topic: &Str, partition: i32) -> Result<Option<CommittedOffset>, Error> {
        let (group_id, offsets) = (&self.request.group_id, &self.state.offsets);
        if self.request.require_stable && offsets.is_pending(group_id, topic, partition) {
            return Err(Error::UnstableOffsetCommit);
        }
        if !self.has_expired && self.state.expired.contains(group_id, topic) {
            return Ok(None);
        }
        let entry = match self.committed.get(&(topic, partition)) {
            Some(before) => *before,
            None => offsets.get(group_id, topic, partition),
        };
        Ok(entry.map(|entry| entry.committed.clone()))
    }
}

/// An unknown id matches any topic (kafka-semantics 118).
fn is_same_topic(committed: Uuid, wanted: Uuid) -> bool {
    committed.is_zero() || wanted.is_zero() || committed == wanted
}
