//! The interface of the machine: one event in, a list of commands out.

use crate::command::Command;
use crate::config::Config;
use crate::config::limits::ROUNDS_MAX;
use crate::control::ControlRecord;
use crate::election::ElectionState;
use crate::error::{AppendRefusal, Refusal};
use crate::event::Event;
use crate::log_view::LogView;
use crate::message::{LeaderHint, Request, Response, Token};
use crate::peers::Peers;
use crate::roles::Role;
use crate::types::{
    Destination, Endpoint, LeaderEpoch, Millis, NodeId, Now, Offset, OffsetAndEpoch, Random,
    ReplicaKey, SnapshotId,
};
use crate::verification::{Verification, VoterStatus};
use crate::voters::{Membership, VoterSet};

/// One replica of a KRaft quorum.
///
/// [`handle`](Self::handle) makes every decision. The machine has no clock, no random numbers and
/// no disk of its own.
#[derive(Debug)]
pub struct Machine {
    pub(crate) config: Config,
    pub(crate) election: ElectionState,
    /// The endpoints of the epoch's leader; empty if it is unknown.
    pub(crate) leader_endpoints: Vec<Endpoint>,
    pub(crate) role: Role,
    pub(crate) log: LogView,
    pub(crate) membership: Membership,
    pub(crate) high_watermark: Option<Offset>,
    /// The last high watermark received from a leader. It may lie beyond the local log end.
    pub(crate) told_high_watermark: Option<Offset>,
    /// The end of the records that were known to be committed before this start.
    pub(crate) committed_before: Offset,
    pub(crate) verification: Verification,
    /// The directories of static voters, ordered by id.
    pub(crate) directories: Vec<ReplicaKey>,
    pub(crate) peers: Peers,
    pub(crate) shutdown_deadline: Option<Millis>,
    pub(crate) is_shut_down: bool,
    /// The epoch and leader in the last [`Command::LeaderChanged`].
    pub(crate) announced: (LeaderEpoch, Option<NodeId>),
}

/// The state that a replica finds on its disk when it starts.
#[derive(Debug, Default)]
pub struct Stored {
    /// The content of `quorum-state`, or the default if there is no such file.
    pub election: ElectionState,
    pub log: LogView,
    /// Voters and `kraft.version` from the control records of the latest snapshot and the log.
    pub membership: Membership,
    pub status: VoterStatus,
    /// A high watermark from before this start. The log is never truncated below it.
    pub committed: Offset,
    /// The last [`Machine::voter_directories`].
    pub directories: Vec<ReplicaKey>,
}

/// One call of [`Machine::handle`]: its inputs, and the commands so far.
pub(crate) struct Context<'a> {
    pub(crate) now: Now,
    pub(crate) random: &'a mut dyn Random,
    pub(crate) out: Vec<Command>,
}

impl Context<'_> {
    pub(crate) fn reply(&mut self, token: Token, response: Response) {
        self.out.push(Command::Reply { token, response });
    }
}

impl Machine {
    /// Creates the machine when the replica starts. The first event must be [`Event::Tick`].
    pub fn new(config: Config, stored: Stored, now: Now, random: &mut dyn Random) -> Self {
        let snapshot = stored.log.latest_snapshot();
        let recovery_deadline = now.ms + 3 * config.timeouts.fetch;
        let verification =
            Verification::new(stored.status, stored.election, stored.log.end(), recovery_deadline);
        let mut machine = Self {
            config,
            election: stored.election,
            leader_endpoints: Vec::new(),
            role: Role::Unattached(crate::roles::Unattached { election_deadline: None }),
            high_watermark: snapshot.map(|id| id.offset).filter(|offset| *offset > 0),
            told_high_watermark: None,
            committed_before: stored.committed,
            verification,
            directories: Vec::new(),
            log: stored.log,
            membership: stored.membership,
            peers: Peers::default(),
            shutdown_deadline: None,
            is_shut_down: false,
            announced: (0, None),
        };
        machine.follow_directories(stored.directories);
        machine.restore_role(now, random);
        machine
    }

