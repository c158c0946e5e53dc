//! The share coordinator of one partition of `__share_group_state`.

use std::collections::BTreeSet;

use coordinator::{Answer, Error as WriteError, Outcome, Token};

use super::effect::{Effect, Timer};
use super::error::Error;
use super::record::{Record, Snapshot, Stored, Update};
use super::request::{
    Delete, Initialize, Read, ReadState, ReadSummary, Request, Response, Summary, TopicsDeleted,
    Write,
};
use super::settings::Settings;
use super::state::{PartitionState, State};
use crate::batch::{NO_OFFSET, StateBatch, combine};
use crate::checkpoint::Checkpoint;
use crate::key::ShareKey;

/// The most ranges in the state of a share partition. There are up to 10,000 records in flight
/// (`group.share.max.partition.max.record.locks`), and one batch more.
const BATCHES_MAX: usize = 50_000;
/// Stands for an unknown epoch.
const NONE: i32 = -1;
/// The summary of a share partition that was never initialized.
const UNINITIALIZED: Summary = Summary {
    state_epoch: 0,
    leader_epoch: 0,
    start_offset: NO_OFFSET,
    delivery_complete_count: -1,
};

/// The internal topic of share coordinators.
pub const SHARE_TOPIC: &str = system_topics::SHARE_GROUP_STATE;

/// The share coordinator of one partition of `__share_group_state`.
#[derive(Debug)]
pub struct Shard {
    settings: Settings,
    state: State,
    /// Records below this offset are deleted already.
    pruned_before: Option<i64>,
}

impl coordinator::Shard for Shard {
    const TOPIC: &'static str = SHARE_TOPIC;
    type Settings = Settings;
    /// Requests say whether a partition exists.
    type Cluster = ();
    type Request = Request;
    type Response = Response;
    type Record = Record;
    type Timer = Timer;
    type AfterWrite = ();
    type Effect = Effect;

    fn new(settings: Settings, (): ()) -> Self {
        Self { settings, state: State::default(), pruned_before: None }
    }

    fn set_cluster(&mut self, (): ()) {}

    fn refusal(request: &Request, _: &Settings) -> Option<Response> {
        request.refusal()
    }

    /// Only the end of a topic concerns many share partitions.
    fn is_quick(&self, request: &Request) -> bool {
        !matches!(request, Request::TopicsDeleted(_))
    }

    fn replay(&mut self, offset: i64, _: Option<i64>, record: Record, _: i64) {
        self.state.replay(offset, record);
    }

    fn committed(&mut self, high_watermark: i64) {
        self.state.commit(high_watermark);
    }

    fn revert(&mut self, offset: i64) {
        self.state.revert(offset);
    }

    fn loaded(&mut self, _: i64) -> Outcome<Self> {
        let mut out = Outcome::default();
        out.schedule(Timer::Prune, self.settings.prune_interval_ms);
        out.schedule(Timer::SnapshotCold, self.settings.cold_snapshot_interval_ms);
        out
    }

    fn handle(&mut self, request: Request, _: Token, now_ms: i64) -> Outcome<Self> {
        if let Some(response) = request.refusal() {
            return now(response);
        }
        match request {
            Request::Initialize(request) => {
                decided(self.initialize(&request, now_ms), Response::Initialize)
            }
            Request::Read(request) => decided(self.read(&request, now_ms), Response::Read),
            Request::Write(request) => decided(self.write(request, now_ms), Response::Write),
            Request::Delete(request) => decided(self.delete(&request), Response::Delete),
            Request::ReadSummary(request) => {
                let summary = self.summary(&request).map(|summary| (Vec::new(), summary));
                decided(summary, Response::ReadSummary)
            }
            Request::TopicsDeleted(request) => {
                committed(self.topics_deleted(&request), Response::TopicsDeleted(()))
            }
            Request::Pruned(request) => {
                self.pruned_before = Some(request.before_offset);
                now(Response::Pruned(()))
            }
        }
    }

    fn expire(&mut self, timer: &Timer, now_ms: i64) -> Outcome<Self> {
        let mut out = Outcome { divisible: true, ..Outcome::default() };
        match timer {
            Timer::Prune => {
                out.schedule(*timer, self.settings.prune_interval_ms);
                let needed = self.state.first_needed_offset();
                if let Some(before_offset) = needed.filter(|_| needed != self.pruned_before) {
                    out.perform(Effect::DeleteRecords { before_offset });
                }
            }
            Timer::SnapshotCold => {
                out.schedule(*timer, self.settings.cold_snapshot_interval_ms);
                out.records = self.snapshot_cold(now_ms);
            }
        }
        out
    }

