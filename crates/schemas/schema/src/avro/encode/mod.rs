//! Writes a record as Avro binary.

mod named;
mod untagged;

use super::binary::put_long;
use super::{Enum, Kind, Record, Schema, TypeId, Types};
use crate::error::Path;
use crate::json::Number;
use crate::limits::{MAX_NESTING, MAX_RECORD_BYTES, MAX_STEPS};
use crate::typed::Datum;
use crate::{Error, Style, base64};

impl Schema {
    /// The binary form of a record. A field that the schema does not have is an error.
    ///
    /// In Avro's JSON encoding a union's value is `null` or an object with the branch's name, and
    /// bytes are a string with a character for each. In readable JSON, fields with a default may be
    /// left out.
    pub fn record_from_json(&self, text: &str, style: Style) -> Result<Vec<u8>, Error> {
        let form = if style == Style::Readable { Form::Readable } else { Form::Standard };
        let datum = Datum::parse(text)?;
        let mut writer = Writer::new(&self.types, form);
        writer.steps_max = MAX_STEPS + 4 * text.len();
        writer.out.reserve(text.len());
        writer.finish(self.top, &datum)
    }

    /// The binary form of a Rust value. An ambiguous union branch is an error.
    pub fn encode(&self, datum: &Datum<'_>) -> Result<Vec<u8>, Error> {
        let mut writer = Writer::new(&self.types, Form::Readable);
        writer.is_typed = true;
        writer.steps_max = MAX_RECORD_BYTES;
        writer.finish(self.top, datum)
    }
}

/// The kind of JSON that is being read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Standard,
    Readable,
    /// A default in the schema: as the standard, but unions have no wrapper.
    Default,
}

pub(super) struct Writer<'a> {
    types: &'a Types,
    out: Vec<u8>,
    path: Path,
    form: Form,
    /// Whether the datum is a Rust value rather than JSON.
    is_typed: bool,
    /// Values that were tried: nested unions and defaults multiply them.
    steps: usize,
    steps_max: usize,
}

impl<'a> Writer<'a> {
    pub(super) fn new(types: &'a Types, form: Form) -> Self {
        let (out, path) = Default::default();
        Self { types, out, path, form, is_typed: false, steps: 0, steps_max: MAX_STEPS }
    }

    pub(super) fn finish(mut self, id: TypeId, datum: &Datum<'_>) -> Result<Vec<u8>, Error> {
        self.value(id, datum)?;
        Ok(self.out)
    }

    fn error(&self, what: impl Into<String>) -> Error {
        Error::in_record(&self.path, what)
    }

    fn mismatch(&self, expected: &str, found: &Datum<'_>) -> Error {
        self.error(format!("expected {expected}, found {}", found.kind()))
    }

    fn long(&mut self, value: i64) {
        put_long(&mut self.out, value);
    }

    fn length(&mut self, length: usize) {
        self.long(i64::try_from(length).unwrap_or(i64::MAX));
    }

    /// Checks that so many more bytes may be written.
    fn check_size(&self, more: usize) -> Result<(), Error> {
        if self.out.len().saturating_add(more) > MAX_RECORD_BYTES {
            return Err(Error::TooLarge { what: "bytes of a record", limit: MAX_RECORD_BYTES });
        }
        Ok(())
    }

    fn value(&mut self, id: TypeId, datum: &Datum<'_>) -> Result<(), Error> {
        self.steps += 1;
        if self.steps > self.steps_max {
            return Err(Error::TooLarge { what: "steps for one record", limit: self.steps_max });
        }
        if self.path.depth() > MAX_NESTING {
            let what = "levels of nesting in a record";
            return Err(Error::TooLarge { what, limit: MAX_NESTING });
        }
        self.check_size(0)?;
        if self.form == Form::Readable && self.logical(id, datum)? {
            return Ok(());
        }
        match &self.types[id].kind {
            Kind::Array(items) => {
                let values = datum.as_array().ok_or_else(|| self.mismatch("an array", datum))?;
                self.items(*items, &values)
            }
            Kind::Map(values) => self.map(*values, datum),
            Kind::Union(branches) if self.form == Form::Standard => self.union(branches, datum),
            Kind::Union(branches) => self.untagged(branches, datum),
            Kind::Record(record) => self.record(record, datum),
            _ => self.primitive(id, datum),
        }
    }

