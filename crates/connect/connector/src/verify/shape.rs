//! The columns of a captured table that are compared, and where its records have them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Form;
use crate::logical::Logical;
use crate::{Field, Kind, Schema, Value};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Column {
    /// In the source database.
    pub name: String,
    /// In records.
    pub field: String,
    pub form: Form,
    pub is_key: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shape {
    /// Before transforms.
    pub topic: Arc<str>,
    pub columns: Vec<Column>,
    /// The columns whose types cannot be compared.
    pub skipped: Vec<String>,
    /// Why no row can be compared.
    pub unsupported: Option<&'static str>,
}

impl Shape {
    pub fn add(&mut self, name: &str, field: &Field, is_key: bool) {
        let name = name.to_owned();
        match Form::of(&field.schema) {
            Some(form) => {
                self.columns.push(Column { name, field: field.name.to_string(), form, is_key })
            }
            None if is_key => self.unsupported = Some("the type of its key cannot be compared"),
            None => self.skipped.push(name),
        }
    }
}

/// For each column: whether the key has it, its place there or in the row, and its schema.
#[derive(Debug)]
pub struct Projection<'a>(Vec<Option<(bool, usize, &'a Schema)>>);

impl<'a> Projection<'a> {
    pub fn new(columns: &[Column], key: &'a Schema, row: &'a Schema) -> Self {
        let places = columns.iter().map(|column| {
            let schema = if column.is_key { key } else { row };
            schema.field(&column.field).map(|(at, field)| (column.is_key, at, &*field.schema))
        });
        Projection(places.collect())
    }

    /// Returns a row for a [`super::Scanner`]. A field that the record lacks is null.
    pub fn row(&self, key: &[Value], row: &[Value]) -> Vec<Value> {
        let values = self.0.iter().map(|place| {
            let (is_key, at, schema) = (*place)?;
            let values = if is_key { key } else { row };
            Some(without_schema(values.get(at)?, schema))
        });
        values.map(|it| it.unwrap_or(Value::Null)).collect()
    }
}

/// An invalid value stays as it is, and then differs from every valid one.
fn without_schema(value: &Value, schema: &Schema) -> Value {
    match (Logical::decode(value, schema), value, &schema.kind) {
        (Ok(Some(logical)), ..) => Value::text(logical.to_string()),
        (_, Value::Array(values), Kind::Array(of)) => {
            Value::Array(values.iter().map(|it| without_schema(it, of)).collect())
        }
        _ => value.clone(),
    }
}
