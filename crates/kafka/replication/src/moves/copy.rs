//! The steps of a move. Each blocks on disk I/O and must run off the request path.

use std::io;
use std::time::Duration;

use log::{FlushJob, Log, LogDirs, ReadRequest};
use records::batches;
use wire::Bytes;

use super::future_replica::Copy;
use crate::flush::UNFLUSHED_BYTES_MAX;
use crate::partition::{Partition, State};

/// The most that is copied while appends are blocked. Within the page cache, this takes a fraction
/// of a millisecond.
const TAIL_BYTES_MAX: u32 = 256 << 10;

/// The future replica accepts the current log's batches regardless of their leader epoch.
const ANY_LEADER_EPOCH: i32 = i32::MAX;

/// The result of one copy step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Copied {
    /// Bytes of records.
    pub(crate) bytes: u64,
    /// Whether the future log had reached the end of the current log.
    pub(crate) caught_up: bool,
}

#[derive(Debug)]
pub(crate) enum Swapped {
    /// The future log is now the current log.
    Done(Done),
    /// The future log has diverged or is too far behind.
    Behind,
}

#[derive(Debug)]
pub(crate) struct Done {
    /// The log that was replaced.
    pub(crate) old: Box<Log>,
    /// How long appends had to wait.
    pub(crate) pause: Duration,
}

/// Why a step was not done.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MoveError {
    /// The move was cancelled or replaced.
    #[error("the replica move has ended")]
    Ended,
    /// The current log cannot be read.
    #[error("cannot read the replica: {0}")]
    Source(log::Error),
    /// The current log's records cannot be read from their file.
    #[error("cannot read the replica: {0}")]
    Records(io::Error),
    /// The future log cannot be written.
    #[error("cannot write the future replica: {0}")]
    Target(log::Error),
}

impl MoveError {
    /// Whether the move can resume once disk space is available.
    pub(crate) fn is_for_want_of_space(&self) -> bool {
        matches!(self, Self::Target(error) if error.is_for_want_of_space())
    }
}

/// Copies up to `bytes_max` bytes of batches, but at least one batch.
pub(crate) fn copy_some(
    partition: &Partition,
    number: u64,
    bytes_max: u32,
    now_ms: i64,
) -> Result<Copied, MoveError> {
    let mut guard = partition.future.lock();
    let future = of_move(guard.as_deref_mut(), number)?;
    line_up(partition, future, now_ms)?;
    if partition.is_incomplete() {
        return Ok(Copied { bytes: 0, caught_up: false });
    }
    let piece = read_on(partition, future, bytes_max, now_ms)?;
    let started = future.log_start_offset();
    append(future, &piece, now_ms)?;
    let bytes = piece.bytes;
    let start = partition.log_start_offset().min(future.log_end_offset());
    future.advance_log_start_offset(start).map_err(MoveError::Target)?;
    let caught_up = future.log_end_offset() >= partition.log_end_offset();
    let has_moved_start = future.log_start_offset() > started;
    drop(guard);
    if !bytes.is_empty() || has_moved_start {
        partition.context.behind.logs_changed();
    }
    if has_moved_start {
        // A DeleteRecords request may be waiting for the future log's start offset.
        partition.waiters.wake_all();
    }
    Ok(Copied { bytes: bytes.len() as u64, caught_up })
}

/// Promotes the future log if it has nearly caught up. Blocks appends, but not reads.
pub(crate) fn swap(
    partition: &Partition,
    number: u64,
    dirs: &LogDirs,
    now_ms: i64,
) -> Result<Swapped, MoveError> {
    let mut guard = partition.future.lock();
    let future = of_move(guard.as_deref_mut(), number)?;
    let job = future.flush(now_ms);
    run(future, job)?;
    let mut state = partition.lock();
    let began = partition.context.now();
    if common_end(&state, future) != future.log_end_offset()
        || state.log.is_incomplete()
        || future.log_start_offset() > state.log.log_start_offset()
    {
        return Ok(Swapped::Behind);
    }
    if future.log_end_offset() < state.log.log_end_offset() {
        let tail = read_on(partition, future, TAIL_BYTES_MAX, now_ms)?;
        append(future, &tail, now_ms)?;
    }
    if future.log_end_offset() != state.log.log_end_offset() {
        return Ok(Swapped::Behind);
    }
    if state.log.settings().flush_policy.includes_leader() {
        // These records were acknowledged as durable.
        let job = future.sync(now_ms);
        run(future, job)?;
    }
    dirs.promote(&mut state.log, future).map_err(MoveError::Target)?;
    // Readers retry when their log is closed, so publish the new log before closing the old one.
    partition.view.set_reader(state.log.reader());
    let Some(copy) = partition.future.detach(guard) else {
        return Err(MoveError::Ended);
    };
    let Copy { log: old, .. } = *copy;
    if let Err(error) = dirs.delete(&old) {
        // The old directory is now offline. When it returns, the metadata decides between the logs.
        tracing::error!("cannot remove the old log of a moved replica: {error}");
    }
    state.flushing.want_all();
    let pause = partition.context.now().saturating_duration_since(began);
    partition.on_disk(state, now_ms);
    partition.context.behind.logs_changed();
    Ok(Swapped::Done(Done { old: Box::new(old), pause }))
}

