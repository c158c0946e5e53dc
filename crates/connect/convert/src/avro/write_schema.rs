//! Schemas of Kafka Connect as Avro's, in the words and the order of Confluent's converter, so that
//! the registry finds the schema that is there already.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::fmt::Write as _;
use std::sync::{Arc, LazyLock};

use connector::definition::Fill;
use connector::{Kind, Schema, Value, logical};
use schema::json::{write_f64, write_text};

use super::Options;
use super::names::{self, FIELD_NAME};
use super::read_schema::{DEFAULT, ENUM, FIXED_SIZE, Form, Node, UNION, simple};
use crate::Error;
use crate::text::plain;

const NAMESPACE: &str = "io.confluent.connect.avro";
const DEFAULT_NAME: &str = "ConnectDefault";
const PRECISION: &str = "connect.decimal.precision";
/// What a decimal number without a precision gets.
const PRECISION_DEFAULT: &str = "64";
/// Schemas inside each other.
const LEVELS_MAX: usize = 100;

/// Returns the text of the schema. With `meta_data` it can be turned back without a loss.
pub(super) fn write(schema: &Schema, options: Options) -> Result<String, Error> {
    let mut writer =
        Writer { out: String::new(), options, names: HashMap::new(), unnamed: 0, map_entries: 0 };
    writer.schema(schema, "", 0)?;
    Ok(writer.out)
}

/// Returns how data is encoded with the text of [`write()`], which has checked the depth.
pub(super) fn node(schema: &Arc<Schema>, has_enums: bool) -> Node {
    static NULL: LazyLock<Node> = LazyLock::new(|| simple(Kind::String, Form::Null));
    let member = |it: &Arc<Schema>| match fixed_size(it) {
        Some(size) => Node { schema: Arc::clone(it), form: Form::Fixed(size) },
        None => required(it, has_enums || it.kind == Kind::String),
    };
    let form = match (schema.optional, &schema.default) {
        _ if schema.is(UNION) => {
            let members = schema.fields().iter().map(|field| member(&field.schema));
            Form::Union(schema.optional.then(|| NULL.clone()).into_iter().chain(members).collect())
        }
        (false, _) => return required(schema, has_enums),
        (true, Some(_)) => Form::Optional(vec![required(schema, has_enums), NULL.clone()]),
        (true, None) => Form::Optional(vec![NULL.clone(), required(schema, has_enums)]),
    };
    Node { schema: Arc::clone(schema), form }
}

/// The node of a schema as if it were not optional.
fn required(schema: &Arc<Schema>, has_enums: bool) -> Node {
    let inner = |it: &Arc<Schema>| node(it, has_enums);
    let form = match &schema.kind {
        Kind::Boolean => Form::Boolean,
        Kind::Int8 | Kind::Int16 | Kind::Int32 => Form::Int,
        Kind::Int64 => Form::Long,
        Kind::Float32 => Form::Float,
        Kind::Float64 => Form::Double,
        Kind::Bytes => Form::Bytes,
        Kind::String => match symbols(schema).filter(|_| has_enums) {
            Some(symbols) => Form::Enum(symbols.map(Arc::from).collect()),
            None => Form::String,
        },
        Kind::Array(item) => Form::Array(inner(item).into()),
        // The key of an Avro map is a string, also if it was an enum.
        Kind::Map(key, item) => {
            Form::Map(node(key, has_enums && !is_map_key(key)).into(), inner(item).into())
        }
        Kind::Struct(fields) => Form::Record(fields.iter().map(|it| inner(&it.schema)).collect()),
    };
    Node { schema: Arc::clone(schema), form }
}

/// The symbols of a string schema that was an enum.
fn symbols(schema: &Schema) -> Option<impl Iterator<Item = &str>> {
    let is_symbol = |name: &str| name.strip_prefix(ENUM).is_some_and(|it| it.starts_with('.'));
    let symbols = schema.parameters.iter().filter(move |(name, _)| is_symbol(name));
    let is_enum = schema.kind == Kind::String && schema.parameters.contains_key(ENUM);
    is_enum.then(|| symbols.map(|(_, symbol)| symbol.as_str()))
}

