//! Schemas of Kafka Connect as those of Protobuf, in the words and the order of Confluent's converter,
//! so that the registry finds the schema that is there already.

use std::fmt::Write as _;
use std::sync::Arc;

use ::schema::Checks;
use ::schema::protobuf::Schema as ProtobufSchema;
use connector::{Kind, Schema};
use sorting::SharedSort as _;

use super::read_schema::{ENUM, PRECISION, TAG, TYPE, UNION, WRAPPER};
use super::scalar::Scalar;
use super::special::Special;
use super::write::{Field, Message, Of};
use super::{Nulls, Options};
use crate::{Error, registered};

/// Schemas inside each other.
const LEVELS_MAX: usize = 100;

/// A schema as it is registered, and how data becomes its message.
#[derive(Debug)]
pub(super) struct Written {
    pub(super) text: Arc<str>,
    /// The full name of the message.
    pub(super) name: String,
    /// The place of the message in the schema, as records carry it.
    pub(super) place: Vec<u8>,
    pub(super) message: Of,
}

pub(super) fn write(schema: &Schema, options: Options) -> Result<Written, Error> {
    let Kind::Struct(_) = &schema.kind else { return wrapper(schema) };
    let mut writer = Writer { options, imports: Vec::new(), unnamed: 0, level: 0 };
    let full_name = match schema.name.as_deref().filter(|name| !name.is_empty()) {
        Some(name) => {
            let parts = name.split('.').map(|part| writer.identifier(part));
            parts.collect::<Result<Vec<_>, _>>()?.join(".")
        }
        None => writer.unnamed(),
    };
    let (package, name) = full_name.rsplit_once('.').unwrap_or(("", &full_name));
    let (body, message) = writer.message(name, schema)?;
    let mut text = "syntax = \"proto3\";\n".to_owned();
    if !package.is_empty() {
        let _ = writeln!(text, "package {package};");
    }
    writer.imports.iter().for_each(|path| _ = writeln!(text, "import \"{path}\";"));
    text.push_str(&body);
    Ok(Written {
        text: canonical(&text)?,
        place: vec![0],
        message: Of::Message(message.into()),
        name: full_name.clone(),
    })
}

/// The text as the registry stores it.
fn canonical(text: &str) -> Result<Arc<str>, Error> {
    let schema = ProtobufSchema::parse(text, &[], Checks::New);
    let schema = schema
        .map_err(|error| Error::Data(format!("cannot convert the schema to Protobuf: {error}")))?;
    Ok(schema.canonical().into())
}

/// What Google's own file says, with which single scalars are written.
const WRAPPERS: &str = r#"syntax = "proto3";
package google.protobuf;
option java_package = "com.google.protobuf";
option java_outer_classname = "WrappersProto";
option java_multiple_files = true;
option go_package = "google.golang.org/protobuf/types/known/wrapperspb";
option cc_enable_arenas = true;
option objc_class_prefix = "GPB";
option csharp_namespace = "Google.Protobuf.WellKnownTypes";
"#;
/// The messages of that file.
const WRAPPED: [(&str, Scalar, &str); 9] = [
    ("DoubleValue", Scalar::Double, "double"),
    ("FloatValue", Scalar::Float, "float"),
    ("Int64Value", Scalar::Int64, "int64"),
    ("UInt64Value", Scalar::Uint64, "uint64"),
    ("Int32Value", Scalar::Int32, "int32"),
    ("UInt32Value", Scalar::Uint32, "uint32"),
    ("BoolValue", Scalar::Bool, "bool"),
    ("StringValue", Scalar::String, "string"),
    ("BytesValue", Scalar::Bytes, "bytes"),
];

/// A record that is no struct.
fn wrapper(schema: &Schema) -> Result<Written, Error> {
    let scalar = scalar_of(&schema.kind).filter(|_| Special::of_schema(schema).is_none());
    let at = WRAPPED.iter().position(|row| Some(row.1) == scalar);
    let at = at.ok_or_else(|| {
        Error::data("a Protobuf record must be a struct, string, number, boolean or bytes")
    })?;
    let mut text = WRAPPERS.to_owned();
    for (name, _, word) in WRAPPED {
        let _ = writeln!(text, "message {name} {{ {word} value = 1 [json_name = \"value\"]; }}");
    }
    let (name, scalar, _) = WRAPPED[at];
    // One position, zigzag; that of the first message has a shorter form.
    let place = if at == 0 { vec![0] } else { vec![2, (at * 2).to_le_bytes()[0]] };
    let name = format!("google.protobuf.{name}");
    Ok(Written { text: canonical(&text)?, name, place, message: Of::Wrapper(scalar) })
}

