//! Writes messages in their binary form.

use std::borrow::Cow;

use super::layout::{Form, Layout, Layouts, Slot, Type};
use super::scalars::{self, wire_type};
use super::special;
use crate::error::Path;
use crate::json::Members;
use crate::limits::MAX_RECORD_LEVELS;
use crate::protobuf::binary::{WireType, write_bytes, write_group, write_key, write_number};
use crate::protobuf::elements::Enum;
use crate::typed::{Datum, Fields, is_same_name};
use crate::{Error, Style};

/// The room that a field gets at first.
const FIELD_BYTES: usize = 16;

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

    pub(super) fn message(&mut self, name: &str, datum: &Datum<'_>) -> Result<Vec<u8>, Error> {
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
        let mut out = Vec::with_capacity(object.len() * FIELD_BYTES);
        let mut oneofs: Members<'_, ()> = Members::default();
        for (at, slot) in layout.slots.iter().enumerate() {
            let by_own_name = slot.has_two_names.then(|| object.get_near(at, &slot.name)).flatten();
            let value = object.get_near(at, &slot.json_name);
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
            if let Some(oneof) = &slot.oneof {
                if oneofs.contains_key(oneof) {
                    let what = format!("more than one field of oneof '{oneof}' is set");
                    return Err(self.error(what));
                }
                oneofs.insert(oneof.as_str().into(), ());
            }
            self.path.enter(&slot.name);
            self.field(slot, value, &mut out)?;
            self.path.leave();
        }
        Ok(out)
    }

    /// Replaces each enum that stands for a oneof with the field that its variant names.
    fn without_oneofs<'d, 'a>(
        &self,
        layout: &Layout,
        object: &'d Fields<'a>,
    ) -> Result<Cow<'d, Fields<'a>>, Error> {
        let is_oneof = |name: &str| {
            !layout.names.contains(name)
                && layout.slots.iter().any(|slot| slot.oneof.as_deref() == Some(name))
        };
        if !self.is_typed || !object.keys().any(is_oneof) {
            return Ok(Cow::Borrowed(object));
        }
        let mut fields: Fields<'a> =
            object.clone().into_iter().filter(|(name, _)| !is_oneof(name)).collect();
        for (oneof, value) in object.iter().filter(|(name, _)| is_oneof(name)) {
            let (variant, value) = match (value, value.as_variant()) {
                (Datum::Null, _) => continue,
                (Datum::Symbol(name), _) => (*name, Datum::from_iter([])),
                (_, Some((name, value))) => (name, value.clone()),
                _ => return Err(self.error(format!("expected an enum for oneof '{oneof}'"))),
            };
            let mut slots = layout.slots.iter().filter(|slot| slot.oneof.as_deref() == Some(oneof));
            let Some(slot) = slots.find(|slot| is_same_name(variant, &slot.name)) else {
                return Err(self.error(format!("oneof '{oneof}' has no field '{variant}'")));
            };
            if fields.contains_key(&slot.json_name) {
                return Err(self.error(format!("field '{}' is set twice", slot.name)));
            }
            fields.insert(slot.json_name.clone().into(), value);
        }
        Ok(Cow::Owned(fields))
    }

    pub(super) fn field(
        &mut self,
        slot: &Slot,
        datum: &Datum<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        match &slot.form {
            Form::One(of) => {
                let start = out.len();
                let is_default = self.keyed(slot.number, of, datum, out)?;
                if is_default && !slot.has_presence {
                    out.truncate(start);
                }
            }
            Form::Many(of) => {
                let what = || self.error(format!("expected an array, found {}", datum.kind()));
                let values = datum.as_array().ok_or_else(what)?;
                let mut packed = Vec::new();
                for (at, datum) in values.iter().enumerate() {
                    self.path.enter_index(at);
                    if slot.is_packed && kind_of(of) != WireType::Bytes {
                        self.value(of, datum, &mut packed)?;
                    } else {
                        self.keyed(slot.number, of, datum, out)?;
                    }
                    self.path.leave();
                }
                if !packed.is_empty() {
                    write_bytes(out, slot.number, &packed);
                }
            }
            Form::Map(key, value) => {
                let what = || self.error(format!("expected an object, found {}", datum.kind()));
                let fields = datum.as_object().ok_or_else(what)?;
                for (name, datum) in fields.iter() {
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
        datum: &Datum<'_>,
    ) -> Result<Vec<u8>, Error> {
        let is_bool = matches!(key, Type::Scalar(word) if word == "bool");
        let name = match name {
            "true" | "false" if is_bool => Datum::Bool(name == "true"),
            _ => Datum::Text(name.into()),
        };
        let mut entry = Vec::new();
        self.keyed(1, key, &name, &mut entry)?;
        self.keyed(2, value, datum, &mut entry)?;
        Ok(entry)
    }

    /// Appends one value with its key, and returns whether it is the default of a scalar or an enum.
    fn keyed(
        &mut self,
        number: u32,
        of: &Type,
        datum: &Datum<'_>,
        out: &mut Vec<u8>,
    ) -> Result<bool, Error> {
        match (of, datum.as_text()) {
            (Type::Message(name), _) => write_bytes(out, number, &self.message(name, datum)?),
            (Type::Group(name), _) => write_group(out, number, &self.message(name, datum)?),
            (Type::Scalar(word), Some(text)) if word == "string" => {
                write_bytes(out, number, text.as_bytes());
                return Ok(text.is_empty());
            }
            _ if kind_of(of) == WireType::Bytes => {
                let mut bytes = Vec::new();
                self.value(of, datum, &mut bytes)?;
                write_bytes(out, number, &bytes);
                return Ok(bytes.is_empty());
            }
            _ => {
                write_key(out, number, kind_of(of));
                let start = out.len();
                self.value(of, datum, out)?;
                return Ok(out[start..].iter().all(|byte| *byte == 0));
            }
        }
        Ok(false)
    }

    /// Appends one value, without its key and length.
    fn value(&mut self, of: &Type, datum: &Datum<'_>, out: &mut Vec<u8>) -> Result<(), Error> {
        match of {
            Type::Message(name) | Type::Group(name) => out.extend(self.message(name, datum)?),
            Type::Enum(of) => self.enumeration(of, datum, out)?,
            Type::Scalar(word) => {
                let bytes = if self.is_typed && word == "bytes" { datum.to_bytes() } else { None };
                match bytes {
                    Some(bytes) => out.extend(bytes),
                    None => scalars::write(word, datum, out).ok_or_else(|| {
                        let found = short(datum);
                        self.error(format!("expected a value of type {word}, found {found}"))
                    })?,
                }
            }
        }
        Ok(())
    }

    fn enumeration(&self, of: &Enum, datum: &Datum<'_>, out: &mut Vec<u8>) -> Result<(), Error> {
        if of.name == "NullValue" && datum.is_null() {
            out.push(0);
            return Ok(());
        }
        let Some(name) = datum.as_text() else {
            let what = || format!("expected a value of enum '{}', found {}", of.name, datum.kind());
            return scalars::write("int32", datum, out).ok_or_else(|| self.error(what()));
        };
        let constant = of.constants.iter().find(|constant| constant.name == name);
        let what = || self.error(format!("enum '{}' has no value '{name}'", of.name));
        write_number(out, i64::from(constant.ok_or_else(what)?.number).cast_unsigned());
        Ok(())
    }
}

/// Null means that a field is not set, unless null is a valid value of its type.
fn is_set(slot: &Slot, value: &Datum<'_>) -> bool {
    let takes_null = match &slot.form {
        Form::One(Type::Message(name)) => name == "google.protobuf.Value",
        Form::One(Type::Enum(of)) => of.name == "NullValue",
        _ => false,
    };
    !value.is_null() || takes_null
}

fn short(datum: &Datum<'_>) -> String {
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