/// The size of a bytes schema that was a fixed type.
fn fixed_size(schema: &Schema) -> Option<usize> {
    schema.parameters.get(FIXED_SIZE).filter(|_| schema.kind == Kind::Bytes)?.parse().ok()
}

/// The type of a union's member, unless it has a name. A union has each such type at most once.
fn unnamed_type(schema: &Schema) -> Option<&'static str> {
    Some(match &schema.kind {
        _ if symbols(schema).is_some() || fixed_size(schema).is_some() => return None,
        Kind::Struct(_) => return None,
        Kind::Boolean => "boolean",
        Kind::Int8 | Kind::Int16 | Kind::Int32 => "int",
        Kind::Int64 => "long",
        Kind::Float32 => "float",
        Kind::Float64 => "double",
        Kind::String => "string",
        Kind::Bytes => "bytes",
        Kind::Map(key, _) if is_map_key(key) => "map",
        Kind::Array(_) | Kind::Map(..) => "array",
    })
}

/// Whether Avro's maps can have such keys. Other maps are arrays of entries.
fn is_map_key(key: &Schema) -> bool {
    key.kind == Kind::String && !key.optional
}

/// The name of a record or an enum in Avro.
pub(super) fn full_name(name: &str, options: Options) -> Cow<'_, str> {
    if options.lossless {
        name.split('.').map(names::escaped).collect::<Vec<_>>().join(".").into()
    } else if options.scrub {
        name.split('.').map(scrubbed).collect::<Vec<_>>().join(".").into()
    } else {
        name.into()
    }
}

/// Confluent URL-encodes a name, and then replaces what is still invalid.
pub(super) fn scrubbed(name: &str) -> String {
    let mut out =
        String::from(if name.starts_with(|it: char| it.is_ascii_digit()) { "x" } else { "" });
    for byte in name.bytes() {
        match byte {
            _ if byte.is_ascii_alphanumeric() => out.push(char::from(byte)),
            b'_' | b' ' | b'.' | b'-' | b'*' => out.push('_'),
            _ => {
                let _ = write!(out, "_{byte:02X}");
            }
        }
    }
    out
}

/// Whether Avro has a notation for a default that all its parsers accept.
fn has_notation(default: &Value) -> bool {
    match default {
        Value::Float32(number) => number.is_finite(),
        Value::Float64(number) => number.is_finite(),
        Value::Array(values) => values.is_empty(),
        Value::Map(pairs) => pairs.is_empty(),
        Value::Struct(_) => false,
        _ => true,
    }
}

/// Whether two schemas differ in no more than being optional.
fn is_same_type(one: &Schema, other: &Schema) -> bool {
    Schema { optional: other.optional, ..one.clone() }.is_identical(other)
}

struct Writer {
    out: String,
    options: Options,
    /// The named types that are defined, by their full names.
    names: HashMap<String, Schema>,
    unnamed: usize,
    map_entries: usize,
}

impl Writer {
    fn schema(&mut self, schema: &Schema, space: &str, level: usize) -> Result<(), Error> {
        if level > LEVELS_MAX {
            return Err(Error::data(format!(
                "the schema is nested more than {LEVELS_MAX} levels deep"
            )));
        }
        match (schema.optional, &schema.default) {
            _ if schema.is(UNION) => self.union(schema, space, level),
            (false, _) => self.base(schema, space, level),
            (true, Some(_)) => {
                self.out.push('[');
                self.base(schema, space, level)?;
                self.out.push_str(",\"null\"]");
                Ok(())
            }
            (true, None) => {
                self.out.push_str("[\"null\",");
                self.base(schema, space, level)?;
                self.out.push(']');
                Ok(())
            }
        }
    }

