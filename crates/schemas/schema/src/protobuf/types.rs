//! Messages with all that is needed to read their binary form, for callers that convert them to
//! formats other than JSON.

use std::collections::HashMap;
use std::sync::Arc;

use super::Schema;
use super::elements::{Definition, Enum, Field, Kind, Label, Message, Syntax, Value, is_scalar};
use super::names::{Names, join};
use crate::Error;
use crate::error::Path;

#[derive(Clone, Debug, PartialEq)]
pub struct MessageType {
    /// The name, qualified with the package and the enclosing messages.
    pub full_name: String,
    pub is_proto3: bool,
    /// The fields in declaration order, those of oneofs at the end.
    pub fields: Vec<FieldType>,
    pub oneofs: Vec<String>,
}

/// A field of a message. Maps are repeated messages with the fields `key` and `value`.
#[derive(Clone, Debug, PartialEq)]
pub struct FieldType {
    pub name: String,
    pub number: u32,
    pub of: ValueType,
    pub is_repeated: bool,
    /// Whether the field has the `optional` label.
    pub is_optional: bool,
    /// The index of the field's oneof in its message.
    pub oneof: Option<usize>,
    /// The proto2 default value.
    pub default: Option<String>,
    /// Names and values of `params` in the option `confluent.field_meta`.
    pub params: Vec<(String, String)>,
    /// The full name of the message that [`Schema::finite_message_type`] has replaced with `bytes`.
    pub cut: Option<String>,
}

/// The type of a field, or of its items.
#[derive(Clone, Debug, PartialEq)]
pub enum ValueType {
    /// A scalar type by its keyword, such as `sint32`.
    Scalar(String),
    Enum(Arc<EnumType>),
    Message(Arc<MessageType>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct EnumType {
    /// The name, qualified with the package and the enclosing messages.
    pub full_name: String,
    pub constants: Vec<(String, i32)>,
}

impl Schema {
    /// A message by its full name, as [`Schema::message_name`] gives it.
    ///
    /// # Errors
    /// There is no such message, or it is recursive, which this type cannot represent.
    pub fn message_type(&self, full_name: &str) -> Result<Arc<MessageType>, Error> {
        Types { names: &self.names, known: HashMap::new(), cuts_cycles: false }.message(full_name)
    }

    /// As [`Schema::message_type`], but where a message would contain itself, the field is `bytes`.
    ///
    /// # Errors
    /// There is no such message.
    pub fn finite_message_type(&self, full_name: &str) -> Result<Arc<MessageType>, Error> {
        Types { names: &self.names, known: HashMap::new(), cuts_cycles: true }.message(full_name)
    }
}

struct Types<'a> {
    names: &'a Names,
    /// `None` while a message is being read.
    known: HashMap<String, Option<Arc<MessageType>>>,
    cuts_cycles: bool,
}

fn wrong(what: String) -> Error {
    Error::in_record(&Path::default(), what)
}

impl Types<'_> {
    fn message(&mut self, full_name: &str) -> Result<Arc<MessageType>, Error> {
        match self.known.get(full_name) {
            Some(Some(message)) => return Ok(Arc::clone(message)),
            Some(None) => return Err(wrong(format!("message '{full_name}' contains itself"))),
            None => {}
        }
        let names = self.names;
        let known = names.resolve(&format!(".{full_name}"), "");
        let found = known.and_then(|(_, known)| Some((known.definition.message()?, &known.origin)));
        let (message, origin) =
            found.ok_or_else(|| wrong(format!("unknown message '{full_name}'")))?;
        self.known.insert(full_name.to_owned(), None);
        let is_proto3 = origin.syntax == Some(Syntax::Proto3);
        let fields = self.fields(message, full_name, is_proto3)?;
        let oneofs = message.oneofs.iter().map(|oneof| oneof.name.clone()).collect();
        let full = full_name.to_owned();
        let message = Arc::new(MessageType { full_name: full, is_proto3, fields, oneofs });
        self.known.insert(full_name.to_owned(), Some(Arc::clone(&message)));
        Ok(message)
    }

