//! A topic in FROM that no stream or table declares: its formats and columns are inferred from Schema
//! Registry, or else from some of its records.

use std::sync::Arc;

use schema::framing;
use schema::json::{self, Dialect, Json};
use sql_format::FormatKind;
use sql_format::standard::{is_mostly_framed, primitive};
use sql_syntax::{SourceKind, quote_name, quote_string};
use sql_types::{Field, SqlType};

use crate::error::Result;
use crate::format::{Encoding, Part};
use crate::planner::Context;
use crate::schemas::{self, ROWVAL};
use crate::source::{ROWKEY, is_system_column};
use crate::{Column, Role, Source};

/// Members beyond these, in one object, are not inferred.
const FIELDS_MAX: usize = 1_000;

/// Objects and arrays that are nested deeper are read as JSON text.
const DEPTH_MAX: usize = 16;

/// Returns the topic as a stream, if it exists.
pub(crate) fn source(context: &Context<'_>, topic: &str) -> Result<Option<Source>> {
    if !crate::statement::is_valid_topic(topic) || context.facts.topic(topic)?.is_none() {
        return Ok(None);
    }
    let (mut key, value) =
        (encoding(context, topic, Part::Key)?, encoding(context, topic, Part::Value)?);
    // The value keeps its names; a key column of the same name gets a prefix.
    let rename = |field: &Field| {
        let mut name = field.name.clone();
        while value.fields.iter().any(|other| other.name == name) {
            name = format!("KEY_{name}").into();
        }
        Field::new(name, field.ty.clone())
    };
    if key.fields.len() == 1 && !key.is_wrapped() {
        key.fields = key.fields.iter().map(rename).collect();
    }
    let keys = key.fields.iter().map(|field| Column::new(&rename(field), Role::Key));
    Ok(Some(Source {
        name: topic.into(),
        kind: SourceKind::Stream,
        topic: topic.to_owned(),
        columns: keys
            .chain(value.fields.iter().map(|field| Column::new(field, Role::Value)))
            .collect(),
        window: None,
        read_only: true,
        statement: String::new(),
        key,
        value,
        timestamp: None,
        ttl_ms: None,
        query_id: None,
        shape: None,
    }))
}

/// Returns the CREATE STREAM statement for what [`source`] inferred, with a name that is not taken.
/// It leaves out the columns that Schema Registry has, and JSON members with reserved names.
///
/// There is none if the schemas have a reserved name, or the same name in the key and the value.
pub(crate) fn declaration(context: &Context<'_>, source: &Source) -> Option<String> {
    let Source { topic, key, value, .. } = source;
    let is_in_value = |name: &str| value.fields.iter().any(|field| field.name == name);
    let has_clash = if key.is_wrapped() {
        key.fields.iter().any(|field| is_in_value(&field.name))
    } else {
        is_in_value(ROWKEY)
    };
    let has_reserved = |part: &Encoding| {
        part.uses_registry() && part.fields.iter().any(|field| is_system_column(&field.name))
    };
    if (key.uses_registry() && has_clash) || has_reserved(key) || has_reserved(value) {
        return None;
    }
    let mut name = topic.to_ascii_uppercase().replace(['-', '.'], "_");
    while context.catalog.source(&name).is_some() {
        name.push_str("_STREAM");
    }
    let declared = source.columns.iter().filter_map(|column| {
        let (encoding, role) = if column.role == Role::Key { (key, " KEY") } else { (value, "") };
        (!encoding.uses_registry() && !is_system_column(&column.name))
            .then(|| format!("  {} {}{role}", quote_name(&column.name), column.sql_type))
    });
    let declared = declared.collect::<Vec<_>>().join(",\n");
    let columns = if declared.is_empty() { declared } else { format!(" (\n{declared}\n)") };
    let is_bare = value.uses_registry() && !value.is_wrapped();
    Some(format!(
        "CREATE STREAM {}{columns} WITH (KAFKA_TOPIC={}, KEY_FORMAT='{}', VALUE_FORMAT='{}'{});",
        quote_name(&name),
        quote_string(topic),
        key.format_name(),
        value.format_name(),
        if is_bare { ", WRAP_SINGLE_VALUE=false" } else { "" }
    ))
}

/// A key or a value, with the header that names its schema.
type Sample<'a> = (&'a [u8], Option<&'a [u8]>);

/// Returns some of the newest keys or values of a topic that are not null.
pub(crate) fn samples<'a>(
    context: &Context<'a>,
    topic: &str,
    part: framing::Part,
) -> Result<Vec<Sample<'a>>> {
    let samples = context.facts.sample(topic)?.iter().filter_map(|record| {
        let header = record.headers.iter().rfind(|(name, _)| name == part.header());
        let bytes = if part == framing::Part::Key { &record.key } else { &record.value };
        Some((bytes.as_deref()?, header.and_then(|(_, id)| id.as_deref())))
    });
    Ok(samples.collect())
}

