//! Statements that start a persistent query: CREATE ... AS SELECT and INSERT INTO ... SELECT.

use std::sync::Arc;

use sql_format::FormatKind;
use sql_syntax::{CreateAs, ExprKind, Name, Property, Query, SourceKind, Target};
use sql_types::{Field, SqlType};

use super::create::query_name;
use super::properties::{Clause, Properties};
use super::{Outcome, command_id, replace, topic};
use crate::analyze::{Analyzer, Output, Projection, Route};
use crate::catalog::Change;
use crate::command::STANDARD_VERSION;
use crate::error::{Error, Result, list, reject};
use crate::format::{Encoding, Part};
use crate::logical::{Node, Relation, Step};
use crate::planner::Context;
use crate::query::{Definition, Options};
use crate::run::{Sink, TimestampReader};
use crate::settings::TOPIC_PREFIX;
use crate::source::{fields, noun};
use crate::state::{Decisions, StateLayout};
use crate::{
    Column, NewTopic, PersistentQuery, Role, Source, WindowInfo, explain, insert, schemas,
};

pub(super) fn plan(context: &Context<'_>, create: &CreateAs, text: &str) -> Result<Outcome> {
    let CreateAs { kind, target, query, .. } = create;
    let properties = Properties::new(&create.properties, Clause::CreateAs)?;
    if let Some(outcome) =
        replace::check_exists(context, *kind, target, create.or_replace, create.if_not_exists)?
    {
        return Ok(outcome);
    }
    replace::check_read_only(context, *kind, target, false)?;
    let existing = context.catalog.source(&target.name);
    let replaced = existing.and_then(|source| context.catalog.creator(source));
    let old_layout = replaced.and_then(|query| query.layout.as_ref());
    let statement = format!("CREATE {} AS SELECT", noun(*kind).to_uppercase());
    let (projection, mut decisions) = analyze(context, query, &statement, old_layout)?;
    check_kind(*kind, projection.relation.kind)?;
    let timestamp = properties.timestamp()?;
    if let Some(column) = &timestamp {
        TimestampReader::find(column, projection.outputs.iter().map(|output| &output.name))?;
    }
    let (keys, values) = projection.split(&target.name)?;
    let columns = columns(&keys, &values);
    let names: Vec<_> = projection.outputs.iter().map(|output| output.name.clone()).collect();
    let mut relation = project(projection, values);
    let leftmost = relation.node.sources().swap_remove(0);

    let id = replaced.map_or_else(|| new_id(context, create), |query| Ok(query.id.clone()))?;
    let default_topic =
        || format!("{}{}", context.settings.text(&TOPIC_PREFIX).unwrap_or(""), target.name);
    let drops_key = keys.is_empty() && !query.partition_by.is_empty() && !decisions.is_legacy;
    let encode = |part, role| {
        let encoding = match part {
            Part::Key if drops_key => no_key(context, &properties),
            _ => encoding(context, part, &properties, fields(&columns, &role), &leftmost),
        };
        encoding.map_err(|error| quoting(error, create, &names))
    };
    let source = Arc::new(Source {
        name: target.name.clone(),
        kind: *kind,
        topic: properties.topic("KAFKA_TOPIC")?.unwrap_or_else(default_topic),
        window: relation.window,
        read_only: false,
        statement: text.to_owned(),
        key: encode(Part::Key, Role::Key)?,
        value: encode(Part::Value, Role::Value)?,
        columns,
        timestamp,
        ttl_ms: None,
        query_id: Some(id.clone()),
        shape: None,
    });
    if let Some(ttl_ms) = ttl(&properties, *kind, relation.window)? {
        expire(&mut relation.node, ttl_ms)?;
    }
    existing.map_or(Ok(()), |existing| replace::check_source(context, existing, &source))?;
    if Decisions::inherited(context, old_layout).is_none() {
        let partitions = properties.integer("PARTITIONS", 1)?;
        decisions.route = Route::choose(context, &relation, &source, partitions)?;
    }
    let layout = StateLayout::plan(context, &relation.node, decisions, old_layout)?;
    let mut outcome = created(context, create, &properties, &source, &leftmost)?;
    let sink = Sink::new(context, source, schemas::for_new_sink, &mut outcome.register)?;
    let (statement, sink) = (text.to_owned(), Some(sink));
    let definition = Definition { id, statement, relation, layout, sink, is_insert: false };
    start(context, definition, &properties, &mut outcome)?;
    Ok(outcome)
}

