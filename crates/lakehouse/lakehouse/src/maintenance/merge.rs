//! Copies the live rows of several data files into one.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use iceberg::DataFile;
use iceberg::maintenance::RewriteInput;
use iceberg_files::{Copied, Layout, Positions, Reader};

use super::CONCURRENT_REQUESTS;
use crate::error::Error;
use crate::output::OpenFile;
use crate::table::Table;

/// No further file is begun after this time, because other tables may be waiting.
const TURN: Duration = Duration::from_secs(5);
/// Whatever the budget is, a row group of this size is read. Ottla's own have about 8 MiB.
const ROW_GROUP_BYTES: usize = 16 << 20;

/// A data file with its deleted rows.
pub(super) struct Source {
    pub(super) input: RewriteInput,
    pub(super) deleted: Positions,
}

impl Source {
    pub(super) async fn read(table: &Table, input: RewriteInput) -> Result<Self, Failure> {
        let deletes: Vec<_> = input.deletes.iter().collect();
        let deleted =
            table.deleted(&input.data, &deletes).await.map_err(|it| Failure::of(&input, it))?;
        Ok(Source { input, deleted })
    }

    /// The rows that are not deleted.
    pub(super) fn rows(&self) -> u64 {
        self.input.data.record_count.saturating_sub(self.deleted.len())
    }
}

/// A new file with the rows of its sources, in their order.
pub(super) struct Merged {
    /// `None` if all rows are deleted.
    pub(super) file: Option<DataFile>,
    pub(super) sources: Vec<Source>,
}

pub(super) struct Failure {
    /// The file that was being copied.
    pub(super) input: Option<Box<RewriteInput>>,
    pub(super) error: Error,
}

impl Failure {
    fn of(input: &RewriteInput, error: Error) -> Self {
        Failure { input: Some(Box::new(input.clone())), error }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure { input: None, error }
    }
}

/// Merges the first group, and as many more as there is time for.
pub(super) async fn merge_groups(
    table: &Table,
    groups: Vec<Vec<RewriteInput>>,
    memory_bytes: usize,
) -> Result<Vec<Merged>, Failure> {
    let layout = Layout::new(table.metadata.schema()).map_err(Error::from)?;
    let (deadline, mut merged) = (table.lake.env.now() + TURN, Vec::new());
    for group in groups {
        let output = OpenFile::new(table, &layout)?;
        merged.push(Merge { table, layout: &layout, output, memory_bytes }.run(&group).await?);
        if table.lake.env.now() >= deadline {
            break;
        }
    }
    Ok(merged)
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
    async fn run(mut self, group: &[RewriteInput]) -> Result<Merged, Failure> {
        // Delete files are read first, since every commit may replace them.
        let (table, mut sources) = (self.table, Vec::new());
        for inputs in group.chunks(CONCURRENT_REQUESTS) {
            let reads: Vec<_> = inputs.iter().map(|it| Source::read(table, it.clone())).collect();
            sources.extend(try_join_all(reads).await?);
        }
        let limit = (self.memory_bytes / 4 / CONCURRENT_REQUESTS) as u64;
        for some in sources.chunks(CONCURRENT_REQUESTS) {
            let reads: Vec<_> =
                some.iter().map(|it| prefetch(table, &it.input.data, limit)).collect();
            for (source, content) in some.iter().zip(join_all(reads).await) {
                self.copy(source, content).await.map_err(|it| Failure::of(&source.input, it))?;
            }
        }
        let file = match group.first() {
            Some(RewriteInput { data, .. }) if self.output.writer.rows() > 0 => {
                Some(self.output.finish(data.spec_id, data.partition.clone()).await?)
            }
            _ => None,
        };
        Ok(Merged { file, sources })
    }

    async fn copy(&mut self, source: &Source, content: Option<Bytes>) -> Result<(), Error> {
        let (data, before, expected) =
            (&source.input.data, self.output.writer.rows(), source.rows());
        let mut reader = Reader::new(self.layout, data.size).without(source.deleted.clone());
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
