//! The task of an ad hoc query or a subscription. It feeds the operators a slice at a time, so that
//! it can be cancelled and shares its thread, and it waits while a batch of rows is unread.

use std::borrow::Borrow;
use std::sync::Arc;
use std::time::Duration;

use env::Instant;
use sql::standard::QueryPlan;
use sql::table::{Decoded, Decoder, LabelCheck, RecordFilter};
use sql::{InputRecord, ResultRow, Source};
use sql_dataflow::{Executor, Mode, Moment, Status, Unreadable, Upsert};
use sql_format::standard::is_schema_change;
use sql_scalar::{Error, Type, Value, code};

use super::Severity;
use super::reads::{OnCompaction, Stamps, StoreRows, Timeline, check_compaction};
use crate::error::{ApiError, Result};
use crate::queries::{Batches, Ending, Feed, writer_schemas};
use crate::session::Session;
use crate::spill::SpillDirectory;
use crate::staleness::{Asked, TableVersions};

const SKIP_HINT: &str =
    "Exclude it by _partition and _offset, or set ksql.fail.on.deserialization.error to false.";
const SLICE_RECORDS: usize = 512;
/// How often a scan reads on past its bound, if the cleaner keeps overtaking it.
const EXTENSIONS_MAX: usize = 8;
const POLL_TIMEOUT: Duration = Duration::from_millis(500);
/// How often a subscription looks whether its views still run.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Where inputs come from. They are given by their positions in the plan.
pub(super) enum Reader {
    Store(usize, Box<StoreRows>),
    Records(usize, Vec<InputRecord>),
    Scan(usize, Box<Feed>, OnCompaction),
    /// With a timeline, a subscription changes only at its times.
    Topics(Vec<usize>, Box<Feed>, Option<Box<Timeline>>),
}

impl Reader {
    /// About the number of its records. That of a store is not known.
    pub(super) fn size(&self) -> i64 {
        match self {
            Self::Store(..) => 0,
            Self::Records(_, records) => records.len() as i64,
            Self::Scan(_, feed, _) | Self::Topics(_, feed, _) => feed.backlog(),
        }
    }
}

struct Input {
    /// Among the executor's inputs.
    index: usize,
    source: Arc<Source>,
    decoder: Decoder,
    labels: LabelCheck,
    filter: Option<RecordFilter>,
    /// The records of the session's transaction block, which follow the committed ones.
    pending: Vec<Arc<InputRecord>>,
}

pub(super) struct Runner {
    session: Session,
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
    pub(super) fn new(session: &Session, plan: &QueryPlan) -> Result<Self> {
        let mode = if plan.is_subscription { Mode::Changes } else { Mode::Once };
        let executor =
            Box::new(Executor::new(&plan.query, mode, plan.env.clone(), plan.bytes_max)?);
        let (schemas, mut inputs) = (writer_schemas(&session.server, &session.user), Vec::new());
        for input in &plan.inputs {
            let mut all = executor.inputs().iter().enumerate();
            let found = all.find(|(_, it)| it.scan.relation.id == input.id);
            let (index, read) = found.ok_or_else(|| Error::internal("an input has no scan"))?;
            let pending = session.pending.as_ref().filter(|_| !plan.is_subscription);
            let pending = pending.map(|it| it.lock().records(&input.source, input.keys.as_deref()));
            inputs.push(Input {
                pending: pending.unwrap_or_default(),
                filter: input.filter.clone(),
                labels: LabelCheck::new(&input.source, &read.columns, &plan.ordered_enums),
                index,
                source: Arc::clone(&input.source),
                decoder: Decoder::new(&input.source, &read.columns, &schemas)?,
            });
        }
        Ok(Self {
            session: session.clone(),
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
            checked: session.server.env.now(),
            stoppages: Vec::new(),
        })
    }

    /// Half of the memory stays for what cannot be spilled, and for the allocator's overhead.
    pub(super) fn spilling(mut self, directory: &Arc<SpillDirectory>, bytes_max: usize) -> Self {
        if directory.bytes_max > 0 {
            self.executor.spill_to(Arc::<SpillDirectory>::clone(directory), bytes_max / 2);
        }
        self
    }

