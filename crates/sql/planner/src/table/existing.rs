//! A table that is declared over an existing topic: its formats are those that the topic has.

use schema::framing::Part;
use sql_format::FormatKind;
use sql_format::standard::{Codec, Convention, Form, Inference};
use sql_scalar::code;

use super::options::{Options, invalid};
use super::shape::Place;
use super::topic::{has_schema, observe};
use super::{Shape, define, error};
use crate::error::Result;
use crate::planner::Context;
use crate::undeclared;

pub(super) fn codecs(
    context: &Context<'_>,
    topic: &str,
    options: &Options,
    shape: &mut Shape,
) -> Result<[Codec; 2]> {
    let (key, mut value) =
        (observe(context, topic, Part::Key)?, observe(context, topic, Part::Value)?);
    if value.as_ref().is_some_and(|it| it.codec.kind == FormatKind::Kafka)
        && options.format.is_none_or(|it| it.schema_type().is_some())
    {
        context.reads_unframed.set(true);
        value = observe(context, topic, Part::Value)?;
    }
    let mut codec = value_codec(topic, options.format, value.as_ref())?;
    if let Some(value) = value.as_ref().filter(|it| has_schema(it) && it.codec.form == codec.form) {
        place_columns(topic, shape, value)?;
    }
    shape.unframed = value.and_then(|it| it.unframed);
    let is_envelope = codec.form.is_envelope();
    if shape.key.is_none() {
        if (is_envelope && key.is_some()) || context.facts.is_compacted(topic)? {
            let message = format!(
                "topic \"{topic}\" holds rows by their keys, so the table needs a PRIMARY KEY"
            );
            return Err(error(code::INVALID_TABLE_DEFINITION, message));
        }
        codec.form = if is_envelope { Form::InsertEnvelope } else { codec.form };
    }
    let key = match key {
        _ if options.key_format.is_some() || shape.key.is_none() => {
            define::key_codec(options, codec, shape)?
        }
        Some(key) => key_codec(context, topic, &key, shape)?,
        None if !context.facts.sample(topic)?.is_empty() => {
            let message = format!(
                "the records of topic \"{topic}\" have no keys, so the table cannot have a PRIMARY KEY"
            );
            return Err(error(code::INVALID_TABLE_DEFINITION, message));
        }
        None if is_envelope => Codec { form: Form::Record, ..codec },
        None => define::key_codec(options, codec, shape)?,
    };
    let is_debezium = is_envelope && key.form == Form::Record;
    Ok([if is_debezium { Codec { convention: Convention::Debezium, ..key } } else { key }, codec])
}

fn value_codec(
    topic: &str,
    format: Option<FormatKind>,
    found: Option<&Inference>,
) -> Result<Codec> {
    let json = Codec { kind: FormatKind::Json, form: Form::Record, convention: Convention::Plain };
    // A declared format counts for more than samples that have none.
    let found =
        found.map(|it| it.codec).filter(|it| format.is_none() || it.kind != FormatKind::Kafka);
    match (format, found) {
        (None | Some(FormatKind::Json), None) => Ok(json),
        (Some(FormatKind::Debezium), None) => {
            Ok(Codec { form: Form::Envelope, convention: Convention::Debezium, ..json })
        }
        (Some(kind), None) => Ok(Codec { kind, ..json }),
        (_, Some(Codec { form: Form::Bare | Form::Text | Form::Binary, .. })) => Err(invalid(
            format!("the values of topic \"{topic}\" have no fields; select from the topic itself"),
        )),
        (None, Some(found)) => Ok(found),
        (Some(FormatKind::Debezium), Some(found)) if found.form.is_envelope() => Ok(found),
        // This reads change events as they are.
        (Some(kind), Some(found)) if kind == found.kind => {
            let convention =
                if found.form.is_envelope() { Convention::Connect } else { found.convention };
            Ok(Codec { kind, form: Form::Record, convention })
        }
        (Some(kind), Some(found)) => {
            let (kind, found) = (kind.name().to_lowercase(), found.kind.name().to_lowercase());
            Err(invalid(format!("topic \"{topic}\" has the format {found}, not {kind}")))
        }
    }
}

/// A column that the schema lacks would always be NULL, unless it is in the key.
fn place_columns(topic: &str, shape: &mut Shape, value: &Inference) -> Result<()> {
    for (at, column) in shape.columns.iter_mut().enumerate() {
        if !value.fields.iter().any(|field| field.name.eq_ignore_ascii_case(&column.name)) {
            if !shape.key.as_ref().is_some_and(|key| key.contains(&at)) {
                let message =
                    format!("the schema of topic \"{topic}\" has no field \"{}\"", column.name);
                return Err(error(code::UNDEFINED_COLUMN, message));
            }
            column.place = Place::Key;
        }
    }
    Ok(())
}

fn key_codec(
    context: &Context<'_>,
    topic: &str,
    found: &Inference,
    shape: &Shape,
) -> Result<Codec> {
    let declared = shape.fields(&shape.record_key());
    let is_record = found.codec.form == Form::Record;
    let is_declared =
        |name: &str| declared.iter().any(|field| field.name.eq_ignore_ascii_case(name));
    if declared.len() != found.fields.len()
        || (is_record && !found.fields.iter().all(|it| is_declared(&it.name)))
    {
        let names = crate::error::list(found.fields.iter().map(|field| &field.name));
        let expected = if is_record { format!("({names})") } else { "one column".to_owned() };
        let message =
            format!("the PRIMARY KEY must be {expected}, as the keys of topic \"{topic}\" are");
        return Err(error(code::INVALID_TABLE_DEFINITION, message));
    }
    let samples = undeclared::samples(context, topic, Part::Key)?;
    if found.codec.form == Form::Text
        && samples.iter().all(|(key, _)| matches!(key, [b'"', .., b'"']))
    {
        return Ok(Codec { kind: FormatKind::Json, form: Form::Bare, ..found.codec });
    }
    Ok(found.codec)
}
