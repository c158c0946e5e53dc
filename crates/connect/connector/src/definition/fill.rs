//! The values that older rows have under a newer definition: a column's default, or a wider type.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::{Value as Json, json};

use crate::{Decimal, Kind, Schema, Value, logical};

/// A value whose JSON form tells its kind, such as `true`, `"open"` or `["int32", 5]`.
#[derive(Clone, Debug, PartialEq)]
pub struct Fill(pub Value);

impl Fill {
    /// Returns the JSON form of a value.
    pub fn text(value: &Value) -> String {
        write(value).to_string()
    }

    /// Reads what [`Fill::text`] has written.
    pub fn parse(text: &str) -> Option<Value> {
        read(&serde_json::from_str(text).ok()?)
    }
}

impl Serialize for Fill {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        write(&self.0).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Fill {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = read(&Json::deserialize(deserializer)?);
        value.map(Fill).ok_or_else(|| de::Error::custom("invalid value of a column's older rows"))
    }
}

fn write(value: &Value) -> Json {
    let all = |values: &[Value]| Vec::from_iter(values.iter().map(write));
    match value {
        Value::Null => Json::Null,
        Value::Boolean(value) => json!(value),
        Value::String(text) => json!(**text),
        Value::Int8(number) => json!(["int8", number]),
        Value::Int16(number) => json!(["int16", number]),
        Value::Int32(number) => json!(["int32", number]),
        Value::Int64(number) => json!(["int64", number]),
        // As text, because JSON has no infinity.
        Value::Float32(number) => json!(["float", number.to_string()]),
        Value::Float64(number) => json!(["double", number.to_string()]),
        Value::Number(text) => json!(["number", **text]),
        Value::Bytes(bytes) => json!(["bytes", hex::encode(bytes)]),
        Value::Array(items) => json!(["array", all(items)]),
        Value::Struct(fields) => json!(["struct", all(fields)]),
        Value::Map(pairs) => {
            json!(["map", Vec::from_iter(pairs.iter().map(|it| [write(&it.0), write(&it.1)]))])
        }
    }
}

fn read(json: &Json) -> Option<Value> {
    let content = &json[1];
    let all = || -> Option<Vec<Value>> { content.as_array()?.iter().map(read).collect() };
    Some(match json {
        Json::Null => Value::Null,
        Json::Bool(value) => Value::Boolean(*value),
        Json::String(text) => Value::text(text.as_str()),
        _ => match json[0].as_str()? {
            "int8" => Value::Int8(content.as_i64()?.try_into().ok()?),
            "int16" => Value::Int16(content.as_i64()?.try_into().ok()?),
            "int32" => Value::Int32(content.as_i64()?.try_into().ok()?),
            "int64" => Value::Int64(content.as_i64()?),
            "float" => Value::Float32(content.as_str()?.parse().ok()?),
            "double" => Value::Float64(content.as_str()?.parse().ok()?),
            "number" => Value::number(content.as_str()?),
            "bytes" => Value::Bytes(hex::decode(content.as_str()?).ok()?.into()),
            "array" => Value::Array(all()?),
            "struct" => Value::Struct(all()?),
            "map" => {
                let pair = |pair: &Json| Some((read(&pair[0])?, read(&pair[1])?));
                Value::Map(content.as_array()?.iter().map(pair).collect::<Option<_>>()?)
            }
            _ => return None,
        },
    })
}

/// Converts a value to a type that holds all values of its own; `None` if `to` is no such type.
pub fn widen(value: Value, from: &Schema, to: &Schema) -> Option<Value> {
    let scale = |schema: &Schema| schema.parameters.get("scale")?.parse::<i32>().ok();
    let is_plain = from.name.is_none() && to.name.is_none();
    let is_finer = |coarse: &str, fine: &str| {
        from.is(&format!("io.debezium.time.{coarse}")) && to.is(&format!("io.debezium.time.{fine}"))
    };
    Some(match (&value, &to.kind) {
        (Value::Null, _) => value,
        (Value::Bytes(bytes), _) if from.is(logical::DECIMAL) && to.is(logical::DECIMAL) => {
            let number = Decimal::from_bytes(bytes, scale(from)?)?.with_scale(scale(to)?)?;
            Value::Bytes(number.to_bytes().into())
        }
        _ if from.name == to.name && from.kind == to.kind => value,
        // The labels of an enum are parameters of the element.
        (Value::Array(items), Kind::Array(element)) => {
            let Kind::Array(former) = &from.kind else { return None };
            let widened = items.iter().map(|it| widen(it.clone(), former, element));
            Value::Array(widened.collect::<Option<_>>()?)
        }
        (_, Kind::Int32) if is_plain => Value::Int32(value.as_integer()?.try_into().ok()?),
        (_, Kind::Int64) if is_plain => Value::Int64(value.as_integer()?),
        _ if is_finer("Timestamp", "MicroTimestamp") || is_finer("Time", "MicroTime") => {
            Value::Int64(value.as_integer()?.checked_mul(1_000)?)
        }
        _ => return None,
    })
}
