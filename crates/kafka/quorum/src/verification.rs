//! Voters that may have lost their state, and the recovery from a lost majority.
//!
//! Raft assumes that a voter remembers its votes and its log. A node that starts with an empty
//! directory, or with a copy of its directory, may not. Such a replica is *unverified*:
//!
//! - It votes only for a candidate that is unverified, too, or that an operator has chosen.
//! - As a candidate it needs the votes of all voters, and a verified voter with a log rejects it.
//!   So it wins only if all directories are empty (a new cluster) or all are copies (a restore).
//! - It fetches without its id, so that no leader counts it towards a majority.
//! - It becomes verified when it has the log of the leader that it voted for, or when it has caught
//!   up with a leader that a majority has kept in office without it.

use crate::command::Command;
use crate::control::ControlRecord;
use crate::election::ElectionState;
use crate::machine::{Context, Machine};
use crate::message::VoteRequest;
use crate::roles::Role;
use crate::types::{LeaderEpoch, Millis, NodeId, Offset, OffsetAndEpoch};
use crate::voters::VoterSet;

/// The epochs that an election skips if lost directories may know later ones. Two leaders with one
/// epoch would make different logs look equal.
const EPOCH_GAP: LeaderEpoch = 1_000;

/// How far a replica's stored state can be trusted. The default is that of an ordinary restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VoterStatus {
    /// The replica may have forgotten votes or records.
    pub is_unverified: bool,
    /// An operator has declared that a majority of the voters is lost, and that this log counts.
    pub is_recovering: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Verification {
    pub(crate) status: VoterStatus,
    /// The last vote that this replica cast while it was unverified.
    vote: Option<Vote>,
    probation: Option<Probation>,
    /// When a recovering replica stops looking for a leader and replaces the voters.
    recovery_deadline: Millis,
}

#[derive(Clone, Copy, Debug)]
struct Vote {
    epoch: LeaderEpoch,
    candidate: NodeId,
    log_end: OffsetAndEpoch,
}

/// The responses that the leader of one epoch has sent to an unverified replica.
#[derive(Clone, Copy, Debug)]
struct Probation {
    epoch: LeaderEpoch,
    first_at: Millis,
    last_at: Millis,
    high_watermark: Offset,
}

impl Verification {
    pub(crate) fn new(
        status: VoterStatus,
        election: ElectionState,
        log_end: OffsetAndEpoch,
        recovery_deadline: Millis,
    ) -> Self {
        // A vote stored with an empty log was cast in the first election. A vote in a copied
        // directory proves nothing.
        let voted = election.voted.filter(|_| log_end.offset == 0 && election.epoch < EPOCH_GAP);
        let vote = voted.map(|key| Vote { epoch: election.epoch, candidate: key.id, log_end });
        Self { status, vote, probation: None, recovery_deadline }
    }
}

impl Machine {
    pub fn voter_status(&self) -> VoterStatus {
        self.verification.status
    }

    fn set_voter_status(&mut self, status: VoterStatus, ctx: &mut Context<'_>) {
        if status != self.verification.status {
            self.verification.status = status;
            ctx.out.push(Command::PersistVoterStatus { status });
        }
    }

    pub(crate) fn set_verified(&mut self, ctx: &mut Context<'_>) {
        self.set_voter_status(VoterStatus { is_unverified: false, ..self.voter_status() }, ctx);
    }

    /// Ends a recovery that is not needed, or that another replica is better suited for.
    pub(crate) fn cancel_recovery(&mut self, ctx: &mut Context<'_>) {
        self.set_voter_status(VoterStatus { is_recovering: false, ..self.voter_status() }, ctx);
    }

    /// Returns the number of votes that elect this replica.
    pub(crate) fn votes_needed(&self) -> usize {
        match self.voter_status() {
            VoterStatus { is_unverified: true, is_recovering: false } => self.voters().len(),
            _ => self.voters().majority(),
        }
    }

    /// Returns the epoch of this replica's next election.
    pub(crate) fn next_epoch(&self) -> LeaderEpoch {
        let is_ordinary = self.voter_status() == VoterStatus::default() || self.log_is_empty();
        self.election.epoch.saturating_add(if is_ordinary { 1 } else { EPOCH_GAP })
    }

    fn log_is_empty(&self) -> bool {
        self.log.end_offset() == 0
    }

