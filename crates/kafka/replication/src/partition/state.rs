//! The state that a partition's lock protects.

use log::Log;
use replica::{Arrivals, LogOffsets, ReplicaState, Verifications};

use super::ALL;
use super::acknowledgement::{Appended, Awaited};
use crate::damage::DamageState;
use crate::digest::Findings;
use crate::error::AppendError;
use crate::flush::{Flushing, Wanted};

/// The log and everything that has to agree with it.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) log: Log,
    pub(crate) replica: ReplicaState,
    pub(crate) flushing: Flushing,
    pub(crate) verifications: Verifications,
    pub(super) arrivals: Option<Box<Arrivals>>,
    pub(crate) damage: DamageState,
    pub(crate) digest_findings: Option<Box<Findings>>,
    /// The log is empty and stands in for one in a missing directory. Its own directory is reported
    /// once a leader responds to a fetch.
    pub(crate) is_placeholder: bool,
    /// Whether a reassignment is moving the partition.
    pub(super) is_reassigning: bool,
    /// The checkpointed high watermark, if the log was loaded with a lower end. It is forgotten once
    /// the replica has led, or has caught up with its leader.
    pub(crate) checkpointed_end: Option<Box<i64>>,
    /// The trash lacks the records below this offset, because they expired. 0 after a start.
    pub(crate) expired_offset: i64,
}

/// Which visible offsets have moved ([`LogView::publish`](super::LogView::publish)).
#[derive(Debug, Clone, Copy)]
pub(crate) struct Published {
    /// The high watermark, if it moved.
    pub(crate) high_watermark: Option<i64>,
    /// Whether the last stable offset moved.
    pub(crate) last_stable_offset: bool,
}

impl State {
    pub(crate) fn note_expired(&mut self, offset: i64) {
        self.expired_offset = self.expired_offset.max(offset);
    }

    pub(crate) fn new(log: Log, replica: ReplicaState) -> Self {
        let (flushing, verifications) = (Flushing::default(), Verifications::default());
        Self {
            log,
            replica,
            flushing,
            verifications,
            arrivals: None,
            damage: DamageState::default(),
            digest_findings: None,
            is_placeholder: false,
            is_reassigning: false,
            checkpointed_end: None,
            expired_offset: 0,
        }
    }

    /// Records the arrival of those `batches` that were appended when the log ended at `offset`.
    /// Returns their number of records.
    pub(super) fn note_arrivals(&mut self, mut offset: i64, batches: &[u8], now_ms: i64) -> u64 {
        let (end, mut records) = (self.log.log_end_offset(), 0);
        for batch in records::batches(batches).map_while(Result::ok) {
            if batch.base_offset() < offset || batch.next_offset() > end {
                break;
            }
            let arrivals = self.arrivals.get_or_insert_default();
            arrivals.record(offset..batch.next_offset(), batch.max_timestamp(), now_ms);
            offset = batch.next_offset();
            records += u64::from(batch.record_count().unwrap_or(1).unsigned_abs());
        }
        records
    }

    /// Checks that this replica may append as leader, in `leader_epoch` if one is given.
    pub(crate) fn admit(&self, acks: i16, leader_epoch: Option<i32>) -> Result<(), AppendError> {
        self.replica.admit_append(acks)?;
        let current = self.replica.leader_epoch();
        match leader_epoch.filter(|requested| *requested != current) {
            Some(requested) => Err(AppendError::Fenced { requested, current }),
            None => Ok(()),
        }
    }

    /// The append result for a batch in the log, by its first and last offset.
    pub(crate) fn appended(
        &self,
        (base_offset, last_offset): (i64, i64),
        acks: i16,
        log_append_time_ms: i64,
        disk: bool,
    ) -> Appended {
        let replicas = acks == ALL && last_offset >= self.replica.high_watermark();
        // Without other in-sync replicas, clients expect to read at once what was acknowledged.
        let is_alone = acks == 1
            && !self.replica.needs_others()
            && last_offset >= committable_offset(&self.log);
        let disk = disk || is_alone;
        Appended {
            base_offset,
            log_append_time_ms,
            log_start_offset: self.log.log_start_offset(),
            awaits: Awaited {
                end_offset: last_offset + 1,
                leader_epoch: self.replica.leader_epoch(),
                replicas,
                disk,
                unless_isolated: true,
            },
        }
    }

    pub(crate) fn offsets(&self) -> LogOffsets {
        LogOffsets {
            log_start_offset: self.log.log_start_offset(),
            log_end_offset: self.log.log_end_offset(),
            committable_offset: committable_offset(&self.log),
        }
    }

    /// Requests the flushes that an append makes due. Returns whether its acknowledgement waits.
    pub(crate) fn note_append(&mut self, rolled: bool) -> bool {
        self.flushing.after_append(&self.log, rolled)
    }

    /// The next flush, for [`Flusher::start`](crate::flush::Flusher::start) once the lock is
    /// released. Call after every change to `flushing`.
    pub(crate) fn next_flush(&mut self, now_ms: i64) -> Wanted {
        // This includes what a new leader has fetched as a follower.
        if self.replica.is_leader() && committable_offset(&self.log) < self.log.log_end_offset() {
            self.flushing.want_records();
        }
        self.flushing.next(&mut self.log, now_ms)
    }
}

/// How far a leader's own log counts for the high watermark.
pub(crate) fn committable_offset(log: &Log) -> i64 {
    let is_on_disk = log.settings().flush_policy.includes_leader();
    if is_on_disk { log.synced_offset() } else { log.log_end_offset() }
}
