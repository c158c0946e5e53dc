//! Schemas of Kafka Connect as JSON Schemas, in the words and the order of Confluent's converter, so
//! that the registry finds the schema that is there already.

use std::fmt::Write as _;

use ::schema::json::{Dialect, read as read_json, write_text};
use connector::{Kind, Schema, logical};
use java_compat::hash_map_order;

use super::Options;
use super::read_schema::{ENUM, NULL, OWN, is_union};
use super::write::{has_texts_as_keys, value};
use crate::java_order::as_json_object;
use crate::{Error, registered};

/// Schemas inside each other.
const LEVELS_MAX: usize = 100;

/// Returns the text of the schema.
pub(super) fn write(schema: &Schema, options: Options) -> Result<String, Error> {
    let mut writer = Writer { out: String::new(), options, level: 0 };
    writer.schema(schema, None, false)?;
    // Numbers are stored as they are read again.
    let json = read_json(&writer.out, Dialect::Plain);
    Ok(json.map_err(|error| Error::data(error.to_string()))?.to_string())
}

struct Writer {
    out: String,
    options: Options,
    level: usize,
}

impl Writer {
    /// Appends a schema. `index` is its place in a struct, `is_branch` says that it is one of a union,
    /// which allows null for all of them.
    fn schema(
        &mut self,
        schema: &Schema,
        index: Option<usize>,
        is_branch: bool,
    ) -> Result<(), Error> {
        self.level += 1;
        if self.level > LEVELS_MAX {
            let what = format!("the schema is nested more than {LEVELS_MAX} levels deep");
            return Err(Error::Data(what));
        }
        if is_union(schema) || (schema.optional && !is_branch) {
            self.out.push('{');
            if let Some(index) = index {
                let _ = write!(self.out, "\"connect.index\":{index},");
            }
            self.out.push_str("\"oneOf\":[");
            let null = if schema.optional { "{\"type\":\"null\"}" } else { "" };
            self.out.push_str(null);
            if is_union(schema) {
                for (at, field) in schema.fields().iter().enumerate() {
                    self.out.push_str(if at > 0 || schema.optional { "," } else { "" });
                    self.schema(&field.schema, Some(at), true)?;
                }
            } else {
                self.out.push(',');
                self.base(schema, None)?;
            }
            self.out.push_str("]}");
        } else {
            self.base(schema, index)?;
        }
        self.level -= 1;
        Ok(())
    }

    /// The schema as if it were not optional.
    fn base(&mut self, schema: &Schema, index: Option<usize>) -> Result<(), Error> {
        if schema.kind == Kind::String && self.enumeration(schema) {
            self.more(schema, index, None)?;
            self.out.push('}');
            return Ok(());
        }
        let is_number = schema.is(logical::DECIMAL) && self.options.json.numeric_decimals;
        let (name, connect_type) = match &schema.kind {
            Kind::Boolean => {
                self.out.push('{');
                self.details(schema, index, None)?;
                self.out.push_str(if self.out.ends_with('{') { "" } else { "," });
                self.out.push_str("\"type\":\"boolean\"}");
                return Ok(());
            }
            Kind::Int8 => ("integer", Some("int8")),
            Kind::Int16 => ("integer", Some("int16")),
            Kind::Int32 => ("integer", Some("int32")),
            Kind::Int64 => ("integer", Some("int64")),
            Kind::Float32 => ("number", Some("float32")),
            Kind::Float64 => ("number", Some("float64")),
            Kind::Bytes => (if is_number { "number" } else { "string" }, Some("bytes")),
            Kind::String => ("string", None),
            Kind::Array(_) => ("array", None),
            Kind::Map(key, _) if has_texts_as_keys(key) => ("object", Some("map")),
            Kind::Map(..) => ("array", Some("map")),
            Kind::Struct(_) => ("object", None),
        };
        let _ = write!(self.out, "{{\"type\":\"{name}\"");
        if matches!(schema.kind, Kind::Struct(_)) && !self.options.others_allowed {
            self.out.push_str(",\"additionalProperties\":false");
        }
        self.more(schema, index, connect_type)?;
        match &schema.kind {
            Kind::Array(element) => {
                self.out.push_str(",\"items\":");
                self.schema(element, None, false)?;
            }
            Kind::Map(key, element) if has_texts_as_keys(key) => {
                self.out.push_str(",\"additionalProperties\":");
                self.schema(element, None, false)?;
            }
            Kind::Map(key, element) => {
                self.out.push_str(",\"items\":{\"type\":\"object\"");
                self.properties(vec![(0, "key", &**key), (1, "value", &**element)])?;
                self.out.push('}');
            }
            Kind::Struct(fields) if !fields.is_empty() => {
                let fields = fields.iter().enumerate();
                let fields = fields.map(|(at, field)| (at, &*field.name, &*field.schema));
                self.properties(fields.collect())?;
            }
            _ => {}
        }
        self.out.push('}');
        Ok(())
    }

