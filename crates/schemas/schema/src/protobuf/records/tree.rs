//! Reads and writes Protobuf messages as [trees](crate::tree).

use std::collections::{HashMap, HashSet};

use super::layout::{Form, Layouts, Slot, Type};
use super::to_json::{Purpose, Reader, merged, unpacked};
use super::{scalars, special};
use crate::error::Path;
use crate::protobuf::binary::{Raw, write_bytes, write_group, write_key};
use crate::protobuf::names::Names;
use crate::protobuf::{Schema, tags};
use crate::tree::{Budget, Meaning, Node, Presence, Value, invalid, misfit};
use crate::{Datum, Error};

impl Schema {
    /// An unset message has its default fields only if its field is `mentioned`, since the defaults
    /// of a recursive type have no end.
    pub fn read_tree(
        &self,
        message: &str,
        record: &[u8],
        mentioned: &HashSet<String>,
        budget: &Budget,
    ) -> Result<Node, Error> {
        let (layouts, path) = (Layouts::new(self), Path::default());
        let input = Reader { layouts, path, purpose: Purpose::Check };
        TreeReader { input, names: &self.names, mentioned, budget, unset: Vec::new() }
            .message(message, record)
    }

    /// Encodes the result of [`Schema::read_tree`], in which primitive values may have changed. A
    /// tree has no unknown fields.
    pub fn write_tree(&self, message: &str, tree: &Node) -> Result<Vec<u8>, Error> {
        write_message(&Layouts::new(self), message, &tree.value)
    }
}

struct TreeReader<'a> {
    input: Reader<'a>,
    names: &'a Names,
    mentioned: &'a HashSet<String>,
    budget: &'a Budget,
    /// The types of the unset messages around the current field.
    unset: Vec<String>,
}

