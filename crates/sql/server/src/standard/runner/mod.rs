//! The work of an ad hoc query or a subscription. It feeds the operators a slice at a time, so that
//! it can be cancelled and shares its thread, and it waits while a batch of rows is unread.

mod inputs;
mod subscription;

use std::sync::Arc;
use std::time::Duration;

use budget::Reservation;
use env::Instant;
use sql::standard::QueryPlan;
use sql::table::{Decoder, LabelCheck, RecordFilter};
use sql::{ResultRow, Source};
use sql_dataflow::{Executor, Mode, Status};
use sql_format::Schemas;
use sql_scalar::{Error, Type, Value};

use super::Severity;
use super::reads::{OnCompaction, Stamps, StoreRows, Timeline};
use crate::error::Result;
use crate::queries::{Batches, Ending, Feed, QueryThread, query_schemas};
use crate::scan::{InputReader, SCAN_BYTES, Scan};
use crate::session::Session;
use crate::spill::SpillDirectory;
use crate::tables::TableRows;

const SLICE_RECORDS: usize = 512;
/// How long a query keeps a thread before others get it. The steps limit it where no time passes.
const TURN: Duration = Duration::from_millis(2);
const TURN_STEPS: u32 = 64;

/// Where inputs come from. They are given by their positions in the plan.
pub(super) enum Reader {
    Store(usize, Box<StoreRows>),
    Table(usize, Box<TableRows>),
    Scan(usize, Box<Scan>, OnCompaction),
    /// With a timeline, a subscription changes only at its times.
    Topics(Vec<usize>, Box<Feed>, Option<Box<Timeline>>),
}

impl Reader {
    /// About the number of its records. That of a store is not known.
    pub(super) fn size(&self) -> i64 {
        match self {
            Self::Store(..) | Self::Topics(..) => 0,
            Self::Table(_, rows) => rows.size(),
            Self::Scan(_, scan, _) => scan.size(),
        }
    }
}

struct Input {
    /// Among the executor's inputs.
    index: usize,
    source: Arc<Source>,
    reader: Arc<InputReader>,
    filter: Option<RecordFilter>,
    /// The records of the session's transaction block, which follow the committed ones.
    pending: Option<Box<TableRows>>,
}

pub(super) struct Runner {
    session: Session,
    thread: QueryThread,
    /// When its turn on the thread began, and its steps since.
    turn: (Instant, u32),
    schemas: Arc<dyn Schemas>,
    /// [`SCAN_BYTES`], while it has a scan to read.
    scan_memory: Reservation,
    executor: Box<Executor>,
    inputs: Vec<Input>,
    ordered_enums: Vec<Type>,
    is_subscription: bool,
    stamps: Stamps,
    /// Whether a subscription sends its changes. Its first rows are those at the ends of its
    /// topics, so only rows that are never retracted can be sent earlier.
    is_live: bool,
    /// Whether the result is complete, or nobody reads it.
    is_done: bool,
    has_late_rows: bool,
    has_future_rows: bool,
    has_split_key: bool,
    /// The number of unreadable records, if the session has them left out.
    skipped: Option<u64>,
    checked: Instant,
    /// Why the subscription's views did not run at the last check.
    stoppages: Vec<String>,
}

impl Runner {
    /// `memory` is what it was admitted with.
    pub(super) fn new(
        session: &Session,
        plan: &QueryPlan,
        thread: QueryThread,
        mut memory: Reservation,
    ) -> Result<Self> {
        let mode = if plan.is_subscription { Mode::Changes } else { Mode::Once };
        let scan_bytes = if plan.is_subscription { 0 } else { memory.bytes().min(SCAN_BYTES) };
        let scan_memory = memory.split_off(scan_bytes);
        let executor =
            Box::new(Executor::new(&plan.query, mode, plan.env.clone(), memory, plan.bytes_max)?);
        let schemas = query_schemas(&session.server, &session.user, Some(thread.clone()));
        let mut inputs = Vec::new();
        for input in &plan.inputs {
            let mut all = executor.inputs().iter().enumerate();
            let found = all.find(|(_, it)| it.scan.relation.id == input.id);
            let (index, read) = found.ok_or_else(|| Error::internal("an input has no scan"))?;
            let pending = session.pending.as_ref().filter(|_| !plan.is_subscription);
            let pending = pending.map(|it| it.lock().rows(&input.source, input.keys.as_deref()));
            inputs.push(Input {
                pending: pending.transpose()?.flatten(),
                filter: input.filter.clone(),
                index,
                source: Arc::clone(&input.source),
                reader: Arc::new(InputReader {
                    decoder: Decoder::new(&input.source, &read.columns, &schemas)?,
                    labels: LabelCheck::new(&input.source, &read.columns, &plan.ordered_enums),
                    batch_width: read.takes_batches().then_some(read.columns.len()),
                }),
            });
        }
        let now = session.server.env.now();
        Ok(Self {
            session: session.clone(),
            thread,
            turn: (now, 0),
            schemas,
            scan_memory,
            ordered_enums: plan.ordered_enums.clone(),
            executor,
            inputs,
            is_subscription: plan.is_subscription,
            stamps: Stamps::new(plan.options, plan.query.types().len()),
            is_live: plan.is_subscription
                && plan.query.limit.is_none()
                && plan.query.rel.is_append_only(),
            is_done: false,
            has_late_rows: false,
            has_future_rows: false,
            has_split_key: false,
            skipped: plan.skips_unreadable.then_some(0),
            checked: now,
            stoppages: Vec::new(),
        })
    }

