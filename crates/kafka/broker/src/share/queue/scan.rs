//! Reads the keys, times and priorities of records from the log, for the window of a queue.

use std::hash::{DefaultHasher, Hasher};

use records::{BatchView, Decompressor, RecordView};
use replication::{Partition, ReadOutcome, Visibility};
use share::partition::aborted_batches;
use share::queue::Record;
use wire::queue::header;
use wire::{ErrorCode, FileRange};

use super::served::Served;
use crate::share::fetch::{aborted, error_code, is_out_of_range, read};
use crate::share::partition::SharedPartition;
use crate::share::walk::walk;

/// The bytes of one read. A larger batch is read whole.
const CHUNK_BYTES: u32 = 256 << 10;
/// The read limit per call, since the call holds the share partition's lock.
const CHUNKS_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scan {
    /// Enough records are ready, or the scan reached the end of the log.
    Done,
    /// The next call resumes the scan.
    More,
}

/// Scans until `wanted` records are ready.
pub(super) fn scan(
    shared: &SharedPartition,
    served: &mut Served,
    wanted: usize,
) -> Result<Scan, ErrorCode> {
    let (machine, visibility) = (&mut served.machine, served.settings.visibility);
    for _ in 0..CHUNKS_MAX {
        let offset = machine.scan_offset();
        if !machine.wants_scan(wanted) || offset >= shared.replica.high_watermark() {
            return Ok(Scan::Done);
        }
        let next = read_chunk(&shared.replica, visibility, offset, &mut |at, record| {
            machine.scanned(at, record)
        })?;
        machine.scanned_until(next);
        if machine.scan_offset() == offset {
            return Ok(Scan::Done);
        }
    }
    Ok(Scan::More)
}

/// Takes a record with its offset. Returns `false` if it has no room for the record.
type Sink<'a> = &'a mut dyn FnMut(i64, Record) -> bool;

/// Reads some records from `offset` on. Returns an offset below which the sink has taken them all.
pub(super) fn read_chunk(
    replica: &Partition,
    visibility: Visibility,
    offset: i64,
    sink: Sink<'_>,
) -> Result<i64, ErrorCode> {
    let outcome = match read(replica, visibility, offset, CHUNK_BYTES, true) {
        Ok(outcome) => outcome,
        Err(error) if is_out_of_range(&error) => return Ok(offset.max(replica.log_start_offset())),
        Err(error) => return Err(error_code(&error)),
    };
    let Some(range) = &outcome.range else { return Ok(offset) };
    scan_range(replica, &outcome, range, offset, sink).map_err(|error| {
        tracing::error!(partition = ?replica, "cannot scan the queue: {error}");
        ErrorCode::KafkaStorageError
    })
}

pub(super) fn bytes_of(range: &FileRange) -> std::io::Result<Vec<u8>> {
    let mut bytes = vec![0; range.len as usize];
    range.source.read_range(range.offset, &mut bytes)?;
    Ok(bytes)
}

fn scan_range(
    replica: &Partition,
    outcome: &ReadOutcome,
    range: &FileRange,
    mut next: i64,
    sink: Sink<'_>,
) -> std::io::Result<i64> {
    let mut skipped = Vec::new();
    let transactions = aborted(outcome);
    if !transactions.is_empty() {
        skipped = aborted_batches(&walk(range, i64::MAX, true)?.batches, &transactions);
    }
    let bytes = bytes_of(range)?;
    let bytes_max = replica.produce_rules().max_decompressed_bytes;
    let mut decompressor = Decompressor::default();
    for batch in records::batches(&bytes) {
        let batch = batch.map_err(|error| std::io::Error::other(error.to_string()))?;
        let is_aborted = skipped.binary_search(&(batch.base_offset(), batch.last_offset())).is_ok();
        if !batch.is_control() && !is_aborted {
            let scanned = scan_batch(&batch, &mut decompressor, bytes_max, &mut next, sink);
            let fits = scanned.unwrap_or_else(|error| {
                // Consumers cannot decode it either, so its records end up like rejected ones.
                let offset = batch.base_offset();
                tracing::error!(partition = ?replica, offset, "cannot read a batch: {error}");
                let record = Record { timestamp: batch.max_timestamp(), ..Record::default() };
                (offset.max(next)..=batch.last_offset()).all(|offset| sink(offset, record))
            });
            if !fits {
                break;
            }
        }
        next = next.max(batch.next_offset());
    }
    Ok(next)
}