    fn primitive(&mut self, id: TypeId, datum: &Datum<'_>) -> Result<(), Error> {
        match &self.types[id].kind {
            Kind::Null if datum.is_null() => {}
            Kind::Null => return Err(self.mismatch("null", datum)),
            Kind::Boolean => {
                let value = datum.as_bool().ok_or_else(|| self.mismatch("a boolean", datum))?;
                self.out.push(u8::from(value));
            }
            Kind::Int => {
                let value = self.whole(datum, "an int (32-bit integer)")?;
                if i32::try_from(value).is_err() {
                    return Err(self.error(format!("{value} is out of range for a 32-bit int")));
                }
                self.long(value);
            }
            Kind::Long => {
                let value = self.whole(datum, "a long (64-bit integer)")?;
                self.long(value);
            }
            Kind::Float => {
                // The type is a 32-bit float, so the narrowing is intended.
                #[allow(clippy::cast_possible_truncation)]
                let value = self.float(datum)? as f32;
                if value.is_infinite() && datum.as_number().is_some() && datum.is_finite() {
                    return Err(self.error(format!("{datum} is out of range for a 32-bit float")));
                }
                self.out.extend(value.to_le_bytes());
            }
            Kind::Double => {
                let value = self.float(datum)?;
                self.out.extend(value.to_le_bytes());
            }
            Kind::String => {
                let text = datum.as_text().ok_or_else(|| self.mismatch("a string", datum))?;
                self.length(text.len());
                self.out.extend(text.as_bytes());
            }
            Kind::Bytes => {
                let bytes = self.bytes(datum)?;
                self.length(bytes.len());
                self.out.extend(bytes);
            }
            Kind::Fixed(fixed) => {
                let bytes = self.bytes(datum)?;
                if bytes.len() != fixed.size {
                    let (size, length) = (fixed.size, bytes.len());
                    return Err(self.error(format!("expected {size} bytes, found {length}")));
                }
                self.out.extend(bytes);
            }
            Kind::Enum(of) => self.symbol(of, datum)?,
            Kind::Array(_) | Kind::Map(_) | Kind::Union(_) | Kind::Record(_) => {}
        }
        Ok(())
    }

    fn whole(&self, datum: &Datum<'_>, expected: &str) -> Result<i64, Error> {
        match datum.as_number() {
            Some(Number::Int(value)) => Ok(*value),
            // Some languages write 1 as 1.0; up to 2^53 that is exact.
            #[allow(clippy::cast_possible_truncation)]
            Some(number) if number.as_f64().fract() == 0.0 && number.as_f64().abs() < 9e15 => {
                Ok(number.as_f64() as i64)
            }
            Some(_) => Err(self.error(format!("expected {expected}, found {datum}"))),
            None => Err(self.mismatch(expected, datum)),
        }
    }

    fn float(&self, datum: &Datum<'_>) -> Result<f64, Error> {
        match (datum, datum.as_text()) {
            (Datum::Number(Number::Float(value)), _) => Ok(*value),
            (Datum::Number(number), _) => Some(number.as_f64())
                .filter(|value| value.is_finite())
                .ok_or_else(|| self.error("the number is out of range for a double")),
            (_, Some("NaN")) => Ok(f64::NAN),
            (_, Some("Infinity")) => Ok(f64::INFINITY),
            (_, Some("-Infinity")) => Ok(f64::NEG_INFINITY),
            _ => Err(self.mismatch("a number", datum)),
        }
    }

    fn bytes(&self, datum: &Datum<'_>) -> Result<Vec<u8>, Error> {
        if self.is_typed
            && let Some(bytes) = datum.to_bytes()
        {
            return Ok(bytes);
        }
        let text = datum.as_text().ok_or_else(|| self.mismatch("bytes as a string", datum))?;
        if self.form == Form::Readable {
            return base64::decode(text).ok_or_else(|| self.error("expected bytes in Base64"));
        }
        let byte = |c| {
            let what = format!(
                "'{c}' is not a valid byte: characters must be in the range U+0000 to U+00FF"
            );
            u8::try_from(c).map_err(|_| self.error(what))
        };
        text.chars().map(byte).collect()
    }

