//! Messages of Protobuf as schemas of Kafka Connect, as Confluent's converter reads them.

use std::collections::HashMap;
use std::sync::Arc;

use ::schema::protobuf::{EnumType, FieldType, MessageType, Schema as ProtobufSchema, ValueType};
use bytes::Bytes;
use connector::{Kind, Schema, Value, logical};
use sorting::SharedSort as _;

use super::scalar::Scalar;
use super::special::Special;
use super::{Options, read};
use crate::payload::Purpose;
use crate::{Error, registered, table};

pub(super) const ENUM: &str = "io.confluent.connect.protobuf.Enum";
pub(super) const UNION: &str = "io.confluent.connect.protobuf.Union";
/// Parameters with the number of a field, its type, and whether it is a message around a scalar.
pub(crate) const TAG: &str = "io.confluent.connect.protobuf.Tag";
pub(crate) const TYPE: &str = "io.confluent.connect.protobuf.Type";
pub(super) const WRAPPER: &str = "io.confluent.connect.protobuf.Wrapper";
pub(super) const PRECISION: &str = "connect.decimal.precision";

/// The message of a record with its schema.
pub(super) struct Record {
    pub(super) schema: Arc<Schema>,
    pub(super) of: Of,
}

/// How a message becomes a struct.
#[derive(Default)]
pub(super) struct Message {
    /// The struct of a message without content.
    pub(super) empty: Vec<Value>,
    /// In the order of their numbers.
    pub(super) fields: Vec<Field>,
}

pub(super) struct Field {
    pub(super) number: u32,
    /// Its place in the struct.
    pub(super) at: usize,
    /// Its place in the union that is there, and how many the union has.
    pub(super) member: Option<(usize, usize)>,
    pub(super) count: Count,
    /// Whether a zero differs from a missing value.
    pub(super) has_presence: bool,
    pub(super) of: Of,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Count {
    One,
    Many,
    /// Messages with a key and a value.
    Map,
}

pub(super) enum Of {
    Scalar(Scalar, Kind),
    /// A message around a scalar.
    Wrapper(Scalar, Kind),
    /// Read as numbers or as names.
    Enum(Arc<EnumType>, bool),
    /// With the scale of decimals.
    Special(Special, i32),
    /// A time in microseconds, or a decimal as text.
    Exact(Special),
    /// A message, by its full name, that is read as JSON.
    Json(Arc<ProtobufSchema>, String),
    Message(Arc<Message>),
}

/// Reads the message at a place in the schema.
pub(super) fn read(
    schema: &Arc<ProtobufSchema>,
    place: &[usize],
    options: Options,
    purpose: Purpose,
) -> Result<Record, Error> {
    let name = schema.message_name(place);
    let name =
        name.ok_or_else(|| Error::data("the schema has no message at the record's message index"))?;
    let message = if purpose == Purpose::Connect {
        schema.message_type(&name)
    } else {
        schema.finite_message_type(&name)
    };
    let message = message.map_err(|error| Error::Data(format!("invalid schema: {error}")))?;
    let table = (purpose == Purpose::Table).then(|| Arc::clone(schema));
    let mut reader = Reader { options, table, known: HashMap::new() };
    let (schema, of) = reader.message(&message)?;
    Ok(Record { schema: schema.into(), of })
}

struct Reader {
    options: Options,
    /// The whole schema, if it is read for a table.
    table: Option<Arc<ProtobufSchema>>,
    /// By full name.
    known: HashMap<String, (Schema, Arc<Message>)>,
}

/// A struct that does not have all its fields yet.
#[derive(Default)]
struct PartialStruct {
    schemas: Vec<(String, Schema)>,
    message: Message,
}

impl Reader {
    fn message(&mut self, of: &MessageType) -> Result<(Schema, Of), Error> {
        if let Some(scalar) = wrapped(of).filter(|_| self.options.raw_wrappers) {
            let mut schema = Schema::new(scalar.kind());
            if self.table.is_some() {
                schema = schema.parameter(TYPE, scalar.word());
            }
            return Ok((schema, Of::Wrapper(scalar, scalar.kind())));
        }
        if let Some((schema, message)) = self.known.get(&of.full_name) {
            return Ok((schema.clone(), Of::Message(Arc::clone(message))));
        }
        let mut made = PartialStruct::default();
        for (at, oneof) in of.oneofs.iter().enumerate() {
            let members = of.fields.iter().filter(|field| field.oneof == Some(at));
            if self.options.flatten {
                for field in members {
                    self.field(&mut made, of, field)?;
                }
            } else {
                self.union(&mut made, of, (at, oneof), members.collect())?;
            }
        }
        for field in of.fields.iter().filter(|field| field.oneof.is_none()) {
            self.field(&mut made, of, field)?;
        }
        made.message.fields.shared_sort_by_key(|field| field.number);
        let schema = Schema::of_fields(made.schemas).named(self.name(&of.full_name));
        let message = Arc::new(made.message);
        self.known.insert(of.full_name.clone(), (schema.clone(), Arc::clone(&message)));
        Ok((schema, Of::Message(message)))
    }

