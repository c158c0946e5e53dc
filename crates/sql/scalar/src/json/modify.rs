//! Changed copies of JSON values. [`parse`] gives each result its canonical form.

use std::collections::BTreeSet;

use super::parse;
use super::scan::{Entry, Json, Kind, NO_KEY, label, quoted};
use crate::Body::Strict;
use crate::text::collect;
use crate::{Builtin, Call, Datum, Error, Result, Type, Value, code};

pub(super) const FUNCTIONS: &[Builtin] = &[
    (
        "||",
        &["(jsonb, jsonb) -> jsonb"],
        "Merges two objects, or concatenates as arrays.",
        Strict(concatenate),
    ),
    (
        "-",
        &["(jsonb, key text) -> jsonb", "(jsonb, keys text[]) -> jsonb"],
        "Removes keys or string elements.",
        Strict(remove_keys),
    ),
    (
        "-",
        &["(jsonb, index int4) -> jsonb"],
        "Removes an element.",
        Strict(|a, _| {
            if Json::of(&a[0]).kind() == Kind::Object {
                return Err(Error::invalid_parameter(
                    "cannot delete from object using integer index",
                ));
            }
            change(&a[0], &[Value::string(a[1].int().to_string())], Edit::Remove)
        }),
    ),
    (
        "#-",
        &["(jsonb, path text[]) -> jsonb"],
        "Removes the value at a path.",
        Strict(|a, _| change(&a[0], a[1].items(), Edit::Remove)),
    ),
    (
        "jsonb_set",
        &["(jsonb, path text[], replacement jsonb, create_if_missing bool=true) -> jsonb"],
        "Replaces the value at a path.",
        Strict(|a, _| {
            change(&a[0], a[1].items(), Edit::Set { new: Json::of(&a[2]), creates: a[3].bool() })
        }),
    ),
    (
        "jsonb_insert",
        &["(jsonb, path text[], replacement jsonb, insert_after bool=false) -> jsonb"],
        "Inserts a value at a path.",
        Strict(|a, _| {
            change(
                &a[0],
                a[1].items(),
                Edit::Insert { new: Json::of(&a[2]), is_after: a[3].bool() },
            )
        }),
    ),
    (
        "json_strip_nulls",
        &["(json) -> json"],
        "Removes null fields at any depth.",
        Strict(strip_nulls),
    ),
    (
        "jsonb_strip_nulls",
        &["(jsonb) -> jsonb"],
        "Removes null fields at any depth.",
        Strict(strip_nulls),
    ),
];

#[derive(Clone, Copy)]
enum Edit<'a> {
    Remove,
    Set { new: Json<'a>, creates: bool },
    Insert { new: Json<'a>, is_after: bool },
}

fn container(kind: Kind, entries: &mut dyn Iterator<Item = Entry<'_>>) -> String {
    let (open, colon, close) = if kind == Kind::Object { ("{", ":", "}") } else { ("[", "", "]") };
    let mut out = open.to_owned();
    for (index, (key, value)) in entries.enumerate() {
        out.extend([if index > 0 { "," } else { "" }, key.0, colon, value.0]);
    }
    out + close
}

fn concatenate(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let both = args.iter().map(Json::of);
    let kind = if both.clone().all(|json| json.kind() == Kind::Object) {
        Kind::Object
    } else {
        Kind::Array
    };
    let mut entries = both.flat_map(|json| {
        let is_spliced = json.kind() == kind;
        json.entries()
            .take_while(move |_| is_spliced)
            .chain((!is_spliced).then_some((NO_KEY, json)))
    });
    parse(&container(kind, &mut entries), call.ty)
}

fn non_scalar(value: &Value) -> Result<Json<'_>> {
    Some(Json::of(value))
        .filter(|json| !json.is_scalar())
        .ok_or_else(|| Error::invalid_parameter("cannot set or delete a path in a scalar"))
}

fn remove_keys(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let json = non_scalar(&args[0])?;
    let keys: BTreeSet<_> =
        args[1].items().iter().chain(&args[1..]).filter_map(Value::as_str).map(quoted).collect();
    parse(
        &container(
            json.kind(),
            &mut json.entries().filter(|entry| !keys.contains(label(*entry).0)),
        ),
        call.ty,
    )
}

fn change(root: &Value, path: &[Value], edit: Edit<'_>) -> Result<Value> {
    let json = non_scalar(root)?;
    if json.entries().next().is_none()
        && matches!(edit, Edit::Remove | Edit::Set { creates: false, .. })
    {
        return Ok(root.clone());
    }
    parse(&edited(json, path, 1, edit)?, &Type::Jsonb)
}

/// Follows the path from its element at `position`, which counts from 1.
fn edited(json: Json<'_>, path: &[Value], position: usize, edit: Edit<'_>) -> Result<String> {
    let step = match path.get(position - 1) {
        Some(Value::Null) => {
            return Err(Error::new(
                code::NULL_VALUE_NOT_ALLOWED,
                format!("path element at position {position} is null"),
            ));
        }
        Some(step) if !json.is_scalar() => step.text(),
        _ => return Ok(json.0.to_owned()),
    };
    let (name, inner) = (quoted(step), &mut String::new());
    let mut entries = collect(json.entries())?;
    let length = entries.len() as i64;
    let (key, index) = if json.kind() == Kind::Object {
        (
            Json(&name),
            entries.iter().position(|(key, _)| key.0 == name).map_or(length, |index| index as i64),
        )
    } else {
        let index: i32 = step.trim_ascii_start().parse().map_err(|_| {
            Error::new(
                code::INVALID_TEXT_REPRESENTATION,
                format!("path element at position {position} is not an integer: \"{step}\""),
            )
        })?;
        (NO_KEY, i64::from(index) + if index < 0 { length } else { 0 })
    };
    let (exists, index) = ((0..length).contains(&index), index.clamp(0, length) as usize);
    match (edit, exists, position == path.len()) {
        (_, true, false) => {
            *inner = edited(entries[index].1, path, position + 1, edit)?;
            entries[index].1 = Json(inner);
        }
        (Edit::Remove, true, _) => _ = entries.remove(index),
        (Edit::Set { new, .. }, true, _) => entries[index].1 = new,
        (Edit::Insert { .. }, true, _) if key != NO_KEY => {
            return Err(Error::invalid_parameter("cannot replace existing key"));
        }
        (Edit::Insert { new, is_after }, _, true) => {
            entries.insert(index + usize::from(is_after && exists), (key, new))
        }
        (Edit::Set { new, creates: true }, false, true) => entries.insert(index, (key, new)),
        _ => {}
    }
    Ok(container(json.kind(), &mut entries.into_iter()))
}

fn strip_nulls(args: &[Value], call: &Call<'_>) -> Result<Value> {
    parse(&stripped(Json::of(&args[0]))?, call.ty)
}

fn stripped(json: Json<'_>) -> Result<String> {
    if json.is_scalar() {
        return Ok(if json.kind() == Kind::String {
            quoted(&json.text()?)
        } else {
            json.0.to_owned()
        });
    }
    let kept = collect(
        json.entries().filter(|(key, value)| *key == NO_KEY || value.kind() != Kind::Null),
    )?;
    let texts = kept
        .into_iter()
        .map(|(key, value)| Ok((stripped(key)?, stripped(value)?)))
        .collect::<Result<Vec<_>>>()?;
    Ok(container(json.kind(), &mut texts.iter().map(|(key, value)| (Json(key), Json(value)))))
}
