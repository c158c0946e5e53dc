//! Queries that run in the server's memory on records that it feeds them: push queries, and pull
//! queries on streams. They need no consumer group and no internal topics.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use sql_syntax::{Query, SelectItem, SourceKind};
use sql_types::{SqlType, Value};
use streams_core::{
    ErrorKind, ErrorResponse, Header, OffsetReset, RawRecord, TaskConfig, TaskCounters, Topology,
    TopologyTestDriver,
};

use crate::analyze::{KeyPart, Projection};
use crate::error::{Result, reject};
use crate::logical::{Node, Step};
use crate::planner::Context;
use crate::query::{Options, check_distinct_topics};
use crate::run::{Builder, Key, KeyRef, Row};
use crate::settings::{
    FAIL_ON_DESERIALIZATION, PUSH_V2, STREAM_PULL_QUERIES, TRANSIENT_STATE_BYTES,
};
use crate::{
    Column, Explanation, Hooks, Merger, ResultColumn, ResultRow, Role, RunError, WindowInfo,
    explain,
};

#[derive(Clone, Debug)]
pub struct InputRecord {
    pub topic: Arc<str>,
    pub partition: i32,
    pub offset: i64,
    pub timestamp: i64,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<(String, Option<Bytes>)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    pub topic: String,
    pub from_beginning: bool,
}

pub struct LocalPlan {
    pub columns: Vec<ResultColumn>,
    /// Feed every partition of these topics, the record with the smallest timestamp first.
    pub inputs: Vec<Input>,
    /// A pull query: read up to the present end offsets, then call [`LocalQuery::finish`].
    pub bounded: bool,
    pub limit: Option<u64>,
    /// ksqlDB would run it as a scalable push query.
    pub scalable: bool,
    pub sources: Vec<String>,
    root: Node,
    /// It returns `*` or a struct.
    is_whole: bool,
    /// For a table, what each column holds in a tombstone. A stream's null values give no row.
    tombstone: Option<Vec<Option<KeyPart>>>,
    window: Option<WindowInfo>,
    merger: Merger,
    options: Options,
    state_bytes_max: usize,
}

pub struct LocalQuery {
    driver: TopologyTestDriver,
    results: Arc<Mutex<Results>>,
    merger: Merger,
    drops_null_keys: bool,
    is_guessed: bool,
    now_ms: i64,
    state_bytes_max: usize,
}

/// What the topology has emitted.
#[derive(Default)]
struct Results {
    rows: Vec<ResultRow>,
    /// A bounded aggregation returns only the last row of each group, in the order of the groups'
    /// first records. These are their positions in `groups`.
    positions: HashMap<Key, usize>,
    groups: Vec<Option<Row>>,
    /// Roughly, and without what nested values point to.
    group_bytes: usize,
}

impl Results {
    fn update_group(&mut self, key: &Key, row: Option<&Row>) {
        let position = *self.positions.entry(key.clone()).or_insert_with(|| {
            self.group_bytes += 2 * size_of::<Key>() + row.map_or(0, |row| size_of_val(&row[..]));
            self.groups.push(None);
            self.groups.len() - 1
        });
        self.groups[position] = row.cloned();
    }
}

