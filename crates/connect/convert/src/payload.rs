//! Reads and writes data with one given schema of the registry, for callers that do their own
//! framing and lookups. A [`crate::Converter`] derives its schema from the data instead.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Schema, Value};

use crate::{Error, Item, Projection, SchemaType, avro, json_schema, protobuf};

/// The codec of what follows the schema ID and the message indexes in a record.
pub trait Payload: Send + Sync {
    /// The schema as Kafka Connect has it. An Avro logical type that Connect lacks, such as
    /// `timestamp-micros`, is the name of its schema.
    fn schema(&self) -> &Arc<Schema>;

    /// # Errors
    /// The bytes do not match the schema.
    fn read(&self, bytes: &Bytes) -> Result<Value, Error>;

    /// Reads the wanted fields into `items`, which has a null for [each](Projection::item_count). Of the
    /// others, it may check no more than where they end.
    ///
    /// # Errors
    /// The bytes do not match the schema.
    fn project<'a>(
        &self,
        bytes: &'a [u8],
        projection: &Projection,
        items: &mut [Item<'a>],
    ) -> Result<(), Error> {
        projection.root.pick(self.read(&Bytes::copy_from_slice(bytes))?, items);
        Ok(())
    }

    /// As [`Payload::read`], with the JSON of the properties that a JSON Schema does not declare.
    ///
    /// # Errors
    /// The bytes do not match the schema.
    fn read_with_rest(&self, bytes: &Bytes) -> Result<(Value, Option<String>), Error> {
        Ok((self.read(bytes)?, None))
    }

    /// # Errors
    /// The value does not match [`Payload::schema`].
    fn write(&self, value: &Value, out: &mut Vec<u8>) -> Result<(), Error>;
}

/// Compiles a schema. `references` are the names and texts of the schemas that it needs, and
/// `message` the indexes of a Protobuf message.
///
/// # Errors
/// The schema is invalid or recursive.
pub fn payload(
    schema_type: SchemaType,
    text: &str,
    references: &[(String, String)],
    message: &[usize],
) -> Result<Box<dyn Payload>, Error> {
    compile(schema_type, text, references, message, Purpose::Connect)
}

/// As [`payload`], but where an Avro record or a Protobuf message contains itself, that value is
/// read as its bytes.
///
/// # Errors
/// The schema is invalid, or a recursive JSON Schema.
pub fn finite_payload(
    schema_type: SchemaType,
    text: &str,
    references: &[(String, String)],
    message: &[usize],
) -> Result<Box<dyn Payload>, Error> {
    compile(schema_type, text, references, message, Purpose::Finite)
}

/// Which of [`payload`], [`finite_payload`] and [`crate::table::payload`] compiles a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Connect,
    Finite,
    Table,
}

pub(crate) fn compile(
    schema_type: SchemaType,
    text: &str,
    references: &[(String, String)],
    message: &[usize],
    purpose: Purpose,
) -> Result<Box<dyn Payload>, Error> {
    match schema_type {
        SchemaType::Avro => avro::payload(text, references, purpose),
        SchemaType::Json => json_schema::payload(text, references, purpose),
        SchemaType::Protobuf => protobuf::payload(text, references, message, purpose),
    }
}
