//! Converts SQL values to JSON.

use super::parse;
use super::scan::quoted;
use crate::Body::{Lenient, Strict};
use crate::text::append;
use crate::{
    Builtin, Call, Datum, Env, Error, Result, Type, Value, code, datetime, to_text, write_text,
};

const OBJECT: &str = "An object of alternating keys and values.";

pub(super) const FUNCTIONS: &[Builtin] = &[
    ("to_json", &["(anyelement) -> json zoned"], "Converts any value.", Strict(convert)),
    ("to_jsonb", &["(anyelement) -> jsonb zoned"], "Converts any value.", Strict(convert)),
    ("row_to_json", &["(record) -> json zoned"], "Converts a row to an object.", Strict(convert)),
    ("array_to_json", &["(anyarray) -> json zoned"], "Converts an array.", Strict(convert)),
    (
        "json_build_array",
        &["(any...?) -> json zoned"],
        "An array of the arguments.",
        Lenient(array),
    ),
    (
        "jsonb_build_array",
        &["(any...?) -> jsonb zoned"],
        "An array of the arguments.",
        Lenient(array),
    ),
    ("json_build_object", &["(any...?) -> json zoned"], OBJECT, Lenient(object)),
    ("jsonb_build_object", &["(any...?) -> jsonb zoned"], OBJECT, Lenient(object)),
];

pub(crate) fn write_value(value: &Value, ty: &Type, env: &Env, out: &mut String) {
    match (value, ty) {
        (Value::Null, _) => out.push_str("null"),
        (Value::Boolean(value), _) => out.push_str(if *value { "true" } else { "false" }),
        (Value::Array(items), _) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.extend((index > 0).then_some(','));
                write_value(item, ty.element().unwrap_or(ty), env, out);
            }
            out.push(']');
        }
        (_, Type::Record(fields)) => {
            out.push('{');
            for (index, (field, item)) in fields.iter().zip(value.items()).enumerate() {
                out.extend([if index > 0 { "," } else { "" }, &quoted(&field.name), ":"]);
                write_value(item, &field.ty, env, out);
            }
            out.push('}');
        }
        (_, Type::Timestamp(_) | Type::Timestamptz(_)) => {
            out.push('"');
            datetime::write_iso_8601(value, ty, env, out);
            out.push('"');
        }
        (Value::Double(number), _) if number.is_finite() => write_text(value, ty, env, out),
        (_, Type::Json | Type::Jsonb | Type::Int2 | Type::Int4 | Type::Int8 | Type::Numeric(_)) => {
            write_text(value, ty, env, out)
        }
        _ => out.push_str(&quoted(&to_text(value, ty, env))),
    }
}

/// Writes a value as the key of an object, with its quotes.
pub(crate) fn write_key(value: &Value, ty: &Type, env: &Env, out: &mut String) -> Result<()> {
    if value.is_null() {
        return Err(Error::new(code::INVALID_PARAMETER_VALUE, "an object key must not be null"));
    }
    if matches!(ty, Type::Json | Type::Jsonb | Type::Record(_)) || ty.element().is_some() {
        return Err(Error::invalid_parameter(
            "key value must be scalar, not array, composite, or json",
        ));
    }
    let mut key = String::new();
    write_value(value, ty, env, &mut key);
    append(out, &if key.starts_with('"') { key } else { quoted(&key) })
}

fn convert(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let mut out = String::new();
    write_value(&args[0], &call.args[0].ty, call.env, &mut out);
    parse(&out, call.ty)
}

fn array(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let mut out = "[".to_owned();
    for (index, (value, arg)) in args.iter().zip(call.args).enumerate() {
        append(&mut out, if index > 0 { ", " } else { "" })?;
        write_value(value, &arg.ty, call.env, &mut out);
    }
    parse(&(out + "]"), call.ty)
}

fn object(args: &[Value], call: &Call<'_>) -> Result<Value> {
    if !args.len().is_multiple_of(2) {
        return Err(Error::invalid_parameter("argument list must have even number of elements"));
    }
    let mut out = "{".to_owned();
    for index in (0..args.len()).step_by(2) {
        out.extend((index > 0).then_some(", "));
        write_key(&args[index], &call.args[index].ty, call.env, &mut out)?;
        out += " : ";
        write_value(&args[index + 1], &call.args[index + 1].ty, call.env, &mut out);
    }
    parse(&(out + "}"), call.ty)
}
