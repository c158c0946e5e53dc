//! Avro, Protobuf and JSON Schema: parsing, compatibility and records.

mod avro;
mod depth;
mod json_reader;
mod json_schema;
mod protobuf;
mod random;
mod readable;
