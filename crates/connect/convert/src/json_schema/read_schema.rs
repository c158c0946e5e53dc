//! JSON Schemas as those of Kafka Connect, as Confluent's converter reads them.

use std::collections::HashMap;

use ::schema::json::{Json, Value as JsonValue};
use ::schema::json_schema::{Part, Schema as JsonSchema};
use connector::{Field, Kind, Schema};
use indexmap::IndexMap;
use sorting::SharedSort as _;

use super::Options;
use super::classify::{Form, Shape, Type, classify};
use super::{read, table};
use crate::Error;
use crate::registered;

/// The name of a union's schema, and the beginning of its fields' names.
pub(super) const ONE_OF: &str = "io.confluent.connect.json.OneOf";
pub(super) const ENUM: &str = "io.confluent.connect.json.Enum";
/// The beginning of what Connect says of schemas, which JSON Schema says in its own words.
pub(super) const OWN: &str = "io.confluent.connect.json";
/// What an enum's parameters have for null.
pub(super) const NULL: &str = "<NULL>";

/// Whether a struct stands for one of its fields.
pub(super) fn is_union(schema: &Schema) -> bool {
    schema.is(ONE_OF) || schema.parameters.contains_key(registered::UNION)
}

pub(super) fn read(schema: &JsonSchema, options: Options) -> Result<Schema, Error> {
    read_for(schema, options, false)
}

pub(super) fn read_for(
    schema: &JsonSchema,
    options: Options,
    is_table: bool,
) -> Result<Schema, Error> {
    let mut reader = Reader { options, is_table, known: HashMap::new(), unions: 0 };
    reader.schema(schema.part()).map_err(|error| error.inside("invalid schema"))
}

struct Reader {
    options: Options,
    /// Whether the rules of [`crate::table`] apply.
    is_table: bool,
    /// By the address of the JSON; `None` while a schema is being read.
    known: HashMap<usize, Option<Schema>>,
    unions: usize,
}

