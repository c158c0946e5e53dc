//! Schemas of records, and values that are made to fit them.

use std::collections::BTreeMap;
use std::sync::Arc;

use connector::{Decimal, Kind, Schema, Value, logical};
use connector_io::IsoTime;
use convert::DateFormat;
use jiff::tz::{AmbiguousOffset, TimeZone};
use serde_json::Value as Json;

const DAY_MS: i64 = 86_400_000;

/// How texts become dates and times.
#[derive(Clone, Debug)]
pub(crate) struct TimeParser {
    pub(crate) formats: Vec<Arc<DateFormat>>,
    pub(crate) zone: TimeZone,
}

/// Reads a schema as the settings `value.schema` and `key.schema` have it.
pub(crate) fn schema(json: &Json) -> Result<Schema, String> {
    let text = |name: &str| json.get(name).and_then(Json::as_str);
    let part = |name: &str| {
        schema(json.get(name).ok_or_else(|| format!("{name} is missing"))?).map(Arc::new)
    };
    let kind = match text("type").unwrap_or_default().to_ascii_uppercase().as_str() {
        "BOOLEAN" => Kind::Boolean,
        "INT8" => Kind::Int8,
        "INT16" => Kind::Int16,
        "INT32" => Kind::Int32,
        "INT64" => Kind::Int64,
        "FLOAT32" => Kind::Float32,
        "FLOAT64" => Kind::Float64,
        "STRING" => Kind::String,
        "BYTES" => Kind::Bytes,
        "ARRAY" => Kind::Array(part("valueSchema")?),
        "MAP" => Kind::Map(part("keySchema")?, part("valueSchema")?),
        "STRUCT" => {
            let fields = json.get("fieldSchemas").and_then(Json::as_object);
            let fields = fields.ok_or("a STRUCT has no fieldSchemas")?;
            let fields = fields.iter().map(|(name, json)| {
                let schema = schema(json).map_err(|reason| format!("{name}: {reason}"))?;
                Ok((name.as_str(), schema))
            });
            Schema::of_fields(fields.collect::<Result<Vec<_>, String>>()?).kind
        }
        other => return Err(format!("{other:?} is not a valid schema type")),
    };
    let mut schema = Schema::new(kind);
    schema.optional = json.get("isOptional").and_then(Json::as_bool).unwrap_or(false);
    schema.name = text("name").map(Into::into);
    schema.version = json.get("version").and_then(Json::as_i64).and_then(|v| i32::try_from(v).ok());
    schema.doc = text("doc").map(Into::into);
    let parameters = json.get("parameters").and_then(Json::as_object);
    for (name, value) in parameters.into_iter().flatten() {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        schema.parameters.insert(name.clone(), value);
    }
    Ok(schema)
}

impl TimeParser {
    /// Makes a value without a schema fit one: texts become what the schema has.
    pub(crate) fn fit(&self, value: Value, schema: &Schema) -> Result<Value, String> {
        let is_empty = match &value {
            Value::Null => true,
            Value::String(text) => schema.kind != Kind::String && text.trim().is_empty(),
            _ => false,
        };
        if is_empty {
            return match (&schema.default, schema.optional) {
                (Some(default), _) => Ok(default.clone()),
                (None, true) => Ok(Value::Null),
                (None, false) => Err("is empty, but the schema requires a value".into()),
            };
        }
        match (&schema.kind, value) {
            (Kind::Struct(fields), Value::Map(pairs)) => {
                let mut values: BTreeMap<Arc<str>, Value> = BTreeMap::new();
                for (name, value) in pairs {
                    if let Value::String(name) = name {
                        values.insert(name, value);
                    }
                }
                let fitted = fields.iter().map(|field| {
                    let value = values.remove(&*field.name).unwrap_or(Value::Null);
                    self.fit(value, &field.schema).map_err(|why| format!("{} {why}", field.name))
                });
                Ok(Value::Struct(fitted.collect::<Result<_, _>>()?))
            }
            (Kind::Array(element), Value::Array(values)) => {
                let fitted = values.into_iter().map(|value| self.fit(value, element));
                Ok(Value::Array(fitted.collect::<Result<_, _>>()?))
            }
            // An element that stands alone in XML.
            (Kind::Array(element), value) => Ok(Value::Array(vec![self.fit(value, element)?])),
            (Kind::Map(key, element), Value::Map(pairs)) => {
                let fitted = pairs.into_iter().map(|(name, value)| {
                    Ok::<_, String>((self.fit(name, key)?, self.fit(value, element)?))
                });
                Ok(Value::Map(fitted.collect::<Result<_, _>>()?))
            }
            (Kind::String, text @ Value::String(_)) => Ok(text),
            (_, Value::String(text)) => self.read(&text, schema),
            (_, Value::Boolean(value)) => self.read(&value.to_string(), schema),
            (_, Value::Int64(value)) => self.read(&value.to_string(), schema),
            (_, Value::Float64(value)) => self.read(&value.to_string(), schema),
            (kind, value) => Err(format!("is {value:?}, which is not a valid {kind:?}")),
        }
    }