/// Whether `copy` has all records of the current log and more.
pub(crate) fn is_prefix_of(partition: &Partition, copy: &Log) -> bool {
    let state = partition.lock();
    let (end, copied) = (state.log.log_end_offset(), copy.log_end_offset());
    copied > end && state.log.leader_epochs().common_end(end, copy.leader_epochs(), copied) == end
}

/// Truncates the future log where it diverges, and restarts it if it ends below the log start.
fn line_up(partition: &Partition, future: &mut Log, now_ms: i64) -> Result<(), MoveError> {
    let common = common_end(&partition.lock(), future);
    if common < future.log_end_offset() {
        tracing::info!(
            "truncating the future replica of {partition:?} to offset {common} to match the \
             current replica"
        );
        future.truncate_to(common, now_ms).map_err(MoveError::Target)?;
    }
    let start = partition.log_start_offset();
    // A restore lowers the log start.
    if future.log_end_offset() < start || future.log_start_offset() > start {
        future.truncate_fully_and_start_at(start, now_ms).map_err(MoveError::Target)?;
    }
    let local_start = partition.local_log_start_offset();
    if future.log_end_offset() < local_start && partition.log_start_offset() < local_start {
        let read_state = partition.lock().log.tiered_state();
        match read_state() {
            Ok(state) => future.start_from_tiered(&state, now_ms).map_err(MoveError::Target)?,
            // The local log start has moved again; the next step handles that.
            Err(log::Error::MovedToTieredStorage { .. }) => {}
            Err(error) => return Err(MoveError::Source(error)),
        }
    }
    Ok(())
}

/// Batches of the current log, and when they had arrived there.
struct Piece {
    bytes: Bytes,
    arrived_ms: Option<i64>,
}

/// Reads the batches after the end of the future log; empty if it has caught up. If the log starts
/// inside a batch, the whole batch is read, and an empty future log restarts at its base offset.
fn read_on(
    partition: &Partition,
    future: &mut Log,
    bytes_max: u32,
    now_ms: i64,
) -> Result<Piece, MoveError> {
    let offset = future.log_end_offset();
    let found = partition.view.with_reader(|reader| {
        let bound = reader.log_end_offset();
        let request = ReadRequest { offset, bound, max_bytes: bytes_max, at_least_one_batch: true };
        reader.read_verified(request, None)
    });
    let arrived_ms = found.as_ref().ok().and_then(log::ReadResult::arrived_ms);
    let bytes = match found {
        // The log's bounds have changed since they were checked; the next step handles that.
        Err(log::Error::OffsetOutOfRange { .. } | log::Error::MovedToTieredStorage { .. }) => {
            Bytes::new()
        }
        found => found.map_err(MoveError::Source)?.read_bytes().map_err(MoveError::Records)?,
    };
    let first = batches(&bytes).next().and_then(Result::ok);
    let first = first.map_or(offset, |batch| batch.base_offset());
    if first < offset && future.log_start_offset() == offset {
        future.truncate_fully_and_start_at(first, now_ms).map_err(MoveError::Target)?;
    }
    Ok(Piece { bytes, arrived_ms })
}

fn of_move(copy: Option<&mut Copy>, number: u64) -> Result<&mut Log, MoveError> {
    match copy {
        Some(copy) if copy.number == number => Ok(&mut copy.log),
        _ => Err(MoveError::Ended),
    }
}

fn common_end(state: &State, future: &Log) -> i64 {
    let (epochs, end) = (state.log.leader_epochs(), state.log.log_end_offset());
    future.leader_epochs().common_end(future.log_end_offset(), epochs, end)
}

fn append(future: &mut Log, piece: &Piece, now_ms: i64) -> Result<(), MoveError> {
    let bytes = &piece.bytes;
    future.dir().admit(bytes.len()).map_err(MoveError::Target)?;
    let appended = future.append_copy(bytes, ANY_LEADER_EPOCH, piece.arrived_ms, now_ms);
    let appended = appended.map_err(MoveError::Target)?;
    if appended.is_none() && !bytes.is_empty() {
        // Reads return whole batches, so this batch's length field is corrupt.
        let reason = format!("the batch at offset {} is corrupt", future.log_end_offset());
        return Err(MoveError::Records(io::Error::new(io::ErrorKind::InvalidData, reason)));
    }
    let has_rolled = appended.is_some_and(|appended| appended.rolled);
    let job = if future.unflushed_bytes() >= UNFLUSHED_BYTES_MAX {
        future.flush(now_ms)
    } else if has_rolled {
        future.flush_rolled(now_ms)
    } else {
        None
    };
    run(future, job)
}

fn run(future: &mut Log, job: Option<FlushJob>) -> Result<(), MoveError> {
    let Some(job) = job else { return Ok(()) };
    match job.run() {
        Ok(()) => {
            future.flushed(&job);
            Ok(())
        }
        Err(error) => {
            if error.is_for_want_of_space() {
                future.flush_postponed(job);
            }
            Err(MoveError::Target(error))
        }
    }
}
