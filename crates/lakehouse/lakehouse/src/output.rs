//! The data files of the next commit.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use env::Env;
use futures_util::future::join_all;
use iceberg::{DataFile, FileKind, Partition, Partitioner, TableMetadata, Value};
use iceberg_files::{DataWriter, Layout};
use object_storage::Upload;
use sorting::SharedSort as _;

use crate::error::Error;
use crate::memory::{Account, Budget};
use crate::table::Table;

const FILE_BYTES: u64 = 128 << 20;
/// The smallest part that S3 accepts.
const PART_BYTES: usize = 5 << 20;
/// The upload of a small file is mostly latency.
const CONCURRENT_UPLOADS: usize = 16;
/// Closed files keep their statistics until the commit, which is due with this many columns.
const STATISTICS_MAX: usize = 30_000;

/// A data file that is uploaded while it is written.
pub(crate) struct OpenFile {
    pub(crate) writer: DataWriter,
    location: String,
    transfer: Transfer,
}

/// Aborts a multipart upload when it is dropped, because a bucket would keep the parts.
struct Transfer {
    env: Env,
    upload: Option<Upload>,
    bytes: usize,
}

impl Transfer {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.bytes += bytes.len();
        if let Some(upload) = &mut self.upload {
            upload.write(bytes).await?;
        }
        Ok(())
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        if let Some(upload) = self.upload.take().filter(|_| self.bytes > PART_BYTES) {
            drop(self.env.spawn("iceberg-abort", upload.abort()));
        }
    }
}

impl OpenFile {
    pub(crate) fn new(table: &Table, layout: &Layout) -> Result<Self, Error> {
        let location = table.new_location(FileKind::Data);
        let upload = Some(table.lake.warehouse.upload(&location)?.with_part_bytes(PART_BYTES));
        let transfer = Transfer { env: table.lake.env.clone(), upload, bytes: 0 };
        Ok(OpenFile { writer: DataWriter::new(layout), location, transfer })
    }

    fn memory(&self) -> usize {
        size_of::<Self>() + self.writer.memory() + self.transfer.bytes.min(PART_BYTES)
    }

    /// Uploads the finished row groups.
    pub(crate) async fn send(&mut self) -> Result<(), Error> {
        self.transfer.write(&self.writer.take()).await
    }

    pub(crate) async fn finish(
        mut self,
        spec_id: i32,
        partition: Partition,
    ) -> Result<DataFile, Error> {
        let (rest, file) = self.writer.finish(self.location, spec_id, partition.0)?;
        self.transfer.write(&rest).await?;
        if let Some(upload) = self.transfer.upload.take() {
            upload.finish().await?;
        }
        Ok(file)
    }
}

/// Writes rows of one schema and partition spec, with one open file for each table partition.
pub(crate) struct Output {
    layout: Layout,
    partitioner: Partitioner,
    /// Of the row that was routed last.
    partition: Partition,
    /// Files are numbered in the order in which they were opened.
    open: BTreeMap<Partition, (usize, OpenFile)>,
    closed: BTreeMap<usize, DataFile>,
    statistics: usize,
    /// The partition whose file has finished a row group.
    ready: Option<Partition>,
    account: Account,
}

impl Output {
    pub(crate) fn new(metadata: &TableMetadata, budget: &Arc<Budget>) -> Result<Self, Error> {
        Ok(Output {
            layout: Layout::new(metadata.schema())?,
            partitioner: Partitioner::new(metadata.spec(), metadata.schema())?,
            partition: Partition::default(),
            open: BTreeMap::new(),
            closed: BTreeMap::new(),
            statistics: 0,
            ready: None,
            account: budget.account(),
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty() && self.closed.is_empty()
    }

    /// Whether there are enough files for one commit.
    pub(crate) fn is_full(&self) -> bool {
        self.statistics >= STATISTICS_MAX
    }

    /// Finds the table partition of a row. An error is that row's fault.
    pub(crate) fn route(&mut self, row: &[Value]) -> Result<(), iceberg::Error> {
        self.partitioner.partition_into(row, &mut self.partition)
    }

    /// Adds the row that was routed last. Returns the number of its file, and its position there.
    pub(crate) fn push(&mut self, table: &Table, row: &[Value]) -> Result<(usize, u64), Error> {
        let Some((number, file)) = self.open.get_mut(&self.partition) else {
            let file = OpenFile::new(table, &self.layout)?;
            self.account.add(file.memory());
            self.open.insert(self.partition.clone(), (self.open.len() + self.closed.len(), file));
            return self.push(table, row);
        };
        let (others, size) = (self.account.used() - file.memory(), file.writer.size());
        let position = file.writer.push(row)?;
        self.account.set(others + file.memory());
        if file.writer.size() > size {
            self.ready = Some(self.partition.clone());
        }
        Ok((*number, position))
    }

    /// Routes, pushes and uploads.
    pub(crate) async fn write(
        &mut self,
        table: &Table,
        row: &[Value],
    ) -> Result<(usize, u64), Error> {
        self.route(row)?;
        let place = self.push(table, row)?;
        if self.needs_upload() {
            Box::pin(self.upload()).await?;
        }
        Ok(place)
    }

    pub(crate) fn needs_upload(&self) -> bool {
        self.ready.is_some() || self.account.must_free()
    }

    /// Uploads what is finished, and closes the largest files while memory is short.
    pub(crate) async fn upload(&mut self) -> Result<(), Error> {
        if let Some(partition) = self.ready.take()
            && let Some((_, file)) = self.open.get_mut(&partition)
        {
            let others = self.account.used() - file.memory();
            file.send().await?;
            self.account.set(others + file.memory());
            if file.writer.size() >= FILE_BYTES {
                self.close(vec![partition]).await?;
            }
        }
        while self.account.must_free() && !self.open.is_empty() {
            let mut open: Vec<_> = self.open.iter().collect();
            open.shared_sort_by_key(|(_, (_, file))| Reverse(file.memory()));
            let count = open.len().div_ceil(CONCURRENT_UPLOADS).min(CONCURRENT_UPLOADS);
            let largest = open[..count].iter().map(|(partition, _)| (*partition).clone()).collect();
            self.close(largest).await?;
        }
        Ok(())
    }

    async fn close(&mut self, partitions: Vec<Partition>) -> Result<(), Error> {
        let (mut numbers, mut closing, mut others) = (Vec::new(), Vec::new(), self.account.used());
        for partition in partitions {
            let Some((number, file)) = self.open.remove(&partition) else { continue };
            others -= file.memory();
            numbers.push(number);
            closing.push(file.finish(self.partitioner.spec_id(), partition));
        }
        for (number, file) in numbers.into_iter().zip(join_all(closing).await) {
            let file = file?;
            self.statistics += file.columns.len();
            self.closed.insert(number, file);
        }
        self.account.set(others);
        Ok(())
    }

    /// Closes all files, and returns them by their numbers.
    pub(crate) async fn finish(&mut self) -> Result<Vec<DataFile>, Error> {
        while !self.open.is_empty() {
            let some = self.open.keys().take(CONCURRENT_UPLOADS).cloned().collect();
            self.close(some).await?;
        }
        self.statistics = 0;
        Ok(std::mem::take(&mut self.closed).into_values().collect())
    }
}
