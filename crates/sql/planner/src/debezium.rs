//! Infers the columns of a topic with Debezium's change events.

use schema::framing::{self, SchemaId};
use sql_format::debezium::{self, Event};
use sql_syntax::parse_type;
use sql_types::{Field, SqlType};

use crate::error::{Result, reject};
use crate::format::Part;
use crate::planner::Context;
use crate::state::find_change;
use crate::{Column, InputRecord, Role, Source, undeclared};

/// Returns the columns of one part that `columns` lacks. A row repeats its key, so a value column
/// that turns out to be in the key is moved there.
pub(crate) fn infer(
    context: &Context<'_>,
    part: Part,
    topic: &str,
    name: &str,
    columns: &mut Vec<Column>,
) -> Result<Vec<Field>> {
    let find = || Ok(SqlType::structure(fields(context, part, topic, name)?).to_string());
    let found = context.facts.finding(&format!("{topic}-{}", part.noun()), find)?;
    let Ok(SqlType::Struct(fields)) = parse_type(&found) else {
        reject!("The {} columns of topic '{topic}' cannot be inferred. Declare them.", part.noun());
    };
    let missing =
        |field: &Field| match columns.iter().position(|column| column.name == field.name) {
            None => Some(field.clone()),
            Some(at) => (part == Part::Key)
                .then(|| Field::new(field.name.clone(), columns.remove(at).sql_type)),
        };
    Ok(fields.iter().filter_map(missing).collect())
}

/// Without a schema, the declared scale decides what the bytes of a decimal mean.
pub(crate) fn check_scales(context: &Context<'_>, old: &Source, new: &Source) -> Result<()> {
    let rescales = |old: &SqlType, new: &SqlType| matches!((old, new), (SqlType::Decimal { scale: old, .. }, SqlType::Decimal { scale, .. }) if old != scale);
    let column = find_change(&old.value.fields, &new.value.fields, rescales);
    let Some(column) = column.filter(|_| new.value.is_debezium()) else { return Ok(()) };
    let mut values =
        context.facts.sample(&new.topic)?.iter().filter_map(|record| record.value.as_ref());
    if values.any(|bytes| matches!(Event::parse(bytes, None), Ok(Event::Plain(_)))) {
        reject!(
            "Cannot change the scale of {column}: the events have no schemas, so the older ones would be misread."
        );
    }
    Ok(())
}

/// Returns the timestamp of the newest change event, if that has the `wanted` columns of the source's
/// rows. So none of those was dropped before it. A stored query keeps what its statement has found.
pub(crate) fn columns_at_ms(
    context: &Context<'_>,
    source: &Source,
    wanted: &[bool],
) -> Result<Option<i64>> {
    if !source.value.is_debezium() {
        return Ok(None);
    }
    let topic = &source.topic;
    let columns = source.columns.iter().zip(&wanted[source.first_column()..]);
    let columns = columns.filter(|(column, is_wanted)| **is_wanted && column.role == Role::Value);
    let needed: Vec<_> = columns.map(|(column, _)| column.name.as_str()).collect();
    let find = || {
        if context.command.is_some() || context.facts.topic(topic)?.is_none() {
            return Ok(String::new());
        }
        for record in context.facts.sample(topic)?.iter().rev() {
            let Some(names) = column_names(context, record)? else { continue };
            let has = |column: &&str| names.iter().any(|it| it.eq_ignore_ascii_case(column));
            let found = needed.iter().all(has).then(|| record.timestamp.to_string());
            return Ok(found.unwrap_or_default());
        }
        Ok(String::new())
    };
    Ok(context.facts.finding(&format!("{topic} columns at"), find)?.parse().ok())
}

/// Returns `None` if the record does not tell, as a tombstone or a bad record.
fn column_names(context: &Context<'_>, record: &InputRecord) -> Result<Option<Vec<String>>> {
    let header = record.headers.iter().rfind(|(name, _)| name == framing::Part::Value.header());
    let header = header.and_then(|(_, id)| id.as_deref());
    let fields = match record.value.as_deref().map(|bytes| Event::parse(bytes, header)) {
        Some(Ok(Event::Plain(json))) => {
            let row = debezium::plain_row(json, true).ok().flatten();
            let members: Option<serde_json::Map<String, serde_json::Value>> =
                row.and_then(|it| serde_json::from_str(it).ok());
            return Ok(members.map(|it| it.keys().cloned().collect()));
        }
        Some(Ok(Event::Described { schema, .. })) => debezium::described_columns(schema, true).ok(),
        Some(Ok(Event::Registered(framing::Frame { id: SchemaId::Id(id), .. })))
            if context.facts.has_registry() =>
        {
            context.facts.schema(id)?.and_then(|it| debezium::registered_columns(it, true).ok())
        }
        _ => None,
    };
    Ok(fields.map(|all| all.iter().map(|it| it.name.to_string()).collect()))
}

fn fields(context: &Context<'_>, part: Part, topic: &str, name: &str) -> Result<Vec<Field>> {
    let facts = &context.facts;
    let is_value = part == Part::Value;
    let side = if is_value { framing::Part::Value } else { framing::Part::Key };
    let records = if facts.topic(topic)?.is_some() { facts.sample(topic)? } else { &[] };
    let samples =
        if records.is_empty() { Vec::new() } else { undeclared::samples(context, topic, side)? };
    let events = samples.into_iter().filter_map(|(bytes, header)| Event::parse(bytes, header).ok());
    let events: Vec<_> = events.collect();
    let schema = match events.last() {
        Some(Event::Described { schema, .. }) => {
            return Ok(debezium::described_columns(schema, is_value)?);
        }
        Some(Event::Plain(_)) => match guess(&events, is_value) {
            Some(guessed) => return Ok(after_existing(context, name, is_value, &guessed)),
            None => None,
        },
        None if !is_value
            && !records.is_empty()
            && records.iter().all(|record| record.key.is_none()) =>
        {
            return Ok(Vec::new());
        }
        _ if !facts.has_registry() => None,
        last => match (facts.subject(&side.subject(topic))?, last) {
            (None, Some(Event::Registered(framing::Frame { id: SchemaId::Id(id), .. }))) => {
                facts.schema(*id)?
            }
            (latest, _) => latest,
        },
    };
    let Some(schema) = schema else {
        reject!(
            "Cannot infer the {0} columns: topic '{topic}' has no change event, and Schema Registry has no \
             subject {topic}-{0}. Wait for the connector's first record, or declare the columns.",
            part.noun()
        );
    };
    Ok(debezium::registered_columns(schema, is_value)?)
}

fn guess(events: &[Event<'_>], is_value: bool) -> Option<Vec<Field>> {
    let rows = events.iter().filter_map(|event| match event {
        Event::Plain(json) => debezium::plain_row(json, is_value).ok()?,
        _ => None,
    });
    Some(undeclared::json_object(&rows.collect::<Vec<_>>())?.to_vec())
}

/// Other samples give other guesses, so a source that is replaced keeps the columns that it has.
fn after_existing(
    context: &Context<'_>,
    name: &str,
    is_value: bool,
    guessed: &[Field],
) -> Vec<Field> {
    let existing = context.catalog.source(name);
    let known = existing
        .map_or(&[][..], |source| if is_value { &source.value.fields } else { &source.key.fields });
    let added = guessed.iter().filter(|field| known.iter().all(|known| known.name != field.name));
    known.iter().chain(added).cloned().collect()
}
