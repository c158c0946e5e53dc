//! What a record becomes in a bulk request.

use std::collections::BTreeMap;
use std::sync::Arc;

use connector::distortion::unavailable_columns;
use connector::{Data, Kind, Refused, Schema, SinkRecord, Value};
use connector_io::logical::standard::Style;
use convert::JsonCodec;
use convert::java_text;
use serde_json::json;
use serde_json::value::RawValue;

use super::config::{Config, Ids, Nulls, Stream};
use super::mapping::Rewrite;

const TOMBSTONE: &str = "the record has no value; set behavior.on.null.values to delete or ignore";

/// Where a record is written, and how.
pub(crate) struct Destination<'a> {
    pub(crate) index: &'a str,
    pub(crate) rewrite: Option<Rewrite>,
    /// The version of the document to replace, in place of the record's own.
    pub(crate) overridden: Option<i64>,
}

/// Appends the lines for a record. Returns false if there is nothing to write.
pub(crate) fn append(
    out: &mut Vec<u8>,
    config: &Config,
    to: &Destination<'_>,
    record: &SinkRecord,
    writer: &mut JsonCodec,
) -> Result<bool, Refused> {
    let data = &record.record.value;
    let (topic, is_gone) = (&record.record.topic, data.value.is_null());
    match config.nulls_of(topic) {
        _ if !is_gone => {}
        Nulls::Ignore => return Ok(false),
        Nulls::Delete if record.record.key.value.is_null() => return Ok(false),
        Nulls::Delete => {}
        Nulls::Refuse => return Err(Refused(TOMBSTONE.to_owned())),
    }
    let ids = config.ids_of(topic);
    // Generated IDs are unknown; a tombstone can only mean the document with its key.
    let ids = if is_gone && ids == Ids::None { Ids::Key } else { ids };
    let mut target = json!({ "_index": to.index });
    match ids {
        Ids::Key => target["_id"] = id(&record.record.key)?.into(),
        Ids::Place => {
            let place = &record.origin;
            target["_id"] = format!("{}+{}+{}", place.topic, place.partition, record.offset).into();
        }
        Ids::None => {}
    }
    let action = match (&config.stream, config.upsert) {
        _ if is_gone => "delete",
        (Some(_), _) => "create",
        (None, true) => "update",
        (None, false) => "index",
    };
    // Updates count versions themselves, so a delete with an external version could lose.
    if ids == Ids::Key && !config.upsert && config.stream.is_none() {
        target["version"] = to.overridden.map_or_else(|| version(config, record), Ok)?.into();
        target["version_type"] =
            if config.overrides_versions() { "external_gte" } else { "external" }.into();
    }
    if action == "update" {
        target["retry_on_conflict"] = 5.into();
    }
    let document = if is_gone { None } else { Some(document(config, to, record, writer)?) };
    out.extend_from_slice(json!({ action: target }).to_string().as_bytes());
    out.push(b'\n');
    if let Some(document) = document {
        if action == "update" {
            out.extend_from_slice(b"{\"doc_as_upsert\":true,\"doc\":");
            out.extend_from_slice(&document);
            out.push(b'}');
        } else {
            out.extend_from_slice(&document);
        }
        out.push(b'\n');
    }
    Ok(true)
}

pub(crate) fn id(key: &Data) -> Result<String, Refused> {
    let id = match &key.value {
        Value::Null => return Err(Refused(
            "the record has no key to use as the document ID; set key.ignore=true to generate IDs"
                .to_owned(),
        )),
        Value::String(text) => text.to_string(),
        value => match value.as_integer() {
            Some(_) => java_text(key),
            None => return Err(Refused("a document ID must be a string or an integer".to_owned())),
        },
    };
    if id.is_empty() {
        Err(Refused("an empty key cannot be a document ID".to_owned()))
    } else {
        Ok(id)
    }
}

fn version(config: &Config, record: &SinkRecord) -> Result<i64, Refused> {
    let Some(name) = &config.version_header else { return Ok(crate::version::of(record)) };
    let header = record.record.headers.iter().rev().find(|header| *header.name == **name);
    let version = header.and_then(|header| match header.data.value.as_integer() {
        Some(number) => Some(number),
        None => java_text(&header.data).trim().parse().ok(),
    });
    version.ok_or_else(|| Refused(format!("header {name} does not contain an integer")))
}

