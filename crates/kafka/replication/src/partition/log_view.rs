//! The log of a partition as its readers see it (kafka-semantics F, kafka-apis 39–43).

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use arc_swap::ArcSwap;
use log::{LogReader, ReadRequest};
use replica::{AbortedTransaction, EpochEndOffset, FollowerFetch};
use wire::FileRange;

use super::state::{Published, State};
use super::waiters::Visibility;

/// A fetch request for one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadAsk {
    pub offset: i64,
    pub max_bytes: u32,
    /// Whether to return the first batch even if it exceeds `max_bytes`.
    pub at_least_one_batch: bool,
    /// How far the reader may see.
    pub visibility: Visibility,
    /// The leader epoch the reader knows.
    pub current_leader_epoch: Option<i32>,
    /// Epoch of the last record the reader has; lets the leader find out where logs diverge.
    pub last_fetched_epoch: Option<i32>,
    /// The follower that reads; `None` for consumers.
    pub follower: Option<ReplicaFetch>,
    /// Whether a follower may serve the fetch (KIP-392).
    pub from_any_replica: bool,
}

/// The state that a follower sends with each fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaFetch {
    /// The follower's node ID.
    pub id: i32,
    /// The follower's broker epoch, or -1 if it sent none.
    pub broker_epoch: i64,
    pub log_start_offset: i64,
}

impl ReplicaFetch {
    /// Converts to the state machine's event: the follower has all records below `fetch_offset`.
    pub(super) fn at(self, fetch_offset: i64) -> FollowerFetch {
        let Self { id: replica_id, broker_epoch, log_start_offset } = self;
        FollowerFetch { replica_id, fetch_offset, log_start_offset, broker_epoch }
    }
}

/// The result of a read, with the partition's offsets at the time of the read.
#[derive(Debug)]
pub struct ReadOutcome {
    /// The file range that holds the batches.
    pub range: Option<FileRange>,
    /// See [`log::ReadResult::left_out`].
    pub left_out: u32,
    pub high_watermark: i64,
    pub last_stable_offset: i64,
    pub log_start_offset: i64,
    /// Where the reader's log diverges from this one; then there is no data.
    pub diverging_epoch: Option<EpochEndOffset>,
    /// For a follower at the log start, while the trash has earlier records: the epoch of the last one.
    pub last_removed_epoch: Option<i32>,
    /// For a follower: when the range had arrived, if that was [long ago](log::is_earlier_arrival).
    pub arrived_ms: Option<i64>,
    /// For `read_committed` consumers: the aborted transactions in the range.
    pub aborted_transactions: Option<Vec<AbortedTransaction>>,
    /// Whether no read is needed until the next change: the reader is caught up and, if it is a
    /// follower, in the ISR.
    pub is_settled: bool,
    /// For a follower: DeleteRecords waits until it has `log_start_offset`, so its fetch must not wait.
    pub announces_deletion: bool,
    /// See [`log::ReadResult::is_before_rot`].
    pub(super) is_before_rot: bool,
    /// For a consumer at the end of what it may see: the partition's event count before the read.
    pub(super) caught_up_at: Option<u64>,
    /// The broker that the consumer should read from instead (KIP-392); then there is no data.
    pub preferred_read_replica: Option<i32>,
    /// Why there is no data although the offset is in the log.
    pub remote: Option<RemoteState>,
}

/// The state of a read below the local log start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemoteState {
    /// The records are being downloaded for a consumer.
    Loading,
    /// A follower has to continue from remote storage (`OFFSET_MOVED_TO_TIERED_STORAGE`).
    Moved,
}

/// The result of a consumer's read at the end of what it may see.
#[derive(Debug, Clone, Copy)]
pub struct CaughtUp {
    pub(super) events: u64,
    pub(super) high_watermark: i64,
    pub(super) last_stable_offset: i64,
    log_start_offset: i64,
}

impl CaughtUp {
    /// The outcome of that read.
    pub fn outcome(&self, visibility: Visibility) -> ReadOutcome {
        ReadOutcome {
            high_watermark: self.high_watermark,
            last_stable_offset: self.last_stable_offset,
            log_start_offset: self.log_start_offset,
            is_settled: true,
            caught_up_at: Some(self.events),
            ..ReadOutcome::empty(visibility)
        }
    }
}

impl ReadOutcome {
    fn empty(visibility: Visibility) -> Self {
        Self {
            range: None,
            left_out: 0,
            high_watermark: -1,
            last_stable_offset: -1,
            log_start_offset: -1,
            diverging_epoch: None,
            last_removed_epoch: None,
            arrived_ms: None,
            aborted_transactions: (visibility == Visibility::LastStable).then(Vec::new),
            is_settled: false,
            announces_deletion: false,
            is_before_rot: false,
            caught_up_at: None,
            preferred_read_replica: None,
            remote: None,
        }
    }

    /// `None` for a follower, and for a consumer that has more to read.
    pub fn caught_up(&self) -> Option<CaughtUp> {
        Some(CaughtUp {
            events: self.caught_up_at?,
            high_watermark: self.high_watermark,
            last_stable_offset: self.last_stable_offset,
            log_start_offset: self.log_start_offset,
        })
    }

    /// Bytes of record data.
    pub fn bytes(&self) -> u64 {
        self.range.as_ref().map_or(0, |range| range.len)
    }

