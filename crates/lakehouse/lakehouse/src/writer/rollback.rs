//! Rolls a table back to its log, and finds another program's rollback whose traces have expired.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use checkpoint::Position;
use iceberg::{Commit, Entry, LiveFiles, Snapshot, TAG};
use iceberg_files::{Layout, Positions};
use sorting::SharedSort as _;
use twox_hash::XxHash3_64;

use super::Job;
use super::target::Target;
use crate::checkpoint::{Checkpoint, count_rows};
use crate::error::Error;
use crate::log::{Continuity, SKIP_OR_REBUILD};
use crate::progress::{OFFSETS, Progress};
use crate::table::Table;
use crate::upsert::Origin;

/// Data files with their delete files, by the paths of all of these.
type Parts<'a> = BTreeMap<Vec<Arc<str>>, (&'a Entry, Vec<&'a Entry>)>;

/// Makes the newest snapshot that the log continues the current one. Without one, nothing changes.
pub(super) async fn to_log(job: &Job, table: &mut Table) -> Result<(), Error> {
    let (metadata, partitions) = (Arc::clone(&table.metadata), job.settings.partitions as usize);
    let current = metadata.current_snapshot().map(|it| it.snapshot_id);
    let mut own: Vec<&Snapshot> = metadata.ancestors(current).collect();
    own.retain(|it| it.summary.contains_key(OFFSETS));
    for (age, snapshot) in own.into_iter().enumerate() {
        let mut progress = Progress::parse(&snapshot.summary[OFFSETS])?;
        if progress.positions.iter().skip(partitions).any(|it| it.last.is_some()) {
            continue;
        }
        progress.positions.resize(partitions, Position::default());
        if Continuity::check(job.log(), &progress).await?.gap(&progress.positions).is_some() {
            continue;
        }
        if age > 0 {
            let (id, mut commit) = (snapshot.snapshot_id, Commit::new(&metadata));
            commit.set_current_snapshot(&metadata, id);
            table.commit(&commit).await?;
            tracing::warn!(from = current, "table {} was rolled back to snapshot {id}", job.name);
        }
        return Ok(());
    }
    tracing::warn!("table {} has no snapshot that its topic continues", job.name);
    Ok(())
}

/// Fails unless the current snapshot has the rows of the writer's last one.
pub(super) async fn check(job: &Job, target: &Target) -> Result<(), Error> {
    let metadata = &target.table.metadata;
    let (id, is_same) = match (metadata.snapshot_of(TAG), Checkpoint::of(metadata)) {
        (Some(tag), _) => (tag.snapshot_id, has_rows_of(target, tag).await?),
        (None, Some(last)) => (last.snapshot_id, confirms(job, target, &last).await?),
        (None, None) => return Err(crate::progress::lost()),
    };
    if is_same {
        return Ok(());
    }
    Err(Error::Skippable(
        table_admin::Cause::Gap,
        format!(
            "another program has removed or added rows since snapshot {id}, and has expired the \
             snapshots that would show whether this was a rollback; {SKIP_OR_REBUILD}"
        ),
    ))
}

async fn confirms(job: &Job, target: &Target, last: &Checkpoint) -> Result<bool, Error> {
    let table = &target.table;
    if count_rows(&table.files) != last.rows {
        return Ok(false);
    }
    let layout = Layout::select(table.metadata.schema(), &target.kafka_columns()?)?;
    let mut files: Vec<&Entry> = table.files.data_files().collect();
    files.shared_sort_by_key(|it| it.file_sequence_number);
    let mut ends = vec![0; target.stored.positions.len()];
    while let Some(data) = files.pop() {
        // A deleted row also shows that the table had its record.
        let mut scan = table.scan(&data.file, &layout, Positions::default())?;
        while let Some((_, row)) = scan.next().await? {
            let at = Origin::of(&row).partition as usize;
            let offset = row.get(2).and_then(iceberg::Value::as_integer).unwrap_or(-1);
            if offset >= last.newest.get(at).copied().unwrap_or(0) {
                return Ok(true);
            }
            if let Some(end) = ends.get_mut(at) {
                *end = offset.saturating_add(1).max(*end);
            }
        }
    }
    Ok(last.rows == 0 || Box::pin(are_deleted(job, target, &ends)).await?)
}

/// Whether the log shows that the records from `firsts` up to the table's offsets leave no row: each
/// key ends with a tombstone, or they are older than the table's retention.
async fn are_deleted(job: &Job, target: &Target, firsts: &[i64]) -> Result<bool, Error> {
    let (starts, ends) = (job.log().starts().await?, job.log().ends().await?);
    let mut ranges = BTreeMap::new();
    for (at, position) in target.stored.positions.iter().enumerate() {
        if firsts[at] >= position.next {
            continue;
        }
        if at >= starts.len() || firsts[at] < starts[at] || position.next > ends[at] {
            return Ok(false);
        }
        ranges.insert(at as i32, firsts[at]..position.next);
    }
    let is_upsert = iceberg_rows::is_upsert(&target.table.metadata.properties);
    let (retention_ms, now_ms) = (job.settings.config.retention_ms, job.now_ms());
    let (mut keys, mut has_row) = (BTreeSet::new(), false);
    let log = job.log();
    log.read(ranges, &mut |fetched| {
        for record in &fetched.records {
            let hash = XxHash3_64::oneshot(record.key.as_deref().unwrap_or_default());
            if !is_upsert {
                has_row |= retention_ms < 0 || record.timestamp >= now_ms - retention_ms;
            } else if record.value.is_some() {
                keys.insert((fetched.partition.1, hash));
            } else {
                keys.remove(&(fetched.partition.1, hash));
            }
        }
    })
    .await?;
    Ok(keys.is_empty() && !has_row)
}

/// Reads only the files that differ.
async fn has_rows_of(target: &Target, tag: &Snapshot) -> Result<bool, Error> {
    let tagged = target.table.read_files(Some(tag)).await?;
    let (mut then, mut now) = (parts(&tagged), parts(&target.table.files));
    then.retain(|paths, _| now.remove(paths).is_none());
    Ok(checksum(target, &then).await? == checksum(target, &now).await?)
}

fn parts(files: &LiveFiles) -> Parts<'_> {
    let (index, mut parts) = (files.deletes(), Parts::new());
    for data in files.data_files() {
        let deletes = index.of(data);
        let paths =
            deletes.iter().copied().chain([data]).map(|it| Arc::clone(&it.file.path)).collect();
        parts.insert(paths, (data, deletes));
    }
    parts
}

/// Covers the partition, timestamp and offset of each live row, in any order.
async fn checksum(target: &Target, parts: &Parts<'_>) -> Result<u64, Error> {
    let (table, mut sum) = (&target.table, 0_u64);
    let layout = Layout::select(table.metadata.schema(), &target.kafka_columns()?)?;
    for (data, deletes) in parts.values() {
        let deleted = table.deleted(&data.file, deletes).await?;
        let mut scan = table.scan(&data.file, &layout, deleted)?;
        while let Some((_, row)) = scan.next().await? {
            sum = sum.wrapping_add(XxHash3_64::oneshot(&iceberg_rows::encode_key(&row)));
        }
    }
    Ok(sum)
}