    /// Writes a struct with a field for each member as the union that it was. Enums and fixed types
    /// stay what they were, since the union may also have a string or bytes.
    fn union(&mut self, schema: &Schema, space: &str, level: usize) -> Result<(), Error> {
        let mut types = HashSet::new();
        self.out.push_str(if schema.optional { "[\"null\"" } else { "[" });
        for (at, member) in schema.fields().iter().map(|field| &*field.schema).enumerate() {
            if let Some(twice) = unnamed_type(member).filter(|name| !types.insert(*name)) {
                return Err(Error::Data(format!("a union has two members of the type {twice}")));
            }
            self.out.push_str(if at > 0 || schema.optional { "," } else { "" });
            match (symbols(member), fixed_size(member)) {
                (Some(symbols), _) => self.enumeration(member, space, symbols)?,
                (_, Some(size)) => self.fixed(member, space, size)?,
                _ => self.base(member, space, level + 1)?,
            }
        }
        self.out.push(']');
        Ok(())
    }

    fn fixed(&mut self, schema: &Schema, space: &str, size: usize) -> Result<(), Error> {
        let name =
            self.name_or_default(schema.name.as_deref().filter(|_| !schema.is(logical::DECIMAL)));
        if self.begin("fixed", &name, schema, space).is_none() {
            return Ok(());
        }
        let _ = write!(self.out, ",\"size\":{size}");
        self.end(schema, None)
    }

    fn map_entry(
        &mut self,
        key: &Schema,
        value: &Schema,
        space: &str,
        level: usize,
    ) -> Result<(), Error> {
        self.map_entries += 1;
        let number =
            if self.map_entries > 1 { self.map_entries.to_string() } else { String::new() };
        let _ = write!(self.out, "{{\"type\":\"record\",\"name\":\"MapEntry{number}\"");
        if space != NAMESPACE {
            let _ = write!(self.out, ",\"namespace\":\"{NAMESPACE}\"");
        }
        self.out.push_str(",\"fields\":[");
        self.field(["key"; 2], key, NAMESPACE, level + 1)?;
        self.out.push(',');
        self.field(["value"; 2], value, NAMESPACE, level + 1)?;
        // Under another name, readers know an entry by this property.
        self.out.push_str(if number.is_empty() {
            "]}"
        } else {
            "],\"connect.internal.type\":\"MapEntry\"}"
        });
        Ok(())
    }

    /// The schema as if it were not optional.
    fn base(&mut self, schema: &Schema, space: &str, level: usize) -> Result<(), Error> {
        if let Some(symbols) = symbols(schema).filter(|_| self.options.enhanced) {
            return self.enumeration(schema, space, symbols);
        }
        let (name, connect_type) = match &schema.kind {
            Kind::Boolean => ("boolean", None),
            Kind::Int8 => ("int", Some("int8")),
            Kind::Int16 => ("int", Some("int16")),
            Kind::Int32 => ("int", None),
            Kind::Int64 => ("long", None),
            Kind::Float32 => ("float", None),
            Kind::Float64 => ("double", None),
            Kind::String => ("string", None),
            Kind::Bytes => ("bytes", None),
            Kind::Array(element) => {
                self.out.push_str("{\"type\":\"array\",\"items\":");
                self.schema(element, space, level + 1)?;
                return self.end(schema, None);
            }
            Kind::Map(key, element) if is_map_key(key) => {
                self.out.push_str("{\"type\":\"map\",\"values\":");
                self.schema(element, space, level + 1)?;
                return self.end(schema, None);
            }
            Kind::Map(key, element) => {
                self.out.push_str("{\"type\":\"array\",\"items\":");
                self.map_entry(key, element, space, level)?;
                return self.end(schema, None);
            }
            Kind::Struct(_) => return self.record(schema, space, level),
        };
        let from = self.out.len();
        let _ = write!(self.out, "{{\"type\":\"{name}\"");
        let bare = self.out.len();
        self.end(schema, connect_type)?;
        if self.out.len() == bare + 1 {
            self.out.truncate(from);
            let _ = write!(self.out, "\"{name}\"");
        }
        Ok(())
    }

