//! Loads metadata from files.

use std::sync::Arc;

use env::Files;
use metadata::{Image, Loader, Provenance, RecordBatch};
use records::BatchView;
use wire::Bytes;
use wire::stored::metadata::MetadataRecord;

use crate::dump_log::Batches;
use crate::error::Error;

/// The maximum uncompressed size of a batch's records.
const UNCOMPRESSED_MAX: usize = 1 << 30;
/// The folder of the metadata log in a log directory.
const METADATA: &str = "__cluster_metadata-0";

/// Loads a snapshot or a segment. From a directory it loads the newest snapshot and the records
/// after it. If the log is being written, it ends with the last whole batch.
///
/// # Errors
/// A file cannot be read, or has another format.
pub fn load(files: &Files, path: &str) -> Result<Arc<Image>, Error> {
    let failed =
        |error: std::io::Error| Error::File { path: path.to_owned(), reason: error.to_string() };
    let mut loader = Loader::default();
    if !files.metadata(path).map_err(failed)?.is_dir {
        read(files, path, 0, &mut loader)?;
        return Ok(Arc::clone(loader.image()));
    }
    let own = format!("{}/{METADATA}", path.trim_end_matches('/'));
    let has_own = files.exists(&own).map_err(failed)?;
    let folder = if has_own { own } else { path.trim_end_matches('/').to_owned() };
    let names = files.read_dir(&folder).map_err(failed)?;
    let names: Vec<String> = names.into_iter().map(|entry| entry.name).collect();
    let mut snapshots: Vec<(i64, i32, &str)> =
        names.iter().filter_map(|name| snapshot(name)).collect();
    snapshots.sort_unstable();
    let mut next = 0;
    if let Some((end, epoch, name)) = snapshots.last() {
        // The offsets in a snapshot start at 0; they are not those of the log.
        let mut contents = Loader::default();
        read(files, &format!("{folder}/{name}"), 0, &mut contents)?;
        let provenance = Provenance {
            last_contained_offset: end - 1,
            last_contained_epoch: *epoch,
            ..contents.image().provenance
        };
        loader = Loader::new(Arc::new(Image { provenance, ..(**contents.image()).clone() }));
        next = *end;
    }
    let mut segments: Vec<(i64, &str)> = names.iter().filter_map(|name| segment(name)).collect();
    segments.sort_unstable();
    if segments.is_empty() && snapshots.is_empty() {
        return Err(Error::File { path: folder, reason: "no metadata found".to_owned() });
    }
    for (_, name) in &segments {
        read(files, &format!("{folder}/{name}"), next, &mut loader)?;
    }
    Ok(Arc::clone(loader.image()))
}

/// Parses `<end offset>-<epoch>.checkpoint`.
fn snapshot(name: &str) -> Option<(i64, i32, &str)> {
    let (end, epoch) = name.strip_suffix(".checkpoint")?.split_once('-')?;
    Some((end.parse().ok()?, epoch.parse().ok()?, name))
}

/// Parses `<first offset>.log`.
fn segment(name: &str) -> Option<(i64, &str)> {
    Some((name.strip_suffix(".log")?.parse().ok()?, name))
}

/// Applies the batches of a file, starting at an offset.
fn read(files: &Files, path: &str, from: i64, loader: &mut Loader) -> Result<(), Error> {
    let mut batches = Batches::open(files, path, 0, u64::MAX)?;
    loop {
        let at = batches.at();
        let wrong = |reason: String| Error::File {
            path: path.to_owned(),
            reason: format!("at position {at}: {reason}"),
        };
        let Some(batch) = batches.next()? else { return Ok(()) };
        if batch.is_control() || batch.last_offset() < from {
            continue;
        }
        let batch = decode(&batch).map_err(wrong)?;
        loader.load_batches([batch]).map_err(|error| wrong(error.to_string()))?;
    }
}

fn decode(batch: &BatchView<'_>) -> Result<RecordBatch, String> {
    batch.verify_crc().map_err(|error| error.to_string())?;
    let records = batch.records(UNCOMPRESSED_MAX).map_err(|error| error.to_string())?;
    let mut decoded = Vec::new();
    for record in &records {
        let record = record.map_err(|error| error.to_string())?;
        let value = record.value.ok_or("a record has no value")?;
        let value = Bytes::copy_from_slice(value);
        let record = MetadataRecord::decode(value);
        let (record, _) = record.map_err(|error| format!("invalid metadata record: {error}"))?;
        decoded.push(record);
    }
    Ok(RecordBatch {
        base_offset: batch.base_offset(),
        last_offset: batch.last_offset(),
        epoch: batch.partition_leader_epoch(),
        append_time_ms: batch.max_timestamp(),
        records: decoded,
    })
}
