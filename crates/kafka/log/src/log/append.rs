//! Appending: as leader one batch, as follower what the leader sent.

use std::sync::Arc;

use bytes::Bytes;
use records::{BatchHeader, BatchView, EndTxnMarker, StampedBatch, batches};

use crate::Error;
use crate::dir::stalls::RunningWrite;
use crate::log::Log;
use crate::log::layout::JUMP_MIN;
use crate::log::roll::Incoming;
use crate::segment::Segment;
use crate::segment::txn_index;

/// Whether a copy of records that arrived at this time should keep it. A replica that follows closely
/// counts from its own append, which saves a system call for each.
pub fn is_earlier_arrival(arrived_ms: i64, now_ms: i64) -> bool {
    now_ms.saturating_sub(arrived_ms) > 60_000
}

/// The result of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendInfo {
    /// Offset of the first record.
    pub base_offset: i64,
    /// Offset of the last record.
    pub last_offset: i64,
    /// Largest timestamp of the records, ms since the epoch, -1 for none.
    pub max_timestamp: i64,
    /// Bytes appended.
    pub size: usize,
    /// Whether the log rolled, so that the previous segment needs a flush ([`Log::flush_rolled`]).
    pub rolled: bool,
}

impl Log {
    /// Appends a batch that was stamped with the log end offset and the leader's epoch: writes it
    /// in one call, indexes it, and updates leader epochs and producer states. Whether the producer
    /// may append it was decided before ([`replica::ProducerStates::check`]).
    ///
    /// The batch is visible to readers when this returns, and durable after a flush.
    ///
    /// # Errors
    /// [`Error::AppendTooLarge`], [`Error::UnexpectedOffset`] for a batch stamped below the log
    /// end, [`Error::InvalidBatch`] for an invalid transaction marker: nothing happened.
    /// [`Error::NoSpace`]: the batch is not in the log; it may be retried. [`Error::Io`]: the log
    /// directory is offline, and the batch is not in the log.
    pub fn append(&mut self, batch: &StampedBatch, now_ms: i64) -> Result<AppendInfo, Error> {
        self.home().check_open()?;
        let header = batch.header();
        self.check_continues(&header, self.log_end_offset())?;
        let marker = if header.is_control() {
            let bytes = batch.to_bytes();
            BatchView::first(&bytes)?.map(|view| marker_of(&view)).transpose()?.flatten()
        } else {
            None
        };
        let incoming = Incoming::of(&header);
        let _running = RunningWrite::begin(self.home());
        let rolled = self.prepare(&incoming, now_ms)?;
        let segment = self.active_segment();
        let position = segment.size();
        self.directory_changed |= position == 0;
        self.active.reserve(&segment, position, header.size(), self.settings.segment_bytes)?;
        let mut slices = batch.io_slices();
        let written = segment
            .log()
            .write_vectored_at(&mut slices, position.into())
            .and_then(|()| self.index(&segment, &header, position, marker));
        self.undo_without_space(&segment, position, written)?;
        self.note_arrival(&segment, None, now_ms);
        self.take_in(&header, marker);
        segment.note_recent(header.base_offset(), position);
        self.publish(&segment, &incoming);
        Ok(incoming.info(rolled))
    }

    /// Appends batches as the leader sent them, offsets and epochs as they are. A trailing partial
    /// batch is skipped, and so is everything from the first batch on whose epoch is above
    /// `leader_epoch`, the epoch this replica fetched with (kafka-semantics 52). `None` when
    /// nothing is left.
    ///
    /// # Errors
    /// As [`append`](Self::append); [`Error::InvalidBatch`] also for a wrong checksum. When an
    /// error comes after part of the batches was appended, that part stays.
    pub fn append_follower(
        &mut self,
        bytes: &Bytes,
        leader_epoch: i32,
        now_ms: i64,
    ) -> Result<Option<AppendInfo>, Error> {
        self.append_copy(bytes, leader_epoch, None, now_ms)
    }

