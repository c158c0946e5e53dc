//! Reads binary messages into JSON.

use std::borrow::Cow;

use smallvec::SmallVec;

use super::layout::{Form, Layout, Layouts, Slot, Type};
use super::{scalars, special};
use crate::error::Path;
use crate::json::{Members, write_i64, write_text};
use crate::limits::{MAX_RECORD_BYTES, MAX_RECORD_LEVELS};
use crate::protobuf::binary::{Fields, Raw, number};
use crate::protobuf::elements::Enum;
use crate::{Error, Style};

/// The values that a message has for one field.
pub(super) type Occurrences<'m> = SmallVec<Raw<'m>, 1>;

/// Why a message is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Show(Style),
    /// Only the verdict of Protobuf's parser counts: required fields must be set, and well-known
    /// messages are messages like any other.
    Check,
}

pub(super) struct Reader<'a> {
    pub(super) layouts: Layouts<'a>,
    pub(super) path: Path,
    pub(super) purpose: Purpose,
}

impl Reader<'_> {
    pub(super) fn error(&self, what: impl Into<String>) -> Error {
        Error::in_record(&self.path, what)
    }

    /// A check writes no JSON.
    fn is_check(&self) -> bool {
        self.purpose == Purpose::Check
    }

    fn punctuate(&self, out: &mut String, sign: char) {
        if !self.is_check() {
            out.push(sign);
        }
    }

    pub(super) fn message(
        &mut self,
        name: &str,
        bytes: &[u8],
        out: &mut String,
    ) -> Result<(), Error> {
        if self.path.depth() > MAX_RECORD_LEVELS {
            return Err(Error::TooLarge {
                what: "levels of nesting in a record",
                limit: MAX_RECORD_LEVELS,
            });
        }
        if out.len() > MAX_RECORD_BYTES {
            let what = "bytes of a record as JSON";
            return Err(Error::TooLarge { what, limit: MAX_RECORD_BYTES });
        }
        let layout = self.layouts.usable(name, &self.path)?;
        let values = self.values(&layout, bytes)?;
        if special::to_json(self, name, &layout, &values, out)? {
            return Ok(());
        }
        let mut separator = '{';
        for (slot, values) in layout.slots.iter().zip(&values) {
            if values.is_empty() && slot.is_required && self.purpose == Purpose::Check {
                return Err(self.error(format!("required field '{}' is missing", slot.name)));
            }
            let is_one = matches!(slot.form, Form::One(_));
            if values.is_empty() && (self.is_check() || (slot.has_presence && is_one)) {
                continue;
            }
            if !self.is_check() {
                out.push(separator);
                separator = ',';
                write_text(out, &slot.json_name);
                out.push(':');
            }
            self.path.enter(&slot.name);
            self.field(slot, values, out)?;
            self.path.leave();
        }
        if !self.is_check() {
            out.push_str(if separator == '{' { "{}" } else { "}" });
        }
        Ok(())
    }

    /// The values of each field; of a oneof only the last field that was set has any.
    pub(super) fn values<'m>(
        &self,
        layout: &Layout,
        bytes: &'m [u8],
    ) -> Result<Vec<Occurrences<'m>>, Error> {
        let slots = &layout.slots;
        let mut values: Vec<Occurrences<'m>> = slots.iter().map(|_| SmallVec::new()).collect();
        let mut last: Members<'_, usize> = Members::default();
        let mut next = 0;
        for field in Fields::new(bytes) {
            let (number, raw) =
                field.ok_or_else(|| self.error("the bytes are not a valid Protobuf message"))?;
            // Writers put the fields in the order of their numbers.
            let is_next = slots.get(next).is_some_and(|slot| slot.number == number);
            let search = || slots.binary_search_by_key(&number, |slot| slot.number).ok();
            let Some(at) = is_next.then_some(next).or_else(search) else { continue };
            next = at + 1;
            // A value with another wire type counts as an unknown field.
            if !slots[at].form.accepts(raw) {
                continue;
            }
            if let Some(oneof) = &slots[at].oneof {
                last.insert(oneof.as_str().into(), at);
            }
            values[at].push(raw);
        }
        for (at, slot) in slots.iter().enumerate() {
            if slot.oneof.as_ref().is_some_and(|oneof| last.get(oneof) != Some(&at)) {
                values[at].clear();
            }
        }
        Ok(values)
    }

    pub(super) fn field(
        &mut self,
        slot: &Slot,
        values: &[Raw<'_>],
        out: &mut String,
    ) -> Result<(), Error> {
        match &slot.form {
            Form::One(Type::Message(name) | Type::Group(name)) => {
                self.message(name, &merged(values), out)
            }
            Form::One(of) => self.value(of, values.last().copied(), out),
            Form::Many(of) => {
                let values = unpacked(of, values);
                let values = values.ok_or_else(|| self.error("the last value is truncated"))?;
                self.punctuate(out, '[');
                for (at, raw) in values.into_iter().enumerate() {
                    if at > 0 {
                        self.punctuate(out, ',');
                    }
                    self.path.enter_index(at);
                    self.value(of, Some(raw), out)?;
                    self.path.leave();
                }
                self.punctuate(out, ']');
                Ok(())
            }
            Form::Map(key, value) => self.map(key, value, values, out),
        }
    }

    fn map(
        &mut self,
        key: &Type,
        value: &Type,
        entries: &[Raw<'_>],
        out: &mut String,
    ) -> Result<(), Error> {
        let mut fields = indexmap::IndexMap::new();
        for entry in entries {
            let Raw::Bytes(bytes) = entry else { continue };
            let [key_raw, value_raw] = self.entry(bytes)?;
            let mut name = String::new();
            self.shown(key, key_raw, &mut name)?;
            // Keys are strings in JSON, whatever they are in the message.
            if !name.starts_with('"') {
                name = format!("\"{name}\"");
            }
            let mut text = String::new();
            self.path.enter(name.trim_matches('"'));
            self.value(value, value_raw, &mut text)?;
            self.path.leave();
            if !self.is_check() {
                fields.insert(name, text);
            }
        }
        if self.is_check() {
            return Ok(());
        }
        let fields: Vec<_> = fields.iter().map(|(name, value)| format!("{name}:{value}")).collect();
        out.push('{');
        out.push_str(&fields.join(","));
        out.push('}');
        Ok(())
    }

    /// The key and the value in an entry of a map.
    pub(super) fn entry<'m>(&self, bytes: &'m [u8]) -> Result<[Option<Raw<'m>>; 2], Error> {
        let (mut key, mut value) = (None, None);
        for field in Fields::new(bytes) {
            match field.ok_or_else(|| self.error("the bytes are not a valid map entry"))? {
                (1, raw) => key = Some(raw),
                (2, raw) => value = Some(raw),
                _ => {}
            }
        }
        Ok([key, value])
    }

    /// Writes or checks one value; none stands for the type's default.
    fn value(&mut self, of: &Type, raw: Option<Raw<'_>>, out: &mut String) -> Result<(), Error> {
        let is_valid = self.is_check()
            && match (of, raw) {
                (Type::Scalar(word), Some(raw)) => scalars::is_valid(word, raw),
                (Type::Enum(_), Some(Raw::Number(_))) => true,
                _ => false,
            };
        if is_valid { Ok(()) } else { self.shown(of, raw, out) }
    }

    /// As [`Self::value`], but a scalar is always written.
    fn shown(&mut self, of: &Type, raw: Option<Raw<'_>>, out: &mut String) -> Result<(), Error> {
        match (of, raw) {
            (
                Type::Message(name) | Type::Group(name),
                Some(Raw::Bytes(bytes) | Raw::Group(bytes)),
            ) => self.message(name, bytes, out),
            (Type::Message(name), None) => self.message(name, &[], out),
            (Type::Enum(of), Some(Raw::Number(number))) => {
                // Negative numbers are sign-extended to 64 bits, so the upper bits can be dropped.
                #[allow(clippy::cast_possible_truncation)]
                enumeration(of, number as i32, out);
                Ok(())
            }
            (Type::Enum(of), None) => {
                enumeration(of, of.constants.first().map_or(0, |first| first.number), out);
                Ok(())
            }
            (Type::Scalar(word), raw) => {
                let written =
                    scalars::to_json(word, raw.unwrap_or_else(|| scalars::default(word)), out);
                written.ok_or_else(|| self.error(format!("the value is not encoded as {word}")))
            }
            _ => Err(self.error("the value has the wrong wire type")),
        }
    }
}

