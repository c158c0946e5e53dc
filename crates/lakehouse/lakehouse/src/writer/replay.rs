//! Moves the records of the errors table that now fit into the table.
//!
//! The table is committed first. A record that is in both after a crash is recognized by the next
//! replay, which only removes it from the errors table.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use client_core::{Header, Record};
use iceberg::{Commit, FileChanges, Value};
use iceberg_files::Positions;
use iceberg_rows::Change;
use table_admin::Replay;

use super::Job;
use super::batch::Batch;
use crate::error::Error;
use crate::log::{RangeReader, size_of_record};
use crate::rows::{RecordId, Row, Rows};
use crate::table::Table;

/// What a candidate needs besides its record.
const CANDIDATE_BYTES: usize = 256;

/// A rejected record that now fits.
struct Candidate {
    record: Record,
    /// `None` for an append.
    key: Option<Vec<u8>>,
    /// Its file and position in the errors table.
    place: (usize, u64),
    /// The table has it, or a later change of its key.
    is_settled: bool,
}

type Candidates = BTreeMap<RecordId, Candidate>;
/// By data file of the errors table.
pub(super) type RowsByFile = BTreeMap<usize, Positions>;

pub(super) async fn run(job: &Job, batch: &mut Batch<'_>) -> Result<Replay, Error> {
    batch.commit().await?;
    let Some(errors) = batch.errors.as_ref().map(|it| it.table.clone()) else {
        return Ok(Replay { is_done: true, ..Replay::default() });
    };
    let mut rows = Rows::new(&errors, &["_kafka.key", "value", "_kafka.headers"])?;
    let (mut candidates, mut done) = (Candidates::new(), RowsByFile::new());
    let (mut total, mut bytes) = (0, 0);
    while let Some(row) = rows.next().await? {
        note_progress(job);
        total += 1;
        if let Some(candidate) = Box::pin(candidate(batch, &row)).await? {
            bytes += CANDIDATE_BYTES + size_of_record(&candidate.record);
            candidates.insert(row.id, candidate);
        }
        if bytes >= job.shared.maintenance_bytes() / 2 {
            Box::pin(write(job, batch, std::mem::take(&mut candidates), &mut done)).await?;
            bytes = 0;
        }
    }
    Box::pin(write(job, batch, candidates, &mut done)).await?;
    let replayed: u64 = done.values().map(Positions::len).sum();
    if let Some(current) = batch.errors.as_mut().filter(|_| replayed > 0) {
        let mut changes = removal(&errors, &done).await?;
        current.table.commit_files(Commit::new(&errors.metadata), &mut changes).await?;
    }
    tracing::info!("replayed {replayed} of {total} bad records of table {}", job.name);
    Ok(Replay { is_done: true, replayed, remaining: total - replayed })
}

fn note_progress(job: &Job) {
    job.status.lock().step_time = Duration::ZERO;
}

/// Copies the value, which would keep a whole page in memory.
fn bytes_of(value: &Value) -> Option<Bytes> {
    match value {
        Value::Bytes(bytes) => Some(Bytes::copy_from_slice(bytes)),
        Value::String(text) => Some(Bytes::copy_from_slice(text.as_bytes())),
        _ => None,
    }
}

fn record_of(row: &Row) -> Record {
    let header = |value: &Value| {
        let Value::Struct(fields) = value else { return None };
        Some(Header { key: bytes_of(fields.first()?)?, value: bytes_of(fields.get(1)?) })
    };
    let headers = match &row.values[2] {
        Value::Array(headers) => headers.iter().filter_map(header).collect(),
        _ => Vec::new(),
    };
    let (key, value) = (bytes_of(&row.values[0]), bytes_of(&row.values[1]));
    Record { offset: row.id.offset, timestamp: row.id.timestamp, key, value, headers }
}

