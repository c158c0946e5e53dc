//! The follower's side of replication, and the handling of other responses.

use crate::command::Command;
use crate::config::Timeouts;
use crate::error::{Refusal, Violation};
use crate::event::SendFailure;
use crate::machine::{Context, Machine};
use crate::message::{
    FetchOutcome, FetchResponse, FetchSnapshotResponse, FetchedRecords, LeaderHint, PieceContent,
    RequestId, Response,
};
use crate::peers::{Answered, RequestKind, Sent};
use crate::roles::{Role, SnapshotDownload};
use crate::types::{Millis, NodeId, Offset, OffsetAndEpoch, SnapshotId};
use crate::voters::VoterSet;

/// The time in which all voters notice that their leader's process has ended.
const SUCCESSION_PAUSE: Millis = 40;

impl Machine {
    pub(crate) fn handle_response(
        &mut self,
        request_id: RequestId,
        outcome: Result<Response, SendFailure>,
        ctx: &mut Context<'_>,
    ) {
        let backoff = ctx.now.ms + self.config.timeouts.retry_backoff;
        let failed_until = outcome.is_err().then_some(backoff);
        let Some(answered) = self.peers.answered(request_id, failed_until) else { return };
        match outcome {
            Ok(response) => self.handle_answer(answered, response, ctx),
            Err(failure) => self.handle_failure(answered, failure, ctx),
        }
    }

    fn handle_answer(&mut self, answered: Answered, response: Response, ctx: &mut Context<'_>) {
        let hint = hint_of(&response).cloned();
        if let Some(hint) = &hint {
            self.learn(hint, ctx);
        }
        if let (Sent::SupportedVersions, Response::SupportedVersions(versions)) =
            (answered.sent, &response)
        {
            return self.new_voter_answered(answered.peer, *versions, ctx);
        }
        if answered.epoch != self.election.epoch {
            return;
        }
        if hint.is_some_and(|hint| hint.epoch < self.election.epoch) {
            // The peer is still in an older epoch. It will hear of this one from its leader.
            return self.hold_off(answered, ctx);
        }
        match (answered.sent, response) {
            (Sent::Vote { pre_vote }, Response::Vote(response)) => {
                if response.granted.is_err() {
                    self.hold_off(answered, ctx);
                }
                if pre_vote && response.granted == Ok(false) {
                    // That voter has a leader, or a longer log.
                    self.cancel_recovery(ctx);
                }
                self.count_vote(answered.peer, pre_vote, &response);
            }
            (Sent::BeginQuorumEpoch, Response::BeginQuorumEpoch(response)) => {
                match (&mut self.role, response.result) {
                    (Role::Leader(leader), Ok(())) => leader.acknowledged(answered.peer),
                    _ => self.hold_off(answered, ctx),
                }
            }
            (Sent::EndQuorumEpoch, Response::EndQuorumEpoch(_)) => {
                if let Role::Resigned(role) = &mut self.role {
                    role.unacknowledged.remove(&answered.peer);
                }
            }
            (Sent::Fetch { offset }, Response::Fetch(response)) => {
                self.handle_fetched(answered, offset, response, ctx);
            }
            (Sent::FetchSnapshot { id, position }, Response::FetchSnapshot(response)) => {
                self.handle_snapshot_piece(answered, id, position, response, ctx);
            }
            (Sent::Membership, Response::UpdateVoter(response)) => {
                if let Role::Follower(role) = &mut self.role {
                    role.has_reported |= response.result.is_ok();
                }
            }
            (Sent::Membership, _) => {}
            _ => self.hold_off(answered, ctx),
        }
    }

    fn handle_failure(&mut self, answered: Answered, failure: SendFailure, ctx: &mut Context<'_>) {
        match answered.sent {
            Sent::Vote { pre_vote: true }
                if failure == SendFailure::UnsupportedVersion
                    && answered.epoch == self.election.epoch =>
            {
                // A peer that does not support pre-votes cannot reject one. Its real vote will
                // decide.
                if let Role::Prospective(role) = &mut self.role {
                    role.tally.record(answered.peer, true);
                }
            }
            // The peer cannot vote, so waiting for it would only delay the election.
            Sent::Vote { pre_vote: true }
                if failure == SendFailure::Ended && answered.epoch == self.election.epoch =>
            {
                if let Role::Prospective(role) = &mut self.role {
                    role.tally.record(answered.peer, false);
                }
            }
            Sent::Fetch { .. } | Sent::FetchSnapshot { .. }
                if failure == SendFailure::Ended && self.leader() == Some(answered.peer) =>
            {
                self.leader_has_ended(answered.peer, ctx);
            }
            Sent::SupportedVersions => self.new_voter_answered(answered.peer, None, ctx),
            _ => {}
        }
    }

