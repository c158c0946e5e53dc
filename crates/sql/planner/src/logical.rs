//! The logical plan of a query: a tree of operators with compiled expressions.
//!
//! Between operators, a record is a key and a row. The row also holds copies of the key columns, so
//! expressions read nothing else.

use std::ops::Range;
use std::sync::Arc;

use sql_expr::{Aggregate, Compiled, TableFunction};
use sql_syntax::{Expr, JoinKind, SourceKind, Within};
use sql_types::SqlType;

use crate::format::Encoding;
use crate::run::TimestampReader;
use crate::{Source, WindowInfo};

#[derive(Clone)]
pub(crate) enum Node {
    /// Reads a topic, as a stream: a table's rows and tombstones are followed by [`Node::Table`].
    Read(Read),
    /// Stateless steps that keep the key, of a stream or a table.
    Steps {
        input: Box<Node>,
        steps: Vec<Step>,
    },
    /// Gives a stream another key, without moving its records.
    Rekey {
        input: Box<Node>,
        rekey: Rekey,
    },
    /// Moves a stream's records to the partitions of their keys.
    Repartition {
        input: Box<Node>,
        name: String,
        key: KeyLayout,
    },
    /// Materializes a stream of rows and tombstones.
    Table {
        input: Box<Node>,
        store: Store,
    },
    /// Turns a table into the stream of its changes.
    Changes(Box<Node>),
    Aggregate(Box<Aggregation>),
    Join(Box<Join>),
}

#[derive(Clone)]
pub(crate) struct Read {
    pub(crate) source: Arc<Source>,
    /// For each position of the row, whether it is decoded. The others stay null.
    pub(crate) wanted: Vec<bool>,
    /// If only some of those are used: a record is still read if one of the others is invalid.
    pub(crate) required: Option<Vec<bool>>,
    /// Those of `wanted` that the result depends on. A table stores the others for a replacement.
    pub(crate) used: Vec<bool>,
    /// A change event up to this timestamp that lacks a column is older than that column.
    pub(crate) columns_at_ms: Option<i64>,
    pub(crate) timestamp: Option<TimestampReader>,
    /// The query returns `*` or a struct, so inferred columns must cover all that a record holds.
    pub(crate) is_whole: bool,
}

/// An expression, and its source for EXPLAIN.
#[derive(Clone)]
pub(crate) struct Evaluated {
    pub(crate) compiled: Compiled,
    pub(crate) expr: Expr,
}

#[derive(Clone)]
pub(crate) enum Step {
    Filter(Evaluated),
    /// Drops rows in which one of these is null.
    Require(Vec<Evaluated>),
    /// Sets the positions to null that are not marked, so that they are not serialized.
    Prune(Vec<bool>),
    /// Appends a column for each function, and makes a row of each of their results.
    Explode(Vec<(TableFunction, Expr)>),
    AppendKey,
    AppendWindow,
    /// Replaces the states of aggregates with the group's key and their results.
    Finish {
        key_count: usize,
        aggregates: Arc<[Aggregate]>,
    },
    Project(Vec<Evaluated>),
}

#[derive(Clone)]
pub(crate) struct Rekey {
    /// Empty for PARTITION BY NULL.
    pub(crate) columns: Vec<Evaluated>,
    /// The positions of the old key's columns in the row. In a record without a value, the columns
    /// that depend only on them are still computed.
    pub(crate) old_key: Option<Range<usize>>,
    /// For GROUP BY: a record is dropped if a column is null.
    pub(crate) drops_nulls: bool,
}

/// How keys are written where the partition depends on their bytes.
#[derive(Clone, Debug)]
pub(crate) struct KeyLayout {
    /// `None` for the internal encoding.
    pub(crate) encoding: Option<Encoding>,
    pub(crate) window: Option<WindowInfo>,
}

#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) name: String,
    pub(crate) key: KeyLayout,
    pub(crate) ttl_ms: Option<i64>,
}

