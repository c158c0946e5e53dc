//! The types of fields, from the schema of a value.

use std::sync::Arc;

use connector::{Field, Kind, Schema, logical};
use connector_io::logical::standard::{DATE_TEXT, DECIMAL_TEXT, Style};
use serde_json::{Value as Json, json};

/// How the dates and decimals of a schema are rewritten for an index.
#[derive(Clone)]
pub(crate) struct Rewrite {
    /// The record's schema, without the logical types that keep their physical form.
    pub(crate) from: Arc<Schema>,
    pub(crate) to: Arc<Schema>,
}

impl Rewrite {
    /// Leaves out the fields that `mappings` has in their physical form.
    pub(crate) fn new(schema: &Schema, mappings: &Json) -> Self {
        let from = as_mapped(schema, mappings);
        Rewrite { to: Style::Text.schema(&from), from }
    }
}

fn as_mapped(schema: &Schema, mapping: &Json) -> Arc<Schema> {
    if mapping.is_null() {
        return Arc::new(schema.clone());
    }
    let takes_iso_dates = matches!(mapping["type"].as_str(), Some("date" | "date_nanos"))
        && mapping["format"].as_str().is_none_or(|it| it.contains("date_optional_time"));
    let with = |kind| Schema { kind, ..schema.clone() };
    Arc::new(match (Style::Text.schema(schema).name.as_deref(), &schema.kind) {
        (Some(DATE_TEXT), _) if !takes_iso_dates => Schema { name: None, ..schema.clone() },
        (Some(DECIMAL_TEXT), _) if mapping["properties"].is_object() => {
            Schema { name: None, ..schema.clone() }
        }
        (_, Kind::Array(item)) => with(Kind::Array(as_mapped(item, mapping))),
        (_, Kind::Struct(fields)) => {
            let field = |it: &Field| Field {
                name: Arc::clone(&it.name),
                schema: as_mapped(&it.schema, &mapping["properties"][&*it.name]),
            };
            with(Kind::Struct(fields.iter().map(field).collect()))
        }
        _ => schema.clone(),
    })
}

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
