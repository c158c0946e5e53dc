//! Data from JSON in the form that Confluent's converter gives it. As for plain JSON, values that
//! their schema cannot hold are refused.

use ::schema::json::View;
use connector::{Field, Kind, Schema, Value};

use super::read_schema::is_union;
use super::write::has_texts_as_keys;
use crate::json::{Options, read as json};
use crate::{Allowance, Error};

/// Returns the value that JSON stands for; `None` is a property that is missing.
pub(super) fn value(
    schema: &Schema,
    json: Option<&View<'_>>,
    options: Options,
) -> Result<Value, Error> {
    within(schema, json, options, &mut Allowance::default())
}

fn within(
    schema: &Schema,
    json: Option<&View<'_>>,
    options: Options,
    memory: &mut Allowance,
) -> Result<Value, Error> {
    memory.take(1)?;
    let json = match json {
        Some(json) if !json.is_null() => json,
        Some(_) if options.keeps_explicit_null && schema.optional => return Ok(Value::Null),
        missing => {
            return match &schema.default {
                Some(default) => Ok(default.clone()),
                None if schema.optional || missing.is_none() => Ok(Value::Null),
                None => Err(Error::data("Invalid null value for required field")),
            };
        }
    };
    match (&schema.kind, json) {
        (Kind::Struct(fields), _) if is_union(schema) => union(fields, json, options, memory),
        (Kind::String, _) if schema.is(crate::table::JSON) => Ok(Value::text(json.to_string())),
        (Kind::Struct(fields), View::Object(object)) => {
            let mut values = Vec::with_capacity(fields.len());
            for (at, field) in fields.iter().enumerate() {
                let value =
                    within(&field.schema, object.get_near(at, &field.name), options, memory);
                values.push(value.map_err(|error| error.inside(&field.name))?);
            }
            Ok(Value::Struct(values))
        }
        (Kind::Array(element), View::Array(values)) => {
            let values = values.iter().map(|json| within(element, Some(json), options, memory));
            Ok(Value::Array(values.collect::<Result<_, _>>()?))
        }
        (Kind::Map(key, element), View::Object(object)) if has_texts_as_keys(key) => {
            let pairs = object.iter().map(|(name, json)| {
                Ok((Value::text(name), within(element, Some(json), options, memory)?))
            });
            Ok(Value::Map(pairs.collect::<Result<_, Error>>()?))
        }
        (Kind::Map(key, element), View::Array(entries)) if !has_texts_as_keys(key) => {
            let pairs = entries.iter().map(|entry| {
                let parts = entry.as_object().filter(|entry| entry.len() == 2);
                let parts = parts.and_then(|entry| Some((entry.get("key")?, entry.get("value")?)));
                let (name, json) = parts.ok_or_else(|| {
                    Error::data("a map entry is not an object with key and value")
                })?;
                Ok((
                    within(key, Some(name), options, memory)?,
                    within(element, Some(json), options, memory)?,
                ))
            });
            Ok(Value::Map(pairs.collect::<Result<_, Error>>()?))
        }
        _ => json::value(Some(schema), Some(json), options),
    }
}

/// The first simple type that fits counts, else the struct that has most of the properties.
fn union(
    fields: &[Field],
    json: &View<'_>,
    options: Options,
    memory: &mut Allowance,
) -> Result<Value, Error> {
    let simple = fields.iter().position(|field| is_of(&field.schema, json));
    let best = || {
        let structs = fields.iter().enumerate();
        let structs = structs.filter(|(_, field)| matches!(field.schema.kind, Kind::Struct(_)));
        let structs = structs.filter(|(_, field)| !super::table::excludes(&field.schema, json));
        let matches = structs.filter_map(|(at, field)| Some((at, matching(&field.schema, json)?)));
        // Of equal ones the first counts.
        matches.rev().max_by_key(|(_, count)| *count).map(|(at, _)| at)
    };
    let at = simple.or_else(best);
    let at =
        at.ok_or_else(|| Error::Data(format!("{} matches no type of the union", json.kind())))?;
    memory.take(fields.len())?;
    let mut values = vec![Value::Null; fields.len()];
    values[at] = within(&fields[at].schema, Some(json), options, memory)?;
    Ok(Value::Struct(values))
}

fn is_of(schema: &Schema, json: &View<'_>) -> bool {
    match &schema.kind {
        Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64 => {
            matches!(json, View::Number(number) if number.is_whole())
        }
        Kind::Float32 | Kind::Float64 => matches!(json, View::Number(_)),
        Kind::Boolean => matches!(json, View::Bool(_)),
        Kind::String | Kind::Bytes => matches!(json, View::Text(_)),
        Kind::Array(_) => matches!(json, View::Array(_)),
        Kind::Map(key, _) if has_texts_as_keys(key) => matches!(json, View::Object(_)),
        Kind::Map(..) => matches!(json, View::Array(_)),
        Kind::Struct(_) => false,
    }
}

/// How many properties of an object, and of objects inside it, are fields of a struct.
fn matching(schema: &Schema, json: &View<'_>) -> Option<usize> {
    let object = json.as_object()?;
    let found = schema.fields().iter().filter_map(|field| {
        let inner = object.get(&field.name)?;
        Some(1 + matching(&field.schema, inner).unwrap_or_default())
    });
    Some(found.sum())
}
