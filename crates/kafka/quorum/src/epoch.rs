//! Handles BeginQuorumEpoch and EndQuorumEpoch requests.

use crate::error::Refusal;
use crate::machine::{Context, Machine};
use crate::message::{BeginQuorumEpochRequest, EndQuorumEpochRequest, EpochResponse, LeaderHint};
use crate::roles::Role;
use crate::types::{Endpoint, LeaderEpoch, Millis, NodeId, ReplicaKey};

impl Machine {
    pub(crate) fn handle_begin_quorum_epoch(
        &mut self,
        request: BeginQuorumEpochRequest,
        ctx: &mut Context<'_>,
    ) -> EpochResponse {
        let result = self
            .check_voter_request(request.leader, request.epoch)
            .and_then(|()| self.check_receiver(request.voter.as_ref()))
            .and_then(|()| {
                self.accept_leader(request.leader, request.epoch, request.endpoints, ctx)
            });
        EpochResponse { result, hint: self.hint() }
    }

    pub(crate) fn handle_end_quorum_epoch(
        &mut self,
        request: EndQuorumEpochRequest,
        ctx: &mut Context<'_>,
    ) -> EpochResponse {
        let result = self.check_voter_request(request.leader, request.epoch).and_then(|()| {
            self.accept_leader(request.leader, request.epoch, request.endpoints, ctx)
        });
        if result.is_ok() {
            let delay = self.succession_delay(&request.preferred, ctx);
            let deadline = ctx.now.ms + delay;
            if let Role::Follower(role) = &mut self.role {
                role.fetch_deadline = role.fetch_deadline.min(deadline);
                // The leader has resigned, so an election does not disturb it.
                role.has_fetched = false;
            }
        }
        EpochResponse { result, hint: self.hint() }
    }

    /// Accepts a node that claims leadership of the epoch. An epoch has only one leader, so a
    /// second one is rejected.
    fn accept_leader(
        &mut self,
        leader: NodeId,
        epoch: LeaderEpoch,
        endpoints: Vec<Endpoint>,
        ctx: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        let is_other_known = epoch == self.election.epoch
            && self.election.leader.is_some_and(|known| known != leader);
        if is_other_known || leader == self.config.local.id {
            return Err(Refusal::InvalidRequest);
        }
        let named = endpoints.iter().find(|e| e.name == self.config.listener).cloned();
        let endpoint = named.or_else(|| endpoints.into_iter().next());
        self.learn(&LeaderHint { epoch, leader: Some(leader), endpoint }, ctx);
        Ok(())
    }

    /// Returns how long a voter waits before it starts an election after its leader resigned. The
    /// best successor does not wait; each further one waits longer, up to the maximum backoff.
    fn succession_delay(&self, preferred: &[ReplicaKey], ctx: &mut Context<'_>) -> Millis {
        let position = preferred.iter().position(|key| key.accepts(&self.config.local));
        match position.unwrap_or(preferred.len()) {
            0 if !preferred.is_empty() => 0,
            position => {
                let backoff = self.config.timeouts.election_backoff_max;
                let share =
                    backoff * (position.max(1) as u64) / (preferred.len().max(1) as u64 + 1);
                let spread = backoff / (preferred.len().max(1) as u64 + 1);
                (share + ctx.random.below(spread.max(1))).min(backoff)
            }
        }
    }
}
