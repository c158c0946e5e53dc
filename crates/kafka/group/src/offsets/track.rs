//! Reports the offsets that a request replaces or deletes, in the same step that decides it.

use coordinator::{Answer, Outcome};
use wire::Str;

use super::CommittedOffset;
use crate::groups::Group;
use crate::record::Record;
use crate::request::{Request, Response};
use crate::shard::Shard;
use crate::state::State;

/// Wraps CommitOffsets, TxnCommitOffsets, DeleteOffsets or DeleteGroups.
#[derive(Clone, Debug, PartialEq)]
pub struct TrackOffsets(pub(crate) Box<Request>);

impl TrackOffsets {
    pub fn of(request: impl Into<Request>) -> Self {
        Self(Box::new(request.into()))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct TrackedOffsets {
    pub response: Box<Response>,
    pub changes: Vec<OffsetChange>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct OffsetChange {
    pub group_id: Str,
    pub topic: Str,
    pub partition: i32,
    pub old: Option<CommittedOffset>,
    pub new: Option<CommittedOffset>,
    /// False if the group's consumers have only ever assigned themselves partitions.
    pub has_had_members: bool,
}

pub(crate) fn tracked(response: Response, changes: Vec<OffsetChange>) -> Response {
    Response::TrackOffsets(TrackedOffsets { response: Box::new(response), changes })
}

/// A classic group gets its protocol type from its first member.
fn has_had_members(group: &Group) -> bool {
    group.as_classic().is_none_or(|it| it.protocol_type.as_ref().is_some_and(|it| !it.is_empty()))
}

impl State {
    /// Wraps the answer of an outcome whose records have not been replayed yet.
    pub(crate) fn track(&self, mut out: Outcome<Shard>) -> Outcome<Shard> {
        let changes = out.records.iter().filter_map(|record| {
            let Record::Offset { group_id, topic, partition, value } = record else { return None };
            Some(OffsetChange {
                group_id: group_id.clone(),
                topic: topic.clone(),
                partition: *partition,
                old: self.offsets.get(group_id, topic, *partition).map(|it| it.committed.clone()),
                new: value.clone(),
                has_had_members: self.groups.get(group_id).is_some_and(has_had_members),
            })
        });
        let changes = changes.collect();
        out.answer = out.answer.take().map(|answer| match answer {
            Answer::Now(response) => Answer::Now(tracked(response, changes)),
            Answer::Committed(response) => Answer::Committed(tracked(response, changes)),
            Answer::Later => Answer::Later,
        });
        out
    }
}
