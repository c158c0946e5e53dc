//! Hands records from the reader of a database's log to the runtime.
//!
//! The reader is a future that lives in the task and runs while the runtime polls. So a slow
//! runtime holds the reader up, and nothing grows.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use connector::{
    CaptureMeter, Error, JsonObject, Record, Row, SourceOffsets, SourceRecord, Warnings,
};
use tokio::sync::mpsc;

use crate::warning_log::{Halt, WarningLog};

/// Where a reader stands.
pub(crate) trait SourcePosition: Clone + Send + Sync + 'static {
    /// As Debezium stores it.
    fn offset(&self) -> JsonObject;
}

/// A record on its way to the runtime.
#[derive(Debug)]
pub(crate) struct Event<P> {
    /// `None` only stores the position.
    pub(crate) record: Option<Record>,
    /// See [`SourceRecord::rows`].
    pub(crate) rows: Vec<Row>,
    /// Where to go on after this record; `None` if more records of the same change follow.
    pub(crate) position: Option<P>,
    pub(crate) happened_at: i64,
}

type Chunk<P> = Vec<Event<P>>;

/// The reader's side.
#[derive(Debug)]
pub(crate) struct Outbox<P> {
    pub(crate) meter: Arc<CaptureMeter>,
    chunks: mpsc::Sender<Chunk<P>>,
    chunk: Chunk<P>,
    /// The rows that its records carry.
    rows: usize,
    bytes: usize,
    limits: Limits,
    halt: Halt,
}

/// How much may wait, and how often a reader starts again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Records in one chunk.
    pub(crate) records: usize,
    /// Bytes in one chunk; a single record may be larger.
    pub(crate) bytes: usize,
    pub(crate) chunks: usize,
    /// Consecutive retries; `None` is unlimited.
    pub(crate) retries: Option<u32>,
}

impl Limits {
    /// Shares what the settings allow among chunks.
    pub(crate) fn new(batch: usize, queue: usize, queue_bytes: usize) -> Self {
        let chunks = (queue / batch.max(1)).clamp(1, 64);
        let bytes = (queue_bytes / (chunks + 1)).max(1);
        Limits { records: batch.max(1), bytes, chunks, retries: None }
    }
}

impl<P> Outbox<P> {
    /// Adds the records of one change. `bytes` is about their size.
    pub(crate) async fn push(
        &mut self,
        records: impl IntoIterator<Item = Record>,
        position: P,
        happened_at: i64,
        bytes: usize,
    ) {
        self.obey_halt().await;
        let start = self.chunk.len();
        self.chunk.extend(records.into_iter().map(|record| Event {
            record: Some(record),
            rows: Vec::new(),
            position: None,
            happened_at,
        }));
        if self.chunk.len() > start
            && let Some(last) = self.chunk.last_mut()
        {
            last.position = Some(position);
        }
        self.flush_if_full(bytes).await;
    }

    /// Adds a change event with the rows of those that follow it.
    pub(crate) async fn push_rows(
        &mut self,
        record: Record,
        rows: Vec<Row>,
        position: P,
        happened_at: i64,
        bytes: usize,
    ) {
        self.obey_halt().await;
        self.rows += rows.len();
        self.chunk.push(Event {
            record: Some(record),
            rows,
            position: Some(position),
            happened_at,
        });
        self.flush_if_full(bytes).await;
    }

    async fn flush_if_full(&mut self, added_bytes: usize) {
        self.bytes += added_bytes;
        if self.chunk.len() + self.rows >= self.limits.records || self.bytes >= self.limits.bytes {
            self.flush().await;
        }
    }

    /// Has a position stored without writing a record, after everything that was pushed.
    pub(crate) async fn checkpoint(&mut self, position: P) {
        self.obey_halt().await;
        self.chunk.push(Event {
            record: None,
            rows: Vec::new(),
            position: Some(position),
            happened_at: 0,
        });
        self.flush().await;
    }

