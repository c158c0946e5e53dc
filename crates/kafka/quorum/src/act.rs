//! The actions that each role starts by itself: at a deadline, or when a request can be sent.

use crate::command::Command;
use crate::machine::{Context, Machine};
use crate::message::{
    BeginQuorumEpochRequest, EndQuorumEpochRequest, FetchRequest, FetchSnapshotRequest,
    KnownHighWatermark, Request, UpdateVoterRequest, VoteRequest,
};
use crate::peers::{RequestKind, Sent};
use crate::roles::Role;
use crate::types::{Destination, Endpoint, Millis, NodeId, ReplicaKey};
use crate::voters::Voter;

impl Machine {
    /// Lets the current role act once. Returns whether the role changed: then the new role must
    /// act, too.
    pub(crate) fn act(&mut self, ctx: &mut Context<'_>) -> bool {
        if self.is_shut_down {
            return false;
        }
        if self.act_on_shutdown(ctx) {
            return false;
        }
        if self.act_on_voter_status(ctx) {
            return true;
        }
        match &self.role {
            Role::Unattached(_) => self.act_unattached(ctx),
            Role::Prospective(_) => self.act_prospective(ctx),
            Role::Candidate(_) => self.act_candidate(ctx),
            Role::Leader(_) => self.act_leader(ctx),
            Role::Follower(_) => self.act_follower(ctx),
            Role::Resigned(_) => self.act_resigned(ctx),
        }
    }

    pub(crate) fn handle_shutdown(&mut self, timeout_ms: Millis, ctx: &mut Context<'_>) {
        self.shutdown_deadline = Some(ctx.now.ms + timeout_ms);
        if self.is_leader() {
            self.become_resigned(ctx);
        }
    }

    /// Ends the handover of leadership when all voters know of it, when another node leads, or at
    /// the deadline.
    fn act_on_shutdown(&mut self, ctx: &mut Context<'_>) -> bool {
        let Some(deadline) = self.shutdown_deadline else { return false };
        let is_handing_over =
            matches!(&self.role, Role::Resigned(role) if !role.unacknowledged.is_empty());
        if is_handing_over && ctx.now.ms < deadline {
            return false;
        }
        self.is_shut_down = true;
        ctx.out.push(Command::ShutdownComplete);
        true
    }

    fn act_unattached(&mut self, ctx: &mut Context<'_>) -> bool {
        let may_stand = self.may_stand();
        let timeout = self.election_timeout(ctx.random);
        let Role::Unattached(role) = &mut self.role else { return false };
        if may_stand {
            let deadline = *role.election_deadline.get_or_insert(ctx.now.ms + timeout);
            if deadline <= ctx.now.ms {
                self.become_prospective(ctx);
                return true;
            }
        } else {
            role.election_deadline = None;
        }
        self.look_for_leader(ctx);
        false
    }

    fn act_prospective(&mut self, ctx: &mut Context<'_>) -> bool {
        let may_stand = self.may_stand();
        let Role::Prospective(role) = &self.role else { return false };
        if may_stand && role.tally.is_won() {
            self.become_candidate(ctx);
            return true;
        }
        if !may_stand || role.tally.is_lost() || role.election_deadline <= ctx.now.ms {
            self.return_from_prospective(ctx);
            return true;
        }
        self.ask_for_votes(true, ctx);
        false
    }

    /// Returns to the follower or unattached role after a failed pre-vote.
    fn return_from_prospective(&mut self, ctx: &mut Context<'_>) {
        match self.leader() {
            Some(leader) if !self.leader_endpoints.is_empty() => {
                let endpoints = self.leader_endpoints.clone();
                self.become_follower(self.election.epoch, leader, endpoints, ctx);
            }
            _ => {
                self.become_unattached(self.election.epoch, ctx);
                let timeout = self.election_timeout(ctx.random);
                let may_stand = self.may_stand();
                if let Role::Unattached(role) = &mut self.role {
                    role.election_deadline = may_stand.then_some(ctx.now.ms + timeout);
                }
            }
        }
    }

