//! Avro with the registry of schemas, as Confluent's converter writes and reads it: a zero, the id of
//! the schema in four bytes, and the data.

mod binary;
mod read_schema;
mod write_schema;

use std::collections::HashMap;
use std::sync::Arc;

use ::schema::framing::with_avro_length;
use bytes::Bytes;
use connector::{Data, Kind, Setting, SettingError, Settings, Value};

use crate::registered::{Compiled, NORMALIZE, REGISTER, Registered, URL, head, remember};
use crate::subject::{KEY_STRATEGY, VALUE_STRATEGY};
use crate::{Converter, ConverterPlugin, Error, SchemaRequest, SchemaResponse, SchemaType, Side};
use read_schema::{Form, Node};

pub(crate) const PLUGIN: ConverterPlugin = ConverterPlugin {
    class: "io.confluent.connect.avro.AvroConverter",
    settings: &[URL, REGISTER, NORMALIZE, KEY_STRATEGY, VALUE_STRATEGY, META_DATA],
    compat: crate::registry_compat::REGISTRY,
    make,
};

const META_DATA: Setting = Setting::boolean(
    "connect.meta.data",
    "Whether to store the name, version and parameters of the Connect schema in the Avro schema.",
)
.default("true");

struct AvroConverter {
    registered: Registered,
    meta_data: bool,
    texts: Compiled<Arc<str>>,
    /// Schemas of the registry by their ids.
    known: HashMap<SchemaRequest, Arc<Node>>,
}

fn make(settings: &Settings, side: Side) -> Result<Box<dyn Converter>, SettingError> {
    Ok(Box::new(AvroConverter {
        registered: Registered::new(settings, side, SchemaType::Avro)?,
        meta_data: settings.boolean(&META_DATA)?,
        texts: Compiled::default(),
        known: HashMap::new(),
    }))
}

impl Converter for AvroConverter {
    fn write(&mut self, topic: &str, data: &Data) -> Result<Option<Bytes>, Error> {
        let Some(schema) = &data.schema else {
            return match data.value.is_null() {
                true => Ok(None),
                false => Err(Error::data("AvroConverter requires data with a schema")),
            };
        };
        if data.value.is_null() && schema.optional && schema.default.is_none() {
            return Ok(None);
        }
        let meta_data = self.meta_data;
        let text = self.texts.get(schema, || Ok(write_schema::write(schema, meta_data)?.into()))?;
        let id = self.registered.id(topic, schema.name.as_deref(), &text)?;
        let mut out = head(id);
        let value = schema.default.as_ref().filter(|_| data.value.is_null());
        match (&schema.kind, value.unwrap_or(&data.value)) {
            // Confluent's serializer writes no length if the whole value is bytes.
            (Kind::Bytes, Value::Bytes(bytes)) if !schema.optional => out.extend_from_slice(bytes),
            _ => binary::write(&mut out, schema, &data.value)?,
        }
        Ok(Some(out.freeze()))
    }

    fn read(&mut self, topic: &str, bytes: Option<&Bytes>) -> Result<Data, Error> {
        self.read_with_header(topic, bytes, None)
    }

    fn read_with_header(
        &mut self,
        topic: &str,
        bytes: Option<&Bytes>,
        header: Option<&[u8]>,
    ) -> Result<Data, Error> {
        let Some(bytes) = bytes else { return Ok(Data::NULL) };
        let (node, frame) = self.registered.known(&self.known, topic, (bytes, header))?;
        let mut rest = match node.form {
            Form::Bytes => with_avro_length(frame.payload()).into(),
            _ => bytes.slice_ref(frame.payload()),
        };
        let value = binary::read(&mut rest, &node)?;
        if !rest.is_empty() {
            return Err(Error::data("there are trailing bytes after the Avro value"));
        }
        Ok(Data::new(Arc::clone(&node.schema), value))
    }

    fn learn(&mut self, response: SchemaResponse) -> Result<(), Error> {
        if let SchemaRequest::Id { subject, schema, .. } = response.request {
            self.registered.remember(subject, schema, response.id);
            return Ok(());
        }
        self.registered.check(&response)?;
        let node = read_schema::read(&response.schema, &response.references)?;
        remember(&mut self.known, response.request, Arc::new(node));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
