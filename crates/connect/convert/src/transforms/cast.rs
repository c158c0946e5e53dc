//! Cast: other types for fields, or for the whole key or value.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use connector::{Field, Importance, Kind, Record, Schema, Setting, SettingError, Settings, Value};

use super::REPLACE_NULL;
use super::data::{SchemaCache, data_of, data_of_mut, or_default, pairs, put, schema_like, values};
use crate::text::{decimal, iso_time, logical_time, plain};
use crate::{Part, Transform, TransformError, TransformPlugin};

pub(super) const PLUGIN: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.Cast",
    has_parts: true,
    settings: &[SPEC, REPLACE_NULL],
    compat: &[],
    make,
};

const SPEC: Setting = Setting::list(
    "spec",
    "Casts to apply, as field:type pairs, or a single type for the whole key or value. Types: \
     int8, int16, int32, int64, float32, float64, boolean and string.",
)
.not_empty()
.importance(Importance::High);

struct Cast {
    part: Part,
    whole: Option<Kind>,
    fields: Vec<(String, Kind)>,
    replace_null: bool,
    schemas: SchemaCache,
}

fn make(settings: &Settings, part: Part) -> Result<Box<dyn Transform>, SettingError> {
    let (mut whole, mut fields) = (None, Vec::new());
    for entry in settings.list(&SPEC)? {
        let (field, name) = entry.rsplit_once(':').map_or((None, entry), |(f, n)| (Some(f), n));
        let kind = kind(name.trim()).ok_or_else(|| {
            SettingError::new(SPEC.name, format!("{name:?} is not a type that Cast supports"))
        })?;
        match field {
            Some(field) => fields.push((field.trim().to_owned(), kind)),
            None => whole = Some(kind),
        }
    }
    if whole.is_some() && !fields.is_empty() {
        let reason = "cannot combine a cast of the whole value with casts of fields";
        return Err(SettingError::new(SPEC.name, reason));
    }
    let replace_null = settings.boolean(&REPLACE_NULL)?;
    Ok(Box::new(Cast { part, whole, fields, replace_null, schemas: SchemaCache::default() }))
}

fn kind(name: &str) -> Option<Kind> {
    Some(match name.to_ascii_lowercase().as_str() {
        "int8" => Kind::Int8,
        "int16" => Kind::Int16,
        "int32" => Kind::Int32,
        "int64" => Kind::Int64,
        "float32" => Kind::Float32,
        "float64" => Kind::Float64,
        "boolean" => Kind::Boolean,
        "string" => Kind::String,
        _ => return None,
    })
}

impl Transform for Cast {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        if data_of(&record, self.part).value.is_null() {
            return Ok(Some(record));
        }
        let data = data_of_mut(&mut record, self.part);
        let value = std::mem::replace(&mut data.value, Value::Null);
        match (data.schema.clone(), &self.whole) {
            (None, Some(kind)) => data.value = cast(None, value, kind)?,
            (None, None) => {
                let mut pairs = pairs(value, "cast types")?;
                for (field, kind) in &self.fields {
                    let found = pairs.iter().find(|(key, _)| key.as_text() == Some(field));
                    let found = found.map_or(Value::Null, |(_, value)| value.clone());
                    put(&mut pairs, field, cast(None, found, kind)?);
                }
                data.value = Value::Map(pairs);
            }
            (Some(schema), Some(kind)) => {
                data.schema = Some(self.schemas.get(&schema, |schema| {
                    let default = schema.default.clone();
                    let default = default.map(|default| cast(Some(schema), default, kind));
                    Ok(Schema {
                        optional: schema.optional,
                        default: default.transpose()?,
                        ..schema_like(schema, kind.clone())
                    })
                })?);
                data.value = cast(Some(&schema), value, kind)?;
            }
            (Some(schema), None) => {
                let fields = &self.fields;
                data.schema = Some(self.schemas.get(&schema, |schema| changed(schema, fields))?);
                let fields = schema.fields().iter().zip(values(value, "cast types")?);
                let fields = fields.map(|(field, value)| {
                    let value = or_default(field, value, self.replace_null);
                    match self.fields.iter().find(|(name, _)| **name == *field.name) {
                        Some((_, kind)) => cast(Some(&field.schema), value, kind),
                        None => Ok(value),
                    }
                });
                data.value = Value::Struct(fields.collect::<Result<_, _>>()?);
            }
        }
        Ok(Some(record))
    }
}

