//! Pull queries on tables: which keys to look up in which store, and what to do with the rows.

mod keys;
mod materialized;
mod prepared;
mod view;

use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use sql_syntax::{ExprKind, Query, SelectItem};
use sql_types::Value;
use streams_core::StateStore;

use self::keys::Lookup;
pub use self::materialized::IndexLookup;
pub use self::prepared::{LookupText, PreparedLookup};
pub use self::view::ScanPosition;
pub(crate) use self::view::View;
use crate::analyze::{Output, Projection};
use crate::error::{Result, reject};
use crate::logical::{Node, Step};
use crate::planner::Context;
use crate::results::row_bytes;
use crate::run::{Dataflow, Log, Pipeline};
use crate::{Explanation, Merger, ResultColumn, RunError, Source, explain};

pub(crate) const HINT: &str = "\nAdd EMIT CHANGES if you intended to issue a push query.";

/// A chunk of a scan ends once its rows take this much memory.
const CHUNK_BYTES: usize = 4 << 20;

/// The largest LIMIT with which the servers of every release sort a chunk.
const PEER_SORT_ROWS_MAX: i32 = 100_000;

#[derive(Clone)]
pub struct PullPlan {
    pub columns: Vec<ResultColumn>,
    /// The persistent query that holds the table.
    pub query_id: String,
    pub store: String,
    /// The table's topic, for authorization.
    pub topic: String,
    /// `None` if every partition has to be scanned.
    pub keys: Option<Vec<PullKey>>,
    /// What other servers are asked for their chunks, if not the statement itself.
    pub peer_text: Option<String>,
    source: Arc<Source>,
    reading: Reading,
    /// In a plan of a [`PreparedLookup`], the positions of a row that are compared with the key in
    /// place of the filter. Otherwise empty.
    checked_key: Range<usize>,
    merger: Merger,
}

#[derive(Clone)]
enum Reading {
    /// A table of ksqlDB's, and the steps of the query.
    Table(Arc<View>, Pipeline),
    /// The rows of a materialized view.
    Rows(Arc<Dataflow>, Option<IndexLookup>),
    /// How many rows of a materialized view fail.
    Failing(Arc<Dataflow>),
    /// The error of one of them.
    FirstFailure,
}

#[derive(Clone)]
pub struct PullKey {
    /// The bytes whose murmur2 hash chooses the store's partition; `None` if it can be any.
    pub routing: Option<Bytes>,
    lookup: Lookup,
}

pub(crate) fn check_clauses(query: &Query, may_aggregate: bool) -> Result<()> {
    let clauses = [
        ("JOIN", !query.joins.is_empty()),
        ("WINDOW", query.window.is_some() && !may_aggregate),
        ("GROUP BY", !query.group_by.is_empty() && !may_aggregate),
        ("PARTITION BY", !query.partition_by.is_empty()),
        ("HAVING", query.having.is_some() && !may_aggregate),
    ];
    if let Some((clause, _)) = clauses.iter().find(|(_, is_used)| *is_used) {
        reject!(at query.position, "Pull queries don't support {clause} clauses.{HINT}");
    }
    if query.emit.is_some() {
        reject!(at query.position, "A subquery of a pull query cannot have EMIT.");
    }
    Ok(())
}

impl PullPlan {
    pub(crate) fn new(
        context: &Context<'_>,
        query: &Query,
        projection: Projection,
    ) -> Result<Self> {
        let merger = Merger::new(query, &projection, context.settings)?;
        let columns = projection.outputs.iter().map(result_column).collect();
        let peer_text = peer_text(query, &projection);
        let root = projection.into_relation().node;
        let source = root.sources().swap_remove(0);
        let creator = context.catalog.creator(&source).map(|query| query.plan()).transpose()?;
        let Some((creator, view)) = creator.and_then(|query| Some((query, query.view.clone()?)))
        else {
            reject!(
                "The `{0}` table isn't queryable. To derive a queryable table, you can do 'CREATE TABLE \
                 QUERYABLE_{0} AS SELECT * FROM {0}'.{HINT}",
                source.name
            );
        };
        let Node::Steps { steps, .. } = root else { reject!("The query has no projection.") };
        let filter = steps
            .first()
            .and_then(|step| if let Step::Filter(test) = step { Some(&test.expr) } else { None });
        let lookups = keys::plan(context, &source, filter)?.filter(|_| view.can_look_up());
        let key = |lookup: Lookup| PullKey { routing: view.routing(&lookup.key), lookup };
        Ok(PullPlan {
            columns,
            query_id: creator.id.clone(),
            store: view.store.clone(),
            topic: source.topic.clone(),
            keys: lookups.map(|lookups| lookups.into_iter().map(key).collect()),
            reading: Reading::Table(view, Pipeline::new(steps, Log::NONE)),
            checked_key: 0..0,
            peer_text,
            source,
            merger,
        })
    }

    /// Returns what turns the rows of all partitions into the result.
    pub fn merger(&self) -> Merger {
        self.merger.clone()
    }

    /// Returns whether the keys must also be looked up in the partitions that [`PullKey::routing`] did
    /// not choose, after those that it chose gave this many rows. librdkafka's producers, for one, do
    /// not partition by murmur2.
    pub fn may_have_missed(&self, rows: usize) -> bool {
        self.may_lack(self.keys.as_ref().map_or(0, Vec::len), rows)
            && matches!(&self.reading, Reading::Table(view, _) if !view.is_repartitioned)
    }

    fn may_lack(&self, keys: usize, rows: usize) -> bool {
        // One key's windows could make up for another key that is missing.
        rows < keys || (keys > 1 && self.source.window.is_some())
    }

    /// Returns whether so many rows are all that a look-up of so many keys can have.
    pub fn is_complete(&self, keys: usize, rows: usize) -> bool {
        rows == keys && self.source.window.is_none()
    }