#[derive(Clone)]
pub(crate) struct Aggregation {
    /// A stream that is partitioned by the group's key, or a table.
    pub(crate) input: Node,
    pub(crate) group_by: Vec<Evaluated>,
    /// For a table: the positions that the aggregates read.
    pub(crate) wanted: Vec<bool>,
    pub(crate) aggregates: Arc<[Aggregate]>,
    pub(crate) calls: Vec<Expr>,
    pub(crate) window: Option<Windowing>,
    pub(crate) store: Store,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Windowing {
    pub(crate) shape: WindowShape,
    pub(crate) grace_ms: i64,
    pub(crate) retention_ms: i64,
    /// IDLE TIMEOUT, which applies to the whole query.
    pub(crate) idle_ms: Option<i64>,
    /// EMIT FINAL.
    pub(crate) is_final: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum WindowShape {
    Time { size_ms: i64, advance_ms: i64 },
    Session { gap_ms: i64 },
}

/// Its rows are those of the left side followed by those of the right.
#[derive(Clone)]
pub(crate) struct Join {
    pub(crate) left: Node,
    pub(crate) right: Node,
    pub(crate) kind: JoinKind,
    pub(crate) method: JoinMethod,
    pub(crate) on: Expr,
    /// Its name is that of the join, and its key that of the result.
    pub(crate) store: Store,
}

#[derive(Clone)]
pub(crate) enum JoinMethod {
    Streams(Within),
    StreamTable,
    /// Only the last join of a query is materialized, for pull queries.
    Tables {
        is_materialized: bool,
    },
    ForeignKey {
        key: Evaluated,
        right_key: KeyLayout,
    },
}

/// A node with what is known of its output.
pub(crate) struct Relation {
    pub(crate) node: Node,
    pub(crate) kind: SourceKind,
    pub(crate) key: Vec<KeyColumn>,
    pub(crate) key_origin: KeyOrigin,
    pub(crate) window: Option<WindowInfo>,
    pub(crate) placement: Placement,
}

#[derive(Clone)]
pub(crate) struct KeyColumn {
    pub(crate) sql_type: SqlType,
    /// The expressions that stand for it, the preferred one first.
    pub(crate) names: Vec<Expr>,
}

/// What gave a relation its key, for the message if the projection lacks it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyOrigin {
    Source,
    PartitionBy,
    GroupBy,
    Join,
    SyntheticJoin,
    ForeignKeyJoin,
}

/// Which partition holds the records of a key.
#[derive(Clone, Debug)]
pub(crate) enum Placement {
    /// The one that these bytes hash to.
    Hashed(KeyLayout),
    /// A single one, but the bytes that chose it cannot be reproduced: they hold a schema id.
    Opaque,
    /// Any: the key was changed and the records were not moved, or producers may disagree.
    Scattered,
}

impl Node {
    pub(crate) fn then(self, step: Step) -> Node {
        match self {
            Node::Steps { input, mut steps } => {
                steps.push(step);
                Node::Steps { input, steps }
            }
            input => Node::Steps { input: Box::new(input), steps: vec![step] },
        }
    }

    pub(crate) fn inputs(&self) -> Vec<&Node> {
        match self {
            Node::Read(_) => Vec::new(),
            Node::Steps { input, .. }
            | Node::Rekey { input, .. }
            | Node::Repartition { input, .. }
            | Node::Table { input, .. }
            | Node::Changes(input) => vec![input],
            Node::Aggregate(aggregation) => vec![&aggregation.input],
            Node::Join(join) => vec![&join.left, &join.right],
        }
    }

    pub(crate) fn is_table(&self) -> bool {
        match self {
            Node::Table { .. } | Node::Aggregate(_) => true,
            Node::Steps { input, .. } => input.is_table(),
            Node::Join(join) => join.left.is_table(),
            _ => false,
        }
    }

    /// Returns the number of columns in its rows.
    pub(crate) fn width(&self) -> usize {
        match self {
            Node::Read(read) => read.wanted.len(),
            Node::Aggregate(aggregation) => aggregation.aggregates.len(),
            Node::Steps { input, steps } => {
                steps.iter().fold(input.width(), |width, step| match step {
                    Step::Filter(_) | Step::Require(_) | Step::Prune(_) => width,
                    Step::Explode(functions) => width + functions.len(),
                    Step::AppendKey => width + 1,
                    Step::AppendWindow => width + 2,
                    Step::Finish { key_count, aggregates } => key_count + aggregates.len(),
                    Step::Project(columns) => columns.len(),
                })
            }
            _ => self.inputs().into_iter().map(Node::width).sum(),
        }
    }

    /// Calls `visit` for this node and all below it, from left to right.
    pub(crate) fn walk<'a>(&'a self, visit: &mut dyn FnMut(&'a Node)) {
        visit(self);
        self.inputs().into_iter().for_each(|input| input.walk(visit));
    }

    /// Returns the sources that it reads, from left to right.
    pub(crate) fn sources(&self) -> Vec<Arc<Source>> {
        let mut sources = Vec::new();
        self.walk(&mut |node| {
            if let Node::Read(read) = node {
                sources.push(Arc::clone(&read.source));
            }
        });
        sources
    }

    /// Splits it into its last stateless steps and the node before them.
    pub(crate) fn last_steps(&self) -> (&Node, &[Step]) {
        match self {
            Node::Steps { input, steps } => (input, steps),
            node => (node, &[]),
        }
    }
}

impl Relation {
    pub(crate) fn then(mut self, step: Step) -> Self {
        self.node = self.node.then(step);
        self
    }

    /// Returns whether the key is one column, for which this expression stands.
    pub(crate) fn is_keyed_by(&self, expr: &Expr) -> bool {
        matches!(&self.key[..], [only] if only.names.contains(expr))
    }

    /// The final results of a subquery's windows can be given a new key, which then has no window.
    pub(crate) fn forget_window(&mut self) {
        if self.window.is_some() && matches!(self.placement, Placement::Scattered) {
            self.window = None;
            self.key.clear();
        }
    }

    /// Returns the layout of its keys in stores.
    pub(crate) fn key_layout(&self) -> KeyLayout {
        match &self.placement {
            Placement::Hashed(layout) => layout.clone(),
            Placement::Opaque | Placement::Scattered => {
                KeyLayout { encoding: None, window: self.window }
            }
        }
    }
}

impl KeyLayout {
    /// Returns whether equal keys of one column have the same bytes in both layouts.
    pub(crate) fn matches(&self, other: &KeyLayout) -> bool {
        let size = |layout: &KeyLayout| layout.window.map(|window| window.size_ms);
        size(self) == size(other)
            && match (&self.encoding, &other.encoding) {
                (Some(this), Some(other)) => this.has_same_bytes(other),
                (this, other) => this.is_none() && other.is_none(),
            }
    }
}