fn scalar_of(kind: &Kind) -> Option<Scalar> {
    Some(match kind {
        Kind::Boolean => Scalar::Bool,
        Kind::Int8 | Kind::Int16 | Kind::Int32 => Scalar::Int32,
        Kind::Int64 => Scalar::Int64,
        Kind::Float32 => Scalar::Float,
        Kind::Float64 => Scalar::Double,
        Kind::String => Scalar::String,
        Kind::Bytes => Scalar::Bytes,
        Kind::Array(_) | Kind::Map(..) | Kind::Struct(_) => return None,
    })
}

struct Writer {
    options: Options,
    /// Paths of files, in the order in which their types are used.
    imports: Vec<&'static str>,
    unnamed: usize,
    level: usize,
}

/// A message under way.
#[derive(Default)]
struct Body {
    fields: String,
    oneofs: String,
    /// Messages and enums inside it.
    types: String,
    known: Vec<DefinedType>,
    message: Message,
    next: u32,
}

/// A message or an enum that is defined.
struct DefinedType {
    name: String,
    kind: Kind,
    of: Of,
}

/// Whether a struct stands for one of its fields.
fn is_union(schema: &Schema) -> bool {
    schema.name.as_deref().is_some_and(|name| name.starts_with(UNION))
        || schema.parameters.contains_key(registered::UNION)
}

impl Writer {
    fn unnamed(&mut self) -> String {
        self.unnamed += 1;
        format!("ConnectDefault{}", self.unnamed)
    }

    /// The last part of a schema's name.
    fn simple_name(&mut self, name: Option<&str>) -> Result<String, Error> {
        match name.filter(|name| !name.is_empty()) {
            Some(name) => self.identifier(name.rsplit('.').next().unwrap_or(name)),
            None => Ok(self.unnamed()),
        }
    }

    /// A name that Protobuf allows: what it does not allow is replaced, if that is wanted.
    fn identifier(&self, name: &str) -> Result<String, Error> {
        let is_word = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let is_plain = is_word && name.starts_with(|first: char| first.is_ascii_alphabetic());
        if is_plain || (is_word && name.starts_with('_') && !self.options.scrub) {
            return Ok(name.to_owned());
        }
        if !self.options.scrub || name.is_empty() {
            return Err(Error::Data(format!(
                "{name:?} is not a valid Protobuf name; set scrub.invalid.names=true to replace \
                 invalid characters"
            )));
        }
        let mut out = String::new();
        for byte in name.bytes() {
            match byte {
                byte if byte.is_ascii_alphanumeric() => out.push(char::from(byte)),
                b'_' | b'-' | b'.' | b'*' | b' ' => out.push('_'),
                // As in an address, with an underscore instead of the percent sign.
                byte => _ = write!(out, "_{byte:02X}"),
            }
        }
        let first = name.as_bytes()[0];
        let prefix = if first.is_ascii_digit() || first == b'_' { "x" } else { "" };
        Ok(format!("{prefix}{out}"))
    }

    fn message(&mut self, name: &str, schema: &Schema) -> Result<(String, Message), Error> {
        self.level += 1;
        if self.level > LEVELS_MAX {
            let what = format!("the schema is nested more than {LEVELS_MAX} levels deep");
            return Err(Error::Data(what));
        }
        let mut body = Body { next: 1, ..Body::default() };
        body.message.size = schema.fields().len();
        for (at, field) in schema.fields().iter().enumerate() {
            if is_union(&field.schema) {
                self.oneof(&mut body, at, &field.schema)?;
            } else {
                let field_name = self.identifier(&field.name)?;
                let text = self.field(&mut body, (at, None), &field.schema, &field_name);
                let text = text.map_err(|error| error.inside(&field.name))?;
                body.fields.push_str(&text);
            }
        }
        self.level -= 1;
        body.message.fields.shared_sort_by_key(|field| field.number);
        let Body { fields, oneofs, types, message, .. } = body;
        Ok((format!("message {name} {{\n{fields}{oneofs}{types}}}\n"), message))
    }

    fn oneof(&mut self, body: &mut Body, at: usize, union: &Schema) -> Result<(), Error> {
        let name = match union.parameters.get(registered::UNION) {
            Some(name) => self.identifier(name)?,
            None => self.simple_name(union.name.as_deref())?,
        };
        let mut text = format!("oneof {name} {{\n");
        for (place, field) in union.fields().iter().enumerate() {
            let field_name = self.identifier(&field.name)?;
            text.push_str(&self.field(body, (at, Some(place)), &field.schema, &field_name)?);
        }
        text.push_str("}\n");
        body.oneofs.push_str(&text);
        Ok(())
    }

