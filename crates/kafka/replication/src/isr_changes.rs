//! ISR changes that this broker's leaders propose to the controller.

use std::sync::{Arc, Weak};
use std::time::Duration;

use metrics::Counter;
use replica::{AlterPartitionAnswer, DEGRADED_LAG_MAX_MS, IsrProposal};
use wire::Uuid;

use crate::partition::Partition;
use crate::replicas::Replicas;

/// An ISR change to send to the controller.
#[derive(Debug)]
pub struct Proposed {
    pub(crate) partition: Arc<Partition>,
    pub(crate) proposal: IsrProposal,
}

impl Proposed {
    pub fn topic_id(&self) -> Uuid {
        self.partition.topic_id()
    }

    pub fn index(&self) -> i32 {
        self.partition.index()
    }

    pub fn proposal(&self) -> &IsrProposal {
        &self.proposal
    }

    /// Passes the response to the leader, which retries the proposal if the outcome is unknown.
    pub fn answered(self, answer: AlterPartitionAnswer) {
        self.partition.on_alter_partition(&self.proposal, answer);
    }
}

/// How often ISRs have changed.
#[derive(Debug, Default)]
pub struct IsrChanges {
    pub shrinks: Counter,
    pub expands: Counter,
    /// Proposals that were rejected or failed.
    pub refused: Counter,
}

impl IsrChanges {
    pub(crate) fn count(&self, before: usize, after: usize, is_refused: bool) {
        self.shrinks.add(u64::from(after < before));
        self.expands.add(u64::from(after > before));
        self.refused.add(u64::from(is_refused));
    }
}

fn millis(count: i64) -> Duration {
    Duration::from_millis(u64::try_from(count).unwrap_or(0))
}

/// The number of partitions checked before yielding to other tasks.
const LOOKS: usize = 256;

impl Replicas {
    /// Periodically checks for followers that have lagged for longer than
    /// `replica.lag.time.max.ms`, until the task is dropped. Partitions whose followers are caught
    /// up cost nothing. Also checks as soon as brokers change: a fenced follower that was about to
    /// join the ISR holds back the high watermark.
    pub async fn watch_followers(self: Arc<Self>) {
        let (lag_max, silence_max) =
            (self.replica_lag_time_max_ms(), self.follower_silence_max_ms());
        let isolation = &self.context.isolation;
        let (look_every, all_every) = ((silence_max / 4).max(1), (lag_max / 2).max(1));
        // Only periods of whole seconds share their wake-ups.
        let pause = look_every.min(all_every);
        let pause = if pause > 1_000 { pause / 1_000 * 1_000 } else { pause };
        let mut looked_at = self.context.elapsed_ms();
        loop {
            let began = self.context.elapsed_ms();
            let is_any_degraded = self.is_any_avoided();
            let pause = if is_any_degraded { pause.min(DEGRADED_LAG_MAX_MS) } else { pause };
            let have_brokers_changed = tokio::select! {
                biased;
                () = self.context.brokers_changed.notified() => true,
                () = self.env().tick(millis(pause)) => false,
            };
            let now = self.context.elapsed_ms();
            if now - began > pause + look_every {
                isolation.excuse_followers(now);
            }
            // Two ticks can be slightly less than a pause apart.
            let is_due = is_any_degraded || now - looked_at + pause / 2 >= all_every;
            if !have_brokers_changed
                && !is_due
                && !isolation.is_any_silent(now, silence_max, lag_max)
            {
                continue;
            }
            looked_at = now;
            let watched = std::mem::take(&mut *self.context.watched());
            for some in watched.chunks(LOOKS) {
                let some = some.iter().filter_map(Weak::upgrade);
                some.for_each(|partition| partition.check_followers());
                tokio::task::yield_now().await;
            }
        }
    }

    fn is_any_avoided(&self) -> bool {
        let cluster = &self.context.image().cluster;
        cluster.degraded.keys().any(|id| cluster.is_avoided(*id))
    }

    /// Call after publishing an image in which brokers have changed.
    pub fn brokers_changed(&self) {
        self.context.brokers_changed.notify_one();
    }

    /// How often ISRs of partitions led here have changed.
    pub fn isr_changes(&self) -> &IsrChanges {
        &self.context.isr_changes
    }
}