    /// Handles one event. Returns the commands for the driver, in order.
    pub fn handle(&mut self, event: Event, now: Now, random: &mut dyn Random) -> Vec<Command> {
        let mut ctx = Context { now, random, out: Vec::new() };
        self.peers.expire(now.ms, self.config.timeouts.retry_backoff);
        self.dispatch(event, &mut ctx);
        for round in 0.. {
            assert!(round < ROUNDS_MAX, "the quorum machine does not come to rest: {self:?}");
            if !self.act(&mut ctx) {
                break;
            }
        }
        ctx.out
    }

    fn dispatch(&mut self, event: Event, ctx: &mut Context<'_>) {
        match event {
            Event::Tick => {}
            Event::Request { token, request } => self.handle_request(token, request, ctx),
            Event::Response { request_id, outcome } => {
                self.handle_response(request_id, outcome, ctx);
            }
            Event::Append { token, epoch, record_count } => {
                self.handle_append(token, epoch, record_count, ctx);
            }
            Event::Flushed { end_offset } => self.handle_flushed(end_offset, ctx),
            Event::SnapshotWritten { id, size } => self.log.add_snapshot(id, size),
            Event::SnapshotInstalled { id, size, kraft_version, voters } => {
                self.handle_snapshot_installed(id, size, kraft_version, voters, ctx);
            }
            Event::SnapshotUnsound { id } => self.handle_snapshot_unsound(id, ctx),
            Event::LogStartMoved { start_offset, oldest_snapshot } => {
                self.log.move_start(start_offset, oldest_snapshot);
                self.membership.truncate_start(start_offset);
            }
            Event::Resign { epoch } => {
                if epoch == self.election.epoch && self.is_leader() {
                    self.become_resigned(ctx);
                }
            }
            Event::Silent { node } => self.handle_silent(node, ctx),
            Event::UpgradeKRaftVersion { token, epoch, version, validate_only } => {
                let result = self.upgrade_kraft_version(epoch, version, validate_only, ctx);
                ctx.out.push(Command::Upgraded { token, result });
            }
            Event::Shutdown { timeout_ms } => self.handle_shutdown(timeout_ms, ctx),
        }
    }

    fn handle_request(&mut self, token: Token, request: Request, ctx: &mut Context<'_>) {
        match request {
            Request::Vote(request) => {
                let response = self.handle_vote(&request, ctx);
                ctx.reply(token, Response::Vote(response));
            }
            Request::BeginQuorumEpoch(request) => {
                let response = self.handle_begin_quorum_epoch(request, ctx);
                ctx.reply(token, Response::BeginQuorumEpoch(response));
            }
            Request::EndQuorumEpoch(request) => {
                let response = self.handle_end_quorum_epoch(request, ctx);
                ctx.reply(token, Response::EndQuorumEpoch(response));
            }
            Request::Fetch(request) => self.handle_fetch(token, request, ctx),
            Request::FetchSnapshot(request) => {
                let response = self.handle_fetch_snapshot(&request, ctx);
                ctx.reply(token, Response::FetchSnapshot(response));
            }
            Request::AddVoter(request) => self.handle_add_voter(token, request, ctx),
            Request::RemoveVoter(request) => self.handle_remove_voter(token, &request, ctx),
            Request::UpdateVoter(request) => self.handle_update_voter(token, request, ctx),
            Request::SupportedVersions => {
                let versions = Some(crate::types::KRaftVersions::SUPPORTED);
                ctx.reply(token, Response::SupportedVersions(versions));
            }
            Request::Describe => {
                let description = self.describe(ctx.now).map(Box::new);
                ctx.reply(token, Response::Describe(description));
            }
        }
    }

