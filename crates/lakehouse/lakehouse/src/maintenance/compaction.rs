//! Rewrites small files, and files with many deleted rows.
//!
//! A task of its own copies them, so the table may change before the copies are committed. The commit
//! then deletes each copied row that the table no longer has in its old place.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use env::Task;
use futures_util::future::try_join_all;
use iceberg::maintenance::{Rewrite, RewriteInput};
use iceberg::{Commit, Entry, FileChanges, FileKind};
use iceberg_files::Positions;
use sorting::CollectMap as _;

use super::merge::{Failure, Merged, Source, merge_groups};
use super::{CONCURRENT_REQUESTS, DAY_MS, Turn, now_ms};
use crate::error::Error;
use crate::table::Table;

/// The pause after a failure. Each attempt may leave files behind for days.
const BACKOFF_MS: i64 = 300_000;

#[derive(Default)]
pub(super) struct Compaction {
    copying: Option<Task<Result<Vec<Merged>, Failure>>>,
    began_ms: i64,
    /// Files that could not be copied, and when. They must not hold up the others.
    skipped: BTreeMap<Arc<str>, i64>,
    failed_ms: Option<i64>,
}

impl Drop for Compaction {
    fn drop(&mut self) {
        if let Some(task) = &self.copying {
            task.abort();
        }
    }
}

impl Compaction {
    /// When the copy began that is not committed yet.
    pub(super) fn copying_since_ms(&self) -> Option<i64> {
        self.copying.as_ref().map(|_| self.began_ms)
    }

    /// Commits one rewrite, unless the turn ends first. Returns whether there was one to do.
    pub(super) async fn step(&mut self, table: &mut Table, turn: &Turn<'_>) -> Result<bool, Error> {
        let env = table.lake.env.clone();
        if self.copying.is_none()
            && let Some(plan) = self.plan(table, turn)
        {
            self.began_ms = now_ms(table);
            let (table, lock, bytes) = (table.clone(), Arc::clone(turn.lock), turn.memory_bytes);
            self.copying = Some(env.spawn_metered("table compaction", async move {
                let _guard = lock.lock().await;
                let reserved = env::current_account().reserve(bytes).await;
                let _memory = reserved.map_err(|error| Error::Retry(error.to_string()))?;
                Box::pin(merge_groups(&table, plan.groups, bytes)).await
            }));
        }
        let Some(task) = &mut self.copying else { return Ok(false) };
        let copied = tokio::select! {
            biased;
            copied = task => copied.unwrap_or_else(|it| Err(Error::Retry(it.to_string()).into())),
            () = env.sleep_until(turn.deadline) => return Ok(true),
        };
        self.copying = None;
        let result = match copied {
            Ok(merged) => commit(table, merged).await,
            Err(failure) => Err(self.blame(table, failure)),
        };
        if matches!(result, Err(Error::Retry(_) | Error::Stop(_))) {
            self.failed_ms = Some(now_ms(table));
        }
        result.map(|()| true)
    }

    fn plan(&mut self, table: &Table, turn: &Turn<'_>) -> Option<Rewrite> {
        let now_ms = now_ms(table);
        if self.failed_ms.is_some_and(|at| (0..BACKOFF_MS).contains(&(now_ms - at))) {
            return None;
        }
        self.skipped.retain(|_, at| (0..DAY_MS).contains(&(now_ms - *at)));
        let skipped = self.skipped.keys().cloned().collect();
        Rewrite::plan(&table.metadata, &table.files, &skipped, turn.erasure, now_ms)
    }

    fn blame(&mut self, table: &Table, Failure { input, error }: Failure) -> Error {
        let Some(input) = input else { return error };
        let reason = format!("cannot compact {}: {error}", input.data.path);
        let live: BTreeSet<_> = table.files.entries().map(|it| &it.file.path).collect();
        // A file that left the table during the copy may have expired.
        if input.replaced().any(|path| !live.contains(&path)) {
            return Error::Conflict(reason);
        }
        self.skipped.insert(input.data.path, now_ms(table));
        Error::Retry(reason)
    }
}

/// Makes one attempt, on top of the table as it is now.
async fn commit(table: &mut Table, merged: Vec<Merged>) -> Result<(), Error> {
    let mut changes = Rewrite::changes(&table.metadata, &table.files);
    let index = table.files.deletes();
    let live = table.files.data_files().map(|it| (&it.file.path, it)).collect_map();
    for Merged { file, sources } in merged {
        let (mut stale, mut start) = (Positions::default(), 0);
        for some in sources.chunks(CONCURRENT_REQUESTS) {
            let mut reads = Vec::new();
            for source in some {
                let deletes = live.get(&source.input.data.path).map(|it| index.of(it));
                reads.push(reread(table, source, deletes));
            }
            for (source, present) in some.iter().zip(try_join_all(reads).await?) {
                replace(source, present.as_ref(), start, &mut stale, &mut changes);
                start += source.rows();
            }
        }
        let Some(file) = file.filter(|it| stale.len() < it.record_count) else { continue };
        if !stale.is_empty() {
            let location = table.new_location(FileKind::Deletes);
            let (bytes, deletes) = iceberg_files::write_deletes(location, &file, &stale)?;
            table.put(&deletes.path, bytes.into()).await?;
            changes.added.push(deletes);
        }
        changes.added.push(file);
    }
    if changes.removed.is_empty() {
        return Ok(());
    }
    table.commit_files(Commit::new(&table.metadata), &mut changes).await
}

/// Returns a copied file with the `deletes` that it has now. `None` if the copy cannot replace it: it
/// has left the table, or a rollback has brought back rows that were not copied.
async fn reread(
    table: &Table,
    source: &Source,
    deletes: Option<Vec<&Entry>>,
) -> Result<Option<Source>, Error> {
    let Some(deletes) = deletes else { return Ok(None) };
    let data = source.input.data.clone();
    let input = RewriteInput { data, deletes: deletes.into_iter().cloned().collect() };
    if input.deletes.iter().map(|it| &it.file.path).eq(source
        .input
        .deletes
        .iter()
        .map(|it| &it.file.path))
    {
        return Ok(Some(Source { input, deleted: source.deleted.clone() }));
    }
    let present = Source::read(table, input).await.map_err(|it| it.error)?;
    Ok(source.deleted.iter().all(|it| present.deleted.contains(it)).then_some(present))
}

/// Removes a copied file, and finds its stale rows in the copy, where they begin at `start`.
fn replace(
    source: &Source,
    present: Option<&Source>,
    start: u64,
    stale: &mut Positions,
    changes: &mut FileChanges,
) {
    let Some(present) = present else { return stale.extend(start..start + source.rows()) };
    changes.removed.extend(present.input.replaced());
    let mut left_out = 0;
    for position in present.deleted.iter() {
        if source.deleted.contains(position) {
            left_out += 1;
        } else {
            stale.insert(start + position - left_out);
        }
    }
}