impl LocalPlan {
    pub(crate) fn new(
        context: &Context<'_>,
        query: &Query,
        projection: Projection,
    ) -> Result<Self> {
        let (settings, bounded) = (context.settings, query.emit.is_none());
        if bounded && !settings.is_on(&STREAM_PULL_QUERIES) {
            reject!(
                "Pull queries on streams are disabled. Please set {}=true to enable this feature.",
                STREAM_PULL_QUERIES.name
            );
        }
        let merger = Merger::new(query, &projection)?;
        let outputs = projection.outputs.iter();
        let columns = outputs.clone().map(|output| ResultColumn {
            name: output.name.to_string(),
            sql_type: output.sql_type.clone(),
            is_key: false,
        });
        let columns: Vec<_> = columns.collect();
        let is_struct = |ty: &SqlType| matches!(ty, SqlType::Struct(_));
        let is_whole = query.select.iter().any(|item| !matches!(item, SelectItem::Single { .. }))
            || columns.iter().any(|column| column.sql_type.contains(&is_struct));
        let is_table = projection.relation.kind == SourceKind::Table;
        let tombstone = is_table.then(|| outputs.map(|output| output.key_part).collect());
        let relation = projection.into_relation();
        let sources = relation.node.sources();
        check_distinct_topics(&sources)?;
        let mut options = Options::new(context, &relation.node);
        let is_guessed = sources.iter().any(|source| source.value.is_guessed);
        options.fails_on_deserialization |=
            is_guessed && !settings.is_overridden(&FAIL_ON_DESERIALIZATION);
        let input = |source: &Arc<crate::Source>| Input {
            topic: source.topic.clone(),
            from_beginning: bounded
                || options.reset.map_or(source.kind == SourceKind::Table, |reset| {
                    reset == OffsetReset::Earliest
                }),
        };
        let inputs: Vec<_> = sources.iter().map(input).collect();
        let scalable = settings.is_on(&PUSH_V2)
            && query.partition_by.is_empty()
            && matches!(relation.node.last_steps().0, Node::Read(_) | Node::Table { .. })
            && matches!(&inputs[..], [only] if !only.from_beginning)
            && context.catalog.writers(&sources[0].name).count() == 1;
        let state_bytes_max =
            settings.count(&TRANSIENT_STATE_BYTES).and_then(|max| max.try_into().ok());
        Ok(LocalPlan {
            columns,
            inputs,
            bounded,
            limit: query.limit.and_then(|limit| limit.try_into().ok()),
            scalable,
            sources: sources.iter().map(|source| source.name.to_string()).collect(),
            root: without_needless_table(relation.node),
            is_whole,
            tombstone,
            window: relation.window,
            merger,
            options,
            state_bytes_max: state_bytes_max.unwrap_or(usize::MAX),
        })
    }

    fn topology(&self, hooks: &Hooks, results: Arc<Mutex<Results>>) -> Result<Topology> {
        let tombstone = self.tombstone.clone();
        let keeps_last_rows = self.bounded && tombstone.is_some();
        Builder::new(hooks, None, None).transient(
            &self.root,
            self.is_whole,
            move |key: Option<&Key>, row: Option<&Row>| {
                if let Some(key) = key.filter(|_| keeps_last_rows) {
                    return results.lock().update_group(key, row);
                }
                let row = match (row, &tombstone) {
                    (Some(row), _) => ResultRow { values: row.clone(), tombstone: false },
                    (None, Some(parts)) => {
                        ResultRow { values: key_columns(parts, KeyRef::of(key)), tombstone: true }
                    }
                    (None, None) => return,
                };
                results.lock().rows.push(row);
            },
        )
    }

    /// # Errors
    /// The topology cannot be built.
    pub fn start(&self, hooks: &Hooks, now_ms: i64) -> Result<LocalQuery> {
        let results = Arc::default();
        let topology = self.topology(hooks, Arc::clone(&results))?;
        let response = if self.options.fails_on_deserialization {
            ErrorResponse::Fail
        } else {
            ErrorResponse::Continue
        };
        let config = TaskConfig {
            deserialization_handler: Arc::new(response),
            late_record_listener: Some(hooks.late_record_listener()),
            ..TaskConfig::default()
        };
        let mut driver = TopologyTestDriver::with_config(&topology, "transient", config, now_ms)
            .map_err(|error| crate::Error::Rejected(error.to_string()))?;
        driver.discard_internal_topics();
        if let Some(timeout) = self.options.idle_timeout_ms {
            driver.advance_stream_time_when_idle(Duration::from_millis(timeout.unsigned_abs()));
        }
        // ksqlDB drops records without a key in scalable push queries only.
        let drops_null_keys = self.scalable && self.root.sources()[0].key_count() > 0;
        let (merger, state_bytes_max) = (self.merger.clone(), self.state_bytes_max);
        let is_guessed = self.root.sources().iter().any(|source| source.value.is_guessed);
        Ok(LocalQuery {
            driver,
            results,
            merger,
            drops_null_keys,
            is_guessed,
            now_ms,
            state_bytes_max,
        })
    }

    pub fn explain(&self) -> Explanation {
        let topology = self.topology(&Hooks::none(), Arc::default());
        Explanation {
            fields: self.columns.iter().map(ResultColumn::to_column).collect(),
            sources: self.sources.clone(),
            sinks: Vec::new(),
            execution_plan: explain::plan(&self.root, None),
            topology: topology
                .map_or_else(|error| error.to_string(), |topology| topology.describe()),
            window_type: self.window.map(|window| window.kind),
        }
    }
}