    /// Adds a field, and returns its line.
    fn field(
        &mut self,
        body: &mut Body,
        (at, member): (usize, Option<usize>),
        schema: &Schema,
        name: &str,
    ) -> Result<String, Error> {
        let number = match schema.parameters.get(TAG).and_then(|tag| tag.parse().ok()) {
            Some(number) => number,
            None => {
                body.next += 1;
                body.next - 1
            }
        };
        let (label, item) = match &schema.kind {
            Kind::Array(item) if matches!(item.kind, Kind::Array(_) | Kind::Map(..)) => {
                return Err(Error::data("Protobuf cannot represent an array of arrays or maps"));
            }
            Kind::Array(item) => ("repeated ", &**item),
            Kind::Map(..) => ("repeated ", schema),
            _ if self.options.nulls == Nulls::Optional && schema.optional && member.is_none() => {
                ("optional ", schema)
            }
            _ => ("", schema),
        };
        let (word, options, of) = self.value(body, item, name, member.is_some())?;
        let of = if matches!(schema.kind, Kind::Array(_)) { Of::List(of.into()) } else { of };
        let has_presence = member.is_some() || label == "optional ";
        let default =
            schema.default.clone().filter(|_| self.options.replace_null || !schema.optional);
        let rejects_null = self.options.nulls == Nulls::Rejected
            && !has_presence
            && matches!(of, Of::Scalar(_) | Of::Enum(_));
        body.message.fields.push(Field {
            number,
            at,
            member,
            default,
            has_presence,
            rejects_null,
            marks_null: self.options.marks_nulls
                && schema.optional
                && label == "repeated "
                && member.is_none(),
            of,
        });
        Ok(format!("{label}{word} {name} = {number}{options};\n"))
    }

    /// The type of a value as its field names it, the options of that field, and how it is written.
    fn value(
        &mut self,
        body: &mut Body,
        schema: &Schema,
        field: &str,
        is_member: bool,
    ) -> Result<(String, String, Of), Error> {
        if let Some((special, word, path)) = Special::of_schema(schema) {
            self.import(path);
            let number = |name: &str| -> Result<Option<i32>, Error> {
                let text = schema.parameters.get(name).filter(|_| special == Special::Decimal);
                let wrong =
                    |_| Error::Data(format!("the decimal parameter {name} is not a number"));
                text.map(|text| text.parse().map_err(wrong)).transpose()
            };
            let (precision, scale) = (number(PRECISION)?, number("scale")?);
            // These two have always been written the other way round.
            let pair = |name: &str, value: i32| format!("{{value: \"{value}\", key: \"{name}\"}}");
            let pairs = precision.map(|value| pair("precision", value)).into_iter();
            let pairs = pairs.chain(scale.map(|value| pair("scale", value)));
            let of = Of::Special(special, scale.unwrap_or_default());
            return Ok((word.to_owned(), params(pairs.collect()), of));
        }
        if let Some(found) = self.enumeration(body, schema)? {
            return Ok((found.0, String::new(), found.1));
        }
        let Some(plain) = scalar_of(&schema.kind) else {
            let (word, of) = self.inner(body, schema, field)?;
            return Ok((word, String::new(), of));
        };
        let options = match schema.kind {
            Kind::Int8 => params(vec!["{key: \"connect.type\", value: \"int8\"}".to_owned()]),
            Kind::Int16 => params(vec!["{key: \"connect.type\", value: \"int16\"}".to_owned()]),
            _ => String::new(),
        };
        let named = schema.parameters.get(TYPE).and_then(|word| Scalar::named(word));
        let scalar = named.filter(|scalar| scalar.kind() == plain.kind()).unwrap_or(plain);
        let may_wrap = !is_member || schema.parameters.get(WRAPPER).is_some_and(|of| of == "true");
        if self.options.wrappers && schema.optional && may_wrap {
            self.import("google/protobuf/wrappers.proto");
            // There is one for each width, with or without a sign.
            let wrapped = match scalar {
                Scalar::Fixed32 => Scalar::Uint32,
                Scalar::Fixed64 => Scalar::Uint64,
                Scalar::Sint32 | Scalar::Sfixed32 => Scalar::Int32,
                Scalar::Sint64 | Scalar::Sfixed64 => Scalar::Int64,
                other => other,
            };
            let row = WRAPPED.iter().find(|row| row.1 == wrapped);
            let name = row.map_or("", |row| row.0);
            return Ok((format!("google.protobuf.{name}"), options, Of::Wrapper(wrapped)));
        }
        Ok((scalar.word().to_owned(), options, Of::Scalar(scalar)))
    }