/// Returns the outcome that adds a sink and its topic.
fn created(
    context: &Context<'_>,
    create: &CreateAs,
    properties: &Properties,
    sink: &Arc<Source>,
    leftmost: &Source,
) -> Result<Outcome> {
    let mut inherited = context.source_topic(leftmost)?;
    inherited.retention_ms =
        create.query.window.and_then(|w| Some(w.retention?.millis())).or(inherited.retention_ms);
    let message = format!("Created query with ID {}", sink.query_id.as_deref().unwrap_or_default());
    let changes = vec![Change::PutSource(Arc::clone(sink))];
    let mut outcome = Outcome::new(command_id(sink.kind, &sink.name, "create"), message, changes);
    outcome.create_topics.extend(topic::plan(context, sink, properties, Some(inherited))?);
    Ok(outcome)
}

fn check_kind(declared: SourceKind, produced: SourceKind) -> Result<()> {
    if declared != produced {
        reject!(
            "Invalid result type. Your SELECT query produces a {0}. Please use CREATE {0} AS SELECT \
             statement instead.",
            noun(produced).to_uppercase()
        );
    }
    Ok(())
}

fn new_id(context: &Context<'_>, create: &CreateAs) -> Result<String> {
    let prefix = if create.kind == SourceKind::Stream { "CSAS" } else { "CTAS" };
    let id = format!("{prefix}_{}_{}", query_name(&create.target.name), context.sequence());
    check_new_id(context, &id).map(|()| id)
}

/// Adds the statement to a rejection, which shows the generated names of its columns.
fn quoting(error: Error, create: &CreateAs, names: &[Name]) -> Error {
    let Error::Rejected(reason) = error else { return error };
    Error::Rejected(format!("{reason}\nStatement: {}", explain::normalized(create, names)))
}

pub(super) fn insert_into(
    context: &Context<'_>,
    target: &Target,
    properties: &[Property],
    query: &Query,
    text: &str,
) -> Result<Outcome> {
    let (name, at) = (&target.name, target.position);
    let properties = Properties::new(properties, Clause::InsertInto)?;
    let Some(source) = context.catalog.source(name) else {
        reject!(at at, "Source `{name}` does not exist.{}", context.catalog.hint(name));
    };
    context.catalog.check_not_standard(name)?;
    if source.kind == SourceKind::Table {
        reject!(at at, "INSERT INTO can only be used to insert into a stream. {name} is a table.");
    }
    if source.read_only {
        reject!(at at, "Cannot insert into read-only stream: {name}");
    }
    insert::check_no_headers(&source.columns)?;
    let (projection, mut decisions) = analyze(context, query, "INSERT INTO", None)?;
    if projection.relation.kind == SourceKind::Table {
        reject!(at at, "Incompatible data sink and query result. Data sink ({name}) type is KSTREAM but select query result is KTABLE.");
    }
    let (keys, mut values) = projection.split(name)?;
    for (value, field) in values.iter_mut().zip(source.value.fields.iter()) {
        cast_literal(context, value, field);
    }
    let columns = columns(&keys, &values);
    let size = |window: Option<WindowInfo>| window.map(|window| window.size_ms);
    if columns != source.columns {
        reject!(
            at at,
            "Incompatible schema between results and sink.\nResult schema is {}\nSink schema is {}",
            list(&columns),
            list(&source.columns)
        );
    }
    if size(projection.relation.window) != size(source.window) {
        reject!(at at, "Incompatible key between results and sink: they must have the same kind of window.");
    }
    let id = insert_id(context, &properties)?;
    check_new_id(context, &id)?;
    let message = format!("Created query with ID {id}");
    let mut outcome = Outcome::new(command_id(source.kind, name, "create"), message, Vec::new());
    let partitions = context.source_topic(source)?.partitions;
    let sink =
        Sink::new(context, Arc::clone(source), schemas::for_existing, &mut outcome.register)?;
    let relation = project(projection, values);
    if Decisions::inherited(context, None).is_none() {
        decisions.route = Route::choose(context, &relation, source, Some(partitions))?;
    }
    let layout = StateLayout::plan(context, &relation.node, decisions, None)?;
    let definition = Definition {
        id,
        statement: text.to_owned(),
        relation,
        layout,
        sink: Some(sink),
        is_insert: true,
    };
    start(context, definition, &properties, &mut outcome)?;
    Ok(outcome)
}

