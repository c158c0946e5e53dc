//! SyncGroup (kafka-semantics 102).

use std::collections::HashMap;

use coordinator::Token;
use wire::{Bytes, Str};

use super::AfterWrite;
use super::request::{SyncGroup, Synced};
use super::state::{ClassicGroup, State};
use crate::context::Context;
use crate::error::Error;
use crate::request::Response;

impl ClassicGroup {
    /// Followers wait for the leader's assignment, which is written before any member receives it.
    pub(crate) fn sync(&mut self, request: SyncGroup, token: Token, ctx: &mut Context<'_>) {
        if let Err(error) = self.validate_sync(&request) {
            ctx.out.answer(Response::SyncGroup(Err(error)));
            return;
        }
        match self.state {
            State::Empty => {
                ctx.out.answer(Response::SyncGroup(Err(Error::UnknownMemberId)));
            }
            State::PreparingRebalance { .. } => {
                ctx.out.answer(Response::SyncGroup(Err(Error::RebalanceInProgress)));
            }
            State::CompletingRebalance => self.await_assignment(request, token, ctx),
            State::Stable => {
                self.has_synced(&request.member_id, ctx);
                let assignment =
                    self.members.get(&request.member_id).map(|member| member.assignment.clone());
                let synced = self.synced(assignment.unwrap_or_default());
                ctx.out.answer(Response::SyncGroup(Ok(synced)));
            }
        }
    }

    fn validate_sync(&self, request: &SyncGroup) -> Result<(), Error> {
        if self.is_empty() {
            return Err(Error::UnknownMemberId);
        }
        self.validate_member(&request.member_id, request.group_instance_id.as_ref())?;
        if request.generation_id != self.generation_id {
            return Err(Error::IllegalGeneration);
        }
        let differs = |member: &Option<Str>, group: &Option<Str>| {
            member.is_some() && group.is_some() && member != group
        };
        if differs(&request.protocol_type, &self.protocol_type)
            || differs(&request.protocol_name, &self.protocol_name)
        {
            return Err(Error::InconsistentGroupProtocol);
        }
        Ok(())
    }

    fn await_assignment(&mut self, request: SyncGroup, token: Token, ctx: &mut Context<'_>) {
        let SyncGroup { member_id, assignments, .. } = request;
        if let Some(member) = self.members.get_mut(&member_id) {
            let before = member.awaiting_sync.replace(token);
            ctx.reply_sync(before, Err(Error::RebalanceInProgress));
        }
        ctx.out.answer_later();
        self.has_synced(&member_id, ctx);
        if self.is_leader(&member_id) {
            let assignments: HashMap<Str, Bytes> = assignments.into_iter().collect();
            self.write(Some(&assignments), ctx);
            ctx.out.after_write = Some(AfterWrite::assignment(self, assignments));
        }
    }

    fn has_synced(&mut self, member_id: &str, ctx: &mut Context<'_>) {
        self.pending_syncs.remove(member_id);
        if self.pending_syncs.is_empty() {
            self.stop_waiting_for_syncs(ctx);
        }
    }

    pub(super) fn synced(&self, assignment: Bytes) -> Synced {
        Synced {
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol_name.clone(),
            assignment,
        }
    }
}
