//! Turns a chunk into slices of rows, in the query's task or in a task of its own.

use std::sync::Arc;

use budget::Account;
use client_core::BoxFuture;
use env::{Env, Task};
use records::{Decompressor, RecordView};
use sql::InputRecord;
use sql::table::{BatchDecoder, Change, Decoded, Decoder, LabelCheck, RecordRef};
use sql_dataflow::{Batch, Row, Upsert};
use sql_format::Error as ReadError;
use sql_scalar::Value;
use system_topics::commit_marks::EPOCH_HEADER;
use tokio::sync::mpsc;

use super::chunk::Chunk;
use super::fetcher::FETCH_BYTES;
use super::ranges::Window;
use crate::error::{ApiError, Result};
use crate::queries::{Bound, input_record};

/// A slice ends with this many rows, or with records of this size.
const SLICE_ROWS: usize = 1_024;
pub(super) const SLICE_BYTES: usize = 256 << 10;
/// The first slices of a scan are shorter, for a `LIMIT`.
const FIRST_SLICE_ROWS: usize = 64;
/// How far a task of its own decodes ahead: about a batch of the default size limit.
pub(super) const SLICES_AHEAD: usize = 8;

/// Reads the records of one input of a query.
pub(crate) struct InputReader {
    pub(crate) decoder: Decoder,
    pub(crate) labels: LabelCheck,
    /// Present if the operators take its rows as batches: the number of their columns.
    pub(crate) batch_width: Option<usize>,
}

pub(crate) enum Item {
    Rows(Batch),
    /// A row that stands for this many.
    Copies(Row, i64),
    Change(Upsert),
    /// The query decodes it again, and decides what its error means.
    Irregular(InputRecord),
    /// The partition ends before this offset, whose record is of a later epoch.
    End(i64),
}

pub(super) struct Job {
    pub(super) chunk: Chunk,
    pub(super) reader: Arc<InputReader>,
    pub(super) window: Window,
    /// That of the scan's [`Bound`].
    pub(super) epoch: Option<i64>,
    pub(super) account: Account,
    pub(super) is_first: bool,
}

/// Dropping it ends the work.
pub(super) struct Decoding {
    pub(super) partition: i32,
    slices: mpsc::Receiver<Result<Vec<Item>>>,
    here: Option<BoxFuture<'static, ()>>,
    task: Option<Task<()>>,
}

impl Drop for Decoding {
    fn drop(&mut self) {
        self.task.iter().for_each(Task::abort);
    }
}

impl Decoding {
    /// Without `workers`, it decodes only while its next slice is awaited.
    pub(super) fn start(job: Job, workers: Option<&Env>) -> Self {
        let (partition, account) = (job.chunk.partition, job.account.clone());
        let (sender, slices) = mpsc::channel(if workers.is_some() { SLICES_AHEAD } else { 1 });
        let work: BoxFuture<'static, ()> = Box::pin(async move {
            if let Err(error) = job.run(&sender).await {
                _ = sender.send(Err(error)).await;
            }
        });
        let (here, task) = match workers {
            Some(env) => (None, Some(env.spawn("sql decoder", env.metered(&account, work)))),
            None => (Some(work), None),
        };
        Self { partition, slices, here, task }
    }

    pub(super) async fn next(&mut self) -> Result<Option<Vec<Item>>> {
        if let Some(work) = &mut self.here {
            tokio::select! {
                biased;
                () = work, if self.slices.is_empty() => {}
                Some(slice) = self.slices.recv() => return slice.map(Some),
            }
            self.here = None;
        }
        if let Some(slice) = self.slices.recv().await {
            return slice.map(Some);
        }
        // A task that has panicked has closed the channel too.
        if let Some(task) = self.task.take() {
            task.await.map_err(ApiError::server)?;
        }
        Ok(None)
    }
}