    fn read(&self, text: &str, schema: &Schema) -> Result<Value, String> {
        let bare = text.trim();
        // Only these may be infinite; 1e999 is out of range.
        let is_literal = matches!(bare, "NaN" | "Infinity" | "-Infinity");
        let found = match &schema.kind {
            Kind::String => Some(Value::text(text)),
            _ if schema.is(logical::TIMESTAMP) => self.ms(bare).map(Value::Int64),
            _ if schema.is(logical::DATE) => {
                let days = self.local(bare).filter(|(ms, _)| ms % DAY_MS == 0);
                let days = days.map(|(ms, _)| ms / DAY_MS);
                days.and_then(|days| i32::try_from(days).ok()).map(Value::Int32)
            }
            _ if schema.is(logical::TIME) => {
                let time = bare.parse::<jiff::civil::Time>().ok();
                let ms =
                    time.map(|time| time.duration_since(jiff::civil::Time::midnight()).as_millis());
                ms.and_then(|ms| i32::try_from(ms).ok()).map(Value::Int32)
            }
            Kind::Bytes if schema.is(logical::DECIMAL) => {
                let scale = schema.parameters.get("scale").and_then(|scale| scale.parse().ok());
                let number =
                    bare.parse::<Decimal>().ok().and_then(|n| n.with_scale(scale.unwrap_or(0)));
                number.map(|number| Value::Bytes(number.to_bytes().into()))
            }
            Kind::Boolean => match bare.to_ascii_lowercase().as_str() {
                "true" | "yes" | "1" => Some(Value::Boolean(true)),
                "false" | "no" | "0" => Some(Value::Boolean(false)),
                _ => None,
            },
            Kind::Int8 => bare.parse().ok().map(Value::Int8),
            Kind::Int16 => bare.parse().ok().map(Value::Int16),
            Kind::Int32 => bare.parse().ok().map(Value::Int32),
            Kind::Int64 => bare.parse().ok().map(Value::Int64),
            Kind::Float32 => {
                bare.parse().ok().filter(|n: &f32| is_literal || n.is_finite()).map(Value::Float32)
            }
            Kind::Float64 => {
                bare.parse().ok().filter(|n: &f64| is_literal || n.is_finite()).map(Value::Float64)
            }
            _ => None,
        };
        found.ok_or_else(|| {
            let kind =
                schema.name.as_deref().map_or_else(|| format!("{:?}", schema.kind), str::to_owned);
            // 1,5 and 1.234 mean different numbers in different countries: nobody may guess.
            let hint = match bare.contains(',') && bare.starts_with(|c: char| c.is_ascii_digit()) {
                true => "; numbers must use a decimal point and no grouping separators",
                false if schema.is(logical::TIMESTAMP) || schema.is(logical::DATE) => {
                    "; check parser.timestamp.date.formats"
                }
                false => "",
            };
            format!(
                "is {:?}, which is not a valid {kind}{hint}",
                text.chars().take(100).collect::<String>()
            )
        })
    }

    /// Milliseconds since 1970. As in Java, a local time that occurs twice is the later one.
    fn ms(&self, text: &str) -> Option<i64> {
        let (local, offset_minutes) = self.local(text)?;
        if let Some(minutes) = offset_minutes {
            return Some(local - minutes * 60_000);
        }
        if self.zone == TimeZone::UTC {
            return Some(local);
        }
        let epoch = jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0);
        let civil = epoch.checked_add(jiff::SignedDuration::from_millis(local)).ok()?;
        match self.zone.to_ambiguous_timestamp(civil).offset() {
            AmbiguousOffset::Unambiguous { offset }
            | AmbiguousOffset::Fold { after: offset, .. } => {
                Some(local - i64::from(offset.seconds()) * 1_000)
            }
            AmbiguousOffset::Gap { .. } => None,
        }
    }

    /// The local time in milliseconds since 1970, and the UTC offset in minutes if the text has one.
    fn local(&self, text: &str) -> Option<(i64, Option<i64>)> {
        self.formats.iter().find_map(|format| format.read_strictly(text)).or_else(|| {
            let time = IsoTime::parse(text)?;
            // Without hyphens, 20260102 might as well be a day, a month and a year.
            let is_clear = time.has_offset || text.as_bytes().get(4) == Some(&b'-');
            is_clear.then(|| (time.millis(), time.has_offset.then_some(0)))
        })
    }
}
