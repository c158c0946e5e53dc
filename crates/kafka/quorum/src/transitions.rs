//! The changes from one role to another.

use std::mem;

use crate::command::Command;
use crate::control::ControlRecord;
use crate::election::{ElectionState, Tally};
use crate::error::Refusal;
use crate::machine::{Context, Machine};
use crate::message::{ChangeRefusal, FetchResponse, LeaderHint, Response, Token};
use crate::roles::{
    Candidate, Follower, Leader, Prospective, Resigned, Role, Unattached, VoterChange,
    VoterChangeKind,
};
use crate::types::{Endpoint, LeaderEpoch, Millis, NodeId, Now, Random};
use crate::voters::VoterSet;

impl Machine {
    /// Sets the role after a restart. A former leader starts as resigned: other nodes may know its
    /// epoch, but its own state of that epoch is lost.
    pub(crate) fn restore_role(&mut self, now: Now, random: &mut dyn Random) {
        if self.log.last_epoch() > self.election.epoch {
            self.election = ElectionState::unknown_leader(self.log.last_epoch());
        }
        let local = self.config.local.id;
        let deadline = now.ms + self.election_timeout(random);
        let may_stand = self.may_stand();
        self.role = match self.election.leader {
            Some(leader) if leader == local && may_stand => Role::Resigned(Resigned {
                election_deadline: deadline,
                unacknowledged: self.voters().others(local).map(|v| v.key.id).collect(),
                preferred: Vec::new(),
            }),
            Some(leader) if leader != local && !self.voter_endpoints(leader).is_empty() => {
                self.leader_endpoints = self.voter_endpoints(leader);
                Role::Follower(self.new_follower(now.ms))
            }
            _ => Role::Unattached(Unattached { election_deadline: may_stand.then_some(deadline) }),
        };
        self.announced = (self.election.epoch, self.leader());
    }

    /// Returns a random timeout for an election, so that not all voters start one at the same time.
    /// A single voter does not need to wait.
    pub(crate) fn election_timeout(&self, random: &mut dyn Random) -> Millis {
        if self.voters().is_only(&self.config.local) {
            return 0;
        }
        let timeout = self.config.timeouts.election;
        timeout + random.below(timeout)
    }

    fn new_follower(&self, now: Millis) -> Follower {
        let fetch_deadline = now + self.config.timeouts.fetch;
        Follower {
            fetch_deadline,
            has_fetched: false,
            download: None,
            has_reported: false,
            membership_deadline: fetch_deadline,
        }
    }

    pub(crate) fn voter_endpoints(&self, id: NodeId) -> Vec<Endpoint> {
        self.voters().get(id).map(|voter| voter.endpoints.clone()).unwrap_or_default()
    }

    /// Returns the leader of the epoch. A replica that has resigned knows none.
    pub fn leader(&self) -> Option<NodeId> {
        self.election.leader.filter(|id| *id != self.config.local.id || self.is_leader())
    }

    /// Applies the epoch and leader that another node knows, if they are new.
    pub(crate) fn learn(&mut self, hint: &LeaderHint, ctx: &mut Context<'_>) {
        let leader = hint.leader.filter(|id| *id != self.config.local.id);
        let is_new_epoch = hint.epoch > self.election.epoch;
        let endpoints = || match (&hint.endpoint, leader) {
            (Some(endpoint), _) => vec![endpoint.clone()],
            (None, Some(leader)) => self.voter_endpoints(leader),
            (None, None) => Vec::new(),
        };
        match leader {
            Some(leader) if is_new_epoch => {
                let endpoints = endpoints();
                self.become_follower(hint.epoch, leader, endpoints, ctx);
            }
            None if is_new_epoch => self.become_unattached(hint.epoch, ctx),
            Some(leader) if hint.epoch == self.election.epoch => {
                let endpoints = endpoints();
                let knows_where = !self.leader_endpoints.is_empty();
                let is_known = self.election.leader == Some(leader);
                let may_follow = self.election.leader.is_none() || (is_known && !knows_where);
                if may_follow && !(is_known && endpoints.is_empty()) {
                    self.become_follower(hint.epoch, leader, endpoints, ctx);
                }
            }
            _ => {}
        }
    }

