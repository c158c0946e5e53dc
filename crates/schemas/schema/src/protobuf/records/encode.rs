//! Writes messages in their binary form.

use std::borrow::Cow;
use std::collections::HashSet;

use super::layout::{Form, Layout, Layouts, Slot, Type};
use super::scalars::{self, wire_type};
use super::special;
use crate::error::Path;
use crate::limits::MAX_RECORD_LEVELS;
use crate::protobuf::binary::{WireType, write_bytes, write_group, write_key, write_number};
use crate::protobuf::elements::Enum;
use crate::typed::{Datum, Fields, is_same_name};
use crate::{Error, Style};

pub(super) struct Writer<'a> {
    pub(super) layouts: Layouts<'a>,
    pub(super) path: Path,
    pub(super) style: Style,
    /// Whether the datum is a Rust value rather than JSON.
    pub(super) is_typed: bool,
}

impl Writer<'_> {
    pub(super) fn error(&self, what: impl Into<String>) -> Error {
        Error::in_record(&self.path, what)
    }

    pub(super) fn message(&mut self, name: &str, datum: &Datum) -> Result<Vec<u8>, Error> {
        if self.path.depth() > MAX_RECORD_LEVELS {
            return Err(Error::TooLarge {
                what: "levels of nesting in a record",
                limit: MAX_RECORD_LEVELS,
            });
        }
        let layout = self.layouts.usable(name, &self.path)?;
        if let Some(bytes) = special::from_datum(self, name, &layout, datum)? {
            return Ok(bytes);
        }
        let Some(object) = datum.as_object() else {
            let what = format!("expected an object for message '{name}', found {}", datum.kind());
            return Err(self.error(what));
        };
        let object = self.without_oneofs(&layout, object)?;
        if let Some(unknown) = object.keys().find(|name| !layout.names.contains(*name)) {
            return Err(self.error(format!("message '{name}' has no field '{unknown}'")));
        }
        let mut out = Vec::new();
        let mut oneofs = HashSet::new();
        for slot in &layout.slots {
            // The name in the schema may be that of another field in JSON.
            let own_name = Some(&slot.name).filter(|name| !layout.json_names.contains(*name));
            let by_own_name = own_name.and_then(|name| object.get(name));
            let value = object.get(&slot.json_name);
            if value.is_some() && by_own_name.is_some() {
                return Err(self.error(format!("field '{}' is set twice", slot.name)));
            }
            let value = value.or(by_own_name);
            let Some(value) = value.filter(|value| is_set(slot, value)) else {
                if slot.is_required {
                    return Err(self.error(format!("field '{}' is missing", slot.name)));
                }
                continue;
            };
            if let Some(oneof) = &slot.oneof
                && !oneofs.insert(oneof)
            {
                return Err(self.error(format!("more than one field of oneof '{oneof}' is set")));
            }
            self.path.enter(&slot.name);
            self.field(slot, value, &mut out)?;
            self.path.leave();
        }
        Ok(out)
    }

    /// Replaces each enum that stands for a oneof with the field that its variant names.
    fn without_oneofs<'d>(
        &self,
        layout: &Layout,
        object: &'d Fields,
    ) -> Result<Cow<'d, Fields>, Error> {
        let mut fields = Cow::Borrowed(object);
        for (oneof, value) in
            object.iter().filter(|it| self.is_typed && !layout.names.contains(it.0))
        {
            let slots = || layout.slots.iter().filter(|slot| slot.oneof.as_ref() == Some(oneof));
            if slots().next().is_none() {
                continue;
            }
            fields.to_mut().swap_remove(oneof);
            let (variant, value) = match (value, value.as_variant()) {
                (Datum::Null, _) => continue,
                (Datum::Symbol(name), _) => (*name, Datum::from_iter([])),
                (_, Some((name, value))) => (name.as_str(), value.clone()),
                _ => return Err(self.error(format!("expected an enum for oneof '{oneof}'"))),
            };
            let Some(slot) = slots().find(|slot| is_same_name(variant, &slot.name)) else {
                return Err(self.error(format!("oneof '{oneof}' has no field '{variant}'")));
            };
            if fields.to_mut().insert(slot.json_name.clone(), value).is_some() {
                return Err(self.error(format!("field '{}' is set twice", slot.name)));
            }
        }
        Ok(fields)
    }

    pub(super) fn field(
        &mut self,
        slot: &Slot,
        datum: &Datum,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        match &slot.form {
            Form::One(of) => {
                let value = self.value(of, datum)?;
                let is_default = match of {
                    Type::Message(_) | Type::Group(_) => false,
                    _ => {
                        value.iter().all(|&byte| byte == 0)
                            && (kind_of(of) != WireType::Bytes || value.is_empty())
                    }
                };
                if slot.has_presence || !is_default {
                    write_field(out, slot.number, of, &value);
                }
            }
            Form::Many(of) => {
                let what = || self.error(format!("expected an array, found {}", datum.kind()));
                let values = datum.as_array().ok_or_else(what)?;
                let mut packed = Vec::new();
                for (at, datum) in values.iter().enumerate() {
                    self.path.enter_index(at);
                    let value = self.value(of, datum)?;
                    self.path.leave();
                    if slot.is_packed && kind_of(of) != WireType::Bytes {
                        packed.extend(value);
                    } else {
                        write_field(out, slot.number, of, &value);
                    }
                }
                if !packed.is_empty() {
                    write_bytes(out, slot.number, &packed);
                }
            }
            Form::Map(key, value) => {
                let what = || self.error(format!("expected an object, found {}", datum.kind()));
                let fields = datum.as_object().ok_or_else(what)?;
                for (name, datum) in fields {
                    self.path.enter(name);
                    let entry = self.entry(key, value, name, datum)?;
                    self.path.leave();
                    write_bytes(out, slot.number, &entry);
                }
            }
        }
        Ok(())
    }

    fn entry(
        &mut self,
        key: &Type,
        value: &Type,
        name: &str,
        datum: &Datum,
    ) -> Result<Vec<u8>, Error> {
        let is_bool = matches!(key, Type::Scalar(word) if word == "bool");
        let name = match name {
            "true" | "false" if is_bool => Datum::Bool(name == "true"),
            _ => Datum::Text(name.to_owned()),
        };
        let mut entry = Vec::new();
        write_field(&mut entry, 1, key, &self.value(key, &name)?);
        write_field(&mut entry, 2, value, &self.value(value, datum)?);
        Ok(entry)
    }

    /// The bytes of one value, without its key and length.
    fn value(&mut self, of: &Type, datum: &Datum) -> Result<Vec<u8>, Error> {
        match of {
            Type::Message(name) | Type::Group(name) => self.message(name, datum),
            Type::Enum(of) => self.enumeration(of, datum),
            Type::Scalar(word) => {
                let bytes = if self.is_typed && word == "bytes" { datum.to_bytes() } else { None };
                let value = bytes.or_else(|| scalars::from_datum(word, datum));
                value.ok_or_else(|| {
                    self.error(format!("expected a value of type {word}, found {}", short(datum)))
                })
            }
        }
    }

    fn enumeration(&self, of: &Enum, datum: &Datum) -> Result<Vec<u8>, Error> {
        if of.name == "NullValue" && *datum == Datum::Null {
            return Ok(vec![0]);
        }
        let Some(name) = datum.as_text() else {
            let what = format!("expected a value of enum '{}', found {}", of.name, datum.kind());
            return scalars::from_datum("int32", datum).ok_or_else(|| self.error(what));
        };
        let constant = of.constants.iter().find(|constant| constant.name == name);
        let what = || self.error(format!("enum '{}' has no value '{name}'", of.name));
        let mut out = Vec::new();
        write_number(&mut out, i64::from(constant.ok_or_else(what)?.number).cast_unsigned());
        Ok(out)
    }
}

/// Null means that a field is not set, unless null is a valid value of its type.
fn is_set(slot: &Slot, value: &Datum) -> bool {
    let takes_null = match &slot.form {
        Form::One(Type::Message(name)) => name == "google.protobuf.Value",
        Form::One(Type::Enum(of)) => of.name == "NullValue",
        _ => false,
    };
    *value != Datum::Null || takes_null
}

fn short(datum: &Datum) -> String {
    let text = datum.to_string();
    if text.len() > 40 { datum.kind().to_owned() } else { text }
}

fn kind_of(of: &Type) -> WireType {
    match of {
        Type::Message(_) | Type::Group(_) => WireType::Bytes,
        Type::Enum(_) => WireType::Number,
        Type::Scalar(word) => wire_type(word),
    }
}

fn write_field(out: &mut Vec<u8>, number: u32, of: &Type, value: &[u8]) {
    if matches!(of, Type::Group(_)) {
        return write_group(out, number, value);
    }
    if kind_of(of) == WireType::Bytes {
        return write_bytes(out, number, value);
    }
    write_key(out, number, kind_of(of));
    out.extend(value);
}
