//! CREATE STREAM and CREATE TABLE on a topic, with declared or inferred columns.

use std::sync::Arc;

use sorting::SharedSort as _;
use sql_syntax::{ColumnDefinition, Constraint, CreateSource, SourceKind};
use sql_types::{Field, SqlType};

use super::create_as::{check_new_id, start, ttl};
use super::properties::{Clause, Properties};
use super::{Outcome, check_column_name, command_id, replace, title, topic};
use crate::analyze::Analyzer;
use crate::catalog::Change;
use crate::error::{Result, reject};
use crate::format::{Encoding, Part};
use crate::planner::Context;
use crate::query::Definition;
use crate::run::TimestampReader;
use crate::settings::{HEADER_COLUMNS, SOURCE_TABLES};
use crate::source::fields;
use crate::state::StateLayout;
use crate::{Column, Role, Source, debezium, schemas};

pub(super) fn plan(context: &Context<'_>, create: &CreateSource, text: &str) -> Result<Outcome> {
    let CreateSource { kind, target, .. } = create;
    let is_materialized = create.is_source && *kind == SourceKind::Table;
    if is_materialized && !context.settings.is_on(&SOURCE_TABLES) {
        reject!("Cannot execute command because source table materialization is disabled.");
    }
    let clause = if is_materialized { Clause::CreateSourceTable } else { Clause::Create };
    let properties = Properties::new(&create.properties, clause)?;
    let existing = context.catalog.source(&target.name);
    if create.or_replace {
        replace::check_read_only(context, *kind, target, create.is_source)?;
    }
    if let Some(outcome) =
        replace::check_exists(context, *kind, target, create.or_replace, create.if_not_exists)?
    {
        return Ok(outcome);
    }
    let mut source = source(context, create, &properties, text)?;
    TimestampReader::of(&source, &context.compiler)?;
    let replaced = existing.and_then(|source| context.catalog.creator(source));
    if let Some(existing) = existing {
        if let Some(query) = replaced.filter(|_| !is_materialized) {
            reject!(at target.position, "Cannot replace {} without a query: terminate {} first.", target.name, query.id);
        }
        replace::check_source(context, existing, &source)?;
    }
    let id = command_id(*kind, &target.name, "create");
    let mut outcome = Outcome::new(id, format!("{} created", title(*kind)), Vec::new());
    outcome.create_topics.extend(topic::plan(context, &source, &properties, None)?);
    outcome.reads.push(source.topic.clone());
    for encoding in [&source.key, &source.value] {
        schemas::register_if_missing(context, encoding, &source, &mut outcome.register)?;
    }
    let new_id = || format!("CST_{}_{}", query_name(&target.name), context.sequence());
    source.query_id =
        is_materialized.then(|| replaced.map_or_else(new_id, |query| query.id.clone()));
    let source = Arc::new(source);
    outcome.changes.push(Change::PutSource(Arc::clone(&source)));
    if let Some(id) = source.query_id.clone() {
        if replaced.is_none() {
            check_new_id(context, &id)?;
        }
        let replaced = replaced.and_then(|query| query.layout.as_ref());
        let analyzer = Analyzer::persistent(context, replaced);
        let relation = analyzer.materialize(&source)?;
        let layout =
            StateLayout::plan(context, &relation.node, analyzer.into_decisions(), replaced)?;
        let definition = Definition {
            id,
            statement: text.to_owned(),
            relation,
            layout,
            sink: None,
            is_insert: false,
        };
        start(context, definition, &properties, &mut outcome)?;
    }
    Ok(outcome)
}

/// Returns a source's name as a part of a query id, which becomes part of topic names.
pub(crate) fn query_name(name: &str) -> String {
    let is_allowed = |c: &char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    name.chars()
        .take(100)
        .map(|c| if is_allowed(&c) { c.to_ascii_uppercase() } else { '_' })
        .collect()
}