    /// After a halt, hands over what precedes it and never returns.
    async fn obey_halt(&mut self) {
        if self.halt.get().is_some() {
            self.flush().await;
            std::future::pending::<()>().await;
        }
    }

    /// Makes the runtime's poll return, even without records.
    pub(crate) async fn end_poll(&mut self) {
        // Without a receiver the task is gone, and the reader with it.
        let _ = self.chunks.send(Vec::new()).await;
    }

    /// Waits until the runtime has sent all that was pushed: the reader only runs in a later poll.
    pub(crate) async fn drain(&mut self) {
        self.obey_halt().await;
        self.flush().await;
        drop(self.chunks.reserve_many(self.chunks.max_capacity()).await);
    }

    /// Tells the runtime, after all that was pushed, that no change from before this connection follows.
    pub(crate) async fn caught_up(&mut self) {
        self.drain().await;
        self.meter.caught_up();
        self.end_poll().await;
    }

    /// Hands over what has gathered.
    pub(crate) async fn flush(&mut self) {
        if !self.chunk.is_empty() {
            self.bytes = 0;
            self.rows = 0;
            self.meter.enqueued(self.chunk.len());
            // Without a receiver the task is gone, and the reader with it.
            let _ = self.chunks.send(std::mem::take(&mut self.chunk)).await;
        }
    }
}

/// A reader that ends only when it has nothing more to do.
pub(crate) type Reader = Pin<Box<dyn Future<Output = Result<(), Error>> + Send>>;
/// Starts a reader after a place, or from the beginning.
pub(crate) type Start<P> = Box<dyn FnMut(Option<P>, Outbox<P>) -> Reader + Send>;

/// The runtime's side.
pub(crate) struct Feed<P> {
    pub(crate) meter: Arc<CaptureMeter>,
    start: Start<P>,
    limits: Limits,
    running: Option<Running<P>>,
    is_done: bool,
    is_at_checkpoint: bool,
    /// Retries since the last records.
    retries: u32,
    position: Option<P>,
    partition: Arc<JsonObject>,
    offset: Arc<JsonObject>,
    warnings: Warnings,
    halt: Halt,
}

/// A reader, and what it hands over.
struct Running<P> {
    reader: Result<Reader, Result<(), Error>>,
    chunks: mpsc::Receiver<Chunk<P>>,
    halt: Halt,
}

impl<P> Running<P> {
    /// Runs the reader until there are records, or it has ended and all are taken.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<Chunk<P>, Result<(), Error>>> {
        loop {
            if let Poll::Ready(Some(chunk)) = self.chunks.poll_recv(cx) {
                return Poll::Ready(Ok(chunk));
            }
            match &mut self.reader {
                // `poll_recv` also holds chunks back when the task has used up Tokio's budget.
                Err(ended) => {
                    return Poll::Ready(self.chunks.try_recv().map_err(|_| ended.clone()));
                }
                Ok(reader) => match reader.as_mut().poll(cx) {
                    _ if let Some(stop) = self.halt.get() => {
                        self.reader = Err(Err(stop.clone().into()));
                    }
                    Poll::Ready(ended) => self.reader = Err(ended),
                    Poll::Pending => match self.chunks.poll_recv(cx) {
                        Poll::Ready(Some(chunk)) => return Poll::Ready(Ok(chunk)),
                        _ => return Poll::Pending,
                    },
                },
            }
        }
    }
}

impl<P: SourcePosition> Feed<P> {
    pub(crate) fn new(
        partition: JsonObject,
        position: Option<P>,
        limits: Limits,
        start: Start<P>,
    ) -> Self {
        let offset = position.as_ref().map(SourcePosition::offset).unwrap_or_default();
        Feed {
            meter: Arc::default(),
            start,
            limits,
            running: None,
            is_done: false,
            is_at_checkpoint: false,
            retries: 0,
            position,
            partition: Arc::new(partition),
            offset: Arc::new(offset),
            warnings: Warnings::default(),
            halt: Halt::default(),
        }
    }