    /// Begins a named type and returns its namespace, or only names one that is already defined.
    /// Connect allows different types with one name, so a later one gets a number.
    fn begin<'a>(
        &mut self,
        kind: &str,
        wanted: &'a str,
        schema: &Schema,
        space: &str,
    ) -> Option<&'a str> {
        let own_space = wanted.rsplit_once('.').map_or("", |(own_space, _)| own_space);
        // Within a namespace, there is no way to refer to a type without one.
        let is_unreachable = own_space.is_empty() && !space.is_empty();
        let is_lossless = self.options.lossless;
        let differs = |other: &Schema| {
            // A reference has no properties, so a column would get those of an earlier one.
            if is_lossless {
                return is_unreachable || !is_same_type(other, schema);
            }
            let is_record = matches!(schema.kind, Kind::Struct(_));
            is_unreachable
                || other.kind != schema.kind
                || !is_record && other.parameters != schema.parameters
        };
        let (mut full, mut number) = (wanted.to_owned(), 1);
        while self.names.get(&full).is_some_and(differs) {
            number += 1;
            full = format!("{wanted}_{number}");
        }
        let name = full.rsplit('.').next().unwrap_or_default();
        if self.names.insert(full.clone(), schema.clone()).is_some() {
            write_text(&mut self.out, if own_space == space { name } else { &full });
            return None;
        }
        let _ = write!(self.out, "{{\"type\":\"{kind}\",\"name\":");
        write_text(&mut self.out, name);
        if own_space != space {
            self.out.push_str(",\"namespace\":");
            write_text(&mut self.out, own_space);
        }
        Some(own_space)
    }

    fn enumeration<'a>(
        &mut self,
        schema: &Schema,
        space: &str,
        symbols: impl Iterator<Item = &'a str>,
    ) -> Result<(), Error> {
        let name = full_name(schema.parameters.get(ENUM).map_or("", String::as_str), self.options);
        if self.begin("enum", &name, schema, space).is_none() {
            return Ok(());
        }
        self.out.push_str(",\"symbols\":[");
        for (at, symbol) in symbols.enumerate() {
            self.out.push_str(if at > 0 { "," } else { "" });
            write_text(&mut self.out, &full_name(symbol, self.options));
        }
        self.out.push(']');
        self.end(schema, None)
    }

    fn name_or_default(&mut self, name: Option<&str>) -> String {
        match name {
            Some(name) => full_name(name, self.options).into_owned(),
            None => {
                self.unnamed += 1;
                let number =
                    if self.unnamed > 1 { self.unnamed.to_string() } else { String::new() };
                format!("{NAMESPACE}.{DEFAULT_NAME}{number}")
            }
        }
    }

    fn record(&mut self, schema: &Schema, space: &str, level: usize) -> Result<(), Error> {
        let full = self.name_or_default(schema.name.as_deref());
        let Some(own_space) = self.begin("record", &full, schema, space) else { return Ok(()) };
        self.out.push_str(",\"fields\":[");
        let escaped = self.options.lossless.then(|| names::of_fields(schema.fields()));
        for (at, field) in schema.fields().iter().enumerate() {
            self.out.push_str(if at > 0 { "," } else { "" });
            let name = escaped.as_ref().map_or(&*field.name, |names| &*names[at]);
            self.field([name, &field.name], &field.schema, own_space, level + 1)?;
        }
        self.out.push(']');
        self.end(schema, None)
    }

    fn field(
        &mut self,
        [name, original]: [&str; 2],
        schema: &Schema,
        space: &str,
        level: usize,
    ) -> Result<(), Error> {
        self.out.push_str("{\"name\":");
        write_text(
            &mut self.out,
            &if self.options.scrub { scrubbed(name) } else { name.to_owned() },
        );
        self.out.push_str(",\"type\":");
        self.schema(schema, space, level)?;
        match &schema.default {
            Some(default) if self.is_property(default) => {}
            Some(default) => {
                self.out.push_str(",\"default\":");
                self.default(schema, default)?;
            }
            None if schema.optional => self.out.push_str(",\"default\":null"),
            None => {}
        }
        if name != original {
            let _ = write!(self.out, ",\"{FIELD_NAME}\":");
            write_text(&mut self.out, original);
        }
        self.out.push('}');
        Ok(())
    }

    /// Whether a default is only in the property [`DEFAULT`].
    fn is_property(&self, default: &Value) -> bool {
        self.options.lossless && !has_notation(default)
    }

    /// Appends what Kafka Connect knows beyond Avro, and closes the schema.
    fn end(&mut self, schema: &Schema, connect_type: Option<&str>) -> Result<(), Error> {
        let mut is_decimal = schema.is(logical::DECIMAL);
        if is_decimal {
            let number = |name: &str, default: &str| -> Result<i32, Error> {
                let text = schema.parameters.get(name).map_or(default, String::as_str);
                text.parse().map_err(|_| {
                    Error::Data(format!(
                        "the decimal parameter {name} has the invalid value {text:?}"
                    ))
                })
            };
            let (scale, precision) = (number("scale", "0")?, number(PRECISION, PRECISION_DEFAULT)?);
            // PostgreSQL has other scales too, and some parsers reject a schema with one.
            is_decimal = !self.options.lossless || (0..=precision).contains(&scale);
            if is_decimal {
                let _ = write!(self.out, ",\"scale\":{scale},\"precision\":{precision}");
            }
        }
        if self.options.meta_data {
            if let Some(doc) = &schema.doc {
                self.out.push_str(",\"connect.doc\":");
                write_text(&mut self.out, doc);
            }
            if let Some(version) = schema.version {
                let _ = write!(self.out, ",\"connect.version\":{version}");
            }
            for (at, (name, value)) in schema.parameters.iter().enumerate() {
                self.out.push_str(if at > 0 { "," } else { ",\"connect.parameters\":{" });
                write_text(&mut self.out, name);
                self.out.push(':');
                write_text(&mut self.out, value);
            }
            if !schema.parameters.is_empty() {
                self.out.push('}');
            }
            match &schema.default {
                Some(default) if self.is_property(default) => {
                    let _ = write!(self.out, ",\"{DEFAULT}\":");
                    write_text(&mut self.out, &Fill::text(default));
                }
                Some(default) => {
                    self.out.push_str(",\"connect.default\":");
                    self.default(schema, default)?;
                }
                None => {}
            }
            if let Some(name) = &schema.name {
                self.out.push_str(",\"connect.name\":");
                write_text(&mut self.out, name);
            }
            if let Some(connect_type) = connect_type {
                let _ = write!(self.out, ",\"connect.type\":\"{connect_type}\"");
            }
        }
        let logical_type = match schema.name.as_deref() {
            Some(logical::DECIMAL) if is_decimal => Some("decimal"),
            Some(logical::DATE) => Some("date"),
            Some(logical::TIME) => Some("time-millis"),
            Some(logical::TIMESTAMP) => Some("timestamp-millis"),
            _ => None,
        };
        if let Some(logical_type) = logical_type {
            let _ = write!(self.out, ",\"logicalType\":\"{logical_type}\"");
        }
        self.out.push('}');
        Ok(())
    }

    fn default(&mut self, schema: &Schema, value: &Value) -> Result<(), Error> {
        match value {
            Value::Map(pairs) if pairs.is_empty() && unnamed_type(schema) == Some("array") => {
                self.out.push_str("[]")
            }
            Value::String(text) => write_text(&mut self.out, text),
            // Avro's JSON has a character for each byte.
            Value::Bytes(bytes) => {
                let text: String = bytes.iter().map(|byte| char::from(*byte)).collect();
                write_text(&mut self.out, &text);
            }
            Value::Float32(number) => write_f64(&mut self.out, f64::from(*number)),
            Value::Float64(number) => write_f64(&mut self.out, *number),
            Value::Array(values) if values.is_empty() => self.out.push_str("[]"),
            Value::Map(pairs) if pairs.is_empty() => self.out.push_str("{}"),
            Value::Array(_) | Value::Map(_) | Value::Struct(_) => {
                return Err(Error::data(
                    "default values of arrays, maps and structs are not supported in Avro schemas",
                ));
            }
            other => plain(&mut self.out, other),
        }
        Ok(())
    }
}