fn encoding(context: &Context<'_>, topic: &str, part: Part) -> Result<Encoding> {
    let side = if part == Part::Key { framing::Part::Key } else { framing::Part::Value };
    let samples = samples(context, topic, side)?;
    let mut encoding = Encoding::plain(part, FormatKind::Kafka, Arc::new([]));
    encoding.is_guessed = true;
    // The newest record counts by itself, since the topic may just have got its schema.
    let newest = &samples[samples.len().saturating_sub(1)..];
    let is_framed = is_mostly_framed(newest) || is_mostly_framed(&samples);
    if is_framed
        && context.facts.has_registry()
        && let Some(schema) = context.facts.subject(&encoding.subject(topic))?
        && let Some(kind) =
            FormatKind::ALL.into_iter().find(|kind| kind.schema_type() == Some(&schema.schema_type))
    {
        encoding.format = kind.into();
        let is_record = matches!(sql_format::infer(schema, None, false)?.ty, SqlType::Struct(_));
        encoding.wrap = Some(is_record && part == Part::Value);
        encoding.fields = schemas::columns(&encoding, schema, encoding.is_wrapped())?.into();
        return Ok(encoding);
    }
    let samples: Vec<_> = samples.into_iter().map(|(bytes, _)| bytes).collect();
    let bare = |ty| Arc::from([Field::new(if part == Part::Key { ROWKEY } else { ROWVAL }, ty)]);
    (encoding.format.kind, encoding.fields) = match (json_object(&samples), part) {
        (Some(fields), Part::Value) => (FormatKind::Json, fields),
        (Some(fields), Part::Key) => (FormatKind::Json, bare(SqlType::Struct(fields))),
        (None, _) => (FormatKind::Kafka, bare(primitive(&samples))),
    };
    Ok(encoding)
}

/// Returns the fields of the samples, if most of them are JSON objects.
pub(crate) fn json_object(samples: &[impl AsRef<[u8]>]) -> Option<Arc<[Field]>> {
    let (mut shape, mut objects) = (Shape::Unknown, 0);
    for bytes in samples {
        let parsed = std::str::from_utf8(bytes.as_ref())
            .ok()
            .and_then(|text| json::read(text, Dialect::Verbatim).ok());
        if let Some(parsed) = parsed.filter(|parsed| parsed.as_object().is_some()) {
            shape.add(&parsed, DEPTH_MAX);
            objects += 1;
        }
    }
    match shape.sql_type() {
        SqlType::Struct(fields) if 2 * objects > samples.len() => Some(fields),
        _ => None,
    }
}

/// The narrowest type of the JSON values seen so far.
enum Shape {
    Unknown,
    Boolean,
    Bigint,
    Double,
    /// Anything can be read as a string.
    Text,
    Array(Box<Shape>),
    Object(Vec<(String, Shape)>),
}

impl Shape {
    fn add(&mut self, json: &Json, depth: usize) {
        use json::Value as J;
        if matches!(self, Shape::Unknown) {
            *self = match &json.value {
                J::Null => Shape::Unknown,
                J::Bool(_) => Shape::Boolean,
                J::Number(_) => Shape::Bigint,
                J::Array(_) if depth > 0 => Shape::Array(Box::new(Shape::Unknown)),
                J::Object(_) if depth > 0 => Shape::Object(Vec::new()),
                _ => Shape::Text,
            };
        }
        match (&mut *self, &json.value) {
            (_, J::Null) | (Shape::Boolean, J::Bool(_)) => {}
            (Shape::Bigint | Shape::Double, J::Number(number)) => {
                let number = number.to_string();
                if number.contains(['.', 'e', 'E']) {
                    *self = Shape::Double;
                } else if number.parse::<i64>().is_err() {
                    // Probably an ID, which a DOUBLE would round.
                    *self = Shape::Text;
                }
            }
            (Shape::Array(shape), J::Array(items)) => {
                items.iter().for_each(|item| shape.add(item, depth - 1))
            }
            (Shape::Object(fields), J::Object(members)) => {
                for (name, member) in members.iter() {
                    let name = name.to_uppercase();
                    if fields.len() < FIELDS_MAX && fields.iter().all(|(known, _)| *known != name) {
                        fields.push((name.clone(), Shape::Unknown));
                    }
                    if let Some((_, shape)) = fields.iter_mut().find(|(known, _)| *known == name) {
                        shape.add(member, depth - 1);
                    }
                }
            }
            _ => *self = Shape::Text,
        }
    }

    fn sql_type(&self) -> SqlType {
        match self {
            Shape::Boolean => SqlType::Boolean,
            Shape::Bigint => SqlType::Bigint,
            Shape::Double => SqlType::Double,
            Shape::Array(item) => SqlType::array(item.sql_type()),
            Shape::Object(fields) if !fields.is_empty() => SqlType::structure(
                fields.iter().map(|(name, shape)| Field::new(name, shape.sql_type())),
            ),
            Shape::Unknown | Shape::Text | Shape::Object(_) => SqlType::String,
        }
    }
}