    /// Treats a silent leader like one whose process has ended.
    pub(crate) fn handle_silent(&mut self, node: NodeId, ctx: &Context<'_>) {
        if self.leader() != Some(node) {
            return;
        }
        let (may_stand, now) = (self.may_stand(), ctx.now.ms);
        let Timeouts { fetch, fetch_wait_max, .. } = self.config.timeouts;
        match &mut self.role {
            Role::Prospective(role) => role.tally.record(node, false),
            // The leader has just responded to a fetch, so only its pings are missing.
            Role::Follower(role)
                if role.has_fetched
                    && now + fetch < role.fetch_deadline + fetch_wait_max * 3 / 2 => {}
            Role::Follower(_) if may_stand => self.leader_has_ended(node, ctx),
            // An observer abandons its fetch, and queries the other voters for the next leader.
            Role::Follower(_) => {
                self.peers.back_off(node, RequestKind::Fetch, now + fetch_wait_max)
            }
            _ => {}
        }
    }

    /// Starts an election soon, since the leader's process has ended. A pre-vote comes first, so a
    /// voter that is mistaken does not disrupt the quorum. The others need a moment to notice, too,
    /// and the voters' attempts are staggered, so that votes are not split.
    fn leader_has_ended(&mut self, leader: NodeId, ctx: &Context<'_>) {
        let place = self.place_after(leader);
        let Role::Follower(role) = &mut self.role else { return };
        role.has_fetched = false;
        let deadline = ctx.now.ms + SUCCESSION_PAUSE * (1 + 4 * place);
        role.fetch_deadline = role.fetch_deadline.min(deadline);
    }

    /// Returns how many other voters come before this one, counted from the leader on.
    fn place_after(&self, leader: NodeId) -> Millis {
        let local = self.config.local.id;
        let comes_first = |id: &NodeId| match (*id > leader, local > leader) {
            (id_is_after, own_is_after) if id_is_after == own_is_after => *id < local,
            (id_is_after, _) => id_is_after,
        };
        let others = self.voters().ids().filter(|id| *id != leader && *id != local);
        others.filter(comes_first).count() as Millis
    }

    fn hold_off(&mut self, answered: Answered, ctx: &Context<'_>) {
        let until = ctx.now.ms + self.config.timeouts.retry_backoff;
        self.peers.back_off(answered.peer, answered.sent.kind(), until);
    }

    fn handle_fetched(
        &mut self,
        answered: Answered,
        offset: Offset,
        response: FetchResponse,
        ctx: &mut Context<'_>,
    ) {
        let role = match &mut self.role {
            Role::Follower(role) if self.election.leader == Some(answered.peer) => role,
            // The request was sent to find the leader. Its response names the leader, or the search
            // continues.
            _ => return self.hold_off(answered, ctx),
        };
        let outcome = match response.result {
            Ok(outcome) => outcome,
            Err(_) => return self.hold_off(answered, ctx),
        };
        role.fetch_deadline = ctx.now.ms + self.config.timeouts.fetch;
        role.has_fetched = true;
        self.follow_directories(response.directories);
        if offset != self.log.end_offset() {
            return;
        }
        match outcome {
            FetchOutcome::Records(records) => {
                let is_sound = self.append_fetched(records, ctx);
                self.follow_high_watermark(response.high_watermark, ctx);
                if !is_sound {
                    self.hold_off(answered, ctx);
                }
            }
            FetchOutcome::Diverging(point) => self.truncate_to(point, ctx),
            FetchOutcome::Snapshot(id) => self.start_download(id, answered, ctx),
            FetchOutcome::Read { .. } => self.hold_off(answered, ctx),
        }
    }

    /// Appends the batches that continue the log. Returns whether all of them did.
    fn append_fetched(&mut self, records: FetchedRecords, ctx: &mut Context<'_>) -> bool {
        let base_offset = self.log.end_offset();
        let (mut next_offset, mut epoch) = (base_offset, self.log.last_epoch());
        for batch in &records.batches {
            let continues = batch.base_offset == next_offset
                && (batch.base_offset..Offset::MAX).contains(&batch.last_offset)
                && batch.epoch >= epoch
                && batch.epoch <= self.election.epoch;
            if !continues {
                return false;
            }
            (next_offset, epoch) = (batch.last_offset + 1, batch.epoch);
        }
        if next_offset == base_offset {
            return true;
        }
        for batch in &records.batches {
            self.log.append(batch.epoch, batch.last_offset + 1);
            for (offset, record) in &batch.control {
                self.membership.apply(*offset, record);
            }
        }
        ctx.out.push(Command::AppendFetched { base_offset, bytes: records.bytes });
        true
    }

