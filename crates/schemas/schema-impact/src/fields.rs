//! Compares two versions of a schema by the names and types of their fields.

use std::fmt;
use std::sync::Arc;

use connector::{Field, Kind, Schema};
use convert::{SchemaRequest, SchemaResponse, SchemaType, table};

/// The messages of a Protobuf schema that are compared.
const MESSAGES_MAX: usize = 256;

/// The records of a schema: one, or the messages of a Protobuf file.
pub(crate) struct Version(Vec<Arc<Schema>>);

impl Version {
    /// It is empty if the schema is invalid.
    pub(crate) fn new(schema: &schema_client::Schema, references: Vec<(String, String)>) -> Self {
        let named = [SchemaType::Json, SchemaType::Protobuf]
            .into_iter()
            .find(|it| schema.schema_type.as_deref() == Some(it.name()));
        let response = SchemaResponse {
            request: SchemaRequest::Latest { subject: String::new() },
            id: schema.id,
            schema_type: named.unwrap_or(SchemaType::Avro),
            schema: schema.schema.clone(),
            references,
        };
        let count = if named == Some(SchemaType::Protobuf) { MESSAGES_MAX } else { 1 };
        let payloads = (0..count).map_while(|index| table::payload(&response, &[index]).ok());
        Self(payloads.map(|payload| Arc::clone(payload.schema())).collect())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Removed,
    /// To this name, with an Avro alias or the same Protobuf number.
    Renamed(String),
    Retyped,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BrokenField {
    pub(crate) path: Vec<String>,
    pub(crate) change: Change,
    /// Whether the path starts with `after` of a change event, whose fields are the columns.
    is_in_event: bool,
}

impl BrokenField {
    /// The column that has it; `None` if the schema is not a record.
    pub(crate) fn column(&self) -> Option<&str> {
        self.path.get(usize::from(self.is_in_event)).map(String::as_str)
    }
}

impl fmt::Display for BrokenField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.join(".");
        match &self.change {
            Change::Removed => write!(f, "removes field {path}"),
            Change::Renamed(name) => write!(f, "renames field {path} to {name}"),
            Change::Retyped if path.is_empty() => write!(f, "has another type"),
            Change::Retyped => write!(f, "changes the type of field {path}"),
        }
    }
}

/// Returns the fields of `old` that a reader by name no longer gets from `new`.
pub(crate) fn broken(old: &Version, new: &Version) -> Vec<BrokenField> {
    let mut found = Vec::new();
    for (index, before) in old.0.iter().enumerate() {
        let by_name = new.0.iter().find(|it| it.name == before.name);
        let Some(after) = by_name.or_else(|| new.0.first().filter(|_| index == 0)) else {
            continue;
        };
        let rows = row_of_event(before).zip(row_of_event(after));
        let mut walk = Walk { path: Vec::new(), is_in_event: rows.is_some(), found: &mut found };
        match rows {
            Some((before, after)) => {
                walk.path.push("after".to_owned());
                walk.compare(before, after);
            }
            None => walk.compare(before, after),
        }
    }
    found
}

fn row_of_event(schema: &Schema) -> Option<&Schema> {
    let field = |name: &str| schema.fields().iter().find(|it| &*it.name == name);
    let is_event = field("op").is_some() && field("before").is_some();
    field("after").filter(|_| is_event).map(|it| &*it.schema)
}

struct Walk<'a> {
    path: Vec<String>,
    is_in_event: bool,
    found: &'a mut Vec<BrokenField>,
}

impl Walk<'_> {
    fn add(&mut self, change: Change) {
        let field = BrokenField { path: self.path.clone(), change, is_in_event: self.is_in_event };
        if !self.found.contains(&field) {
            self.found.push(field);
        }
    }

    fn compare(&mut self, old: &Schema, new: &Schema) {
        match (&old.kind, &new.kind) {
            (Kind::Struct(before), Kind::Struct(after)) => {
                for field in before {
                    self.path.push(field.name.to_string());
                    match after.iter().find(|it| it.name == field.name) {
                        Some(same) => self.compare(&field.schema, &same.schema),
                        None => self.add(successor(field, after)),
                    }
                    self.path.pop();
                }
            }
            (Kind::Array(before), Kind::Array(after))
            | (Kind::Map(_, before), Kind::Map(_, after)) => self.compare(before, after),
            _ if has_same_meaning(old, new) => {}
            _ => self.add(Change::Retyped),
        }
    }
}

