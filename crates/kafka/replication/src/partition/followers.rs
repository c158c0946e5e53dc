//! The leader's handling of follower fetches, and the resulting ISR changes (kafka-semantics C).

use std::sync::atomic::Ordering;
use std::time::Duration;

use replica::{AlterPartitionAnswer, FollowerFetch, IsrProposal, LogOffsets, Outcome, Refusal};
use sorting::SharedSort as _;

use super::Partition;
use super::log_view::{ReadAsk, ReadOutcome};
use super::state::{State, committable_offset};
use crate::error::ReadError;

/// How long tombstones and transaction markers wait for a replica that is out of sync: 7 days.
const HORIZON_DELAY_MAX_MS: i64 = 7 * 24 * 3_600_000;
/// How long they wait after a restore, for replicas that refill its records: one day.
const REFILL_MAX_MS: i64 = 24 * 3_600_000;

impl Partition {
    /// Records a follower's fetch offset, and returns whether it is in the ISR. `offsets` are from
    /// before the read, so that concurrent appends do not make the follower appear to lag.
    pub(super) fn on_follower_fetch(
        &self,
        fetch: &FollowerFetch,
        offsets: LogOffsets,
        read: &mut ReadOutcome,
    ) -> Result<bool, ReadError> {
        let mut state = self.lock();
        if offsets.log_end_offset > state.log.log_end_offset() {
            // The log was truncated after this fetch was checked for divergence.
            return Err(Refusal::NotLeaderOrFollower.into());
        }
        // A flush may have ended since, and nothing else would advance the high watermark.
        let offsets = LogOffsets { committable_offset: committable_offset(&state.log), ..offsets };
        let start_of = |state: &State| {
            let mut followers = state.replica.remote_replicas().iter();
            let follower = followers.find(|remote| remote.broker_id == fetch.replica_id);
            follower.map(|remote| remote.log_start_offset)
        };
        let start = start_of(&state);
        let outcome = self
            .context
            .with(|context| state.replica.on_follower_fetch(fetch, offsets, context))?;
        let has_moved_start = start != start_of(&state);
        let is_in_sync = state.replica.isr().contains(&fetch.replica_id);
        if state.replica.take_pending_deletion(fetch.replica_id) {
            // The deletion may have happened after the read.
            read.log_start_offset = state.log.log_start_offset();
            read.announces_deletion = true;
        }
        // Followers also fetch from idle partitions, which are no news for the change feed.
        if state.replica.high_watermark() != self.high_watermark() {
            self.note_change();
        }
        let published = self.view.publish(&mut state);
        drop(state);
        if fetch.fetch_offset < offsets.log_end_offset {
            self.watch_followers();
        }
        self.tell(published, None);
        if has_moved_start {
            // A DeleteRecords request may be waiting for this follower's log start offset.
            self.waiters.wake_all();
        }
        self.context.propose(self, outcome.proposal);
        Ok(is_in_sync)
    }

    /// Withholds records from a throttled follower while the quota is exceeded. In-sync followers
    /// are exempt, because they must not fall behind (KIP-73).
    pub(super) fn throttle_leader(&self, is_in_sync: bool, outcome: &mut ReadOutcome) {
        let bytes = outcome.bytes();
        let throttles = &self.context.throttles;
        let listed = &self.settings.load().throttled_leaders;
        if bytes == 0 || !listed.has(self.index, throttles.node_id()) {
            return;
        }
        if !is_in_sync && !throttles.leader.pause(self.context.now()).is_zero() {
            outcome.range = None;
            return;
        }
        throttles.leader.record(bytes, self.context.now());
    }

    /// How long this follower must delay its next fetch after fetching `bytes`.
    pub(crate) fn throttle_follower(&self, bytes: u64) -> Duration {
        let throttles = &self.context.throttles;
        let listed = &self.settings.load().throttled_followers;
        if bytes == 0 || !listed.has(self.index, throttles.node_id()) {
            return Duration::ZERO;
        }
        throttles.follower.record(bytes, self.context.now());
        match self.lag() {
            0 => Duration::ZERO,
            _ => throttles.follower.pause(self.context.now()),
        }
    }

    /// Redirects a consumer to a preferred read replica in its rack, if there is one and this
    /// leader is not in that rack (KIP-392, kafka-semantics 71).
    pub fn read_elsewhere(
        &self,
        ask: &ReadAsk,
        rack: &str,
    ) -> Result<Option<ReadOutcome>, ReadError> {
        let state = self.lock_to_serve()?;
        state.replica.fence(ask.current_leader_epoch, false)?;
        let image = self.context.image();
        let is_near = |id: i32| {
            let broker = image.cluster.broker(id);
            broker.is_some_and(|broker| broker.rack.as_deref() == Some(rack) && !broker.fenced)
        };
        if !state.replica.is_leader() || is_near(state.replica.leader_id()) {
            return Ok(None);
        }
        let isr = state.replica.isr();
        let nearest = state.replica.remote_replicas().iter().filter(|remote| {
            let range = remote.log_start_offset..=remote.log_end_offset;
            isr.contains(&remote.broker_id)
                && range.contains(&ask.offset)
                && is_near(remote.broker_id)
        });
        let nearest = nearest.max_by_key(|remote| (remote.log_end_offset, remote.broker_id));
        let preferred_read_replica = nearest.map(|remote| remote.broker_id);
        drop(state);
        let outcome =
            || ReadOutcome { preferred_read_replica, ..self.view.nothing(ask.visibility) };
        Ok(preferred_read_replica.map(|_| outcome()))
    }

