//! Partition values in a manifest that is being written.

use serde_json::{Value as Json, json};

use super::FieldSummary;
use super::encode::{Output, optional};
use crate::value::{self, Key};
use crate::{Error, PartitionField, TableMetadata, Type, Value};

/// Encodes the values of one partition field, and keeps their range.
pub(super) struct PartitionColumn {
    ty: Type,
    contains_null: bool,
    contains_nan: bool,
    lower: Value,
    upper: Value,
}

impl PartitionColumn {
    pub(super) fn new(table: &TableMetadata, field: &PartitionField) -> Result<Self, Error> {
        // The source column of an old spec may have been dropped.
        let mut schemas = std::iter::once(table.schema()).chain(table.schemas.iter().rev());
        let Some(source) = schemas.find_map(|schema| schema.field(field.source_id)) else {
            return Err(Error::Invalid(format!(
                "partition field {} has no source column",
                field.name
            )));
        };
        let ty = field.transform.result_type(source)?;
        Ok(PartitionColumn {
            ty,
            contains_null: false,
            contains_nan: false,
            lower: Value::Null,
            upper: Value::Null,
        })
    }

    pub(super) fn avro_field(&self, field: &PartitionField) -> Json {
        let name = format!("fixed_{}", field.field_id);
        let ty = match &self.ty {
            Type::Date => json!({"type": "int", "logicalType": "date"}),
            Type::Time => json!({"type": "long", "logicalType": "time-micros"}),
            Type::Timestamp | Type::Timestamptz => json!({
                "type": "long", "logicalType": "timestamp-micros",
                "adjust-to-utc": self.ty == Type::Timestamptz,
            }),
            Type::Decimal { precision, scale } => json!({
                "type": "fixed", "name": name, "size": value::decimal_size(*precision),
                "logicalType": "decimal", "precision": precision, "scale": scale,
            }),
            Type::Uuid => json!({"type": "fixed", "name": name, "size": 16, "logicalType": "uuid"}),
            Type::Fixed(size) => json!({"type": "fixed", "name": name, "size": size}),
            Type::Binary => "bytes".into(),
            same_name => same_name.to_string().into(),
        };
        optional(field.field_id, &avro_name(&field.name), ty)
    }

    /// Returns `None` if the value does not have the field's type.
    pub(super) fn put(&mut self, out: &mut Output, value: &Value) -> Option<()> {
        let value = value::widen(&self.ty, value.clone());
        out.int((!value.is_null()).into());
        match (&self.ty, &value) {
            (_, Value::Null) => {}
            (Type::Boolean, Value::Boolean(flag)) => out.boolean(*flag),
            (Type::Int | Type::Date, Value::Int32(number)) => out.int(*number),
            (Type::Long | Type::Time | Type::Timestamp | Type::Timestamptz, Value::Int64(it)) => {
                out.long(*it)
            }
            (Type::Float, Value::Float32(number)) => out.0.extend(number.to_le_bytes()),
            (Type::Double, Value::Float64(number)) => out.0.extend(number.to_le_bytes()),
            (Type::String, Value::String(text)) => out.text(text),
            (Type::Binary, Value::Bytes(bytes)) => out.bytes(bytes),
            (Type::Uuid, Value::Bytes(bytes)) if bytes.len() == 16 => out.0.extend(bytes),
            (Type::Fixed(size), Value::Bytes(it)) if it.len() == *size as usize => out.0.extend(it),
            (Type::Decimal { precision, .. }, Value::Bytes(bytes)) => {
                let size = value::decimal_size(*precision);
                let number =
                    value::unscaled(bytes).filter(|it| value::size_of_number(*it) <= size)?;
                out.0.extend(&number.to_be_bytes()[16 - size..]);
            }
            _ => return None,
        }
        self.include(value);
        Some(())
    }

    fn include(&mut self, value: Value) {
        match Key::of(&value) {
            Key::Null => self.contains_null = true,
            Key::NaN => self.contains_nan = true,
            _ if self.lower.is_null() => (self.lower, self.upper) = (value.clone(), value),
            _ if value::compare(&self.ty, &value, &self.lower).is_lt() => self.lower = value,
            _ if value::compare(&self.ty, &value, &self.upper).is_gt() => self.upper = value,
            _ => {}
        }
    }

    pub(super) fn summary(&self) -> FieldSummary {
        FieldSummary {
            contains_null: self.contains_null,
            contains_nan: Some(self.contains_nan),
            lower: value::to_bytes(&self.lower),
            upper: value::to_bytes(&self.upper),
        }
    }
}

/// Escapes what Avro does not allow in a name, in the notation of Iceberg's Java library.
fn avro_name(name: &str) -> String {
    let escape = |(index, character): (usize, char)| match character {
        '0'..='9' if index == 0 => format!("_{character}"),
        '0'..='9' | 'a'..='z' | 'A'..='Z' | '_' => character.to_string(),
        _ => format!("_x{:X}", u32::from(character)),
    };
    name.char_indices().map(escape).collect()
}
