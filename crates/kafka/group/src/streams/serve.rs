//! Requests and timers of streams groups.

use wire::Str;

use super::context::{Effects, RevocationTimer, SessionTimer, StreamsContext};
use super::description::{self, UpdateDescription};
use super::heartbeat::GroupStatus;
use super::part::Part;
use super::request::{DescribeStreamsGroups, StreamsBeat, StreamsHeartbeat, StreamsRefused};
use super::state::StreamsGroup;
use crate::consumer::TopicHashes;
use crate::context::Context;
use crate::error::Error;
use crate::groups::Group;
use crate::record::Record;
use crate::request::Response;
use crate::state::State;
use crate::timer::Timer;

/// Handles StreamsGroupHeartbeat. The first member that joins creates the group, which replaces an
/// empty classic group.
pub(crate) fn heartbeat(
    state: &mut State,
    request: StreamsHeartbeat,
    hashes: &mut TopicHashes,
    ctx: &mut Context<'_>,
) {
    let (group_id, member_id) = (request.group_id.detach(), request.member_id.detach());
    let mut records = Vec::new();
    let result = if request.leaves() {
        leave(state, &request)
    } else {
        go_on(state, request, hashes, &mut records, ctx)
    };
    match result {
        Ok((beat, effects)) => {
            ctx.out.records.extend(records);
            if effects.initial_delay_ms.is_some() {
                state.delayed_groups.insert(group_id.clone());
            }
            carry_out(&group_id, &member_id, effects, ctx);
            ctx.out.answer_committed(Response::StreamsHeartbeat(Ok(beat)));
        }
        Err(refused) => ctx.out.answer(Response::StreamsHeartbeat(Err(refused))),
    }
}

fn leave(
    state: &mut State,
    request: &StreamsHeartbeat,
) -> Result<(StreamsBeat, Effects), StreamsRefused> {
    match state.groups.get_mut(&request.group_id) {
        Some(Group::Streams(group)) => group.leave(request),
        Some(_) => Err(not_streams(&request.group_id)),
        None => {
            let text = Error::GroupIdNotFound(request.group_id.clone()).to_string();
            Err(StreamsRefused::GroupIdNotFound(text))
        }
    }
}

fn go_on(
    state: &mut State,
    request: StreamsHeartbeat,
    hashes: &mut TopicHashes,
    records: &mut Vec<Record>,
    ctx: &Context<'_>,
) -> Result<(StreamsBeat, Effects), StreamsRefused> {
    let joins = request.member_epoch == 0;
    let group_id = request.group_id.clone();
    let is_delayed = state.delayed_groups.contains(&group_id);
    let settings = ctx.settings.streams.of_group(&**ctx.cluster, &group_id);
    let ctx = StreamsContext { settings: &settings, cluster: &**ctx.cluster, now_ms: ctx.now_ms };
    let is_expired = state.is_expired_group(&group_id);
    match state.groups.get_mut(&group_id) {
        // The new group may have another topology. The offsets stay.
        Some(group) if joins && is_expired => group.add_tombstones(records),
        Some(Group::Streams(group)) => {
            let status = GroupStatus { is_stored: true, is_delayed };
            return group.heartbeat(request, status, hashes, ctx);
        }
        Some(group @ Group::Classic(_)) if joins && group.is_empty() => {
            group.add_tombstones(records);
        }
        Some(_) => return Err(not_streams(&group_id)),
        None if joins => {}
        None => {
            let text = format!("Streams group {group_id} not found.");
            return Err(StreamsRefused::GroupIdNotFound(text));
        }
    }
    let status = GroupStatus { is_stored: false, is_delayed };
    StreamsGroup::new(group_id.detach()).heartbeat(request, status, hashes, ctx)
}

fn not_streams(group_id: &Str) -> StreamsRefused {
    StreamsRefused::GroupIdNotFound(Error::NotStreamsGroup(group_id.clone()).to_string())
}