    /// Restores the warnings about past events, keeps them in all further offsets, and obeys the
    /// log's [`Halt`].
    pub(crate) fn with_log(mut self, log: &WarningLog, offsets: &SourceOffsets) -> Self {
        self.halt = log.halt();
        let warnings = log.status();
        if let Some(stored) = offsets.get(&self.partition) {
            warnings.restore(stored);
        }
        warnings.store(Arc::make_mut(&mut self.offset));
        self.warnings = warnings;
        self
    }

    /// Waits for records. After an error the reader starts again with the next call, after the
    /// last record that was returned.
    pub(crate) async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        if self.is_done {
            return std::future::pending().await;
        }
        let running = self.running.get_or_insert_with(|| {
            let (sender, chunks) = mpsc::channel(self.limits.chunks);
            let limits = self.limits;
            self.meter.queue_opened(limits.chunks.saturating_mul(limits.records));
            let outbox = Outbox {
                meter: Arc::clone(&self.meter),
                chunks: sender,
                chunk: Vec::new(),
                rows: 0,
                bytes: 0,
                limits,
                halt: Arc::clone(&self.halt),
            };
            let reader = Ok((self.start)(self.position.clone(), outbox));
            Running { reader, chunks, halt: Arc::clone(&self.halt) }
        });
        match poll_fn(|cx| running.poll(cx)).await {
            Ok(chunk) => Ok(self.hand_over(chunk)),
            Err(ended) => {
                self.running = None;
                self.meter.disconnected();
                ended.map_err(|error| self.count_retry(error))?;
                self.is_done = true;
                std::future::pending().await
            }
        }
    }

    fn count_retry(&mut self, error: Error) -> Error {
        self.retries = self.retries.saturating_add(1);
        match (error, self.limits.retries) {
            (Error::Retry(reason), Some(max)) if self.retries > max => {
                Error::Failed(format!("{reason} (errors.max.retries is {max})"))
            }
            (error, _) => error,
        }
    }

    /// Only the last complete change of a chunk gets an offset of its own; to make one for each
    /// record costs more than to read a few records again.
    fn hand_over(&mut self, chunk: Chunk<P>) -> Vec<SourceRecord> {
        if !chunk.is_empty() {
            self.retries = 0;
        }
        self.meter.dequeued(chunk.len());
        self.is_at_checkpoint = chunk.last().is_some_and(|event| event.record.is_none());
        let last = chunk.iter().rposition(|event| event.position.is_some());
        let mut records = Vec::with_capacity(chunk.len());
        for (at, event) in chunk.into_iter().enumerate() {
            if Some(at) == last
                && let Some(position) = event.position
            {
                let mut offset = position.offset();
                self.warnings.store(&mut offset);
                self.offset = Arc::new(offset);
                self.position = Some(position);
            }
            let (source_partition, source_offset) =
                (Arc::clone(&self.partition), Arc::clone(&self.offset));
            let happened_at = Some(event.happened_at);
            records.push(match event.record {
                Some(record) => SourceRecord {
                    record,
                    source_partition,
                    source_offset,
                    happened_at,
                    rows: event.rows,
                },
                None => SourceRecord::checkpoint(source_partition, source_offset),
            });
        }
        records
    }

    /// Whether the last records ended with a checkpoint.
    pub(crate) fn is_at_checkpoint(&self) -> bool {
        self.is_at_checkpoint
    }

    /// Ends the reader.
    pub(crate) fn stop(&mut self) {
        self.running = None;
    }
}

#[cfg(test)]
mod tests {
    use connector::Data;

    use super::*;

    #[derive(Clone, Debug)]
    struct Number(u64);

    impl SourcePosition for Number {
        fn offset(&self) -> JsonObject {
            JsonObject::from_iter([("n".to_owned(), self.0.into())])
        }
    }

    fn record() -> Record {
        let (key, value) = (Data::NULL, Data::NULL);
        Record {
            topic: "t".into(),
            partition: None,
            key,
            value,
            headers: Vec::new(),
            timestamp: None,
        }
    }

