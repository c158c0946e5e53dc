//! Describes stored records as data, for tools that show any record as JSON.
//!
//! The tables are generated from the same definitions as the types. Reading with a table is slower
//! than with the generated code, and it returns only text. But a table adds very little to the
//! compile time.

use std::fmt::Write as _;

use bytes::Bytes;

use crate::error::DecodeError;
use crate::primitives::Reader;

/// The type of a field, or of its elements.
#[derive(Debug, Clone, Copy)]
pub enum Kind {
    Bool,
    Int8,
    Int16,
    Uint16,
    Int32,
    Uint32,
    Int64,
    Float64,
    Uuid,
    String,
    Bytes,
    /// A struct with these fields.
    Struct(&'static [Field]),
}

/// A field of a message.
#[derive(Debug, Clone, Copy)]
pub struct Field {
    /// The name in Kafka's JSON.
    pub name: &'static str,
    /// The type of the field; for an array, of its elements.
    pub kind: Kind,
    pub is_array: bool,
    /// The first and the last version that have the field.
    pub versions: (i16, i16),
    /// The first and the last version in which the field may be null. If the first is above the
    /// last, it is never null.
    pub nullable: (i16, i16),
    /// -1 if the field has no tag.
    pub tag: i64,
    /// The value in versions without the field, as JSON.
    pub default: &'static str,
}

/// The definition of a message without its frame.
#[derive(Debug, Clone, Copy)]
pub struct Shape {
    pub name: &'static str,
    /// The first and the last version.
    pub versions: (i16, i16),
    /// The first flexible version. It is above the last version if none is flexible.
    pub flexible_from: i16,
    pub fields: &'static [Field],
}

/// A record of a coordinator's topic. Its type is in the key, its version in the value.
#[derive(Debug, Clone, Copy)]
pub struct Pair {
    pub record_type: u16,
    /// The definition of the key after its type.
    pub key: &'static Shape,
    /// The definition of the value after its version.
    pub value: &'static Shape,
}

/// A record that begins with its type and version.
#[derive(Debug, Clone, Copy)]
pub struct Framed {
    pub record_type: u16,
    /// The name of the type, such as `TOPIC_RECORD`.
    pub name: &'static str,
    /// The definition of the fields after the type and version.
    pub shape: &'static Shape,
}

/// The error for a record type that is not in the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnknownType(pub u32);

/// Reads the key of a coordinator's record. Returns its row in the table, and the key as JSON.
///
/// # Errors
/// The key is invalid.
pub fn key_json<'a>(
    table: &'a [Pair],
    key: &Bytes,
) -> Result<Result<(&'a Pair, String), UnknownType>, DecodeError> {
    let mut reader = Reader::new(key.clone());
    let record_type = reader.u16()?;
    match table.iter().find(|pair| pair.record_type == record_type) {
        Some(pair) => Ok(Ok((pair, pair.key.json(&mut reader, 0)?))),
        None => Ok(Err(UnknownType(record_type.into()))),
    }
}

impl Pair {
    /// Reads the value of a record of this type. Returns its version, and the value as JSON.
    ///
    /// # Errors
    /// The value is invalid.
    pub fn value_json(&self, value: &Bytes) -> Result<(i16, String), DecodeError> {
        let mut reader = Reader::new(value.clone());
        let version = reader.i16()?;
        Ok((version, self.value.json(&mut reader, version)?))
    }
}

/// Reads a record that begins with its type and version. Returns its row in the table, its version,
/// and the record as JSON.
///
/// # Errors
/// The record is invalid.
pub fn framed_json<'a>(
    table: &'a [Framed],
    record: &Bytes,
) -> Result<Result<(&'a Framed, i16, String), UnknownType>, DecodeError> {
    let mut reader = Reader::new(record.clone());
    let (record_type, version) = crate::record_frame::read(&mut reader)?;
    let Some(row) = table.iter().find(|row| u32::from(row.record_type) == record_type) else {
        return Ok(Err(UnknownType(record_type)));
    };
    Ok(Ok((row, version, row.shape.json(&mut reader, version)?)))
}

impl Shape {
    /// Reads a message and returns it as JSON, like Apache Kafka's converters: fields in the order
    /// of the definition, and tagged ones only if they differ from the default.
    ///
    /// # Errors
    /// The message is invalid.
    pub fn json(&self, reader: &mut Reader, version: i16) -> Result<String, DecodeError> {
        if !(self.versions.0..=self.versions.1).contains(&version) {
            let version = version.into();
            return Err(DecodeError::UnsupportedVersion { message: self.name, version });
        }
        let read = Read { version, flexible: version >= self.flexible_from };
        let mut json = String::new();
        read.object(self.fields, reader, &mut json)?;
        Ok(json)
    }
}

#[derive(Clone, Copy)]
struct Read {
    version: i16,
    flexible: bool,
}

impl Read {
    fn has(self, (first, last): (i16, i16)) -> bool {
        (first..=last).contains(&self.version)
    }

