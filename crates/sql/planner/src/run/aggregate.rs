//! Aggregations as operators of the DSL.

use std::sync::Arc;

use sql_types::Value;
use streams_core::{
    BoxError, EmitStrategy, FixedKeyContext, FixedKeyProcessor, Grouped, KGroupedTable, KTable,
    SessionWindows, TimeWindows,
};

use super::aggregator::Aggregator;
use super::key::AnyKey;
use super::topology::{Flow, duration};
use super::{Builder, Key, KeySerde, Row, steps};
use crate::error::Result;
use crate::logical::{Aggregation, Node, WindowShape, Windowing};
use crate::state::Side;

/// Appends a number that grows with each record, so that *_BY_OFFSET can order merged sessions. It
/// follows the clock, to keep growing when the task moves to another node.
struct Sequence(i64);

impl FixedKeyProcessor<Key, Row> for Sequence {
    type Value = Row;

    fn keeps_timestamps(&self) -> bool {
        true
    }

    fn process(
        &mut self,
        _: Option<&Key>,
        mut row: Option<Row>,
        context: &mut FixedKeyContext<'_, Row>,
    ) -> Result<(), BoxError> {
        self.0 = self.0.saturating_add(1).max(context.system_time().saturating_mul(1 << 16));
        if let Some(row) = &mut row {
            row.push(Value::Bigint(self.0));
        }
        Ok(context.forward(row)?)
    }
}

impl Builder<'_> {
    pub(super) fn aggregate(&self, aggregation: &Aggregation, node: &Node) -> Result<Flow> {
        let Aggregation { input, store, .. } = aggregation;
        let functions = Arc::clone(&aggregation.aggregates);
        let aggregator = Aggregator {
            functions,
            sequence: input.width(),
            table_bytes_max: input.is_table().then_some(self.hooks.state_bytes_max),
            log: self.log.clone(),
        };
        let (adder, other) = (aggregator.clone(), aggregator);
        // The DSL reports the initializer's result as a new group's old row, which a later
        // aggregation would retract. So a group has no state until its first row is added.
        let initial = || None;
        let add = move |_: &Key, row: Option<&Row>, state: Option<Row>| match row {
            Some(row) => Some(adder.add(row, state.unwrap_or_else(|| adder.initial()))),
            None => state,
        };
        let state = self.materialized(store, node)?;
        let grouped = Grouped::with(
            KeySerde::partitioning(&store.key)?,
            self.rows(&store.name, Side::Input, input),
        )
        .with_name(&store.name);
        let mut stream = match self.flow(input)? {
            Flow::Stream(stream) => stream,
            table => {
                let grouped = match table {
                    Flow::Windows(table) => self.regroup(&table, aggregation, grouped),
                    _ => self.regroup(&table.into_table()?, aggregation, grouped),
                };
                let undo = move |_: &Key, row: Option<&Row>, state: Option<Row>| match row {
                    Some(row) => Some(other.undo(row, state?)),
                    None => state,
                };
                return Ok(Flow::Table(grouped.aggregate_nullable(initial, add, undo, state)));
            }
        };
        let Some(window) = aggregation.window else {
            return Ok(Flow::Table(
                stream.group_by_key(grouped).aggregate_nullable(initial, add, state),
            ));
        };
        let state = state.with_retention(duration(window.retention_ms));
        let emit = emit_strategy(window);
        let grace = duration(window.grace_ms);
        Ok(Flow::Windows(match window.shape {
            WindowShape::Time { size_ms, advance_ms } => {
                let windows = TimeWindows::of_size(duration(size_ms))
                    .advance_by(duration(advance_ms))
                    .grace(grace);
                stream
                    .group_by_key(grouped)
                    .windowed_by(windows)
                    .emit_strategy(emit)
                    .aggregate_nullable(initial, add, state)
            }
            WindowShape::Session { gap_ms } => {
                stream = stream.process_values(|| Sequence(0), &[]);
                let windows = SessionWindows::of_inactivity_gap(duration(gap_ms)).grace(grace);
                let merge =
                    move |_: &Key, state: Option<Row>, more: Option<Row>| match (state, more) {
                        (Some(state), Some(more)) => Some(other.merge(state, &more)),
                        (state, more) => state.or(more),
                    };
                let sessions = stream.group_by_key(grouped).windowed_by_session(windows);
                sessions.emit_strategy(emit).aggregate_nullable(initial, add, merge, state)
            }
        }))
    }

    fn regroup<K: AnyKey>(
        &self,
        table: &KTable<K, Row>,
        aggregation: &Aggregation,
        grouped: Grouped<Key, Row>,
    ) -> KGroupedTable<Key, Row> {
        let (group_by, wanted, log) =
            (aggregation.group_by.clone(), aggregation.wanted.clone(), self.log.clone());
        let select = move |_: &K, row: &Row| {
            let key = steps::or_fail(steps::group_of(&group_by, row, &log))?;
            let mut row = row.clone();
            steps::prune(&mut row, &wanted);
            Some((key, row))
        };
        table.group_by_nullable(select, grouped)
    }
}

fn emit_strategy(window: Windowing) -> EmitStrategy {
    if window.is_final { EmitStrategy::OnWindowClose } else { EmitStrategy::OnWindowUpdate }
}