fn analyze(
    context: &Context<'_>,
    query: &Query,
    statement: &str,
    replaced: Option<&StateLayout>,
) -> Result<(Projection, Decisions)> {
    if query.limit.is_some() {
        reject!(at query.position, "{statement} statements don't support LIMIT clause.");
    }
    let analyzer = Analyzer::persistent(context, replaced);
    Ok((analyzer.query(query)?, analyzer.into_decisions()))
}

fn columns(keys: &[Output], values: &[Output]) -> Vec<Column> {
    let column = |output: &Output, role| Column {
        name: output.name.clone(),
        sql_type: output.sql_type.clone(),
        role,
    };
    let keys = keys.iter().map(|key| column(key, Role::Key));
    keys.chain(values.iter().map(|value| column(value, Role::Value))).collect()
}

/// Returns the relation whose rows are the sink's values.
fn project(projection: Projection, values: Vec<Output>) -> Relation {
    projection.relation.then(Step::Project(values.into_iter().map(|output| output.value).collect()))
}

fn encoding(
    context: &Context<'_>,
    part: Part,
    properties: &Properties,
    fields: Arc<[Field]>,
    leftmost: &Source,
) -> Result<Encoding> {
    let inherited = if part == Part::Key { &leftmost.key } else { &leftmost.value };
    // Change events cannot be written, so their results get formats that need no registry.
    let plain = Encoding::primitive_key(&fields).filter(|_| part == Part::Key);
    let plain = plain.unwrap_or_else(|| Encoding::plain(part, FormatKind::Json, Arc::default()));
    let inherited = if inherited.is_debezium() { &plain } else { inherited };
    let inherited =
        Some(inherited).filter(|encoding| encoding.format_name() != "NONE" || fields.is_empty());
    let encoding = Encoding::new(context, part, properties.format(part)?, inherited)?;
    let encoding = encoding.with_fields(fields, context.settings)?;
    encoding.check_writable()?;
    schemas::check_pinned(&encoding)?;
    Ok(encoding)
}

/// Returns the key format after PARTITION BY NULL.
fn no_key(context: &Context<'_>, properties: &Properties) -> Result<Encoding> {
    if properties.text("KEY_FORMAT").is_some_and(|name| !name.eq_ignore_ascii_case("NONE")) {
        reject!("Key format specified for stream without key columns.");
    }
    context.uses_version(2);
    Ok(Encoding::plain(Part::Key, FormatKind::None, Arc::default()))
}

/// Gives a number literal the type of its DECIMAL column, if it fits.
fn cast_literal(context: &Context<'_>, output: &mut Output, field: &Field) {
    let expr = &output.value.expr;
    if matches!((&expr.kind, &field.ty), (ExprKind::Literal(_), SqlType::Decimal { .. }))
        && output.sql_type.is_number()
        && context.compiler.constant(expr, &field.ty).is_ok()
        && let Ok(cast) = output.value.compiled.clone().cast(&field.ty)
    {
        output.value.compiled = cast;
        output.sql_type = field.ty.clone();
    }
}

pub(crate) fn check_new_id(context: &Context<'_>, id: &str) -> Result<()> {
    if context.catalog.query(id).is_some() {
        reject!("Query ID '{id}' already exists.");
    }
    Ok(())
}

