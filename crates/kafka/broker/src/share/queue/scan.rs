//! Reads the keys, times and priorities of records from the log, for the window of a queue.

use std::hash::{DefaultHasher, Hasher};

use records::{BatchView, Decompressor, RecordView};
use replication::{ReadOutcome, Visibility};
use share::partition::aborted_batches;
use share::queue::{Queue, Record};
use wire::queue::header;
use wire::{ErrorCode, FileRange};

use super::served::Served;
use crate::error_map;
use crate::share::fetch::{aborted, is_out_of_range, read};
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
        if !machine.wants_scan(wanted) {
            return Ok(Scan::Done);
        }
        let outcome = match read(&shared.replica, visibility, offset, CHUNK_BYTES, true) {
            Ok(outcome) => outcome,
            Err(error) if is_out_of_range(&error) => {
                machine.log_start_moved(shared.replica.log_start_offset());
                if machine.scan_offset() == offset {
                    return Ok(Scan::Done);
                }
                continue;
            }
            Err(error) => return Err(error_map::read(&error)),
        };
        let Some(range) = &outcome.range else { return Ok(Scan::Done) };
        scan_range(shared, machine, &outcome, range).map_err(|error| {
            tracing::error!(partition = ?shared.replica, "cannot scan the queue: {error}");
            ErrorCode::KafkaStorageError
        })?;
        if machine.scan_offset() == offset || machine.scan_offset() >= end(&outcome, visibility) {
            return Ok(Scan::Done);
        }
    }
    Ok(Scan::More)
}

fn end(outcome: &ReadOutcome, visibility: Visibility) -> i64 {
    match visibility {
        Visibility::LastStable => outcome.last_stable_offset,
        _ => outcome.high_watermark,
    }
}

pub(super) fn bytes_of(range: &FileRange) -> std::io::Result<Vec<u8>> {
    let mut bytes = vec![0; range.len as usize];
    range.source.read_range(range.offset, &mut bytes)?;
    Ok(bytes)
}

fn scan_range(
    shared: &SharedPartition,
    machine: &mut Queue,
    outcome: &ReadOutcome,
    range: &FileRange,
) -> std::io::Result<()> {
    let mut skipped = Vec::new();
    let transactions = aborted(outcome);
    if !transactions.is_empty() {
        skipped = aborted_batches(&walk(range, i64::MAX, true)?.batches, &transactions);
    }
    let bytes = bytes_of(range)?;
    let bytes_max = shared.replica.produce_rules().max_decompressed_bytes;
    let mut decompressor = Decompressor::default();
    for batch in records::batches(&bytes) {
        let batch = batch.map_err(|error| std::io::Error::other(error.to_string()))?;
        let is_aborted = skipped.binary_search(&(batch.base_offset(), batch.last_offset())).is_ok();
        if !batch.is_control() && !is_aborted {
            let fits = scan_batch(machine, &batch, &mut decompressor, bytes_max).unwrap_or_else(|error| {
                // Consumers cannot decode it either, so its records end up like rejected ones.
                let offset = batch.base_offset();
                tracing::error!(partition = ?shared.replica, offset, "cannot read a batch: {error}");
                let record = Record { timestamp: batch.max_timestamp(), ..Record::default() };
                let first = offset.max(machine.scan_offset());
                (first..=batch.last_offset()).all(|offset| machine.scanned(offset, record))
            });
            if !fits {
                break;
            }
        }
        machine.scanned_until(batch.next_offset());
    }
    Ok(())
}

/// Returns whether all records have fitted into the window.
fn scan_batch(
    machine: &mut Queue,
    batch: &BatchView<'_>,
    decompressor: &mut Decompressor,
    bytes_max: usize,
) -> Result<bool, records::Error> {
    for record in &batch.records_with(decompressor, bytes_max)? {
        let record = record?;
        if record.offset >= machine.scan_offset() && !machine.scanned(record.offset, facts(&record))
        {
            return Ok(false);
        }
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