    /// Changes to a later epoch, or stays in the current one, without a leader to fetch from.
    pub(crate) fn become_unattached(&mut self, epoch: LeaderEpoch, ctx: &mut Context<'_>) {
        let election_deadline = self.may_stand().then(|| {
            // A replica that waits already keeps its deadline. Otherwise a replica that starts new
            // epochs again and again could prevent all others from starting an election.
            let waiting = match &self.role {
                Role::Leader(_) => None,
                role => role.next_deadline().filter(|deadline| *deadline > ctx.now.ms),
            };
            waiting.unwrap_or_else(|| ctx.now.ms + self.election_timeout(ctx.random))
        });
        let election = if epoch > self.election.epoch {
            self.leader_endpoints.clear();
            ElectionState::unknown_leader(epoch)
        } else {
            self.election
        };
        self.enter(Role::Unattached(Unattached { election_deadline }), election, ctx);
    }

    /// Follows the leader of the epoch. If its endpoints are unknown, the replica stays unattached
    /// and only knows that there is a leader.
    pub(crate) fn become_follower(
        &mut self,
        epoch: LeaderEpoch,
        leader: NodeId,
        endpoints: Vec<Endpoint>,
        ctx: &mut Context<'_>,
    ) {
        let voted = self.election.voted.filter(|_| epoch == self.election.epoch);
        let election = ElectionState { epoch, leader: Some(leader), voted };
        if endpoints.is_empty() {
            self.leader_endpoints.clear();
            let election_deadline =
                self.may_stand().then(|| ctx.now.ms + self.election_timeout(ctx.random));
            self.enter(Role::Unattached(Unattached { election_deadline }), election, ctx);
            return;
        }
        self.leader_endpoints = endpoints;
        let follower = self.new_follower(ctx.now.ms);
        self.enter(Role::Follower(follower), election, ctx);
    }

    /// Starts a pre-vote.
    pub(crate) fn become_prospective(&mut self, ctx: &mut Context<'_>) {
        let role = Prospective {
            election_deadline: ctx.now.ms + self.election_timeout(ctx.random),
            tally: Tally::new(self.voters(), self.config.local.id, self.votes_needed()),
        };
        self.enter(Role::Prospective(role), self.election, ctx);
    }

    /// Starts an election in a new epoch.
    pub(crate) fn become_candidate(&mut self, ctx: &mut Context<'_>) {
        let role = Candidate {
            election_deadline: ctx.now.ms + self.election_timeout(ctx.random),
            is_defeated: false,
            tally: Tally::new(self.voters(), self.config.local.id, self.votes_needed()),
        };
        let voted = Some(self.config.local);
        let election = ElectionState { epoch: self.next_epoch(), leader: None, voted };
        self.leader_endpoints.clear();
        self.enter(Role::Candidate(role), election, ctx);
    }

    /// Becomes the leader and writes the LeaderChange record. If the voters come from the snapshot
    /// of `format`, it writes them, too, because no other replica ever gets that snapshot.
    pub(crate) fn become_leader(&mut self, granting: Vec<NodeId>, ctx: &mut Context<'_>) {
        let fetch_timeout = self.config.timeouts.fetch;
        let start = self.log.end_offset();
        let mut leader =
            Leader::new(self.config.local, start, self.voters(), ctx.now.ms, fetch_timeout);
        leader.local_flushed(self.log.durable_end_offset());
        let local = self.config.local.id;
        let election =
            ElectionState { epoch: self.election.epoch, leader: Some(local), voted: None };
        self.leader_endpoints = self.config.endpoints.clone();
        self.enter(Role::Leader(Box::new(leader)), election, ctx);
        self.set_verified(ctx);
        self.note_directory(self.config.local);
        let voters = self.voters().ids().collect();
        let mut records = vec![ControlRecord::LeaderChange { leader: local, voters, granting }];
        if self.kraft_version() > 0 {
            let is_formatters = self.membership.voters_offset().is_some_and(|at| at < 0);
            if is_formatters {
                records.push(ControlRecord::KRaftVersion(self.kraft_version()));
            }
            let corrected = self.voters_with_own_addresses();
            if is_formatters || corrected.is_some() {
                let voters = corrected.unwrap_or_else(|| self.voters().clone());
                records.push(ControlRecord::Voters(voters));
            }
        }
        self.append_control(records, ctx);
    }