    /// As [`append_follower`](Self::append_follower), for batches that may have
    /// [arrived](crate::ReadResult::arrived_ms) in the other log long ago. They then expire here when
    /// they do there.
    ///
    /// # Errors
    /// As [`append_follower`](Self::append_follower).
    pub fn append_copy(
        &mut self,
        bytes: &Bytes,
        leader_epoch: i32,
        arrived_ms: Option<i64>,
        now_ms: i64,
    ) -> Result<Option<AppendInfo>, Error> {
        self.home().check_open()?;
        let arrived_ms = arrived_ms.filter(|time| is_earlier_arrival(*time, now_ms));
        let mut expected = self.log_end_offset();
        // Each group of batches is one write. Nearly always there is only one, and no allocation.
        let mut full_groups: Vec<Incoming> = Vec::new();
        let mut last_group: Option<Incoming> = None;
        for batch in batches(bytes) {
            let batch = batch?;
            if batch.partition_leader_epoch() > leader_epoch {
                break;
            }
            batch.verify_crc()?;
            self.check_continues(&batch, expected)?;
            expected = batch.next_offset();
            let incoming = Incoming { arrived_ms, ..Incoming::of(&batch) };
            // An invalid marker must fail before anything is written.
            marker_of(&batch)?;
            let segment_bytes = self.settings.segment_bytes;
            if !last_group.as_mut().is_some_and(|group| group.try_add(&incoming, segment_bytes)) {
                full_groups.extend(last_group.replace(incoming));
            }
        }
        let (mut whole, mut from): (Option<AppendInfo>, usize) = (None, 0);
        for group in full_groups.into_iter().chain(last_group) {
            let end = from + group.size;
            let info = self.append_group(&bytes[from..end], &group, now_ms)?;
            from = end;
            whole = Some(whole.map_or(info, |whole| whole.followed_by(info)));
        }
        Ok(whole)
    }

    /// Truncates the partial write that a full disk left in the file.
    fn undo_without_space(
        &mut self,
        segment: &Arc<Segment>,
        position: u32,
        written: Result<(), Error>,
    ) -> Result<(), Error> {
        if matches!(written, Err(Error::NoSpace { .. })) {
            self.active.has_failed_write = true;
            segment.log().set_len(position.into())?;
            // The next segment will have these offsets, so a power loss must not bring them back.
            if !segment.can_append() {
                segment.log().sync()?;
            }
        }
        written
    }

    fn append_group(
        &mut self,
        bytes: &[u8],
        group: &Incoming,
        now_ms: i64,
    ) -> Result<AppendInfo, Error> {
        let _running = RunningWrite::begin(self.home());
        let rolled = self.prepare(group, now_ms)?;
        let segment = self.active_segment();
        let position = segment.size();
        self.directory_changed |= position == 0;
        // Read before the write changes it. Older records do not make the others expire sooner.
        let arrived_ms = match group.arrived_ms {
            Some(time) if position > 0 => Some(time.max(segment.arrived_ms()?)),
            time => time,
        };
        self.active.reserve(&segment, position, bytes.len(), self.settings.segment_bytes)?;
        let written = segment.log().write_all_at(bytes, position.into());
        self.undo_without_space(&segment, position, written)?;
        self.note_arrival(&segment, arrived_ms, now_ms);
        for batch in batches(bytes) {
            let (batch, position) = (batch?, segment.size());
            let marker = marker_of(&batch)?;
            let indexed = self.index(&segment, &batch, position, marker);
            self.undo_without_space(&segment, position, indexed)?;
            self.take_in(&batch, marker);
            segment.note_recent(batch.base_offset(), position);
            self.publish(&segment, &Incoming::of(&batch));
        }
        Ok(group.info(rolled))
    }

    /// Must follow the write of the batches, and precede their publication.
    fn note_arrival(&mut self, segment: &Arc<Segment>, earlier_ms: Option<i64>, now_ms: i64) {
        let first_arrived_ms = if let Some(arrived_ms) = earlier_ms {
            segment.backdate(arrived_ms);
            // That is the end of a segment of the other log, which may have begun a whole span before.
            arrived_ms.saturating_sub(self.settings.arrival_span_ms)
        } else {
            segment.note_arrival(now_ms);
            now_ms
        };
        if segment.size() == 0 {
            self.active.first_arrived_ms = Some(first_arrived_ms);
        }
    }

    fn check_continues(&self, batch: &BatchHeader<'_>, expected: i64) -> Result<(), Error> {
        let offset = batch.base_offset();
        let in_order = batch.last_offset() >= offset && batch.last_offset() < i64::MAX;
        if offset < expected || !in_order {
            return Err(Error::UnexpectedOffset { offset, expected });
        }
        let (size, segment_bytes) = (batch.size(), self.settings.segment_bytes);
        if size > segment_bytes as usize {
            return Err(Error::AppendTooLarge { size, segment_bytes });
        }
        Ok(())
    }

