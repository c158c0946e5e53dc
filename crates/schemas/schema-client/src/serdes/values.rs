//! The conversion between Rust values and bytes, once the schemas are known.

use ::serde::de::DeserializeOwned;
use schema::Datum;
use schema::framing::{self, Frame};

use super::{SerdeError, invalid};
use crate::parsed::{Language, ParsedSchema, message_of, named_message, utf8};

/// Appends a value with its schema id.
pub(super) fn write<T: ::serde::Serialize + ?Sized>(
    schema: &ParsedSchema,
    message: Option<&str>,
    topic: &str,
    value: &T,
    out: &mut Vec<u8>,
) -> Result<(), SerdeError> {
    let datum = Datum::of(value).map_err(invalid)?;
    if datum.is_null() {
        return Err(invalid("the value serializes as a null"));
    }
    let start = out.len();
    schema.write_prefix(out).map_err(|rule| SerdeError::Refused(rule.to_string()))?;
    match &schema.language {
        Language::Avro(schema) => {
            let bytes = schema.encode(&datum).map_err(invalid)?;
            out.extend(if schema.is_bytes() {
                framing::without_avro_length(&bytes)
            } else {
                &bytes
            });
        }
        // It would become a null, and a store that cannot read its own entry fails at every start.
        Language::Json(_) if topic.ends_with("-changelog") && !datum.is_finite() => {
            return Err(invalid("JSON has no NaN and no infinity"));
        }
        Language::Json(schema) => {
            let json = serde_json::to_string(value).map_err(invalid)?;
            schema.check_record(&json).map_err(invalid)?;
            schema::json::compact_into(&json, out);
        }
        Language::Protobuf(schema) => {
            let (name, indexes) = named_message(schema, message).map_err(invalid)?;
            framing::write_indexes(out, &indexes);
            out.extend(schema.encode(&name, &datum).map_err(invalid)?);
        }
    }
    if let Some(changed) = schema.apply_rules(&out[start..]).map_err(invalid)? {
        out.truncate(start);
        out.extend(changed);
    }
    Ok(())
}

/// Reads a key or value of `writer` as `reader` sees it.
pub(super) fn read<T: DeserializeOwned>(
    writer: &ParsedSchema,
    reader: &ParsedSchema,
    message: Option<&str>,
    frame: &Frame<'_>,
) -> Result<T, String> {
    let decoded = match (&writer.language, &reader.language) {
        (Language::Json(_), Language::Json(_)) => {
            return serde_json::from_str(utf8(frame)?).map_err(|error| error.to_string());
        }
        (Language::Avro(written), Language::Avro(_)) if written.is_bytes() => {
            written.decode(written, &framing::with_avro_length(frame.payload()))
        }
        (Language::Avro(written), Language::Avro(own)) => written.decode(own, frame.payload()),
        (Language::Protobuf(written), Language::Protobuf(own)) => {
            let (found, payload) = message_of(written, frame)?;
            let wanted = message.map(str::to_owned).or_else(|| own.record_name());
            let wanted = wanted.unwrap_or_default();
            if found.rsplit('.').next() != wanted.rsplit('.').next() {
                return Err(format!("the record is the message {found}, not {wanted}"));
            }
            own.decode(&wanted, payload)
        }
        _ => return Err(format!("the record is {}, not {}", writer.language(), reader.language())),
    };
    decoded.and_then(T::deserialize).map_err(|error| error.to_string())
}

/// Tells whether both are the same Avro schema, so that records need no resolution.
pub(super) fn is_equivalent(one: &ParsedSchema, other: &ParsedSchema) -> bool {
    let languages = (&one.language, &other.language);
    matches!(languages, (Language::Avro(one), Language::Avro(other)) if one.equivalent(other))
}