    /// Returns the voter set with this replica's current endpoints, if the set has different ones.
    /// Followers send an update request to the leader; the leader updates its own entry. The
    /// membership does not change, so there is nothing to wait for.
    fn voters_with_own_addresses(&self) -> Option<VoterSet> {
        let own = self.config.as_voter();
        let is_wrong = !own.endpoints.is_empty()
            && self
                .voters()
                .get(own.key.id)
                .is_some_and(|known| known.key == own.key && known.endpoints != own.endpoints);
        is_wrong.then(|| self.voters().with(own))
    }

    /// Resigns as leader. The epoch still belongs to this replica until another node starts the
    /// next.
    pub(crate) fn become_resigned(&mut self, ctx: &mut Context<'_>) {
        let Role::Leader(leader) = &self.role else { return };
        let preferred = leader.preferred_successors();
        let election_deadline = ctx.now.ms + self.election_timeout(ctx.random);
        let unacknowledged = preferred.iter().map(|key| key.id).collect();
        let role = Resigned { election_deadline, unacknowledged, preferred };
        self.enter(Role::Resigned(role), self.election, ctx);
    }

    /// Changes the role, stores the election state, informs the node, and rejects the requests that
    /// still waited for the previous role.
    fn enter(&mut self, role: Role, election: ElectionState, ctx: &mut Context<'_>) {
        let old = mem::replace(&mut self.role, role);
        if election != self.election {
            self.set_election(election, ctx);
        }
        let leader = self.leader();
        if self.announced != (election.epoch, leader) {
            self.announced = (election.epoch, leader);
            ctx.out.push(Command::LeaderChanged { epoch: election.epoch, leader });
        }
        if let Role::Leader(old) = old {
            for parked in old.parked {
                self.refuse_fetch(parked.token, Refusal::NotLeaderOrFollower, ctx);
            }
            if let Some(change) = old.change {
                self.finish_change(&change, Err(Refusal::NotLeaderOrFollower), ctx);
            }
        }
    }

    /// Stores the election state before any later command is executed. If the previous state was
    /// not used by any command yet, it is replaced and not written. So a quorum of one becomes
    /// candidate and then leader with a single write.
    pub(crate) fn set_election(&mut self, election: ElectionState, ctx: &mut Context<'_>) {
        self.election = election;
        let is_silent = |command: &Command| matches!(command, Command::LeaderChanged { .. });
        if let Some(last) = ctx.out.iter().rposition(|command| !is_silent(command))
            && matches!(ctx.out[last], Command::PersistElection { .. })
        {
            ctx.out.remove(last);
        }
        ctx.out.push(Command::PersistElection {
            election,
            kraft_version: self.kraft_version(),
            voters: self.voters().ids().collect(),
        });
    }

    pub(crate) fn refuse_fetch(&self, token: Token, refusal: Refusal, ctx: &mut Context<'_>) {
        let response = FetchResponse {
            result: Err(refusal),
            hint: self.hint(),
            high_watermark: None,
            log_start_offset: self.log.start_offset(),
            directories: Vec::new(),
        };
        ctx.reply(token, Response::Fetch(response));
    }

    /// Responds to the request of a voter change that has ended.
    pub(crate) fn finish_change(
        &self,
        change: &VoterChange,
        result: Result<(), Refusal>,
        ctx: &mut Context<'_>,
    ) {
        let result =
            result.map_err(|refusal| ChangeRefusal { refusal, message: refusal.to_string() });
        let response = crate::message::ChangeResponse { result, hint: self.hint() };
        let response = match change.kind {
            VoterChangeKind::Add { .. } => Response::AddVoter(response),
            VoterChangeKind::Remove => Response::RemoveVoter(response),
            VoterChangeKind::Update => Response::UpdateVoter(response),
        };
        ctx.reply(change.token, response);
    }
}