fn document(
    config: &Config,
    to: &Destination<'_>,
    record: &SinkRecord,
    writer: &mut JsonCodec,
) -> Result<Vec<u8>, Refused> {
    let data = &record.record.value;
    if !matches!(data.value, Value::Struct(_) | Value::Map(_)) {
        return Err(Refused("a document must be a JSON object".to_owned()));
    }
    let rewritten = match &to.rewrite {
        Some(Rewrite { from, to }) => {
            Some(Data::new(Arc::clone(to), Style::Text.value(from, &data.value).map_err(Refused)?))
        }
        None => None,
    };
    let data = rewritten.as_ref().unwrap_or(data);
    let nested = match &data.schema {
        Some(schema) if has_lists(schema, config.compact_maps) => Some(Data {
            schema: Some(as_lists(schema, config.compact_maps)),
            value: with_lists(schema, &data.value, config.compact_maps),
        }),
        _ => None,
    };
    let written = writer.write(nested.as_ref().unwrap_or(data));
    let written = written.map_err(Refused)?;
    match &config.stream {
        None if config.upsert && config.ids_of(&record.record.topic) == Ids::Key => {
            without(&written, &unavailable_columns(&record.record.value))
        }
        None => Ok(written.to_vec()),
        Some(stream) => with_time(&written, stream, record),
    }
}

/// Removes fields from a document, so that an update keeps their stored values.
fn without(document: &[u8], fields: &[&str]) -> Result<Vec<u8>, Refused> {
    if fields.is_empty() {
        return Ok(document.to_vec());
    }
    // Raw values keep every digit of a decimal.
    let refused = |error: serde_json::Error| Refused(error.to_string());
    let mut members: BTreeMap<String, &RawValue> =
        serde_json::from_slice(document).map_err(refused)?;
    members.retain(|name, _| !fields.contains(&name.as_str()));
    serde_json::to_vec(&members).map_err(refused)
}

/// Adds the field `@timestamp`, without which a data stream takes no document.
fn with_time(document: &[u8], stream: &Stream, record: &SinkRecord) -> Result<Vec<u8>, Refused> {
    let refused = |error: serde_json::Error| Refused(error.to_string());
    let of_record = serde_json::value::to_raw_value(&record.record.timestamp).map_err(refused)?;
    // Raw values keep every digit of a decimal.
    let mut members: BTreeMap<String, &RawValue> =
        serde_json::from_slice(document).map_err(refused)?;
    let found = stream.time_fields.iter().find_map(|name| members.get(name).copied());
    let time = match (found, stream.time_fields.is_empty()) {
        (Some(time), _) => time,
        (None, true) => &*of_record,
        (None, false) => {
            let fields = stream.time_fields.join(", ");
            return Err(Refused(format!("the record has none of the timestamp fields {fields}")));
        }
    };
    members.insert("@timestamp".to_owned(), time);
    serde_json::to_vec(&members).map_err(refused)
}

/// Tells whether a map of this schema becomes a list of keys and values.
fn is_list(key: &Schema, compact_maps: bool) -> bool {
    !(compact_maps && matches!(key.kind, Kind::String))
}

fn has_lists(schema: &Schema, compact_maps: bool) -> bool {
    match &schema.kind {
        Kind::Array(element) => has_lists(element, compact_maps),
        Kind::Map(key, value) => is_list(key, compact_maps) || has_lists(value, compact_maps),
        Kind::Struct(fields) => fields.iter().any(|field| has_lists(&field.schema, compact_maps)),
        _ => false,
    }
}

fn as_lists(schema: &Arc<Schema>, compact_maps: bool) -> Arc<Schema> {
    if !has_lists(schema, compact_maps) {
        return Arc::clone(schema);
    }
    let kind = match &schema.kind {
        Kind::Array(element) => Kind::Array(as_lists(element, compact_maps)),
        Kind::Map(key, value) => {
            let value = as_lists(value, compact_maps);
            if is_list(key, compact_maps) {
                let fields = [("key", (**key).clone()), ("value", (*value).clone())];
                Kind::Array(Arc::new(Schema::of_fields(fields)))
            } else {
                Kind::Map(Arc::clone(key), value)
            }
        }
        Kind::Struct(fields) => {
            let mut fields = fields.clone();
            for field in &mut fields {
                field.schema = as_lists(&field.schema, compact_maps);
            }
            Kind::Struct(fields)
        }
        other => other.clone(),
    };
    // A default would have the old form.
    Arc::new(Schema { kind, default: None, ..(**schema).clone() })
}

fn with_lists(schema: &Schema, value: &Value, compact_maps: bool) -> Value {
    let inner = |schema: &Schema, value: &Value| with_lists(schema, value, compact_maps);
    match (&schema.kind, value) {
        (Kind::Array(element), Value::Array(values)) => {
            Value::Array(values.iter().map(|value| inner(element, value)).collect())
        }
        (Kind::Map(key, element), Value::Map(pairs)) if is_list(key, compact_maps) => {
            let pair = |(key, value): &(Value, Value)| {
                Value::Struct(vec![key.clone(), inner(element, value)])
            };
            Value::Array(pairs.iter().map(pair).collect())
        }
        (Kind::Map(_, element), Value::Map(pairs)) => {
            let pair = |(key, value): &(Value, Value)| (key.clone(), inner(element, value));
            Value::Map(pairs.iter().map(pair).collect())
        }
        (Kind::Struct(fields), Value::Struct(values)) => {
            let each = fields.iter().zip(values);
            Value::Struct(each.map(|(field, value)| inner(&field.schema, value)).collect())
        }
        _ => value.clone(),
    }
}
