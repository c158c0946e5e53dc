//! What records hold, and the JSON that stands for it.

mod text;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use schema_client::{Format, Registry, compact};
use serde_json::value::RawValue;

use crate::error::Error;
pub(crate) use text::Splitter;

/// Makes bytes of JSON that needs no schema; `null` is no value.
pub(crate) fn plain(format: Format, data: &RawValue) -> Result<Option<Bytes>, Error> {
    let json = data.get();
    if json == "null" {
        return Ok(None);
    }
    let text = || {
        serde_json::from_str::<String>(json)
            .map_err(|_| Error::payload(format!("{} data must be a string", format.name())))
    };
    Ok(Some(match format {
        Format::Binary => STANDARD
            .decode(text()?)
            .map_err(|error| Error::payload(format!("data is not valid base64: {error}")))?
            .into(),
        Format::Text => text()?.into(),
        _ => compact(json).into(),
    }))
}

/// Text for bytes.
pub(crate) fn base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Bytes of text, as headers have them.
pub(crate) fn from_base64(text: &str) -> Result<Bytes, Error> {
    let decoded = STANDARD.decode(text);
    decoded.map(Bytes::from).map_err(|error| Error::payload(format!("invalid header: {error}")))
}

/// Turns what a record holds into JSON.
pub(crate) async fn shown(
    registry: &Registry,
    format: Format,
    bytes: Option<&Bytes>,
) -> Result<Box<RawValue>, Error> {
    let text = match bytes {
        None => "null".to_owned(),
        Some(bytes) => match format {
            Format::Binary => serde_json::Value::from(base64(bytes)).to_string(),
            Format::Text => {
                serde_json::Value::from(String::from_utf8_lossy(bytes).as_ref()).to_string()
            }
            Format::Json => String::from_utf8_lossy(bytes).into_owned(),
            _ => {
                let [0, a, b, c, d, payload @ ..] = &bytes[..] else {
                    let what = "a record does not start with a schema ID";
                    return Err(Error::new(42203, what));
                };
                let known = registry.by_id(i32::from_be_bytes([*a, *b, *c, *d])).await?;
                known.show(payload)?
            }
        },
    };
    RawValue::from_string(text)
        .map_err(|error| Error::new(42203, format!("a record is not valid JSON: {error}")))
}
