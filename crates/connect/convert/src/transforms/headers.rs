//! Transforms of headers: DropHeaders, HeaderFrom, InsertHeader.

use std::sync::Arc;

use connector::{
    Data, Header, Importance, Kind, Record, Schema, Setting, SettingError, Settings, Value,
};

use super::REPLACE_NULL;
use super::data::{SchemaCache, data_of_mut, or_default, pairs, schema_like, values};
use crate::header_value::parse_header;
use crate::{Part, Transform, TransformError, TransformPlugin};

pub(super) const DROP_HEADERS: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.DropHeaders",
    has_parts: false,
    settings: &[HEADERS],
    compat: &[],
    make: |settings, _| Ok(Box::new(DropHeaders(owned(settings.list(&HEADERS)?)))),
};

pub(super) const HEADER_FROM: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.HeaderFrom",
    has_parts: true,
    settings: &[FIELDS, HEADERS, OPERATION, REPLACE_NULL],
    compat: &[],
    make: header_from,
};

pub(super) const INSERT_HEADER: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.InsertHeader",
    has_parts: false,
    settings: &[HEADER, LITERAL],
    compat: &[],
    make: |settings, _| {
        let name = settings.required(&HEADER)?.into();
        let data = parse_header(settings.required(&LITERAL)?);
        Ok(Box::new(InsertHeader(Header { name, data })))
    },
};

const HEADERS: Setting =
    Setting::list("headers", "Names of the headers.").not_empty().importance(Importance::High);
const FIELDS: Setting =
    Setting::list("fields", "Names of the fields, in the same order as the headers.")
        .not_empty()
        .importance(Importance::High);
const OPERATION: Setting =
    Setting::string("operation", "Whether to copy the fields to the headers or move them.")
        .one_of(&["move", "copy"])
        .importance(Importance::High);
const HEADER: Setting =
    Setting::string("header", "Name of the header.").importance(Importance::High);
const LITERAL: Setting =
    Setting::string("value.literal", "Literal value of the header. Numbers are parsed as such.")
        .importance(Importance::High);

fn owned(texts: Vec<&str>) -> Vec<String> {
    texts.into_iter().map(str::to_owned).collect()
}

struct DropHeaders(Vec<String>);

impl Transform for DropHeaders {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        record.headers.retain(|header| !self.0.iter().any(|name| **name == *header.name));
        Ok(Some(record))
    }
}

struct InsertHeader(Header);

impl Transform for InsertHeader {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        record.headers.push(self.0.clone());
        Ok(Some(record))
    }
}

struct HeaderFrom {
    part: Part,
    fields: Vec<String>,
    headers: Vec<Arc<str>>,
    moves: bool,
    replace_null: bool,
    schemas: SchemaCache,
}

fn header_from(settings: &Settings, part: Part) -> Result<Box<dyn Transform>, SettingError> {
    let fields = owned(settings.list(&FIELDS)?);
    let headers: Vec<Arc<str>> = settings.list(&HEADERS)?.into_iter().map(Into::into).collect();
    if headers.len() != fields.len() {
        let reason = "must have as many entries as 'fields'";
        return Err(SettingError::new(HEADERS.name, reason));
    }
    Ok(Box::new(HeaderFrom {
        part,
        fields,
        headers,
        moves: settings.required(&OPERATION)?.eq_ignore_ascii_case("move"),
        replace_null: settings.boolean(&REPLACE_NULL)?,
        schemas: SchemaCache::default(),
    }))
}

impl Transform for HeaderFrom {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        let data = data_of_mut(&mut record, self.part);
        let mut added = Vec::new();
        for (field, header) in self.fields.iter().zip(&self.headers) {
            let found = match &data.schema {
                None => {
                    data.field(field).map_or(Data::NULL, |(value, _)| Data::plain(value.clone()))
                }
                Some(schema) => {
                    let unknown = || TransformError(format!("Unknown field: {field}"));
                    let (at, field) = schema.field(field).ok_or_else(unknown)?;
                    let Value::Struct(values) = &data.value else {
                        return Err(TransformError::new(
                            "Only Struct objects supported for [header]",
                        ));
                    };
                    let value = values.get(at).cloned().unwrap_or(Value::Null);
                    let value = or_default(field, value, self.replace_null);
                    Data::new(Arc::clone(&field.schema), value)
                }
            };
            added.push(Header { name: Arc::clone(header), data: found });
        }
        if self.moves {
            let is_moved = |name: &str| self.fields.iter().any(|field| field == name);
            let value = std::mem::replace(&mut data.value, Value::Null);
            match data.schema.clone() {
                None => {
                    let mut pairs = pairs(value, "header move")?;
                    pairs.retain(|(key, _)| !key.as_text().is_some_and(is_moved));
                    data.value = Value::Map(pairs);
                }
                Some(schema) => {
                    let kept = |schema: &Schema| {
                        let fields = schema.fields().iter().filter(|field| !is_moved(&field.name));
                        Ok(schema_like(schema, Kind::Struct(fields.cloned().collect())))
                    };
                    let fields = schema.fields().iter().zip(values(value, "header move")?);
                    let fields = fields.filter(|(field, _)| !is_moved(&field.name));
                    let fields =
                        fields.map(|(field, value)| or_default(field, value, self.replace_null));
                    data.value = Value::Struct(fields.collect());
                    data.schema = Some(self.schemas.get(&schema, kept)?);
                }
            }
        }
        record.headers.extend(added);
        Ok(Some(record))
    }
}