    /// A reader of three changes with two records each, which fails after them.
    fn feed() -> Feed<Number> {
        let limits = Limits { records: 4, bytes: 1 << 20, chunks: 1, retries: Some(1) };
        let start: Start<Number> = Box::new(|position, mut out| {
            let first = position.map_or(0, |position| position.0) + 1;
            Box::pin(async move {
                for number in first..first + 3 {
                    out.push([record(), record()], Number(number), 0, 10).await;
                }
                out.flush().await;
                Err(Error::Retry("away".to_owned()))
            })
        });
        Feed::new(JsonObject::new(), None, limits, start)
    }

    #[test]
    fn a_checkpoint_has_an_offset_and_retries_are_limited() {
        let start: Start<Number> = Box::new(|position, mut out| {
            Box::pin(async move {
                if position.is_none() {
                    out.checkpoint(Number(7)).await;
                }
                Err(Error::Retry("away".to_owned()))
            })
        });
        let limits = Limits { retries: Some(1), ..Limits::new(4, 4, 100) };
        env::Env::sim(1).block_on(async move {
            let mut feed = Feed::new(JsonObject::new(), None, limits, start);
            let records = feed.poll().await.unwrap();
            assert!(records.len() == 1 && records[0].is_checkpoint());
            assert_eq!(records[0].source_offset["n"], 7);
            assert!(matches!(feed.poll().await, Err(Error::Retry(_))));
            assert!(matches!(feed.poll().await, Err(Error::Failed(_))));
        });
    }

    #[test]
    fn a_halt_lets_out_what_precedes_it_and_nothing_else() {
        let log = WarningLog::default();
        let of_reader = log.clone();
        let start: Start<Number> = Box::new(move |_, mut out| {
            let log = of_reader.clone();
            Box::pin(async move {
                out.push([record()], Number(1), 0, 10).await;
                log.distort_or_halt(connector::Distortion::UnloggedChange, "t", "a cause".into());
                out.push([record()], Number(2), 0, 10).await;
                out.checkpoint(Number(3)).await;
                Ok(())
            })
        });
        env::Env::sim(1).block_on(async move {
            let feed = Feed::new(JsonObject::new(), None, Limits::new(4, 4, 100), start);
            let mut feed = feed.with_log(&log, &SourceOffsets::new(Vec::new()));
            let records = feed.poll().await.unwrap();
            assert!(records.len() == 1 && records[0].source_offset["n"] == 1);
            let error = feed.poll().await.unwrap_err();
            assert!(matches!(error, Error::Failed(text) if text.starts_with("a cause. To accept")));
        });
    }

    #[test]
    fn the_last_records_outlast_the_budget_of_the_task() {
        let start: Start<Number> = Box::new(|_, mut out| {
            Box::pin(async move {
                out.push([record()], Number(1), 0, 10).await;
                out.flush().await;
                while tokio::task::coop::has_budget_remaining() {
                    tokio::task::coop::consume_budget().await;
                }
                Err(Error::Retry("away".to_owned()))
            })
        });
        env::Env::sim(1).block_on(async move {
            let mut feed = Feed::new(JsonObject::new(), None, Limits::new(4, 4, 100), start);
            assert_eq!(feed.poll().await.unwrap().len(), 1);
        });
    }

    #[test]
    fn after_a_failure_reading_goes_on_behind_the_last_record() {
        env::Env::sim(1).block_on(async {
            let mut feed = feed();
            let mut seen = Vec::new();
            for _ in 0..6 {
                match feed.poll().await {
                    Ok(records) => {
                        let last = records.last().expect("records").source_offset["n"].clone();
                        seen.push(format!("{} to {last}", records.len()));
                    }
                    Err(error) => seen.push(error.to_string()),
                }
            }
            assert_eq!(seen, ["4 to 2", "2 to 3", "away", "4 to 5", "2 to 6", "away"]);
        });
    }
}
