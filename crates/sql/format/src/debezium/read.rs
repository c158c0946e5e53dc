//! Reads the columns of change events.

use std::sync::Arc;

use bytes::Bytes;
use connector::debezium::UNAVAILABLE;
use convert::{JsonPayload, Payload};
use sql_types::{Field, SqlType, Value};
use topic_rows::debezium::{self, Changes, Envelope, no_row};
use topic_rows::decoders::Decoders;

use super::{Event, plain, row_schema, types};
use crate::registry::{Conversion, require_null};
use crate::{Error, Layout, RegistrySchema, Result, Schemas};

pub(crate) struct EventReader {
    schemas: Arc<dyn Schemas>,
    decoders: Decoders<RegistrySchema, Decoder>,
}

/// The columns to read.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) columns: &'a [Field],
    pub(super) wanted: &'a [usize],
    /// Otherwise it is a key, all of whose fields need a column, or different rows would become one.
    pub(super) is_value: bool,
    /// Whether a wanted column that the event lacks is an error, instead of NULL.
    pub(super) needs_columns: bool,
}

struct Decoder {
    payload: Box<dyn Payload>,
    envelope: Option<Envelope>,
    row: Conversion,
}

impl EventReader {
    pub(crate) fn new(schemas: Arc<dyn Schemas>) -> Self {
        EventReader { schemas, decoders: Decoders::new(RegistrySchema::is_protobuf) }
    }

    pub(crate) fn event<'a>(&self, bytes: &'a [u8], header: Option<&'a [u8]>) -> Result<Event<'a>> {
        self.decoders.event(bytes, header)
    }

    /// Returns false for a delete. A key that is one STRUCT column holds all of the key's fields.
    pub(crate) fn read(
        &self,
        layout: &Layout,
        wanted: &[usize],
        needs_columns: bool,
        event: &Event<'_>,
        row: &mut [Value],
    ) -> Result<bool> {
        if let Some(SqlType::Struct(columns)) = layout.unwrapped() {
            let (wanted, mut values) =
                (Vec::from_iter(0..columns.len()), vec![Value::Null; columns.len()]);
            let is_present = self.columns(
                Target { columns, wanted: &wanted, is_value: false, needs_columns: false },
                event,
                &mut values,
            )?;
            row[0] = Value::Struct(values.into());
            return Ok(is_present);
        }
        let is_value = layout.is_wrapped;
        let needs_columns = needs_columns && is_value;
        let target = Target { columns: &layout.columns, wanted, is_value, needs_columns };
        let is_present = self.columns(target, event, row)?;
        match wanted.iter().find(|&&at| is_unavailable(&row[at])) {
            Some(&at) => Err(unavailable().inside(&layout.columns[at].name)),
            None => Ok(is_present),
        }
    }

    fn columns(&self, target: Target<'_>, event: &Event<'_>, row: &mut [Value]) -> Result<bool> {
        match event {
            Event::Plain(json) => plain::read(target, json, row),
            Event::Described { schema, payload } => {
                let decoder = self.decoders.described(schema, |it| Decoder::new(target, it))?;
                decoder.read(target, payload.as_bytes(), row)
            }
            Event::Registered(frame) => {
                let compile = |schema: &RegistrySchema, message: &[usize]| {
                    if !matches!(message, [] | [0]) {
                        let reason = "the record is not the first message of its schema";
                        return Err(Error::invalid(reason));
                    }
                    let mut payload = schema.payload(message)?;
                    if schema.schema_type == "JSON" {
                        // Its own codec would replace a NULL with the column's default.
                        payload = Box::new(JsonPayload::new(Arc::clone(payload.schema())));
                    }
                    Decoder::new(target, payload)
                };
                let (decoder, payload) =
                    self.decoders.registered(frame, |id| self.schemas.by_id(id), compile)?;
                decoder.read(target, payload, row)
            }
        }
    }
}

impl Decoder {
    fn new(target: Target<'_>, payload: Box<dyn Payload>) -> Result<Self> {
        let (schema, envelope) = row_schema(payload.schema(), target.is_value)?;
        let row = Conversion::new(schema, &SqlType::Struct(target.columns.into()), types::scalar);
        Ok(Decoder { payload, envelope, row })
    }

    fn read(&self, target: Target<'_>, bytes: &[u8], row: &mut [Value]) -> Result<bool> {
        let data = self.payload.read(&Bytes::copy_from_slice(bytes))?;
        let Some(values) = debezium::row(&data, self.envelope, Changes::All)? else {
            return Ok(false);
        };
        let Conversion::Struct(members, others) = &self.row else { return Err(no_row()) };
        if !target.is_value {
            require_null(others, values)?;
        }
        for &at in target.wanted {
            if target.needs_columns && !members[at].is_in_schema() {
                return Err(missing_column(&target.columns[at]));
            }
            row[at] = members[at].read(values, false)?;
        }
        Ok(true)
    }
}

pub(super) fn missing_column(column: &Field) -> Error {
    let reason = "a change event lacks this column, which was dropped or renamed, or added after \
                  the query began; leave it out, or replace the query once new events have it";
    Error::invalid(reason).inside(&column.name)
}

pub(crate) fn unavailable() -> Error {
    Error::invalid("the update lacks this unchanged value; set REPLICA IDENTITY FULL on the table")
}

pub(crate) fn is_unavailable(value: &Value) -> bool {
    match value {
        Value::String(text) => text == UNAVAILABLE,
        Value::Bytes(bytes) => **bytes == *UNAVAILABLE.as_bytes(),
        Value::Array(items) => {
            let spells =
                |number: fn(u8) -> Value| items.iter().cloned().eq(UNAVAILABLE.bytes().map(number));
            items.first().is_some_and(is_unavailable)
                || spells(|byte| Value::Integer(byte.into()))
                || spells(|byte| Value::Bigint(byte.into()))
        }
        Value::Map(entries) => entries.first().is_some_and(|(key, _)| is_unavailable(key)),
        _ => false,
    }
}
