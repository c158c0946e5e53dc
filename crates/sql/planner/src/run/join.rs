//! Joins as operators of the DSL. A RIGHT join is a LEFT join with its sides swapped.

use sql_syntax::{self as syntax, Within};
use sql_types::Value;
use streams_core::{JoinKind, JoinWindows, Joined, StreamJoined, TableJoined};

use super::binary::FirstGeneration;
use super::topology::{Flow, duration};
use super::{Builder, Key, KeySerde, Row, steps};
use crate::error::Result;
use crate::logical::{Join, JoinMethod, Node};
use crate::state::Side;

#[derive(Clone, Copy)]
struct Joiner {
    widths: (usize, usize),
    is_swapped: bool,
}

impl Joiner {
    fn join(self, first: Option<&Row>, second: Option<&Row>) -> Option<Row> {
        let (left, right) = if self.is_swapped { (second, first) } else { (first, second) };
        let width = self.widths.0 + self.widths.1;
        let mut row = Vec::with_capacity(width);
        for (side, end) in [(left, self.widths.0), (right, width)] {
            row.extend_from_slice(side.map_or(&[], |side| side));
            row.resize(end, Value::Null);
        }
        Some(row)
    }
}

impl Builder<'_> {
    pub(super) fn join(&self, join: &Join, node: &Node) -> Result<Flow> {
        let is_swapped = join.kind == syntax::JoinKind::Right;
        let (first, second) =
            if is_swapped { (&join.right, &join.left) } else { (&join.left, &join.right) };
        let kind = match join.kind {
            syntax::JoinKind::Inner => JoinKind::Inner,
            syntax::JoinKind::Left | syntax::JoinKind::Right => JoinKind::Left,
            syntax::JoinKind::Outer => JoinKind::Outer,
        };
        let joiner = Joiner { widths: (join.left.width(), join.right.width()), is_swapped };
        let with_key = move |_: Option<&Key>, a: Option<&Row>, b: Option<&Row>| joiner.join(a, b);
        let (name, keys) = (&join.store.name, KeySerde::stored(&join.store.key)?);
        let mut rows =
            [self.rows(name, Side::Left, &join.left), self.rows(name, Side::Right, &join.right)];
        rows.rotate_left(usize::from(is_swapped));
        let [first_rows, second_rows] = rows;
        Ok(match &join.method {
            JoinMethod::Streams(within) => {
                let serdes = StreamJoined::with(keys, first_rows, second_rows)
                    .with_name(name)
                    .with_store_name(name);
                let (first, second) = (self.stream(first)?, self.stream(second)?);
                Flow::Stream(first.join_nullable(
                    kind,
                    &second,
                    with_key,
                    windows(*within, is_swapped),
                    serdes,
                ))
            }
            JoinMethod::StreamTable => {
                let serdes = Joined::with(keys, first_rows).with_name(name);
                let (stream, table) = (self.stream(first)?, self.table(second)?);
                Flow::Stream(stream.join_table_nullable(kind, &table, with_key, serdes))
            }
            JoinMethod::Tables { is_materialized } => {
                let store =
                    is_materialized.then(|| self.materialized(&join.store, node)).transpose()?;
                let (first, second) = (self.table(first)?, self.table(second)?);
                let both = move |a: Option<&Row>, b: Option<&Row>| joiner.join(a, b);
                Flow::Table(first.join_nullable(kind, &second, both, store))
            }
            JoinMethod::ForeignKey { key, right_key } => {
                // The right table's key serde chooses the partition of a subscription.
                let left = self.table(first)?.with_serdes(keys, FirstGeneration(first_rows));
                let right = self
                    .table(second)?
                    .with_serdes(KeySerde::partitioning(right_key)?, second_rows);
                let (key, log) = ([key.clone()], self.log.clone());
                Flow::Table(left.join_foreign_key_nullable(
                    kind,
                    &right,
                    move |_: &Key, row: &Row| steps::or_fail(steps::key_of(&key, row, &log)),
                    move |a: &Row, b: Option<&Row>| joiner.join(Some(a), b),
                    TableJoined::default().with_name(name),
                    self.materialized(&join.store, node)?,
                ))
            }
        })
    }
}

/// Without GRACE PERIOD, an outer join emits an unmatched row at once.
fn windows(within: Within, is_swapped: bool) -> JoinWindows {
    let (before, after) =
        if is_swapped { (within.after, within.before) } else { (within.before, within.after) };
    let windows =
        JoinWindows::of_time_difference(duration(before.millis())).after(duration(after.millis()));
    match within.grace {
        Some(grace) => windows.grace(duration(grace.millis())),
        None => windows.legacy_grace(),
    }
}