/// Describes the committed state of groups.
pub(crate) fn describe(state: &State, request: &DescribeStreamsGroups, ctx: &mut Context<'_>) {
    let describe = |group_id: &Str| match state.described_group(group_id).as_deref() {
        Some(Group::Streams(group)) => {
            group.describe().ok_or_else(|| Error::GroupIdNotFound(group_id.clone()))
        }
        Some(_) => Err(Error::NotStreamsGroup(group_id.clone())),
        None => Err(Error::GroupIdNotFound(group_id.clone())),
    };
    let described = request.group_ids.iter().map(describe).collect();
    ctx.out.answer(Response::DescribeStreamsGroups(described));
}

/// Handles StreamsGroupTopologyDescriptionUpdate, which writes no record.
pub(crate) fn update_description(
    state: &mut State,
    request: &UpdateDescription,
    ctx: &mut Context<'_>,
) {
    ctx.out.answer(Response::UpdateDescription(description::update(state, request)));
}

/// Ends the initial rebalance delay.
pub(crate) fn expire_initial_delay(state: &mut State, group_id: &Str, ctx: &mut Context<'_>) {
    state.delayed_groups.remove(group_id);
    let Some(Group::Streams(group)) = state.groups.get_mut(group_id) else { return };
    let settings = ctx.settings.streams.of_group(&**ctx.cluster, group_id);
    let cluster = &**ctx.cluster;
    let of_streams = StreamsContext { settings: &settings, cluster, now_ms: ctx.now_ms };
    let effects = group.initial_delay_over(of_streams);
    ctx.out.records.extend(effects.parts.into_iter().map(|part| record(group_id, part)));
}

impl StreamsGroup {
    pub(crate) fn expire(&self, timer: &Timer, ctx: &mut Context<'_>) {
        let (member_id, effects) = match timer {
            Timer::Session { member_id, .. } => (member_id, self.session_expired(member_id)),
            Timer::Revocation { member_id, .. } => (member_id, self.revocation_expired(member_id)),
            // Timers of other kinds of groups.
            Timer::MemberJoin { .. }
            | Timer::MemberSync { .. }
            | Timer::Join { .. }
            | Timer::Sync { .. }
            | Timer::InitialDelay { .. }
            | Timer::Trash
            | Timer::Retention => return,
        };
        if let Some(effects) = effects {
            carry_out(&self.id, member_id, effects, ctx);
        }
    }

    /// Starts the timers of all members after the group was loaded.
    pub(crate) fn loaded(&self, ctx: &mut Context<'_>) {
        for (member_id, effects) in self.clocks() {
            carry_out(&self.id, &member_id, effects, ctx);
        }
    }

    /// The tombstones of the group.
    pub(crate) fn add_tombstones(&self, records: &mut Vec<Record>) {
        records.extend(self.tombstones().into_iter().map(|part| record(&self.id, part)));
    }
}

fn carry_out(group_id: &Str, member_id: &Str, effects: Effects, ctx: &mut Context<'_>) {
    let Effects { parts, revocation_timer, session_timer, initial_delay_ms } = effects;
    ctx.out.records.extend(parts.into_iter().map(|part| record(group_id, part)));
    let session = Timer::Session { group_id: group_id.clone(), member_id: member_id.clone() };
    let revocation = Timer::Revocation { group_id: group_id.clone(), member_id: member_id.clone() };
    if session_timer == SessionTimer::Stop {
        ctx.out.cancel(session.clone());
    }
    match revocation_timer {
        RevocationTimer::Keep => {}
        RevocationTimer::Start { after_ms } => ctx.out.schedule(revocation, after_ms),
        RevocationTimer::Stop => ctx.out.cancel(revocation),
    }
    if session_timer == SessionTimer::Restart {
        let settings = ctx.settings.streams.of_group(&**ctx.cluster, group_id);
        ctx.out.schedule(session, settings.session_timeout_ms.into());
    }
    if let Some(delay_ms) = initial_delay_ms {
        ctx.out.schedule(Timer::InitialDelay { group_id: group_id.clone() }, delay_ms.into());
    }
}

fn record(group_id: &Str, part: Part) -> Record {
    Record::Part { group_id: group_id.clone(), part: crate::part::Part::Streams(part) }
}