    fn fields(
        &mut self,
        message: &Message,
        scope: &str,
        is_proto3: bool,
    ) -> Result<Vec<FieldType>, Error> {
        let plain = message.fields.iter().map(|field| (None, field));
        let in_oneofs = message.oneofs.iter().enumerate();
        let in_oneofs = in_oneofs
            .flat_map(|(at, oneof)| oneof.fields.iter().map(move |field| (Some(at), field)));
        let fields = plain.chain(in_oneofs).map(|(oneof, field)| {
            let of = match &field.kind {
                Kind::Named(word) => self.value(word, scope)?,
                Kind::Map(key, value) => {
                    let part = |name: &str, number, of| FieldType::plain(name, number, of);
                    let key = part("key", 1, ValueType::Scalar(key.clone()));
                    let cut = self.cut(value, scope);
                    let value = FieldType { cut, ..part("value", 2, self.value(value, scope)?) };
                    let full_name = join(Some(scope), &format!("{}Entry", field.name));
                    let (fields, oneofs) = (vec![key, value], Vec::new());
                    ValueType::Message(Arc::new(MessageType {
                        full_name,
                        is_proto3,
                        fields,
                        oneofs,
                    }))
                }
            };
            let number = u32::try_from(field.number)
                .map_err(|_| wrong(format!("field '{}' has no number", field.name)))?;
            let cut =
                if let Kind::Named(word) = &field.kind { self.cut(word, scope) } else { None };
            let is_map = matches!(field.kind, Kind::Map(..));
            Ok(FieldType {
                is_repeated: is_map || field.label == Some(Label::Repeated),
                is_optional: cut.is_some() || field.label == Some(Label::Optional),
                oneof,
                default: field.default.clone().filter(|_| !is_proto3),
                params: params(field),
                cut,
                ..FieldType::plain(&field.name, number, of)
            })
        });
        fields.collect()
    }

    /// The full name of a message that would contain itself here.
    fn cut(&self, word: &str, scope: &str) -> Option<String> {
        if !self.cuts_cycles || is_scalar(word) {
            return None;
        }
        let (full_name, _) = self.names.resolve(word, scope)?;
        matches!(self.known.get(&full_name), Some(None)).then_some(full_name)
    }

    fn value(&mut self, word: &str, scope: &str) -> Result<ValueType, Error> {
        if is_scalar(word) {
            return Ok(ValueType::Scalar(word.to_owned()));
        }
        let names = self.names;
        let missing = || wrong(format!("unknown type '{word}'"));
        let (full_name, known) = names.resolve(word, scope).ok_or_else(missing)?;
        Ok(match &known.definition {
            Definition::Message(_) if self.cut(word, scope).is_some() => {
                ValueType::Scalar("bytes".to_owned())
            }
            Definition::Message(_) => ValueType::Message(self.message(&full_name)?),
            Definition::Enum(of) => ValueType::Enum(Arc::new(enumeration(of, full_name))),
        })
    }
}

impl FieldType {
    fn plain(name: &str, number: u32, of: ValueType) -> Self {
        FieldType {
            name: name.to_owned(),
            number,
            of,
            is_repeated: false,
            is_optional: false,
            oneof: None,
            default: None,
            params: Vec::new(),
            cut: None,
        }
    }
}

fn enumeration(of: &Enum, full_name: String) -> EnumType {
    let constants = of.constants.iter().map(|constant| (constant.name.clone(), constant.number));
    EnumType { full_name, constants: constants.collect() }
}

/// The option may be written as a whole or part by part.
fn params(field: &Field) -> Vec<(String, String)> {
    let mut params = Vec::new();
    let meta = |name: &str| name.trim_start_matches('.') == "confluent.field_meta";
    for option in field.options.iter().filter(|option| option.is_custom && meta(&option.name)) {
        let value = match &option.value {
            Value::Map(fields) => fields.get("params"),
            Value::Part(part) if part.name == "params" => Some(&part.value),
            _ => None,
        };
        let entries = match value {
            Some(Value::List(entries)) => entries.as_slice(),
            Some(entry) => std::slice::from_ref(entry),
            None => &[],
        };
        for entry in entries {
            let text = |name: &str| match entry {
                Value::Map(fields) => match fields.get(name)? {
                    Value::Text(text) | Value::Word(text) => Some(text.clone()),
                    _ => None,
                },
                _ => None,
            };
            params.extend(text("key").zip(text("value")));
        }
    }
    params
}