    pub(super) fn spilling(mut self, directory: &Arc<SpillDirectory>) -> Self {
        if directory.bytes_max > 0 {
            self.executor.spill_to(directory.for_query());
        }
        self
    }

    pub(super) async fn run(mut self, readers: Vec<Reader>, out: Batches) -> Result<Ending> {
        let has_scans = readers.iter().any(|it| matches!(it, Reader::Scan(..)));
        self.scan_memory.try_resize(if has_scans { SCAN_BYTES } else { 0 })?;
        for reader in readers {
            let ended = match reader {
                _ if self.is_done => break,
                Reader::Store(input, mut store) => {
                    while !self.is_done
                        && let Some(rows) = store.next(&self.session).await?
                    {
                        let index = self.inputs[input].index;
                        self.check_stored_labels(input, &rows)?;
                        rows.into_iter().for_each(|row| self.executor.insert(index, row));
                        self.work(&out).await?;
                        self.pause().await;
                    }
                    vec![input]
                }
                Reader::Table(input, mut rows) => {
                    self.push_table(input, &mut rows, &out).await?;
                    vec![input]
                }
                Reader::Topics(inputs, mut feed, Some(mut timeline)) => {
                    Box::pin(self.follow(&inputs, &mut feed, &mut timeline, &out)).await?;
                    inputs
                }
                Reader::Topics(inputs, mut feed, None) => {
                    Box::pin(self.read(&inputs, &mut feed, &out)).await?;
                    inputs
                }
                Reader::Scan(input, mut scan, policy) => {
                    Box::pin(self.scan(input, &mut scan, policy, &out)).await?;
                    vec![input]
                }
            };
            for input in ended {
                if let Some(mut pending) = self.inputs[input].pending.take() {
                    self.push_table(input, &mut pending, &out).await?;
                }
                self.executor.end(self.inputs[input].index);
            }
            self.work(&out).await?;
        }
        self.scan_memory.shrink(usize::MAX);
        if let Some(count @ 2..) = self.skipped {
            let message = format!("{count} unreadable records were skipped");
            self.session.notices.push(Severity::Warning, message);
        }
        self.stamps.begin(self.session.server.env.clock().wall_ms());
        self.executor.finish();
        self.work(&out).await?;
        self.end_change(&out).await;
        Ok(Ending::Completed)
    }

    /// Runs the operators until they need input.
    async fn work(&mut self, out: &Batches) -> Result<()> {
        while !self.is_done {
            let mut changes = Vec::new();
            let status = self.executor.run(&mut changes)?;
            if let Some(warning) = self.executor.split_key()
                && !std::mem::replace(&mut self.has_split_key, true)
            {
                self.session.notices.push(Severity::Warning, warning.to_owned());
            }
            let rows: Vec<_> = changes
                .into_iter()
                .filter_map(|(values, weight)| self.result(values, weight))
                .collect();
            let is_unread = !rows.is_empty() && out.send(rows).await.is_err();
            self.is_done = is_unread || matches!(status, Status::Done);
            if !matches!(status, Status::Busy) {
                break;
            }
            self.pause().await;
        }
        Ok(())
    }

    /// Ends a step. After its first turn, a query goes on among the workers.
    async fn pause(&mut self) {
        let ((began, steps), env) = (&mut self.turn, &self.session.server.env);
        *steps += 1;
        if *steps >= TURN_STEPS || env.now() >= *began + TURN {
            if self.thread.has_left() {
                tokio::task::yield_now().await;
            } else {
                self.thread.leave().await;
            }
            self.turn = (env.now(), 0);
        }
    }

    fn result(&mut self, values: Vec<Value>, weight: i64) -> Option<ResultRow> {
        let values =
            if self.is_subscription { self.stamps.row(values, weight) } else { Some(values) };
        values.map(|values| ResultRow { values, tombstone: false })
    }
}
