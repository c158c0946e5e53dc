//! Infers the columns of a topic with Debezium's change events.

use schema::framing::{self, SchemaId};
use sql_format::debezium::{self, Event};
use sql_syntax::parse_type;
use sql_types::{Field, SqlType};

use crate::error::{Result, reject};
use crate::format::Part;
use crate::planner::Context;
use crate::state::find_change;
use crate::{Column, Source, undeclared};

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
