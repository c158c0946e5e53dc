//! A schema of the registry, with which records are written and read.

use bytes::{BufMut, Bytes, BytesMut};
use schema::protobuf::binary::message_path;
use schema::{Checks, ReferencedSchema, avro, json_schema, protobuf};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::error::Error;
use crate::{Format, compact};

/// Which schema a request means.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct SchemaSelector {
    #[serde(default)]
    pub subject: Option<String>,
    #[serde(default)]
    pub subject_name_strategy: Option<String>,
    #[serde(default)]
    pub schema_id: Option<i32>,
    /// A number or `latest`.
    #[serde(default)]
    pub schema_version: Option<serde_json::Value>,
    #[serde(default)]
    pub schema: Option<String>,
}

#[derive(Debug)]
enum Language {
    Avro(avro::Schema),
    Json(json_schema::Schema),
    Protobuf(Box<protobuf::Schema>),
}

/// A schema that is known by its id.
#[derive(Debug)]
pub struct ParsedSchema {
    pub id: i32,
    language: Language,
}

impl ParsedSchema {
    /// Reads a schema; `references` come in an order in which each needs only earlier ones.
    pub(crate) fn read(
        id: i32,
        kind: &str,
        text: &str,
        references: &[(String, String)],
    ) -> Result<Self, Error> {
        let references: Vec<ReferencedSchema<'_>> =
            references.iter().map(|(name, schema)| ReferencedSchema { name, schema }).collect();
        let checks = Checks::Stored;
        let invalid = |error: schema::Error| Error::new(42205, format!("schema {id}: {error}"));
        let language = match kind {
            "JSON" => {
                let schema = json_schema::Schema::parse(text, &references, checks);
                Language::Json(schema.map_err(invalid)?)
            }
            "PROTOBUF" => {
                let schema = protobuf::Schema::parse(text, &references, checks);
                Language::Protobuf(Box::new(schema.map_err(invalid)?))
            }
            _ => Language::Avro(avro::Schema::parse(text, &references, checks).map_err(invalid)?),
        };
        Ok(Self { id, language })
    }

    pub fn format(&self) -> Format {
        match self.language {
            Language::Avro(_) => Format::Avro,
            Language::Json(_) => Format::JsonSchema,
            Language::Protobuf(_) => Format::Protobuf,
        }
    }

    /// The name of the record that it describes.
    pub fn record_name(&self) -> Option<String> {
        match &self.language {
            Language::Avro(schema) => schema.record_name(),
            Language::Json(schema) => schema.title().map(str::to_owned),
            Language::Protobuf(schema) => schema.record_name(),
        }
    }

    /// The language that it is written in: `avro`, `json schema` or `protobuf`.
    pub fn language(&self) -> &'static str {
        match self.language {
            Language::Avro(_) => "avro",
            Language::Json(_) => "json schema",
            Language::Protobuf(_) => "protobuf",
        }
    }

    /// Makes the bytes of a record of its JSON: the id of the schema comes first.
    ///
    /// # Errors
    /// The JSON does not fit the schema.
    pub fn write(&self, data: &RawValue) -> Result<Option<Bytes>, Error> {
        let json = data.get();
        if json == "null" {
            return Ok(None);
        }
        let unfit = |error: schema::Error| Error::payload(format!("data: {error}"));
        let mut bytes = BytesMut::new();
        bytes.put_u8(0);
        bytes.put_i32(self.id);
        match &self.language {
            Language::Avro(schema) => {
                bytes.put_slice(&schema.record_from_json(json).map_err(unfit)?);
            }
            Language::Json(schema) => {
                schema.check_record(json).map_err(unfit)?;
                bytes.put_slice(compact(json).as_bytes());
            }
            Language::Protobuf(schema) => {
                let name = schema.record_name().unwrap_or_default();
                // The first message of the file.
                bytes.put_u8(0);
                bytes.put_slice(&schema.record_from_json(&name, json).map_err(unfit)?);
            }
        }
        Ok(Some(bytes.freeze()))
    }

    /// Says which field of a record, after the id of its schema, does not fit.
    pub(crate) fn check(&self, payload: &[u8]) -> Result<(), String> {
        match &self.language {
            Language::Json(schema) => {
                let text = std::str::from_utf8(payload).map_err(|error| error.to_string())?;
                schema.check_record(text).map_err(|error| error.to_string())
            }
            Language::Avro(schema) => {
                schema.record_to_json(payload).map(drop).map_err(|error| error.to_string())
            }
            Language::Protobuf(_) => self.show(payload).map(drop).map_err(|error| error.message),
        }
    }

    /// The JSON of a record, after the id of its schema.
    ///
    /// # Errors
    /// The bytes do not fit the schema.
    pub fn show(&self, payload: &[u8]) -> Result<String, Error> {
        let unfit = |error: schema::Error| Error::new(42203, format!("invalid record: {error}"));
        match &self.language {
            Language::Avro(schema) => schema.record_to_json(payload).map_err(unfit),
            Language::Json(_) => Ok(String::from_utf8_lossy(payload).into_owned()),
            Language::Protobuf(schema) => {
                let cut_off =
                    || Error::new(42203, "the record has no valid Protobuf message indexes");
                let mut message = payload;
                let path = message_path(&mut message).ok_or_else(cut_off)?;
                let name = schema.message_name(&path).ok_or_else(cut_off)?;
                schema.record_to_json(&name, message).map_err(unfit)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raw(json: &str) -> Box<RawValue> {
        RawValue::from_string(json.to_owned()).unwrap()
    }

    #[test]
    fn records_go_through_each_language() {
        let message = "syntax = \"proto3\"; message A { string a = 1; }";
        let record = r#"{"type":"record","name":"A","fields":[{"name":"a","type":"string"}]}"#;
        for (kind, schema) in [("AVRO", record), ("PROTOBUF", message), ("JSON", "{}")] {
            let known = ParsedSchema::read(7, kind, schema, &[]).unwrap();
            let bytes = known.write(&raw(r#"{ "a": "b" }"#)).unwrap().unwrap();
            assert_eq!(bytes[..5], [0, 0, 0, 0, 7], "{kind}");
            assert_eq!(known.show(&bytes[5..]).unwrap(), r#"{"a":"b"}"#, "{kind}");
            assert_eq!(known.write(&raw("null")).unwrap(), None);
        }
        let known = ParsedSchema::read(7, "AVRO", record, &[]).unwrap();
        assert_eq!(known.write(&raw(r#"{"b":1}"#)).unwrap_err().code, 422);
    }
}
