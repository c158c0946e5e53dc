//! Rewrites small files, and files with many deleted rows.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use iceberg::maintenance::{Rewrite, RewriteInput};
use iceberg::{Commit, DataFile};
use iceberg_files::{Copied, Layout, Reader};

use super::{CONCURRENT_REQUESTS, DAY_MS, now_ms};
use crate::error::Error;
use crate::output::OpenFile;
use crate::table::Table;

/// No further file is begun after this time, because the table's records are waiting.
const TURN: Duration = Duration::from_secs(5);
/// The pause after a failure. Each attempt may leave files behind for days.
const BACKOFF_MS: i64 = 300_000;
/// Whatever the budget is, a row group of this size is read. Ottla's own have about 8 MiB.
const ROW_GROUP_BYTES: usize = 16 << 20;

#[derive(Default)]
pub(super) struct Compaction {
    /// Files that could not be copied. They must not hold up the others.
    skipped: BTreeSet<Arc<str>>,
    failed_ms: Option<i64>,
}

impl Compaction {
    /// Commits one rewrite. Returns whether there was one to do.
    pub(super) async fn step(
        &mut self,
        table: &mut Table,
        memory_bytes: usize,
    ) -> Result<bool, Error> {
        match self.failed_ms.map(|failed_ms| now_ms(table) - failed_ms) {
            Some(0..BACKOFF_MS) => return Ok(false),
            Some(DAY_MS..) => *self = Compaction::default(),
            _ => {}
        }
        let Some(plan) = Rewrite::plan(&table.metadata, &table.files, &self.skipped, now_ms(table))
        else {
            return Ok(false);
        };
        let result = self.rewrite(table, plan, memory_bytes).await;
        if matches!(result, Err(Error::Retry(_) | Error::Stop(_))) {
            self.failed_ms = Some(now_ms(table));
        }
        result.map(|()| true)
    }

    async fn rewrite(
        &mut self,
        table: &mut Table,
        plan: Rewrite,
        memory_bytes: usize,
    ) -> Result<(), Error> {
        let Rewrite { groups, mut changes } = plan;
        let (layout, deadline) =
            (Layout::new(table.metadata.schema())?, table.lake.env.now() + TURN);
        for group in &groups {
            changes.added.extend(self.merge(table, &layout, group, memory_bytes).await?);
            changes.removed.extend(group.iter().flat_map(RewriteInput::replaced));
            if table.lake.env.now() >= deadline {
                break;
            }
        }
        // One attempt: after another program's commit or rollback, the plan may be wrong.
        table.commit_files(Commit::new(&table.metadata), &mut changes).await
    }

    /// Returns `None` if all rows are deleted.
    async fn merge(
        &mut self,
        table: &Table,
        layout: &Layout,
        group: &[RewriteInput],
        memory_bytes: usize,
    ) -> Result<Option<DataFile>, Error> {
        let mut merge =
            Merge { table, layout, output: OpenFile::new(table, layout)?, memory_bytes };
        let prefetch_bytes = (memory_bytes / 4 / CONCURRENT_REQUESTS) as u64;
        for inputs in group.chunks(CONCURRENT_REQUESTS) {
            let reads: Vec<_> =
                inputs.iter().map(|it| prefetch(table, &it.data, prefetch_bytes)).collect();
            for (input, content) in inputs.iter().zip(join_all(reads).await) {
                if let Err(error) = merge.copy(input, content).await {
                    let path = &input.data.path;
                    self.skipped.insert(Arc::clone(path));
                    return Err(Error::Retry(format!("cannot compact {path}: {error}")));
                }
            }
        }
        match group.first() {
            Some(RewriteInput { data, .. }) if merge.output.writer.rows() > 0 => {
                merge.output.finish(data.spec_id, data.partition.clone()).await.map(Some)
            }
            _ => Ok(None),
        }
    }
}

/// Reads a whole file if it is small. After an error, the copy reads it again and reports why.
async fn prefetch(table: &Table, file: &DataFile, limit: u64) -> Option<Bytes> {
    if file.size > limit { None } else { table.get_range(&file.path, 0..file.size).await.ok() }
}

/// One new file.
struct Merge<'a> {
    table: &'a Table,
    layout: &'a Layout,
    output: OpenFile,
    memory_bytes: usize,
}

impl Merge<'_> {
    async fn copy(&mut self, input: &RewriteInput, content: Option<Bytes>) -> Result<(), Error> {
        let (data, deletes): (_, Vec<_>) = (&input.data, input.deletes.iter().collect());
        let deleted = self.table.deleted(data, &deletes).await?;
        let (before, expected) =
            (self.output.writer.rows(), data.record_count.saturating_sub(deleted.len()));
        let mut reader = Reader::new(self.layout, data.size).without(deleted);
        loop {
            match (reader.copy(&mut self.output.writer)?, &content) {
                (Copied::Need(range), Some(content)) if range.end <= content.len() as u64 => {
                    reader.supply(content.slice(range.start as usize..range.end as usize))?;
                }
                (Copied::Need(range), _) => {
                    if range.end - range.start > (self.memory_bytes / 2).max(ROW_GROUP_BYTES) as u64
                    {
                        return Err(Error::Stop(
                            "a row group is too large for iceberg.memory.bytes".to_owned(),
                        ));
                    }
                    reader.supply(self.table.get_range(&data.path, range).await?)?;
                }
                (Copied::More, _) => {}
                (Copied::End, _) => break,
            }
            if self.output.writer.buffered() > self.memory_bytes / 4 {
                self.output.writer.flush()?;
            }
            self.output.send().await?;
            self.table.lake.give_way().await;
        }
        match self.output.writer.rows() - before {
            copied if copied == expected => Ok(()),
            copied => Err(Error::Stop(format!("it has {copied} rows instead of {expected}"))),
        }
    }
}
