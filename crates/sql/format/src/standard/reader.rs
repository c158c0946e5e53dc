//! Reads the wanted columns of a key or a value, by the schema that each record names or contains.

use std::sync::Arc;

use bytes::Bytes;
use connector::Value as Data;
use convert::{JsonPayload, Payload};
use schema::framing::{Frame, SchemaId};
use serde_json::value::RawValue;
use sql_scalar::{Field, Type};
use sql_types::Value;

use super::json_read::{self, Target};
use super::schema_read::{Conversion, Members};
use super::{Codec, Convention, Form, logical, text};
use crate::cache::Cache;
use crate::debezium::{self, Event, no_envelope, no_row};
use crate::{Error, RegistrySchema, Result, Schemas, json};

pub struct RowReader {
    codec: Codec,
    fields: Vec<Field>,
    /// `None` for a key, all of whose fields are read.
    slots: Option<Vec<Option<usize>>>,
    schemas: Arc<dyn Schemas>,
    registered: Cache<SchemaId, Registered>,
    /// By the schema's text, which can be as large as a record.
    described: Cache<String, Decoder, 16>,
}

enum Registered {
    /// An application's JSON Schema says nothing that reading needs.
    Json,
    Single(Decoder),
    /// By the indexes of the message.
    Protobuf(RegistrySchema, Cache<Vec<usize>, Decoder, 16>),
}

struct Decoder {
    payload: Box<dyn Payload>,
    content: Content,
}

enum Content {
    Bare(Conversion),
    /// With the positions of `op` and `after`, if the record is in an envelope.
    Record(Members, Option<(usize, usize)>),
}

impl RowReader {
    /// `slots` has, for each field of a value, its position in the row if it is wanted. Without
    /// them, this reads a key: all of its fields, in their order.
    pub fn new(
        codec: Codec,
        fields: Vec<Field>,
        slots: Option<Vec<Option<usize>>>,
        schemas: Arc<dyn Schemas>,
    ) -> Self {
        RowReader {
            codec,
            fields,
            slots,
            schemas,
            registered: Cache::new(),
            described: Cache::new(),
        }
    }

    /// Reads into `row`, which has a null in each slot. Returns false if the bytes stand for no row.
    /// `schema_header` is the record's `__key_schema_id` or `__value_schema_id`.
    ///
    /// # Errors
    /// The bytes do not fit the columns, or the registry is unavailable.
    pub fn read(
        &self,
        bytes: &[u8],
        schema_header: Option<&[u8]>,
        row: &mut [Value],
    ) -> Result<bool> {
        let Codec { form, convention, .. } = self.codec;
        let has_row = match (form, Frame::read(bytes, schema_header), convention) {
            (Form::Text, ..) => self.set_only(row, &|ty| text::parse(utf8(bytes)?, ty)),
            (Form::Binary, ..) => self.set_only(row, &|ty| binary(bytes, ty)),
            (_, Some(frame), _) => self.framed(&frame, row),
            (.., Convention::Plain | Convention::Own) => self.json(utf8(bytes)?, row),
            _ => match Event::parse(bytes, None)? {
                Event::Registered(frame) => self.framed(&frame, row),
                Event::Plain(json) => self.json(json, row),
                Event::Described { schema, payload } => {
                    let make = || self.decoder(Box::new(JsonPayload::parse(schema)?));
                    self.decode(&*self.described.get(schema, make)?, payload.as_bytes(), row)
                }
            },
        }?;
        if form.is_envelope() {
            for (at, field) in self.fields.iter().enumerate() {
                if self.target().slot(at).is_some_and(|slot| debezium::is_unavailable(&row[slot])) {
                    return Err(debezium::unavailable().inside(&field.name));
                }
            }
        }
        Ok(has_row)
    }