fn changed(schema: &Schema, casts: &[(String, Kind)]) -> Result<Schema, TransformError> {
    let fields = schema.fields().iter().map(|field| {
        let Some((_, kind)) = casts.iter().find(|(name, _)| **name == *field.name) else {
            return Ok(field.clone());
        };
        let default = field.schema.default.clone();
        let default =
            default.map(|default| cast(Some(&field.schema), default, kind)).transpose()?;
        let new = Schema { optional: field.schema.optional, default, ..Schema::new(kind.clone()) };
        Ok(Field { name: field.name.clone(), schema: new.into() })
    });
    let fields = fields.collect::<Result<_, TransformError>>()?;
    let new = schema_like(schema, Kind::Struct(fields));
    Ok(Schema { optional: schema.optional, default: schema.default.clone(), ..new })
}

/// Converts a value as Java does: whole numbers lose their high bits, texts have to be numbers.
fn cast(schema: Option<&Schema>, value: Value, kind: &Kind) -> Result<Value, TransformError> {
    if value.is_null() {
        return Ok(value);
    }
    if *kind == Kind::String {
        return text(schema, &value).map(Value::text);
    }
    let wrong = || TransformError::new("Cast supports only numbers, booleans and strings");
    let range = || TransformError::new("Value was out of range for requested data type");
    // The three forms from which all others follow.
    let (whole, float) = match &value {
        Value::Boolean(value) => (i64::from(*value), f64::from(u8::from(*value))),
        Value::Float32(number) => (*number as i64, f64::from(*number)),
        Value::Float64(number) => (*number as i64, *number),
        Value::String(text) => return of_text(text, kind).ok_or_else(range),
        Value::Bytes(_) => {
            let number = decimal(schema, &value).ok_or_else(wrong)?;
            let float: f64 = number.to_string().parse().map_err(|_| range())?;
            (float as i64, float)
        }
        other => {
            let number = other.as_integer().ok_or_else(wrong)?;
            (number, number as f64)
        }
    };
    Ok(match kind {
        Kind::Int8 => Value::Int8(whole as i8),
        Kind::Int16 => Value::Int16(whole as i16),
        Kind::Int32 => Value::Int32(whole as i32),
        Kind::Int64 => Value::Int64(whole),
        Kind::Float32 => Value::Float32(float as f32),
        Kind::Float64 => Value::Float64(float),
        _ => Value::Boolean(whole != 0),
    })
}

fn of_text(text: &str, kind: &Kind) -> Option<Value> {
    Some(match kind {
        Kind::Int8 => Value::Int8(text.parse().ok()?),
        Kind::Int16 => Value::Int16(text.parse().ok()?),
        Kind::Int32 => Value::Int32(text.parse().ok()?),
        Kind::Int64 => Value::Int64(text.parse().ok()?),
        Kind::Float32 => Value::Float32(text.trim().parse().ok()?),
        Kind::Float64 => Value::Float64(text.trim().parse().ok()?),
        _ => Value::Boolean(text.eq_ignore_ascii_case("true")),
    })
}

fn text(schema: Option<&Schema>, value: &Value) -> Result<String, TransformError> {
    if let Some(ms) = logical_time(schema, value) {
        return Ok(iso_time(ms));
    }
    if let Some(number) = decimal(schema, value) {
        return Ok(number.to_string());
    }
    match value {
        Value::Bytes(bytes) => Ok(BASE64_STANDARD.encode(bytes)),
        Value::Array(_) | Value::Map(_) | Value::Struct(_) => {
            Err(TransformError::new("Cast supports only numbers, booleans, strings and bytes"))
        }
        other => {
            let mut out = String::new();
            plain(&mut out, other);
            Ok(out)
        }
    }
}
