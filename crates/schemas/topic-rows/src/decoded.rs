//! A whole key or value, for readers that keep every field.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Schema, Value};
use convert::{JsonCodec, table};
use schema::framing::Part;
use schema::json::{Dialect, View};

use crate::{Error, Result};

/// A parsed JSON value takes up to about 256 bytes.
const JSON_VALUES_MAX: usize = 1_000_000;

pub enum Decoded<'a> {
    Null,
    /// With the JSON of the properties that a JSON Schema does not declare.
    Typed(Arc<Schema>, Value, Option<String>),
    Schemaless(View<'a>),
}

impl Decoded<'_> {
    /// The same, independent of the record's bytes.
    pub fn into_owned(self) -> Decoded<'static> {
        match self {
            Decoded::Null => Decoded::Null,
            Decoded::Typed(schema, value, rest) => Decoded::Typed(schema, value, rest),
            Decoded::Schemaless(json) => Decoded::Schemaless(json.into_owned()),
        }
    }
}

/// Reads JSON, which may be in `JsonConverter`'s envelope.
pub fn read_json<'a>(codec: &mut JsonCodec, part: Part, bytes: &'a Bytes) -> Result<Decoded<'a>> {
    check_json(part, bytes)?;
    let mut enveloped = || -> Result<Decoded<'a>> {
        let data = codec.read(bytes).map_err(Error::Invalid)?;
        let schema = data.schema.ok_or_else(|| Error::invalid("the schema is null"))?;
        Ok(Decoded::Typed(schema, data.value, None))
    };
    // The codec does not parse a schema that it has just seen.
    if bytes.starts_with(b"{\"schema\":{")
        && let Ok(decoded) = enveloped()
    {
        return Ok(decoded);
    }
    let json = table::view_json(bytes, Dialect::Verbatim)?;
    let is_pair = json.as_object().is_some_and(|object| object.len() == 2);
    match json.get("schema").zip(json.get("payload")).filter(|_| is_pair) {
        Some((schema, payload)) if schema.is_null() => Ok(Decoded::Schemaless(payload.clone())),
        Some((schema, _)) if schema.get("type").is_some() => enveloped(),
        _ => Ok(Decoded::Schemaless(json)),
    }
}

/// Rejects what the JSON parser must not get: a windowed key, or more values than it may allocate.
pub fn check_json(part: Part, json: &[u8]) -> Result<()> {
    // The parser ignores control characters at the end, and a window in 1970 may have only those.
    if part == Part::Key && matches!(json.last_chunk::<8>(), Some([0, 0, ..])) {
        return Err(Error::invalid("it ends with bytes that are not JSON"));
    }
    if json.len() <= JSON_VALUES_MAX {
        return Ok(());
    }
    let (mut bytes, mut is_in_string, mut count) = (json.iter(), false, 0);
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_string = !is_in_string,
            b',' | b'[' | b'{' if !is_in_string => count += 1,
            _ => {}
        }
    }
    if count > JSON_VALUES_MAX {
        return Err(Error::Invalid(format!("it has more than {JSON_VALUES_MAX} JSON values")));
    }
    Ok(())
}
