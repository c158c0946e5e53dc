//! Writing the text format.

use std::fmt::Write;

use super::{float, is_space};
use crate::{Datum, Env, Field, Type, Value, arrays, datetime};

pub fn to_text(value: &Value, ty: &Type, env: &Env) -> String {
    let mut text = String::new();
    write_text(value, ty, env, &mut text);
    text
}

/// Appends the value, or nothing for NULL.
pub fn write_text(value: &Value, ty: &Type, env: &Env, out: &mut String) {
    use Type as T;
    match (value, ty) {
        (Value::Null, _) => {}
        (Value::String(text), _) => out.push_str(text),
        (Value::Boolean(value), _) => out.push(if *value { 't' } else { 'f' }),
        (Value::Double(number), _) => float::write(*number, ty, out),
        (Value::Decimal(number), _) => out.push_str(&number.plain()),
        (Value::Bytes(bytes), _) => out.extend(["\\x", &hex::encode(bytes)]),
        (Value::Array(items), T::Array(element)) => arrays::write(items, element, env, out),
        (Value::Array(items), _) => {
            let numbers: Vec<_> = items.iter().map(|item| item.int().to_string()).collect();
            out.push_str(&numbers.join(" "));
        }
        (_, T::Record(fields)) => record(value.items(), fields, env, out),
        (_, T::Date | T::Time(_) | T::Timestamp(_) | T::Timestamptz(_) | T::Interval) => {
            datetime::write(value, ty, env, out)
        }
        _ => match object_name(value.int() as u32, ty, env) {
            Some(name) => out.push_str(&name),
            None => _ = write!(out, "{}", value.int()),
        },
    }
}

fn object_name(oid: u32, ty: &Type, env: &Env) -> Option<String> {
    match ty {
        Type::Int2 | Type::Int4 | Type::Int8 | Type::Oid => None,
        _ if oid == 0 => Some("-".to_owned()),
        Type::Regtype => Type::from_oid(oid).map(|ty| ty.sql_name()),
        _ => env.catalog.as_ref()?.name(ty, oid),
    }
}

fn record(values: &[Value], fields: &[Field], env: &Env, out: &mut String) {
    out.push('(');
    for (index, (value, field)) in values.iter().zip(fields).enumerate() {
        if index > 0 {
            out.push(',');
        }
        let text = to_text(value, &field.ty, env);
        let is_special = |c| is_space(c) || "\"\\(),".contains(c);
        if text.contains(is_special) || (text.is_empty() && !value.is_null()) {
            out.extend(["\"", &text.replace('\\', "\\\\").replace('"', "\"\""), "\""]);
        } else {
            out.push_str(&text);
        }
    }
    out.push(')');
}