    fn act_candidate(&mut self, ctx: &mut Context<'_>) -> bool {
        let may_stand = self.may_stand();
        let Role::Candidate(role) = &self.role else { return false };
        if !may_stand {
            self.become_unattached(self.election.epoch, ctx);
            return true;
        }
        if role.tally.is_won() {
            let granting = role.tally.granting();
            self.become_leader(granting, ctx);
            return true;
        }
        if role.election_deadline <= ctx.now.ms {
            self.become_prospective(ctx);
            return true;
        }
        if role.tally.is_lost() {
            self.wait_after_defeat(ctx);
        } else {
            self.ask_for_votes(false, ctx);
        }
        false
    }

    /// Backs off after a lost election, so that the other voters have time for an election of their
    /// own. Two candidates that reject each other would otherwise start new epochs at the same pace
    /// forever, and a third voter, perhaps the only one whose log is complete, would never hold its
    /// election within one of them.
    fn wait_after_defeat(&mut self, ctx: &mut Context<'_>) {
        let Role::Candidate(role) = &mut self.role else { return };
        if !role.is_defeated {
            role.is_defeated = true;
            let wait = ctx.random.below(self.config.timeouts.election_backoff_max);
            role.election_deadline = role.election_deadline.min(ctx.now.ms + wait);
        }
    }

    fn ask_for_votes(&mut self, pre_vote: bool, ctx: &mut Context<'_>) {
        let (Role::Prospective(crate::roles::Prospective { tally, .. })
        | Role::Candidate(crate::roles::Candidate { tally, .. })) = &self.role
        else {
            return;
        };
        let undecided: Vec<Voter> =
            self.voters().iter().filter(|v| tally.is_undecided(v.key.id)).cloned().collect();
        for voter in undecided {
            let request = Request::Vote(VoteRequest {
                voter: Some(self.voting_key(voter.key)),
                candidate: self.config.local,
                epoch: self.election.epoch,
                log_end: self.log_end(),
                pre_vote,
                status: self.voter_status(),
            });
            self.send_to_voter(&voter, Sent::Vote { pre_vote }, request, ctx);
        }
    }

    fn act_leader(&mut self, ctx: &mut Context<'_>) -> bool {
        let fetch_timeout = self.config.timeouts.fetch;
        let observer_session = self.config.timeouts.observer_session;
        let Role::Leader(leader) = &mut self.role else { return false };
        if leader.check_quorum_deadline.is_some_and(|deadline| deadline <= ctx.now.ms) {
            self.become_resigned(ctx);
            return true;
        }
        if leader.announce_deadline <= ctx.now.ms {
            leader.remind_silent_voters(ctx.now.ms, fetch_timeout);
            leader.forget_observers(ctx.now.ms, observer_session);
        }
        if self.leader_was_removed() {
            self.become_resigned(ctx);
            return true;
        }
        self.announce_epoch(ctx);
        self.release_fetches(ctx);
        self.drive_change(ctx);
        false
    }