    fn import(&mut self, path: &'static str) {
        if !self.imports.contains(&path) {
            self.imports.push(path);
        }
    }

    /// A text or a number that stands for a constant of an enum.
    fn enumeration(
        &mut self,
        body: &mut Body,
        schema: &Schema,
    ) -> Result<Option<(String, Of)>, Error> {
        let own = if self.options.generalized { registered::ENUM } else { ENUM };
        let names = [own, ENUM, registered::ENUM];
        let found = names.into_iter().find(|name| schema.parameters.contains_key(*name));
        let Some(prefix) = found.filter(|_| matches!(schema.kind, Kind::String | Kind::Int32))
        else {
            return Ok(None);
        };
        let name = self.identifier(&schema.parameters[prefix])?;
        let constants = schema.parameters.iter().filter_map(|(key, value)| {
            let name = key.strip_prefix(prefix)?.strip_prefix('.')?;
            let number = value.parse::<i32>();
            let number = number.map_err(|_| Error::data("an enum constant has no number"));
            Some(self.identifier(name).and_then(|name| Ok((name, number?))))
        });
        let constants: Vec<(String, i32)> = constants.collect::<Result<_, Error>>()?;
        let of = Of::Enum(constants.into());
        match body.known.iter().find(|known| known.name == name) {
            Some(known) if known.of == of => return Ok(Some((name, of))),
            Some(_) => return Err(two_types(&name)),
            None => {}
        }
        if let Of::Enum(constants) = &of {
            let constants = constants.iter().map(|(name, number)| format!("{name} = {number};\n"));
            let _ = writeln!(body.types, "enum {name} {{\n{}}}", constants.collect::<String>());
        }
        let kind = schema.kind.clone();
        body.known.push(DefinedType { name: name.clone(), kind, of: of.clone() });
        Ok(Some((name, of)))
    }

    /// A struct or a map, which is a message inside that of its field.
    fn inner(
        &mut self,
        body: &mut Body,
        schema: &Schema,
        field: &str,
    ) -> Result<(String, Of), Error> {
        let mut name = self.simple_name(schema.name.as_deref())?;
        if matches!(schema.kind, Kind::Map(..)) {
            name = entry_name(&name);
        } else if name == field {
            name.push_str("Message");
        }
        match body.known.iter().find(|known| known.name == name) {
            Some(known) if known.kind == schema.kind => return Ok((name, known.of.clone())),
            Some(_) => return Err(two_types(&name)),
            None => {}
        }
        let (text, of) = match &schema.kind {
            Kind::Map(key, value) => {
                // The fields of an entry have the numbers 1 and 2, whatever their schemas say.
                let parts = [("key", key), ("value", value)].map(|(name, schema)| {
                    let mut schema = Schema::clone(schema);
                    schema.parameters.shift_remove(TAG);
                    (name, schema)
                });
                let (text, entry) = self.message(&name, &Schema::of_fields(parts))?;
                (text, Of::Map(entry.into()))
            }
            _ => {
                let (text, message) = self.message(&name, schema)?;
                (text, Of::Message(message.into()))
            }
        };
        body.types.push_str(&text);
        let kind = schema.kind.clone();
        body.known.push(DefinedType { name: name.clone(), kind, of: of.clone() });
        Ok((name, of))
    }
}

fn two_types(name: &str) -> Error {
    Error::Data(format!("two different types in one struct are named {name:?}"))
}

/// Options of a field with which Connect remembers more than Protobuf says.
fn params(pairs: Vec<String>) -> String {
    if pairs.is_empty() {
        return String::new();
    }
    format!(" [(confluent.field_meta) = {{params: [{}]}}]", pairs.join(", "))
}

/// The entries of `my_map` are called `MyMapEntry`.
fn entry_name(map: &str) -> String {
    if !map.contains('_') {
        return format!("{map}Entry");
    }
    let words = map.split('_').map(|word| {
        let mut letters = word.chars();
        let first = letters.next().map(|first| first.to_ascii_uppercase());
        first
            .into_iter()
            .chain(letters.map(|letter| letter.to_ascii_lowercase()))
            .collect::<String>()
    });
    words.collect::<String>() + "Entry"
}
