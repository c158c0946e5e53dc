//! A topic as a relation without a declaration.

use schema::framing::{Part, SchemaId};
use sql_format::standard::{Codec, Convention, Form, Inference, REST, is_mostly_framed};
use sql_scalar::{Type, code};

use super::shape::Place;
use super::{Attribute, Shape, captured, error, ksql};
use crate::error::Result;
use crate::planner::Context;
use crate::sample::{Inferred, Variant};
use crate::{Source, undeclared};

/// Returns the topic as a relation, if it exists. A stored view keeps the columns that it found.
pub(crate) fn topic(context: &Context<'_>, topic: &str) -> Result<Option<Source>> {
    let chosen = context.shapes.borrow().get(topic).cloned();
    // The upgrade of a stored view binds it with other columns than its command has.
    let is_given = chosen.is_some() && context.command.is_some();
    if !crate::statement::is_valid_topic(topic)
        || context.catalog.is_former_name(topic)
        || !is_given && context.facts.topic(topic)?.is_none()
    {
        return Ok(None);
    }
    let broken =
        || error(code::INTERNAL_ERROR, format!("the columns of topic \"{topic}\" are invalid"));
    let mut shape = match chosen {
        Some(shape) if is_given => shape,
        // Only a command stores what it has found.
        chosen if context.command.is_none() && !context.is_definition.get() => {
            chosen.map_or_else(|| inferred(context, topic), Ok)?
        }
        chosen => {
            let find = || {
                let shape = chosen.map_or_else(|| inferred(context, topic), Ok)?;
                serde_json::to_string(&shape).map_err(|_| broken())
            };
            let found = context.facts.finding(&format!("{topic} relation"), find)?;
            serde_json::from_str::<Shape>(&found).map_err(|_| broken())?
        }
    };
    shape.observed.counts_copies &= !context.reads_only_inserts.get();
    let codecs = shape.codecs.ok_or_else(broken)?;
    Ok(Some(Source {
        read_only: true,
        ..ksql::source(topic.into(), topic.to_owned(), shape, codecs)
    }))
}

/// Infers the columns, unless that was done with the same sample and schemas.
fn inferred(context: &Context<'_>, topic: &str) -> Result<Shape> {
    let known = &context.facts.sampled(topic)?.inferred;
    let variant = Variant {
        reads_unframed: context.reads_unframed.get(),
        is_definition: context.is_definition.get(),
    };
    if let Some(last) = known.get(variant)
        && context.facts.are_current(&last.facts)?
    {
        return Ok(last.shape);
    }
    let (shape, facts) = context.facts.recording(|| infer(context, topic))?;
    known.set(Inferred { variant, facts, shape: shape.clone() });
    Ok(shape)
}

fn infer(context: &Context<'_>, topic: &str) -> Result<Shape> {
    let Some(mut value) = observe(context, topic, Part::Value)? else {
        let message =
            format!("topic \"{topic}\" has no schema and no records, so its columns are unknown");
        let hint = format!("Declare them: CREATE TABLE name (...) WITH (topic = '{topic}').");
        return Err(sql_scalar::Error::new(code::UNDEFINED_TABLE, message).with_hint(hint).into());
    };
    let is_envelope = value.codec.form.is_envelope();
    let mut requires_members = false;
    if is_envelope && value.unframed.is_none() {
        if let Some(newest) = captured::newest_columns(context, topic, value.codec)? {
            value = newest;
        } else if let Some(members) = captured::newest_members(context, topic, value.codec)? {
            value.fields.retain(|it| captured::has_field(&members, &it.name));
            requires_members = true;
        }
    }
    let columns = value.fields.iter().map(|it| Attribute::new(&*it.name, it.ty.clone())).collect();
    let mut shape = Shape { unframed: value.unframed, ..Shape::new(columns) };
    shape.observe_columns(&value);
    if is_envelope {
        let names = Vec::from_iter(value.fields.iter().map(|it| it.name.to_string()));
        shape.complete_collations(context, topic, Some(&value), &names)?;
        shape.observe_padding(context, topic)?;
    }
    let key = match observe(context, topic, Part::Key)? {
        Some(key) if is_envelope && key.codec.form == Form::Record => {
            add_primary_key(&mut shape, &key);
            Codec { convention: Convention::Debezium, ..key.codec }
        }
        key => {
            if (is_envelope && key.is_some()) || context.facts.is_compacted(topic)? {
                shape.key = Some(vec![shape.columns.len()]);
            } else if is_envelope {
                value.codec.form = Form::InsertEnvelope;
                shape.observed.counts_copies =
                    captured::counts_copies(context, topic, value.codec)?;
            }
            let (codec, ty) = whole_key(context, topic, key)?;
            shape.add_hidden("_key", ty, Place::Key);
            codec
        }
    };
    if is_envelope {
        let at_ms = captured::sampled_until_ms(context, topic)?;
        shape.observed.columns_at_ms = Some(at_ms);
        if requires_members {
            let names = shape.value_names().into_iter();
            shape.observed.required_after_ms.extend(names.map(|name| (name, at_ms)));
        }
    }
    shape.observed.lacks_start =
        (is_envelope || shape.key.is_some()) && context.facts.is_trimmed(topic)?;
    shape.codecs = Some([key, value.codec]);
    shape.add_metadata();
    shape.add_pseudocolumns(true);
    if shape.guessed_columns().is_some() {
        shape.add_hidden(REST, Type::Jsonb, Place::Value);
    }
    Ok(shape)
}

/// The key of a change event has the columns of the database's primary key.
fn add_primary_key(shape: &mut Shape, key: &Inference) {
    let columns = &mut shape.columns;
    let position = |field: &sql_scalar::Field| {
        columns.iter().position(|column| column.name == field.name).unwrap_or_else(|| {
            columns.push(Attribute {
                place: Place::Key,
                ..Attribute::new(&*field.name, field.ty.clone())
            });
            columns.len() - 1
        })
    };
    shape.key = Some(key.fields.iter().map(position).collect());
}

/// Returns the key as one column. JSON without a schema stays text, so that no two keys become one.
fn whole_key(context: &Context<'_>, topic: &str, key: Option<Inference>) -> Result<(Codec, Type)> {
    let samples = undeclared::samples(context, topic, Part::Key)?;
    let Inference { codec, fields, .. } = key.filter(has_schema).unwrap_or_else(|| {
        Inference::of_primitives(&samples.iter().map(|(bytes, _)| *bytes).collect::<Vec<_>>())
    });
    Ok(match &fields[..] {
        [only] if codec.form != Form::Record => (codec, only.ty.clone()),
        _ => (Codec { form: Form::Bare, ..codec }, Type::record(fields)),
    })
}

pub(super) fn has_schema(found: &Inference) -> bool {
    found.codec.kind.schema_type().is_some() || found.codec.convention == Convention::Connect
}

/// Returns what the keys or values of a topic hold, unless it has neither any nor a schema for them.
pub(super) fn observe(context: &Context<'_>, topic: &str, part: Part) -> Result<Option<Inference>> {
    let (facts, samples) = (&context.facts, undeclared::samples(context, topic, part)?);
    // A statement that is valid without a subject must neither change with one nor need the registry.
    let uses_registry =
        facts.has_registry() && (context.reads_unframed.get() || is_mostly_framed(&samples));
    let look_up = |id: Option<SchemaId>| match id {
        _ if !uses_registry => Ok(None),
        None => facts.subject(&part.subject(topic)),
        Some(SchemaId::Id(id)) => facts.schema(id),
        Some(SchemaId::Guid(_)) => Ok(None),
    };
    Inference::detect(part, &samples, &look_up)
}