    /// Looks up some of [`Self::keys`], by their indexes, in one partition of the store.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn read(
        &self,
        store: &mut StateStore,
        keys: &[usize],
        out: &mut Vec<Vec<Value>>,
    ) -> Result<(), RunError> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for key in keys.iter().filter_map(|&index| self.keys.as_ref()?.get(index)) {
            let mut keep = |row: Option<Vec<Value>>| {
                if bytes <= self.merger.bytes_max {
                    rows.extend(row.inspect(|row| bytes += row_bytes(row)));
                }
            };
            match &self.reading {
                Reading::Table(view, pipeline) => {
                    let mut result = Ok(());
                    view.look_up(store, &key.lookup, &mut |key, row| {
                        let mut checked = self.checked_key.clone().zip(key.values);
                        let mapped = row.and_then(|row| {
                            let has_key = checked.all(|(at, value)| row.get(at) == Some(value));
                            if has_key { pipeline.evaluate(key, row) } else { Ok(None) }
                        });
                        match mapped {
                            Ok(row) => keep(row),
                            Err(error) => result = Err(error),
                        }
                    })?;
                    result?;
                }
                Reading::Rows(dataflow, _) => {
                    keep(dataflow.look_up(store, &key.lookup.key.values)?)
                }
                Reading::Failing(_) | Reading::FirstFailure => {}
            }
            if bytes > self.merger.bytes_max {
                return Err(self.merger.exceeded());
            }
        }
        self.merger.cut(&mut rows);
        out.append(&mut rows);
        Ok(())
    }

    /// Scans a part of one partition of the store. Returns true at its end.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn scan(
        &self,
        store: &mut StateStore,
        position: &mut ScanPosition,
        out: &mut Vec<Vec<Value>>,
    ) -> Result<bool, RunError> {
        let (view, pipeline) = match &self.reading {
            Reading::Table(view, pipeline) => (view, pipeline),
            Reading::Rows(dataflow, index) => {
                if let Some(index) = index.as_ref().filter(|_| position.last.is_none())
                    && let Some(rows) = dataflow.look_up_index(store, index)?
                {
                    out.extend(rows);
                    return Ok(true);
                }
                dataflow.scan(store, &mut position.last, out)?;
                return Ok(position.last.is_none());
            }
            Reading::FirstFailure => {
                out.extend(Dataflow::first_failure(store)?);
                return Ok(true);
            }
            Reading::Failing(dataflow) => {
                out.push(dataflow.failing(store)?);
                return Ok(true);
            }
        };
        let (mut rows, bytes) = (Vec::new(), Cell::new(0));
        let is_full = || bytes.get() > CHUNK_BYTES.min(self.merger.bytes_max);
        let mut result = Ok(());
        let is_at_end = view.scan(store, position, &is_full, &mut |key, row| match row
            .and_then(|row| pipeline.evaluate(key, row))
        {
            Ok(row) => rows.extend(row.inspect(|row| bytes.set(bytes.get() + row_bytes(row)))),
            Err(error) => result = Err(error),
        })?;
        result?;
        self.merger.cut(&mut rows);
        position.found += rows.len();
        out.append(&mut rows);
        Ok(is_at_end || self.merger.is_satisfied_by(position.found))
    }

    pub fn explain(&self) -> Explanation {
        let mut execution_plan = String::new();
        let steps =
            if let Reading::Table(_, pipeline) = &self.reading { pipeline.steps() } else { &[] };
        let depth = explain::write_steps(&mut execution_plan, steps, 0);
        let table =
            format!("{} | Query: {} | Store: {}", self.source.name, self.query_id, self.store);
        match &self.keys {
            Some(keys) => {
                explain::line(
                    &mut execution_plan,
                    depth,
                    "KEY_LOOKUP",
                    &format!("{table} | Keys: {}", keys.len()),
                );
            }
            None => explain::line(&mut execution_plan, depth, "TABLE_SCAN", &table),
        }
        Explanation {
            fields: self.columns.iter().map(ResultColumn::to_column).collect(),
            sources: vec![self.source.name.to_string()],
            sinks: Vec::new(),
            execution_plan,
            topology: String::new(),
            window_type: self.source.window.map(|window| window.kind),
        }
    }
}

/// Whether older servers leave a query to standard SQL for its DISTINCT, OFFSET or ORDER BY.
pub(crate) fn was_standard(query: &Query, projection: &Projection) -> bool {
    let is_small = query.limit.is_some_and(|limit| limit <= PEER_SORT_ROWS_MAX);
    let can_sort = projection.sort_keys.iter().all(|key| is_small && !key.sql_type.is_nested());
    !can_sort || query.is_distinct || query.offset.is_some()
}

/// Older servers reject DISTINCT, OFFSET and most sorts, which only the merger needs. So they get a
/// query without those that selects the sort keys too.
fn peer_text(query: &Query, projection: &Projection) -> Option<String> {
    if !was_standard(query, projection) {
        return None;
    }
    let mut plain = Query {
        is_distinct: false,
        order_by: Vec::new(),
        limit: None,
        offset: None,
        ..query.clone()
    };
    for (index, key) in projection.sort_keys.iter().enumerate() {
        let alias = Some(format!("sort key {index}").into());
        plain.select.push(SelectItem::Single { expression: key.value.expr.clone(), alias });
    }
    Some(format!("{plain};"))
}

fn result_column(output: &Output) -> ResultColumn {
    let keeps_name =
        matches!(&output.value.expr.kind, ExprKind::Column { name, .. } if *name == output.name);
    ResultColumn {
        name: output.name.to_string(),
        sql_type: output.sql_type.clone(),
        is_key: keeps_name && output.key_part.is_some(),
    }
}
