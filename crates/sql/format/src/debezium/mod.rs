//! The DEBEZIUM format: the rows in change events, whichever converter wrote them.
//!
//! A key is a record of the primary key's columns. A value is an envelope with the operation in `op`
//! and the new row in `after`.

pub(crate) mod plain;
mod read;
pub(crate) mod types;

use std::sync::Arc;

use connector::{Kind, Schema};
use convert::JsonPayload;
use schema::framing::Frame;
use sql_types::Field;

pub use self::plain::plain_row;
pub(crate) use self::read::{EventReader, UNAVAILABLE, is_unavailable, unavailable};
use crate::json::each_member;
use crate::{Error, RegistrySchema, Result, registry};

/// A key or a value, by where its schema is.
pub enum Event<'a> {
    /// Avro, JSON Schema or Protobuf.
    Registered(Frame<'a>),
    /// JSON with `schemas.enable=true`.
    Described { schema: &'a str, payload: &'a str },
    /// JSON without a schema.
    Plain(&'a str),
}

impl<'a> Event<'a> {
    /// # Errors
    /// The bytes have no schema ID, and are not a JSON object.
    pub fn parse(bytes: &'a [u8], schema_header: Option<&'a [u8]>) -> Result<Self> {
        if let Some(frame) = Frame::read(bytes, schema_header) {
            return Ok(Event::Registered(frame));
        }
        let text = str::from_utf8(bytes)
            .map_err(|_| Error::invalid("the record has no schema ID, and is not JSON"))?
            .trim_ascii();
        Ok(match members(text, ["schema", "payload"])? {
            [Some("null"), Some(payload)] => Event::Plain(payload),
            [Some(_), Some("null")] => Event::Plain("null"),
            [Some(schema), Some(payload)] if schema.starts_with('{') => {
                Event::Described { schema, payload }
            }
            _ => Event::Plain(text),
        })
    }
}

/// Returns the columns of a key, or of the row in a value.
///
/// # Errors
/// The schema is invalid, or not that of a change event.
pub fn registered_columns(schema: &RegistrySchema, is_value: bool) -> Result<Vec<Field>> {
    registry::columns(row_schema(schema.payload(&[0])?.schema(), is_value)?.0, types::logical)
}

/// As [`registered_columns`], for the schema of [`Event::Described`].
///
/// # Errors
/// The schema is invalid, or not that of a change event.
pub fn described_columns(schema: &str, is_value: bool) -> Result<Vec<Field>> {
    registry::columns(row_schema(&JsonPayload::parse(schema)?.0, is_value)?.0, types::logical)
}

/// Positions in a value's schema.
#[derive(Clone, Copy)]
struct Envelope {
    op: usize,
    after: usize,
}

fn row_schema(schema: &Arc<Schema>, is_value: bool) -> Result<(&Arc<Schema>, Option<Envelope>)> {
    let position = |name: &str| {
        schema.fields().iter().position(|field| &*field.name == name).ok_or_else(no_envelope)
    };
    let envelope = if is_value {
        Some(Envelope { op: position("op")?, after: position("after")? })
    } else {
        None
    };
    let row = envelope.map_or(schema, |envelope| &schema.fields()[envelope.after].schema);
    if matches!(row.kind, Kind::Struct(_)) { Ok((row, envelope)) } else { Err(no_row()) }
}

/// Returns whether an operation leaves a row.
pub(crate) fn has_row(op: &str) -> Result<bool> {
    match op {
        "c" | "r" | "u" => Ok(true),
        "d" => Ok(false),
        "t" => Err(Error::invalid(
            "the table was truncated, but the event does not name the rows to delete",
        )),
        _ => Err(Error::invalid("the event is not an insert, an update or a delete")),
    }
}

pub(crate) fn no_envelope() -> Error {
    Error::invalid(
        "the value is not a Debezium change event with 'op' and 'after'; read unwrapped rows as AVRO, JSON, JSON_SR or PROTOBUF",
    )
}

pub(crate) fn no_row() -> Error {
    Error::invalid("the key or the field 'after' of the change event is not a record of columns")
}

/// Returns the JSON of these members of an object.
pub(crate) fn members<'a, const N: usize>(
    json: &'a str,
    names: [&str; N],
) -> Result<[Option<&'a str>; N]> {
    let mut found = [None; N];
    if json != "null" {
        each_member(json, &mut |name, raw| {
            if let Some(at) = names.iter().position(|known| *known == name) {
                found[at] = Some(raw);
            }
            Ok(())
        })?;
    }
    Ok(found)
}
