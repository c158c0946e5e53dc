//! A share partition on its leader: state machine, persistence, lock timer and waiting fetches.
//!
//! Each share partition has one task, which loads the state and then writes changes one write at a
//! time, so the share coordinator receives them in order. Changes made during a write are batched
//! into the next. A queue uses a different state machine and loop (`queue`), behind the same lock.
//!
//! **Invariant:** the lock is never held across an await.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ::coordinator::Call;
use env::Env;
use group::{ListStates, Partitions, StatesBegun};
use parking_lot::{Mutex, MutexGuard};
use replication::{ListAsk, OffsetSpec, Parked, Partition, Visibility};
use share::coordinator::{self, Read, ReadState, Write};
use share::parked::Parking;
use share::partition::{AckError, Acknowledgement, Settings, SharePartition, StateWrite, WriteId};
use share::{NO_OFFSET, ShareKey, combine};
use tokio::sync::{Notify, oneshot};
use wire::{ErrorCode, Str};

use super::handover::{Handovers, Holders};
use super::persister::{Attempts, ask_coordinators};
use super::queue::Served;
use super::settings::OffsetReset;
use super::state::StateRefusal;
use crate::error_map;
use crate::other_brokers::RemoteRequest;
use crate::state::Broker;

/// The visibility used to look up the start offset.
const LOOKS_FOR_LATEST: Visibility = Visibility::HighWatermark;

/// A result, or an error code with its message.
pub(super) type Result<T> = std::result::Result<T, StateRefusal>;

/// What a share partition is loaded for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A member of a standard Kafka share group.
    Plain,
    /// A member of a queue.
    Queue,
    /// A topic in `queue.topics`, which stays loaded without members.
    UnattendedQueue,
}

pub(super) struct SharedPartition {
    pub(super) key: ShareKey,
    pub(super) replica: Arc<Partition>,
    pub(super) leader_epoch: i32,
    pub(super) is_queue: bool,
    inner: Mutex<Inner>,
    /// No other lock is taken while this one is held.
    pub(super) parking: Mutex<Parking>,
    /// Fetches that wait for a change of this share partition.
    waiting: Mutex<Vec<Arc<Parked>>>,
    /// Wakes the task.
    pub(super) work: Notify,
}

pub(super) enum Phase {
    /// The task reads the state.
    Loading,
    Active(Box<SharePartition>),
    Queue(Box<Served>),
    /// The state cannot be read.
    Failed(ErrorCode),
    /// Another broker leads the partition, or no member fetches it.
    Fenced,
}

impl Phase {
    /// The result of an access when this phase lacks the expected state machine.
    pub(super) fn refusal<T>(&self) -> Access<T> {
        match self {
            Self::Loading => Access::Loading,
            Self::Failed(error) => Access::Refused(*error),
            Self::Active(_) | Self::Queue(_) | Self::Fenced => {
                Access::Refused(ErrorCode::NotLeaderOrFollower)
            }
        }
    }
}

pub(super) struct Inner {
    pub(super) phase: Phase,
    /// Changes that are not written yet.
    writes: Vec<Change>,
    /// No member is fetching; the share partition is unloaded once all changes are written.
    pub(super) retires: bool,
    pub(super) holders: Holders,
}

/// A change that is not written yet, and the sender for its result.
type Change = (StateWrite, Option<oneshot::Sender<Result<()>>>);

/// The next step of the task.
enum Next {
    Work,
    Wait(Option<Duration>),
    End,
}

/// The result of accessing the state machine.
pub(super) enum Access<T> {
    Done(T),
    /// The state is still loading.
    Loading,
    Refused(ErrorCode),
}

