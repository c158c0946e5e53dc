//! The order of `jsonb`, containment and existence.

use std::collections::BTreeSet;

use super::scan::{Json, Kind, NO_KEY, label};
use crate::Body::Strict;
use crate::{Builtin, Datum, Error, Result, Value, code, numeric};

/// Bounds the bytes that one containment test reads, at worst the product of the two sizes.
const WORK_MAX: usize = 1 << 30;

pub(super) const OPERATORS: &[Builtin] = &[
    (
        "@>",
        &["(jsonb, jsonb) -> bool"],
        "Whether the first contains the second.",
        Strict(|a, _| contains(&a[0], &a[1])),
    ),
    (
        "<@",
        &["(jsonb, jsonb) -> bool"],
        "Whether the second contains the first.",
        Strict(|a, _| contains(&a[1], &a[0])),
    ),
    (
        "? jsonb_exists",
        &["(jsonb, key text) -> bool total"],
        "Whether a key or a string element exists.",
        Strict(|a, _| Ok(Value::Boolean(has(&a[0])(a[1].text())))),
    ),
    (
        "?| jsonb_exists_any",
        &["(jsonb, keys text[]) -> bool total"],
        "Whether any of the keys exists.",
        Strict(|a, _| {
            Ok(Value::Boolean(a[1].items().iter().filter_map(Value::as_str).any(has(&a[0]))))
        }),
    ),
    (
        "?& jsonb_exists_all",
        &["(jsonb, keys text[]) -> bool total"],
        "Whether all of the keys exist.",
        Strict(|a, _| {
            Ok(Value::Boolean(a[1].items().iter().filter_map(Value::as_str).all(has(&a[0]))))
        }),
    ),
];

/// Writes prefix-free bytes that order as `jsonb` does.
pub(crate) fn sort_key(jsonb: &str, out: &mut Vec<u8>) {
    // PostgreSQL sorts an empty array at the top level before every scalar.
    if jsonb == "[]" { out.push(0) } else { write_key(Json(jsonb), out) }
}

fn write_key(json: Json<'_>, out: &mut Vec<u8>) {
    out.push(json.kind() as u8 + 1);
    match json.kind() {
        Kind::Number => {
            if let Ok(number) = numeric::parse(json.0) {
                numeric::sort_key(&number, out);
            }
        }
        Kind::Array | Kind::Object => {
            out.extend((json.entries().count() as u32).to_be_bytes());
            for (key, value) in json.entries() {
                if key != NO_KEY {
                    write_key(key, out);
                }
                write_key(value, out);
            }
        }
        _ => out.extend(json.text().unwrap_or_default().bytes().chain([0])),
    }
}

fn has(value: &Value) -> impl Fn(&str) -> bool {
    let json = Json::of(value);
    let strings =
        json.entries().map(label).chain([json]).filter(|label| label.kind() == Kind::String);
    let names: BTreeSet<_> = strings.filter_map(|label| label.text().ok()).collect();
    move |name| names.contains(name)
}

fn contains(whole: &Value, part: &Value) -> Result<Value> {
    let (whole, part, mut work) = (Json::of(whole), Json::of(part), 0);
    let found = if whole.kind() == Kind::Array && part.is_scalar() {
        whole.entries().any(|(_, item)| includes(item, part, &mut work))
    } else {
        includes(whole, part, &mut work)
    };
    if work > WORK_MAX {
        return Err(Error::new(
            code::PROGRAM_LIMIT_EXCEEDED,
            "jsonb values are too large for a containment test",
        ));
    }
    Ok(Value::Boolean(found))
}

fn includes(whole: Json<'_>, part: Json<'_>, work: &mut usize) -> bool {
    fn digits(number: &str) -> &str {
        if number.contains('.') {
            number.trim_end_matches('0').trim_end_matches('.')
        } else {
            number
        }
    }
    *work += part.0.len();
    match part.kind() {
        kind if kind != whole.kind() || *work > WORK_MAX => false,
        Kind::Number => digits(whole.0) == digits(part.0),
        Kind::Array | Kind::Object => part.entries().all(|(name, wanted)| {
            *work += whole.0.len();
            whole.entries().any(|(key, value)| key == name && includes(value, wanted, work))
        }),
        _ => whole == part,
    }
}
