//! What a persistent query keeps in its stores and internal topics, and how a query that replaces it
//! continues with that. These types are stored in the command topic.

mod migration;
mod operators;
mod slots;
mod widening;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sorting::CollectMap as _;
use sql_syntax::SourceKind;

pub(crate) use self::migration::Migration;
use self::slots::Slot;
pub(crate) use self::widening::{Matching, find_change};
use crate::analyze::{Route, Trust};
use crate::error::{Error, Result, reject};
use crate::logical::{JoinMethod, Node};
use crate::planner::Context;

/// How often the rows of one store can change their layout.
const MIGRATIONS_MAX: usize = 1_000;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StateLayout {
    decisions: Decisions,
    /// What must not change, in words.
    operators: Vec<String>,
    /// The columns of all sources, if the query has state.
    inputs: Vec<Slot>,
    /// The ids of the tables' columns that their stores lack.
    unstored: Vec<String>,
    /// By [`Side::of`].
    rows: BTreeMap<String, Rows>,
}

/// What was decided when a query was created, and holds for all that replace it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Decisions {
    /// It was created by a release that stored no layouts, and keeps that release's behavior.
    pub(crate) is_legacy: bool,
    /// By topic. One that is missing is trusted.
    pub(crate) trust: BTreeMap<String, Trust>,
    #[serde(default)]
    pub(crate) route: Route,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Rows {
    slots: Vec<Slot>,
    /// The one at index `n` turns a row of generation `n` into one of the next.
    migrations: Vec<Migration>,
}

/// Which rows of an operator are meant.
#[derive(Clone, Copy)]
pub(crate) enum Side {
    Input,
    Left,
    Right,
    Output,
}

impl Side {
    fn of(self, operator: &str) -> String {
        let side = match self {
            Side::Input => "input",
            Side::Left => "left",
            Side::Right => "right",
            Side::Output => "output",
        };
        format!("{operator}/{side}")
    }
}

impl Decisions {
    /// Returns `None` for a new query.
    pub(crate) fn inherited(context: &Context<'_>, replaced: Option<&StateLayout>) -> Option<Self> {
        match context.stored_layout() {
            None if context.version() < 2 => {
                Some(Decisions { is_legacy: true, ..Decisions::default() })
            }
            stored => stored.or(replaced).map(|layout| layout.decisions.clone()),
        }
    }
}

impl StateLayout {
    /// Returns the layout of a query's plan, or why it cannot continue the state of `replaced`.
    pub(crate) fn plan(
        context: &Context<'_>,
        root: &Node,
        decisions: Decisions,
        replaced: Option<&StateLayout>,
    ) -> Result<Self> {
        if let Some(stored) = context.stored_layout() {
            return Ok(stored.clone());
        }
        let mut layout = Self::of(root, decisions);
        // A release without layouts only appended columns, which needs no migration.
        let Some(old) = replaced.filter(|_| context.command.is_none()) else { return Ok(layout) };
        layout.continue_from(old, root).map_err(|reason| Error::Rejected(format!(
            "Cannot replace the query: {reason}\nCreate a query with another name, which reads its sources again."
        )))?;
        if layout.rows != old.rows || operators::has_join_or_window(root) {
            context.uses_version(2);
        }
        Ok(layout)
    }

    fn of(root: &Node, decisions: Decisions) -> Self {
        let rows = |(name, node)| (name, Rows { slots: slots::of(node), migrations: Vec::new() });
        let rows = serialized(root).into_iter().map(rows).collect_map();
        let mut layout = StateLayout {
            decisions,
            operators: operators::describe(root),
            rows,
            ..Self::default()
        };
        if layout.rows.is_empty() {
            return layout;
        }
        root.walk(&mut |node| {
            let Node::Read(read) = node else { return };
            for (slot, is_wanted) in slots::of(node).into_iter().zip(&read.wanted) {
                if !is_wanted && read.source.kind == SourceKind::Table {
                    layout.unstored.push(slot.id.clone());
                }
                layout.inputs.push(slot);
            }
        });
        layout
    }

    fn continue_from(&mut self, old: &StateLayout, root: &Node) -> Result<()> {
        operators::check_same(&old.operators, &self.operators)?;
        if let Some(id) = old.unstored.iter().find(|id| !self.unstored.contains(id)) {
            reject!("it has not stored {id}, which would be NULL in the table's existing rows.");
        }
        for (name, node) in serialized(root) {
            let (Some(before), Some(rows)) = (old.rows.get(&name), self.rows.get_mut(&name)) else {
                reject!("it has no state for {name}.");
            };
            rows.migrations.clone_from(&before.migrations);
            if rows.slots != before.slots {
                rows.migrations.push(Migration::plan(&before.slots, node, &old.inputs)?);
            }
            if rows.migrations.len() > MIGRATIONS_MAX {
                reject!("its columns have changed {MIGRATIONS_MAX} times.");
            }
        }
        Ok(())
    }

    pub(crate) fn is_legacy(&self) -> bool {
        self.decisions.is_legacy
    }

    pub(crate) fn route(&self) -> Route {
        self.decisions.route
    }

    pub(crate) fn migrations(&self, operator: &str, side: Side) -> &[Migration] {
        self.rows.get(&side.of(operator)).map_or(&[], |rows| &rows.migrations)
    }
}

/// Returns the nodes whose rows are written to a store or an internal topic.
fn serialized(root: &Node) -> Vec<(String, &Node)> {
    let mut found = Vec::new();
    root.walk(&mut |node| match node {
        Node::Repartition { name, .. } => found.push((Side::Output.of(name), node)),
        Node::Table { store, .. } => found.push((Side::Output.of(&store.name), node)),
        Node::Aggregate(aggregation) => {
            let (name, input) = (&aggregation.store.name, &aggregation.input);
            found.push((Side::Output.of(name), node));
            found.extend(input.is_table().then(|| (Side::Input.of(name), input)));
        }
        Node::Join(join) => {
            let name = &join.store.name;
            if matches!(join.method, JoinMethod::Streams(_) | JoinMethod::ForeignKey { .. }) {
                found.extend([
                    (Side::Left.of(name), &join.left),
                    (Side::Right.of(name), &join.right),
                ]);
            }
            found.extend(node.is_table().then(|| (Side::Output.of(name), node)));
        }
        _ => {}
    });
    found
}
