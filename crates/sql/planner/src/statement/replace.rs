//! IF NOT EXISTS and CREATE OR REPLACE: what may change without invalidating data or state.

use sql_format::FormatKind;
use sql_syntax::{SourceKind, Target};
use sql_types::SqlType;

use super::Outcome;
use crate::error::{Result, list, reject};
use crate::names::to_ksql;
use crate::planner::Context;
use crate::settings::CREATE_OR_REPLACE;
use crate::source::noun;
use crate::state::{Matching, find_change};
use crate::{QueryDefinition, Role, Source, debezium};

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
    let catalog = context.catalog;
    let Some(existing) = catalog.source(name) else {
        // PostgreSQL's dialect would find the new source under the other relation's name.
        let other = catalog.declaration(name).or_else(|| catalog.declaration(&to_ksql(name)));
        if let Some(other) = other {
            reject!(at target.position, "Cannot add {what} '{name}': A {} with the same name already exists", other.kind);
        }
        let upper = to_ksql(name);
        if let Some(view) = catalog.views().find(|view| view.uses.contains(&upper)) {
            reject!(at target.position, "Cannot add {what} '{name}': It would hide {upper} from view {}", view.name);
        }
        if let Some(view) = catalog.view_of_topic(name) {
            reject!(at target.position, "Cannot add {what} '{name}': View {} reads a topic of that name", view.name);
        }
        return Ok(None);
    };
    let other = noun(existing.kind);
    if if_not_exists {
        let message =
            format!("Cannot add {what} `{name}`: A {other} with the same name already exists.");
        return Ok(Some(Outcome::unchanged(message)));
    }
    if !or_replace || existing.kind != kind {
        reject!(at target.position, "Cannot add {what} '{name}': A {other} with the same name already exists");
    }
    catalog.check_not_standard(name).map(|()| None)
}

/// Only a SOURCE stream or table can replace one, and it cannot replace any other.
pub(super) fn check_read_only(
    context: &Context<'_>,
    kind: SourceKind,
    target: &Target,
    is_source: bool,
) -> Result<()> {
    let was_source = context.catalog.source(&target.name).is_some_and(|source| source.read_only);
    let is_allowed = was_source == is_source || context.stored_layout().is_some();
    if !is_allowed || (is_source && !context.uses_version(2)) {
        let (name, what) = (&target.name, noun(kind));
        reject!(at target.position, "Cannot add {what} '{name}': CREATE OR REPLACE is not supported on source {what}s. The exception is CREATE OR REPLACE SOURCE of an existing one.");
    }
    Ok(())
}

/// A source may gain value columns and fields, and widen their types.
pub(super) fn check_source(context: &Context<'_>, old: &Source, new: &Source) -> Result<()> {
    let name = &old.name;
    let checks = [
        ("topic", old.topic == new.topic),
        (
            "key format",
            old.key.has_same_bytes(&new.key) || (old.key_count() == 0 && context.uses_version(2)),
        ),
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
    if new.columns.starts_with(&old.columns) {
        return Ok(());
    }
    let matching = match old.value.format.kind {
        _ if !context.uses_version(2) => Matching::Exact,
        FormatKind::Kafka => Matching::Exact,
        FormatKind::Delimited | FormatKind::ProtobufNosr => Matching::ByPosition,
        // A sink numbers its fields in their order.
        FormatKind::Protobuf if new.is_sink() => Matching::ByPosition,
        _ => Matching::ByName,
    };
    let values = matching.lost(&old.value.fields, &new.value.fields);
    let headers =
        old.columns.iter().filter(|column| column.is_header() && !new.columns.contains(column));
    let lost = list(values.iter().map(ToString::to_string).chain(headers.map(ToString::to_string)));
    if !lost.is_empty() {
        let rule = match matching {
            Matching::ByName => "columns and fields can be added, and numbers widened",
            Matching::ByPosition => {
                "columns and fields can be added at the end, INT can become BIGINT, and a DECIMAL can be widened"
            }
            Matching::Exact => "the column cannot change",
        };
        reject!(
            "Cannot upgrade data source: {name}. (The following columns are changed, missing or reordered: \
             [{lost}])\nIn the format {}, {rule}.",
            old.value_format()
        );
    }
    debezium::check_scales(context, old, new)?;
    let mut running =
        context.catalog.readers(name).filter(|query| !context.catalog.is_paused(&query.id));
    running.try_for_each(|query| check_reader(query, new))
}

/// Rejects that a query runs while it reads integers where a sink now has fractions.
pub(super) fn check_reader(query: &QueryDefinition, sink: &Source) -> Result<()> {
    let gains_fraction = |old: &SqlType, new: &SqlType| {
        matches!(
            (old, new),
            (SqlType::Integer | SqlType::Bigint, SqlType::Double | SqlType::Decimal { .. })
        )
    };
    if let Some(known) =
        query.sources.iter().find(|source| source.name == sink.name).filter(|_| sink.is_sink())
        && let Some(column) = find_change(&known.value.fields, &sink.value.fields, gains_fraction)
    {
        reject!(
            "Query {0} reads {column} from {1}, and would lose its fractions. In this order: PAUSE {0}, replace {1}, \
             replace that query, and RESUME it.",
            query.id,
            sink.name
        );
    }
    Ok(())
}
