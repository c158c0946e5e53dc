//! TimestampConverter: times as text, as numbers, or as Kafka Connect's types.

use std::sync::Arc;

use connector::{
    Field, Importance, Kind, Record, Schema, Setting, SettingError, Settings, Value, logical,
};

use super::REPLACE_NULL;
use super::data::{SchemaCache, data_of_mut, or_default, pairs, put, schema_like, values};
use crate::text::logical_time;
use crate::{DateFormat, Part, Transform, TransformError, TransformPlugin};

pub(super) const PLUGIN: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.TimestampConverter",
    has_parts: true,
    settings: &[FIELD, TARGET, FORMAT, PRECISION, REPLACE_NULL],
    compat: &[],
    make,
};

const FIELD: Setting =
    Setting::string("field", "Field that holds the timestamp. If empty, the whole key or value.")
        .default("")
        .importance(Importance::High);
const TARGET: Setting = Setting::string("target.type", "Type to convert the timestamp to.")
    .one_of(&["string", "unix", "Date", "Time", "Timestamp"])
    .importance(Importance::High);
const FORMAT: Setting =
    Setting::string("format", "SimpleDateFormat pattern for parsing and formatting strings.")
        .default("");
const PRECISION: Setting = Setting::string("unix.precision", "Unit of Unix timestamps.")
    .default("milliseconds")
    .one_of(&["nanoseconds", "microseconds", "milliseconds", "seconds"])
    .importance(Importance::Low);

const DAY_MS: i64 = 86_400_000;

#[derive(Clone, Copy, PartialEq)]
enum Target {
    Text,
    Unix,
    Date,
    Time,
    Timestamp,
}

struct TimestampConverter {
    part: Part,
    field: String,
    target: Target,
    format: Option<DateFormat>,
    /// Units in a millisecond, or milliseconds in a unit.
    precision: Precision,
    replace_null: bool,
    schemas: SchemaCache,
}

#[derive(Clone, Copy)]
enum Precision {
    PerMs(i64),
    Seconds,
}

fn make(settings: &Settings, part: Part) -> Result<Box<dyn Transform>, SettingError> {
    let target = match settings.required(&TARGET)?.to_ascii_lowercase().as_str() {
        "string" => Target::Text,
        "unix" => Target::Unix,
        "date" => Target::Date,
        "time" => Target::Time,
        _ => Target::Timestamp,
    };
    let format = match settings.required(&FORMAT)?.trim() {
        "" if target == Target::Text => {
            return Err(SettingError::new(FORMAT.name, "is required when target.type is string"));
        }
        "" => None,
        pattern => Some(
            DateFormat::new(pattern)
                .map_err(|error| SettingError::new(FORMAT.name, error.to_string()))?,
        ),
    };
    let precision = match settings.required(&PRECISION)?.to_ascii_lowercase().as_str() {
        "seconds" => Precision::Seconds,
        "microseconds" => Precision::PerMs(1_000),
        "nanoseconds" => Precision::PerMs(1_000_000),
        _ => Precision::PerMs(1),
    };
    Ok(Box::new(TimestampConverter {
        part,
        field: settings.required(&FIELD)?.to_owned(),
        target,
        format,
        precision,
        replace_null: settings.boolean(&REPLACE_NULL)?,
        schemas: SchemaCache::default(),
    }))
}

impl Transform for TimestampConverter {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        let data = data_of_mut(&mut record, self.part);
        let value = std::mem::replace(&mut data.value, Value::Null);
        match data.schema.clone() {
            None if value.is_null() => {}
            None if self.field.is_empty() => data.value = self.convert(None, value)?,
            None => {
                let mut pairs = pairs(value, "converting timestamp formats")?;
                let found = pairs.iter().find(|(key, _)| key.as_text() == Some(&self.field));
                let found = found.map_or(Value::Null, |(_, value)| value.clone());
                put(&mut pairs, &self.field, self.convert(None, found)?);
                data.value = Value::Map(pairs);
            }
            Some(schema) if self.field.is_empty() => {
                data.value = self.convert(Some(&schema), value)?;
                data.schema = Some(self.schema(schema.optional));
            }
            Some(schema) => {
                if !value.is_null() {
                    let values = values(value, "converting timestamp formats")?;
                    data.value = Value::Struct(self.fields(&schema, values)?);
                }
                let mut schemas = std::mem::take(&mut self.schemas);
                let changed = schemas.get(&schema, |schema| self.changed(schema));
                self.schemas = schemas;
                data.schema = Some(changed?);
            }
        }
        Ok(Some(record))
    }
}