async fn candidate(batch: &mut Batch<'_>, row: &Row) -> Result<Option<Candidate>, Error> {
    // The writer has yet to read a record at or after its position.
    let position = batch.committed.positions.get(row.id.partition as usize);
    if position.is_none_or(|it| !(0..it.next).contains(&row.id.offset)) {
        return Ok(None);
    }
    let record = record_of(row);
    let key = match batch.map_again(row.id.partition, &record, true).await? {
        Some(Change::Append(_)) => None,
        Some(Change::Upsert { key, unavailable, .. }) if unavailable.is_empty() => Some(key),
        Some(Change::Delete { key }) => Some(key),
        _ => return Ok(None),
    };
    Ok(Some(Candidate { record, key, place: (row.file, row.position), is_settled: false }))
}

async fn write(
    job: &Job,
    batch: &mut Batch<'_>,
    mut candidates: Candidates,
    done: &mut RowsByFile,
) -> Result<(), Error> {
    let Some(first) = candidates.values().next() else { return Ok(()) };
    if first.key.is_some() {
        Box::pin(compare_with_log(job, batch, &mut candidates)).await?;
    } else if let Some(target) = &batch.target {
        let mut rows = Rows::new(&target.table, &[])?;
        while let Some(row) = rows.next().await? {
            note_progress(job);
            candidates.entry(row.id).and_modify(|it| it.is_settled = true);
        }
    }
    for (id, Candidate { record, place, is_settled, .. }) in candidates {
        if is_settled || batch.add_again(id.partition, &record).await? {
            done.entry(place.0).or_default().insert(place.1);
        }
        job.shared.lake().give_way().await;
    }
    batch.commit().await
}

/// Settles the upserts that a later record has replaced or deleted. Of the others, it keeps only
/// those that the log still has, since a later delete may have expired too.
async fn compare_with_log(
    job: &Job,
    batch: &mut Batch<'_>,
    candidates: &mut Candidates,
) -> Result<(), Error> {
    let oldest = candidates.keys().map(|id| id.timestamp).min().unwrap_or(0);
    let firsts = job.log().first_after(oldest.saturating_sub(1)).await?;
    let (mut ranges, mut newest) = (BTreeMap::new(), BTreeMap::new());
    for (partition, (first, position)) in (0..).zip(firsts.iter().zip(&batch.committed.positions)) {
        if (0..position.next).contains(first) {
            ranges.insert(partition, *first..position.next);
        }
    }
    for (id, candidate) in &*candidates {
        newest.insert(candidate.key.clone(), *id);
    }
    let (mut reader, mut found) = (RangeReader::new(job.log(), ranges), BTreeSet::new());
    let mut truncates = BTreeMap::new();
    while let Some(polled) = reader.next().await? {
        for fetched in &polled {
            for record in &fetched.records {
                let id = RecordId::of(fetched.partition.1, record);
                found.extend(candidates.contains_key(&id).then_some(id));
                match batch.map_again(id.partition, record, false).await? {
                    Some(Change::Upsert { key, .. } | Change::Delete { key }) => {
                        if let Some(last) = newest.get_mut(&Some(key))
                            && id.is_after(*last)
                        {
                            *last = id;
                        }
                    }
                    Some(Change::Truncate) => _ = truncates.insert(id.partition, id),
                    _ => {}
                }
            }
            note_progress(job);
            job.shared.lake().give_way().await;
        }
    }
    candidates.retain(|id, candidate| {
        let mut later = truncates.values().chain(newest.get(&candidate.key));
        candidate.is_settled = later.any(|it| it.is_after(*id));
        candidate.is_settled || found.contains(id)
    });
    Ok(())
}

/// Writes the delete files that remove these rows.
pub(super) async fn removal(table: &Table, rows: &RowsByFile) -> Result<FileChanges, Error> {
    let (files, index) = (Vec::from_iter(table.files.data_files()), table.files.deletes());
    let mut changes = FileChanges::default();
    for (at, positions) in rows {
        let (data, deletes) = (&files[*at].file, index.of(files[*at]));
        let mut deleted = table.deleted(data, &deletes).await?;
        deleted.extend(positions.iter());
        table.delete_rows(data, &deletes, &deleted, &mut changes).await?;
    }
    Ok(changes)
}
