//! The partitions of a member, and the offsets that it commits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::{Error, check};
use wire::messages::OffsetCommitRequest;
use wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use wire::{ErrorCode, Str};

use super::{Member, SESSION};
use crate::history::{Event, Partition, Status};
use crate::workload::group::committed;

/// The last version of OffsetCommit with topic names instead of ids.
const BY_NAME: i16 = 9;

/// The partitions that a member owns, as far as it can know: from the response that assigns them
/// until the member gives them back, or may have been removed.
pub(super) struct Holding<'a> {
    member: &'a Member,
    pub(super) member_id: Str,
    /// The time of the last request to which the coordinator gave a good response.
    heard_at: Duration,
    places: BTreeMap<i32, Place>,
}

struct Place {
    asked_at: Duration,
    from: Duration,
    /// The next offset to commit; `None` until the committed one is known.
    position: Option<i64>,
}

impl<'a> Holding<'a> {
    pub(super) fn new(member: &'a Member, member_id: Str) -> Self {
        Self { member, member_id, heard_at: Duration::ZERO, places: BTreeMap::new() }
    }

    /// Records a good response to a request that was sent at `sent_at`: the member was in the group
    /// then. After a silence longer than a session, its partitions are not certain any more. A
    /// coordinator that is loading accepts every heartbeat, and a power loss may have restored a
    /// removed member.
    pub(super) fn heard(&mut self, sent_at: Duration) {
        if sent_at > self.heard_at + SESSION {
            let until = self.heard_at + SESSION;
            for (index, place) in &mut self.places {
                let from = std::mem::replace(&mut place.from, Duration::MAX);
                owned(self.member, &self.member_id, *index, (place.asked_at, from, until));
            }
        }
        self.heard_at = sent_at;
    }

    pub(super) fn indexes(&self) -> Vec<i32> {
        self.places.keys().copied().collect()
    }

    /// Replaces the member's partitions by the ones in the response to the request of `asked_at`.
    /// Returns whether they have changed.
    pub(super) fn assign(&mut self, indexes: &BTreeSet<i32>, asked_at: Duration) -> bool {
        let lost: Vec<i32> =
            self.places.keys().filter(|index| !indexes.contains(*index)).copied().collect();
        lost.iter().for_each(|index| self.give_up(*index));
        let from = self.member.client.history.now();
        let before = self.places.len();
        for index in indexes {
            let place = Place { asked_at, from, position: None };
            self.places.entry(*index).or_insert(place);
        }
        !lost.is_empty() || self.places.len() > before
    }

    pub(super) fn give_up_all(&mut self) {
        self.indexes().into_iter().for_each(|index| self.give_up(index));
    }

    fn give_up(&mut self, index: i32) {
        let Some(Place { asked_at, from, .. }) = self.places.remove(&index) else { return };
        let until = self.member.client.history.now().min(self.heard_at + SESSION);
        owned(self.member, &self.member_id, index, (asked_at, from, until));
    }

    fn partition(&self, index: i32) -> Partition {
        (self.member.topic_name().to_owned(), index)
    }

    /// Commits higher offsets for all partitions, with the given epoch or generation.
    ///
    /// # Errors
    /// The member was removed, or the result of a commit is unknown. In the second case, later
    /// commits must come from another member.
    pub(super) async fn work(&mut self, epoch: i32) -> Result<(), Error> {
        let client = &self.member.client;
        let partitions: Vec<(i32, Partition)> =
            self.places.keys().map(|index| (*index, self.partition(*index))).collect();
        for (index, partition) in partitions {
            let Some(place) = self.places.get_mut(&index) else { continue };
            if place.position.is_none() {
                let asked_at = client.history.now();
                let found = committed(&client.cluster, &self.member.group, &partition).await;
                let Ok(offset) = found else { return Ok(()) };
                let group = self.member.group.to_string();
                client.add(Event::Committed { group, partition, offset, asked_at });
                place.position = Some(offset.max(0));
            }
            if let Some(position) = &mut place.position {
                *position += client.random.below(20) as i64;
            }
        }
        if self.places.is_empty() { Ok(()) } else { self.commit(epoch).await }
    }

    async fn commit(&self, epoch: i32) -> Result<(), Error> {
        let client = &self.member.client;
        let asked_at = client.history.now();
        let offset = |index| self.places.get(&index).and_then(|place| place.position);
        let partitions = self.places.keys().map(|index| OffsetCommitRequestPartition {
            partition_index: *index,
            committed_offset: offset(*index).unwrap_or(0),
            ..OffsetCommitRequestPartition::default()
        });
        let topic = OffsetCommitRequestTopic {
            name: Str::copy_from(self.member.topic_name()),
            partitions: partitions.collect(),
            ..OffsetCommitRequestTopic::default()
        };
        let request = OffsetCommitRequest {
            group_id: self.member.group.clone(),
            generation_id_or_member_epoch: epoch,
            member_id: self.member_id.clone(),
            topics: vec![topic],
            ..OffsetCommitRequest::default()
        };
        let answer = self.member.call(&request, BY_NAME).await;
        let answers: BTreeMap<i32, i16> = match &answer {
            Ok(response) => {
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                partitions.map(|found| (found.partition_index, found.error_code)).collect()
            }
            Err(_) => BTreeMap::new(),
        };
        let mut result = answer.map(|_| ());
        for index in self.places.keys() {
            let told = match answers.get(index) {
                Some(code) => check(*code, None),
                None => Err(Error::Closed),
            };
            let status = match &told {
                Ok(()) => Status::Done,
                Err(error) => Status::Unknown(error.to_string()),
            };
            client.add(Event::Commit {
                group: self.member.group.to_string(),
                partition: self.partition(*index),
                offset: offset(*index).unwrap_or(0),
                asked_at,
                status,
            });
            match told {
                Ok(()) => client.add(Event::Progress("committed")),
                Err(error) if result.is_ok() && is_end(&error) => result = Err(error),
                Err(_) => {}
            }
        }
        result
    }
}

/// Tells whether an error means that the member was removed.
pub(super) fn is_end(error: &Error) -> bool {
    let Error::Refused { code, .. } = error else { return true };
    matches!(
        code,
        ErrorCode::UnknownMemberId
            | ErrorCode::IllegalGeneration
            | ErrorCode::FencedMemberEpoch
            | ErrorCode::FencedInstanceId
            | ErrorCode::GroupIdNotFound
    )
}

/// Records that a member has owned a partition. `times` are those of the request, the start and the
/// end.
fn owned(member: &Member, member_id: &Str, index: i32, times: (Duration, Duration, Duration)) {
    let (asked_at, from, until) = times;
    if until > from {
        member.client.add(Event::Owned {
            group: member.group.to_string(),
            member: member_id.to_string(),
            partition: (member.topic_name().to_owned(), index),
            asked_at,
            from,
            until,
        });
    }
}