/// Returns whether the sink has taken all records from `next` on, and advances `next`.
fn scan_batch(
    batch: &BatchView<'_>,
    decompressor: &mut Decompressor,
    bytes_max: usize,
    next: &mut i64,
    sink: Sink<'_>,
) -> Result<bool, records::Error> {
    for record in &batch.records_with(decompressor, bytes_max)? {
        let record = record?;
        if record.offset >= *next && !sink(record.offset, facts(&record)) {
            return Ok(false);
        }
        *next = (*next).max(record.offset + 1);
    }
    Ok(true)
}

/// Extracts a record's key hash, times and priority. The last of duplicate headers wins. Given both
/// a timestamp and a duration, the later delivery and the earlier expiry win.
fn facts(view: &RecordView<'_>) -> Record {
    let key_hash = view.key.map(|key| {
        let mut hasher = DefaultHasher::new();
        hasher.write(key);
        hasher.finish()
    });
    let mut record = Record { timestamp: view.timestamp, key_hash, ..Record::default() };
    let mut times = [None; TIME_HEADERS.len()];
    for (name, value) in view.headers().filter(|(name, _)| name.starts_with(b"ottla.")) {
        if let Some(place) = TIME_HEADERS.iter().position(|known| known.as_bytes() == name) {
            times[place] = Some(number(value));
        } else if name == header::PRIORITY.as_bytes() {
            let priority = number(value).and_then(|number| u8::try_from(number).ok());
            (record.priority, record.has_invalid_priority) =
                (priority.unwrap_or(0), priority.is_none());
        }
    }
    record.has_invalid_time = times.contains(&Some(None));
    let [deliver_at, delay, expires_at, ttl] = times.map(Option::flatten);
    let after = |ms: i64| view.timestamp.saturating_add(ms);
    record.due_ms = deliver_at.max(delay.map(after));
    record.expires_ms = expires_at.into_iter().chain(ttl.map(after)).min();
    record
}

pub(super) const TIME_HEADERS: [&str; 4] =
    [header::DELIVER_AT, header::DELAY_MS, header::EXPIRES_AT, header::TTL_MS];

/// A decimal number that is not negative.
pub(super) fn number(value: Option<&[u8]>) -> Option<i64> {
    str::from_utf8(value?).ok()?.parse().ok().filter(|number| *number >= 0)
}

#[cfg(test)]
mod tests {
    use records::{BatchBuilder, Header};

    use super::*;

    fn facts_of(headers: &[(&'static str, &'static str)]) -> Record {
        let header = |(key, value): &(&'static str, &'static str)| Header {
            key: (*key).into(),
            value: Some((*value).into()),
        };
        let headers = headers.iter().map(header).collect();
        let mut builder = BatchBuilder::new(0);
        builder.push(&records::Record {
            offset: 0,
            timestamp: 1_000,
            key: None,
            value: None,
            headers,
        });
        let bytes = builder.build();
        let batch = BatchView::first(&bytes).unwrap().unwrap();
        let records = batch.records(1 << 20).unwrap();
        facts(&records.iter().next().unwrap().unwrap())
    }

    #[test]
    fn times_and_priorities_are_read_from_headers() {
        let times = |headers: &[_]| (facts_of(headers).due_ms, facts_of(headers).expires_ms);
        assert_eq!(times(&[("ottla.other", "1")]), (None, None));
        assert_eq!(
            times(&[(header::DELAY_MS, "5"), (header::TTL_MS, "7")]),
            (Some(1_005), Some(1_007))
        );
        assert_eq!(times(&[(header::DELAY_MS, "5"), (header::DELIVER_AT, "9")]).0, Some(1_005));
        assert_eq!(times(&[(header::TTL_MS, "5"), (header::EXPIRES_AT, "9")]).1, Some(9));
        assert_eq!(times(&[(header::DELAY_MS, "x"), (header::DELAY_MS, "6")]).0, Some(1_006));
        assert_eq!(times(&[(header::DELAY_MS, "9223372036854775807")]).0, Some(i64::MAX));
        assert_eq!(facts_of(&[(header::PRIORITY, "255")]).priority, 255);
        for invalid in ["", "-1", "1.5", "soon", "9223372036854775808"] {
            assert!(facts_of(&[(header::DELIVER_AT, invalid)]).has_invalid_time, "{invalid}");
            assert!(facts_of(&[(header::PRIORITY, invalid)]).has_invalid_priority, "{invalid}");
        }
        assert!(facts_of(&[(header::PRIORITY, "256")]).has_invalid_priority);
    }
}
