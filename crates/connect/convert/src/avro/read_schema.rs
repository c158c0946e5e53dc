//! Avro's schemas as those of Kafka Connect, as Confluent's converter reads them.
//!
//! This walks the JSON itself, because `schema::avro` rejects names that the converter writes
//! without `scrub.invalid.names`, and drops the properties on a reference to a named type.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use connector::definition::Fill;
use connector::{Field, Kind, Schema, Value, logical};
use schema::json::{Dialect, Json, Value as JsonValue, read as read_json};

use super::names::FIELD_NAME;
use super::recursion::{Records, Recursion};
use crate::{Error, table};

const DEFAULT_NAME: &str = "io.confluent.connect.avro.ConnectDefault";
pub(super) const ENUM: &str = "io.confluent.connect.avro.Enum";
pub(super) const UNION: &str = "io.confluent.connect.avro.Union";
pub(super) const FIXED_SIZE: &str = "connect.fixed.size";
/// The property with a default for which Avro has no notation, as a [`Fill`].
pub(super) const DEFAULT: &str = "ottla.default";
const MAP_ENTRY: &str = "io.confluent.connect.avro.MapEntry";
/// Each use of a named type is a copy, so a short schema can grow exponentially.
const COPIED_MAX: usize = 1_000_000;

/// A schema of both kinds: what the data means, and how it is read.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) schema: Arc<Schema>,
    pub(super) form: Form,
}

impl Node {
    fn size(&self) -> usize {
        1 + match &self.form {
            Form::Array(item) => item.size(),
            Form::Map(key, item) => key.size() + item.size(),
            Form::Record(nodes) | Form::Optional(nodes) | Form::Union(nodes) => {
                nodes.iter().map(Node::size).sum()
            }
            Form::Enum(symbols) => symbols.len() / 4,
            _ => 0,
        }
    }
}

/// How Avro has written a value.
#[derive(Clone, Debug)]
pub(super) enum Form {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    Fixed(usize),
    String,
    Enum(Vec<Arc<str>>),
    Array(Box<Node>),
    /// Keys and values.
    Map(Box<Node>, Box<Node>),
    Record(Vec<Node>),
    /// A union of null and one other.
    Optional(Vec<Node>),
    Union(Vec<Node>),
    Recursive(Recursion),
}

#[derive(Clone, Copy, Default)]
pub(super) struct Naming {
    /// Whether union members are named with their namespace.
    pub(super) full: bool,
    /// Whether a logical type that Connect lacks becomes the name of its schema.
    pub(super) logical: bool,
}

/// Reads a schema, and before it those to which it refers.
pub(super) fn read(
    text: &str,
    references: &[(String, String)],
    naming: Naming,
) -> Result<Node, Error> {
    Names { types: HashMap::new(), naming, records: None, copied: 0 }.all(text, references)
}

/// As [`read`], but a logical type that Connect lacks becomes the name of its schema. With
/// `records`, which it fills, a record may contain itself.
pub(super) fn read_with_logical_names(
    text: &str,
    references: &[(String, String)],
    records: Option<&Arc<Records>>,
) -> Result<Node, Error> {
    let naming = Naming { full: false, logical: true };
    Names { types: HashMap::new(), naming, records: records.cloned(), copied: 0 }
        .all(text, references)
}

fn parse(text: &str) -> Result<Json, Error> {
    read_json(text, Dialect::Avro).map_err(|error| Error::Data(format!("invalid schema: {error}")))
}

struct Names {
    /// By their full names; `None` while a type is being read, which only contains itself then.
    types: HashMap<String, Option<Node>>,
    naming: Naming,
    records: Option<Arc<Records>>,
    /// The nodes that uses of named types have added.
    copied: usize,
}

fn wrong(what: &str) -> Error {
    Error::Data(format!("invalid schema: {what}"))
}

pub(super) fn simple(kind: Kind, form: Form) -> Node {
    Node { schema: Arc::new(Schema::new(kind)), form }
}

impl Names {
    fn all(mut self, text: &str, references: &[(String, String)]) -> Result<Node, Error> {
        for (_, text) in references {
            self.node(&parse(text)?, "")?;
        }
        let root = self.node(&parse(text)?, "")?;
        if let Some(records) = self.records {
            records.named.get_or_init(|| self.types);
        }
        Ok(root)
    }

    fn is_for_table(&self) -> bool {
        self.records.as_ref().is_some_and(|records| records.json.is_some())
    }

