//! Finds the member of a heartbeat, dynamic or static (kafka-semantics 171).

use std::sync::Arc;

use wire::Str;

use super::member::MemberMetadata;
use super::part::Part;
use super::reconcile::CurrentAssignment;
use super::request::{AWAY, StreamsHeartbeat, StreamsRefused};
use super::state::StreamsGroup;

/// The member of a heartbeat, in its state before the heartbeat.
#[derive(Default)]
pub(super) struct Subject {
    pub(super) metadata: Arc<MemberMetadata>,
    pub(super) current: Arc<CurrentAssignment>,
    /// The static member that this one replaces. It can have the same ID.
    pub(super) replaces: Option<Str>,
}

impl StreamsGroup {
    /// Finds the member, or creates it. If it replaces a static member, adds the records for that.
    pub(super) fn subject(
        &self,
        request: &StreamsHeartbeat,
        max_size: usize,
        parts: &mut Vec<Part>,
    ) -> Result<Subject, StreamsRefused> {
        let member_id = &request.member_id;
        if request.member_epoch != 0 {
            self.check_instance(request)?;
            return self.existing(member_id).ok_or_else(|| self.unknown_member(member_id));
        }
        if let Some(instance_id) = &request.instance_id
            && let Some(owner) = self.static_member(instance_id, member_id)
            && let Some(subject) = self.existing(owner)
        {
            if subject.current.member_epoch != AWAY {
                return Err(StreamsRefused::UnreleasedInstanceId(format!(
                    "Static member {member_id} with instance id {instance_id} cannot join the \
                     group because the instance id is owned by {owner} member."
                )));
            }
            return Ok(self.take_over(owner, member_id, subject, parts));
        }
        match self.existing(member_id) {
            Some(subject) => Ok(subject),
            None if self.members.len() < max_size => Ok(Subject::default()),
            None => Err(StreamsRefused::GroupMaxSizeReached(max_size)),
        }
    }

    /// Checks that a static member that stays or leaves owns its instance ID.
    pub(super) fn check_instance(&self, request: &StreamsHeartbeat) -> Result<(), StreamsRefused> {
        let (Some(instance_id), member_id) = (&request.instance_id, &request.member_id) else {
            return Ok(());
        };
        match self.static_member(instance_id, member_id) {
            Some(owner) if owner == member_id => Ok(()),
            Some(owner) => Err(StreamsRefused::FencedInstanceId(format!(
                "Static member {member_id} with instance id {instance_id} was fenced by member \
                 {owner}."
            ))),
            None => Err(StreamsRefused::UnknownInstanceId(instance_id.clone())),
        }
    }

    /// The member that has an instance ID. Usually it is the sender, which saves the search.
    fn static_member<'a>(&'a self, instance_id: &Str, sender: &'a Str) -> Option<&'a Str> {
        let has_it = |metadata: &MemberMetadata| metadata.instance_id.as_ref() == Some(instance_id);
        if self.members.get(sender).is_some_and(|(_, metadata)| has_it(metadata)) {
            return Some(sender);
        }
        self.members.iter().find(|(_, _, metadata)| has_it(metadata)).map(|(id, ..)| id)
    }

    /// A static member rejoins, and gets the tasks that it left behind.
    fn take_over(
        &self,
        owner: &Str,
        member_id: &Str,
        mut subject: Subject,
        parts: &mut Vec<Part>,
    ) -> Subject {
        let current = Arc::make_mut(&mut subject.current);
        (current.member_epoch, current.previous_member_epoch) = (0, 0);
        let target = self.targets.get(owner).cloned().unwrap_or_default();
        parts.extend(tombstones(owner));
        parts.extend([
            Part::Member(member_id.detach(), Some(Arc::clone(&subject.metadata))),
            Part::Target(member_id.detach(), Some(target)),
            Part::Current(member_id.detach(), Some(Arc::clone(&subject.current))),
        ]);
        Subject { replaces: Some(owner.clone()), ..subject }
    }

    fn existing(&self, member_id: &Str) -> Option<Subject> {
        let (member, metadata) = self.members.get(member_id)?;
        Some(Subject { metadata: Arc::clone(metadata), current: member.current(), replaces: None })
    }

    pub(super) fn unknown_member(&self, member_id: &Str) -> StreamsRefused {
        StreamsRefused::UnknownMemberId { member_id: member_id.clone(), group_id: self.id.clone() }
    }
}

/// The tombstones of a member. Apache Kafka relies on their order when it loads them.
pub(super) fn tombstones(member_id: &Str) -> [Part; 3] {
    let id = member_id.detach();
    [Part::Current(id.clone(), None), Part::Target(id.clone(), None), Part::Member(id, None)]
}
