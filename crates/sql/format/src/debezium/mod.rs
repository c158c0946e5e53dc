//! The DEBEZIUM format: the rows in change events, whichever converter wrote them.
//!
//! A key is a record of the primary key's columns. A value is an envelope with the operation in `op`
//! and the new row in `after`.

pub(crate) mod plain;
mod read;
pub(crate) mod types;

use std::sync::Arc;

pub use connector::debezium::DELETES_FOLLOW;
pub use connector::definition::{DEFINITION, Definition};
use connector::{Kind, Schema};
use convert::JsonPayload;
use sql_types::Field;
use topic_rows::debezium::{Envelope, no_envelope, no_row};
pub use topic_rows::json::Event;

pub use self::plain::plain_row;
pub(crate) use self::read::{EventReader, is_unavailable, unavailable};
use crate::{RegistrySchema, Result, registry};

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
    registry::columns(row_schema(&JsonPayload::parse(schema)?.schema, is_value)?.0, types::logical)
}

/// Returns whether an event without a schema has a member for each column of its table. `JsonConverter`
/// writes every null, even the `before` of an insert. Other producers may leave nulls out.
pub fn has_all_columns(event: &str) -> bool {
    crate::json::members(event, ["before"]).is_ok_and(|[before]| before.is_some())
}

fn row_schema(schema: &Arc<Schema>, is_value: bool) -> Result<(&Arc<Schema>, Option<Envelope>)> {
    let envelope =
        is_value.then(|| Envelope::declared(schema).ok_or_else(no_envelope)).transpose()?;
    let row = envelope.map_or(schema, |envelope| envelope.row_schema(schema));
    if matches!(row.kind, Kind::Struct(_)) { Ok((row, envelope)) } else { Err(no_row()) }
}