fn insert_id(context: &Context<'_>, properties: &Properties) -> Result<String> {
    let Some(given) = properties.text("QUERY_ID") else {
        return Ok(format!("INSERTQUERY_{}", context.sequence()));
    };
    let id = given.to_uppercase();
    if !(1..=100).contains(&id.len())
        || !id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    {
        reject!(
            "Query IDs may contain only 1 to 100 alphanumeric characters and '_'. Got: '{given}'"
        );
    }
    let reserved = ["INSERTQUERY_", "CTAS_", "CSAS_", "CST_"];
    if reserved.iter().any(|prefix| id.starts_with(prefix)) {
        reject!(
            "Query IDs must not start with a reserved query ID prefix ({}). Got '{id}'.",
            list(reserved)
        );
    }
    Ok(id)
}

pub(super) fn ttl(
    properties: &Properties,
    kind: SourceKind,
    window: Option<WindowInfo>,
) -> Result<Option<i64>> {
    let ttl_ms = properties.duration_ms("TTL")?;
    if ttl_ms.is_some() && (kind == SourceKind::Stream || window.is_some()) {
        reject!(
            "TTL applies only to tables without a window. Use RETENTION_MS, or the window's RETENTION."
        );
    }
    Ok(ttl_ms)
}

/// Gives a TTL to the store that holds a query's result.
fn expire(node: &mut Node, ttl_ms: i64) -> Result<()> {
    let store = match node {
        Node::Steps { input, .. } => return expire(input, ttl_ms),
        Node::Table { store, .. } => store,
        Node::Aggregate(aggregation) if !aggregation.input.is_table() => &mut aggregation.store,
        _ => reject!(
            "TTL cannot be set on a join or on an aggregation of a table, whose rows depend on other \
             state. Set it on the tables that the query reads."
        ),
    };
    store.ttl_ms = Some(store.ttl_ms.map_or(ttl_ms, |own| own.min(ttl_ms)));
    Ok(())
}

/// Adds a query, and the topics that it needs, to the outcome.
pub(super) fn start(
    context: &Context<'_>,
    definition: Definition,
    properties: &Properties,
    outcome: &mut Outcome,
) -> Result<()> {
    let mut options = Options::new(context, &definition.relation.node);
    options.dead_letter_topic = properties.topic("DEAD_LETTER_TOPIC")?;
    let dead_letter_topic = options.dead_letter_topic.clone();
    let query = PersistentQuery::new(context, definition, options)?;
    add_query(context, query, dead_letter_topic, outcome)
}

pub(crate) fn add_query(
    context: &Context<'_>,
    query: PersistentQuery,
    dead_letter_topic: Option<String>,
    outcome: &mut Outcome,
) -> Result<()> {
    for source in &query.sources {
        if !outcome.reads.contains(&source.topic) {
            outcome.reads.push(source.topic.clone());
        }
        if source.shape.is_some() {
            context.uses_version(STANDARD_VERSION);
        }
    }
    outcome.writes.extend(query.sink.as_ref().map(|sink| sink.topic.clone()));
    if let Some(topic) = outcome.writes.iter().find(|topic| outcome.reads.contains(topic))
        && !query.is_insert
    {
        reject!(
            "The query would read its own results: topic {topic} is both its source and its sink."
        );
    }
    if query.sink.is_some() {
        query.sources.iter().try_for_each(|source| context.source_topic(source).map(drop))?;
    }
    if let Some(name) = dead_letter_topic {
        if outcome.reads.contains(&name) || outcome.writes.contains(&name) {
            reject!("DEAD_LETTER_TOPIC must not be a topic that the query reads or writes: {name}");
        }
        if context.facts.topic(&name)?.is_none() {
            let topic =
                NewTopic { name: name.clone(), partitions: 1, replicas: None, configs: Vec::new() };
            outcome.create_topics.push(topic);
        }
        outcome.writes.push(name);
    }
    outcome.changes.push(Change::Start(Arc::new(query)));
    Ok(())
}