/// Merges several occurrences of a message field.
pub(super) fn merged<'m>(values: &[Raw<'m>]) -> Cow<'m, [u8]> {
    if let [Raw::Bytes(only) | Raw::Group(only)] = *values {
        return Cow::Borrowed(only);
    }
    let parts = values.iter().filter_map(|raw| match raw {
        Raw::Bytes(bytes) | Raw::Group(bytes) => Some(*bytes),
        _ => None,
    });
    Cow::Owned(parts.collect::<Vec<_>>().concat())
}

fn enumeration(of: &Enum, number: i32, out: &mut String) {
    match of.constants.iter().find(|constant| constant.number == number) {
        // The one constant of this enum is null itself.
        Some(constant) if of.name == "NullValue" && constant.name == "NULL_VALUE" => {
            out.push_str("null");
        }
        Some(constant) => write_text(out, &constant.name),
        None => write_i64(out, number.into()),
    }
}

/// The values of a repeated field, which may be packed; `None` if a packed value is truncated.
pub(super) fn unpacked<'m>(of: &Type, values: &[Raw<'m>]) -> Option<Vec<Raw<'m>>> {
    let word = match of {
        Type::Message(_) | Type::Group(_) => return Some(values.to_vec()),
        Type::Enum(_) => "int32",
        Type::Scalar(word) if word == "string" || word == "bytes" => return Some(values.to_vec()),
        Type::Scalar(word) => word,
    };
    let mut all = Vec::with_capacity(values.len());
    for value in values {
        let &Raw::Bytes(mut bytes) = value else {
            all.push(*value);
            continue;
        };
        while !bytes.is_empty() {
            all.push(match scalars::default(word) {
                Raw::Number(_) => Raw::Number(number(&mut bytes)?),
                Raw::Fixed32(_) => Raw::Fixed32(bytes.split_off(..4)?.try_into().ok()?),
                _ => Raw::Fixed64(bytes.split_off(..8)?.try_into().ok()?),
            });
        }
    }
    Some(all)
}
