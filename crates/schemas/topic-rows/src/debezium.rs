//! Debezium's change events.

use std::sync::Arc;

pub use connector::debezium::is_unavailable;
use connector::debezium::{Operation, UNAVAILABLE, is_placeholder, placeholder_numbers};
use connector::{Kind, Schema, Value};
use convert::{Item, Projection};
use schema::json::View;

use crate::decoded::Decoded;
use crate::json::members;
use crate::{Error, Result};

/// The positions of fields in the schema of change events.
#[derive(Clone, Copy)]
pub struct Envelope {
    op: usize,
    after: usize,
}

impl Envelope {
    /// Recognizes change events by their schema.
    pub fn detect(schema: &Schema) -> Option<Self> {
        schema.field("source").and_then(|_| Self::declared(schema))
    }

    /// For values that the user has declared as change events, which need no `source`.
    pub fn declared(schema: &Schema) -> Option<Self> {
        Some(Envelope { op: schema.field("op")?.0, after: struct_field(schema, "after")? })
    }

    pub fn row_schema(self, schema: &Schema) -> &Arc<Schema> {
        &schema.fields()[self.after].schema
    }

    /// The position of the field with the new row.
    pub fn after(self) -> usize {
        self.after
    }

    /// Begins the projection of an event with what [`has_projected_row`] needs. `row` is the position of
    /// the field with the row that is read.
    pub fn projection(self, row: usize) -> Projection {
        let mut projection = Projection::of_struct();
        projection.take(&[self.op]);
        projection.enter(&[row]);
        projection
    }

    fn operation(self, event: &[Value]) -> Option<Operation> {
        event.get(self.op)?.as_text().map(Operation::parse)
    }
}

fn struct_field(schema: &Schema, name: &str) -> Option<usize> {
    schema.field(name).filter(|it| matches!(it.1.schema.kind, Kind::Struct(_))).map(|it| it.0)
}

/// The changes of single rows that a reader can apply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Changes {
    All,
    Inserts,
}

fn has_row(operation: Option<Operation>, changes: Changes) -> Result<bool> {
    Err(Error::invalid(match operation.ok_or_else(no_envelope)? {
        Operation::Update | Operation::Delete if changes == Changes::Inserts => {
            "a row without a key was updated or deleted; set message.key.columns in the connector"
        }
        Operation::Create | Operation::Read | Operation::Update => return Ok(true),
        Operation::Delete => return Ok(false),
        Operation::Truncate => {
            "the table was truncated, but the event does not name the rows to delete"
        }
        _ => "the event is not an insert, an update or a delete",
    }))
}

/// Returns the fields of a record, or of the row in its envelope. `None` for a null or a delete.
pub fn row(data: &Value, envelope: Option<Envelope>, changes: Changes) -> Result<Option<&[Value]>> {
    match (data, envelope) {
        (Value::Null, _) => Ok(None),
        (Value::Struct(fields), None) => Ok(Some(&fields[..])),
        (Value::Struct(event), Some(envelope)) => match event.get(envelope.after) {
            _ if !has_row(envelope.operation(event), changes)? => Ok(None),
            Some(Value::Struct(fields)) => Ok(Some(&fields[..])),
            _ => Err(no_row()),
        },
        _ => Err(no_fields()),
    }
}

/// As [`row`], for the items of a projection that has begun as [`Envelope::projection`] if `is_event`.
#[inline]
pub fn has_projected_row(items: &[Item<'_>], is_event: bool, changes: Changes) -> Result<bool> {
    match items {
        [record, ..] if record.is_null() => Ok(false),
        [record, ..] if record.is_struct() && !is_event => Ok(true),
        [record, op, row, ..] if record.is_struct() => {
            let has_row = has_row(op.as_text().map(Operation::parse), changes)?;
            if has_row && !row.is_struct() { Err(no_row()) } else { Ok(has_row) }
        }
        _ => Err(no_fields()),
    }
}

/// Whether the items of an [`Envelope::projection`] have its row, whatever the operation.
pub fn has_projected_image(items: &[Item<'_>]) -> bool {
    matches!(items, [_, _, row, ..] if row.is_struct())
}

fn no_fields() -> Error {
    Error::invalid("the record's schema has no fields")
}

/// Returns the JSON object with the row of an event without a schema. `None` for a delete.
pub fn json_row(event: &str, changes: Changes) -> Result<Option<&str>> {
    let [op, after] = members(event, ["op", "after"])?;
    let row = || after.filter(|row| row.starts_with('{')).ok_or_else(no_row);
    has_row(op.map(|op| Operation::parse(op.trim_matches('"'))), changes)?.then(row).transpose()
}

pub fn no_envelope() -> Error {
    Error::invalid(
        "the value is not a Debezium change event with 'op' and 'after'; read unwrapped rows as AVRO, JSON, JSON_SR or PROTOBUF",
    )
}

pub fn no_row() -> Error {
    Error::invalid("the key or the field 'after' of the change event is not a record of columns")
}

/// Returns the operation, if the value is the change event of a row.
pub fn operation(value: &Decoded<'_>) -> Option<Operation> {
    match value {
        Decoded::Typed(schema, Value::Struct(values), _) => {
            let envelope = Envelope::declared(schema)?;
            struct_field(schema, "source").and_then(|_| envelope.operation(values))
        }
        Decoded::Schemaless(json) => {
            let operation = Operation::parse(json.get("op")?.as_text()?);
            json.get("source")?.as_object()?;
            let is_event = match json.get("after") {
                Some(after) => matches!(after, View::Object(_) | View::Null),
                None => matches!(operation, Operation::Delete | Operation::Truncate),
            };
            is_event.then_some(operation)
        }
        _ => None,
    }
}

/// Takes the row out of a change event.
pub fn after(event: Decoded<'_>) -> Option<Decoded<'_>> {
    match event {
        Decoded::Typed(schema, Value::Struct(values), rest) => {
            let (at, field) = schema.field("after")?;
            let row = values.into_iter().nth(at).filter(|row| !row.is_null())?;
            Some(Decoded::Typed(Arc::clone(&field.schema), row, rest))
        }
        Decoded::Schemaless(event) => event
            .into_member("after")
            .filter(|row| row.as_object().is_some())
            .map(Decoded::Schemaless),
        _ => None,
    }
}

/// As [`is_unavailable`], for an item.
pub fn is_unavailable_item(item: &Item<'_>) -> bool {
    match item {
        Item::Text(text) => is_placeholder(text),
        Item::Bytes(bytes) => *bytes == UNAVAILABLE.as_bytes(),
        Item::Value(value) => is_unavailable(value),
    }
}

/// As [`is_unavailable`], without a schema.
pub fn is_unavailable_json(json: &View<'_>) -> bool {
    match json {
        View::Text(text) => is_placeholder(text),
        View::Array(items) => match &items[..] {
            [only] => is_unavailable_json(only),
            _ => items.iter().map(|item| item.as_number()?.as_i64()).eq(placeholder_numbers()),
        },
        View::Object(pairs) => pairs.len() == 1 && pairs.contains_key(UNAVAILABLE),
        _ => false,
    }
}