    fn name(&self, full_name: &str) -> String {
        let simple = full_name.rsplit('.').next().unwrap_or(full_name);
        if self.options.full_names { full_name } else { simple }.to_owned()
    }

    /// A oneof is a struct of which only one field has a value.
    fn union(
        &mut self,
        made: &mut PartialStruct,
        message: &MessageType,
        (index, oneof): (usize, &str),
        members: Vec<&FieldType>,
    ) -> Result<(), Error> {
        let (at, size) = (made.schemas.len(), members.len());
        let mut schemas = Vec::with_capacity(size);
        for (place, field) in members.into_iter().enumerate() {
            let (schema, count, of) = self.schema(field)?;
            schemas.push((field.name.clone(), schema));
            let member = Some((place, size));
            made.message.fields.push(Field {
                number: field.number,
                at,
                member,
                count,
                has_presence: true,
                of,
            });
        }
        let schema = Schema::of_fields(schemas).optional();
        let schema = if self.options.generalized {
            schema.named(oneof).parameter(registered::UNION, oneof)
        } else {
            let full_name = format!("{}.{oneof}", message.full_name);
            schema.named(format!("{UNION}.{}", self.name(&full_name)))
        };
        let index = if self.options.union_index { format!("_{index}") } else { String::new() };
        made.schemas.push((format!("{oneof}{index}"), schema));
        made.message.empty.push(Value::Null);
        Ok(())
    }

    fn field(
        &mut self,
        made: &mut PartialStruct,
        message: &MessageType,
        field: &FieldType,
    ) -> Result<(), Error> {
        let (schema, count, of) = self.schema(field)?;
        let knows_null = field.is_optional
            && (message.is_proto3 || self.options.optional_in_proto2)
            || field.oneof.is_some();
        let empty = match (count, &of) {
            (Count::Many, _) => Value::Array(Vec::new()),
            (Count::Map, _) => Value::Map(Vec::new()),
            (Count::One, Of::Scalar(..) | Of::Enum(..)) if !knows_null => default(&of, field),
            _ if !self.options.struct_for_null || field.oneof.is_some() => Value::Null,
            (Count::One, Of::Scalar(..) | Of::Enum(..)) => default(&of, field),
            // A date has no value without content.
            _ => read::value(&of, &Bytes::new(), &mut crate::Allowance::default())
                .unwrap_or(Value::Null),
        };
        let (number, at) = (field.number, made.schemas.len());
        let has_presence = knows_null || !message.is_proto3;
        made.message.fields.push(Field { number, at, member: None, count, has_presence, of });
        made.message.empty.push(empty);
        made.schemas.push((field.name.clone(), schema));
        Ok(())
    }

