//! Changes of ISRs that leaders here ask the controller for.

use std::sync::{Arc, Weak};
use std::time::Duration;

use metrics::Tally;
use replica::{AlterPartitionAnswer, IsrProposal};
use wire::Uuid;

use crate::partition::Partition;
use crate::replicas::Replicas;

/// A change of an ISR that the controller is to be asked for.
#[derive(Debug)]
pub struct Proposed {
    pub(crate) partition: Arc<Partition>,
    pub(crate) proposal: IsrProposal,
}

impl Proposed {
    /// The topic.
    pub fn topic_id(&self) -> Uuid {
        self.partition.topic_id()
    }

    /// The partition.
    pub fn index(&self) -> i32 {
        self.partition.index()
    }

    /// The change.
    pub fn proposal(&self) -> &IsrProposal {
        &self.proposal
    }

    /// Tells the leader what has come of it. It proposes the same again if nobody knows.
    pub fn answered(self, answer: AlterPartitionAnswer) {
        self.partition.on_alter_partition(&self.proposal, answer);
    }
}

/// How often ISRs have changed.
#[derive(Debug, Default)]
pub struct IsrChanges {
    /// Followers left an ISR.
    pub shrinks: Tally,
    /// A follower joined one.
    pub expands: Tally,
    /// The controller did not take a change.
    pub refused: Tally,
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

/// Partitions looked at before others of the thread have their turn.
const LOOKS: usize = 256;

impl Replicas {
    /// Looks from time to time for followers that have been behind for longer than
    /// `replica.lag.time.max.ms`, until the task is dropped. That costs nothing for partitions whose
    /// followers have everything. Looks at once when brokers have changed: a fenced follower that was
    /// about to join the ISR holds up what others have.
    pub async fn watch_followers(self: Arc<Self>) {
        let (lag_max, silence_max) =
            (self.replica_lag_time_max_ms(), self.follower_silence_max_ms());
        let isolation = &self.context.isolation;
        let (look_every, all_every) = ((silence_max / 4).max(1), (lag_max / 2).max(1));
        let mut looked_at = self.context.elapsed_ms();
        loop {
            let began = self.context.elapsed_ms();
            let pause = look_every.min(all_every);
            let have_brokers_changed = tokio::select! {
                biased;
                () = self.context.brokers_changed.notified() => true,
                () = self.env().sleep(millis(pause)) => false,
            };
            let now = self.context.elapsed_ms();
            if now - began > pause + look_every {
                isolation.excuse_followers(now);
            }
            let is_due = now - looked_at >= all_every;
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

    /// To be called when clients are shown that brokers have changed.
    pub fn brokers_changed(&self) {
        self.context.brokers_changed.notify_one();
    }

    /// How often ISRs of partitions led here have changed.
    pub fn isr_changes(&self) -> &IsrChanges {
        &self.context.isr_changes
    }
}
