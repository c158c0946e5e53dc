//! MaskField: nothing, or a fixed value, in place of what is in fields.

pub(super) mod event_rows;

use connector::{Decimal, Importance, Record, Schema, Setting, SettingError, Settings, Value};

use self::event_rows::{change_rows, row_fields};
use super::REPLACE_NULL;
use super::data::{data_of_mut, or_default, pairs, put, values};
use crate::text::{decimal, logical_time};
use crate::{Part, Transform, TransformError, TransformPlugin};

pub(super) const PLUGIN: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.MaskField",
    has_parts: true,
    settings: &[FIELDS, REPLACEMENT, REPLACE_NULL],
    compat: &[],
    make,
};

const FIELDS: Setting =
    Setting::list("fields", "Fields to mask. In a change event, also columns of before and after.")
        .not_empty()
        .importance(Importance::High);
const REPLACEMENT: Setting = Setting::string(
    "replacement",
    "Replacement for numeric and string fields. Defaults to 0 or an empty string.",
)
.or_nothing()
.importance(Importance::Low);

struct MaskField {
    part: Part,
    fields: Vec<String>,
    replacement: Option<String>,
    replace_null: bool,
}

fn make(settings: &Settings, part: Part) -> Result<Box<dyn Transform>, SettingError> {
    let replacement = settings.text(&REPLACEMENT)?;
    if replacement.is_some_and(|text| text.trim().is_empty()) {
        return Err(SettingError::new(REPLACEMENT.name, "must not be empty"));
    }
    Ok(Box::new(MaskField {
        part,
        fields: settings.list(&FIELDS)?.into_iter().map(str::to_owned).collect(),
        replacement: replacement.map(str::to_owned),
        replace_null: settings.boolean(&REPLACE_NULL)?,
    }))
}

impl Transform for MaskField {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        let data = data_of_mut(&mut record, self.part);
        if data.value.is_null() {
            return Ok(Some(record));
        }
        let columns = row_fields(data, &self.fields);
        if !columns.is_empty() {
            change_rows(data, |schema, row| self.mask_row(&columns, schema, row))?;
        }
        let value = std::mem::replace(&mut data.value, Value::Null);
        match &data.schema {
            None => {
                let mut pairs = pairs(value, "mask fields")?;
                for field in self.fields.iter().filter(|it| !columns.contains(&it.as_str())) {
                    let found = pairs.iter().find(|(key, _)| key.as_text() == Some(field));
                    let found = found.map_or(Value::Null, |(_, value)| value.clone());
                    put(&mut pairs, field, self.masked(None, found)?);
                }
                data.value = Value::Map(pairs);
            }
            Some(schema) => {
                let fields = schema.fields().iter().zip(values(value, "mask fields")?);
                let fields = fields.map(|(field, value)| {
                    let value = or_default(field, value, self.replace_null);
                    if self.fields.iter().any(|name| **name == *field.name) {
                        self.masked(Some(&field.schema), value)
                    } else {
                        Ok(value)
                    }
                });
                data.value = Value::Struct(fields.collect::<Result<_, _>>()?);
            }
        }
        Ok(Some(record))
    }
}

impl MaskField {
    fn mask_row(
        &self,
        columns: &[&str],
        schema: Option<&Schema>,
        row: &mut Value,
    ) -> Result<(), TransformError> {
        match (schema, row) {
            (Some(schema), Value::Struct(values)) => {
                for (field, value) in schema.fields().iter().zip(values) {
                    if columns.contains(&&*field.name) {
                        *value = self.masked(Some(&field.schema), value.clone())?;
                    }
                }
            }
            (_, Value::Map(pairs)) => {
                for (key, value) in pairs {
                    if key.as_text().is_some_and(|name| columns.contains(&name)) {
                        *value = self.masked(None, value.clone())?;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn masked(&self, schema: Option<&Schema>, value: Value) -> Result<Value, TransformError> {
        let Some(text) = &self.replacement else { return nothing(schema, &value) };
        let wrong = || TransformError(format!("Unable to convert {text} to the type of the field"));
        Ok(match &value {
            Value::Null => Value::Null,
            _ if logical_time(schema, &value).is_some() => return Err(wrong()),
            Value::Int8(_) => Value::Int8(text.parse().map_err(|_| wrong())?),
            Value::Int16(_) => Value::Int16(text.parse().map_err(|_| wrong())?),
            Value::Int32(_) => Value::Int32(text.parse().map_err(|_| wrong())?),
            Value::Int64(_) => Value::Int64(text.parse().map_err(|_| wrong())?),
            Value::Float32(_) => Value::Float32(text.parse().map_err(|_| wrong())?),
            Value::Float64(_) | Value::Number(_) => {
                Value::Float64(text.parse().map_err(|_| wrong())?)
            }
            Value::String(_) => Value::text(text.as_str()),
            Value::Bytes(_) => {
                let scale = decimal(schema, &value).ok_or_else(wrong)?.scale();
                let number = text.parse::<Decimal>().ok().and_then(|n| n.with_scale(scale));
                Value::Bytes(number.ok_or_else(wrong)?.to_bytes().into())
            }
            Value::Boolean(_) | Value::Array(_) | Value::Map(_) | Value::Struct(_) => {
                return Err(wrong());
            }
        })
    }
}

fn nothing(schema: Option<&Schema>, value: &Value) -> Result<Value, TransformError> {
    Ok(match value {
        Value::Null => Value::Null,
        Value::Boolean(_) => Value::Boolean(false),
        Value::Int8(_) => Value::Int8(0),
        Value::Int16(_) => Value::Int16(0),
        Value::Int32(_) => Value::Int32(0),
        Value::Int64(_) => Value::Int64(0),
        Value::Float32(_) => Value::Float32(0.0),
        Value::Float64(_) | Value::Number(_) => Value::Float64(0.0),
        Value::String(_) => Value::text(""),
        Value::Bytes(_) if decimal(schema, value).is_some() => Value::Bytes(vec![0].into()),
        Value::Array(_) => Value::Array(Vec::new()),
        Value::Map(_) => Value::Map(Vec::new()),
        Value::Bytes(_) | Value::Struct(_) => {
            return Err(TransformError::new("Cannot mask bytes and structs"));
        }
    })
}
