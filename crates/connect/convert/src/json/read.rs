//! Data from JSON. Unlike Java's converter, it refuses values that their schema cannot hold,
//! instead of turning them into zeros or cutting them off.

use ::schema::json::{Number, View};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use connector::{Decimal, Kind, Schema, Value, logical};

use super::Options;
use crate::{Allowance, Error};

/// Returns the value that JSON stands for; `None` is a field that is missing.
pub(crate) fn value(
    schema: Option<&Schema>,
    json: Option<&View<'_>>,
    options: Options,
) -> Result<Value, Error> {
    within(schema, json, options, &mut Allowance::default())
}

fn within(
    schema: Option<&Schema>,
    json: Option<&View<'_>>,
    options: Options,
    memory: &mut Allowance,
) -> Result<Value, Error> {
    memory.take(1)?;
    let Some(schema) = schema else { return Ok(json.map_or(Value::Null, schemaless)) };
    let json = match json {
        Some(json) if !json.is_null() => json,
        _ => {
            return null(schema, json.is_some(), options)
                .ok_or_else(|| Error::data("Invalid null value for required field"));
        }
    };
    let wrong =
        || Error::data(format!("found {} where the schema has {:?}", json.kind(), schema.kind));
    let found = match (&schema.kind, json) {
        (Kind::Boolean, View::Bool(value)) => Some(Value::Boolean(*value)),
        (Kind::String, View::Text(text)) => Some(Value::text(&**text)),
        (Kind::Int8, View::Number(number)) => whole(number).map(Value::Int8),
        (Kind::Int16, View::Number(number)) => whole(number).map(Value::Int16),
        (Kind::Int32, View::Number(number)) => whole(number).map(Value::Int32),
        (Kind::Int64, View::Number(number)) => whole(number).map(Value::Int64),
        // Rounding is what the schema asks for.
        #[allow(clippy::cast_possible_truncation)]
        (Kind::Float32, _) => float(json).map(|number| Value::Float32(number as f32)),
        (Kind::Float64, _) => float(json).map(Value::Float64),
        (Kind::Bytes, View::Text(text)) => base64(text),
        (Kind::Bytes, View::Number(number)) => decimal(schema, number),
        (Kind::Array(element), View::Array(values)) => {
            let values =
                values.iter().map(|json| within(Some(element), Some(json), options, memory));
            Some(Value::Array(values.collect::<Result<_, _>>()?))
        }
        (Kind::Map(key, element), _) => Some(map(key, element, json, options, memory)?),
        (Kind::Struct(fields), View::Object(object)) => {
            let mut values = Vec::with_capacity(fields.len());
            for (at, field) in fields.iter().enumerate() {
                let json = object.get_near(at, &field.name);
                let value = within(Some(&field.schema), json, options, memory);
                values.push(value.map_err(|error| error.inside(&field.name))?);
            }
            Some(Value::Struct(values))
        }
        _ => None,
    };
    found.ok_or_else(wrong)
}

/// Returns what stands for `null`, or for a missing field; `None` if a value is required.
fn null(schema: &Schema, is_explicit: bool, options: Options) -> Option<Value> {
    let is_kept = is_explicit && options.keeps_explicit_null && schema.optional;
    match &schema.default {
        Some(default) if options.replace_null && !is_kept => Some(default.clone()),
        _ => schema.optional.then_some(Value::Null),
    }
}

fn base64(text: &str) -> Option<Value> {
    BASE64_STANDARD.decode(text).ok().map(|bytes| Value::Bytes(bytes.into()))
}

fn map(
    key: &Schema,
    element: &Schema,
    json: &View<'_>,
    options: Options,
    memory: &mut Allowance,
) -> Result<Value, Error> {
    let pairs = match (json, &key.kind) {
        (View::Object(object), Kind::String) => object
            .iter()
            .map(|(name, json)| {
                Ok((Value::text(name), within(Some(element), Some(json), options, memory)?))
            })
            .collect::<Result<_, Error>>()?,
        (View::Array(pairs), _) if key.kind != Kind::String => pairs
            .iter()
            .map(|pair| match pair.as_array() {
                Some([name, json]) => {
                    let name = within(Some(key), Some(name), options, memory)?;
                    Ok((name, within(Some(element), Some(json), options, memory)?))
                }
                _ => Err(Error::data("a map entry is not a key-value pair")),
            })
            .collect::<Result<_, Error>>()?,
        _ => {
            let what = "a map must be an object if its keys are strings, and otherwise an array \
                        of pairs; found";
            return Err(Error::data(format!("{what} {}", json.kind())));
        }
    };
    Ok(Value::Map(pairs))
}

fn schemaless(json: &View<'_>) -> Value {
    match json {
        View::Null => Value::Null,
        View::Bool(value) => Value::Boolean(*value),
        View::Text(text) => Value::text(&**text),
        View::Number(Number::Int(number)) => Value::Int64(*number),
        View::Number(Number::Big(text) | Number::Decimal(text)) => Value::number(text),
        View::Number(Number::Float(number)) => Value::Float64(*number),
        View::Array(values) => Value::Array(values.iter().map(schemaless).collect()),
        View::Object(object) => {
            let pairs = object.iter();
            Value::Map(pairs.map(|(name, it)| (Value::text(name), schemaless(it))).collect())
        }
    }
}

fn whole<T: TryFrom<i64>>(number: &Number) -> Option<T> {
    let number = match number {
        Number::Int(number) => *number,
        Number::Decimal(text) => text.parse::<Decimal>().ok()?.to_i64()?,
        Number::Big(_) | Number::Float(_) => return None,
    };
    T::try_from(number).ok()
}

fn float(json: &View<'_>) -> Option<f64> {
    match json {
        View::Number(number) => Some(number.as_f64()),
        View::Text(text) => match &**text {
            "NaN" => Some(f64::NAN),
            "Infinity" => Some(f64::INFINITY),
            "-Infinity" => Some(f64::NEG_INFINITY),
            _ => None,
        },
        _ => None,
    }
}

/// A number where the schema has a decimal.
fn decimal(schema: &Schema, number: &Number) -> Option<Value> {
    let scale = schema.parameters.get("scale")?.parse().ok()?;
    let text = match number {
        Number::Int(number) => number.to_string(),
        Number::Big(text) | Number::Decimal(text) => text.to_string(),
        Number::Float(number) => number.to_string(),
    };
    let number: Decimal = text.parse().ok().filter(|_| schema.is(logical::DECIMAL))?;
    Some(Value::Bytes(number.with_scale(scale)?.to_bytes().into()))
}
