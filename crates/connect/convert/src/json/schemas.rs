//! Schemas in JSON, as they stand beside the payload.

use std::sync::Arc;

use ::schema::json::{Json, Value as JsonValue, View};
use connector::{Field, Kind, Schema};

use super::write::write_text;
use super::{Options, read, write};
use crate::Error;

/// Appends a schema. `field` is the name that it has in a struct, which stands in it.
pub(super) fn write(
    out: &mut String,
    schema: &Schema,
    field: Option<&str>,
    options: Options,
) -> Result<(), Error> {
    out.push_str("{\"type\":\"");
    out.push_str(name(&schema.kind));
    out.push('"');
    match &schema.kind {
        Kind::Array(element) => {
            out.push_str(",\"items\":");
            write(out, element, None, options)?;
        }
        Kind::Map(key, element) => {
            out.push_str(",\"keys\":");
            write(out, key, None, options)?;
            out.push_str(",\"values\":");
            write(out, element, None, options)?;
        }
        Kind::Struct(fields) => {
            out.push_str(",\"fields\":[");
            for (at, field) in fields.iter().enumerate() {
                out.push_str(if at > 0 { "," } else { "" });
                write(out, &field.schema, Some(&field.name), options)?;
            }
            out.push(']');
        }
        _ => {}
    }
    out.push_str(if schema.optional { ",\"optional\":true" } else { ",\"optional\":false" });
    if let Some(name) = &schema.name {
        out.push_str(",\"name\":");
        write_text(out, name);
    }
    if let Some(version) = schema.version {
        out.push_str(&format!(",\"version\":{version}"));
    }
    if let Some(doc) = &schema.doc {
        out.push_str(",\"doc\":");
        write_text(out, doc);
    }
    for (at, (name, value)) in schema.parameters.iter().enumerate() {
        out.push_str(if at > 0 { "," } else { ",\"parameters\":{" });
        write_text(out, name);
        out.push(':');
        write_text(out, value);
    }
    if !schema.parameters.is_empty() {
        out.push('}');
    }
    if let Some(default) = &schema.default {
        out.push_str(",\"default\":");
        write::value(out, Some(schema), default, options)?;
    }
    if let Some(field) = field {
        out.push_str(",\"field\":");
        write_text(out, field);
    }
    out.push('}');
    Ok(())
}

fn name(kind: &Kind) -> &'static str {
    match kind {
        Kind::Boolean => "boolean",
        Kind::Int8 => "int8",
        Kind::Int16 => "int16",
        Kind::Int32 => "int32",
        Kind::Int64 => "int64",
        Kind::Float32 => "float",
        Kind::Float64 => "double",
        Kind::String => "string",
        Kind::Bytes => "bytes",
        Kind::Array(_) => "array",
        Kind::Map(..) => "map",
        Kind::Struct(_) => "struct",
    }
}

/// Returns the schema; `None` for null.
pub(super) fn read(json: &Json, options: Options) -> Result<Option<Arc<Schema>>, Error> {
    if json.value == JsonValue::Null {
        return Ok(None);
    }
    let inner = |name: &str| -> Result<Arc<Schema>, Error> {
        let missing = || Error::data(format!("the schema has no {name:?}"));
        read(json.get(name).ok_or_else(missing)?, options)?.ok_or_else(missing)
    };
    let kind = match json.get("type").and_then(Json::as_text) {
        Some("boolean") => Kind::Boolean,
        Some("int8") => Kind::Int8,
        Some("int16") => Kind::Int16,
        Some("int32") => Kind::Int32,
        Some("int64") => Kind::Int64,
        Some("float") => Kind::Float32,
        Some("double") => Kind::Float64,
        Some("string") => Kind::String,
        Some("bytes") => Kind::Bytes,
        Some("array") => Kind::Array(inner("items")?),
        Some("map") => Kind::Map(inner("keys")?, inner("values")?),
        Some("struct") => {
            let fields = json.get("fields").and_then(Json::as_array);
            let fields = fields.ok_or_else(|| Error::data("a struct schema has no fields"))?;
            Kind::Struct(fields.iter().map(|json| field(json, options)).collect::<Result<_, _>>()?)
        }
        Some(other) => return Err(Error::data(format!("Unknown schema type: {other}"))),
        None => return Err(Error::data("Schema must contain 'type' field")),
    };
    let text = |name: &str| json.get(name).and_then(Json::as_text).map(Into::into);
    let mut schema = Schema::new(kind);
    schema.optional = json.get("optional").and_then(Json::as_bool).unwrap_or_default();
    schema.name = text("name");
    schema.doc = text("doc");
    let version = json.get("version").and_then(Json::as_number).and_then(|n| n.as_i64());
    schema.version = version.and_then(|version| i32::try_from(version).ok());
    for (name, value) in json.get("parameters").and_then(Json::as_object).into_iter().flatten() {
        let wrong = || Error::data("Schema parameters must have string values.");
        let value = value.as_text().ok_or_else(wrong)?;
        schema.parameters.insert(name.clone(), value.to_owned());
    }
    if let Some(default) = json.get("default").filter(|json| json.value != JsonValue::Null) {
        schema.default = Some(read::value(Some(&schema), Some(&View::from(default)), options)?);
    }
    Ok(Some(Arc::new(schema)))
}

fn field(json: &Json, options: Options) -> Result<Field, Error> {
    let name = json.get("field").and_then(Json::as_text);
    let name = name.ok_or_else(|| Error::data("a struct field has no name"))?;
    let schema = read(json, options)?.ok_or_else(|| Error::data("a field has no schema"))?;
    Ok(Field { name: name.into(), schema })
}