    fn target(&self) -> Target<'_> {
        Target { fields: &self.fields, slots: self.slots.as_deref(), is_key: self.slots.is_none() }
    }

    fn set_only(&self, row: &mut [Value], read: &dyn Fn(&Type) -> Result<Value>) -> Result<bool> {
        if let Some(field) = self.fields.first()
            && let Some(slot) = self.target().slot(0)
        {
            row[slot] = read(&field.ty).map_err(|error| error.inside(&field.name))?;
        }
        Ok(true)
    }

    fn json(&self, text: &str, row: &mut [Value]) -> Result<bool> {
        let Codec { form, convention, .. } = self.codec;
        let mut text = text.strip_prefix('\u{feff}').unwrap_or(text).trim_ascii();
        if form == Form::Bare {
            let raw = json::parse::<&RawValue>(text)?.get();
            return self.set_only(row, &|ty| json_read::value(raw, ty, convention));
        }
        if text == "null" {
            return Ok(false);
        }
        if form.is_envelope() {
            let [op, after] = debezium::members(text, ["op", "after"])?;
            if !self.has_row(op.ok_or_else(no_envelope)?.trim_matches('"'))? {
                return Ok(false);
            }
            text = after.ok_or_else(no_row)?;
        }
        if !text.starts_with('{') {
            return Err(Error::invalid("the record has no schema ID, and is not a JSON object"));
        }
        json_read::object(text, self.target(), convention, row).map(|()| true)
    }

    fn has_row(&self, op: &str) -> Result<bool> {
        if self.codec.form == Form::InsertEnvelope && matches!(op, "u" | "d") {
            return Err(Error::invalid(
                "a row without a key was updated or deleted; set message.key.columns in the connector",
            ));
        }
        debezium::has_row(op)
    }

    fn framed(&self, frame: &Frame<'_>, row: &mut [Value]) -> Result<bool> {
        let fetch = || self.schemas.by_id(frame.id);
        match &*self.registered.get_or_fetch(&frame.id, fetch, |schema| self.compile(schema))? {
            Registered::Json => self.json(utf8(frame.payload())?, row),
            Registered::Single(decoder) => self.decode(decoder, frame.payload(), row),
            Registered::Protobuf(schema, messages) => {
                let unframed = || Error::invalid("the record does not name its Protobuf message");
                let (message, payload) = frame.protobuf_payload().ok_or_else(unframed)?;
                let decoder = messages.get(&message, || self.decoder(schema.payload(&message)?))?;
                self.decode(&decoder, payload, row)
            }
        }
    }

    fn compile(&self, schema: RegistrySchema) -> Result<Registered> {
        let payload: Box<dyn Payload> = match &*schema.schema_type {
            "PROTOBUF" => return Ok(Registered::Protobuf(schema, Cache::new())),
            "JSON" if !schema.schema.contains("\"connect.") => return Ok(Registered::Json),
            // Its own codec would replace a NULL with the column's default.
            "JSON" if self.codec.form.is_envelope() => {
                Box::new(JsonPayload(Arc::clone(schema.payload(&[])?.schema())))
            }
            _ => schema.payload(&[])?,
        };
        self.decoder(payload).map(Registered::Single)
    }

    fn decoder(&self, payload: Box<dyn Payload>) -> Result<Decoder> {
        let (schema, is_debezium) =
            (payload.schema(), self.codec.convention == Convention::Debezium);
        let content = match (self.codec.form, &self.fields[..]) {
            (Form::Bare, [only]) => Content::Bare(Conversion::new(schema, &only.ty, is_debezium)),
            (form, _) => {
                let envelope =
                    form.is_envelope().then(|| logical::envelope(schema).ok_or_else(no_envelope));
                let envelope = envelope.transpose()?;
                let row = envelope.map_or(schema, |(_, after)| &schema.fields()[after].schema);
                Content::Record(Members::new(row, self.target(), is_debezium), envelope)
            }
        };
        Ok(Decoder { payload, content })
    }

    fn decode(&self, decoder: &Decoder, bytes: &[u8], row: &mut [Value]) -> Result<bool> {
        let data = decoder.payload.read(&Bytes::copy_from_slice(bytes))?;
        match (&decoder.content, &data) {
            (Content::Bare(conversion), _) => self.set_only(row, &|_| conversion.apply(&data)),
            (_, Data::Null) => Ok(false),
            (Content::Record(members, None), Data::Struct(values)) => {
                members.read(values, row).map(|()| true)
            }
            (Content::Record(members, Some((op, after))), Data::Struct(event)) => {
                let Some(Data::String(op)) = event.get(*op) else { return Err(no_envelope()) };
                match (self.has_row(op)?, event.get(*after)) {
                    (false, _) => Ok(false),
                    (true, Some(Data::Struct(values))) => members.read(values, row).map(|()| true),
                    (true, _) => Err(no_row()),
                }
            }
            _ => Err(Error::invalid("the record's schema has no fields")),
        }
    }
}

fn utf8(bytes: &[u8]) -> Result<&str> {
    str::from_utf8(bytes).map_err(|_| Error::invalid("the bytes are not valid UTF-8"))
}

/// Kafka's serializers write numbers, strings and bytes as PostgreSQL's binary format does.
fn binary(bytes: &[u8], ty: &Type) -> Result<Value> {
    sql_scalar::from_binary(bytes, ty, &text::UTC).map_err(|_| text::invalid(ty))
}