    fn schema(&mut self, field: &FieldType) -> Result<(Schema, Count, Of), Error> {
        let (mut schema, of) = self.table_value(field).map_or_else(|| self.value(field), Ok)?;
        let mut count = Count::One;
        if field.is_repeated {
            (schema, count) = match self.map(field)? {
                Some(map) => (map, Count::Map),
                None => (Schema::new(Kind::Array(schema.optional().into())), Count::Many),
            };
            schema.optional = true;
        }
        let Options { optional, wrappers, .. } = self.options;
        let is_wrapper = matches!(&field.of, ValueType::Message(of) if wrapped(of).is_some());
        schema.optional |= match (field.oneof, optional) {
            (Some(_), _) => true,
            (None, true) => field.is_optional,
            (None, false) => !wrappers,
        };
        if field.oneof.is_some() && wrappers && is_wrapper {
            schema = schema.parameter(WRAPPER, "true");
        }
        Ok((schema.parameter(TAG, field.number.to_string()), count, of))
    }

    /// As [`Reader::value`], where a table has another type than Kafka Connect.
    fn table_value(&self, field: &FieldType) -> Option<(Schema, Of)> {
        let whole = self.table.as_ref()?;
        let name = match &field.of {
            ValueType::Message(message) => &message.full_name,
            _ => field.cut.as_ref()?,
        };
        let is_json =
            matches!(name.strip_prefix("google.protobuf."), Some("Struct" | "Value" | "ListValue"));
        if is_json || field.cut.is_some() {
            let schema = Schema::new(Kind::String).named(table::JSON);
            return Some((schema, Of::Json(Arc::clone(whole), name.clone())));
        }
        let special = Special::of_message(name)?;
        let schema = match special {
            Special::Timestamp => Schema::new(Kind::Int64).named("timestamp-micros"),
            Special::Time => Schema::new(Kind::Int64).named("time-micros"),
            Special::Decimal if field.params.iter().all(|(key, _)| key != "scale") => {
                Schema::new(Kind::String)
            }
            Special::Decimal | Special::Date => return None,
        };
        Some((schema, Of::Exact(special)))
    }

    /// The schema of a value without what its field adds.
    fn value(&mut self, field: &FieldType) -> Result<(Schema, Of), Error> {
        let param = |name: &str| {
            let found = field.params.iter().find(|(key, _)| key == name);
            found.map(|(_, value)| value.as_str())
        };
        Ok(match &field.of {
            ValueType::Scalar(word) => {
                let scalar = Scalar::named(word);
                let scalar = scalar.ok_or_else(|| Error::Data(format!("unknown type {word}")))?;
                let kind = match (scalar.kind(), param("connect.type")) {
                    (Kind::Int32, Some("int8")) => Kind::Int8,
                    (Kind::Int32, Some("int16")) => Kind::Int16,
                    (kind, _) => kind,
                };
                let schema = Schema::new(kind.clone());
                let is_plain = matches!(kind, Kind::Int32 | Kind::Int64)
                    && !matches!(scalar, Scalar::Int32 | Scalar::Int64);
                let schema = if is_plain { schema.parameter(TYPE, &**word) } else { schema };
                (schema, Of::Scalar(scalar, kind))
            }
            ValueType::Enum(of) => {
                let kind = if self.options.int_enums { Kind::Int32 } else { Kind::String };
                let name = if self.options.generalized { registered::ENUM } else { ENUM };
                let simple = of.full_name.rsplit('.').next().unwrap_or_default();
                let mut schema = Schema::new(kind).named(self.name(&of.full_name)).optional();
                schema = schema.parameter(name, simple);
                for (symbol, number) in &of.constants {
                    schema = schema.parameter(&format!("{name}.{symbol}"), number.to_string());
                }
                (schema, Of::Enum(Arc::clone(of), self.options.int_enums))
            }
            ValueType::Message(message) => match Special::of_message(&message.full_name) {
                None => {
                    let (schema, of) = self.message(message)?;
                    (schema.optional(), of)
                }
                Some(special) => {
                    let scale = param("scale").and_then(|scale| scale.parse().ok()).unwrap_or(0);
                    let precision = param("precision").filter(|text| text.parse::<i32>().is_ok());
                    (
                        special_schema(special, scale, precision).optional(),
                        Of::Special(special, scale),
                    )
                }
            },
        })
    }

