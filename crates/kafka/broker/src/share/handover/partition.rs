//! A share partition's side of a handover: leaving one, starting from one, and telling members
//! what they hold.

use std::collections::BTreeSet;
use std::sync::Arc;

use share::coordinator::{ReadState, Write};
use share::partition::{SharePartition, StartError};
use share::session::MULTIPLEXED_MAX;
use share::{Lock, combine};
use wire::extensions::share_locks::{HeldRange, PartitionLocks};
use wire::{ErrorCode, Str};

use super::{Handover, Handovers};
use crate::share::partition::{Inner, Phase, SharedPartition, as_leader};
use crate::share::queue::{QueueSettings, Served};
use crate::state::Broker;

/// What a share partition tracks for its handover.
#[derive(Default)]
pub(in crate::share) struct Holders {
    /// The members that take their locks along to a new leader.
    members: BTreeSet<Str>,
    state_epoch: i32,
    /// Records of earlier leader epochs may have had deliveries that no leader has stored.
    counted_from_epoch: i32,
}

impl Holders {
    pub(in crate::share) fn add(&mut self, member: &Str) {
        if !self.members.contains(member) && self.members.len() < MULTIPLEXED_MAX {
            self.members.insert(member.clone());
        }
    }

    pub(in crate::share) fn remove(&mut self, member: &Str) {
        self.members.remove(member);
    }
}

impl SharedPartition {
    pub(super) fn has_handover(&self, inner: &Inner) -> bool {
        (self.is_queue && inner.holders.counted_from_epoch > 0) || !inner.holders.members.is_empty()
    }

    /// Whether a handover now would lose no lock and no acknowledgement.
    pub(super) fn is_drained(&self) -> bool {
        let inner = self.lock();
        let (locks, unwritten) = match &inner.phase {
            Phase::Active(machine) => (machine.locks(), machine.unwritten()),
            Phase::Queue(served) => (served.machine.locks(), served.machine.unwritten()),
            Phase::Loading | Phase::Failed(_) | Phase::Fenced => return true,
        };
        let members = &inner.holders.members;
        locks.iter().all(|lock| members.contains(&lock.member))
            && (unwritten.is_empty() || !members.is_empty())
    }

    /// Leaves what is not stored for the share partition's next load, here or on another broker.
    pub(in crate::share) fn hand_over(&self, inner: &Inner, handovers: &Handovers) {
        let (mut locks, unwritten) = match &inner.phase {
            Phase::Active(machine) if self.has_handover(inner) => {
                (machine.locks(), machine.unwritten())
            }
            Phase::Queue(served) => {
                let mut locks = served.machine.locks();
                locks.extend(served.machine.inherited().cloned());
                (locks, served.machine.unwritten())
            }
            _ => return,
        };
        let (holders, count) = (&inner.holders, locks.len());
        locks.retain(|lock| holders.members.contains(&lock.member));
        let next_epoch = self.leader_epoch.saturating_add(1);
        let handover = Handover {
            leader_epoch: self.leader_epoch,
            state_epoch: holders.state_epoch,
            counted_from_epoch: if locks.len() < count {
                next_epoch
            } else {
                holders.counted_from_epoch
            },
            is_queue: self.is_queue,
            locks,
            unwritten: if holders.members.is_empty() { Vec::new() } else { unwritten },
            created_ms: handovers.now_ms(),
        };
        // A broker that stops waits until each handover is taken.
        if count > 0 || !handover.unwritten.is_empty() || handover.counted_from_epoch > 0 {
            handovers.keep(self.key.clone(), handover);
        }
    }

    fn fits(&self, handover: &Handover, state: &ReadState) -> bool {
        handover.is_for(self.leader_epoch)
            && handover.state_epoch == state.state_epoch
            && handover.is_queue == self.is_queue
    }

