//! Closes the replicas at broker shutdown.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use log::Log;
use parking_lot::Mutex;
use sorting::SharedSort as _;

use crate::flush::{ONE_BY_ONE, flush_together};
use crate::partition::Partition;
use crate::replicas::Replicas;

/// Logs closed in parallel. Closing blocks on the disk, which syncs many as fast as one.
const CLOSED_AT_ONCE: usize = 16;

/// The interval between progress messages.
const SILENCE_MAX: Duration = Duration::from_secs(2);

impl Replicas {
    /// Flushes all logs and marks the directories clean (kafka-storage §4.10). `broker_epoch` is
    /// sent to the controller at the next startup. It is `None` if the metadata log did not close
    /// cleanly, and the shutdown then counts as unclean.
    pub async fn close(self: Arc<Self>, broker_epoch: Option<i64>) {
        let began = self.env().now();
        let mut partitions = self.online();
        // Sorted to keep simulations deterministic.
        partitions.shared_sort_by(|a, b| (b.topic(), b.index()).cmp(&(a.topic(), a.index())));
        let mut empty = partitions.clone();
        empty.retain(|partition| partition.lock().log.is_empty_and_unflushed());
        if empty.len() > ONE_BY_ONE {
            // Closing these logs would sync each one separately.
            let now_ms = self.env().clock().wall_ms();
            self.env().blocking(move || flush_together(empty.into_iter(), now_ms)).await;
        }
        let count = partitions.len();
        let left = Arc::new(Mutex::new(partitions));
        let workers = (0..CLOSED_AT_ONCE.min(count)).map(|_| {
            let (replicas, left) = (Arc::clone(&self), Arc::clone(&left));
            self.env().blocking(move || replicas.close_some(&left))
        });
        let workers: Vec<_> = workers.collect();
        let mut failed = HashSet::new();
        for mut worker in workers {
            failed.extend(loop {
                tokio::select! {
                    biased;
                    failed = &mut worker => break failed,
                    () = self.env().sleep(SILENCE_MAX) => {
                        let left = left.lock().len();
                        tracing::info!(left, of = count, "flushing logs to disk");
                    }
                }
            });
        }
        let replicas = Arc::clone(&self);
        self.env().blocking(move || replicas.mark_clean(broker_epoch, &failed)).await;
        let took = self.env().now().saturating_duration_since(began);
        tracing::debug!(logs = count, ?took, "closed all logs");
    }

    /// Closes logs until none is left. Returns the directories in which a close failed.
    fn close_some(&self, left: &Mutex<Vec<Arc<Partition>>>) -> HashSet<PathBuf> {
        let mut failed = HashSet::new();
        let mut close = |log: &mut Log| {
            if let Err(error) = log.close(self.env().clock().wall_ms()) {
                tracing::error!("cannot close {}: {error}", log.path().display());
                failed.insert(log.dir().path().to_owned());
            }
        };
        let next = || left.lock().pop();
        while let Some(partition) = next() {
            if let Some(copy) = partition.future.lock().as_mut() {
                close(&mut copy.log);
            }
            close(&mut partition.lock().log);
        }
        failed
    }

    fn mark_clean(&self, broker_epoch: Option<i64>, failed: &HashSet<PathBuf>) {
        self.write_checkpoints(|_| true);
        let Some(broker_epoch) = broker_epoch else { return };
        for dir in self.dirs().dirs() {
            if failed.contains(dir.path()) || dir.is_offline() {
                continue;
            }
            if let Err(error) = dir.mark_clean(broker_epoch) {
                tracing::error!(
                    "cannot write the clean shutdown marker in {}: {error}",
                    dir.path().display()
                );
            }
        }
    }
}
