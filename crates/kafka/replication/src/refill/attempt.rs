//! Carries out the steps of one attempt of a [`Refill`].

use std::collections::BTreeMap;
use std::sync::Arc;

use env::Instant;
use log::{RefillWriter, Writer};
use replica::refill::{Local, Peer, Progress, Refill, Step, Task, Wait};
use sorting::SharedSort as _;

use super::peers::Peers;
use crate::fetcher::ToLeaders;
use crate::partition::Partition;

/// The refill of one partition.
pub(super) struct Refilling {
    machine: Refill,
    /// The origin of the machine's clock.
    began: Instant,
    /// The size at which a segment has last found the disk full.
    rejected_bytes: usize,
    has_logged_error: bool,
}

impl Refilling {
    pub(super) fn new(now: Instant) -> Self {
        Self { machine: Refill::new(0), began: now, rejected_bytes: 0, has_logged_error: false }
    }

    /// Returns whether the next attempt can follow without a pause.
    pub(super) async fn attempt(
        &mut self,
        partition: &Arc<Partition>,
        local_id: i32,
        others: &dyn ToLeaders,
    ) -> bool {
        match self.run(partition, local_id, others).await {
            Ok(has_progressed) => has_progressed,
            Err(error) => {
                if !std::mem::replace(&mut self.has_logged_error, true) {
                    tracing::warn!("cannot refill {partition:?} yet: {error}");
                }
                self.machine.on_write_error(self.local(partition).now_ms);
                false
            }
        }
    }

    async fn run(
        &mut self,
        partition: &Arc<Partition>,
        local_id: i32,
        others: &dyn ToLeaders,
    ) -> Result<bool, log::Error> {
        // The epoch comes first: a restore after it ends the attempt, whatever else is read here.
        let local = self.local(partition);
        let Some(mut writer) = partition.lock().log.refill(partition.context.wall_ms()) else {
            return Ok(true);
        };
        let Some(task) = task(partition, local_id, &writer) else { return Ok(false) };
        if self.rejected_bytes > 0 {
            // Otherwise the segment would be fetched and dropped again and again.
            let bytes = self.rejected_bytes + self.rejected_bytes / 4;
            partition.dir().admit_for(Writer::Follower, bytes)?;
        }
        let peers = Peers { partition, others, leader_epoch: local.leader_epoch };
        let mut offered = BTreeMap::new();
        let mut fetched_bytes = 0;
        let mut step = self.machine.begin(task, local);
        loop {
            step = match step {
                Step::Fetch { broker, offset, reader } => {
                    let (reply, batches) = peers.ask(broker, offset, reader, &writer).await;
                    offered.extend(batches.map(|batches| (broker, batches)));
                    self.machine.on_reply(reply, self.local(partition))
                }
                Step::ListLeaderStart { leader } => {
                    let start = peers.log_start(leader).await;
                    self.machine.on_leader_start(start, self.local(partition))
                }
                Step::Append { broker } => {
                    let Some(batches) = offered.remove(&broker) else { return Ok(false) };
                    fetched_bytes += batches.records.len();
                    let written = write(partition, writer, move |it| it.append(&batches)).await;
                    let progress;
                    (writer, progress) =
                        written.inspect_err(|_| self.rejected_bytes = fetched_bytes)?;
                    self.machine.on_written(progress, self.local(partition))
                }
                Step::GiveUp(give_up) => {
                    let progress;
                    (writer, progress) =
                        write(partition, writer, move |it| it.give_up(give_up)).await?;
                    self.machine.on_written(progress, self.local(partition))
                }
                last => return self.end(last, partition, writer, local.leader_epoch).await,
            };
        }
    }

    /// Carries out the step that ends an attempt in `leader_epoch`.
    async fn end(
        &mut self,
        step: Step,
        partition: &Arc<Partition>,
        writer: RefillWriter,
        leader_epoch: i32,
    ) -> Result<bool, log::Error> {
        let owned = Arc::clone(partition);
        // Dropping a writer removes files, so that runs on a thread that may block too.
        let end = move || match step {
            Step::Finish => owned.finish_refill(writer, leader_epoch).map(|()| true),
            Step::RaiseLogStart(offset) => {
                owned.raise_log_start(offset, leader_epoch).map(|()| true)
            }
            Step::Wait(wait) => {
                owned.on_refill_waiting(wait, writer.range().offsets.end);
                Ok(false)
            }
            Step::AbandonRepair { source } => {
                owned.abandon_repair(source, &writer.range().offsets);
                Ok(false)
            }
            _ => Ok(true),
        };
        let has_progressed = partition.context.env.blocking(end).await?;
        if step == Step::Finish {
            self.rejected_bytes = 0;
            self.has_logged_error = false;
        }
        Ok(has_progressed)
    }