    /// No event waits for its records.
    fn written(&mut self, (): (), _: Result<(), WriteError>, _: i64) -> Outcome<Self> {
        Outcome::default()
    }
}

/// The records for a request, and its answer.
type Decided<A> = Result<(Vec<Record>, A), Error>;

impl Shard {
    fn initialize(&self, request: &Initialize, now_ms: i64) -> Decided<()> {
        let state = self.state.get(&request.key);
        fence_state(state.map(|state| &**state), request.state_epoch)?;
        exists(request.exists)?;
        let snapshot = Snapshot {
            snapshot_epoch: state.map_or(0, |state| state.snapshot.snapshot_epoch.wrapping_add(1)),
            state_epoch: request.state_epoch,
            leader_epoch: 0,
            start_offset: request.start_offset,
            // Without a start offset there is nothing to count.
            delivery_complete_count: if request.start_offset == NO_OFFSET { -1 } else { 0 },
            create_timestamp_ms: now_ms,
            write_timestamp_ms: now_ms,
            batches: Vec::new(),
            checkpoint: None,
        };
        Ok((vec![record(&request.key, snapshot)], ()))
    }

    fn read(&self, request: &Read, now_ms: i64) -> Decided<ReadState> {
        let state = self.state.get(&request.key).ok_or(Error::ReadUninitialized)?;
        fence_leader(state, request.leader_epoch)?;
        exists(request.exists)?;
        let Snapshot { state_epoch, start_offset, delivery_complete_count, .. } = state.snapshot;
        let batches = state.snapshot.batches.clone();
        let checkpoint = state.snapshot.checkpoint.clone();
        let answer = ReadState { state_epoch, start_offset, batches, checkpoint };
        if request.leader_epoch == NONE || request.leader_epoch == state.leader_epoch_max {
            return Ok((Vec::new(), answer));
        }
        let changed = Changed {
            leader_epoch: request.leader_epoch,
            start_offset,
            delivery_complete_count,
            batches: Vec::new(),
            checkpoint: None,
        };
        Ok((vec![self.changed(&request.key, state, changed, now_ms)], answer))
    }

    fn write(&self, request: Write, now_ms: i64) -> Decided<()> {
        let state = self.state.get(&request.key).ok_or(Error::WriteUninitialized)?;
        fence_leader(state, request.leader_epoch)?;
        fence_state(Some(state), request.state_epoch)?;
        exists(request.exists)?;
        let generation = state.snapshot.checkpoint.as_ref().map(|it| it.generation);
        let checkpoint = request.checkpoint.filter(|it| {
            Some(it.generation) > generation && it.end_offset > state.snapshot.start_offset
        });
        if checkpoint.is_none()
            && state.snapshot.batches.len() + request.batches.len() > BATCHES_MAX
        {
            return Err(Error::TooManyBatches);
        }
        // A leader's writes may overtake each other, so progress never goes back.
        let (start_offset, delivery_complete_count) = std::cmp::max(
            (request.start_offset, request.delivery_complete_count),
            (state.snapshot.start_offset, state.snapshot.delivery_complete_count),
        );
        let changed = Changed {
            // Only reads set the leader epoch that fences others.
            leader_epoch: state.snapshot.leader_epoch,
            start_offset,
            delivery_complete_count,
            batches: request.batches,
            checkpoint,
        };
        Ok((vec![self.changed(&request.key, state, changed, now_ms)], ()))
    }

    /// The record of a change: an update, or a snapshot after many of them and for a checkpoint.
    fn changed(
        &self,
        key: &ShareKey,
        state: &PartitionState,
        changed: Changed,
        now_ms: i64,
    ) -> Record {
        let Changed { leader_epoch, start_offset, delivery_complete_count, batches, checkpoint } =
            changed;
        let before = &state.snapshot;
        if checkpoint.is_none() && state.updates < self.settings.updates_per_snapshot {
            let update = Update {
                snapshot_epoch: before.snapshot_epoch,
                leader_epoch,
                start_offset,
                delivery_complete_count,
                batches: combine(batches, start_offset),
            };
            return Record { key: key.clone(), stored: Stored::Update(update) };
        }
        let batches =
            before.batches.iter().copied().chain(batches).filter(|_| checkpoint.is_none());
        let snapshot = Snapshot {
            snapshot_epoch: before.snapshot_epoch.wrapping_add(1),
            state_epoch: before.state_epoch,
            leader_epoch,
            start_offset,
            delivery_complete_count,
            create_timestamp_ms: now_ms,
            write_timestamp_ms: now_ms,
            batches: combine(batches, start_offset),
            checkpoint: checkpoint
                .as_ref()
                .or(before.checkpoint.as_ref())
                .and_then(|it| it.above(start_offset)),
        };
        record(key, snapshot)
    }