impl SharedPartition {
    pub(super) fn new(
        key: ShareKey,
        replica: Arc<Partition>,
        leader_epoch: i32,
        kind: Kind,
    ) -> Arc<Self> {
        let retires = kind == Kind::UnattendedQueue;
        Arc::new(Self {
            key,
            replica,
            leader_epoch,
            is_queue: kind != Kind::Plain,
            inner: Mutex::new(Inner {
                phase: Phase::Loading,
                writes: Vec::new(),
                retires,
                holders: Holders::default(),
            }),
            parking: Mutex::default(),
            waiting: Mutex::default(),
            work: Notify::new(),
        })
    }

    /// Calls `act` with the state machine, if the state is loaded.
    pub(super) fn with<T>(&self, act: impl FnOnce(&mut SharePartition) -> T) -> Access<T> {
        let mut inner = self.lock();
        inner.retires = false;
        match &mut inner.phase {
            Phase::Active(machine) => {
                let before = machine.next_expiry_ms();
                let done = act(machine);
                let is_sooner = machine
                    .next_expiry_ms()
                    .is_some_and(|at| before.is_none_or(|before| at < before));
                if is_sooner {
                    self.work.notify_one();
                }
                Access::Done(done)
            }
            other => other.refusal(),
        }
    }

    /// Marks a queue as in use by a member. An idle queue rechecks its state epoch.
    pub(super) fn attend(&self) {
        let mut inner = self.lock();
        if std::mem::take(&mut inner.retires)
            && let Phase::Queue(served) = &mut inner.phase
        {
            served.check_epoch();
            self.work.notify_one();
        }
    }

    /// Applies acknowledgements. They are durable once the returned receiver yields `Ok`.
    pub(super) fn acknowledge(
        &self,
        broker: &Broker,
        member: &Str,
        acknowledgements: &[Acknowledgement],
        settings: &Settings,
    ) -> Result<Option<oneshot::Receiver<Result<()>>>> {
        if self.is_queue
            && let Access::Done(result) = self.with_queue(broker, |served| {
                let result = served.acknowledge(member, acknowledgements);
                result.map_err(|it| if served.machine.is_inheriting() { not_leader() } else { it })
            })
        {
            return result;
        }
        let now_ms = broker.shares.now_ms(&broker.env);
        let mut inner = self.lock();
        if self.is_inheriting(&inner, broker) {
            return Err(not_leader());
        }
        let Inner { phase, writes, .. } = &mut *inner;
        let machine = match phase {
            Phase::Active(machine) => machine,
            // No member has acquired a record yet.
            Phase::Loading | Phase::Queue(_) => return Err(refused(AckError::NotInFlight)),
            Phase::Failed(error) => return Err((*error, Str::from(error.text()))),
            Phase::Fenced => return Err(not_leader()),
        };
        let write = machine.acknowledge(member, acknowledgements, settings, now_ms);
        let Some(write) = write.map_err(refused)? else { return Ok(None) };
        let (told, tells) = oneshot::channel();
        writes.push((write, Some(told)));
        self.work.notify_one();
        Ok(Some(tells))
    }

    /// Releases the records of a member.
    pub(super) fn release(&self, broker: &Broker, member: &Str, settings: &Settings) {
        self.lock().holders.remove(member);
        if self.is_queue {
            self.with_queue(broker, |served| served.release(member));
            return;
        }
        let mut inner = self.lock();
        let Inner { phase, writes, .. } = &mut *inner;
        if let Phase::Active(machine) = phase
            && let Some(write) = machine.release(member, settings)
        {
            writes.push((write, None));
            self.work.notify_one();
        }
    }

    pub(super) fn is_loading(&self) -> bool {
        matches!(self.lock().phase, Phase::Loading)
    }

    /// Marks the share partition as unused. Returns whether it can be unloaded immediately;
    /// otherwise it is unloaded once all changes are written.
    pub(super) fn retire(&self) -> bool {
        let mut inner = self.lock();
        inner.retires = true;
        if self.is_queue {
            // The queue's task decides when to unload.
            self.work.notify_one();
            return false;
        }
        let Phase::Active(machine) = &inner.phase else { return true };
        inner.writes.is_empty() && !machine.has_writes()
    }

