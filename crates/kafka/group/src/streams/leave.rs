//! Members that leave, and the timers of a group.

use std::sync::Arc;

use wire::Str;

use super::context::{Effects, RevocationTimer, SessionTimer, StreamsContext};
use super::member::{Member, MemberMetadata};
use super::part::Part;
use super::reconcile::{CurrentAssignment, MemberState};
use super::request::{AWAY, StreamsBeat, StreamsHeartbeat, StreamsRefused};
use super::state::StreamsGroup;
use super::subject::tombstones;
use super::target::AssignmentConfigs;
use super::tasks::AssignedTasks;
use crate::epoch::TargetEpoch;

impl StreamsGroup {
    pub(crate) fn leave(
        &mut self,
        request: &StreamsHeartbeat,
    ) -> Result<(StreamsBeat, Effects), StreamsRefused> {
        if request.shutdown_application && self.shutdown_by.is_none() {
            self.shutdown_by = Some(request.member_id.detach());
        }
        self.check_instance(request)?;
        let member_id = &request.member_id;
        let (member, _) =
            self.members.get(member_id).ok_or_else(|| self.unknown_member(member_id))?;
        let answer = StreamsBeat {
            member_id: request.member_id.clone(),
            member_epoch: request.member_epoch,
            ..StreamsBeat::default()
        };
        let effects = match request.member_epoch {
            AWAY => keep_tasks(member_id, &member.current()),
            _ => self.fence(member_id),
        };
        Ok((answer, effects))
    }

    /// Removes a member whose session expired.
    pub(super) fn session_expired(&self, member_id: &Str) -> Option<Effects> {
        self.members.get(member_id).is_some().then(|| self.fence(member_id))
    }

    /// Removes a member that did not revoke its tasks in time.
    pub(super) fn revocation_expired(&self, member_id: &Str) -> Option<Effects> {
        let (member, _) = self.members.get(member_id)?;
        is_revoking(member).then(|| self.fence(member_id))
    }

    /// The timers of all members after the group was loaded.
    pub(super) fn clocks(&self) -> Vec<(Str, Effects)> {
        let clock = |(member_id, member, metadata): (&Str, &Member, &Arc<MemberMetadata>)| {
            let mut effects = Effects::default();
            if is_revoking(member) {
                let after_ms = metadata.rebalance_timeout_ms.into();
                effects.revocation_timer = RevocationTimer::Start { after_ms };
            }
            (member_id.clone(), effects)
        };
        self.members.iter().map(clock).collect()
    }

    /// Ends the initial rebalance delay.
    pub(crate) fn initial_delay_over(&mut self, ctx: StreamsContext<'_>) -> Effects {
        let mut effects = Effects::default();
        let (epoch, assigned) = (self.head.epoch, self.target_epoch.epoch);
        let Some(configured) = self.configured.clone().filter(|_| !self.is_empty()) else {
            return effects;
        };
        if epoch > assigned && self.may_assign(epoch, ctx) {
            let configs = AssignmentConfigs::load(&self.head.assignment_configs);
            effects.parts = self.assign(epoch, None, &configured, &configs, ctx.now_ms).records;
        }
        effects
    }

    fn fence(&self, member_id: &Str) -> Effects {
        let mut head = self.head.clone();
        head.epoch = head.epoch.saturating_add(1);
        let emptied = (self.members.len() == 1).then(|| TargetEpoch::of_empty_group(head.epoch));
        let mut parts = Vec::from(tombstones(member_id));
        parts.push(Part::Group(Some(head)));
        parts.extend(emptied.map(|epoch| Part::TargetEpoch(Some(epoch))));
        Effects {
            parts,
            revocation_timer: RevocationTimer::Stop,
            session_timer: SessionTimer::Stop,
            ..Effects::default()
        }
    }
}

/// A static member that has left temporarily has revoked all tasks, regardless of its state.
fn is_revoking(member: &Member) -> bool {
    let current = member.current();
    current.state == MemberState::UnrevokedTasks && current.member_epoch != AWAY
}

/// A static member leaves, and its tasks wait for it until its session expires.
fn keep_tasks(member_id: &Str, current: &CurrentAssignment) -> Effects {
    let mut current = current.clone();
    current.member_epoch = AWAY;
    current.pending_revocation = AssignedTasks::default();
    // The member that rejoins has had its tasks from the start.
    current
        .assigned
        .active
        .values_mut()
        .flat_map(|tasks| tasks.values_mut())
        .for_each(|it| *it = 0);
    Effects {
        parts: vec![Part::Current(member_id.detach(), Some(Arc::new(current)))],
        revocation_timer: RevocationTimer::Stop,
        session_timer: SessionTimer::Keep,
        ..Effects::default()
    }
}
