//! Debezium's change events.

use std::sync::Arc;

use connector::debezium::{Operation, UNAVAILABLE};
use connector::{Kind, Value};
use schema::json::{Json, Value as JsonValue};

use crate::decode::Decoded;

/// The placeholder in a binary column of schemaless JSON.
const UNAVAILABLE_BASE64: &str = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==";
/// The placeholder in an array of UUIDs: its name-based UUID.
const UNAVAILABLE_UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";

/// Returns the operation, if the value is the change event of a row.
pub(crate) fn operation(value: &Decoded) -> Option<Operation> {
    match value {
        Decoded::Typed(schema, Value::Struct(values), _) => {
            let is_struct = |name| {
                schema.field(name).is_some_and(|(_, it)| matches!(it.schema.kind, Kind::Struct(_)))
            };
            let op = values.get(schema.field("op")?.0)?.as_text()?;
            (is_struct("after") && is_struct("source")).then(|| Operation::parse(op))
        }
        Decoded::Schemaless(json) => {
            let operation = Operation::parse(json.get("op")?.as_text()?);
            json.get("source")?.as_object()?;
            let is_event = match json.get("after") {
                Some(after) => matches!(after.value, JsonValue::Object(_) | JsonValue::Null),
                None => matches!(operation, Operation::Delete | Operation::Truncate),
            };
            is_event.then_some(operation)
        }
        _ => None,
    }
}

/// Takes the row out of a change event.
pub(crate) fn after(event: Decoded) -> Option<Decoded> {
    match event {
        Decoded::Typed(schema, Value::Struct(values), rest) => {
            let (at, field) = schema.field("after")?;
            let row = values.into_iter().nth(at).filter(|row| !row.is_null())?;
            Some(Decoded::Typed(Arc::clone(&field.schema), row, rest))
        }
        Decoded::Schemaless(Json { value: JsonValue::Object(mut event), .. }) => event
            .swap_remove("after")
            .filter(|row| row.as_object().is_some())
            .map(Decoded::Schemaless),
        _ => None,
    }
}

/// Whether a value is the placeholder for a column that an update has left unchanged.
pub(crate) fn is_unavailable(value: &Value) -> bool {
    match value {
        Value::String(text) => is_placeholder(text),
        Value::Bytes(bytes) => bytes == UNAVAILABLE.as_bytes(),
        Value::Array(items) => match &items[..] {
            [only] => is_unavailable(only),
            _ => items.iter().map(Value::as_integer).eq(numbers()),
        },
        Value::Map(pairs) => matches!(&pairs[..], [(key, _)] if is_unavailable(key)),
        _ => false,
    }
}

/// As [`is_unavailable`], without a schema.
pub(crate) fn is_unavailable_json(json: &Json) -> bool {
    match &json.value {
        JsonValue::Text(text) => is_placeholder(text),
        JsonValue::Array(items) => match &items[..] {
            [only] => is_unavailable_json(only),
            _ => items.iter().map(|item| item.as_number()?.as_i64()).eq(numbers()),
        },
        JsonValue::Object(pairs) => pairs.len() == 1 && pairs.contains_key(UNAVAILABLE),
        _ => false,
    }
}

fn is_placeholder(text: &str) -> bool {
    let hstore = || text.strip_prefix("{\"")?.strip_prefix(UNAVAILABLE);
    matches!(text, UNAVAILABLE | UNAVAILABLE_BASE64 | UNAVAILABLE_UUID) || hstore().is_some()
}

/// The placeholder in an array of integers.
fn numbers() -> impl Iterator<Item = Option<i64>> {
    UNAVAILABLE.bytes().map(|byte| Some(byte.into()))
}
