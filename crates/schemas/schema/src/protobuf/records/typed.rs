//! Reads binary messages for Rust values.

use super::layout::{Form, Layout, Layouts, Slot, Type};
use super::to_json::{Occurrences, Purpose, Reader, merged, unpacked};
use super::{scalars, special};
use crate::error::Path;
use crate::protobuf::Schema;
use crate::protobuf::binary::Raw;
use crate::protobuf::elements::Enum;
use crate::typed::{Budget, Datum, Decoded, DecodedField};
use crate::{Error, Style};

impl Schema {
    /// Decodes the message with this full name.
    pub fn decode(&self, message: &str, record: &[u8]) -> Result<Decoded, Error> {
        let (layouts, path) = (Layouts::new(self), Path::default());
        let input = Reader { layouts, path, purpose: Purpose::Show(Style::Readable) };
        Decoder { input, budget: Budget::default() }.message(message, record)
    }
}

struct Decoder<'a> {
    input: Reader<'a>,
    budget: Budget,
}

impl Decoder<'_> {
    fn message(&mut self, name: &str, bytes: &[u8]) -> Result<Decoded, Error> {
        let layout = self.input.layouts.usable(name, &self.input.path)?;
        let values = self.input.values(&layout, bytes)?;
        let well_known = name.strip_prefix("google.protobuf.").filter(|_| layout.is_well_known);
        if well_known.is_some_and(|name| special::WRAPPERS.contains(&name)) {
            return self.field(&layout.slots[0], &values[0]);
        }
        let mut text = String::new();
        if !special::to_json(&mut self.input, name, &layout, &values, &mut text)? {
            return self.fields(&layout, &values);
        }
        self.budget.spend(&self.input.path, text.len())?;
        let readable = Decoded::of(Datum::parse(&text)?, |key| Some(special::snake(key)));
        let number = |at| i128::from(special::last_number(&values, at));
        Ok(match well_known {
            Some("Timestamp") if number(1) % 1_000_000 == 0 => {
                let ms = Decoded::Int(number(0) * 1_000 + number(1) / 1_000_000);
                readable.or(ms).or(self.fields(&layout, &values)?)
            }
            Some("Timestamp" | "Duration") | None => readable.or(self.fields(&layout, &values)?),
            Some(_) => readable,
        })
    }

    fn fields(&mut self, layout: &Layout, values: &[Occurrences<'_>]) -> Result<Decoded, Error> {
        let mut fields = Vec::new();
        for (slot, values) in layout.slots.iter().zip(values) {
            if values.is_empty() && slot.has_presence && matches!(slot.form, Form::One(_)) {
                continue;
            }
            self.budget.spend(&self.input.path, size_of::<DecodedField>() + 2 * slot.name.len())?;
            self.input.path.enter(&slot.name);
            fields.push(DecodedField {
                key: slot.json_name.clone(),
                proto_name: Some(slot.name.clone()),
                oneof: slot.oneof.clone(),
                value: self.field(slot, values)?,
            });
            self.input.path.leave();
        }
        Ok(Decoded::Object(fields))
    }

    fn field(&mut self, slot: &Slot, values: &[Raw<'_>]) -> Result<Decoded, Error> {
        match &slot.form {
            Form::One(Type::Message(name) | Type::Group(name)) => {
                self.message(name, &merged(values))
            }
            Form::One(of) => self.value(of, values.last().copied()),
            Form::Many(of) => {
                let values = unpacked(of, values);
                let values =
                    values.ok_or_else(|| self.input.error("the last value is truncated"))?;
                let items = values.into_iter().map(|raw| self.value(of, Some(raw)));
                items.collect::<Result<_, _>>().map(Decoded::Array)
            }
            Form::Map(key_type, value_type) => {
                let mut entries = Vec::new();
                for entry in values {
                    let Raw::Bytes(bytes) = entry else { continue };
                    let [key, value] = self.input.entry(bytes)?;
                    let key = match self.value(key_type, key)? {
                        Decoded::Bool(key) => key.to_string(),
                        Decoded::Int(key) => key.to_string(),
                        key => key.untyped_text().unwrap_or_default(),
                    };
                    entries.push(DecodedField::new(&key, self.value(value_type, value)?));
                }
                Ok(Decoded::Object(entries))
            }
        }
    }

    /// Reads one value; none stands for the type's default.
    fn value(&mut self, of: &Type, raw: Option<Raw<'_>>) -> Result<Decoded, Error> {
        self.budget.spend(&self.input.path, 0)?;
        match (of, raw) {
            (Type::Message(name) | Type::Group(name), Some(Raw::Bytes(it) | Raw::Group(it))) => {
                self.message(name, it)
            }
            (Type::Message(name), None) => self.message(name, &[]),
            (Type::Enum(of), Some(Raw::Number(number))) => self.constant(of, number as i32),
            (Type::Enum(of), None) => {
                self.constant(of, of.constants.first().map_or(0, |it| it.number))
            }
            (Type::Scalar(word), raw) => {
                let value = scalars::decode(word, raw.unwrap_or_else(|| scalars::default(word)));
                value.ok_or_else(|| self.input.error(format!("the value is not encoded as {word}")))
            }
            _ => Err(self.input.error("the value has the wrong wire type")),
        }
    }

    fn constant(&mut self, of: &Enum, number: i32) -> Result<Decoded, Error> {
        let value = Decoded::Int(number.into());
        Ok(match of.constants.iter().find(|constant| constant.number == number) {
            Some(it) if of.name == "NullValue" && it.name == "NULL_VALUE" => Decoded::Null,
            Some(it) => {
                self.budget.spend(&self.input.path, it.name.len())?;
                Decoded::Text(it.name.clone()).or(value)
            }
            None => value,
        })
    }
}