    fn node(&mut self, json: &Json, space: &str) -> Result<Node, Error> {
        match &json.value {
            JsonValue::Text(name) => self.named(name, space),
            JsonValue::Array(branches) => self.union(branches, space),
            JsonValue::Object(_) => {
                let kind = json.get("type").ok_or_else(|| wrong("a type is missing"))?;
                let node = match kind.as_text() {
                    Some("record" | "error") => return self.record(json, space),
                    Some("enum") => return self.enumeration(json, space),
                    Some("fixed") => return self.fixed(json, space),
                    Some("array") => self.array(json, space)?,
                    Some("map") => {
                        let element = self.inner(json, "values", space)?;
                        let key = simple(Kind::String, Form::String);
                        let kind = Kind::Map(key.schema.clone(), element.schema.clone());
                        simple(kind, Form::Map(key.into(), element.into()))
                    }
                    _ => self.node(kind, space)?,
                };
                let mut node = with_details(node, json)?;
                if self.naming.logical && node.schema.name.is_none() {
                    let name = json.get("logicalType").and_then(Json::as_text);
                    Arc::make_mut(&mut node.schema).name = name.map(Into::into);
                }
                Ok(node)
            }
            _ => Err(wrong("a type must be a name or an object")),
        }
    }

    fn inner(&mut self, json: &Json, name: &str, space: &str) -> Result<Node, Error> {
        let inner = json.get(name).ok_or_else(|| wrong("an array or map has no item type"))?;
        self.node(inner, space)
    }

    fn named(&mut self, name: &str, space: &str) -> Result<Node, Error> {
        Ok(match name {
            "null" => simple(Kind::String, Form::Null),
            "boolean" => simple(Kind::Boolean, Form::Boolean),
            "int" => simple(Kind::Int32, Form::Int),
            "long" => simple(Kind::Int64, Form::Long),
            "float" => simple(Kind::Float32, Form::Float),
            "double" => simple(Kind::Float64, Form::Double),
            "bytes" => simple(Kind::Bytes, Form::Bytes),
            "string" => simple(Kind::String, Form::String),
            other => match self
                .types
                .get_key_value(&full(other, space))
                .or_else(|| self.types.get_key_value(other))
            {
                Some((_, Some(node))) => {
                    self.copied += node.size();
                    if self.copied > COPIED_MAX {
                        return Err(wrong("it has over a million fields when it is written out"));
                    }
                    node.clone()
                }
                Some((name, None)) => {
                    let records = self
                        .records
                        .as_ref()
                        .ok_or_else(|| wrong("recursive records cannot be converted"))?;
                    let schema = match records.json {
                        Some(_) => Schema::new(Kind::String).named(name.as_str()),
                        None => Schema::new(Kind::Bytes),
                    };
                    Node {
                        schema: schema.into(),
                        form: Form::Recursive(Recursion::new(name, records)),
                    }
                }
                None => return Err(wrong(&format!("unknown type {other}"))),
            },
        })
    }

    /// The full name of a type and its namespace; the name is taken from now on.
    fn begin(&mut self, json: &Json, space: &str) -> Result<(String, String), Error> {
        let name =
            json.get("name").and_then(Json::as_text).ok_or_else(|| wrong("a type has no name"))?;
        let space = json.get("namespace").and_then(Json::as_text).unwrap_or(space);
        let full = full(name, space);
        self.types.insert(full.clone(), None);
        let space = full.rsplit_once('.').map_or("", |(space, _)| space).to_owned();
        Ok((full, space))
    }

    fn end(&mut self, full: String, mut node: Node, json: &Json) -> Result<Node, Error> {
        if !full.starts_with(DEFAULT_NAME) && node.schema.name.is_none() {
            Arc::make_mut(&mut node.schema).name = Some(full.as_str().into());
        }
        let node = with_details(node, json)?;
        self.types.insert(full, Some(node.clone()));
        Ok(node)
    }

    fn record(&mut self, json: &Json, space: &str) -> Result<Node, Error> {
        let (name, space) = self.begin(json, space)?;
        let listed = json.get("fields").and_then(Json::as_array);
        let listed = listed.ok_or_else(|| wrong("a record has no fields"))?;
        let (mut fields, mut nodes) = (Vec::new(), Vec::new());
        for json in listed {
            let name = json
                .get(FIELD_NAME)
                .or_else(|| json.get("name"))
                .and_then(Json::as_text)
                .ok_or_else(|| wrong("a field has no name"))?;
            let mut node = self.inner(json, "type", &space)?;
            if let Some(default) = json.get("default").and_then(|json| default_of(&node, json)) {
                Arc::make_mut(&mut node.schema).default = Some(default);
            }
            if let Some(aliases) = json.get("aliases").and_then(Json::as_array)
                && self.is_for_table()
            {
                let aliases: Vec<_> = aliases.iter().filter_map(Json::as_text).collect();
                let parameters = &mut Arc::make_mut(&mut node.schema).parameters;
                parameters.insert(table::ALIASES.to_owned(), aliases.join(","));
            }
            fields.push(Field { name: name.into(), schema: node.schema.clone() });
            nodes.push(node);
        }
        self.end(name, simple(Kind::Struct(fields), Form::Record(nodes)), json)
    }

