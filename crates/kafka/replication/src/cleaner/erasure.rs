//! Removes erased records from this broker's disks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use env::Backoff;
use log::ErasureStep;
use metadata::ErasedRecords;

use super::{Claim, Cleaner, key};
use crate::delete_records::delete_records;
use crate::erasures::Finished;
use crate::partition::Partition;
use crate::replicas::Replicas;

const BACKOFF: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(30);

impl Cleaner {
    /// Carries out erasures until the task is dropped, whatever the number of cleaner threads.
    pub async fn erase(self: Arc<Self>) {
        let erasures = &self.replicas.context.erasures;
        let mut backoff = Backoff::new(BACKOFF, BACKOFF_MAX);
        loop {
            let must_retry = self.erase_pending().await;
            let pause = async {
                if must_retry {
                    self.env.sleep(backoff.next(self.env.random())).await;
                } else {
                    std::future::pending::<()>().await;
                }
            };
            let is_new = tokio::select! {
                biased;
                () = erasures.added.notified() => true,
                () = pause => false,
            };
            if is_new {
                backoff = Backoff::new(BACKOFF, BACKOFF_MAX);
            }
        }
    }

    /// Returns whether a replica has to be tried again.
    async fn erase_pending(&self) -> bool {
        let erasures = &self.replicas.context.erasures;
        let mut must_retry = false;
        let mut rewritten = Vec::new();
        for partition in erasures.take_pending() {
            let Some(erased) = partition.unfinished_erasure() else { continue };
            let finished = Finished { erased, generation: partition.generation() };
            match self.erase_segments(&partition, erased).await {
                Ok(true) => {
                    rewritten.push((partition, finished));
                    continue;
                }
                Ok(false) | Err(log::Error::Closed { .. }) => {}
                Err(error) if error.is_offline() => continue,
                Err(error) => {
                    tracing::error!("cannot erase the removed records of {partition:?}: {error}");
                }
            }
            erasures.retry(&partition);
            must_retry = true;
        }
        let topics = erasures.unpurged_topics();
        if rewritten.is_empty() && topics.is_empty() {
            return must_retry;
        }
        let replicas = Vec::from_iter(rewritten.iter().map(|(partition, _)| Arc::clone(partition)));
        self.replicas.in_background(move |all| purge(all, &replicas)).await;
        erasures.note_purged(&topics);
        for (partition, finished) in rewritten {
            erasures.finish(&partition, finished);
            partition.resume_erasure();
        }
        if let Some(tiering) = self.replicas.tiering() {
            tiering.start_pass();
        }
        must_retry
    }

    /// Returns whether no segment of the replica has an erased record any more.
    async fn erase_segments(
        &self,
        partition: &Arc<Partition>,
        erased: ErasedRecords,
    ) -> Result<bool, log::Error> {
        let end = partition.erased_end(&partition.lock(), erased);
        if partition.log_start_offset() < end && partition.is_leader() {
            // It was elected without the deletion. A follower waits for its leader's log start.
            let offset = end.min(partition.high_watermark());
            drop(delete_records(&self.env, vec![(Arc::clone(partition), offset)]).await);
        }
        if partition.log_start_offset() < end {
            return Ok(false);
        }
        // A tiered log cannot derive its start from the segments that are left.
        let has_segment = partition.lock().log.first_segment_base_offset() < end;
        if has_segment && Arc::clone(partition).checkpoint_log_start().await.is_none() {
            return Ok(false);
        }
        if !self.state().in_progress.insert(key(partition)) {
            return Ok(false);
        }
        let claim = Claim { cleaner: self, partition: Arc::clone(partition) };
        let replica = Arc::clone(partition);
        let is_rewritten = self.env.blocking(move || rewrite(&replica, end)).await?;
        drop(claim);
        // The log that replaces this one after a move may have copied the records already.
        Ok(is_rewritten && partition.future.view().is_none())
    }
}

/// Returns whether the segments have no records below `end` now. Blocks on disk I/O.
fn rewrite(partition: &Partition, end: i64) -> Result<bool, log::Error> {
    let now_ms = partition.context.wall_ms();
    let mut state = partition.lock();
    let step = state.log.begin_erasure(end, now_ms)?;
    state.flushing.want_rolled();
    let wanted = state.next_flush(now_ms);
    partition.on_log_bounds(state, wanted);
    let erasure = match step {
        ErasureStep::Wait => return Ok(false),
        ErasureStep::Rewrite(erasure) => erasure,
        ErasureStep::Done => return Ok(true),
    };
    let Some(mut replacement) = erasure.run()? else { return Ok(true) };
    if !replacement.put_in_place(&mut partition.lock().log, now_ms)? {
        return Ok(false);
    }
    partition.note_change();
    replacement.sync()?;
    tracing::info!("erased the records of {partition:?} below offset {end}");
    Ok(true)
}

/// Removes the files that erased topics and these replicas have left. Blocks on disk I/O.
fn purge(all: &Replicas, replicas: &[Arc<Partition>]) {
    let paths = BTreeSet::from_iter(replicas.iter().map(|it| it.lock().log.path()));
    for dir in all.dirs().dirs() {
        dir.trash_erase(|item| all.context.trash.is_obsolete(item));
        if let Err(error) = dir.purge(&paths) {
            tracing::warn!("cannot remove erased records from {}: {error}", dir.path().display());
        }
    }
}