    /// Moves the high watermark to that of the leader, but not past the end of this log.
    fn follow_high_watermark(&mut self, leader: Option<Offset>, ctx: &mut Context<'_>) {
        if let Some(high_watermark) = leader.filter(|offset| *offset >= 0) {
            self.told_high_watermark = Some(high_watermark);
            self.note_leader(high_watermark, ctx);
            self.set_high_watermark(high_watermark.min(self.log.end_offset()), ctx);
        }
    }

    /// Removes the records that the leader does not have. These can never be committed ones.
    fn truncate_to(&mut self, divergence: OffsetAndEpoch, ctx: &mut Context<'_>) {
        let to = self.log.truncation_point(divergence).min(self.log.end_offset());
        let high_watermark = self.high_watermark.unwrap_or(0).max(self.committed_before);
        if to < high_watermark || divergence.offset < 0 || divergence.epoch < 0 {
            let violation = Violation::TruncationBelowHighWatermark {
                leader: self.election.leader.unwrap_or(-1),
                epoch: self.election.epoch,
                to,
                high_watermark,
            };
            ctx.out.push(Command::Halt(violation));
            self.is_shut_down = true;
            return;
        }
        self.log.truncate(to);
        self.membership.truncate_end(to);
        ctx.out.push(Command::Truncate { end_offset: to });
    }

    fn start_download(&mut self, id: SnapshotId, answered: Answered, ctx: &mut Context<'_>) {
        let is_useful = id.offset > self.high_watermark.unwrap_or(0)
            && id.offset > 0
            && id.epoch <= self.election.epoch;
        match &mut self.role {
            Role::Follower(role) if is_useful => {
                role.download = Some(SnapshotDownload { id, position: 0, installing: false });
            }
            _ => self.hold_off(answered, ctx),
        }
    }

    fn handle_snapshot_piece(
        &mut self,
        answered: Answered,
        id: SnapshotId,
        position: u64,
        response: FetchSnapshotResponse,
        ctx: &mut Context<'_>,
    ) {
        let fetch_deadline = ctx.now.ms + self.config.timeouts.fetch;
        let Role::Follower(role) = &mut self.role else { return };
        let is_expected = role.download.is_some_and(|d| d.id == id && d.position == position);
        if self.election.leader != Some(answered.peer) || !is_expected {
            return;
        }
        let piece = match response.result {
            Ok(piece) => piece,
            Err(refusal) => {
                // The leader has a newer snapshot by now. The response to the next fetch will name
                // it.
                if matches!(refusal, Refusal::SnapshotNotFound | Refusal::PositionOutOfRange) {
                    role.download = None;
                }
                return self.hold_off(answered, ctx);
            }
        };
        let PieceContent::Bytes(bytes) = piece.content else {
            return self.hold_off(answered, ctx);
        };
        let next = position + bytes.len() as u64;
        let fits = piece.snapshot == id && piece.position == position && next <= piece.size;
        if !fits || bytes.is_empty() {
            role.download = None;
            return self.hold_off(answered, ctx);
        }
        role.fetch_deadline = fetch_deadline;
        role.has_fetched = true;
        let installing = next == piece.size;
        role.download = Some(SnapshotDownload { id, position: next, installing });
        ctx.out.push(Command::WriteSnapshotPiece { id, position, bytes });
        if installing {
            ctx.out.push(Command::InstallSnapshot { id });
        }
    }

    pub(crate) fn handle_snapshot_installed(
        &mut self,
        id: SnapshotId,
        size: u64,
        kraft_version: i16,
        voters: Option<VoterSet>,
        ctx: &mut Context<'_>,
    ) {
        self.log.install_snapshot(id, size);
        self.membership.reset(id.offset, kraft_version, voters);
        if let Role::Follower(role) = &mut self.role {
            role.download = None;
        }
        self.set_high_watermark(id.offset, ctx);
    }

    pub(crate) fn handle_snapshot_unsound(&mut self, id: SnapshotId, ctx: &mut Context<'_>) {
        if let Role::Follower(role) = &mut self.role
            && role.download.is_some_and(|download| download.id == id)
        {
            role.download = None;
        }
        if let Some((leader, _)) = self.leader_destination() {
            let until = ctx.now.ms + self.config.timeouts.retry_backoff;
            self.peers.back_off(leader, RequestKind::Fetch, until);
        }
    }
}

fn hint_of(response: &Response) -> Option<&LeaderHint> {
    match response {
        Response::Vote(response) => Some(&response.hint),
        Response::BeginQuorumEpoch(response) | Response::EndQuorumEpoch(response) => {
            Some(&response.hint)
        }
        Response::Fetch(response) => Some(&response.hint),
        Response::FetchSnapshot(response) => Some(&response.hint),
        // In some versions, the responses to an administrator do not name the leader.
        Response::AddVoter(_) | Response::RemoveVoter(_) | Response::UpdateVoter(_) => None,
        Response::SupportedVersions(_) | Response::Describe(_) => None,
    }
}