/// The schemas of properties, and whether each is required.
type Properties<'a> = IndexMap<&'a str, (Part<'a>, bool)>;

impl Reader {
    fn schema(&mut self, part: Part<'_>) -> Result<Schema, Error> {
        let address = std::ptr::from_ref(part.json()).addr();
        match self.known.get(&address) {
            Some(Some(known)) => return Ok(known.clone()),
            Some(None) if self.is_table => return Ok(table::any()),
            Some(None) => {
                return Err(Error::data("recursive objects cannot be converted"));
            }
            None => {}
        }
        self.known.insert(address, None);
        let schema = self.shape(&classify(part))?;
        self.known.insert(address, Some(schema.clone()));
        Ok(schema)
    }

    fn optional(&mut self, part: Part<'_>, optional: bool) -> Result<Schema, Error> {
        let mut schema = self.schema(part)?;
        schema.optional |= optional;
        Ok(schema)
    }

    fn shape(&mut self, shape: &Shape<'_>) -> Result<Schema, Error> {
        let schema = self.connect_shape(shape);
        if self.is_table { Ok(table::adjust(schema.ok(), &shape.form)) } else { schema }
    }

    fn connect_shape(&mut self, shape: &Shape<'_>) -> Result<Schema, Error> {
        let schema = match &shape.form {
            Form::Any | Form::Not => {
                return Err(Error::data(
                    "it allows any value, for which Kafka Connect has no type",
                ));
            }
            Form::Nothing => return Err(Error::data("it allows no value")),
            Form::Reference(reference) => {
                let target = shape.part.referred(reference);
                return self.schema(
                    target
                        .ok_or_else(|| Error::data("it refers to the JSON Schema meta-schema"))?,
                );
            }
            Form::All(shapes) => return self.all(shapes),
            Form::One(shapes) => match &shapes[..] {
                [only] if self.options.flatten => return self.shape(only),
                [null, other] | [other, null] if is_null(null) => {
                    return Ok(self.shape(other)?.optional());
                }
                _ => self.union(shapes)?,
            },
            Form::Enum(values) => self.enumeration(values),
            Form::Const(value) => self.enumeration(std::slice::from_ref(value)),
            Form::Typed(of) => self.typed(*of, shape)?,
        };
        Ok(if shape.is_whole { with_details(schema, shape.part.json()) } else { schema })
    }

    fn union(&mut self, shapes: &[Shape<'_>]) -> Result<Schema, Error> {
        let name = format!("connect_union_{}", self.unions);
        self.unions += 1;
        let others = shapes.iter().filter(|shape| !is_null(shape)).enumerate();
        let fields = others.map(|(at, shape)| {
            let name = if self.options.generalized {
                format!("connect_union_field_{at}")
            } else {
                format!("{ONE_OF}.field.{at}")
            };
            Ok((name, self.shape(shape)?.optional()))
        });
        let fields: Vec<_> = fields.collect::<Result<_, Error>>()?;
        let mut schema = Schema::of_fields(fields);
        schema.optional = shapes.iter().any(is_null);
        Ok(if self.options.generalized {
            schema.parameter(registered::UNION, &*name).named(name)
        } else {
            schema.named(ONE_OF)
        })
    }

    /// Enums have no names in JSON Schema.
    fn enumeration(&self, values: &[Json]) -> Schema {
        let name = if self.options.generalized { registered::ENUM } else { ENUM };
        let mut schema = Schema::new(Kind::String).parameter(name, "");
        for (at, value) in values.iter().enumerate() {
            let symbol = match &value.value {
                JsonValue::Null => NULL.to_owned(),
                JsonValue::Text(text) => text.clone(),
                _ => value.to_string(),
            };
            let value = if self.options.generalized { at.to_string() } else { symbol.clone() };
            schema = schema.parameter(&format!("{name}.{symbol}"), value);
        }
        schema
    }

    /// Of schemas that all have to fit, one is the type, unless they have properties together.
    fn all(&mut self, shapes: &[Shape<'_>]) -> Result<Schema, Error> {
        let mut properties = Properties::new();
        for shape in shapes {
            collect(shape, &mut properties, &mut Vec::new());
        }
        if !properties.is_empty() {
            return self.object(properties);
        }
        let find = |fits: fn(&Form<'_>) -> bool| shapes.iter().rfind(|shape| fits(&shape.form));
        let text = find(|form| matches!(form, Form::Typed(Type::Text)));
        let number = find(|form| matches!(form, Form::Typed(Type::Integer | Type::Number)));
        let combined = find(|form| matches!(form, Form::All(_) | Form::One(_)));
        let enumeration = find(|form| matches!(form, Form::Enum(_))).filter(|_| text.is_some());
        let rest = || find(|form| !matches!(form, Form::Not | Form::Any));
        let best = combined.or(enumeration).or(number).or(text).or_else(rest);
        self.shape(best.ok_or_else(|| Error::data("\"allOf\" has no schema with a type"))?)
    }

    fn typed(&mut self, of: Type, shape: &Shape<'_>) -> Result<Schema, Error> {
        let json = shape.part.json();
        let connect_type = json.get("connect.type").and_then(Json::as_text);
        let connect_type = connect_type.filter(|_| shape.is_whole);
        let kind = match (of, connect_type) {
            (Type::Null, _) => return Err(Error::data("it allows only null")),
            (Type::Boolean, _) => Kind::Boolean,
            (Type::Integer | Type::Number | Type::Text, Some("bytes")) => Kind::Bytes,
            (Type::Integer | Type::Number, Some("int8")) => Kind::Int8,
            (Type::Integer | Type::Number, Some("int16")) => Kind::Int16,
            (Type::Integer | Type::Number, Some("int32")) => Kind::Int32,
            (Type::Integer | Type::Number, Some("int64")) => Kind::Int64,
            (Type::Integer | Type::Number, Some("float32")) => Kind::Float32,
            (Type::Number, _) | (Type::Integer, Some("float64")) => Kind::Float64,
            (Type::Integer, _) => Kind::Int64,
            (Type::Text, _) if self.is_table => {
                let format = json.get("format").and_then(Json::as_text).unwrap_or_default();
                return Ok(Schema::new(Kind::String).parameter(crate::table::FORMAT, format));
            }
            (Type::Text, _) => Kind::String,
            (Type::Array, connect_type) => {
                let items = json.get("items").filter(|items| items.as_array().is_none());
                let items = items.ok_or_else(|| {
                    Error::data("an array must declare a single type for its items")
                })?;
                let part = |name: &str| items.get("properties")?.get(name);
                match part("key").zip(part("value")).filter(|_| connect_type == Some("map")) {
                    Some((key, value)) => {
                        let key = self.schema(shape.part.inside(key))?;
                        Kind::Map(key.into(), self.schema(shape.part.inside(value))?.into())
                    }
                    None => Kind::Array(self.schema(shape.part.inside(items))?.into()),
                }
            }
            (Type::Object, Some("map")) => {
                let values = json.get("additionalProperties");
                let values =
                    values.ok_or_else(|| Error::data("a map has no \"additionalProperties\""))?;
                let values = self.schema(shape.part.inside(values))?;
                Kind::Map(Schema::new(Kind::String).into(), values.into())
            }
            (Type::Object, _) => {
                let mut properties = Properties::new();
                collect(shape, &mut properties, &mut Vec::new());
                return self.object(properties);
            }
        };
        Ok(Schema::new(kind))
    }

    /// Connect writes the places of fields into their schemas; others follow in their order.
    fn object(&mut self, properties: Properties<'_>) -> Result<Schema, Error> {
        let mut properties: Vec<_> = properties.into_iter().collect();
        properties.shared_sort_by_key(|(_, (part, _))| {
            let index = part.json().get("connect.index").and_then(Json::as_number);
            index.and_then(|index| index.as_i64()).unwrap_or(i64::MAX)
        });
        let fields = properties.into_iter().map(|(name, (part, is_required))| {
            let optional = self.options.optional && !is_required;
            let schema = self.optional(part, optional).map_err(|error| error.inside(name))?;
            Ok(Field { name: name.into(), schema: schema.into() })
        });
        Ok(Schema::new(Kind::Struct(fields.collect::<Result<_, Error>>()?)))
    }
}

fn is_null(shape: &Shape<'_>) -> bool {
    matches!(shape.form, Form::Typed(Type::Null))
}

/// Collects the properties of an object, of all parts of one, and of what it refers to.
fn collect<'a>(shape: &Shape<'a>, properties: &mut Properties<'a>, open: &mut Vec<usize>) {
    match &shape.form {
        Form::All(shapes) => shapes.iter().for_each(|shape| collect(shape, properties, open)),
        Form::Reference(reference) => {
            let Some(target) = shape.part.referred(reference) else { return };
            let address = std::ptr::from_ref(target.json()).addr();
            if !open.contains(&address) {
                open.push(address);
                collect(&classify(target), properties, open);
            }
        }
        Form::Typed(Type::Object) => {
            let json = shape.part.json();
            let required = json.get("required").and_then(Json::as_array).unwrap_or_default();
            let is_required = |name: &str| required.iter().any(|one| one.as_text() == Some(name));
            let listed = json.get("properties").and_then(Json::as_object);
            for (name, json) in listed.into_iter().flatten() {
                properties.insert(name, (shape.part.inside(json), is_required(name)));
            }
        }
        _ => {}
    }
}

/// Adds what a schema says of its meaning.
fn with_details(mut schema: Schema, json: &Json) -> Schema {
    let text = |name: &str| json.get(name).and_then(Json::as_text);
    if schema.name.is_none() {
        schema.name = text("title").map(Into::into);
    }
    let version = json.get("connect.version").and_then(Json::as_number);
    schema.version = version.and_then(|version| i32::try_from(version.as_i64()?).ok());
    schema.doc = text("description").map(Into::into);
    let parameters = json.get("connect.parameters").and_then(Json::as_object);
    for (name, value) in parameters.into_iter().flatten() {
        let value = value.as_text().map_or_else(|| value.to_string(), str::to_owned);
        schema.parameters.insert(name.clone(), value);
    }
    // A default that does not fit is no reason to refuse all records.
    let options = crate::json::Options {
        numeric_decimals: false,
        replace_null: true,
        keeps_explicit_null: false,
    };
    let default = json.get("default").filter(|json| json.value != JsonValue::Null);
    schema.default =
        default.and_then(|json| read::value(&schema, Some(&json.into()), options).ok());
    schema
}