    /// Assigns offsets to a batch of the active controller.
    fn handle_append(
        &mut self,
        token: Token,
        epoch: LeaderEpoch,
        record_count: u32,
        ctx: &mut Context<'_>,
    ) {
        if !self.is_leader() || epoch != self.election.epoch || record_count == 0 {
            let refusal = AppendRefusal::NotLeader;
            ctx.out.push(Command::RejectAppend { token, refusal });
            return;
        }
        let base_offset = self.log.end_offset();
        self.log.append(epoch, base_offset + Offset::from(record_count));
        ctx.out.push(Command::AppendData { token, base_offset, epoch });
    }

    /// Appends control records as one batch of the current epoch, and applies them.
    pub(crate) fn append_control(&mut self, records: Vec<ControlRecord>, ctx: &mut Context<'_>) {
        let base_offset = self.log.end_offset();
        let epoch = self.election.epoch;
        self.log.append(epoch, base_offset + records.len() as Offset);
        for (offset, record) in (base_offset..).zip(&records) {
            self.membership.apply(offset, record);
        }
        ctx.out.push(Command::AppendControl { base_offset, epoch, records });
        if let Role::Leader(leader) = &mut self.role {
            leader.set_voters(self.membership.voters());
            leader.restart_check_quorum(ctx.now.ms, self.config.timeouts.fetch);
        }
    }

    fn handle_flushed(&mut self, end_offset: Offset, ctx: &mut Context<'_>) {
        self.log.flushed(end_offset);
        if let Role::Leader(leader) = &mut self.role {
            leader.local_flushed(self.log.durable_end_offset());
            self.advance_leader_high_watermark(ctx);
            self.release_fetches(ctx);
        }
    }

    /// Raises the leader's high watermark if the progress of a replica allows it.
    pub(crate) fn advance_leader_high_watermark(&mut self, ctx: &mut Context<'_>) {
        let Role::Leader(leader) = &mut self.role else { return };
        if let Some(high_watermark) = leader.advance_high_watermark() {
            self.set_high_watermark(high_watermark, ctx);
            self.voter_change_committed(ctx);
        }
    }

    /// Raises the high watermark to this offset, unless it is higher already.
    pub(crate) fn set_high_watermark(&mut self, high_watermark: Offset, ctx: &mut Context<'_>) {
        if self.high_watermark.is_none_or(|old| old < high_watermark) {
            self.high_watermark = Some(high_watermark);
            ctx.out.push(Command::HighWatermarkAdvanced { high_watermark });
        }
    }

    /// Returns when [`Event::Tick`] is due, in [`Now::ms`]; `None` once the node stops.
    pub fn next_deadline(&self) -> Option<Millis> {
        if self.is_shut_down {
            return None;
        }
        let others = [self.peers.next_deadline(), self.shutdown_deadline, self.recovery_deadline()];
        self.role.next_deadline().into_iter().chain(others.into_iter().flatten()).min()
    }