impl Job {
    async fn run(&self, out: &mpsc::Sender<Result<Vec<Item>>>) -> Result<()> {
        let Self { chunk, window, .. } = self;
        let mut slice = Slice::new(self);
        let (mut decompressor, mut large_batch) =
            (Decompressor::default(), self.account.reservation());
        'batches: for batch in &chunk.batches {
            let records = chunk.records(batch, &mut decompressor)?;
            if records.uncompressed_size() > large_batch.bytes().max(FETCH_BYTES) {
                large_batch.resize_anyway(records.uncompressed_size());
            }
            let mut headers = Vec::new();
            for record in &records {
                let record = record.map_err(|error| chunk.corrupt(batch, error))?;
                if record.offset < chunk.offsets.start {
                    continue;
                }
                if record.offset >= chunk.offsets.end {
                    break 'batches;
                }
                if self.epoch.is_some_and(|epoch| is_later(&record, epoch)) {
                    slice.push(Item::End(record.offset));
                    break 'batches;
                }
                if window.overlaps(record.timestamp, record.timestamp) {
                    slice.add(&record, &mut headers);
                }
                // It waits for room before it decodes the next slice.
                if slice.is_full()
                    && (out.send(Ok(slice.take())).await.is_err() || out.reserve().await.is_err())
                {
                    return Ok(());
                }
            }
        }
        _ = out.send(Ok(slice.take())).await;
        Ok(())
    }
}

fn is_later(record: &RecordView<'_>, epoch: i64) -> bool {
    let label = record.headers().filter(|(name, _)| *name == EPOCH_HEADER.as_bytes()).last();
    Bound::is_later(label.and_then(|(_, value)| value), epoch)
}

type Headers<'a> = Vec<(&'a str, Option<&'a [u8]>)>;

/// The items that a job has not sent yet.
struct Slice<'a> {
    job: &'a Job,
    decoder: BatchDecoder<'a>,
    items: Vec<Item>,
    /// The rows after the items.
    batch: Option<Batch>,
    key: Vec<Value>,
    records: usize,
    records_max: usize,
    bytes: usize,
}

impl<'a> Slice<'a> {
    fn new(job: &'a Job) -> Self {
        Self {
            job,
            decoder: job.reader.decoder.batch(),
            items: Vec::new(),
            batch: None,
            key: Vec::new(),
            records: 0,
            records_max: if job.is_first { FIRST_SLICE_ROWS } else { SLICE_ROWS },
            bytes: 0,
        }
    }

    fn is_full(&self) -> bool {
        self.records >= self.records_max
            || self.bytes >= SLICE_BYTES
            || self.batch.as_ref().is_some_and(Batch::is_full)
    }

    fn end_batch(&mut self) {
        self.items.extend(self.batch.take().filter(|it| !it.is_empty()).map(Item::Rows));
    }

    fn push(&mut self, item: Item) {
        self.end_batch();
        self.items.push(item);
    }

    fn take(&mut self) -> Vec<Item> {
        self.end_batch();
        self.records = 0;
        self.bytes = 0;
        self.records_max = (self.records_max * 16).min(SLICE_ROWS);
        std::mem::take(&mut self.items)
    }

    /// `headers` is only a buffer.
    fn add<'r>(&mut self, record: &RecordView<'r>, headers: &mut Headers<'r>) {
        self.records += 1;
        self.bytes += record.size;
        let Err(error) = self.decode(record, headers) else { return };
        let Chunk { topic, partition, .. } = &self.job.chunk;
        self.push(Item::Irregular(input_record(topic, *partition, record.to_record())));
        // The next records would wait for Schema Registry as well.
        if matches!(error, Some(ReadError::Unavailable(_))) {
            self.records = self.records_max;
        }
    }

    /// Fails for an irregular record, with the decoder's error if there is one.
    fn decode<'r>(
        &mut self,
        view: &RecordView<'r>,
        headers: &mut Headers<'r>,
    ) -> Result<(), Option<ReadError>> {
        headers.clear();
        for (name, value) in view.headers() {
            headers.push((str::from_utf8(name).map_err(|_| None)?, value));
        }
        let RecordView { key, value, timestamp, offset, .. } = *view;
        let (partition, reader) = (self.job.chunk.partition, &*self.job.reader);
        let record = RecordRef { key, value, timestamp, partition, offset, headers };
        let check =
            |row: &[Value]| if reader.labels.unknown(row).is_some() { Err(None) } else { Ok(()) };
        if let Some(width) = reader.batch_width {
            let Self { decoder, key, batch, .. } = self;
            let fill = |row: &mut [Value]| match decoder.decode_into(&record, row, key) {
                Ok(Change::Row) => check(row).map(|()| true),
                Ok(_) => Ok(false),
                Err(error) => Err(Some(error)),
            };
            return batch.get_or_insert_with(|| Batch::new(width)).push_with(fill).map(drop);
        }
        if let Some(Decoded { key, row }) = self.decoder.decode(&record).map_err(Some)? {
            row.as_deref().map_or(Ok(()), check)?;
            self.push(Item::Change(Upsert { key, row, time_ms: timestamp, partition, offset }));
        }
        Ok(())
    }
}