    /// Shuts the share partition down. Pending acknowledgements fail with NOT_LEADER_OR_FOLLOWER.
    pub(super) fn fence(&self, handovers: Option<&Handovers>) {
        let writes = {
            let mut inner = self.lock();
            // Woken fetches may call `fence` again.
            if matches!(inner.phase, Phase::Fenced | Phase::Failed(_)) {
                return;
            }
            if let Some(handovers) = handovers {
                self.hand_over(&inner, handovers);
            }
            inner.phase = Phase::Fenced;
            std::mem::take(&mut inner.writes)
        };
        for told in writes.into_iter().filter_map(|(_, told)| told) {
            let _ = told.send(Err(not_leader()));
        }
        self.work.notify_one();
        self.wake();
    }

    /// Registers a fetch, which is woken by the next change.
    pub(super) fn await_change(&self, parked: &Arc<Parked>) {
        self.waiting.lock().push(Arc::clone(parked));
    }

    pub(super) fn forget(&self, parked: &Arc<Parked>) {
        let mut waiting = self.waiting.lock();
        waiting.retain(|other| !Arc::ptr_eq(other, parked));
    }

    /// Wakes all fetches that wait here.
    pub(super) fn wake(&self) {
        let waiting = self.waiting.lock();
        waiting.iter().for_each(|parked| parked.wake());
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// The share partition's task. Runs until fenced, and holds the broker only weakly while idle.
    pub(super) async fn run(self: Arc<Self>, broker: Weak<Broker>, env: Env) {
        let Some(loading) = broker.upgrade() else { return };
        let loaded = self.load(&loading).await;
        {
            let mut inner = self.lock();
            if matches!(inner.phase, Phase::Loading) {
                // Under the lock, so that no change of settings is missed.
                let phase = loaded.and_then(|(state, offset)| {
                    self.take_over(&loading, &mut inner.holders, state, offset).map_err(|error| {
                        tracing::error!(key = ?self.key, "invalid share partition state: {error}");
                        ErrorCode::UnknownServerError
                    })
                });
                inner.phase = phase.unwrap_or_else(Phase::Failed);
            }
        }
        let is_failed = matches!(self.lock().phase, Phase::Failed(_));
        if is_failed {
            loading.shares.forget(&self);
        }
        drop(loading);
        self.wake();
        if self.is_queue && !is_failed {
            self.run_queue(&broker, &env).await;
            // The queue may need reloading, with a new leader epoch or state.
            broker
                .upgrade()
                .inspect(|broker| broker.shares.unattended.unloaded(&self.key.group_id));
            return;
        }
        loop {
            let next = match broker.upgrade() {
                Some(broker) => self.work(&broker).await,
                None => return,
            };
            match next {
                Next::End => return,
                Next::Work => {}
                Next::Wait(None) => self.work.notified().await,
                Next::Wait(Some(time)) => tokio::select! {
                    biased;
                    () = self.work.notified() => {}
                    () = env.sleep(time) => {}
                },
            }
        }
    }

    /// Releases records with expired locks, and writes changes.
    async fn work(&self, broker: &Arc<Broker>) -> Next {
        let (writes, expires_ms, is_idle) = {
            let mut inner = self.lock();
            let Inner { phase, writes, retires, .. } = &mut *inner;
            let Phase::Active(machine) = phase else { return Next::End };
            let now_ms = broker.shares.now_ms(&broker.env);
            if machine.next_expiry_ms().is_some_and(|at| at <= now_ms) {
                let settings = broker.share_settings(&self.key.group_id);
                let expired = machine.expire(&settings.partition, now_ms);
                writes.extend(expired.map(|write| (write, None)));
                self.wake();
            }
            let expires_ms = machine.next_expiry_ms().map(|at| at - now_ms);
            (std::mem::take(writes), expires_ms, *retires && !machine.has_writes())
        };
        if !writes.is_empty() {
            self.write(broker, writes).await;
            return Next::Work;
        }
        if is_idle {
            broker.shares.remove(self, ErrorCode::NotLeaderOrFollower);
            return Next::Work;
        }
        Next::Wait(expires_ms.map(|ms| Duration::from_millis(ms.unsigned_abs())))
    }

    /// Writes several changes as one.
    async fn write(&self, broker: &Arc<Broker>, writes: Vec<Change>) {
        let Some((newest, _)) = writes.last() else { return };
        let batches = writes.iter().flat_map(|(write, _)| write.batches.iter().copied());
        let (start_offset, complete) = (newest.start_offset, newest.delivery_complete_count);
        let mut call = Write {
            key: self.key.clone(),
            state_epoch: newest.state_epoch,
            leader_epoch: newest.leader_epoch,
            start_offset,
            delivery_complete_count: complete,
            batches: combine(batches, start_offset),
            checkpoint: None,
            exists: broker.exists(&self.key),
        };
        let exhausted = writes.iter().flat_map(|(write, _)| write.exhausted.iter().cloned());
        self.keep_parked(&mut call, &Vec::from_iter(exhausted));
        let written = self.ask(broker, || call.clone()).await;
        self.parking.lock().written(written.is_ok());
        let written = written.map_err(|(error, text)| (as_leader(error), text));
        let now_ms = broker.shares.now_ms(&broker.env);
        let ids: Vec<WriteId> = writes.iter().map(|(write, _)| write.id).collect();
        let mut look = false;
        if let Phase::Active(machine) = &mut self.lock().phase {
            for id in ids {
                look |= machine.written(id, written.is_ok(), now_ms);
            }
        }
        for told in writes.into_iter().filter_map(|(_, told)| told) {
            let _ = told.send(written.clone());
        }
        if let Err((error, text)) = &written {
            tracing::debug!(
                key = ?self.key,
                %error,
                "cannot write the share partition state: {text}"
            );
            broker.shares.remove(self, *error);
        }
        if look {
            self.wake();
        }
    }

    /// Reads the state, and chooses the start offset if it has none.
    async fn load(&self, broker: &Arc<Broker>) -> std::result::Result<(ReadState, i64), ErrorCode> {
        let exists = broker.exists(&self.key);
        let (key, leader_epoch) = (&self.key, self.leader_epoch);
        let read = || Read { key: key.clone(), leader_epoch, exists };
        let is_missing =
            |read: &Result<ReadState>| matches!(read, Err((ErrorCode::InvalidRequest, _)));
        let mut state = self.ask(broker, read).await;
        // The state may have been initialized since: not every fetch waits for an assignment.
        if is_missing(&state) && self.should_have_state(broker).await {
            state = self.ask(broker, read).await;
            if is_missing(&state) {
                self.tell_of_lost_state(broker).await;
            }
        }
        let mut state = state.map_err(|(error, _)| as_leader(error))?;
        let start_offset = match state.start_offset {
            NO_OFFSET => self.begin(broker, state.state_epoch).await?,
            offset => offset,
        };
        Box::pin(self.store_unwritten(broker, &mut state, start_offset)).await?;
        Ok((state, start_offset))
    }

    /// Whether the group, if this broker coordinates it, counts the state as initialized.
    async fn should_have_state(&self, broker: &Broker) -> bool {
        let ShareKey { group_id, topic_id, partition } = &self.key;
        let listed = broker.groups.call(group_id, ListStates { group_id: group_id.clone() }).await;
        let Ok(Ok(listed)) = listed else { return false };
        listed.get(topic_id).is_some_and(|partitions| partitions.contains(partition))
    }

    /// Has the group reinitialize state that the share coordinator lost, as in a power failure.
    async fn tell_of_lost_state(&self, broker: &Broker) {
        let ShareKey { group_id, topic_id, partition } = &self.key;
        let told = StatesBegun {
            group_id: group_id.clone(),
            begun: Partitions::new(),
            failed: Partitions::new(),
            lost: Partitions::from([(*topic_id, [*partition].into())]),
        };
        // On failure, the next fetch retries.
        let _ = broker.groups.call(group_id, told).await;
    }

    /// Chooses the group's start offset (kafka-semantics 159). A time-dependent offset is
    /// persisted, or the next leader would choose a later one and skip the records in between.
    async fn begin(
        &self,
        broker: &Arc<Broker>,
        state_epoch: i32,
    ) -> std::result::Result<i64, ErrorCode> {
        let reset = broker.share_settings(&self.key.group_id).reset;
        let start_offset = self.first_offset(broker, reset).await?;
        if matches!(reset, OffsetReset::Earliest) {
            return Ok(start_offset);
        }
        let exists = broker.exists(&self.key);
        let write = || Write {
            key: self.key.clone(),
            state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset,
            delivery_complete_count: 0,
            batches: Vec::new(),
            checkpoint: None,
            exists,
        };
        match self.ask(broker, write).await {
            Ok(()) => Ok(start_offset),
            Err((error, _)) => Err(as_leader(error)),
        }
    }

    async fn first_offset(
        &self,
        broker: &Broker,
        reset: OffsetReset,
    ) -> std::result::Result<i64, ErrorCode> {
        let spec = match reset {
            OffsetReset::Latest => OffsetSpec::Latest,
            OffsetReset::Earliest => OffsetSpec::Earliest,
            OffsetReset::ByDuration(ms) => {
                OffsetSpec::Timestamp(broker.env.clock().wall_ms().saturating_sub(ms))
            }
        };
        let look = |spec| {
            let ask = ListAsk {
                spec,
                visibility: LOOKS_FOR_LATEST,
                current_leader_epoch: None,
                leader_only: true,
            };
            let listed = self.replica.list_offset(&ask);
            async move {
                let found = match listed {
                    Ok(listed) => listed.found().await,
                    Err(error) => Err(error),
                };
                found.map_err(|error| error_map::read(&error))
            }
        };
        match look(spec).await? {
            Some(found) => Ok(found.offset),
            // All records are older than the timestamp.
            None => look(OffsetSpec::Latest)
                .await?
                .map(|found| found.offset)
                .ok_or(ErrorCode::OffsetNotAvailable),
        }
    }

    /// Calls the share coordinator, retrying while it is unavailable.
    pub(super) async fn ask<C, A>(&self, broker: &Arc<Broker>, call: impl Fn() -> C) -> Result<A>
    where
        C: Call<Shard = coordinator::Shard, Answer = std::result::Result<A, coordinator::Error>>
            + RemoteRequest<Answer = Result<A>>,
        A: Send + 'static,
    {
        let answers =
            ask_coordinators(broker, vec![self.key.clone()], |_| call(), Attempts::LONG).await;
        let answer = answers.into_iter().next().map(|(_, answer)| answer);
        answer.unwrap_or_else(|| Err(not_leader()))
    }
}

/// The error code that consumers get for an error of the coordinator.
pub(super) fn as_leader(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::NotCoordinator
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::NetworkException => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch => {
            ErrorCode::NotLeaderOrFollower
        }
        ErrorCode::UnknownTopicOrPartition => ErrorCode::UnknownTopicOrPartition,
        _ => ErrorCode::UnknownServerError,
    }
}

pub(super) fn refused(error: AckError) -> StateRefusal {
    let code = if error.is_invalid_request() {
        ErrorCode::InvalidRequest
    } else {
        ErrorCode::InvalidRecordState
    };
    (code, Str::from(error.to_string()))
}

fn not_leader() -> StateRefusal {
    let error = ErrorCode::NotLeaderOrFollower;
    (error, Str::from(error.text()))
}