    /// Returns epoch, leader and vote.
    pub fn election(&self) -> ElectionState {
        self.election
    }

    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Returns whether this replica leads, is the only voter, and has no other follower.
    pub fn is_alone(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if leader.is_alone())
    }

    /// Returns the first offset of this leader's epoch; `None` if this replica does not lead.
    pub fn epoch_start_offset(&self) -> Option<Offset> {
        match &self.role {
            Role::Leader(leader) => Some(leader.epoch_start_offset),
            _ => None,
        }
    }

    /// Returns whether this replica is in the voter set and may vote.
    pub fn is_voter(&self) -> bool {
        self.config.can_be_voter && self.voters().contains(&self.config.local)
    }

    /// Returns whether this replica may become a candidate. It may if it is a voter, or if its
    /// removal is not known to be committed. In the second case it may be the only replica with a
    /// log that is long enough, such as a leader that removed itself. It does not count its own
    /// vote then.
    pub(crate) fn may_stand(&self) -> bool {
        let was_removed_for_good = || {
            let at = self.membership.voters_offset();
            at.is_none_or(|at| self.high_watermark.is_some_and(|committed| at < committed))
        };
        let was_voter = || {
            self.membership.previous_voters().is_some_and(|set| set.contains(&self.config.local))
        };
        // After the highest possible epoch there cannot be another one.
        self.election.epoch < LeaderEpoch::MAX
            && (self.is_voter()
                || (self.config.can_be_voter && was_voter() && !was_removed_for_good()))
    }

    /// Returns the name of the role, for logs and metrics.
    pub fn role_name(&self) -> &'static str {
        self.role.name()
    }

    /// Returns the voters in effect.
    pub fn voters(&self) -> &VoterSet {
        self.membership.voters()
    }

    /// Returns the `kraft.version` in effect.
    pub fn kraft_version(&self) -> i16 {
        self.membership.kraft_version()
    }

    pub fn log(&self) -> &LogView {
        &self.log
    }

    /// Returns the end of the records that are known to be committed.
    pub fn high_watermark(&self) -> Option<Offset> {
        self.high_watermark
    }

    /// The leader's high watermark, as received since this replica started, or its own if it leads;
    /// `None` until then. [`high_watermark`] covers only the part that is in the local log, or was
    /// known to be committed before the start.
    ///
    /// [`high_watermark`]: Self::high_watermark
    pub fn leader_high_watermark(&self) -> Option<Offset> {
        match &self.role {
            Role::Leader(leader) => leader.high_watermark,
            _ => self.told_high_watermark,
        }
    }

    /// Returns the leader and its endpoint, even if the leader is this replica.
    pub fn leader_address(&self) -> Option<Destination> {
        let id = self.leader()?;
        Some(Destination { id, endpoint: self.leader_endpoint()?.clone() })
    }

    /// Returns the name of a snapshot with all records below `offset`, and the version and voters
    /// that it must contain. Returns `None` if `offset` is not committed, if it is before the start
    /// of the log, or if a snapshot already covers it.
    pub fn snapshot_at(&self, offset: Offset) -> Option<(SnapshotId, i16, Option<VoterSet>)> {
        if self.high_watermark.is_none_or(|committed| offset > committed) {
            return None;
        }
        let id = SnapshotId::new(offset, self.log.epoch_before(offset)?);
        if self.log.latest_snapshot().is_some_and(|latest| latest.offset >= offset) {
            return None;
        }
        let (version, voters) = self.membership.at(offset);
        Some((id, version, voters.filter(|_| version > 0).cloned()))
    }

    /// Returns the leader as this replica knows it, for a response.
    pub(crate) fn hint(&self) -> LeaderHint {
        let leader = self.leader();
        let endpoint = leader.and_then(|_| self.leader_endpoint()).cloned();
        LeaderHint { epoch: self.election.epoch, leader, endpoint }
    }

    fn leader_endpoint(&self) -> Option<&Endpoint> {
        let named = self.leader_endpoints.iter().find(|e| e.name == self.config.listener);
        named.or_else(|| self.leader_endpoints.first())
    }

    /// Returns the leader's id and endpoint, if this replica follows one.
    pub(crate) fn leader_destination(&self) -> Option<(NodeId, Endpoint)> {
        Some((self.election.leader?, self.leader_endpoint()?.clone()))
    }

    pub(crate) fn log_end(&self) -> OffsetAndEpoch {
        self.log.end()
    }

    /// Checks a request that only the leader of the given epoch can serve.
    pub(crate) fn check_leader_request(&self, epoch: LeaderEpoch) -> Result<(), Refusal> {
        if epoch > self.election.epoch {
            Err(Refusal::UnknownLeaderEpoch)
        } else if epoch < self.election.epoch {
            Err(Refusal::FencedLeaderEpoch)
        } else if !self.is_leader() {
            Err(Refusal::NotLeaderOrFollower)
        } else {
            Ok(())
        }
    }
}
