//! Writes the columns of a key or a value.

use std::sync::Arc;

use convert::Payload;
use schema::framing::{self, SchemaId};
use sql_scalar::Field;
use sql_types::Value;

use super::{Codec, Convention, Form, RowReader, json_write, schema_write, text};
use crate::{Error, RegistrySchema, Result, Schemas};

pub struct RowWriter {
    codec: Codec,
    fields: Vec<Field>,
    /// The schema ID and the message indexes.
    prefix: Vec<u8>,
    payload: Option<Box<dyn Payload>>,
    /// Reads back what was written with another's schema: Protobuf, for one, turns NULL into zero.
    verifier: Option<RowReader>,
}

impl Schemas for RegistrySchema {
    fn by_id(&self, _: SchemaId) -> Result<RegistrySchema> {
        Ok(self.clone())
    }
}

impl RowWriter {
    /// A format with a registry writes exactly `schema`.
    ///
    /// # Errors
    /// The schema is missing or invalid.
    pub fn new(codec: Codec, fields: Vec<Field>, schema: Option<&RegistrySchema>) -> Result<Self> {
        let mut writer =
            RowWriter { codec, fields, prefix: Vec::new(), payload: None, verifier: None };
        let Some(schema) = schema else {
            let missing = || Error::invalid("Schema Registry has no subject for the topic");
            return codec.kind.schema_type().is_none().then_some(writer).ok_or_else(missing);
        };
        writer.prefix.extend(framing::prefix(schema.id));
        if schema.schema_type == "PROTOBUF" {
            framing::write_indexes(&mut writer.prefix, &[0]);
        }
        writer.payload = Some(schema.payload(&[0])?);
        if codec.convention != Convention::Own {
            let slots = (0..writer.fields.len()).map(Some).collect();
            writer.verifier = Some(RowReader::new(
                codec,
                writer.fields.clone(),
                Some(slots),
                Arc::new(schema.clone()),
            ));
        }
        Ok(writer)
    }

    /// Serializes the first values of `row`, one for each field.
    ///
    /// # Errors
    /// The format or the schema cannot hold a value.
    pub fn write(&self, row: &[Value]) -> Result<Vec<u8>> {
        let Codec { form, convention, .. } = self.codec;
        let texts = row.iter().take(self.fields.len()).filter_map(Value::as_str).map(str::len);
        let mut out = Vec::with_capacity(self.fields.len() * 32 + texts.sum::<usize>());
        out.extend(&self.prefix);
        let only = row.first().zip(self.fields.first().map(|field| &field.ty));
        match (form, &self.payload, only) {
            (Form::Record, None, _) => json_write::object(&mut out, row, &self.fields, convention)?,
            (Form::Record, Some(payload), _) => {
                payload
                    .write(&schema_write::record(row, &self.fields, payload.schema())?, &mut out)?;
            }
            (Form::Bare, None, Some((value, ty))) => {
                json_write::value(&mut out, value, ty, convention)?
            }
            (Form::Bare, Some(payload), Some((value, ty))) => {
                payload.write(&schema_write::data(value, ty, payload.schema())?, &mut out)?;
            }
            (.., Some((Value::Null, _))) => {
                return Err(Error::invalid("the format cannot hold NULL"));
            }
            (Form::Text, _, Some((value, ty))) => out.extend(text::show(value, ty).as_bytes()),
            (Form::Binary, _, Some((value, ty))) => sql_scalar::write_binary(value, ty, &mut out),
            _ => return Err(Error::invalid("change events can only be read")),
        }
        if let Some(reader) = &self.verifier {
            let mut read = vec![Value::Null; self.fields.len()];
            reader.read(&out, None, &mut read)?;
            for ((field, written), read) in self.fields.iter().zip(row).zip(&read) {
                if sql_scalar::compare(written, read, &field.ty).is_ne() {
                    return Err(schema_write::unfit().inside(&field.name));
                }
            }
        }
        Ok(out)
    }
}
