//! Where a table reads a JSON Schema differently from Confluent's converter.

use std::sync::Arc;

use ::schema::json::{Json, Members, Value as JsonValue, View};
use connector::{Field, Kind, Schema, Value};

use super::classify::Form;
use super::read_schema::{ENUM, ONE_OF, is_union};
use crate::table::JSON;

/// Marks a branch of a union that only takes objects whose constants and enums match.
const DISCRIMINATED: &str = "io.ottla.discriminated";

pub(super) fn any() -> Schema {
    Schema::new(Kind::String).named(JSON).optional()
}

/// Takes the converter's schema for a form, if there is one.
pub(super) fn adjust(schema: Option<Schema>, form: &Form<'_>) -> Schema {
    let is_text = |json: &Json| matches!(json.value, JsonValue::Text(_) | JsonValue::Null);
    let has_type = match form {
        Form::Enum(values) => values.iter().all(is_text),
        Form::Const(value) => is_text(value),
        _ => true,
    };
    match schema.filter(|schema| has_type && schema.kind != Kind::Struct(Vec::new())) {
        None => any(),
        Some(schema) if schema.is(ONE_OF) => union(schema.fields()),
        Some(schema) => Schema { optional: true, default: None, ..schema },
    }
}

/// Names the branches after their types or titles. It is JSON if a value's branch cannot be told.
fn union(branches: &[Field]) -> Schema {
    let mut named: Vec<(Arc<str>, Schema)> = Vec::new();
    for Field { schema, .. } in branches {
        let name = match schema.kind {
            _ if schema.is(JSON) || is_union(schema) => return any(),
            Kind::Boolean => "boolean",
            Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64 => "integer",
            Kind::Float32 | Kind::Float64 => "number",
            Kind::String | Kind::Bytes => "string",
            Kind::Array(_) => "array",
            Kind::Map(..) => "map",
            Kind::Struct(_) => schema.name.as_deref().unwrap_or("object"),
        };
        match named.iter_mut().find(|(other, _)| &**other == name) {
            None => named.push((name.into(), Schema::clone(schema).parameter(DISCRIMINATED, ""))),
            Some((_, other)) if schema.fields().is_empty() && other.kind == schema.kind => {
                *other = Schema::new(schema.kind.clone()).optional();
            }
            Some(_) => return any(),
        }
    }
    match &named[..] {
        [(_, only)] => only.clone(),
        _ => Schema::of_fields(named).named(ONE_OF).optional(),
    }
}

/// Whether an object has a string that this branch of a union does not allow.
pub(super) fn excludes(branch: &Schema, json: &View<'_>) -> bool {
    let differs = |field: &Field| {
        let symbols = &field.schema.parameters;
        let text = json.get(&field.name).and_then(View::as_text);
        symbols.contains_key(ENUM)
            && text.is_some_and(|text| !symbols.contains_key(&format!("{ENUM}.{text}")))
    };
    branch.parameters.contains_key(DISCRIMINATED) && branch.fields().iter().any(differs)
}

/// The part of `json` that is not in the `value` that was read from it, in its own structure.
pub(super) fn undeclared<'a>(
    schema: &Schema,
    json: &'a View<'a>,
    value: &Value,
) -> Option<View<'a>> {
    let object = |rest: Members<'a, View<'a>>| (!rest.is_empty()).then_some(View::Object(rest));
    match (&schema.kind, json, value) {
        (Kind::Struct(fields), _, Value::Struct(values)) if is_union(schema) => {
            fields.iter().zip(values).find_map(|(it, value)| undeclared(&it.schema, json, value))
        }
        (Kind::Struct(fields), View::Object(properties), Value::Struct(values)) => {
            let rest = properties.iter().enumerate().filter_map(|(at, (name, json))| {
                let in_order = fields.get(at).filter(|it| *it.name == *name).map(|it| (at, it));
                let rest = match in_order.or_else(|| schema.field(name)) {
                    Some((at, field)) => undeclared(&field.schema, json, values.get(at)?)?,
                    None => json.clone(),
                };
                Some((name.into(), rest))
            });
            object(rest.collect())
        }
        (Kind::Map(_, item), View::Object(properties), Value::Map(pairs)) => {
            let rest = properties.iter().zip(pairs).filter_map(|((name, json), (_, value))| {
                undeclared(item, json, value).map(|rest| (name.into(), rest))
            });
            object(rest.collect())
        }
        (Kind::Array(item), View::Array(items), Value::Array(values)) => {
            let rest = items.iter().zip(values);
            let rest: Vec<_> = rest
                .map(|(json, value)| undeclared(item, json, value).unwrap_or(View::Null))
                .collect();
            rest.iter().any(|json| !json.is_null()).then_some(View::Array(rest))
        }
        _ => None,
    }
}
