//! Requests about share groups.

use std::collections::BTreeSet;

use wire::{Str, Uuid};

use super::part::Part;
use super::request::{
    AlterStates, Altered, BeginStates, DeleteStates, DescribeShareGroups, EndStates, KeepStates,
    ListStates, ShareBeat, ShareHeartbeat, StatesBegun, StatesDeleted,
};
use super::state::{ShareGroup, record};
use crate::consumer::TopicHashes;
use crate::context::Context;
use crate::epoch::{Epoch, Partitions};
use crate::error::Error;
use crate::groups::Group;
use crate::record::Record;
use crate::request::Response;
use crate::state::State;
use crate::timer::Timer;

impl ShareGroup {
    /// Starts the members' sessions after the group was loaded.
    pub(crate) fn loaded(&self, ctx: &mut Context<'_>) {
        self.member_ids().for_each(|member_id| self.await_heartbeat(member_id, ctx));
    }

    /// Removes a member whose session expired.
    pub(crate) fn expire_session(
        &self,
        member_id: &Str,
        hashes: &mut TopicHashes,
        ctx: &mut Context<'_>,
    ) {
        // The member may have left meanwhile.
        let parts = self.remove_member(member_id, hashes, ctx).unwrap_or_default();
        ctx.out.records.extend(parts.into_iter().map(|part| self.record(part)));
    }

    /// Restarts the member's session timer.
    fn await_heartbeat(&self, member_id: &Str, ctx: &mut Context<'_>) {
        let timeout_ms = ctx.settings.share.session_timeout_ms;
        let name = "share.session.timeout.ms";
        let after_ms = timeout_ms.of_group(&**ctx.cluster, &self.id, name);
        ctx.out.schedule(self.session(member_id), i64::from(after_ms));
    }

    fn session(&self, member_id: &Str) -> Timer {
        Timer::Session { group_id: self.id.clone(), member_id: member_id.detach() }
    }
}

fn existing<'a>(state: &'a State, group_id: &Str) -> Result<&'a ShareGroup, Error> {
    match state.groups.get(group_id) {
        Some(Group::Share(group)) => Ok(group),
        Some(_) if !state.is_expired_group(group_id) => Err(Error::NotShareGroup(group_id.clone())),
        _ => Err(Error::GroupIdNotFound(group_id.clone())),
    }
}

/// Administrators can change a group only while it is empty.
fn empty<'a>(state: &'a State, group_id: &Str) -> Result<&'a ShareGroup, Error> {
    let group = existing(state, group_id)?;
    if group.is_empty() { Ok(group) } else { Err(Error::NonEmptyGroup) }
}

pub(crate) fn heartbeat(
    state: &mut State,
    request: &ShareHeartbeat,
    hashes: &mut TopicHashes,
    ctx: &mut Context<'_>,
) {
    let result = if request.is_leave() {
        leave(state, request, hashes, ctx)
    } else {
        stay(state, request, hashes, ctx)
    };
    match result {
        Ok(beat) => ctx.out.answer_committed(Response::ShareHeartbeat(Ok(beat))),
        Err(error) => ctx.out.answer(Response::ShareHeartbeat(Err(error))),
    }
}

fn stay(
    state: &mut State,
    request: &ShareHeartbeat,
    hashes: &mut TopicHashes,
    ctx: &mut Context<'_>,
) -> Result<ShareBeat, Error> {
    let group_id = &request.group_id;
    let mut new;
    let mut tombstones = Vec::new();
    let is_expired = state.is_expired_group(group_id);
    state.add_expired_tombstones(group_id, &mut tombstones);
    let group = match state.groups.get_mut(group_id).filter(|_| !is_expired) {
        Some(Group::Share(group)) => &mut **group,
        Some(_) => return Err(Error::NotShareGroup(group_id.clone())),
        None if request.is_join() => {
            new = ShareGroup::new(group_id.detach());
            &mut new
        }
        None => return Err(Error::ShareGroupNotFound(group_id.clone())),
    };
    let (beat, parts) = group.heartbeat(request, hashes, ctx)?;
    group.await_heartbeat(&request.member_id, ctx);
    ctx.out.records.extend(tombstones);
    ctx.out.records.extend(parts.into_iter().map(|part| group.record(part)));
    Ok(beat)
}

fn leave(
    state: &State,
    request: &ShareHeartbeat,
    hashes: &mut TopicHashes,
    ctx: &mut Context<'_>,
) -> Result<ShareBeat, Error> {
    let group = existing(state, &request.group_id)?;
    let parts = group.remove_member(&request.member_id, hashes, ctx)?;
    ctx.out.records.extend(parts.into_iter().map(|part| group.record(part)));
    ctx.out.cancel(group.session(&request.member_id));
    Ok(ShareBeat {
        member_id: request.member_id.clone(),
        member_epoch: request.member_epoch,
        heartbeat_interval_ms: 0,
        assignment: None,
        begins: None,
    })
}

pub(crate) fn describe(state: &State, request: &DescribeShareGroups, ctx: &mut Context<'_>) {
    let described =
        request.group_ids.iter().map(|group_id| match state.described_group(group_id).as_deref() {
            Some(Group::Share(group)) => Ok(group.describe(&**ctx.cluster)),
            Some(_) => Err(Error::NotShareGroup(group_id.clone())),
            None => Err(Error::GroupIdNotFound(group_id.clone())),
        });
    let described = described.collect();
    ctx.out.answer(Response::DescribeShareGroups(described));
}

