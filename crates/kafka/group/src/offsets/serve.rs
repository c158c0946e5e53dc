//! Serves the requests about committed offsets.

use super::request::{CommitOffsets, DeleteOffsets, FetchOffsets, TopicsDeleted};
use super::{FormerIds, Selection};
use crate::context::Context;
use crate::error::Error;
use crate::groups::Group;
use crate::request::Response;
use crate::share::serve;
use crate::state::State;

pub(crate) fn commit(state: &mut State, request: CommitOffsets, ctx: &mut Context<'_>) {
    let CommitOffsets { group_id, member_id, generation_id, .. } = &request;
    let valid = match state.groups.get(group_id) {
        Some(group) => group.validate_commit(&request, false),
        // Replaying its first offset creates a simple group.
        None if *generation_id < 0 => Ok(()),
        None => Err(Error::GroupIdNotFound(group_id.clone())),
    };
    if let Err(error) = valid.and_then(|()| state.check_committable(&request, ctx)) {
        ctx.out.answer(Response::CommitOffsets(Err(error)));
        return;
    }
    if let Some(Group::Classic(group)) = state.groups.get_mut(group_id) {
        group.committed_by(member_id, ctx);
    }
    let topics = request.commit(state, ctx);
    ctx.out.answer_committed(Response::CommitOffsets(Ok(topics)));
}

/// Commits in a transaction. Only the generation has to be right: members need no heartbeat, and a
/// rebalance does not matter (kafka-semantics 153).
pub(crate) fn txn_commit(state: &State, request: CommitOffsets, ctx: &mut Context<'_>) {
    let CommitOffsets { group_id, generation_id, .. } = &request;
    let valid = match state.groups.get(group_id) {
        Some(group) => group.validate_commit(&request, true),
        None if *generation_id < 0 => Ok(()),
        None => Err(Error::GroupIdNotFound(group_id.clone())),
    };
    if let Err(error) = valid.and_then(|()| state.check_committable(&request, ctx)) {
        ctx.out.answer(Response::TxnCommitOffsets(Err(error)));
        return;
    }
    let topics = request.commit(state, ctx);
    ctx.out.answer_committed(Response::TxnCommitOffsets(Ok(topics)));
}

/// Removes the offsets and share states of topics that cannot be restored.
pub(crate) fn topics_deleted(state: &mut State, request: &TopicsDeleted, ctx: &mut Context<'_>) {
    state.topic_tombstones(&request.topics, &mut ctx.out.records);
    serve::topics_gone(state, &request.topics, &mut ctx.out.records);
    if !state.trash.offsets.is_empty() {
        request.topics.iter().for_each(|(_, id)| state.trash.unchecked.add_id(*id));
        state.reconcile(&FormerIds::new(), ctx);
    }
    ctx.out.divisible = true;
    ctx.out.answer_committed(Response::TopicsDeleted(()));
}

pub(crate) fn delete_offsets(state: &State, request: DeleteOffsets, ctx: &mut Context<'_>) {
    let valid = match state.groups.get(&request.group_id) {
        None => Err(Error::GroupIdNotFound(request.group_id.clone())),
        // Only the consumer protocol says which topics members use.
        Some(Group::Classic(group)) if !group.is_empty() && !group.uses_consumer_protocol() => {
            Err(Error::NonEmptyGroup)
        }
        Some(Group::Share(_)) => Err(Error::NotConsumerGroup(request.group_id.clone())),
        Some(group) => Ok(group),
    };
    match state.check_reconciled(&request.group_id, ctx).and(valid) {
        Err(error) => ctx.out.answer(Response::DeleteOffsets(Err(error))),
        Ok(group) => {
            let topics = state.delete_offsets(group, request, &mut ctx.out.records);
            ctx.out.answer_committed(Response::DeleteOffsets(Ok(topics)));
        }
    }
}

pub(crate) fn fetch(state: &mut State, request: &FetchOffsets, ctx: &mut Context<'_>) {
    state.revive_subscribed(request);
    let valid = state.validate_fetch(request).and_then(|()| state.check_fetchable(request, ctx));
    // The committed state may still lack the offsets of a restored topic.
    let waits = request.require_stable || state.uncommitted.changes_trash(&request.group_id);
    // Tools request all offsets, and would report the lag in a topic that the group has left.
    let has_expired = request.topics.is_some() || state.is_expired_group(&request.group_id);
    let selection = Selection { is_newest: waits, has_expired };
    let topics = Response::FetchOffsets(valid.map(|()| state.fetch_offsets(request, selection)));
    if waits { ctx.out.answer_committed(topics) } else { ctx.out.answer(topics) }
}
