//! Reads `output.schema.key` and `output.schema.value`: the subset of Avro that MongoDB's connector
//! accepts. Like that connector, it ignores logical types.

use std::collections::HashMap;
use std::sync::Arc;

use connector::{Kind, Schema, Value};
use serde_json::Value as Json;

pub(super) const KEY: &str =
    r#"{"type": "record", "name": "keySchema", "fields": [{"name": "_id", "type": "string"}]}"#;

pub(super) const CHANGE_EVENT: &str = r#"{"type": "record", "name": "ChangeStream", "fields": [
  {"name": "_id", "type": "string"},
  {"name": "operationType", "type": ["null", "string"]},
  {"name": "fullDocumentBeforeChange", "type": ["null", "string"]},
  {"name": "fullDocument", "type": ["null", "string"]},
  {"name": "ns", "type": ["null", {"type": "record", "name": "ns", "fields": [
    {"name": "db", "type": "string"}, {"name": "coll", "type": ["null", "string"]}]}]},
  {"name": "to", "type": ["null", {"type": "record", "name": "to", "fields": [
    {"name": "db", "type": "string"}, {"name": "coll", "type": ["null", "string"]}]}]},
  {"name": "documentKey", "type": ["null", "string"]},
  {"name": "updateDescription", "type": ["null", {"type": "record", "name": "updateDescription", "fields": [
    {"name": "updatedFields", "type": ["null", "string"]},
    {"name": "removedFields", "type": ["null", {"type": "array", "items": "string"}]},
    {"name": "truncatedArrays", "type": ["null", {"type": "array", "items": {
      "type": "record", "name": "truncatedArray", "fields": [
        {"name": "field", "type": "string"}, {"name": "newSize", "type": "int"}]}}]},
    {"name": "disambiguatedPaths", "type": ["null", "string"]}]}]},
  {"name": "clusterTime", "type": ["null", "string"]},
  {"name": "txnNumber", "type": ["null", "long"]},
  {"name": "lsid", "type": ["null", {"type": "record", "name": "lsid", "fields": [
    {"name": "id", "type": "string"}, {"name": "uid", "type": "string"}]}]}]}"#;

/// The records defined so far, by their full name.
type Named = HashMap<String, Schema>;

pub(super) fn parse(text: &str) -> Result<Schema, String> {
    let json: Json = serde_json::from_str(text).map_err(|error| format!("is not JSON: {error}"))?;
    let schema = schema(&json, "", &mut Named::new())?;
    match schema.kind {
        Kind::Struct(_) if !schema.optional => Ok(schema),
        _ => Err("must be an Avro record".to_owned()),
    }
}

fn schema(json: &Json, namespace: &str, named: &mut Named) -> Result<Schema, String> {
    if let Json::Array(union) = json {
        return match &union[..] {
            [null, other] | [other, null] if null == "null" => {
                Ok(schema(other, namespace, named)?.optional())
            }
            _ => Err("has a union that is not of null and one other type".to_owned()),
        };
    }
    let name =
        json.as_str().or_else(|| json["type"].as_str()).ok_or("has a type without a name")?;
    Ok(Schema::new(match name {
        "boolean" => Kind::Boolean,
        "int" => Kind::Int32,
        "long" => Kind::Int64,
        "float" => Kind::Float32,
        "double" => Kind::Float64,
        "string" => Kind::String,
        "bytes" => Kind::Bytes,
        "array" => Kind::Array(schema(&json["items"], namespace, named)?.into()),
        "map" => {
            let values = schema(&json["values"], namespace, named)?;
            Kind::Map(Arc::new(Schema::new(Kind::String)), values.into())
        }
        "record" => return record(json, namespace, named),
        _ => {
            let known = named.get(&full_name(name, namespace)).or_else(|| named.get(name));
            return known
                .cloned()
                .ok_or_else(|| format!("has the unsupported or recursive type {name}"));
        }
    }))
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}

fn record(json: &Json, namespace: &str, named: &mut Named) -> Result<Schema, String> {
    let name = json["name"].as_str().ok_or("has a record without a name")?;
    let name = full_name(name, json["namespace"].as_str().unwrap_or(namespace));
    let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
    let mut fields = Vec::new();
    for field in json["fields"].as_array().ok_or("has a record without fields")? {
        let field_name = field["name"].as_str().ok_or("has a field without a name")?;
        let mut schema = schema(&field["type"], namespace, named)?;
        // MongoDB's connector drops the default of a union.
        if let Some(json) = field.get("default").filter(|_| !schema.optional) {
            let invalid = || format!("has an invalid default for {field_name}");
            schema.default = Some(default(&schema, json).ok_or_else(invalid)?);
        }
        fields.push((field_name, schema));
    }
    let record = Schema::of_fields(fields).named(name.as_str());
    named.insert(name, record.clone());
    Ok(record)
}

fn default(schema: &Schema, json: &Json) -> Option<Value> {
    Some(match &schema.kind {
        _ if json.is_null() && schema.optional => Value::Null,
        Kind::Boolean => Value::Boolean(json.as_bool()?),
        Kind::Int32 => Value::Int32(json.as_i64()?.try_into().ok()?),
        Kind::Int64 => Value::Int64(json.as_i64()?),
        Kind::Float32 => Value::Float32(json.as_f64()? as f32),
        Kind::Float64 => Value::Float64(json.as_f64()?),
        Kind::String => Value::text(json.as_str()?),
        Kind::Bytes => Value::Bytes(
            json.as_str()?.chars().map(|c| u8::try_from(c).ok()).collect::<Option<_>>()?,
        ),
        Kind::Array(element) => Value::Array(
            json.as_array()?.iter().map(|v| default(element, v)).collect::<Option<_>>()?,
        ),
        Kind::Map(_, element) => {
            let pair =
                |(name, v): (&String, _)| Some((Value::text(name.as_str()), default(element, v)?));
            Value::Map(json.as_object()?.iter().map(pair).collect::<Option<_>>()?)
        }
        Kind::Struct(fields) => Value::Struct(
            fields.iter().map(|f| default(&f.schema, &json[&*f.name])).collect::<Option<_>>()?,
        ),
        Kind::Int8 | Kind::Int16 => return None,
    })
}