    fn properties(&mut self, fields: Vec<(usize, &str, &Schema)>) -> Result<(), Error> {
        self.out.push_str(",\"properties\":{");
        for (at, (index, name, schema)) in
            hash_map_order(fields, |field| field.1).into_iter().enumerate()
        {
            self.out.push_str(if at > 0 { "," } else { "" });
            write_text(&mut self.out, name);
            self.out.push(':');
            self.schema(schema, Some(index), false)?;
        }
        self.out.push('}');
        Ok(())
    }

    /// Begins the schema of an enum, if it is one.
    fn enumeration(&mut self, schema: &Schema) -> bool {
        if ![ENUM, registered::ENUM].iter().any(|name| schema.parameters.contains_key(*name)) {
            return false;
        }
        let name = if self.options.generalized { registered::ENUM } else { ENUM };
        let symbols = schema.parameters.keys();
        let symbols = symbols.filter_map(|key| key.strip_prefix(name)?.strip_prefix('.'));
        self.out.push_str("{\"enum\":[");
        for (at, symbol) in symbols.enumerate() {
            self.out.push_str(if at > 0 { "," } else { "" });
            match symbol {
                NULL => self.out.push_str("null"),
                symbol => write_text(&mut self.out, symbol),
            }
        }
        self.out.push(']');
        true
    }

    /// Appends the details after something else.
    fn more(
        &mut self,
        schema: &Schema,
        index: Option<usize>,
        connect_type: Option<&str>,
    ) -> Result<(), Error> {
        let before = self.out.len();
        self.out.push(',');
        self.details(schema, index, connect_type)?;
        if self.out.len() == before + 1 {
            self.out.truncate(before);
        }
        Ok(())
    }

    /// Appends what the schema means, without a comma before or after it.
    fn details(
        &mut self,
        schema: &Schema,
        index: Option<usize>,
        connect_type: Option<&str>,
    ) -> Result<(), Error> {
        let mut details = Vec::new();
        let mut text = |name: &str, text: &str| {
            let mut out = format!("\"{name}\":");
            write_text(&mut out, text);
            details.push(out);
        };
        if let Some(name) = &schema.name {
            text("title", name);
        }
        if let Some(doc) = &schema.doc {
            text("description", doc);
        }
        if let Some(default) = &schema.default
            && let Some(default) = value(schema, default, self.options.json)?
        {
            // Java's JSON library leaves out a fraction of zero.
            let is_plain = default.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'-' | b'.'));
            let whole = default.strip_suffix(".0").filter(|_| is_plain);
            details.push(format!("\"default\":{}", whole.unwrap_or(&default)));
        }
        details.extend(index.map(|index| format!("\"connect.index\":{index}")));
        details.extend(schema.version.map(|version| format!("\"connect.version\":{version}")));
        details.extend(connect_type.map(|name| format!("\"connect.type\":\"{name}\"")));
        let parameters = schema.parameters.iter().filter(|(name, _)| !name.starts_with(OWN));
        let parameters = as_json_object(parameters.collect(), |(name, _)| name.as_str());
        if !parameters.is_empty() {
            let pairs = parameters.into_iter().map(|(name, value)| {
                let mut out = String::new();
                write_text(&mut out, name);
                out.push(':');
                write_text(&mut out, value);
                out
            });
            let pairs = pairs.collect::<Vec<_>>().join(",");
            details.push(format!("\"connect.parameters\":{{{pairs}}}"));
        }
        self.out.push_str(&details.join(","));
        Ok(())
    }
}
