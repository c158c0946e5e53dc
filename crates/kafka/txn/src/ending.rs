//! Ending a transaction: markers first, then the record that it is complete (kafka-semantics 147
//! to 149).

use std::collections::BTreeSet;

use wire::Str;

use crate::effect::{Effect, Markers, Timer};
use crate::request::{MarkerResult, MarkersWritten};
use crate::state::{Context, State};
use crate::transaction::{Status, TopicPartition, Transaction};

/// The time before markers or a record are written again.
const RESUME_AFTER_MS: i64 = 50;

/// The end of a transaction whose result is decided and committed.
#[derive(Debug)]
pub(crate) struct Ending {
    /// Partitions without a marker.
    pub(crate) missing: BTreeSet<TopicPartition>,
    /// The state that is written when no marker is missing.
    complete: Transaction,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Markers are being written.
    Writing,
    /// Some markers could not be written. A timer tries again.
    Waiting,
    /// The record that it is complete is being written.
    Completing,
    /// Another coordinator or producer ends the transaction.
    Fenced,
}

impl State {
    /// Records are committed. Starts to end prepared transactions, and answers requests that
    /// waited.
    pub(crate) fn written(&mut self, transactional_ids: &[Str], ctx: &mut Context<'_>) {
        for transactional_id in transactional_ids {
            self.begin_ending(transactional_id, ctx);
            self.release(transactional_id, ctx.out);
        }
    }

    /// Records failed, or were not committed in time. Timers check the transactions again.
    pub(crate) fn resume_later(transactional_ids: &[Str], ctx: &mut Context<'_>) {
        for transactional_id in transactional_ids {
            let timer = Timer::Resume { transactional_id: transactional_id.clone() };
            ctx.out.schedule(timer, RESUME_AFTER_MS);
        }
    }

    /// Starts to write the markers of a prepared transaction, unless that has started.
    pub(crate) fn begin_ending(&mut self, transactional_id: &Str, ctx: &mut Context<'_>) {
        let Some(entry) = self.transactions.get_mut(transactional_id) else { return };
        let Some(current) = &entry.current else { return };
        if !current.status.is_prepared() || entry.ending.is_some() {
            return;
        }
        entry.ending = Some(Ending {
            missing: BTreeSet::clone(&current.partitions),
            complete: current.complete(ctx.now_ms),
            stage: Stage::Waiting,
        });
        self.go_on(transactional_id, ctx);
    }

    /// Continues the end of a transaction.
    pub(crate) fn resume(&mut self, transactional_id: &Str, ctx: &mut Context<'_>) {
        self.release(transactional_id, ctx.out);
        let Some(entry) = self.transactions.get_mut(transactional_id) else { return };
        if entry.next.is_some() {
            // The record may still be committed.
            Self::resume_later(std::slice::from_ref(transactional_id), ctx);
            return;
        }
        match &mut entry.ending {
            None => self.begin_ending(transactional_id, ctx),
            Some(Ending { stage: Stage::Waiting | Stage::Completing, .. }) => {
                self.go_on(transactional_id, ctx);
            }
            Some(Ending { stage: Stage::Writing | Stage::Fenced, .. }) => {}
        }
    }

    /// Writes the missing markers, or the completed state if there are none.
    fn go_on(&mut self, transactional_id: &Str, ctx: &mut Context<'_>) {
        let Some(entry) = self.transactions.get_mut(transactional_id) else { return };
        let (Some(current), Some(ending)) = (&entry.current, &mut entry.ending) else { return };
        if ending.missing.is_empty() {
            ending.stage = Stage::Completing;
            let complete = ending.complete.clone();
            self.write(transactional_id, complete, ctx);
            return;
        }
        ending.stage = Stage::Writing;
        let markers = Markers {
            transactional_id: transactional_id.clone(),
            producer: current.producer(),
            commits: current.status == Status::PrepareCommit,
            version: current.client_version,
            partitions: ending.missing.clone(),
        };
        ctx.out.perform(Effect::WriteMarkers(markers));
    }

    pub(crate) fn markers_written(&mut self, request: MarkersWritten, ctx: &mut Context<'_>) {
        let MarkersWritten { transactional_id, producer, results } = request;
        let Some(entry) = self.transactions.get_mut(&transactional_id) else { return };
        // Results of an earlier transaction do not count.
        let is_current = entry.current.as_ref().map(Transaction::producer) == Some(producer);
        let Some(ending) = entry.ending.as_mut().filter(|_| is_current) else { return };
        if ending.stage != Stage::Writing {
            return;
        }
        for (partition, result) in results {
            match result {
                MarkerResult::Written | MarkerResult::Gone => {
                    ending.missing.remove(&partition);
                }
                MarkerResult::Retry => {}
                MarkerResult::Fenced => ending.stage = Stage::Fenced,
            }
        }
        if ending.stage == Stage::Fenced {
            return;
        }
        ending.stage = Stage::Waiting;
        if ending.missing.is_empty() {
            self.go_on(&transactional_id, ctx);
        } else {
            Self::resume_later(&[transactional_id], ctx);
        }
    }
}
