//! The form that `normalize=true` stores: elements whose order is irrelevant are sorted, and
//! defaults are spelled as their types would print them.

use sorting::SharedSort as _;

use super::logical::{self, Logical};
use super::{Kind, Name, TypeId, Types};
use crate::json::{Json, Number, Object, Value, write_f32};

/// All types in their normal form; their ids stay the same.
pub(super) fn normalize(types: &Types) -> Types {
    let mut normal = types.clone();
    for (of, before) in normal.all.iter_mut().zip(&types.all) {
        let mut properties = Object::new();
        match logical::of(before) {
            Some(Logical::Decimal { precision, scale }) => {
                properties.insert("logicalType".to_owned(), text("decimal"));
                properties.insert("precision".to_owned(), whole(precision));
                if scale != 0 {
                    properties.insert("scale".to_owned(), whole(scale));
                }
            }
            Some(Logical::Other(name)) => {
                properties.insert("logicalType".to_owned(), text(name));
            }
            None => {}
        }
        for (name, value) in sorted(&of.properties) {
            properties.entry(name).or_insert(value);
        }
        of.properties = properties;
        match &mut of.kind {
            Kind::Record(record) => {
                record.is_error = false;
                normalize_names(&mut record.aliases, &mut record.doc);
                for field in &mut record.fields {
                    field.aliases.shared_sort_by(|a, b| java_order(a, b));
                    field.default =
                        field.default.take().and_then(|json| default(types, field.kind, json));
                    field.properties = sorted(&field.properties);
                }
            }
            Kind::Enum(of) => normalize_names(&mut of.aliases, &mut of.doc),
            Kind::Fixed(fixed) => normalize_names(&mut fixed.aliases, &mut fixed.doc),
            _ => {}
        }
    }
    normal
}

fn text(text: &str) -> Json {
    Value::Text(text.to_owned()).into()
}

fn whole(value: i64) -> Json {
    Value::Number(Number::Int(value)).into()
}

fn normalize_names(aliases: &mut [Name], doc: &mut Option<String>) {
    aliases.shared_sort_by(|a, b| java_order(&a.full(), &b.full()));
    doc.take_if(|doc| doc.is_empty());
}

/// Java sorts strings by their UTF-16 units.
fn java_order(one: &str, other: &str) -> std::cmp::Ordering {
    one.encode_utf16().cmp(other.encode_utf16())
}

/// Sorts the fields of an object, recursively.
fn sorted(object: &Object) -> Object {
    let mut fields: Vec<_> =
        object.iter().map(|(name, value)| (name.clone(), sorted_json(value))).collect();
    fields.shared_sort_by(|(one, _), (other, _)| java_order(one, other));
    fields.into_iter().collect()
}

fn sorted_json(json: &Json) -> Json {
    let value = match &json.value {
        Value::Object(object) => Value::Object(Box::new(sorted(object))),
        Value::Array(values) => Value::Array(values.iter().map(sorted_json).collect()),
        other => other.clone(),
    };
    Json { offset: json.offset, value }
}

/// A default as its type prints it; one that does not fit its type is lost, as it is in Java.
fn default(types: &Types, id: TypeId, json: Json) -> Option<Json> {
    let kind = &types[id].kind;
    if json.value == Value::Null {
        return Some(json);
    }
    if let Kind::Union(branches) = kind {
        let mut others = branches.iter().filter(|id| !matches!(types[**id].kind, Kind::Null));
        return others.find_map(|id| default(types, *id, json.clone()));
    }
    let value = match (json.value, kind) {
        (Value::Number(number), Kind::Float) => Value::Number(as_float(&number)),
        (Value::Number(number), Kind::Double) => Value::Number(Number::Float(number.as_f64())),
        (Value::Number(number @ Number::Int(_)), Kind::Int | Kind::Long) => Value::Number(number),
        (Value::Bool(value), _) => Value::Bool(value),
        (Value::Text(text), Kind::String | Kind::Enum(_) | Kind::Bytes | Kind::Fixed(_)) => {
            Value::Text(text)
        }
        (Value::Array(values), Kind::Array(items)) => {
            let values = values.into_iter().filter_map(|value| default(types, *items, value));
            Value::Array(values.collect())
        }
        (Value::Object(object), kind) => {
            let mut normal = Object::new();
            for (name, value) in *object {
                let part = match kind {
                    Kind::Map(values) => *values,
                    Kind::Record(record) => record.fields[*record.positions.get(&name)?].kind,
                    _ => return None,
                };
                normal.insert(name, default(types, part, value)?);
            }
            Value::Object(Box::new(sorted(&normal)))
        }
        _ => return None,
    };
    Some(Json { offset: json.offset, value })
}

/// The number that the text of a 32-bit float stands for when it is read as a 64-bit one.
fn as_float(number: &Number) -> Number {
    // The type is a 32-bit float, so the narrowing is intended.
    #[allow(clippy::cast_possible_truncation)]
    let value = number.as_f64() as f32;
    let mut text = String::new();
    write_f32(&mut text, value);
    Number::Float(text.parse().unwrap_or_else(|_| f64::from(value)))
}