    fn local(&self, partition: &Partition) -> Local {
        let elapsed = partition.context.env.now().saturating_duration_since(self.began);
        let state = partition.lock();
        Local {
            leader_epoch: state.replica.leader_epoch(),
            log_start_offset: state.log.log_start_offset(),
            high_watermark: state.replica.high_watermark(),
            now_ms: i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX),
        }
    }
}

/// `None` if the partition was deleted.
fn task(partition: &Partition, local_id: i32, writer: &RefillWriter) -> Option<Task> {
    let image = partition.context.image();
    let placed = image.topics.by_id(partition.topic_id())?.partition(partition.index())?;
    let peer = |&id: &i32| Peer {
        id,
        is_in_sync: placed.isr.contains(&id),
        is_leaving: placed.removing_replicas.contains(&id),
    };
    let mut peers = Vec::from_iter(placed.replicas.without(local_id).iter().map(peer));
    peers.shared_sort_by_key(|peer| !peer.is_in_sync);
    let is_tiered = partition.is_tiered();
    let state = partition.lock();
    Some(Task {
        range: writer.range().clone(),
        replaces_records: writer.replaces_records(),
        is_flushed: writer.range().offsets.end <= state.log.recovery_point(),
        is_tiered,
        may_give_up: state.damage.may_give_up(&writer.range().offsets),
        local_id,
        // The image can be in another leader epoch than the replica.
        leader: state.replica.leader_id(),
        peers,
    })
}

/// Runs a method of the writer on a thread that may block.
async fn write(
    partition: &Partition,
    mut writer: RefillWriter,
    act: impl FnOnce(&mut RefillWriter) -> Result<Progress, log::Error> + Send + 'static,
) -> Result<(RefillWriter, Progress), log::Error> {
    let job = move || act(&mut writer).map(|progress| (writer, progress));
    partition.context.env.blocking(job).await
}

impl Partition {
    /// Adds the new segments to the log. Blocks on disk I/O.
    fn finish_refill(&self, writer: RefillWriter, leader_epoch: i32) -> Result<(), log::Error> {
        let range = writer.range().offsets.clone();
        let refilled = writer.finish()?;
        let offsets = refilled.offsets();
        let size = refilled.size();
        let given_up = refilled.given_up().to_vec();
        let now_ms = self.context.wall_ms();
        let mut state = self.lock();
        if state.replica.leader_epoch() != leader_epoch {
            return Ok(());
        }
        // An error may come after the producer state has changed, which readers must learn too.
        let result = refilled.put_in_place(&mut state.log, now_ms);
        let is_given_up = state.damage.may_give_up(&range);
        state.flushing.want_rolled();
        let wanted = state.next_flush(now_ms);
        self.on_log_bounds(state, wanted);
        if !result? {
            return Ok(());
        }
        for offsets in given_up {
            tracing::warn!(
                "no replica of {self:?} has the offsets {offsets:?}; going on without them"
            );
        }
        if size > 0 {
            tracing::info!("restored the offsets {offsets:?} of {self:?} ({size} bytes)");
        }
        if is_given_up {
            self.close_gap_at_end(range.end, leader_epoch, now_ms);
        }
        self.confirm_restore()
    }

    /// Blocks on disk I/O.
    fn raise_log_start(&self, offset: i64, leader_epoch: i32) -> Result<(), log::Error> {
        let mut state = self.lock();
        if state.replica.leader_epoch() != leader_epoch
            || !state.log.advance_log_start_offset(offset)?
        {
            return Ok(());
        }
        let wanted = state.next_flush(self.context.wall_ms());
        self.on_log_bounds(state, wanted);
        self.confirm_restore()
    }

    /// The range that waits ends at `end`.
    fn on_refill_waiting(&self, wait: Wait, end: i64) {
        match wait {
            Wait::Peers => {}
            Wait::Flush => self.flush_all(),
            Wait::HighWatermark => self.context.refills.release(self),
            Wait::Overdue { offset } | Wait::Lost { offset } => {
                self.context.refills.release(self);
                let was_stuck = std::mem::replace(&mut self.lock().damage.is_refill_stuck, true);
                if !was_stuck {
                    self.report_damage(&(offset..end));
                }
            }
        }
    }

    fn abandon_repair(&self, source: i32, offsets: &std::ops::Range<i64>) {
        self.lock().log.abandon_repair();
        tracing::error!("{self:?} is not repaired: broker {source} does not provide {offsets:?}");
    }
}