    /// Bytes that count towards the fetch's `min_bytes`.
    pub fn bytes_found(&self) -> u64 {
        self.range.as_ref().map_or(0, |range| range.len + u64::from(self.left_out))
    }
}

/// The log and its bounds, read without the partition's lock.
pub(crate) struct LogView {
    /// Replaced when the replica moves to another directory.
    reader: ArcSwap<LogReader>,
    high_watermark: AtomicI64,
    last_stable_offset: AtomicI64,
}

impl LogView {
    pub(super) fn new(reader: Arc<LogReader>, high_watermark: i64) -> Self {
        Self {
            reader: ArcSwap::new(reader),
            high_watermark: AtomicI64::new(high_watermark),
            last_stable_offset: AtomicI64::new(high_watermark),
        }
    }

    pub(super) fn high_watermark(&self) -> i64 {
        self.high_watermark.load(Ordering::Acquire)
    }

    pub(super) fn last_stable_offset(&self) -> i64 {
        self.last_stable_offset.load(Ordering::Acquire)
    }

    pub(super) fn log_start_offset(&self) -> i64 {
        self.reader.load().log_start_offset()
    }

    pub(super) fn local_log_start_offset(&self) -> i64 {
        self.reader.load().local_log_start_offset()
    }

    pub(super) fn log_end_offset(&self) -> i64 {
        self.reader.load().log_end_offset()
    }

    /// Bytes and segments of the log.
    pub(crate) fn size_and_segments(&self) -> (u64, usize) {
        self.reader.load().size_and_segments()
    }

    /// The exclusive end offset for readers with this visibility (kafka-semantics 45, 72, 78).
    pub(super) fn end_for(&self, visibility: Visibility) -> i64 {
        match visibility {
            Visibility::LogEnd => self.log_end_offset(),
            Visibility::HighWatermark => self.high_watermark(),
            Visibility::LastStable => self.last_stable_offset(),
        }
    }

    /// Makes the state's bounds visible to readers.
    pub(super) fn publish(&self, state: &mut State) -> Published {
        let high_watermark = state.replica.high_watermark();
        let before = self.high_watermark.swap(high_watermark, Ordering::AcqRel);
        // Needed even if the high watermark is unchanged: a newly loaded log does not know yet
        // which of its transactions are below it.
        state.log.producers_mut().on_high_watermark(high_watermark);
        let start = state.log.log_start_offset();
        let stable = state.log.producers().last_stable_offset(start, high_watermark);
        let stable_before = self.last_stable_offset.swap(stable, Ordering::AcqRel);
        Published {
            high_watermark: (before != high_watermark).then_some(high_watermark),
            last_stable_offset: stable_before != stable,
        }
    }

    /// Switches readers to another log.
    pub(crate) fn set_reader(&self, reader: Arc<LogReader>) {
        self.reader.store(reader);
    }

    /// Reads from the log, and retries if a move to another directory has closed it meanwhile.
    pub(crate) fn with_reader<T>(
        &self,
        act: impl Fn(&LogReader) -> Result<T, log::Error>,
    ) -> Result<T, log::Error> {
        loop {
            let reader = self.reader.load();
            let result = act(&reader);
            let is_closed = matches!(result, Err(log::Error::Closed { .. }));
            if !is_closed || Arc::ptr_eq(&reader, &self.reader.load()) {
                return result;
            }
        }
    }

    /// Finds the batches for a read that was already admitted. With the time, it verifies them.
    pub(super) fn read(
        &self,
        ask: &ReadAsk,
        verify_at_ms: Option<i64>,
    ) -> Result<ReadOutcome, log::Error> {
        // The bounds are read before the log's range is checked: what they allow is in the log.
        let mut outcome = self.nothing(ask.visibility);
        let bound = match ask.visibility {
            Visibility::LogEnd => self.log_end_offset(),
            Visibility::HighWatermark => outcome.high_watermark,
            Visibility::LastStable => outcome.last_stable_offset,
        };
        let request = ReadRequest {
            offset: ask.offset,
            bound,
            max_bytes: ask.max_bytes,
            at_least_one_batch: ask.at_least_one_batch,
        };
        let (found, aborted) = self.with_reader(|reader| {
            let found = match verify_at_ms {
                None => reader.read(request)?,
                now_ms => reader.read_verified(request, now_ms)?,
            };
            let wanted = ask.visibility == Visibility::LastStable && !found.is_empty();
            let aborted = wanted.then(|| reader.aborted_transactions(ask.offset, &found));
            Ok((found, aborted.transpose()?))
        })?;
        if aborted.is_some() {
            outcome.aborted_transactions = aborted;
        }
        outcome.arrived_ms = ask.follower.and_then(|_| found.arrived_ms());
        outcome.is_before_rot = found.is_before_rot;
        (outcome.range, outcome.left_out) = (found.range, found.left_out);
        Ok(outcome)
    }

    /// A result with the current offsets and no records.
    pub(super) fn nothing(&self, visibility: Visibility) -> ReadOutcome {
        ReadOutcome {
            high_watermark: self.high_watermark(),
            last_stable_offset: self.last_stable_offset(),
            log_start_offset: self.log_start_offset(),
            ..ReadOutcome::empty(visibility)
        }
    }
}