    /// Prepares the active segment for the incoming batches. Returns whether the log rolled.
    fn prepare(&mut self, incoming: &Incoming, now_ms: i64) -> Result<bool, Error> {
        if self.log_end_offset() == self.synced_offset() {
            self.flushed_ms = now_ms;
        }
        self.roll_if_due(incoming, now_ms)
    }

    /// Adds the index entries that are due for a batch written at `position`.
    fn index(
        &mut self,
        segment: &Arc<Segment>,
        batch: &BatchHeader<'_>,
        position: u32,
        marker: Option<EndTxnMarker>,
    ) -> Result<(), Error> {
        let ended = marker.and_then(|marker| self.producers.ended_by(batch, marker));
        if let Some(aborted) = ended.and_then(|ended| ended.aborted()) {
            self.directory_changed |= !segment.has_aborted();
            self.aborted_segments_changed |= !segment.has_aborted();
            txn_index::append(segment, &aborted)?;
        }
        let interval = self.settings.index_interval_bytes;
        let before = self.active;
        let indexed = self.active.appended(segment, batch, position, interval);
        if indexed.is_err() {
            self.active = before;
        }
        indexed
    }

    /// Applies an appended batch to the leader epochs, producer state and transactions.
    fn take_in(&mut self, batch: &BatchHeader<'_>, marker: Option<EndTxnMarker>) {
        // A jump belongs to the epoch of the batch after it, as it does in the leader's log.
        let (first, end) = (batch.base_offset(), self.log_end_offset());
        let base_offset = if first - end >= JUMP_MIN { end } else { first };
        self.epochs.assign(batch.partition_leader_epoch(), base_offset);
        // An epoch needs checkpointing only once it has a record.
        self.epochs_changed |=
            self.epochs.latest().is_some_and(|latest| latest.start_offset == base_offset);
        match marker {
            None => self.producers.append(batch),
            Some(marker) => {
                self.producers.complete(batch, marker);
            }
        }
    }

    fn publish(&mut self, segment: &Arc<Segment>, incoming: &Incoming) {
        let next_offset = incoming.last_offset + 1;
        segment.publish(next_offset, segment.size() + incoming.size as u32);
        self.set_log_end_offset(next_offset);
        self.unflushed_bytes += incoming.size as u64;
    }
}

impl Incoming {
    /// Adds a batch if all of them still fit in one segment.
    fn try_add(&mut self, batch: &Self, segment_bytes: u32) -> bool {
        let size = self.size + batch.size;
        if size > segment_bytes as usize || batch.last_offset - self.base_offset >= JUMP_MIN {
            return false;
        }
        self.size = size;
        self.last_offset = batch.last_offset;
        self.max_timestamp = self.max_timestamp.max(batch.max_timestamp);
        true
    }

    fn of(batch: &BatchHeader<'_>) -> Self {
        Self {
            size: batch.size(),
            base_offset: batch.base_offset(),
            last_offset: batch.last_offset(),
            max_timestamp: batch.max_timestamp(),
            arrived_ms: None,
        }
    }

    fn info(&self, rolled: bool) -> AppendInfo {
        AppendInfo {
            base_offset: self.base_offset,
            last_offset: self.last_offset,
            max_timestamp: self.max_timestamp,
            size: self.size,
            rolled,
        }
    }
}

impl AppendInfo {
    fn followed_by(self, next: Self) -> Self {
        Self {
            base_offset: self.base_offset,
            last_offset: next.last_offset,
            max_timestamp: self.max_timestamp.max(next.max_timestamp),
            size: self.size + next.size,
            rolled: self.rolled || next.rolled,
        }
    }
}

/// The transaction marker in a batch, if that is what it holds.
pub(crate) fn marker_of(batch: &BatchView<'_>) -> Result<Option<EndTxnMarker>, records::Error> {
    /// Control records are a few hundred bytes; those of the quorum name all voters.
    const CONTROL_RECORD_MAX: usize = 1 << 20;
    if !batch.is_control() || !batch.has_producer_id() {
        return Ok(None);
    }
    let records = batch.records(CONTROL_RECORD_MAX)?;
    match records.iter().next().transpose()? {
        Some(record) => EndTxnMarker::read(&record),
        // Compaction may have emptied the batch.
        None => Ok(None),
    }
}
