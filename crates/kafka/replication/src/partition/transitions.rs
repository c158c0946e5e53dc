//! Applies changes of a replica's role, settings and log.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::MutexGuard;
use replica::{Assignment, ReplicationRules, Transition};

use super::{Following, Partition, State};
use crate::flush::Wanted;
use crate::settings::TopicSettings;

/// What the metadata says about a replica besides its [`Assignment`].
#[derive(Debug, Default)]
pub(crate) struct Circumstances<'a> {
    /// The new replicas that are catching up.
    pub(crate) copying: &'a [i32],
    pub(crate) is_reassigning: bool,
    /// Whether the metadata has this process's registration. Before that, it may still make this
    /// replica the leader that it was before a crash.
    pub(crate) is_registered: bool,
}

impl Partition {
    /// Applies the role from the metadata log.
    pub(crate) fn assign(&self, assignment: &Assignment, circumstances: &Circumstances<'_>) {
        self.assign_locked(self.lock(), assignment, circumstances);
    }

    pub(super) fn assign_locked(
        &self,
        mut guard: MutexGuard<'_, State>,
        assignment: &Assignment,
        circumstances: &Circumstances<'_>,
    ) {
        let state = &mut *guard;
        let copying = circumstances.copying;
        let now_ms = self.context.wall_ms();
        state.is_reassigning = circumstances.is_reassigning;
        self.apply_missed_deletion(state, assignment);
        let offsets = state.offsets();
        let transition = self
            .context
            .with(|context| state.replica.on_reassignment(assignment, copying, offsets, context));
        // An empty log reports its first epoch to an unclean recovery. With the epoch of a leadership
        // that the previous process had, it would win over the logs that have the records it lost.
        let is_empty = offsets.log_end_offset > 0 && state.log.size() == 0;
        if let Transition::Leader { epoch_start_offset: Some(_), .. } = transition
            && (circumstances.is_registered || !is_empty)
        {
            state.log.begin_leader_epoch(assignment.leader_epoch);
        }
        if !state.replica.is_leader() {
            state.verifications.clear();
        } else if circumstances.is_registered && state.checkpointed_end.is_some() {
            self.continue_after_lost_end(state, now_ms);
            let offsets = state.offsets();
            self.context.with(|context| state.replica.on_appended(offsets, context));
        }
        let following = Following::under(self, state);
        let published = self.publish(state);
        let wanted = state.next_flush(now_ms);
        let has_followers = !state.replica.remote_replicas().is_empty();
        drop(guard);
        if has_followers {
            self.watch_followers();
        }
        self.context.flusher.start(self, wanted);
        self.tell(published, None);
        if !matches!(transition, Transition::Stale) {
            self.waiters.wake_all();
        }
        if matches!(
            transition,
            Transition::Follower { is_new_epoch: true }
                | Transition::Leader { epoch_start_offset: Some(_), .. }
        ) {
            self.lag.store(0, Ordering::Relaxed);
            self.context.leader_changed(self, following);
        }
    }

    /// DeleteRecords does not wait for a fenced replica. If that one is elected, it takes the deletion
    /// from the partition's entry in the trash, or the records would come back.
    fn apply_missed_deletion(&self, state: &mut State, assignment: &Assignment) {
        let is_elected = assignment.leader == self.context.throttles.node_id()
            && assignment.leader_epoch > state.replica.leader_epoch();
        if !is_elected {
            return;
        }
        let log = &mut state.log;
        let deleted = self.deleted_offset(log.leader_epochs().entries()).min(log.log_end_offset());
        // A node that replays old metadata must not repeat a deletion that it has undone since.
        if deleted > log.log_start_offset()
            && log.restored_epoch() <= Some(assignment.leader_epoch)
            && log.advance_log_start_offset(deleted).is_ok()
        {
            tracing::info!(
                "the log start offset of {self:?} is now {deleted}, for a missed deletion"
            );
            let offsets = state.offsets();
            state.replica.on_log_bounds(offsets);
            self.context.behind.logs_changed();
        }
    }

    pub(crate) fn reconfigure(&self, settings: Arc<TopicSettings>, rules: ReplicationRules) {
        if let Some(copy) = self.future.lock().as_mut() {
            copy.log.set_settings(Arc::clone(&settings.log));
        }
        let mut guard = self.lock();
        let state = &mut *guard;
        let was_tiered = state.log.settings().tiered;
        state.log.set_settings(Arc::clone(&settings.log));
        let offsets = state.offsets();
        if was_tiered != settings.log.tiered {
            // The log start may have moved, and only that of a tiered log is always checkpointed.
            state.replica.on_log_bounds(offsets);
            self.context.behind.logs_changed();
            // Until the leader epochs are flushed, a load takes the remote offsets for a loss.
            state.flushing.want_rolled();
        }
        let outcome = self.context.with(|context| state.replica.on_rules(rules, offsets, context));
        let published = self.publish(state);
        let wanted = state.next_flush(self.context.wall_ms());
        // Under the lock, since `mirror.link` decides who may append.
        self.settings.store(settings);
        drop(guard);
        self.context.flusher.start(self, wanted);
        self.tell(published, None);
        self.context.propose(self, outcome.proposal);
    }

    /// Updates the high watermark and wakes waiters after a flush or a log swap.
    pub(crate) fn on_disk(&self, mut guard: MutexGuard<'_, State>, now_ms: i64) {
        let state = &mut *guard;
        let offsets = state.offsets();
        let outcome = self.context.with(|context| state.replica.on_appended(offsets, context));
        let published = self.publish(state);
        let synced = state.log.synced_offset();
        let wanted = state.next_flush(now_ms);
        drop(guard);
        self.tell(published, None);
        self.waiters.synced(synced);
        self.context.flusher.start(self, wanted);
        self.context.propose(self, outcome.proposal);
    }

    /// Publishes the log's new start or end offset after records were removed.
    pub(crate) fn on_log_bounds(&self, mut state: MutexGuard<'_, State>, wanted: Wanted) {
        let offsets = state.offsets();
        state.replica.on_log_bounds(offsets);
        if let Some(arrivals) = &mut state.arrivals {
            arrivals.truncate(offsets.log_end_offset);
        }
        let published = self.publish(&mut state);
        drop(state);
        self.context.behind.logs_changed();
        self.context.flusher.start(self, wanted);
        self.tell(published, None);
        self.waiters.wake_all();
    }
}