    fn delete(&self, request: &Delete) -> Decided<()> {
        exists(request.exists)?;
        let state = self.state.get(&request.key);
        Ok((state.map(|_| tombstone(&request.key)).into_iter().collect(), ()))
    }

    fn summary(&self, request: &ReadSummary) -> Result<Summary, Error> {
        exists(request.exists)?;
        Ok(self.state.get(&request.key).map_or(UNINITIALIZED, |state| Summary {
            state_epoch: state.snapshot.state_epoch,
            leader_epoch: state.snapshot.leader_epoch,
            start_offset: state.snapshot.start_offset,
            delivery_complete_count: state.snapshot.delivery_complete_count,
        }))
    }

    fn topics_deleted(&self, request: &TopicsDeleted) -> Vec<Record> {
        let deleted: BTreeSet<_> = request.topic_ids.iter().collect();
        let keys = self.state.iter().map(|(key, _)| key);
        keys.filter(|key| deleted.contains(&key.topic_id)).map(tombstone).collect()
    }

    /// Snapshots of share partitions that have not changed for long, so that older records can be
    /// deleted. If no share partition has changed, there is nothing to delete.
    fn snapshot_cold(&self, now_ms: i64) -> Vec<Record> {
        let is_cold = |state: &PartitionState| {
            state.snapshot.create_timestamp_ms != state.snapshot.write_timestamp_ms
        };
        if self.state.iter().all(|(_, state)| is_cold(state)) {
            return Vec::new();
        }
        let interval_ms = self.settings.cold_snapshot_interval_ms;
        let is_due = |state: &PartitionState| {
            now_ms.saturating_sub(state.snapshot.write_timestamp_ms) >= interval_ms
        };
        let due = self.state.iter().filter(|(_, state)| is_due(state));
        due.map(|(key, state)| {
            let mut snapshot = state.snapshot.clone();
            snapshot.snapshot_epoch = snapshot.snapshot_epoch.wrapping_add(1);
            snapshot.write_timestamp_ms = now_ms;
            record(key, snapshot)
        })
        .collect()
    }
}

/// The new values of a share partition.
struct Changed {
    leader_epoch: i32,
    start_offset: i64,
    delivery_complete_count: i32,
    batches: Vec<StateBatch>,
    checkpoint: Option<Checkpoint>,
}

fn now(response: Response) -> Outcome<Shard> {
    Outcome { answer: Some(Answer::Now(response)), ..Outcome::default() }
}

/// Each record is about another share partition, so the records are divisible.
fn committed(records: Vec<Record>, response: Response) -> Outcome<Shard> {
    let answer = Some(Answer::Committed(response));
    Outcome { records, divisible: true, answer, ..Outcome::default() }
}

fn decided<A>(
    decided: Decided<A>,
    response: impl FnOnce(Result<A, Error>) -> Response,
) -> Outcome<Shard> {
    match decided {
        Ok((records, answer)) => committed(records, response(Ok(answer))),
        Err(error) => committed(Vec::new(), response(Err(error))),
    }
}

fn record(key: &ShareKey, snapshot: Snapshot) -> Record {
    let key = ShareKey { group_id: key.group_id.detach(), ..*key };
    Record { key, stored: Stored::Snapshot(Box::new(snapshot)) }
}

fn tombstone(key: &ShareKey) -> Record {
    Record { key: key.clone(), stored: Stored::Tombstone }
}

fn exists(exists: bool) -> Result<(), Error> {
    if exists { Ok(()) } else { Err(Error::UnknownTopicOrPartition) }
}

/// kafka-semantics 168.
fn fence_leader(state: &PartitionState, leader_epoch: i32) -> Result<(), Error> {
    let is_old = leader_epoch != NONE && state.leader_epoch_max > leader_epoch;
    if is_old { Err(Error::FencedLeaderEpoch) } else { Ok(()) }
}

/// kafka-semantics 168.
fn fence_state(state: Option<&PartitionState>, state_epoch: i32) -> Result<(), Error> {
    let is_old = |state: &PartitionState| state.state_epoch_max > state_epoch;
    if state_epoch != NONE && state.is_some_and(is_old) {
        return Err(Error::FencedStateEpoch);
    }
    Ok(())
}
