//! Takes JSON apart.

use super::scan::{Json, Kind, NO_KEY};
use crate::Body::{Set, Strict};
use crate::text::{append, collect, column, count, string};
use crate::{Builtin, Call, Datum, Error, Result, Rows, Type, Value, convert_number, numeric};

pub(super) const OPERATORS: &[Builtin] = &[
    (
        "->",
        &[
            "(json, key text) -> json",
            "(json, index int4) -> json",
            "(jsonb, key text) -> jsonb total",
            "(jsonb, index int4) -> jsonb total",
        ],
        "A field, or an element counted from 0. A negative index counts from the end.",
        Strict(child),
    ),
    (
        "->>",
        &[
            "(json, key text) -> text",
            "(json, index int4) -> text",
            "(jsonb, key text) -> text total",
            "(jsonb, index int4) -> text total",
        ],
        "A field or an element as text.",
        Strict(child),
    ),
    (
        "#>",
        &["(json, path text[]) -> json", "(jsonb, path text[]) -> jsonb total"],
        "The value at a path.",
        Strict(|a, call| at_path(&a[0], a[1].items(), call)),
    ),
    (
        "#>>",
        &["(json, path text[]) -> text", "(jsonb, path text[]) -> text total"],
        "The value at a path as text.",
        Strict(|a, call| at_path(&a[0], a[1].items(), call)),
    ),
    (
        "::",
        &[
            "(jsonb) -> bool",
            "(jsonb) -> int2",
            "(jsonb) -> int4",
            "(jsonb) -> int8",
            "(jsonb) -> float4",
            "(jsonb) -> float8",
            "(jsonb) -> numeric",
        ],
        "",
        Strict(cast),
    ),
];

const TYPEOF: &str = "`object`, `array`, `string`, `number`, `boolean` or `null`.";

pub(super) const FUNCTIONS: &[Builtin] = &[
    ("json_extract_path", &["(json, path text...) -> json"], "As `#>`.", Strict(extract_path)),
    ("jsonb_extract_path", &["(jsonb, path text...) -> jsonb"], "As `#>`.", Strict(extract_path)),
    (
        "json_extract_path_text",
        &["(json, path text...) -> text"],
        "As `#>>`.",
        Strict(extract_path),
    ),
    (
        "jsonb_extract_path_text",
        &["(jsonb, path text...) -> text"],
        "As `#>>`.",
        Strict(extract_path),
    ),
    ("json_typeof", &["(json) -> text total"], TYPEOF, Strict(type_of)),
    ("jsonb_typeof", &["(jsonb) -> text total"], TYPEOF, Strict(type_of)),
    ("json_array_length", &["(json) -> int4"], "The number of elements.", Strict(length)),
    ("jsonb_array_length", &["(jsonb) -> int4"], "The number of elements.", Strict(length)),
    (
        "json_array_elements",
        &["(json) -> (value json)"],
        "A row for each element.",
        Set(|a, _| rows(a, Kind::Array, false)),
    ),
    (
        "jsonb_array_elements",
        &["(jsonb) -> (value jsonb)"],
        "A row for each element.",
        Set(|a, _| rows(a, Kind::Array, false)),
    ),
    (
        "json_array_elements_text",
        &["(json) -> (value text)"],
        "Each element as text.",
        Set(|a, _| rows(a, Kind::Array, true)),
    ),
    (
        "jsonb_array_elements_text",
        &["(jsonb) -> (value text)"],
        "Each element as text.",
        Set(|a, _| rows(a, Kind::Array, true)),
    ),
    (
        "json_each",
        &["(json) -> (key text, value json)"],
        "A row for each field.",
        Set(|a, _| rows(a, Kind::Object, false)),
    ),
    (
        "jsonb_each",
        &["(jsonb) -> (key text, value jsonb)"],
        "A row for each field.",
        Set(|a, _| rows(a, Kind::Object, false)),
    ),
    (
        "json_each_text",
        &["(json) -> (key text, value text)"],
        "Each field as text.",
        Set(|a, _| rows(a, Kind::Object, true)),
    ),
    (
        "jsonb_each_text",
        &["(jsonb) -> (key text, value text)"],
        "Each field as text.",
        Set(|a, _| rows(a, Kind::Object, true)),
    ),
    ("json_object_keys", &["(json) -> text"], "A row for each key.", Set(keys)),
    ("jsonb_object_keys", &["(jsonb) -> text"], "A row for each key.", Set(keys)),
    (
        "jsonb_pretty",
        &["(jsonb) -> text"],
        "Indented text.",
        Strict(|a, _| {
            let mut out = String::new();
            pretty(Json::of(&a[0]), "\n", &mut out)?;
            string(&out)
        }),
    ),
];

