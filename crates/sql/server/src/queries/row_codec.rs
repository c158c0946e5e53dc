//! Values as servers send them to each other: JSON with a tag for the type, which loses nothing.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value as Json, json};
use sql_types::Value;

pub(super) fn encode(value: &Value) -> Json {
    let all = |values: &[Value]| values.iter().map(encode).collect::<Json>();
    match value {
        Value::Null => Json::Null,
        Value::Boolean(flag) => json!(flag),
        Value::Bigint(number) => json!(number),
        Value::String(text) => json!(text.as_str()),
        Value::Integer(number) => json!(["int", number]),
        Value::Double(number) => json!(["double", number.to_bits()]),
        Value::Decimal(number) => json!(["decimal", number.plain()]),
        Value::Bytes(bytes) => json!(["bytes", STANDARD.encode(bytes)]),
        Value::Time(millis) => json!(["time", millis]),
        Value::Date(days) => json!(["date", days]),
        Value::Timestamp(millis) => json!(["timestamp", millis]),
        Value::Array(items) => ["array".into(), all(items)].into_iter().collect::<Json>(),
        Value::Struct(fields) => ["struct".into(), all(fields)].into_iter().collect::<Json>(),
        Value::Map(entries) => {
            let flat = entries.iter().flat_map(|(key, value)| [encode(key), encode(value)]);
            ["map".into(), flat.collect::<Json>()].into_iter().collect::<Json>()
        }
    }
}

pub(super) fn decode(json: &Json) -> Option<Value> {
    let (tag, content) = match json {
        Json::Null => return Some(Value::Null),
        Json::Bool(flag) => return Some(Value::Boolean(*flag)),
        Json::Number(number) => return number.as_i64().map(Value::Bigint),
        Json::String(text) => return Some(Value::string(text)),
        _ => (json.get(0)?.as_str()?, json.get(1)?),
    };
    let int = || i32::try_from(content.as_i64()?).ok();
    let all = || content.as_array()?.iter().map(decode).collect::<Option<Vec<_>>>();
    Some(match tag {
        "int" => Value::Integer(int()?),
        "double" => Value::Double(f64::from_bits(content.as_u64()?)),
        "decimal" => Value::decimal(content.as_str()?.parse().ok()?),
        "bytes" => Value::Bytes(STANDARD.decode(content.as_str()?).ok()?.into()),
        "time" => Value::Time(int()?),
        "date" => Value::Date(int()?),
        "timestamp" => Value::Timestamp(content.as_i64()?),
        "array" => Value::Array(all()?.into()),
        "struct" => Value::Struct(all()?.into()),
        "map" => Value::Map(
            all()?.as_chunks().0.iter().map(|[key, value]| (key.clone(), value.clone())).collect(),
        ),
        _ => return None,
    })
}

pub(super) fn encode_rows(rows: &[Vec<Value>]) -> Vec<Vec<Json>> {
    rows.iter().map(|row| row.iter().map(encode).collect()).collect()
}

pub(super) fn decode_rows(rows: &[Vec<Json>]) -> Option<Vec<Vec<Value>>> {
    rows.iter().map(|row| row.iter().map(decode).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_survives() {
        let scalars = [
            Value::Null,
            Value::Boolean(true),
            Value::Integer(-1),
            Value::Bigint(i64::MIN),
            Value::Double(f64::NAN),
            Value::Double(-0.0),
            Value::decimal("-1.500".parse().unwrap()),
            Value::string("ä\n"),
            Value::Bytes([0, 255].into()),
            Value::Time(1),
            Value::Date(-2),
            Value::Timestamp(3),
        ];
        let map = Value::Map([(Value::Integer(1), Value::Array(scalars.into()))].into());
        let value = Value::Struct([map, Value::Null].into());
        let sent: Json = serde_json::from_str(&encode(&value).to_string()).unwrap();
        assert_eq!(decode(&sent), Some(value));
    }
}