impl TreeReader<'_> {
    fn message(&mut self, name: &str, bytes: &[u8]) -> Result<Node, Error> {
        self.budget.enter(self.input.path.depth())?;
        let layout = self.input.layouts.usable(name, &self.input.path)?;
        let values = self.input.values(&layout, bytes)?;
        let names = self.names;
        let message = names.resolve(&format!(".{name}"), "");
        let message = message.and_then(|(_, known)| known.definition.message());
        let declared = message.into_iter().flat_map(|message| message.all_fields());
        let declared: HashMap<_, _> = declared.map(|(_, it)| (it.name.as_str(), it)).collect();
        let mut fields = Vec::new();
        for (slot, values) in layout.slots.iter().zip(&values) {
            let declared = declared.get(slot.name.as_str());
            self.input.path.enter(&slot.name);
            let (presence, node) = match &slot.form {
                Form::One(of) if slot.has_presence && values.is_empty() => {
                    let default = declared.and_then(|it| it.default.as_deref());
                    (Presence::Unset, self.unset_field(&slot.name, of, default)?)
                }
                Form::One(_) if slot.has_presence => (Presence::Set, self.field(slot, values)?),
                _ => (Presence::Implicit, self.field(slot, values)?),
            };
            self.input.path.leave();
            let tags = declared.map(|it| tags::of_field(it)).unwrap_or_default();
            let mut field = self.budget.field(name, &slot.name, tags, node)?;
            field.presence = presence;
            fields.push(field);
        }
        let meaning = match name.strip_prefix("google.protobuf.").filter(|_| layout.is_well_known) {
            Some("Timestamp") => Meaning::Timestamp,
            Some("Duration") => Meaning::Duration,
            Some("Struct" | "ListValue" | "Value") => Meaning::Wrapper,
            _ if layout.is_well_known && is_wrapper(name) => Meaning::Wrapper,
            _ => Meaning::Plain,
        };
        Ok(Node { meaning, ..Node::from(Value::Record(fields)) })
    }

    fn unset_field(&mut self, name: &str, of: &Type, default: Option<&str>) -> Result<Node, Error> {
        if let Some(message) = of.message() {
            let is_open = self.unset.iter().any(|open| open == message);
            if is_open || is_wrapper(message) || !self.mentioned.contains(name) {
                return Ok(Value::Null.into());
            }
            self.unset.push(message.to_owned());
            let node = self.message(message, &[]);
            self.unset.pop();
            return node;
        }
        let zero = self.value(of, None)?;
        let Some(text) = default else { return Ok(zero) };
        self.budget.spend(text.len())?;
        let value = match (of, zero.value) {
            (Type::Enum(of), _) => {
                let constant = of.constants.iter().find(|it| it.name == text);
                constant.map(|it| Value::Int(it.number.into()))
            }
            (_, Value::Bool(_)) => text.parse().ok().map(Value::Bool),
            (_, Value::Int(_)) => text.parse().ok().map(Value::Int),
            (_, Value::UInt(_)) => text.parse().ok().map(Value::UInt),
            (_, Value::Double(_)) => text.parse().ok().map(Value::Double),
            (_, Value::Bytes(_)) => Some(Value::Bytes(text.into())),
            _ => Some(Value::Text(text.to_owned())),
        };
        match value {
            None if self.mentioned.contains(name) => {
                Err(self.input.error(format!("rules cannot read the default {text}")))
            }
            value => Ok(value.unwrap_or(Value::Null).into()),
        }
    }

    fn field(&mut self, slot: &Slot, values: &[Raw<'_>]) -> Result<Node, Error> {
        match &slot.form {
            Form::One(Type::Message(name) | Type::Group(name)) => {
                self.message(name, &merged(values))
            }
            Form::One(of) => self.value(of, values.last().copied()),
            Form::Many(of) => {
                let mut items = Vec::new();
                for raw in unpacked(of, values).ok_or_else(|| invalid("a value is truncated"))? {
                    items.push(self.value(of, Some(raw))?);
                }
                Ok(Value::List(items).into())
            }
            Form::Map(key_type, value_type) => {
                let mut entries = Vec::new();
                for entry in values {
                    let Raw::Bytes(bytes) = entry else { continue };
                    let [key, value] = self.input.entry(bytes)?;
                    // Confluent's field rules do not pass a map's tags on to its scalars.
                    let node = Node { primitive: None, ..self.value(value_type, value)? };
                    entries.push((self.value(key_type, key)?.value, node));
                }
                Ok(Value::Map(entries).into())
            }
        }
    }

    /// Reads one value; none stands for the type's default.
    fn value(&mut self, of: &Type, raw: Option<Raw<'_>>) -> Result<Node, Error> {
        self.budget.enter(0)?;
        let node = match (of, raw) {
            (Type::Message(name) | Type::Group(name), Some(Raw::Bytes(it) | Raw::Group(it))) => {
                return self.message(name, it);
            }
            (Type::Message(name), None) => return self.message(name, &[]),
            (Type::Enum(_), Some(Raw::Number(number))) => {
                Some(Node::from(Value::Int((number as i32).into())))
            }
            (Type::Enum(of), None) => {
                Some(Value::Int(of.constants.first().map_or(0, |it| it.number.into())).into())
            }
            (Type::Scalar(word), raw) => {
                scalar(word, raw.unwrap_or_else(|| scalars::default(word)))
            }
            _ => None,
        };
        node.ok_or_else(|| self.input.error("the value has the wrong wire type"))
    }
}

fn is_wrapper(message: &str) -> bool {
    message.strip_prefix("google.protobuf.").is_some_and(|it| special::WRAPPERS.contains(&it))
}