impl TimestampConverter {
    fn fields(&self, schema: &Schema, values: Vec<Value>) -> Result<Vec<Value>, TransformError> {
        let fields = schema.fields().iter().zip(values).map(|(field, value)| {
            let value = or_default(field, value, self.replace_null);
            if *self.field == *field.name {
                self.convert(Some(&field.schema), value)
            } else {
                Ok(value)
            }
        });
        fields.collect()
    }

    fn changed(&self, schema: &Schema) -> Result<Schema, TransformError> {
        let fields = schema.fields().iter().map(|field| {
            let is_it = *self.field == *field.name;
            let new = if is_it { self.schema(field.schema.optional) } else { field.schema.clone() };
            Field { name: field.name.clone(), schema: new }
        });
        let default = match &schema.default {
            Some(Value::Struct(values)) => {
                Some(Value::Struct(self.fields(schema, values.clone())?))
            }
            _ => None,
        };
        let new = schema_like(schema, Kind::Struct(fields.collect()));
        Ok(Schema { optional: schema.optional, default, ..new })
    }

    fn schema(&self, optional: bool) -> Arc<Schema> {
        let logical = |kind, name| Schema::new(kind).named(name).version(1);
        let schema = match self.target {
            Target::Text => Schema::new(Kind::String),
            Target::Unix => Schema::new(Kind::Int64),
            Target::Date => logical(Kind::Int32, logical::DATE),
            Target::Time => logical(Kind::Int32, logical::TIME),
            Target::Timestamp => logical(Kind::Int64, logical::TIMESTAMP),
        };
        Arc::new(Schema { optional, ..schema })
    }

    fn convert(&self, schema: Option<&Schema>, value: Value) -> Result<Value, TransformError> {
        let ms = match &value {
            Value::Null => return Ok(Value::Null),
            _ if logical_time(schema, &value).is_some() => logical_time(schema, &value),
            Value::String(text) => match &self.format {
                None => {
                    return Err(TransformError::new(
                        "cannot parse a string timestamp, because format is not set",
                    ));
                }
                Some(format) => format.read(text),
            },
            Value::Int64(number) => match self.precision {
                Precision::Seconds => number.checked_mul(1_000),
                Precision::PerMs(units) => Some(number / units),
            },
            _ => {
                return Err(TransformError::new(
                    "TimestampConverter supports only strings, int64 and the Date, Time and \
                     Timestamp types",
                ));
            }
        };
        let wrong =
            || TransformError::new("Could not parse timestamp: value does not match pattern");
        let ms = ms.ok_or_else(wrong)?;
        let range = || TransformError::new("the timestamp is out of range for the target type");
        Ok(match self.target {
            Target::Text => match &self.format {
                Some(format) => Value::text(format.show(ms)),
                None => return Err(wrong()),
            },
            Target::Unix => Value::Int64(match self.precision {
                Precision::Seconds => ms / 1_000,
                Precision::PerMs(units) => ms.checked_mul(units).ok_or_else(range)?,
            }),
            Target::Date => {
                Value::Int32(i32::try_from(ms.div_euclid(DAY_MS)).map_err(|_| range())?)
            }
            Target::Time => {
                Value::Int32(i32::try_from(ms.rem_euclid(DAY_MS)).map_err(|_| range())?)
            }
            Target::Timestamp => Value::Int64(ms),
        })
    }
}
