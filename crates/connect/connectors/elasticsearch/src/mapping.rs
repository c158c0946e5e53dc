//! The types of fields, from the schema of a value.

use connector::{Kind, Schema, logical};
use connector_io::logical::standard::{DATE_TEXT, DECIMAL_TEXT};
use serde_json::{Value as Json, json};

/// Returns the mapping for values of this schema; `None` if it is no struct.
pub(crate) fn mapping(schema: &Schema, compact_maps: bool) -> Option<Json> {
    matches!(schema.kind, Kind::Struct(_)).then(|| of(schema, compact_maps))
}

fn of(schema: &Schema, compact_maps: bool) -> Json {
    match schema.name.as_deref() {
        Some(logical::DATE | logical::TIME | logical::TIMESTAMP | DATE_TEXT) => {
            return json!({"type": "date"});
        }
        Some(logical::DECIMAL | DECIMAL_TEXT) => return json!({"type": "double"}),
        _ => {}
    }
    let plain = |name: &str| json!({ "type": name });
    match &schema.kind {
        Kind::Boolean => plain("boolean"),
        Kind::Int8 => plain("byte"),
        Kind::Int16 => plain("short"),
        Kind::Int32 => plain("integer"),
        Kind::Int64 => plain("long"),
        Kind::Float32 => plain("float"),
        Kind::Float64 => plain("double"),
        Kind::String => json!({
            "type": "text",
            "fields": {"keyword": {"type": "keyword", "ignore_above": 256}},
        }),
        Kind::Bytes => plain("binary"),
        Kind::Array(element) => of(element, compact_maps),
        Kind::Map(key, _) if compact_maps && matches!(key.kind, Kind::String) => plain("object"),
        Kind::Map(key, value) => json!({
            "properties": {"key": of(key, compact_maps), "value": of(value, compact_maps)},
        }),
        Kind::Struct(fields) => {
            let fields = fields.iter();
            let types =
                fields.map(|field| (field.name.to_string(), of(&field.schema, compact_maps)));
            json!({ "properties": Json::Object(types.collect()) })
        }
    }
}