    fn announce_epoch(&mut self, ctx: &mut Context<'_>) {
        let Role::Leader(leader) = &self.role else { return };
        for id in leader.unacknowledged() {
            let Some(voter) = self.voters().get(id).cloned() else { continue };
            let request = Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
                voter: Some(voter.key),
                leader: self.config.local.id,
                epoch: self.election.epoch,
                endpoints: self.config.endpoints.clone(),
            });
            self.send_to_voter(&voter, Sent::BeginQuorumEpoch, request, ctx);
        }
    }

    fn act_resigned(&mut self, ctx: &mut Context<'_>) -> bool {
        let may_stand = self.may_stand();
        let Role::Resigned(role) = &self.role else { return false };
        let is_time_up = role.election_deadline <= ctx.now.ms;
        if may_stand && is_time_up {
            self.become_prospective(ctx);
            return true;
        }
        if !may_stand && (is_time_up || role.unacknowledged.is_empty()) {
            self.become_unattached(self.election.epoch, ctx);
            return true;
        }
        let (preferred, unacknowledged) = (role.preferred.clone(), role.unacknowledged.clone());
        for id in unacknowledged {
            let Some(voter) = self.voters().get(id).cloned() else { continue };
            let request = Request::EndQuorumEpoch(EndQuorumEpochRequest {
                leader: self.config.local.id,
                epoch: self.election.epoch,
                preferred: preferred.clone(),
                endpoints: self.config.endpoints.clone(),
            });
            self.send_to_voter(&voter, Sent::EndQuorumEpoch, request, ctx);
        }
        false
    }

    fn act_follower(&mut self, ctx: &mut Context<'_>) -> bool {
        let may_stand = self.may_stand();
        let fetch_timeout = self.config.timeouts.fetch;
        let Role::Follower(role) = &mut self.role else { return false };
        if role.fetch_deadline <= ctx.now.ms {
            if may_stand {
                self.become_prospective(ctx);
                return true;
            }
            // An observer cannot win an election, so it looks for a newer leader. It may be a voter
            // already without knowing it; then a candidate may need its vote.
            role.fetch_deadline = ctx.now.ms + fetch_timeout;
            role.has_fetched = false;
            self.look_for_leader(ctx);
        }
        self.check_membership(ctx);
        let Some((leader, endpoint)) = self.leader_destination() else { return false };
        if self.peers.is_backing_off(leader, RequestKind::Fetch) {
            self.look_for_leader(ctx);
        } else {
            self.fetch_from(leader, endpoint, ctx);
        }
        false
    }

    /// Fetches from any server that may know the leader. The server rejects the fetch, and its
    /// response names the leader.
    fn look_for_leader(&mut self, ctx: &mut Context<'_>) {
        if self.peers.is_fetching() {
            return;
        }
        let local = self.config.local.id;
        let voters = self.voters().others(local);
        let mut servers: Vec<(NodeId, Endpoint)> = voters
            .filter_map(|v| Some((v.key.id, v.endpoint(&self.config.listener)?.clone())))
            .collect();
        if servers.is_empty() {
            let ids = (2..).map(|n: NodeId| -n);
            let own = &self.config.endpoints;
            let bootstrap = self.config.bootstrap_servers.iter().cloned();
            let others = ids.zip(bootstrap).filter(|(_, server)| {
                !own.iter().any(|e| (&e.host, e.port) == (&server.host, server.port))
            });
            servers.extend(others);
        }
        servers.retain(|(id, _)| self.peers.is_ready(*id, RequestKind::Fetch));
        if servers.is_empty() {
            return;
        }
        let (id, endpoint) = servers.swap_remove(ctx.random.below(servers.len() as u64) as usize);
        self.fetch_from(id, endpoint, ctx);
    }

    /// Fetches the next chunk of a snapshot, or the next records. The fetch offset covers only
    /// durable records, because the leader uses it to commit.
    fn fetch_from(&mut self, id: NodeId, endpoint: Endpoint, ctx: &mut Context<'_>) {
        if self.log.durable_end_offset() < self.log.end_offset() {
            return;
        }
        let download = match &self.role {
            Role::Follower(role) if self.election.leader == Some(id) => role.download,
            _ => None,
        };
        let (sent, request) = match download {
            Some(download) if download.installing => return,
            Some(download) => {
                let sent = Sent::FetchSnapshot { id: download.id, position: download.position };
                (
                    sent,
                    Request::FetchSnapshot(self.snapshot_request(download.id, download.position)),
                )
            }
            None => {
                let request = self.fetch_request();
                (Sent::Fetch { offset: request.offset }, Request::Fetch(request))
            }
        };
        self.send(Destination { id, endpoint }, sent, request, ctx);
    }

    fn snapshot_request(
        &self,
        snapshot: crate::types::SnapshotId,
        position: u64,
    ) -> FetchSnapshotRequest {
        let anonymous = self.is_uncounted().then_some(ReplicaKey::without_directory(-1));
        FetchSnapshotRequest {
            replica: anonymous.unwrap_or(self.config.local),
            epoch: self.election.epoch,
            snapshot,
            position: i64::try_from(position).unwrap_or(i64::MAX),
            max_bytes: self.config.fetch_snapshot_max_bytes,
        }
    }

    fn fetch_request(&self) -> FetchRequest {
        FetchRequest {
            replica: self.config.local,
            is_unverified: self.is_uncounted(),
            epoch: self.election.epoch,
            offset: self.log.end_offset(),
            last_fetched_epoch: self.log.last_epoch(),
            high_watermark: self
                .high_watermark
                .map_or(KnownHighWatermark::Unknown, KnownHighWatermark::At),
            max_wait_ms: u32::try_from(self.config.timeouts.fetch_wait_max).unwrap_or(u32::MAX),
            max_bytes: self.config.fetch_max_bytes,
        }
    }

    /// Makes sure that the voter set contains this node with its current data.
    fn check_membership(&mut self, ctx: &mut Context<'_>) {
        let Role::Follower(role) = &mut self.role else { return };
        if role.membership_deadline > ctx.now.ms {
            return;
        }
        role.membership_deadline = ctx.now.ms + self.config.timeouts.fetch;
        let Some(request) = self.membership_request() else { return };
        let Some((id, endpoint)) = self.leader_destination() else { return };
        self.send(Destination { id, endpoint }, Sent::Membership, request, ctx);
    }

    fn membership_request(&self) -> Option<Request> {
        if self.voter_status().is_unverified {
            return None;
        }
        let own = self.config.as_voter();
        let entry = self.voters().get(self.config.local.id);
        if self.is_voter() {
            // With version 0, voters report their data to the leader, which needs it to raise the
            // version.
            let has_reported = matches!(&self.role, Role::Follower(role) if role.has_reported);
            let is_right = entry == Some(&own) || (self.kraft_version() == 0 && has_reported);
            let epoch = self.election.epoch;
            return (!is_right)
                .then_some(Request::UpdateVoter(UpdateVoterRequest { epoch, voter: own }));
        }
        if !self.config.auto_join || !self.config.can_be_voter || self.kraft_version() == 0 {
            return None;
        }
        Some(match entry {
            // The node had another disk before: the voter with the old directory must be removed
            // first.
            Some(old) => {
                Request::RemoveVoter(crate::message::RemoveVoterRequest { voter: old.key })
            }
            None => Request::AddVoter(crate::message::AddVoterRequest {
                voter: own.key,
                endpoints: own.endpoints,
                timeout_ms: u32::try_from(self.config.timeouts.request).unwrap_or(u32::MAX),
                ack_when_committed: false,
            }),
        })
    }

    fn send_to_voter(
        &mut self,
        voter: &Voter,
        sent: Sent,
        request: Request,
        ctx: &mut Context<'_>,
    ) {
        let Some(endpoint) = voter.endpoint(&self.config.listener).cloned() else { return };
        self.send(Destination { id: voter.key.id, endpoint }, sent, request, ctx);
    }

    /// Sends a request, unless the peer has not responded to the previous one or its backoff has
    /// not ended.
    pub(crate) fn send(
        &mut self,
        to: Destination,
        sent: Sent,
        request: Request,
        ctx: &mut Context<'_>,
    ) {
        if !self.peers.is_ready(to.id, sent.kind()) {
            return;
        }
        let deadline = ctx.now.ms + self.config.timeouts.request;
        let request_id = self.peers.sent(to.id, sent, self.election.epoch, deadline);
        ctx.out.push(Command::Send { request_id, to, request });
    }
}
