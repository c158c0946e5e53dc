//! IF NOT EXISTS and CREATE OR REPLACE: what may change without invalidating data or state.

use sql_syntax::{SourceKind, Target};

use super::Outcome;
use crate::error::{Result, list, reject};
use crate::logical::{Evaluated, Node, Step};
use crate::planner::Context;
use crate::settings::CREATE_OR_REPLACE;
use crate::source::noun;
use crate::{PersistentQuery, Role, Source};

/// Returns an outcome if the name is taken and the statement then has nothing to do.
pub(super) fn check_exists(
    context: &Context<'_>,
    kind: SourceKind,
    target: &Target,
    or_replace: bool,
    if_not_exists: bool,
) -> Result<Option<Outcome>> {
    let (name, what) = (&target.name, noun(kind));
    if or_replace && !context.settings.is_on(&CREATE_OR_REPLACE) {
        reject!("CREATE OR REPLACE is disabled because {} is false.", CREATE_OR_REPLACE.name);
    }
    let Some(existing) = context.catalog.source(name) else { return Ok(None) };
    let other = noun(existing.kind);
    if if_not_exists {
        let message =
            format!("Cannot add {what} `{name}`: A {other} with the same name already exists.");
        return Ok(Some(Outcome::unchanged(message)));
    }
    if !or_replace || existing.kind != kind {
        reject!(at target.position, "Cannot add {what} '{name}': A {other} with the same name already exists");
    }
    if existing.read_only {
        reject!(at target.position, "Cannot add {what} '{name}': CREATE OR REPLACE is not supported on source {what}s.");
    }
    Ok(None)
}

/// A source may only gain value columns, at the end.
pub(super) fn check_source(old: &Source, new: &Source) -> Result<()> {
    let name = &old.name;
    let checks = [
        ("topic", old.topic == new.topic),
        ("key format", old.key.has_same_bytes(&new.key)),
        ("value format", old.value.has_same_bytes(&new.value)),
        ("window", old.window == new.window),
        ("timestamp column", old.timestamp == new.timestamp),
    ];
    if let Some((what, _)) = checks.iter().find(|(_, is_same)| !is_same) {
        reject!(
            "Cannot upgrade data source: {name} would get a different {what}, which is not upgradeable."
        );
    }
    let keys =
        |source: &Source| list(source.columns.iter().filter(|column| column.role == Role::Key));
    if keys(old) != keys(new) {
        reject!(
            "Cannot upgrade data source: {name}. (Key columns must be identical. The following key columns \
             are changed, missing or reordered: [{}])",
            keys(old)
        );
    }
    let changed =
        old.columns.iter().enumerate().filter(|(at, column)| new.columns.get(*at) != Some(column));
    let changed = list(changed.map(|(_, column)| column));
    if !changed.is_empty() {
        reject!(
            "Cannot upgrade data source: {name}. (The following columns are changed, missing or reordered: \
             [{changed}])"
        );
    }
    Ok(())
}

/// The new query keeps the offsets, internal topics and stores of the old one.
pub(super) fn check_query(old: Option<&PersistentQuery>, new: &Node, name: &str) -> Result<()> {
    let Some(old) = old else { return Ok(()) };
    let (before, after) = (stateful_parts(&old.root, false)?, stateful_parts(new, false)?);
    if before != after {
        let shown = |parts: &[String]| parts.join(", then ");
        reject!(
            "Cannot replace the query of {name}: only its filters and projection may change. It does this: \
             {}. The new query does this: {}.",
            shown(&before),
            shown(&after)
        );
    }
    Ok(())
}

/// Describes what determines the contents of a query's internal topics and stores.
fn stateful_parts(node: &Node, is_before_state: bool) -> Result<Vec<String>> {
    let exprs = |exprs: &[Evaluated]| list(exprs.iter().map(|evaluated| &evaluated.expr));
    let part = match node {
        Node::Join(_) => reject!("Upgrades not yet supported for queries with a join."),
        Node::Aggregate(aggregation) if aggregation.window.is_some() => {
            reject!("Upgrades not yet supported for windowed aggregations.")
        }
        Node::Aggregate(aggregation) => Some(format!(
            "compute {} by {}",
            list(&aggregation.calls),
            exprs(&aggregation.group_by)
        )),
        Node::Read(read) => Some(format!("read {}", read.source.name)),
        Node::Rekey { rekey, .. } => Some(format!("set the key to {}", exprs(&rekey.columns))),
        Node::Table { store, .. } => Some(format!("materialize {}", store.name)),
        Node::Repartition { name, .. } => Some(format!("repartition as {name}")),
        // Rows that were added under one filter of a table would be retracted under another.
        Node::Steps { steps, input } if is_before_state => {
            let fixed = steps.iter().filter_map(|step| match step {
                Step::Project(columns) => Some(format!("select {}", exprs(columns))),
                Step::Filter(test) if input.is_table() => {
                    Some(format!("filter by {:#}", test.expr))
                }
                _ => None,
            });
            Some(list(fixed)).filter(|text| !text.is_empty())
        }
        Node::Steps { .. } | Node::Changes(_) => None,
    };
    let mut parts = Vec::new();
    for input in node.inputs() {
        parts.extend(stateful_parts(input, is_before_state || matches!(node, Node::Aggregate(_)))?);
    }
    parts.extend(part);
    Ok(parts)
}
