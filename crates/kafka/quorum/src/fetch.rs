//! The leader's side of replication: serves fetches and snapshot downloads.

use crate::config::limits::{FETCH_WAIT_MAX_MS, PARKED_FETCHES_MAX};
use crate::describe::QuorumDescription;
use crate::error::Refusal;
use crate::log_view::Position;
use crate::machine::{Context, Machine};
use crate::message::{
    FetchOutcome, FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse,
    KnownHighWatermark, PieceContent, Response, SnapshotPiece, Token,
};
use crate::roles::{ParkedFetch, Role};
use crate::types::{BOOTSTRAP_SNAPSHOT, Millis, Now, Offset, ReplicaKey};

impl Machine {
    pub(crate) fn handle_fetch(
        &mut self,
        token: Token,
        mut request: FetchRequest,
        ctx: &mut Context<'_>,
    ) {
        if request.offset < 0 || request.last_fetched_epoch < 0 || request.epoch < 0 {
            return self.refuse_fetch(token, Refusal::InvalidRequest, ctx);
        }
        if let Err(refusal) = self.check_leader_request(request.epoch) {
            return self.refuse_fetch(token, refusal, ctx);
        }
        let position = self.log.position(request.offset, request.last_fetched_epoch);
        if position == Position::Valid {
            self.note_fetching_directory(&request);
        }
        if request.is_unverified {
            if let Role::Leader(leader) = &mut self.role {
                leader.forget_progress(request.replica.id);
            }
            request.replica = ReplicaKey::without_directory(-1);
        }
        self.heard_of(&request, ctx.now.ms);
        let outcome = match position {
            Position::Diverging(end) => FetchOutcome::Diverging(end),
            Position::Snapshot(id) => FetchOutcome::Snapshot(id),
            Position::Valid => return self.serve_valid_fetch(token, request, ctx),
        };
        self.answer_fetch(token, outcome, ctx);
    }

    fn heard_of(&mut self, request: &FetchRequest, now: Millis) {
        let fetch_timeout = self.config.timeouts.fetch;
        if let Role::Leader(leader) = &mut self.role {
            leader.heard_of(&request.replica, now, fetch_timeout);
        }
    }

    /// Records that the follower has everything below its fetch offset, which may commit records.
    /// Then responds with new records, or parks the fetch.
    fn serve_valid_fetch(&mut self, token: Token, request: FetchRequest, ctx: &mut Context<'_>) {
        let end_offset = self.log.end_offset();
        if let Role::Leader(leader) = &mut self.role {
            leader.replica_fetched(&request.replica, request.offset, end_offset, ctx.now);
        }
        self.advance_leader_high_watermark(ctx);
        // An earlier fetch of this replica keeps waiting. Two processes with one identity, such as a
        // node and its clone, would otherwise release each other's fetches without a pause.
        let wait_ms = request.max_wait_ms.min(FETCH_WAIT_MAX_MS);
        let deadline = ctx.now.ms + Millis::from(wait_ms);
        let must_answer = self.has_news_for(&request) || wait_ms == 0;
        match &mut self.role {
            Role::Leader(leader) if !must_answer && leader.parked.len() < PARKED_FETCHES_MAX => {
                leader.parked.push(ParkedFetch { token, request, deadline });
            }
            _ => self.answer_with_records(token, &request, ctx),
        }
    }

    /// Returns whether there are records or a high watermark that the follower does not know.
    fn has_news_for(&self, request: &FetchRequest) -> bool {
        let Role::Leader(leader) = &self.role else { return true };
        let has_new_high_watermark = match request.high_watermark {
            KnownHighWatermark::Untold => false,
            KnownHighWatermark::Unknown => leader.high_watermark.is_some(),
            KnownHighWatermark::At(known) => leader.high_watermark.is_some_and(|at| at > known),
        };
        self.log.end_offset() > request.offset || has_new_high_watermark
    }

    /// Completes the parked fetches that have new data or have timed out.
    pub(crate) fn release_fetches(&mut self, ctx: &mut Context<'_>) {
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.parked.is_empty() {
            return;
        }
        let parked = std::mem::take(&mut leader.parked);
        let (ready, waiting): (Vec<_>, Vec<_>) = parked
            .into_iter()
            .partition(|p| p.deadline <= ctx.now.ms || self.has_news_for(&p.request));
        if let Role::Leader(leader) = &mut self.role {
            leader.parked = waiting;
        }
        for fetch in ready {
            self.answer_with_records(fetch.token, &fetch.request, ctx);
        }
    }

    fn answer_with_records(&self, token: Token, request: &FetchRequest, ctx: &mut Context<'_>) {
        let max_bytes = request.max_bytes.min(self.config.fetch_max_bytes.max(1));
        let outcome = FetchOutcome::Read { offset: request.offset, max_bytes };
        self.answer_fetch(token, outcome, ctx);
    }

    fn answer_fetch(&self, token: Token, outcome: FetchOutcome, ctx: &mut Context<'_>) {
        let response = FetchResponse {
            result: Ok(outcome),
            hint: self.hint(),
            high_watermark: self.established_high_watermark(),
            log_start_offset: self.log.start_offset(),
            directories: self.directories.clone(),
        };
        ctx.reply(token, Response::Fetch(response));
    }

    /// Returns the high watermark for followers. It is `None` until one is known in this epoch:
    /// before that, a follower may know a higher one from the previous epoch.
    fn established_high_watermark(&self) -> Option<Offset> {
        match &self.role {
            Role::Leader(leader) => leader.high_watermark,
            _ => None,
        }
    }

    pub(crate) fn handle_fetch_snapshot(
        &mut self,
        request: &FetchSnapshotRequest,
        ctx: &mut Context<'_>,
    ) -> FetchSnapshotResponse {
        let result = self.consider_fetch_snapshot(request, ctx.now.ms);
        FetchSnapshotResponse { result, hint: self.hint() }
    }

    fn consider_fetch_snapshot(
        &mut self,
        request: &FetchSnapshotRequest,
        now: Millis,
    ) -> Result<SnapshotPiece, Refusal> {
        self.check_leader_request(request.epoch)?;
        let size = self
            .log
            .snapshot_size(request.snapshot)
            .filter(|_| request.snapshot != BOOTSTRAP_SNAPSHOT)
            .ok_or(Refusal::SnapshotNotFound)?;
        let position = u64::try_from(request.position)
            .ok()
            .filter(|position| *position < size)
            .ok_or(Refusal::PositionOutOfRange)?;
        let fetch_timeout = self.config.timeouts.fetch;
        if let Role::Leader(leader) = &mut self.role {
            leader.heard_of(&request.replica, now, fetch_timeout);
        }
        let max_bytes = request.max_bytes.min(self.config.fetch_snapshot_max_bytes.max(1));
        let content = PieceContent::Read { max_bytes };
        Ok(SnapshotPiece { snapshot: request.snapshot, size, position, content })
    }

    /// Returns the data for DescribeQuorum, which only the leader has.
    pub fn describe(&self, now: Now) -> Result<QuorumDescription, Refusal> {
        let Role::Leader(leader) = &self.role else {
            return Err(Refusal::NotLeaderOrFollower);
        };
        Ok(QuorumDescription {
            leader: self.config.local.id,
            epoch: self.election.epoch,
            high_watermark: leader.high_watermark,
            voters: leader.describe_voters(self.log.end_offset(), now),
            observers: leader.describe_observers(),
            nodes: self.voters().iter().map(|v| (v.key.id, v.endpoints.clone())).collect(),
        })
    }
}