impl ResultColumn {
    pub(crate) fn to_column(&self) -> Column {
        let role = if self.is_key { Role::Key } else { Role::Value };
        Column { name: self.name.as_str().into(), sql_type: self.sql_type.clone(), role }
    }
}

/// The changes of a table need its old rows only to be filtered or expired.
fn without_needless_table(root: Node) -> Node {
    if let Node::Steps { input, steps } = &root
        && let Node::Table { input, store } = &**input
        && store.ttl_ms.is_none()
        && !steps.iter().any(|step| matches!(step, Step::Filter(_)))
    {
        return Node::Steps { input: input.clone(), steps: steps.clone() };
    }
    root
}

fn key_columns(parts: &[Option<KeyPart>], key: KeyRef<'_>) -> Vec<Value> {
    let [start, end] = key.bounds();
    let value = |part: &Option<KeyPart>| match part {
        Some(KeyPart::Column(index)) => key.column(*index),
        Some(KeyPart::WindowStart) => start.clone(),
        Some(KeyPart::WindowEnd) => end.clone(),
        None => Value::Null,
    };
    parts.iter().map(value).collect()
}

impl LocalQuery {
    /// Processes a record, and appends its results to `out`.
    ///
    /// # Errors
    /// The query failed, or its state exceeds `ksql.query.transient.state.max.bytes`.
    pub fn feed(&mut self, record: &InputRecord, out: &mut Vec<ResultRow>) -> Result<(), RunError> {
        if self.limit_reached() || (self.drops_null_keys && record.key.is_none()) {
            return Ok(());
        }
        let header = |(key, value): &(String, Option<Bytes>)| Header {
            key: key.clone(),
            value: value.clone(),
        };
        let raw = RawRecord {
            offset: record.offset,
            timestamp: record.timestamp,
            key: record.key.clone(),
            value: record.value.clone(),
            headers: record.headers.iter().map(header).collect(),
        };
        let result = self.driver.pipe_from(&record.topic, record.partition, raw);
        result.map_err(|error| self.failure(error))?;
        self.drain(out);
        if self.driver.state_bytes() + self.results.lock().group_bytes > self.state_bytes_max {
            return Err(RunError(format!(
                "The state of the query exceeds {} ({} bytes). Use CREATE TABLE AS SELECT or CREATE STREAM AS \
                 SELECT, which keep their state on disk.",
                TRANSIENT_STATE_BYTES.name, self.state_bytes_max
            )));
        }
        Ok(())
    }

    fn failure(&self, error: streams_core::Error) -> RunError {
        if !self.is_guessed || error.kind() != ErrorKind::Deserialization {
            return error.into();
        }
        RunError(format!(
            "A record does not fit the columns that were inferred for the topic: {error}. \
             Select only columns that fit, declare a stream with the right ones, or SET '{}'='false' to skip such records.",
            FAIL_ON_DESERIALIZATION.name
        ))
    }

    /// Tells it the time, which closes windows on idle input.
    ///
    /// # Errors
    /// The query failed.
    pub fn tick(&mut self, now_ms: i64, out: &mut Vec<ResultRow>) -> Result<(), RunError> {
        if let Ok(elapsed) = u64::try_from(now_ms.saturating_sub(self.now_ms)) {
            self.now_ms = now_ms;
            self.driver.advance_wall_clock(Duration::from_millis(elapsed))?;
            self.drain(out);
        }
        Ok(())
    }

    /// Appends the rows that an aggregation or ORDER BY held back.
    ///
    /// # Errors
    /// There were records, but none could be read: an empty result would hide a wrong format.
    pub fn finish(&mut self, out: &mut Vec<ResultRow>) -> Result<(), RunError> {
        let TaskCounters { processed, deserialization_errors: skipped, .. } =
            *self.driver.counters();
        if let Some(first) = self.driver.take_skipped().first().filter(|_| processed == 0) {
            return Err(RunError(format!(
                "None of the {skipped} records could be read. Check the stream's formats and columns. The first error: {first}"
            )));
        }
        let groups = std::mem::take(&mut *self.results.lock()).groups;
        groups.into_iter().flatten().for_each(|row| self.merger.push(row, out));
        self.merger.finish(out);
        Ok(())
    }

    pub fn limit_reached(&self) -> bool {
        self.merger.is_done()
    }

    fn drain(&mut self, out: &mut Vec<ResultRow>) {
        self.results.lock().rows.drain(..).for_each(|row| self.merger.push_row(row, out));
    }
}