    fn object(
        self,
        fields: &[Field],
        reader: &mut Reader,
        json: &mut String,
    ) -> Result<(), DecodeError> {
        let mut values: Vec<Option<String>> = vec![None; fields.len()];
        let here = fields.iter().zip(&mut values);
        for (field, value) in here.filter(|(field, _)| field.tag < 0 && self.has(field.versions)) {
            *value = Some(self.value(field, reader)?);
        }
        if self.flexible {
            for _ in 0..reader.tag_count()? {
                let (tag, end) = reader.tag()?;
                let known = fields
                    .iter()
                    .position(|field| field.tag == i64::from(tag) && self.has(field.versions));
                let Some(at) = known else {
                    reader.tag_value(end)?;
                    continue;
                };
                let value = self.tagged(&fields[at], reader)?;
                reader.end_tag(tag, end)?;
                values[at] = Some(value).filter(|value| value != fields[at].default);
            }
        }
        json.push('{');
        let mut is_first = true;
        for (field, value) in fields.iter().zip(values) {
            let Some(value) = value else { continue };
            if !std::mem::take(&mut is_first) {
                json.push(',');
            }
            let _ = write!(json, "\"{}\":{value}", field.name);
        }
        json.push('}');
        Ok(())
    }

    /// Reads the value of a tagged field. A nullable struct has another marker here than in an
    /// ordinary field.
    fn tagged(self, field: &Field, reader: &mut Reader) -> Result<String, DecodeError> {
        let Kind::Struct(fields) = field.kind else { return self.value(field, reader) };
        if field.is_array || !self.has(field.nullable) {
            return self.value(field, reader);
        }
        if reader.uvarint()? == 0 {
            return Ok("null".to_owned());
        }
        let mut json = String::new();
        self.object(fields, reader, &mut json)?;
        Ok(json)
    }

    fn value(self, field: &Field, reader: &mut Reader) -> Result<String, DecodeError> {
        let mut json = String::new();
        let may_be_null = self.has(field.nullable);
        if !field.is_array {
            self.element(field.kind, may_be_null, reader, &mut json)?;
            return Ok(json);
        }
        let Some(count) = reader.any_array_length(self.flexible)? else {
            reader.not_null(!may_be_null)?;
            return Ok("null".to_owned());
        };
        json.push('[');
        for at in 0..count {
            if at > 0 {
                json.push(',');
            }
            self.element(field.kind, false, reader, &mut json)?;
        }
        json.push(']');
        Ok(json)
    }

    fn element(
        self,
        kind: Kind,
        may_be_null: bool,
        reader: &mut Reader,
        json: &mut String,
    ) -> Result<(), DecodeError> {
        let _ = match kind {
            Kind::Bool => write!(json, "{}", reader.bool()?),
            Kind::Int8 => write!(json, "{}", reader.i8()?),
            Kind::Int16 => write!(json, "{}", reader.i16()?),
            Kind::Uint16 => write!(json, "{}", reader.u16()?),
            Kind::Int32 => write!(json, "{}", reader.i32()?),
            Kind::Uint32 => write!(json, "{}", reader.u32()?),
            Kind::Int64 => write!(json, "{}", reader.i64()?),
            Kind::Float64 => write!(json, "{:?}", reader.f64()?),
            Kind::Uuid => write!(json, "\"{}\"", reader.uuid()?),
            Kind::String => match reader.nullable_str(self.flexible)? {
                Some(text) => {
                    quoted(&text, json);
                    Ok(())
                }
                None => null(may_be_null, reader, json)?,
            },
            Kind::Bytes => match reader.nullable_bytes(self.flexible)? {
                Some(bytes) => write!(json, "\"{}\"", base64(&bytes)),
                None => null(may_be_null, reader, json)?,
            },
            Kind::Struct(_) if may_be_null && !reader.present()? => null(true, reader, json)?,
            Kind::Struct(fields) => return self.object(fields, reader, json),
        };
        Ok(())
    }
}

fn null(may_be: bool, reader: &Reader, json: &mut String) -> Result<std::fmt::Result, DecodeError> {
    reader.not_null(!may_be)?;
    json.push_str("null");
    Ok(Ok(()))
}

/// Appends a text in quotes, with the same escapes as Jackson.
fn quoted(text: &str, json: &mut String) {
    json.push('"');
    for letter in text.chars() {
        match letter {
            '"' => json.push_str("\\\""),
            '\\' => json.push_str("\\\\"),
            '\n' => json.push_str("\\n"),
            '\r' => json.push_str("\\r"),
            '\t' => json.push_str("\\t"),
            '\u{8}' => json.push_str("\\b"),
            '\u{c}' => json.push_str("\\f"),
            control if control < ' ' => {
                let _ = write!(json, "\\u{:04X}", u32::from(control));
            }
            other => json.push(other),
        }
    }
    json.push('"');
}