    pub(super) async fn run(mut self, readers: Vec<Reader>, out: Batches) -> Result<Ending> {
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
                    }
                    vec![input]
                }
                Reader::Records(input, records) => {
                    self.push_all(input, &records, &out).await?;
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
                Reader::Scan(input, feed, policy) => {
                    Box::pin(self.scan(input, feed, policy, &out)).await?;
                    vec![input]
                }
            };
            for input in ended {
                let pending = std::mem::take(&mut self.inputs[input].pending);
                self.push_all(input, &pending, &out).await?;
                self.executor.end(self.inputs[input].index);
            }
            self.work(&out).await?;
        }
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

    /// Reads a topic up to its bound, and further if compaction may have displaced some of its rows.
    async fn scan(
        &mut self,
        input: usize,
        mut feed: Box<Feed>,
        policy: OnCompaction,
        out: &Batches,
    ) -> Result<()> {
        let mut extensions = if policy == OnCompaction::ReadOn { EXTENSIONS_MAX } else { 0 };
        loop {
            Box::pin(self.read(&[input], &mut feed, out)).await?;
            if !feed.is_caught_up() {
                return Ok(());
            }
            if extensions == 0 {
                return Box::pin(check_compaction(&self.session, &mut feed)).await;
            }
            let Some(rest) = Box::pin(feed.extended()).await? else { return Ok(()) };
            feed = rest;
            extensions -= 1;
        }
    }

    /// Queues a slice of records. Returns their number.
    fn take_slice(&mut self, inputs: &[usize], feed: &mut Feed) -> Result<usize> {
        let mut count = 0;
        while count < SLICE_RECORDS
            && let Some(record) = feed.pop()
        {
            for input in inputs {
                if inputs.len() == 1 || *self.inputs[*input].source.topic == *record.topic {
                    self.push(*input, &record)?;
                }
            }
            count += 1;
        }
        Ok(count)
    }

    /// Runs a subscription from one logical time to the next.
    async fn follow(
        &mut self,
        inputs: &[usize],
        feed: &mut Feed,
        timeline: &mut Timeline,
        out: &Batches,
    ) -> Result<()> {
        let sources = Vec::from_iter(self.inputs.iter().map(|it| Arc::clone(&it.source)));
        let mut versions =
            Box::pin(self.session.server.captured_tables(&sources, Asked::Lately)).await.versions;
        while !self.is_done {
            Box::pin(self.check_views()).await?;
            Box::pin(feed.check_if_due()).await?;
            let timeout = self.wait_max();
            let Some(time_ms) = Box::pin(timeline.next(&self.session, timeout)).await? else {
                continue;
            };
            if !Box::pin(is_between_loads(&self.session, &sources, &mut versions)).await? {
                continue;
            }
            for (topic, bound) in &timeline.bounds {
                Box::pin(feed.set_bound(topic, bound)).await?;
            }
            if let Some(awaited_ms) = self.executor.awaited_ms() {
                Box::pin(feed.cover(awaited_ms)).await?;
            }
            self.stamps.begin(time_ms);
            loop {
                let count = self.take_slice(inputs, feed)?;
                let is_whole = feed.is_caught_up();
                if is_whole || self.is_live && !self.stamps.has_snapshot() {
                    self.flush(feed, time_ms, feed.complete_ms());
                }
                self.work(out).await?;
                if is_whole || self.is_done {
                    break;
                }
                if count < SLICE_RECORDS {
                    feed.fill(POLL_TIMEOUT).await?;
                } else {
                    tokio::task::yield_now().await;
                }
            }
            self.is_live = true;
            self.end_change(out).await;
        }
        Ok(())
    }

    async fn end_change(&mut self, out: &Batches) {
        if let Some(values) = self.stamps.end() {
            self.is_done |= out.send(vec![ResultRow { values, tombstone: false }]).await.is_err();
        }
    }

    async fn read(&mut self, inputs: &[usize], feed: &mut Feed, out: &Batches) -> Result<()> {
        loop {
            let count = self.take_slice(inputs, feed)?;
            self.is_live |= self.is_subscription && feed.is_caught_up();
            if self.is_live {
                if let Some(time_ms) = self.executor.awaited_ms() {
                    Box::pin(feed.cover(time_ms)).await?;
                }
                let (now_ms, complete_ms) =
                    (self.session.server.env.clock().wall_ms(), feed.complete_ms());
                self.stamps.begin(now_ms);
                self.flush(feed, now_ms, complete_ms);
                Box::pin(self.check_views()).await?;
            }
            self.work(out).await?;
            if self.stamps.has_snapshot() || self.is_live && feed.is_caught_up() {
                self.end_change(out).await;
            }
            if self.is_done || !self.is_subscription && feed.is_caught_up() {
                return Ok(());
            }
            if count < SLICE_RECORDS {
                let timeout = self.wait_max();
                feed.fill(timeout).await?;
            } else {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Moves the clock and the watermarks of a subscription, and makes it yield its changes.
    fn flush(&mut self, feed: &Feed, now_ms: i64, complete_ms: Option<i64>) {
        let mut partitions = vec![usize::MAX; self.executor.inputs().len()];
        for input in &self.inputs {
            partitions[input.index] = feed.partition_count(&input.source.topic);
        }
        self.executor.set_time(Moment { now_ms, complete_ms, partitions });
        if self.executor.future_rows() > 0 && !std::mem::replace(&mut self.has_future_rows, true) {
            let message = "a row is more than a day ahead of its record's timestamp, so it has not \
                           moved the watermark";
            self.session.notices.push(Severity::Warning, message.to_owned());
        }
        if self.executor.late_rows() > 0 && !std::mem::replace(&mut self.has_late_rows, true) {
            let message = "the subscription leaves out rows that are behind the watermark";
            self.session.notices.push(Severity::Warning, message.to_owned());
        }
        self.executor.flush();
    }

    /// Returns how long to wait for records: no longer than until the clock changes a row.
    fn wait_max(&self) -> Duration {
        let Some(due) = self.executor.timer_ms().filter(|_| self.is_live) else {
            return POLL_TIMEOUT;
        };
        let left = due - self.session.server.env.clock().wall_ms();
        Duration::from_millis(left.max(10).unsigned_abs()).min(POLL_TIMEOUT)
    }

    async fn push_all(
        &mut self,
        input: usize,
        records: &[impl Borrow<InputRecord> + Sync],
        out: &Batches,
    ) -> Result<()> {
        for slice in records.chunks(SLICE_RECORDS) {
            if self.is_done {
                break;
            }
            slice.iter().try_for_each(|record| self.push(input, record.borrow()))?;
            self.work(out).await?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// A view's store has whole rows.
    fn check_stored_labels(&self, input: usize, rows: &[Vec<Value>]) -> Result<()> {
        let Some(first) = rows.first().filter(|_| !self.ordered_enums.is_empty()) else {
            return Ok(());
        };
        let columns = Vec::from_iter(0..first.len());
        let labels = LabelCheck::new(&self.inputs[input].source, &columns, &self.ordered_enums);
        let unknown = rows.iter().find_map(|row| labels.unknown(row));
        unknown.map_or(Ok(()), |column| Err(new_label(column)))
    }

    fn push(&mut self, input: usize, record: &InputRecord) -> Result<()> {
        let Input { index, decoder, labels, filter, .. } = &self.inputs[input];
        let InputRecord { timestamp: time_ms, partition, offset, .. } = *record;
        let upsert = |key, row| Upsert { key, row, time_ms, partition, offset };
        let unavailable = |error| ApiError::server(unreadable(record, &error));
        match decoder.decode_input(record) {
            Ok(None) => {}
            Ok(Some(Decoded { key, row })) => {
                if let Some(column) = row.as_ref().and_then(|row| labels.unknown(row)) {
                    if !labels.is_history(time_ms) {
                        return Err(new_label(column));
                    }
                    self.session.notices.push(Severity::Warning, former_label(column));
                }
                self.executor.push(*index, upsert(key, row));
            }
            Err(error @ sql_format::Error::Unavailable(_)) => return Err(unavailable(error)),
            Err(_) if filter.as_ref().is_some_and(|it| it.excludes(record)) => {}
            // To skip it would leave out, or retract, every row that the database writes again.
            Err(error) if is_schema_change(&error) => {
                let reason = unreadable(record, &error);
                return Err(Error::new(code::DATA_EXCEPTION, reason).into());
            }
            Err(error) => {
                let what = decoder.identify_input(record).map_err(unavailable)?;
                let reason = unreadable(record, &error);
                let Some(count) = self.skipped.as_mut().filter(|_| !what.is_change()) else {
                    let rejected =
                        self.executor.reject(*index, &upsert(Vec::new(), None), &what, reason);
                    return rejected.map_err(|it| it.with_hint(SKIP_HINT).into());
                };
                *count += 1;
                if *count == 1 {
                    let message = format!("unreadable records are skipped: {reason}");
                    self.session.notices.push(Severity::Warning, message);
                }
                // The key's earlier row is no longer current.
                if let Unreadable::Value(key) = what {
                    self.executor.push(*index, upsert(key, None));
                }
            }
        }
        Ok(())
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
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    fn result(&mut self, values: Vec<Value>, weight: i64) -> Option<ResultRow> {
        let values =
            if self.is_subscription { self.stamps.row(values, weight) } else { Some(values) };
        values.map(|values| ResultRow { values, tombstone: false })
    }

    /// Warns once of each view that has stopped, and of each parked table, since silence would look
    /// like idle input. A client that cannot be warned gets an error.
    async fn check_views(&mut self) -> Result<()> {
        let (session, now) = (&self.session, self.session.server.env.now());
        if now < self.checked + CHECK_INTERVAL {
            return Ok(());
        }
        let (snapshot, mut stoppages) = (session.server.commands.snapshot(), Vec::new());
        let stopped = |reason| Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, reason);
        for Input { source, .. } in &self.inputs {
            if source.is_materialized_view()
                && snapshot.catalog.sources().all(|it| it.topic != source.topic)
            {
                return Err(stopped("a view of the subscription was dropped".to_owned()).into());
            }
            // A view waits for its tables, but the events of a load are no states of the table.
            if let Some(fault) = Box::pin(session.table_fault(source)).await {
                return Err(stopped(fault.text).into());
            }
            let mut inputs = Vec::new();
            for query in snapshot.catalog.upstream(source) {
                stoppages.extend(session.stoppage(&query).await);
                stoppages.extend(Box::pin(session.row_failure(source, &query)).await);
                inputs.extend(query.sources.iter().cloned());
            }
            for input in inputs {
                let fault = Box::pin(session.table_fault(&input)).await;
                stoppages.extend(fault.filter(|it| !it.is_loading).map(|it| it.text));
            }
        }
        for reason in stoppages.iter().filter(|it| !self.stoppages.contains(it)) {
            let message = format!("the subscription is stalled: {reason}");
            if session.wait_max.is_some() {
                return Err(stopped(message).into());
            }
            session.notices.push(Severity::Warning, message);
        }
        (self.checked, self.stoppages) = (now, stoppages);
        Ok(())
    }
}

/// Returns whether no source has loaded one of these tables since it had the `versions`, and updates
/// those. Fails while it does, since the events of a load are no states of the table.
async fn is_between_loads(
    session: &Session,
    sources: &[Arc<Source>],
    versions: &mut TableVersions,
) -> Result<bool> {
    let tables = session.current_tables(sources).await?;
    for source in sources.iter().filter(|it| tables.stale.contains_key(&it.topic)) {
        if let Some(fault) = Box::pin(session.table_fault(source)).await {
            return Err(Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, fault.text).into());
        }
    }
    let is_between = tables.are_current_since(versions);
    versions.extend(tables.versions);
    Ok(is_between)
}

fn new_label(column: &str) -> ApiError {
    let message = format!("column \"{column}\" has a label whose place in its enum is unknown");
    let hint = "Run the query again. If it reads a materialized view, first run its CREATE OR \
                REPLACE again, by which it learns new labels.";
    Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_hint(hint).into()
}

/// A later record of its key may have replaced the row.
fn former_label(column: &str) -> String {
    format!("column \"{column}\" has a label that its enum no longer has, and which sorts last")
}

fn unreadable(record: &InputRecord, error: &sql_format::Error) -> String {
    let InputRecord { topic, partition, offset, .. } = record;
    format!(
        "cannot read the record at offset {offset} of partition {partition} of topic {topic}: {error}"
    )
}
