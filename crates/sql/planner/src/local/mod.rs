//! Queries that run in the server's memory on records that it feeds them: push queries, and pull
//! queries on streams. They need no consumer group and no internal topics.

mod driver;
mod output;
mod query;

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use sql_syntax::{Query, Relation, SelectItem, SourceKind};
use sql_types::{SqlType, Value};
use streams_core::{OffsetReset, Topology};

use self::output::{Output, Results};
pub use self::query::{Event, LocalQuery};
use crate::analyze::{KeyPart, Projection};
use crate::error::{Result, reject};
use crate::logical::{Node, Step};
use crate::planner::Context;
use crate::query::{Options, check_distinct_topics};
use crate::run::{Builder, KeyRef, Log, Pipeline, Row};
use crate::settings::{FAIL_ON_DESERIALIZATION, PUSH_V2, STREAM_PULL_QUERIES};
use crate::{Column, Explanation, Hooks, Merger, ResultColumn, Role, WindowInfo, explain};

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
    /// Feed every partition of these topics, in the [`Event::order`].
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
    empty_row: Option<Row>,
    merger: Merger,
    options: Options,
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
        let merger = Merger::new(query, &projection, settings)?;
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

        Ok(LocalPlan {
            columns,
            inputs,
            bounded,
            limit: query.limit.and_then(|limit| limit.try_into().ok()),
            scalable,
            sources: sources.iter().map(|source| source.name.to_string()).collect(),
            empty_row: empty_row(query, &relation.node),
            root: without_needless_table(relation.node),
            is_whole,
            tombstone,
            window: relation.window,
            merger,
            options,
        })
    }

    fn topology(&self, hooks: &Hooks, results: Arc<Mutex<Results>>) -> Result<Topology> {
        let tombstone = self.tombstone.clone();
        let keeps_last_rows = self.bounded && tombstone.is_some();
        let output = Output { results, tombstone, keeps_last_rows };
        Builder::new(hooks, None, None).transient(&self.root, self.is_whole, |stream| {
            _ = stream.process_values(move || output.clone(), &[]);
        })
    }

    pub fn has_idle_timeout(&self) -> bool {
        self.options.idle_timeout_ms.is_some()
    }

    /// Returns whether its result depends on the order of the records of different partitions.
    pub fn is_ordered(&self) -> bool {
        let mut is_ordered = false;
        self.root
            .walk(&mut |node| is_ordered |= matches!(node, Node::Aggregate(_) | Node::Join(_)));
        is_ordered
    }

    pub fn explain(&self) -> Explanation {
        let topology = self.topology(&Hooks::none(), Results::new(self.merger.clone()));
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

/// Returns the result of aggregates without GROUP BY over no rows. With HAVING, a missing result
/// would not prove that there were none.
fn empty_row(query: &Query, root: &Node) -> Option<Row> {
    let (Node::Aggregate(aggregation), steps) = root.last_steps() else { return None };
    let is_total = query.group_by.is_empty() && query.window.is_none() && query.having.is_none();
    if !is_total || query.emit.is_some() || matches!(query.from.relation, Relation::Subquery(_)) {
        return None;
    }
    let state = aggregation.aggregates.iter().map(sql_expr::Aggregate::initial).collect();
    let key = KeyRef { values: &[Value::Integer(1)], window: None };
    Pipeline::new(steps.to_vec(), Log::NONE).evaluate(key, state).ok()?
}