fn source(
    context: &Context<'_>,
    create: &CreateSource,
    properties: &Properties,
    text: &str,
) -> Result<Source> {
    let (key_options, value_options) =
        (properties.format(Part::Key)?, properties.format(Part::Value)?);
    let Some(topic) = properties.topic("KAFKA_TOPIC")? else {
        reject!(at create.target.position, "Missing required property \"KAFKA_TOPIC\" which has no default value.");
    };
    let window = properties.window()?;
    let mut columns = declared_columns(context, create)?;
    let mut encode = |part: Part, options| {
        let role = if part == Part::Key { Role::Key } else { Role::Value };
        let encoding = Encoding::new(context, part, options, None)?;
        let declared = fields(&columns, &role);
        let inferred = if encoding.is_debezium() && declared.is_empty() {
            debezium::infer(context, part, &topic, &create.target.name, &mut columns)?
        } else {
            schemas::infer(context, &encoding, &topic, !declared.is_empty())?
        };
        for field in &inferred {
            check_column_name(&field.name, &columns, create.target.position)?;
            columns.push(Column::new(field, role.clone()));
        }
        Ok::<_, crate::Error>(encoding)
    };
    let (key, value) = (encode(Part::Key, key_options)?, encode(Part::Value, value_options)?);
    columns.shared_sort_by_key(|column| column.role != Role::Key);
    if columns.is_empty() {
        reject!(at create.target.position, "No columns supplied. The statement does not define any columns.");
    }
    let key_fields = fields(&columns, &Role::Key);
    if key_fields.is_empty() && create.kind == SourceKind::Table {
        reject!(
            at create.target.position,
            "Tables require a PRIMARY KEY. Please define the PRIMARY KEY. To infer the value columns from \
             Schema Registry, declare only the key: CREATE TABLE {} (ID INT PRIMARY KEY) WITH (...);",
            create.target.name
        );
    }
    if key_fields.is_empty() && window.is_some() {
        reject!(at create.target.position, "Windowed sources require a key column.");
    }
    Ok(Source {
        name: create.target.name.clone(),
        kind: create.kind,
        topic,
        window,
        read_only: create.is_source,
        statement: text.to_owned(),
        key: key.with_fields(key_fields, context.settings)?,
        value: value.with_fields(fields(&columns, &Role::Value), context.settings)?,
        columns,
        timestamp: properties.timestamp()?,
        ttl_ms: ttl(properties, create.kind, window)?,
        query_id: None,
        shape: None,
    })
}

fn declared_columns(context: &Context<'_>, create: &CreateSource) -> Result<Vec<Column>> {
    let mut columns: Vec<Column> = Vec::new();
    for definition in &create.columns {
        let ColumnDefinition { name, ty, position, .. } = definition;
        check_column_name(name, &columns, *position)?;
        let column = Column {
            name: name.clone(),
            sql_type: ty.clone(),
            role: role(definition, create.kind)?,
        };
        if column.is_header() {
            if !context.settings.is_on(&HEADER_COLUMNS) {
                reject!(
                    at * position,
                    "Cannot create header columns because {} is false.",
                    HEADER_COLUMNS.name
                );
            }
            let overlaps = |other: &&Column| {
                other.is_header()
                    && (other.role == column.role
                        || [&other.role, &column.role].contains(&&Role::Headers))
            };
            if let Some(other) = columns.iter().find(overlaps) {
                reject!(
                    at * position,
                    "Schema already contains a header column for the same headers: {other}"
                );
            }
        }
        columns.push(column);
    }
    Ok(columns)
}

fn role(definition: &ColumnDefinition, kind: SourceKind) -> Result<Role> {
    let ColumnDefinition { name, ty, position: at, constraint } = definition;
    Ok(match (constraint, kind) {
        (None, _) => Role::Value,
        (Some(Constraint::Key), SourceKind::Stream)
        | (Some(Constraint::PrimaryKey), SourceKind::Table) => Role::Key,
        (Some(Constraint::Key), SourceKind::Table) => reject!(
            at * at,
            "Column `{name}` is a 'KEY' column: please use 'PRIMARY KEY' for tables.\nTables have PRIMARY \
             KEYs, which are unique and NON NULL.\nStreams have KEYs, which have no uniqueness or NON NULL \
             constraints."
        ),
        (Some(Constraint::PrimaryKey), SourceKind::Stream) => reject!(
            at * at,
            "Column `{name}` is a 'PRIMARY KEY' column: please use 'KEY' for streams.\nTables have PRIMARY \
             KEYs, which are unique and NON NULL.\nStreams have KEYs, which have no uniqueness or NON NULL \
             constraints."
        ),
        (Some(Constraint::Headers), _) => {
            let header = [Field::new("KEY", SqlType::String), Field::new("VALUE", SqlType::Bytes)];
            let expected = SqlType::array(SqlType::structure(header));
            if *ty != expected {
                reject!(at * at, "Invalid type for HEADERS column: expected {expected}, got {ty}");
            }
            Role::Headers
        }
        (Some(Constraint::Header(header)), _) => {
            if *ty != SqlType::Bytes {
                reject!(
                    at * at,
                    "Invalid type for HEADER('{header}') column: expected BYTES, got {ty}"
                );
            }
            Role::Header(header.clone())
        }
    })
}
