//! What records hold, and the JSON that stands for it.

mod text;

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use client_core::ConsumedRecord;
use schema_client::{Decoder, Format, Part};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::error::Error;
pub(crate) use text::Splitter;

/// A JSON string, which is copied only if it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// Appends the bytes of valid JSON that needs no schema.
pub(crate) fn write_plain(format: Format, json: &str, out: &mut Vec<u8>) -> Result<(), Error> {
    let text = || match serde_json::from_str(json) {
        Ok(Text(text)) => Ok(text),
        Err(_) => Err(Error::payload(format!("{} data must be a string", format.name()))),
    };
    match format {
        Format::Binary => STANDARD
            .decode_vec(text()?.as_bytes(), out)
            .map_err(|error| Error::payload(format!("data is not valid base64: {error}")))?,
        Format::Text => out.extend_from_slice(text()?.as_bytes()),
        _ => schema::json::compact_into(json, out),
    }
    Ok(())
}

/// Bytes of text, as headers have them.
pub(crate) fn from_base64(text: &str) -> Result<Bytes, Error> {
    let decoded = STANDARD.decode(text);
    decoded.map(Bytes::from).map_err(|error| Error::payload(format!("invalid header: {error}")))
}

/// The key or the value of a record as JSON.
pub(crate) async fn to_json(
    decoder: &mut Decoder<'_>,
    format: Format,
    record: &ConsumedRecord,
    part: Part,
) -> Result<String, Error> {
    let bytes = if part == Part::Key { &record.key } else { &record.value };
    let Some(bytes) = bytes else { return Ok("null".to_owned()) };
    let invalid = |what: String| Error::new(42203, format!("the {} {what}", part.name()));
    match format {
        Format::Binary => Ok(format!("\"{}\"", STANDARD.encode(bytes))),
        // Kafka's JSON deserializer reads no bytes as null.
        Format::Json if bytes.is_empty() => Ok("null".to_owned()),
        Format::Json | Format::Text => match serde_json::from_slice::<&RawValue>(bytes) {
            Ok(json) => Ok(json.get().to_owned()),
            Err(error) => Err(invalid(format!("is not valid JSON: {error}"))),
        },
        Format::Avro | Format::JsonSchema | Format::Protobuf => {
            let decoded = decoder.decode(&record.topic, part, bytes, &record.headers).await?;
            let decoded = decoded.ok_or_else(|| invalid("does not start with a schema ID".into()));
            Ok(decoded?.json.trim_ascii().to_owned())
        }
    }
}
