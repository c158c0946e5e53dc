//! Records as rows of PostgreSQL's types.
//!
//! A value that a [`RowWriter`] accepts is read back unchanged by a [`RowReader`] of the same
//! [`Codec`]. A reader takes each record by its own schema, so a topic may change its serializer.

mod avro;
mod collation;
mod connect;
mod epoch;
mod evolution;
mod infer;
mod json_read;
mod json_write;
mod key;
mod ksql;
mod lineage;
mod logical;
mod member_order;
mod other_members;
mod reader;
#[cfg(test)]
mod scan_tests;
mod schema_read;
mod schema_write;
#[cfg(test)]
mod tests;
mod text;
mod writer;

use serde::{Deserialize, Serialize};

pub use self::avro::avro_schema;
pub use self::collation::{COLLATIONS, ColumnCollation, EventCollations, LetterCase, padded};
pub use self::connect::ConnectRows;
pub use self::epoch::EpochUnit;
pub use self::evolution::RelationFields;
pub use self::infer::{Inference, SourceTable, is_mostly_framed, primitive};
pub use self::key::canonical;
pub use self::ksql::{from_standard, ksql_type, sql_error, standard_type, to_ksql, to_standard};
pub use self::lineage::{SourceColumn, is_not_loaded, is_schema_change};
pub use self::other_members::{OtherMembers, REST};
pub use self::reader::{Image, Reading, Recent, RowReader};
pub use self::writer::RowWriter;
use crate::FormatKind;

/// How a key or a value holds its columns. It is stored with a table's definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Codec {
    /// The format in which it is written.
    pub kind: FormatKind,
    pub form: Form,
    pub convention: Convention,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Form {
    /// A field for each column.
    Record,
    /// The only column, as JSON or by its schema.
    Bare,
    /// The only column, as UTF-8 text.
    Text,
    /// The only column, as Kafka's own serializers write it.
    Binary,
    /// A change event of Debezium.
    Envelope,
    /// A change event of a table without a key. Only an insert is a row.
    InsertEnvelope,
}

/// Who writes the topic, which decides what its JSON means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Convention {
    /// Any application. JSON's null is NULL.
    Plain,
    /// A table or view. A `jsonb` NULL is a missing member, since JSON's null is a value. A `json`
    /// value, and a `jsonb` value that is not a member of an object, is a string.
    Own,
    /// Kafka Connect's `JsonConverter`, which puts `schema` and `payload` into each record.
    Connect,
    /// As `Connect`, and with Debezium's encodings of decimals, times and JSON.
    Debezium,
}

impl Form {
    pub fn is_envelope(self) -> bool {
        matches!(self, Form::Envelope | Form::InsertEnvelope)
    }
}

/// Returns the position of a name, or else of the same name in another letter case.
fn find_name<'a>(mut names: impl Iterator<Item = &'a str> + Clone, name: &str) -> Option<usize> {
    let exact = names.clone().position(|known| known == name);
    exact.or_else(|| names.position(|known| known.eq_ignore_ascii_case(name)))
}

/// Returns the name of a field as PostgreSQL's users expect it: `ID` is `id`, and `userId` stays.
fn folded(name: &str) -> String {
    if name.chars().any(char::is_lowercase) { name.to_owned() } else { name.to_ascii_lowercase() }
}