    /// The schema of a map, if the field's messages are entries of one.
    fn map(&mut self, field: &FieldType) -> Result<Option<Schema>, Error> {
        let ValueType::Message(entry) = &field.of else { return Ok(None) };
        let Some(full_name) = entry.full_name.strip_suffix("Entry") else { return Ok(None) };
        let [key, value] = &entry.fields[..] else { return Ok(None) };
        if (&*key.name, &*value.name) != ("key", "value") || key.is_repeated || value.is_repeated {
            return Ok(None);
        }
        let name = self.name(full_name);
        // The entries of a map are named after its field. Other pairs may repeat their keys.
        let is_map = name.starts_with("ConnectDefault")
            || name.replace('_', "").eq_ignore_ascii_case(&field.name.replace('_', ""));
        if self.table.is_some() && !is_map {
            return Ok(None);
        }
        let (key, value) = (self.schema(key)?.0, self.schema(value)?.0);
        let (around, name) = name.rsplit_once('.').unwrap_or(("", &name));
        let dot = if around.is_empty() { "" } else { "." };
        let schema = Schema::new(Kind::Map(key.into(), value.into()));
        Ok(Some(schema.named(format!("{around}{dot}{}", with_underscores(name)))))
    }
}

/// The scalar in one of the messages that Google made for that.
fn wrapped(message: &MessageType) -> Option<Scalar> {
    let name = message.full_name.strip_prefix("google.protobuf.")?;
    match (&message.fields[..], name.ends_with("Value")) {
        ([FieldType { of: ValueType::Scalar(word), is_repeated: false, .. }], true) => {
            Scalar::named(word)
        }
        _ => None,
    }
}

fn special_schema(special: Special, scale: i32, precision: Option<&str>) -> Schema {
    let (kind, name) = match special {
        Special::Decimal => (Kind::Bytes, logical::DECIMAL),
        Special::Date => (Kind::Int32, logical::DATE),
        Special::Time => (Kind::Int32, logical::TIME),
        Special::Timestamp => (Kind::Int64, logical::TIMESTAMP),
    };
    let schema = Schema::new(kind).named(name).version(1);
    match (special, precision) {
        (Special::Decimal, None) => schema.parameter("scale", scale.to_string()),
        (Special::Decimal, Some(precision)) => {
            schema.parameter("scale", scale.to_string()).parameter(PRECISION, precision)
        }
        _ => schema,
    }
}

/// What a field has that is missing, unless it is null then.
fn default(of: &Of, field: &FieldType) -> Value {
    let text = field.default.as_deref();
    let number = |text: &str| text.parse::<i64>().ok();
    match (of, text) {
        (Of::Enum(of, is_number), text) => {
            let named = of.constants.iter().find(|(name, _)| Some(name.as_str()) == text);
            let constant = named.or_else(|| of.constants.first());
            let (name, number) = constant.map_or(("", 0), |(name, number)| (name, *number));
            if *is_number { Value::Int32(number) } else { Value::text(name) }
        }
        (Of::Scalar(_, kind), Some(text)) => {
            let value = match kind {
                Kind::String => Some(Value::text(text)),
                Kind::Bytes => Some(Value::Bytes(Bytes::copy_from_slice(text.as_bytes()))),
                Kind::Boolean => text.parse().ok().map(Value::Boolean),
                Kind::Float32 => text.parse().ok().map(Value::Float32),
                Kind::Float64 => text.parse().ok().map(Value::Float64),
                Kind::Int32 => text.parse().ok().map(Value::Int32),
                _ => number(text).map(Value::Int64),
            };
            value.unwrap_or(Value::Null)
        }
        (Of::Scalar(scalar, kind), None) => scalar.zero(kind),
        _ => Value::Null,
    }
}

/// `MyMap` is called `my_map`.
fn with_underscores(name: &str) -> String {
    let mut out = String::with_capacity(name.len() + 4);
    for (at, letter) in name.char_indices() {
        if letter.is_ascii_uppercase() && at > 0 {
            out.push('_');
        }
        out.push(letter.to_ascii_lowercase());
    }
    out
}