    fn enumeration(&mut self, json: &Json, space: &str) -> Result<Node, Error> {
        let (name, _) = self.begin(json, space)?;
        let symbols = json.get("symbols").and_then(Json::as_array).unwrap_or_default();
        let symbols: Vec<Arc<str>> =
            symbols.iter().filter_map(|s| Some(s.as_text()?.into())).collect();
        let mut schema = Schema::new(Kind::String).parameter(ENUM, &*name);
        for symbol in &symbols {
            schema = schema.parameter(&format!("{ENUM}.{symbol}"), &**symbol);
        }
        let node = Node { schema: schema.into(), form: Form::Enum(symbols) };
        self.end(name, node, json)
    }

    fn fixed(&mut self, json: &Json, space: &str) -> Result<Node, Error> {
        let (name, _) = self.begin(json, space)?;
        let size = json.get("size").and_then(Json::as_number).and_then(|size| size.as_i64());
        let size = size.and_then(|size| usize::try_from(size).ok());
        let size = size.ok_or_else(|| wrong("a fixed type has no size"))?;
        let mut schema = Schema::new(Kind::Bytes).parameter(FIXED_SIZE, size.to_string());
        if let Some(name) = json.get("logicalType").and_then(Json::as_text)
            && self.is_for_table()
        {
            schema = schema.parameter(table::FIXED_TYPE, name);
        }
        self.end(name, Node { schema: schema.into(), form: Form::Fixed(size) }, json)
    }

    /// An array; one of pairs is a map whose keys are no strings.
    fn array(&mut self, json: &Json, space: &str) -> Result<Node, Error> {
        let element = self.inner(json, "items", space)?;
        // ksqlDB names its entries after their column, and marks them.
        let mark = json.get("items").and_then(|items| items.get("connect.internal.type"));
        let is_marked = mark.and_then(Json::as_text) == Some("MapEntry");
        if (element.schema.is(MAP_ENTRY) || is_marked)
            && let Form::Record(fields) = &element.form
            && let [key, value] = &fields[..]
        {
            let kind = Kind::Map(key.schema.clone(), value.schema.clone());
            return Ok(simple(kind, Form::Map(key.clone().into(), value.clone().into())));
        }
        Ok(simple(Kind::Array(element.schema.clone()), Form::Array(element.into())))
    }

    fn union(&mut self, branches: &[Json], space: &str) -> Result<Node, Error> {
        let nodes = branches.iter().map(|json| self.node(json, space));
        let nodes: Vec<Node> = nodes.collect::<Result<_, _>>()?;
        let others: Vec<&Node> = nodes.iter().filter(|n| !matches!(n.form, Form::Null)).collect();
        let has_null = others.len() < nodes.len();
        if let (true, [other]) = (has_null, &others[..]) {
            let schema = Schema::clone(&other.schema).optional();
            return Ok(Node { schema: schema.into(), form: Form::Optional(nodes) });
        }
        let mut taken = HashSet::new();
        let fields = others.into_iter().enumerate().map(|(index, node)| {
            let name: Arc<str> = match (&node.schema.name, &node.form) {
                (
                    Some(name),
                    Form::Record(_) | Form::Enum(_) | Form::Fixed(_) | Form::Recursive(_),
                ) => {
                    let simple = name.rsplit('.').next().unwrap_or_default();
                    if self.naming.full { &**name } else { simple }.into()
                }
                (_, form) => branch_name(form).into(),
            };
            // Members in two namespaces can have one simple name.
            let name = if taken.insert(Arc::clone(&name)) {
                name
            } else {
                format!("{name}_{index}").into()
            };
            Field { name, schema: Arc::new(Schema::clone(&node.schema).optional()) }
        });
        let mut schema = Schema::new(Kind::Struct(fields.collect())).named(UNION);
        schema.optional = has_null;
        Ok(Node { schema: schema.into(), form: Form::Union(nodes) })
    }
}