/// Changes nothing if the group was deleted.
pub(crate) fn states_begun(state: &State, request: &StatesBegun, ctx: &mut Context<'_>) {
    if let Ok(group) = existing(state, &request.group_id) {
        let parts = group.states_begun(request, &**ctx.cluster, ctx.now_ms);
        ctx.out.records.extend(parts.into_iter().map(|part| group.record(part)));
    }
    ctx.out.answer_committed(Response::StatesBegun(()));
}

/// Initializes the missing states, and creates the group if it does not exist.
pub(crate) fn keep_states(state: &State, request: &KeepStates, ctx: &mut Context<'_>) {
    let kept = kept(state, request, ctx);
    ctx.out.answer_committed(Response::KeepStates(kept));
}

fn kept(
    state: &State,
    request: &KeepStates,
    ctx: &mut Context<'_>,
) -> Result<Option<BeginStates>, Error> {
    let new;
    let (group, mut parts) = match existing(state, &request.group_id) {
        Ok(group) => (group, Vec::new()),
        Err(Error::GroupIdNotFound(_)) => {
            new = ShareGroup::new(request.group_id.detach());
            (&new, vec![Part::Epoch(Some(Epoch::default()))])
        }
        Err(error) => return Err(error),
    };
    let topics = request
        .topics
        .iter()
        .filter(|name| !group.is_deleting(name, &**ctx.cluster))
        .cloned()
        .collect();
    let state_epoch = group.epoch.epoch.max(Epoch::FIRST.epoch);
    let begins = group.states_to_begin(&topics, state_epoch, ctx, &mut parts);
    if begins.is_some() {
        state.add_expired_tombstones(&request.group_id, &mut ctx.out.records);
        ctx.out.records.extend(parts.into_iter().map(|part| group.record(part)));
    }
    Ok(begins)
}

pub(crate) fn list_states(state: &State, request: &ListStates, ctx: &mut Context<'_>) {
    let listed = match state.described_group(&request.group_id).as_deref() {
        Some(Group::Share(group)) => Ok(group.list_states()),
        Some(_) => Err(Error::NotShareGroup(request.group_id.clone())),
        None => Ok(Partitions::new()),
    };
    ctx.out.answer(Response::ListStates(listed));
}

/// Sets start offsets, and creates the group if it does not exist (kafka-semantics 169).
pub(crate) fn alter_states(state: &State, request: &AlterStates, ctx: &mut Context<'_>) {
    match altered(state, request, ctx) {
        Ok(altered) => ctx.out.answer_committed(Response::AlterStates(Ok(altered))),
        Err(error) => ctx.out.answer(Response::AlterStates(Err(error))),
    }
}

fn altered(state: &State, request: &AlterStates, ctx: &mut Context<'_>) -> Altered {
    let new;
    let group = match empty(state, &request.group_id) {
        Ok(group) => group,
        Err(Error::GroupIdNotFound(_)) => {
            new = ShareGroup::new(request.group_id.detach());
            let epoch = Part::Epoch(Some(Epoch::default()));
            state.add_expired_tombstones(&request.group_id, &mut ctx.out.records);
            ctx.out.records.push(new.record(epoch));
            &new
        }
        Err(error) => return Err(error),
    };
    let (topics, mut begin, mut parts) =
        group.alter_states(&request.topics, &**ctx.cluster, ctx.now_ms);
    if request.is_queue && !begin.partitions.is_empty() {
        begin.state_epoch = begin.state_epoch.saturating_add(1);
        parts.push(Part::Epoch(Some(Epoch { epoch: begin.state_epoch, ..group.epoch })));
    }
    ctx.out.records.extend(parts.into_iter().map(|part| group.record(part)));
    Ok((topics, begin))
}

/// Marks the states of topics for deletion, or all if the group will be deleted (kafka-semantics
/// 169).
pub(crate) fn delete_states(state: &State, request: &DeleteStates, ctx: &mut Context<'_>) {
    let end = empty(state, &request.group_id).map(|group| {
        let (end, parts) = group.delete_states(request.topics.as_deref(), &**ctx.cluster);
        ctx.out.records.extend(parts.into_iter().map(|part| group.record(part)));
        end
    });
    match end {
        Ok(end) => ctx.out.answer_committed(Response::DeleteStates(Ok(end))),
        Err(error) => ctx.out.answer(Response::DeleteStates(Err::<EndStates, _>(error))),
    }
}

pub(crate) fn states_deleted(state: &State, request: &StatesDeleted, ctx: &mut Context<'_>) {
    if let Ok(group) = existing(state, &request.group_id) {
        let parts = group.states_deleted(&request.topic_ids);
        ctx.out.records.extend(parts.into_iter().map(|part| group.record(part)));
    }
    ctx.out.answer_committed(Response::StatesDeleted(()));
}

/// Removes deleted topics from all groups.
pub(crate) fn topics_gone(state: &State, topics: &[(Str, Uuid)], records: &mut Vec<Record>) {
    let topic_ids: BTreeSet<Uuid> = topics.iter().map(|(_, id)| *id).collect();
    for (group_id, group) in &state.groups {
        if let Group::Share(group) = group {
            let parts = group.topics_gone(&topic_ids).into_iter();
            records.extend(parts.map(|part| record(group_id, part)));
        }
    }
}