    /// Returns whether the status of both replicas allows a vote. Raft's own rules come on top.
    pub(crate) fn may_vote_for(&mut self, request: &VoteRequest, ctx: &mut Context<'_>) -> bool {
        // The first leader may crash before any replica follows it. Its log shows that it has won.
        let has_won = self.verification.vote.is_some_and(|vote| {
            vote.log_end.offset == 0
                && (vote.candidate, vote.epoch) == (request.candidate.id, request.log_end.epoch)
        });
        if has_won {
            self.set_verified(ctx);
        }
        let candidate = request.status;
        match (self.voter_status().is_unverified, candidate.is_unverified) {
            _ if candidate.is_recovering => true,
            _ if self.is_superseded(&request.candidate) => false,
            (true, true) => self.log_is_empty() == (request.log_end.offset == 0),
            (true, false) => false,
            (false, true) => self.log_is_empty(),
            (false, false) => true,
        }
    }

    pub(crate) fn note_vote(&mut self, request: &VoteRequest) {
        let VoteRequest { epoch, candidate, log_end, .. } = *request;
        self.verification.vote = Some(Vote { epoch, candidate: candidate.id, log_end });
    }

    /// Returns this replica's vote for the current leader.
    fn vote_for_leader(&self) -> Option<Vote> {
        let is_for_leader = |vote: &Vote| {
            vote.epoch == self.election.epoch && Some(vote.candidate) == self.election.leader
        };
        self.verification.vote.filter(is_for_leader)
    }

    /// Returns whether the leader must not count this replica's fetches.
    pub(crate) fn is_uncounted(&self) -> bool {
        self.voter_status().is_unverified && self.is_voter() && self.vote_for_leader().is_none()
    }

    /// Records that the leader has responded to a fetch with its high watermark.
    pub(crate) fn note_leader(&mut self, high_watermark: Offset, ctx: &mut Context<'_>) {
        self.cancel_recovery(ctx);
        let (epoch, now) = (self.election.epoch, ctx.now.ms);
        let same = self.verification.probation.filter(|probation| probation.epoch == epoch);
        let first_at = same.map_or(now, |probation| probation.first_at);
        self.verification.probation =
            Some(Probation { epoch, first_at, last_at: now, high_watermark });
    }

    /// Changes the status when its conditions are met. Returns whether the role changed.
    pub(crate) fn act_on_voter_status(&mut self, ctx: &mut Context<'_>) -> bool {
        if self.voter_status().is_unverified && self.has_all_committed_records() {
            self.set_verified(ctx);
        }
        if matches!(&self.role, Role::Leader(leader) if leader.high_watermark.is_some()) {
            self.cancel_recovery(ctx);
        }
        let is_due = self.recovery_deadline().is_some_and(|deadline| deadline <= ctx.now.ms);
        if is_due {
            self.replace_voters(ctx);
        }
        is_due
    }

    fn has_all_committed_records(&self) -> bool {
        let durable = self.log.durable_end_offset();
        if let Some(vote) = self.vote_for_leader() {
            return self.log_end() >= vote.log_end && durable == self.log.end_offset();
        }
        self.verification.probation.is_some_and(|probation| {
            // A leader without a majority resigns after 1.5 fetch timeouts.
            let is_confirmed =
                probation.last_at - probation.first_at >= 2 * self.config.timeouts.fetch;
            probation.epoch == self.election.epoch
                && durable >= probation.high_watermark
                && (is_confirmed || !self.is_voter())
        })
    }

    /// Returns when this replica makes itself the only voter. Static voters cannot be replaced:
    /// there the nodes with new directories vote for it.
    pub(crate) fn recovery_deadline(&self) -> Option<Millis> {
        let replaces = self.voter_status().is_recovering
            && self.kraft_version() > 0
            && self.config.can_be_voter
            && self.shutdown_deadline.is_none()
            && !self.is_leader();
        replaces.then_some(self.verification.recovery_deadline)
    }

    fn replace_voters(&mut self, ctx: &mut Context<'_>) {
        self.election = ElectionState::unknown_leader(self.next_epoch());
        self.become_leader(vec![self.config.local.id], ctx);
        let voters = VoterSet::from_iter([self.config.as_voter()]);
        self.append_control(vec![ControlRecord::Voters(voters)], ctx);
    }
}