fn full(name: &str, space: &str) -> String {
    if name.contains('.') || space.is_empty() { name.to_owned() } else { format!("{space}.{name}") }
}

fn branch_name(form: &Form) -> &'static str {
    match form {
        Form::Boolean => "boolean",
        Form::Int => "int",
        Form::Long => "long",
        Form::Float => "float",
        Form::Double => "double",
        Form::Bytes => "bytes",
        Form::String => "string",
        Form::Array(_) => "array",
        Form::Map(..) => "map",
        _ => "union",
    }
}

/// Applies Avro's logical types, and what Kafka Connect has written into the schema.
fn with_details(mut node: Node, json: &Json) -> Result<Node, Error> {
    let text = |name: &str| json.get(name).and_then(Json::as_text);
    let number = |name: &str| json.get(name).and_then(Json::as_number).and_then(|n| n.as_i64());
    let schema = Arc::make_mut(&mut node.schema);
    let meaning = match (text("logicalType"), &node.form) {
        (Some("decimal"), Form::Bytes | Form::Fixed(_)) => {
            let scale = number("scale").unwrap_or_default().to_string();
            schema.parameters.insert("scale".to_owned(), scale);
            if let Some(precision) = number("precision").filter(|precision| *precision != 64) {
                let name = "connect.decimal.precision".to_owned();
                schema.parameters.insert(name, precision.to_string());
            }
            Some(logical::DECIMAL)
        }
        (Some("date"), Form::Int) => Some(logical::DATE),
        (Some("time-millis"), Form::Int) => Some(logical::TIME),
        (Some("timestamp-millis"), Form::Long) => Some(logical::TIMESTAMP),
        _ => None,
    };
    if let Some(name) = meaning {
        (schema.name, schema.version) = (Some(name.into()), Some(1));
    }
    match (text("connect.type"), &node.form) {
        (Some("int8"), Form::Int) => schema.kind = Kind::Int8,
        (Some("int16"), Form::Int) => schema.kind = Kind::Int16,
        _ => {}
    }
    if let Some(doc) = text("connect.doc") {
        schema.doc = Some(doc.into());
    }
    if let Some(version) = number("connect.version") {
        schema.version = i32::try_from(version).ok();
    }
    if let Some(name) = text("connect.name") {
        schema.name = Some(name.into());
    }
    for (name, value) in
        json.get("connect.parameters").and_then(Json::as_object).into_iter().flatten()
    {
        let value = value
            .as_text()
            .ok_or_else(|| wrong("connect.parameters must have only string values"))?;
        schema.parameters.insert(name.clone(), value.to_owned());
    }
    let default = json.get("connect.default").and_then(|json| default_of(&node, json));
    if let Some(default) = default.or_else(|| Fill::parse(text(DEFAULT)?)) {
        Arc::make_mut(&mut node.schema).default = Some(default);
    }
    Ok(node)
}

/// The default that JSON means; `None` for null, and for what is no scalar.
fn default_of(node: &Node, json: &Json) -> Option<Value> {
    let number = || json.as_number()?.as_i64();
    Some(match (&node.schema.kind, &json.value) {
        (_, JsonValue::Null) => return None,
        (Kind::Boolean, JsonValue::Bool(value)) => Value::Boolean(*value),
        (Kind::Int8, _) => Value::Int8(number()?.try_into().ok()?),
        (Kind::Int16, _) => Value::Int16(number()?.try_into().ok()?),
        (Kind::Int32, _) => Value::Int32(number()?.try_into().ok()?),
        (Kind::Int64, _) => Value::Int64(number()?),
        // Rounding is what the schema asks for.
        #[allow(clippy::cast_possible_truncation)]
        (Kind::Float32, _) => Value::Float32(json.as_number()?.as_f64() as f32),
        (Kind::Float64, _) => Value::Float64(json.as_number()?.as_f64()),
        (Kind::String, JsonValue::Text(text)) => Value::text(text.as_str()),
        (Kind::Bytes, JsonValue::Text(text)) => {
            let bytes = text.chars().map(|sign| u8::try_from(u32::from(sign)).ok());
            Value::Bytes(bytes.collect::<Option<Vec<u8>>>()?.into())
        }
        (Kind::Array(_), JsonValue::Array(values)) if values.is_empty() => Value::Array(Vec::new()),
        (Kind::Map(..), JsonValue::Object(fields)) if fields.is_empty() => Value::Map(Vec::new()),
        _ => return None,
    })
}