    /// Waits for the handover, and stores the acknowledgements that the previous leader could not.
    pub(in crate::share) async fn store_unwritten(
        &self,
        broker: &Arc<Broker>,
        state: &mut ReadState,
        start_offset: i64,
    ) -> Result<(), ErrorCode> {
        let handovers = &broker.shares.handovers;
        handovers.wait(self.key.topic_id, self.key.partition, self.leader_epoch).await;
        let batches = {
            let all = handovers.state.lock();
            let handover = all.kept.get(&self.key).filter(|it| self.fits(it, state));
            combine(handover.into_iter().flat_map(|it| it.unwritten.iter().copied()), start_offset)
        };
        if batches.is_empty() {
            return Ok(());
        }
        let write = Write {
            key: self.key.clone(),
            state_epoch: state.state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset,
            // The coordinator keeps its higher count.
            delivery_complete_count: 0,
            batches,
            checkpoint: None,
            exists: broker.exists(&self.key),
        };
        let written = self.ask(broker, || write.clone()).await;
        match written.map_err(|(error, _)| as_leader(error)) {
            Ok(()) => {
                let all = state.batches.iter().copied().chain(write.batches);
                state.batches = combine(all, start_offset);
            }
            // Redelivering these records is better than never loading.
            Err(ErrorCode::UnknownServerError) => {
                tracing::warn!(key = ?self.key, "cannot store the previous leader's last acknowledgements");
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Creates the state machine, with the locks of the handover if there is one.
    pub(in crate::share) fn take_over(
        &self,
        broker: &Broker,
        holders: &mut Holders,
        mut state: ReadState,
        start_offset: i64,
    ) -> Result<Phase, StartError> {
        let (handover, failure) = {
            let mut all = broker.shares.handovers.state.lock();
            let fits = all.kept.get(&self.key).is_some_and(|it| self.fits(it, &state));
            let failures = all.failures.get(&self.key.topic_id);
            let failure = failures.and_then(|it| it.get(&self.key.partition)).copied();
            (if fits { all.kept.remove(&self.key) } else { None }, failure)
        };
        let epoch = self.leader_epoch;
        holders.state_epoch = state.state_epoch;
        let Handover { locks, counted_from_epoch, .. } = handover.unwrap_or_default();
        holders.counted_from_epoch = counted_from_epoch.max(failure.unwrap_or(0)).min(epoch);
        locks.iter().for_each(|lock| holders.add(&lock.member));
        let settings = QueueSettings::of(&broker.image(), &broker.config(), &self.key.group_id);
        *self.parking.lock() = settings.load_parked(&mut state);
        if self.is_queue {
            let mut served = Served::new(broker, &self.key.group_id, &state, start_offset)?;
            locks.into_iter().for_each(|lock| served.machine.inherit(lock));
            return Ok(Phase::Queue(Box::new(served)));
        }
        if !locks.is_empty() {
            let all = state.batches.iter().copied().chain(locks.iter().map(Lock::available));
            state.batches = combine(all, start_offset);
        }
        let mut machine = SharePartition::new(epoch, &state, start_offset)?;
        locks.iter().for_each(|lock| machine.inherit(lock));
        Ok(Phase::Active(Box::new(machine)))
    }

    /// Whether locks of the previous leader may still be missing.
    pub(in crate::share) fn is_inheriting(&self, inner: &Inner, broker: &Broker) -> bool {
        match &inner.phase {
            Phase::Loading => {
                let (all, key) = (broker.shares.handovers.state.lock(), &self.key);
                let has_locks =
                    |it: &Handover| it.is_for(self.leader_epoch) && !it.locks.is_empty();
                all.is_requested(key.topic_id, key.partition, self.leader_epoch)
                    || all.kept.get(key).is_some_and(has_locks)
            }
            Phase::Queue(served) => served.machine.is_inheriting(),
            Phase::Active(_) | Phase::Failed(_) | Phase::Fenced => false,
        }
    }

    /// The partition's entry in a response, without the held offsets.
    pub(in crate::share) fn describe_locks(&self) -> PartitionLocks {
        PartitionLocks {
            topic_id: self.key.topic_id,
            partition: self.key.partition,
            counted_from_epoch: self.lock().holders.counted_from_epoch,
            ..PartitionLocks::default()
        }
    }

    /// The offsets that a member holds, if they are known here.
    pub(in crate::share) fn held_by(
        &self,
        broker: &Broker,
        member: &Str,
    ) -> Option<PartitionLocks> {
        let inner = self.lock();
        if self.is_inheriting(&inner, broker) || !broker.still_leads(&broker.image(), self) {
            return None;
        }
        let locks = match &inner.phase {
            Phase::Active(machine) => machine.locks(),
            Phase::Queue(served) => served.machine.locks(),
            Phase::Loading => Vec::new(),
            Phase::Failed(_) | Phase::Fenced => return None,
        };
        drop(inner);
        let own = locks.iter().filter(|lock| lock.member == *member).map(Lock::available);
        let held = combine(own, 0).into_iter().map(|it| HeldRange {
            first_offset: it.first_offset,
            last_offset: it.last_offset,
            ..HeldRange::default()
        });
        Some(PartitionLocks { held: held.collect(), ..self.describe_locks() })
    }
}
