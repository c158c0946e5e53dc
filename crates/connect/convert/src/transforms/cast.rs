//! Cast: other types for fields, or for the whole key or value.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use connector::{
    Decimal, Field, Importance, Kind, Record, Rounding, Schema, Setting, SettingError, Settings,
    Value,
};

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

/// A cast to an integer drops the fraction. Unlike in Java, a number out of range is an error, and does
/// not lose its high bits.
fn cast(schema: Option<&Schema>, value: Value, kind: &Kind) -> Result<Value, TransformError> {
    if value.is_null() {
        return Ok(value);
    }
    if *kind == Kind::String {
        return text(schema, &value).map(Value::text);
    }
    let wrong = || TransformError::new("Cast supports only numbers, booleans and strings");
    let converted = match &value {
        Value::Boolean(value) => of_number(Some((*value).into()), u8::from(*value).into(), kind),
        Value::Float32(number) => of_float((*number).into(), kind),
        Value::Float64(number) => of_float(*number, kind),
        Value::Number(text) => text.parse().ok().and_then(|it| of_decimal(&it, kind)),
        Value::String(text) => of_text(text, kind),
        Value::Bytes(_) => of_decimal(&decimal(schema, &value).ok_or_else(wrong)?, kind),
        other => {
            let number = other.as_integer().ok_or_else(wrong)?;
            of_number(Some(number), number as f64, kind)
        }
    };
    converted.ok_or_else(|| TransformError::new("Value was out of range for requested data type"))
}

fn of_float(number: f64, kind: &Kind) -> Option<Value> {
    let is_in_range = (i64::MIN as f64..-(i64::MIN as f64)).contains(&number);
    of_number(is_in_range.then_some(number as i64), number, kind)
}

fn of_decimal(number: &Decimal, kind: &Kind) -> Option<Value> {
    let float = Some(number.to_f64()).filter(|it| it.is_finite())?;
    of_number(number.rounded(0, Rounding::Down).to_i64(), float, kind)
}

/// `whole` is the number without its fraction, if that has at most 64 bits.
fn of_number(whole: Option<i64>, float: f64, kind: &Kind) -> Option<Value> {
    Some(match kind {
        Kind::Int8 => Value::Int8(whole?.try_into().ok()?),
        Kind::Int16 => Value::Int16(whole?.try_into().ok()?),
        Kind::Int32 => Value::Int32(whole?.try_into().ok()?),
        Kind::Int64 => Value::Int64(whole?),
        Kind::Float32 if (float as f32).is_finite() != float.is_finite() => return None,
        Kind::Float32 => Value::Float32(float as f32),
        Kind::Float64 => Value::Float64(float),
        _ => Value::Boolean(whole != Some(0) && !float.is_nan()),
    })
}

fn of_text(text: &str, kind: &Kind) -> Option<Value> {
    // Only the words for it stand for infinity; 1e999 is out of range.
    let fits = |is_finite: bool| is_finite || !text.contains(|it: char| it.is_ascii_digit());
    Some(match kind {
        Kind::Int8 => Value::Int8(text.parse().ok()?),
        Kind::Int16 => Value::Int16(text.parse().ok()?),
        Kind::Int32 => Value::Int32(text.parse().ok()?),
        Kind::Int64 => Value::Int64(text.parse().ok()?),
        Kind::Float32 => {
            Value::Float32(text.trim().parse().ok().filter(|it: &f32| fits(it.is_finite()))?)
        }
        Kind::Float64 => {
            Value::Float64(text.trim().parse().ok().filter(|it: &f64| fits(it.is_finite()))?)
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_out_of_range_is_an_error() {
        for (value, kind, expected) in [
            (Value::Int64(3_000_000_000), Kind::Int32, None),
            (Value::Int32(-128), Kind::Int8, Some(Value::Int8(-128))),
            (Value::Float64(-2.9), Kind::Int16, Some(Value::Int16(-2))),
            (Value::Float64(1e19), Kind::Int64, None),
            (Value::Float64(f64::NAN), Kind::Int64, None),
            (Value::Float64(1e300), Kind::Float32, None),
            (Value::text("1e999"), Kind::Float64, None),
            (Value::number("9223372036854775808"), Kind::Int64, None),
            (Value::number("9007199254740993.5"), Kind::Int64, Some(Value::Int64((1 << 53) + 1))),
        ] {
            assert_eq!(cast(None, value.clone(), &kind).ok(), expected, "{value:?}");
        }
    }
}
