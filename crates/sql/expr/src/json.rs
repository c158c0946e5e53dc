//! JSON as text, taken apart one level at a time: numbers keep their digits, members their order,
//! and deep nesting needs no recursion.

use std::collections::HashMap;
use std::fmt;

use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::value::RawValue;
use sql_types::{SqlType, Value, time};

use crate::EvalError;
use crate::cast::to_text;

/// One valid JSON value.
#[derive(Clone, Copy)]
pub(crate) struct Json<'a>(&'a str);

impl<'a> Json<'a> {
    /// Reads a text that is exactly one value.
    pub(crate) fn parse(text: &'a str) -> Result<Self, EvalError> {
        serde_json::from_str(text).map(|raw: &RawValue| Json(raw.get())).map_err(invalid)
    }

    /// Reads the first value and ignores the rest, as Jackson does; `None` for a blank text.
    pub(crate) fn first(text: &'a str) -> Result<Option<Self>, EvalError> {
        let first = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>().next();
        first.map(|raw| raw.map(|raw| Json(raw.get()))).transpose().map_err(invalid)
    }

    pub(crate) fn raw(self) -> &'a str {
        self.0
    }

    pub(crate) fn is_null(self) -> bool {
        self.0 == "null"
    }

    pub(crate) fn is_number(self) -> bool {
        self.0.starts_with(|c: char| c == '-' || c.is_ascii_digit())
    }

    pub(crate) fn string(self) -> Option<String> {
        self.0.starts_with('"').then(|| serde_json::from_str(self.0).ok())?
    }

    pub(crate) fn items(self) -> Option<Vec<Json<'a>>> {
        let items: Vec<&RawValue> =
            self.0.starts_with('[').then(|| serde_json::from_str(self.0).ok())??;
        Some(items.into_iter().map(|raw| Json(raw.get())).collect())
    }

    /// The members of an object, also those whose names repeat.
    pub(crate) fn members(self) -> Option<Vec<(String, Json<'a>)>> {
        let read = || serde_json::Deserializer::from_str(self.0).deserialize_map(Members).ok();
        self.0.starts_with('{').then(read)?
    }

    /// The text without white space between tokens.
    pub(crate) fn compact(self) -> String {
        let (mut in_string, mut is_escaped) = (false, false);
        let keep = |c: &char| {
            in_string ^= *c == '"' && !is_escaped;
            is_escaped = *c == '\\' && !is_escaped;
            in_string || !c.is_ascii_whitespace()
        };
        self.0.chars().filter(keep).collect()
    }
}

fn invalid(error: serde_json::Error) -> EvalError {
    EvalError::new(format!("Invalid JSON: {error}"))
}

struct Members;

impl<'a> Visitor<'a> for Members {
    type Value = Vec<(String, Json<'a>)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut members = Vec::new();
        while let Some((name, raw)) = map.next_entry::<String, &RawValue>()? {
            members.push((name, Json(raw.get())));
        }
        Ok(members)
    }
}

/// Keeps the last value of each name, at the place of the first.
pub(crate) fn distinct(members: Vec<(String, Json<'_>)>) -> Vec<(String, Json<'_>)> {
    let mut last: HashMap<String, Json<'_>> = members.iter().cloned().collect();
    members.into_iter().filter_map(|(name, _)| last.remove_entry(&name)).collect()
}

fn quote(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Writes an object from names and the JSON of their values.
pub(crate) fn object(members: impl Iterator<Item = (String, String)>) -> String {
    let members: Vec<String> = members.map(|(name, json)| quote(&name) + ":" + &json).collect();
    format!("{{{}}}", members.join(","))
}

/// Writes a value as JSON. Times are ISO 8601 strings, and bytes are base64.
pub fn to_json(value: &Value, ty: &SqlType) -> String {
    match (value, ty) {
        (Value::Array(items), SqlType::Array(ty)) => {
            format!(
                "[{}]",
                items.iter().map(|item| to_json(item, ty)).collect::<Vec<_>>().join(",")
            )
        }
        (Value::Map(entries), SqlType::Map(key, value)) => {
            object(entries.iter().map(|(k, v)| (to_text(k, key), to_json(v, value))))
        }
        (Value::Struct(values), SqlType::Struct(fields)) => object(
            fields.iter().zip(values.iter()).map(|(f, v)| (f.name.to_string(), to_json(v, &f.ty))),
        ),
        (Value::Time(ms), _) if ms % 1000 != 0 => quote(&time::format_time(*ms)),
        (Value::Double(number), _) if number.is_finite() => to_text(value, ty),
        (
            Value::Null
            | Value::Boolean(_)
            | Value::Integer(_)
            | Value::Bigint(_)
            | Value::Decimal(_),
            _,
        ) => to_text(value, ty),
        _ => quote(&to_text(value, ty)),
    }
}