    /// Whether this replica is in the ISR, according to the metadata image.
    pub(super) fn is_in_sync(&self) -> bool {
        let (image, own) = (self.context.image(), self.context.throttles.node_id());
        let topic = image.topics.by_id(self.topic_id());
        topic.and_then(|topic| topic.partition(self.index)).is_some_and(|it| it.isr.contains(&own))
    }

    /// How long compaction keeps tombstones and markers past their delete horizon. A replica that is
    /// out of sync may have the records that they delete or abort, and must get them too.
    pub(crate) fn horizon_delay_ms(&self) -> i64 {
        // So may the trash. After a restore, an in-sync replica may have refilled an old value, and not
        // yet its tombstone.
        let now_ms = self.context.expiry_ms();
        let entries = self.context.trash.entries.load();
        let restored = entries.get(self.topic_id(), self.index).and_then(|it| it.restored.as_ref());
        if restored.is_some_and(|it| now_ms - it.time_ms < REFILL_MAX_MS)
            || self.trash_start_offset().is_some_and(|it| it < self.log_start_offset())
        {
            let kept_ms = self.context.trash.retention_ms(now_ms).saturating_add(REFILL_MAX_MS);
            return kept_ms.max(HORIZON_DELAY_MAX_MS);
        }
        let image = self.context.image();
        let placed = image.topics.by_id(self.topic_id()).and_then(|it| it.partition(self.index));
        let is_any_behind = placed.is_some_and(|it| it.replicas.len() > it.isr.len().max(1));
        if is_any_behind { HORIZON_DELAY_MAX_MS } else { 0 }
    }

    /// The other brokers in the ISR, with the leader first.
    pub(crate) fn others_in_sync(&self) -> Vec<i32> {
        let (image, own) = (self.context.image(), self.context.throttles.node_id());
        let topic = image.topics.by_id(self.topic_id());
        let Some(placed) = topic.and_then(|topic| topic.partition(self.index)) else {
            return Vec::new();
        };
        let mut others: Vec<i32> = placed.isr.iter().copied().filter(|id| *id != own).collect();
        others.shared_sort_by_key(|id| *id != placed.leader);
        others
    }

    /// Registers the partition for periodic lag checks until its followers have caught up.
    pub(super) fn watch_followers(&self) {
        let is_watched = &self.is_watched;
        if !is_watched.load(Ordering::Acquire) && !is_watched.swap(true, Ordering::AcqRel) {
            self.context.watched().push(self.me.clone());
        }
    }

    /// Checks for followers that have lagged for too long, and re-registers while any is behind.
    pub(crate) fn check_followers(&self) {
        // Cleared before the check, so that a concurrent append registers the partition again.
        self.is_watched.swap(false, Ordering::AcqRel);
        let mut is_settled = true;
        self.with_followers(|state, offsets, context| {
            let outcome = state.replica.check_lag(offsets, context);
            is_settled = state.replica.is_settled(offsets);
            outcome
        });
        if !is_settled {
            self.watch_followers();
        }
    }

    /// Applies the controller's AlterPartition response.
    pub(crate) fn on_alter_partition(&self, proposal: &IsrProposal, answer: AlterPartitionAnswer) {
        let is_refused = !matches!(answer, AlterPartitionAnswer::Committed { .. });
        let (before, after) = self.with_followers(|state, offsets, context| {
            state.replica.on_alter_partition(proposal, answer, offsets, context)
        });
        self.context.isr_changes.count(before, after, is_refused);
    }

    /// Runs an event of the leader's state machine. Returns the ISR size before and after.
    fn with_followers(
        &self,
        event: impl FnOnce(&mut State, LogOffsets, &replica::Context<'_>) -> Outcome,
    ) -> (usize, usize) {
        let mut state = self.lock();
        let offsets = state.offsets();
        let before = state.replica.isr().len();
        let outcome = self.context.with(|context| event(&mut state, offsets, context));
        let after = state.replica.isr().len();
        let published = self.publish(&mut state);
        drop(state);
        self.tell(published, None);
        if before != after {
            // Some waiters cannot succeed if the ISR is now below `min.insync.replicas`.
            self.waiters.wake_all();
        }
        self.context.propose(self, outcome.proposal);
        (before, after)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use log::{FlushPolicy, LogSettings};
    use replica::{Assignment, FollowerFetch};

    use crate::partition::waiters::Visibility;
    use crate::testing::World;

    #[test]
    fn a_flush_that_ends_during_a_followers_fetch_counts() {
        let world = World::new();
        let partition = &world.partition;
        let settings = LogSettings { flush_policy: FlushPolicy::Leader, ..LogSettings::default() };
        partition.lock().log.set_settings(Arc::new(settings));
        world.append();
        let before_the_read = partition.lock().offsets();
        let assignment = Assignment {
            leader: 1,
            leader_epoch: 1,
            partition_epoch: 1,
            replicas: vec![1, 2],
            isr: vec![1, 2],
        };
        world.sim.block_on(async { partition.assign(&assignment, &Default::default()) });
        world.run_for(Duration::from_millis(10));
        assert_eq!((world.synced(), partition.high_watermark()), (1, 0));

        let fetch =
            FollowerFetch { replica_id: 2, fetch_offset: 1, log_start_offset: 0, broker_epoch: -1 };
        let mut read = partition.view.nothing(Visibility::LogEnd);
        partition.on_follower_fetch(&fetch, before_the_read, &mut read).unwrap();
        assert_eq!(partition.high_watermark(), 1);
    }
}