fn scalar(word: &str, raw: Raw<'_>) -> Option<Node> {
    let integer = if word.ends_with("64") { "LONG" } else { "INT" };
    let (name, value) = match (word, raw) {
        ("bool", Raw::Number(value)) => ("BOOLEAN", Value::Bool(value != 0)),
        ("float", Raw::Fixed32(it)) => ("FLOAT", Value::Double(f32::from_le_bytes(it).into())),
        ("double", Raw::Fixed64(it)) => ("DOUBLE", Value::Double(f64::from_le_bytes(it))),
        ("bytes", Raw::Bytes(it)) => ("BYTES", Value::Bytes(it.to_vec())),
        ("string", Raw::Bytes(it)) => ("STRING", Value::Text(std::str::from_utf8(it).ok()?.into())),
        ("uint32" | "uint64" | "fixed32" | "fixed64", _) => {
            (integer, Value::UInt(scalars::integer(word, raw)?.try_into().ok()?))
        }
        _ => (integer, Value::Int(scalars::integer(word, raw)?.try_into().ok()?)),
    };
    Some(Node { primitive: Some(name), ..Node::from(value) })
}

fn write_message(layouts: &Layouts<'_>, name: &str, value: &Value) -> Result<Vec<u8>, Error> {
    let layout = layouts.usable(name, &Path::default())?;
    let Value::Record(fields) = value else { return Err(misfit(name)) };
    let mut out = Vec::new();
    for (slot, field) in layout.slots.iter().zip(fields) {
        let (name, start) = (field.full_name.as_str(), out.len());
        match (&slot.form, &field.node.value) {
            _ if field.presence == Presence::Unset => {}
            (Form::Many(of), Value::List(items)) if slot.is_packed && is_number(of) => {
                let mut packed = Vec::new();
                for item in items {
                    packed.extend(scalar_bytes(of, &item.value).ok_or_else(|| misfit(name))?);
                }
                write_bytes(&mut out, slot.number, &packed);
            }
            (Form::Many(of), Value::List(items)) => {
                for item in items {
                    write_value(layouts, slot.number, of, &item.value, name, &mut out)?;
                }
            }
            (Form::Map(key_type, value_type), Value::Map(entries)) => {
                for (key, node) in entries {
                    let mut entry = Vec::new();
                    write_value(layouts, 1, key_type, key, name, &mut entry)?;
                    write_value(layouts, 2, value_type, &node.value, name, &mut entry)?;
                    write_bytes(&mut out, slot.number, &entry);
                }
            }
            (Form::One(of), value) => write_value(layouts, slot.number, of, value, name, &mut out)?,
            _ => return Err(misfit(name)),
        }
        // A zero was written only to check its type.
        if !field.is_set() {
            out.truncate(start);
        }
    }
    Ok(out)
}

fn write_value(
    layouts: &Layouts<'_>,
    number: u32,
    of: &Type,
    value: &Value,
    field: &str,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    let scalar = || scalar_bytes(of, value).ok_or_else(|| misfit(field));
    match of {
        Type::Message(name) => write_bytes(out, number, &write_message(layouts, name, value)?),
        Type::Group(name) => write_group(out, number, &write_message(layouts, name, value)?),
        _ if is_number(of) => {
            write_key(out, number, scalars::wire_type(keyword(of)));
            out.extend(scalar()?);
        }
        _ => write_bytes(out, number, &scalar()?),
    }
    Ok(())
}

/// The scalar type that has the same encoding.
fn keyword(of: &Type) -> &str {
    match of {
        Type::Scalar(word) => word,
        Type::Enum(_) => "int32",
        Type::Message(_) | Type::Group(_) => "bytes",
    }
}

fn is_number(of: &Type) -> bool {
    !matches!(keyword(of), "string" | "bytes")
}

fn scalar_bytes(of: &Type, value: &Value) -> Option<Vec<u8>> {
    match (keyword(of), value) {
        ("string", Value::Text(text)) => Some(text.as_bytes().to_vec()),
        ("bytes", Value::Bytes(bytes)) => Some(bytes.clone()),
        ("bool", Value::Bool(value)) => Some(vec![u8::from(*value)]),
        (word, _) => {
            let mut out = Vec::new();
            scalars::write(word, &Datum::Number(value.as_number()?), &mut out).map(|()| out)
        }
    }
}