fn successor(old: &Field, fields: &[Field]) -> Change {
    let number = table::field_number(&old.schema);
    let found = fields.iter().find(|new| {
        table::aliases(&new.schema).any(|alias| alias == &*old.name)
            || (number.is_some() && table::field_number(&new.schema) == number)
    });
    found.map_or(Change::Removed, |new| Change::Renamed(new.name.to_string()))
}

/// Another width of a number is no change: only a value that does not fit is an error.
fn has_same_meaning(old: &Schema, new: &Schema) -> bool {
    let is_integer =
        |kind: &Kind| matches!(kind, Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64);
    let is_same_logical_type =
        old.name == new.name && old.parameters.get("scale") == new.parameters.get("scale");
    match (&old.kind, &new.kind) {
        // The name of a string is that of its enum.
        (Kind::Boolean, Kind::Boolean)
        | (Kind::String, Kind::String)
        | (Kind::Float32 | Kind::Float64, Kind::Float32 | Kind::Float64) => true,
        (Kind::Bytes, Kind::Bytes) => is_same_logical_type,
        (before, after) => is_integer(before) && is_integer(after) && is_same_logical_type,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn changes(schema_type: &str, old: &str, new: &str) -> Vec<String> {
        let version = |text: &str| {
            let body = json!({"schema": text, "schemaType": schema_type});
            Version::new(&serde_json::from_value(body).unwrap(), Vec::new())
        };
        broken(&version(old), &version(new)).iter().map(ToString::to_string).collect()
    }

    fn record(name: &str, fields: &[Value]) -> Value {
        json!({"type": "record", "name": name, "fields": fields})
    }

    #[test]
    fn an_avro_field_is_broken_by_another_name_or_meaning() {
        let old = record("Sale", &[json!({"name": "total", "type": "int"})]).to_string();
        let date = json!({"type": "int", "logicalType": "date"});
        for (field, expected) in [
            (json!({"name": "total", "type": ["null", "long"]}), None),
            (json!({"name": "amount", "type": "int", "default": 0}), Some("removes field total")),
            (
                json!({"name": "amount", "type": "int", "aliases": ["total"]}),
                Some("renames field total to amount"),
            ),
            (json!({"name": "total", "type": "double"}), Some("changes the type of field total")),
            (json!({"name": "total", "type": date}), Some("changes the type of field total")),
        ] {
            let added = json!({"name": "note", "type": "string", "default": ""});
            let new = record("Sale", &[field, added]).to_string();
            assert_eq!(changes("AVRO", &old, &new), expected.as_slice(), "{new}");
        }
    }

    #[test]
    fn nested_fields_are_compared_in_each_language() {
        let message = |name: &str| {
            format!(
                "syntax = \"proto3\"; message A {{ message B {{ int32 {name} = 1; }} B to = 1; }}"
            )
        };
        assert_eq!(changes("PROTOBUF", &message("x"), &message("y")), ["renames field to.x to y"]);
        let object = |name: &str| {
            let inner = json!({"type": "object", "properties": {name: {"type": "string"}}});
            json!({"type": "object", "properties": {"to": inner}}).to_string()
        };
        assert_eq!(changes("JSON", &object("x"), &object("y")), ["removes field to.x"]);
    }

    #[test]
    fn the_columns_of_a_change_event_are_those_of_its_row() {
        let event = |name: &str| {
            let row = record("Value", &[json!({"name": name, "type": "int"})]);
            let fields = [
                json!({"name": "before", "type": ["null", row]}),
                json!({"name": "after", "type": ["null", "Value"]}),
                json!({"name": "op", "type": "string"}),
            ];
            let body = json!({"schema": record("Envelope", &fields).to_string()});
            Version::new(&serde_json::from_value(body).unwrap(), Vec::new())
        };
        let found = broken(&event("total"), &event("amount"));
        assert_eq!(Vec::from_iter(found.iter().map(BrokenField::column)), [Some("total")]);
    }
}
