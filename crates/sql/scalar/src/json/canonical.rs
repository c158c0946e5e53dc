//! Validates JSON, and writes it in the form of `jsonb`.

use std::collections::BTreeMap;

use super::scan::{Json, Kind, invalid, measure, quoted};
use crate::text::{append, string};
use crate::{Datum, Error, Result, Type, Value, code, numeric};

/// Bounds the recursion of everything that walks a value.
const DEPTH_MAX: usize = 128;

pub(crate) fn parse(text: &str, ty: &Type) -> Result<Value> {
    serde_json::from_str::<serde::de::IgnoredAny>(text).map_err(|error| invalid(&error))?;
    if measure(text.trim_ascii()).1 > DEPTH_MAX {
        return Err(Error::new(
            code::STATEMENT_TOO_COMPLEX,
            format!("JSON is nested more than {DEPTH_MAX} levels deep"),
        ));
    }
    if *ty != Type::Jsonb {
        return string(text);
    }
    let mut out = String::with_capacity(text.len());
    write(Json(text.trim_ascii()), &mut out)?;
    string(&out)
}

/// Keys are unique, and sorted by length and then by their bytes.
fn write(json: Json<'_>, out: &mut String) -> Result<()> {
    match json.kind() {
        Kind::String if json.0.contains('\\') => append(out, &quoted(&json.text()?)),
        Kind::Number
            if json.0.contains(['e', 'E']) || json.0.starts_with("-0") || json.0.len() > 100 =>
        {
            append(out, &numeric::value(numeric::parse(json.0)?)?.numeric().plain())
        }
        Kind::Array => {
            out.push('[');
            for (index, (_, item)) in json.entries().enumerate() {
                out.extend((index > 0).then_some(", "));
                write(item, out)?;
            }
            append(out, "]")
        }
        Kind::Object => {
            let mut sorted = BTreeMap::new();
            for (key, value) in json.entries() {
                let name = key.text()?;
                sorted.insert((name.len(), name), (key, value));
            }
            out.push('{');
            for (index, (key, value)) in sorted.into_values().enumerate() {
                out.extend((index > 0).then_some(", "));
                write(key, out)?;
                out.push_str(": ");
                write(value, out)?;
            }
            append(out, "}")
        }
        _ => append(out, json.0),
    }
}
