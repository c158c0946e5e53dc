//! JSON in the form of a given JSON Schema.

use std::sync::Arc;

use ::schema::json::Dialect;
use bytes::Bytes;
use connector::{Schema, Value};

use super::{Options, parse, read, read_schema, table, write, write_schema};
use crate::payload::Purpose;
use crate::table::view_json;
use crate::{Error, Payload};

const OPTIONS: Options = Options {
    json: crate::json::Options::EXACT,
    others_allowed: true,
    optional: false,
    flatten: true,
    generalized: false,
};

/// Returns the JSON Schema that Confluent's converter makes of a schema, with decimals as numbers.
///
/// # Errors
/// The schema is nested too deeply.
pub fn json_schema_text(schema: &Schema) -> Result<String, Error> {
    write_schema::write(schema, OPTIONS)
}

pub(crate) fn payload(
    text: &str,
    references: &[(String, String)],
    purpose: Purpose,
) -> Result<Box<dyn Payload>, Error> {
    let parsed = parse(text, references)?;
    let schema = read_schema::read_for(&parsed, OPTIONS, purpose == Purpose::Table)?;
    Ok(Box::new(JsonPayload(Arc::new(schema))))
}

struct JsonPayload(Arc<Schema>);

impl Payload for JsonPayload {
    fn schema(&self) -> &Arc<Schema> {
        &self.0
    }

    fn read(&self, bytes: &Bytes) -> Result<Value, Error> {
        read_json(&self.0, bytes, OPTIONS.json)
    }

    fn read_with_rest(&self, bytes: &Bytes) -> Result<(Value, Option<String>), Error> {
        let json = view_json(bytes, Dialect::Verbatim)?;
        let value = read::value(&self.0, Some(&json), OPTIONS.json)?;
        let rest = table::undeclared(&self.0, &json, &value).map(|rest| rest.to_string());
        Ok((value, rest))
    }

    fn write(&self, value: &Value, out: &mut Vec<u8>) -> Result<(), Error> {
        let json = write::value(&self.0, value, OPTIONS.json)?;
        out.extend_from_slice(json.as_deref().unwrap_or("null").as_bytes());
        Ok(())
    }
}

pub(super) fn read_json(
    schema: &Arc<Schema>,
    bytes: &[u8],
    options: crate::json::Options,
) -> Result<Value, Error> {
    let json = view_json(bytes, Dialect::Plain)?;
    if json.is_null() {
        return Ok(Value::Null);
    }
    read::value(schema, Some(&json), options)
}
