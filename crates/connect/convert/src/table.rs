//! Reads records for the columns of a table, without what Confluent's converters lose or reject.
//!
//! - What has no type in Kafka Connect, such as a recursive record, is a string with JSON.
//! - Protobuf's times keep their microseconds, and its decimals need no declared scale.
//! - In JSON, every value may be null, and defaults are not filled in.
//! - Unions and their branches have names that do not depend on their position.

use ::schema::json::{Dialect, Json, View};
use connector::Schema;

use crate::json::{json_as, utf8, view_as};
use crate::payload::{Purpose, compile};
use crate::protobuf::{TAG, TYPE};
use crate::{Error, Payload, SchemaResponse};

/// The name of a string that holds JSON.
pub(crate) const JSON: &str = "io.ottla.data.Json";
/// The parameter with the aliases of an Avro field, separated by commas.
pub(crate) const ALIASES: &str = "io.ottla.aliases";
/// The parameter with the logical type of an Avro `fixed`, whose name is its own.
pub(crate) const FIXED_TYPE: &str = "io.ottla.fixed.type";
/// The parameter with the `format` of a JSON Schema string.
pub(crate) const FORMAT: &str = "io.ottla.json.format";

/// Compiles a schema for reading. `message` has the indexes of a Protobuf message.
///
/// # Errors
/// The schema is invalid, or has no such message.
pub fn payload(schema: &SchemaResponse, message: &[usize]) -> Result<Box<dyn Payload>, Error> {
    compile(schema.schema_type, &schema.schema, &schema.references, message, Purpose::Table)
}

/// Reads the JSON of a record.
///
/// # Errors
/// The bytes are not valid JSON, or too many.
pub fn view_json(bytes: &[u8], dialect: Dialect) -> Result<View<'_>, Error> {
    view_as(utf8(bytes)?, dialect)
}

/// As [`view_json`], for JSON that is to be changed.
///
/// # Errors
/// As [`view_json`].
pub fn parse_json(bytes: &[u8], dialect: Dialect) -> Result<Json, Error> {
    json_as(utf8(bytes)?, dialect)
}

/// The other names of the Avro field that has this schema.
pub fn aliases(schema: &Schema) -> impl Iterator<Item = &str> {
    schema.parameters.get(ALIASES).into_iter().flat_map(|names| names.split(','))
}

/// The number of the Protobuf field that has this schema.
pub fn field_number(schema: &Schema) -> Option<u32> {
    schema.parameters.get(TAG)?.parse().ok()
}

/// Whether an `Int64` has the bits of an unsigned number.
pub fn is_unsigned(schema: &Schema) -> bool {
    schema.parameters.get(TYPE).is_some_and(|word| word == "uint64" || word == "fixed64")
}

/// Whether bytes are a UUID.
pub fn is_uuid(schema: &Schema) -> bool {
    schema.parameters.get(FIXED_TYPE).is_some_and(|name| name == "uuid")
}

/// The `format` of a JSON Schema string, which is empty if it declares none.
pub fn string_format(schema: &Schema) -> Option<&str> {
    schema.parameters.get(FORMAT).map(String::as_str)
}