fn value(json: Option<Json<'_>>, as_text: bool) -> Result<Value> {
    match json {
        Some(json) if !as_text => string(json.0),
        Some(json) if json.kind() != Kind::Null => string(&json.text()?),
        _ => Ok(Value::Null),
    }
}

fn child(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let json = Json::of(&args[0]);
    let child = match &args[1] {
        Value::String(key) => json.member(key),
        // PostgreSQL stores a `jsonb` scalar as an array of one element.
        Value::Integer(0 | -1) if json.is_scalar() && call.args[0].ty == Type::Jsonb => Some(json),
        index => json.element(index.int()),
    };
    value(child, *call.ty == Type::Text)
}

fn at_path(root: &Value, path: &[Value], call: &Call<'_>) -> Result<Value> {
    let found = path.iter().try_fold(Json::of(root), |json, step| match json.kind() {
        Kind::Array => json.element(step.as_str()?.trim_ascii_start().parse().ok()?),
        _ => json.member(step.as_str()?),
    });
    value(found, *call.ty == Type::Text)
}

fn extract_path(args: &[Value], call: &Call<'_>) -> Result<Value> {
    at_path(&args[0], &args[1..], call)
}

fn cast(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let json = Json::of(&args[0]);
    match (json.kind(), *call.ty == Type::Bool) {
        (Kind::Boolean, true) => Ok(Value::Boolean(json.0 == "true")),
        (Kind::Number, false) => {
            convert_number(&numeric::value(numeric::parse(json.0)?)?, &Type::NUMERIC, call.ty)
        }
        (kind, _) => Err(Error::invalid_parameter(format!(
            "cannot cast jsonb {} to type {}",
            kind.name(),
            call.ty
        ))),
    }
}

fn type_of(args: &[Value], _: &Call<'_>) -> Result<Value> {
    string(Json::of(&args[0]).kind().name())
}

fn expect(value: &Value, kind: Kind) -> Result<Json<'_>> {
    match Json::of(value) {
        json if json.kind() == kind => Ok(json),
        json => Err(Error::invalid_parameter(format!(
            "expected a JSON {}, but found a JSON {}",
            kind.name(),
            json.kind().name()
        ))),
    }
}

fn length(args: &[Value], _: &Call<'_>) -> Result<Value> {
    count(expect(&args[0], Kind::Array)?.entries().count())
}

fn rows(args: &[Value], kind: Kind, as_text: bool) -> Result<Rows> {
    let rows = expect(&args[0], kind)?.entries().map(|(key, item)| {
        let item = value(Some(item), as_text)?;
        Ok(if key == NO_KEY { vec![item] } else { vec![string(&key.text()?)?, item] })
    });
    Ok(Box::new(collect(rows)?.into_iter()))
}

fn keys(args: &[Value], _: &Call<'_>) -> Result<Rows> {
    expect(&args[0], Kind::Object)?
        .entries()
        .map(|(key, _)| string(&key.text()?))
        .collect::<Result<_>>()
        .map(column)
}

/// `newline` includes the indentation of the value.
fn pretty(json: Json<'_>, newline: &str, out: &mut String) -> Result<()> {
    if json.is_scalar() {
        return append(out, json.0);
    }
    let inner = format!("{newline}    ");
    out.push_str(&json.0[..1]);
    for (index, (key, value)) in json.entries().enumerate() {
        out.extend([
            if index > 0 { "," } else { "" },
            &inner,
            key.0,
            if key == NO_KEY { "" } else { ": " },
        ]);
        pretty(value, &inner, out)?;
    }
    out.push_str(newline);
    append(out, if json.kind() == Kind::Array { "]" } else { "}" })
}