/// Encodes bytes as base64 with padding (RFC 4648).
pub fn base64(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::with_capacity(bytes.len().div_ceil(3) * 4);
    for chunk in bytes.chunks(3) {
        let byte = |at: usize| u32::from(chunk.get(at).copied().unwrap_or(0));
        let bits = byte(0) << 16 | byte(1) << 8 | byte(2);
        for at in 0..4 {
            let digit = DIGITS[(bits >> (18 - 6 * at) & 63) as usize];
            text.push(if at <= chunk.len() { char::from(digit) } else { '=' });
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stored::group::consumer_group_member_metadata_value::ClassicMemberMetadata;
    use crate::stored::{group, metadata, txn};
    use crate::{Str, Uuid};

    #[test]
    fn records_become_the_json_of_apache_kafka() {
        let record = txn::TransactionRecord::TransactionLog {
            key: txn::TransactionLogKey { transactional_id: Str::from("a\"\u{1}") },
            value: Some(txn::TransactionLogValue {
                producer_id: 7,
                transaction_partitions: None,
                client_transaction_version: 2,
                ..txn::TransactionLogValue::default()
            }),
        };
        let (key, value) = record.encode(1).unwrap();
        let (pair, key) = key_json(txn::SHAPES, &key).unwrap().unwrap();
        assert_eq!(key, "{\"transactionalId\":\"a\\\"\\u0001\"}");
        let (version, value) = pair.value_json(&value.unwrap()).unwrap();
        assert_eq!(version, 1);
        assert_eq!(
            value,
            "{\"producerId\":7,\"producerEpoch\":0,\"transactionTimeoutMs\":0,\
             \"transactionStatus\":0,\"transactionPartitions\":null,\
             \"transactionLastUpdateTimestampMs\":0,\"transactionStartTimestampMs\":0,\
             \"clientTransactionVersion\":2}"
        );
    }

    #[test]
    fn tagged_structs_may_be_null() {
        let json = |classic: Option<ClassicMemberMetadata>| {
            let value = group::ConsumerGroupMemberMetadataValue {
                classic_member_metadata: classic,
                ..group::ConsumerGroupMemberMetadataValue::default()
            };
            let mut writer = crate::Writer::new();
            writer.i16(0);
            value.encode(&mut writer, 0).unwrap();
            let pair = group::SHAPES.iter().find(|pair| pair.record_type == 5).unwrap();
            pair.value_json(&writer.into_bytes()).unwrap().1
        };
        assert!(json(None).ends_with("\"classicMemberMetadata\":null}"), "{}", json(None));
        let classic =
            ClassicMemberMetadata { session_timeout_ms: 7, ..ClassicMemberMetadata::default() };
        let shown = json(Some(classic));
        let expected = "{\"sessionTimeoutMs\":7,\"supportedProtocols\":[]}}";
        assert!(shown.ends_with(expected), "{shown}");
    }

    fn topic_record() -> Bytes {
        let topic = metadata::TopicRecord {
            name: Str::from("t"),
            topic_id: Uuid::ZERO,
            ..metadata::TopicRecord::default()
        };
        metadata::MetadataRecord::from(topic).encode(0).unwrap()
    }

    #[test]
    fn framed_records_have_the_name_of_their_type() {
        let bytes = topic_record();
        let (row, version, json) = framed_json(metadata::SHAPES, &bytes).unwrap().unwrap();
        assert_eq!((row.name, version), ("TOPIC_RECORD", 0));
        assert_eq!(json, "{\"name\":\"t\",\"topicId\":\"AAAAAAAAAAAAAAAAAAAAAA\"}");
    }

    #[test]
    fn incomplete_records_are_errors() {
        let record = topic_record();
        for length in 0..record.len() {
            let error = framed_json(metadata::SHAPES, &record.slice(..length));
            assert!(error.is_err(), "{length} of {} bytes", record.len());
        }
        let record = txn::TransactionRecord::TransactionLog {
            key: txn::TransactionLogKey { transactional_id: Str::from("t") },
            value: Some(txn::TransactionLogValue::default()),
        };
        let (key, value) = record.encode(0).unwrap();
        let (pair, _) = key_json(txn::SHAPES, &key).unwrap().unwrap();
        assert!((0..key.len()).all(|length| key_json(txn::SHAPES, &key.slice(..length)).is_err()));
        let value = value.unwrap();
        assert!((0..value.len()).all(|length| pair.value_json(&value.slice(..length)).is_err()));
    }

    #[test]
    fn random_bytes_do_not_panic() {
        for length in 0..40 {
            for byte in [0_u8, 1, 0x7f, 0xff] {
                let bytes = Bytes::from(vec![byte; length]);
                let _ = key_json(group::SHAPES, &bytes);
                let _ = framed_json(metadata::SHAPES, &bytes);
                for pair in group::SHAPES {
                    let _ = pair.value_json(&bytes);
                }
            }
        }
    }

    #[test]
    fn base64_is_padded() {
        for (bytes, text) in [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v")] {
            assert_eq!(base64(bytes.as_bytes()), text);
        }
    }
}