    fn symbol(&mut self, of: &Enum, datum: &Datum<'_>) -> Result<(), Error> {
        let text =
            datum.as_text().ok_or_else(|| self.mismatch("an enum symbol as a string", datum))?;
        let Some(&position) = of.positions.get(text) else {
            let what = format!("'{text}' is not a symbol of enum '{}'", of.name.full());
            return Err(self.error(what));
        };
        self.length(position);
        Ok(())
    }

    fn items(&mut self, items: TypeId, values: &[Datum<'_>]) -> Result<(), Error> {
        if !values.is_empty() {
            self.length(values.len());
        }
        for (at, value) in values.iter().enumerate() {
            self.path.enter_index(at);
            self.value(items, value)?;
            self.path.leave();
        }
        self.long(0);
        Ok(())
    }

    fn map(&mut self, values: TypeId, datum: &Datum<'_>) -> Result<(), Error> {
        let object = datum.as_object().ok_or_else(|| self.mismatch("an object", datum))?;
        if !object.is_empty() {
            self.length(object.len());
        }
        for (key, value) in object.iter() {
            self.length(key.len());
            self.out.extend(key.as_bytes());
            self.path.enter(key);
            self.value(values, value)?;
            self.path.leave();
        }
        self.long(0);
        Ok(())
    }

    fn union(&mut self, branches: &[TypeId], datum: &Datum<'_>) -> Result<(), Error> {
        let names = branches.iter().map(|branch| self.types[*branch].kind.branch_name());
        let tagged = datum.as_object().filter(|object| object.len() == 1);
        let (name, value) = match (datum, tagged.and_then(|object| object.iter().next())) {
            (Datum::Null, _) => ("null", datum),
            (_, Some(member)) => member,
            _ => {
                let names: Vec<_> = names.filter(|name| name != "null").collect();
                let what = format!(
                    "a union value must be null or an object keyed by its type name, such as \
                     {{\"{}\": …}}; found {}",
                    names.first().map_or("type", String::as_str),
                    datum.kind()
                );
                return Err(self.error(what));
            }
        };
        let Some(position) = branches.iter().position(|id| self.types[*id].kind.is_branch(name))
        else {
            let names = names.collect::<Vec<_>>().join("', '");
            return Err(self.error(format!(
                "'{name}' is not a branch of this union; expected one of '{names}'"
            )));
        };
        self.length(position);
        self.value(branches[position], value)
    }

    fn record(&mut self, record: &Record, datum: &Datum<'_>) -> Result<(), Error> {
        let Some(object) = datum.as_object() else {
            let expected = format!("an object for record '{}'", record.name.full());
            return Err(self.mismatch(&expected, datum));
        };
        let is_unknown = |at: usize, name: &str| {
            record.fields.get(at).is_none_or(|field| field.name != name)
                && !record.positions.contains_key(name)
        };
        if self.form != Form::Default
            && let Some((_, unknown)) =
                object.keys().enumerate().find(|(at, name)| is_unknown(*at, name))
        {
            let name = record.name.full();
            return Err(self.error(format!("record '{name}' has no field '{unknown}'")));
        }
        for (at, field) in record.fields.iter().enumerate() {
            let default = field.default.as_ref().filter(|_| self.form != Form::Standard);
            self.path.enter(&field.name);
            match (object.get_near(at, &field.name), default) {
                (Some(value), _) => self.value(field.kind, value)?,
                (None, Some(default)) => self.default(field.kind, &default.into())?,
                (None, None) => {
                    self.path.leave();
                    let name = record.name.full();
                    let what = format!("field '{}' of record '{name}' is missing", field.name);
                    return Err(self.error(what));
                }
            }
            self.path.leave();
        }
        Ok(())
    }
}
