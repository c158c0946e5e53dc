//! Reads Avro binary for a Rust value.

use super::{Input, Translation};
use crate::avro::encode::{Form, Writer};
use crate::avro::readable::Meaning;
use crate::avro::{Field, Kind, Record, Schema, TypeId, Types};
use crate::typed::{Branch, Budget, Datum, Decoded, DecodedField, is_same_name};
use crate::{Error, Style};

impl Schema {
    /// A record that this schema wrote, as `reader` sees it.
    pub fn decode(&self, reader: &Schema, record: &[u8]) -> Result<Decoded, Error> {
        let input = Translation::new(&self.types, &reader.types, record, Style::Standard);
        let mut decoder = Decoder { input, budget: &mut Budget::default() };
        let value = decoder.value(self.top, reader.top)?;
        decoder.input.end().map(|()| value)
    }
}

struct Decoder<'a> {
    input: Translation<'a>,
    budget: &'a mut Budget,
}

impl Decoder<'_> {
    fn value(&mut self, writer: TypeId, reader: TypeId) -> Result<Decoded, Error> {
        let input = &mut self.input;
        let (writers, readers) = (input.writer, input.reader);
        self.budget.spend(&input.path, 0)?;
        match (&writers[writer].kind, &readers[reader].kind) {
            (Kind::Union(branches), _) => {
                let at = input.take(|bytes| bytes.index(branches.len(), "union branches"))?;
                if std::ptr::eq(writers, readers) {
                    return self.branch(branches[at], reader, branches, at);
                }
                self.value(branches[at], reader)
            }
            (_, Kind::Union(branches)) => {
                let at = input.resolve(writer, reader, branches)?;
                self.branch(writer, reader, branches, at)
            }
            (Kind::Array(written), Kind::Array(read)) => self.array(*written, *read),
            (Kind::Map(written), Kind::Map(read)) => self.map(*written, *read),
            (Kind::Record(written), Kind::Record(read)) => self.record(written, read),
            (Kind::Enum(written), Kind::Enum(read)) => {
                let symbol = input.symbol(written, read)?;
                self.budget.spend(&input.path, symbol.len())?;
                Ok(Decoded::Text(symbol.to_owned()))
            }
            (written, read) => {
                let value = self.primitive(written, read)?;
                self.logical(value, Meaning::of(&writers[writer]), Meaning::of(&readers[reader]))
            }
        }
    }

    fn primitive(&mut self, written: &Kind, read: &Kind) -> Result<Decoded, Error> {
        let input = &mut self.input;
        Ok(match (written, read) {
            (Kind::Null, Kind::Null) => Decoded::Null,
            (Kind::Boolean, Kind::Boolean) => Decoded::Bool(input.take(Input::boolean)?),
            (Kind::Int, Kind::Int | Kind::Long) => Decoded::Int(input.take(Input::int)?.into()),
            (Kind::Long, Kind::Long) => Decoded::Int(input.take(Input::long)?.into()),
            // Avro specifies these promotions, although they can round.
            (Kind::Int | Kind::Long, Kind::Float) => {
                Decoded::Float(input.take(Input::long)? as f32)
            }
            (Kind::Int | Kind::Long, Kind::Double) => {
                Decoded::Double(input.take(Input::long)? as f64)
            }
            (Kind::Float, Kind::Float) => Decoded::Float(input.take(Input::float)?),
            (Kind::Float, Kind::Double) => Decoded::Double(input.take(Input::float)?.into()),
            (Kind::Double, Kind::Double) => Decoded::Double(input.take(Input::double)?),
            (Kind::Bytes | Kind::String, Kind::String) => {
                Decoded::Text(input.take(Input::text)?.into())
            }
            (Kind::Bytes | Kind::String, Kind::Bytes) => {
                Decoded::Bytes(input.take(Input::bytes)?.into())
            }
            (Kind::Fixed(written), Kind::Fixed(read)) if written.size == read.size => {
                Decoded::Bytes(input.take(|bytes| bytes.fixed(read.size))?.into())
            }
            _ => return Err(input.mismatch(written, read)),
        })
    }

    /// Applies the reader's logical type. The scale or unit of the value is the writer's.
    fn logical(
        &mut self,
        value: Decoded,
        written: Option<Meaning>,
        read: Option<Meaning>,
    ) -> Result<Decoded, Error> {
        let Some(read) = read else { return Ok(value) };
        let written = written.unwrap_or(read);
        match &value {
            Decoded::Int(number) => {
                let Some(number) = written.convert(*number, read) else {
                    let what = format!("the writer's value {number} is not {}", read.expected());
                    return Err(self.input.error(what));
                };
                let value = Decoded::Int(number.into());
                Ok(match read.number_to_text(number) {
                    Some(text) => Decoded::Text(text).or(value),
                    None => value,
                })
            }
            Decoded::Bytes(bytes) => {
                let Some(text) = written.bytes_to_json(bytes) else { return Ok(value) };
                self.budget.spend(&self.input.path, text.len())?;
                Ok(match written {
                    Meaning::Decimal { .. } | Meaning::BigDecimal => Decoded::Decimal(text),
                    _ => Decoded::of(Datum::parse(&text)?, |_| None),
                })
            }
            _ => Ok(value),
        }
    }

    fn branch(
        &mut self,
        writer: TypeId,
        union: TypeId,
        branches: &[TypeId],
        at: usize,
    ) -> Result<Decoded, Error> {
        let (types, value) = (self.input.reader, self.value(writer, branches[at])?);
        let kind = &types[branches[at]].kind;
        let others = || {
            let others = branches.iter().filter(|id| **id != branches[at]);
            others.map(|id| &types[*id].kind).filter(|kind| !matches!(kind, Kind::Null))
        };
        // An optional string or symbol may itself be the name of a variant.
        let is_optional = others().next().is_none() && !matches!(kind, Kind::Record(_));
        if is_optional || matches!(kind, Kind::Null) {
            return Ok(value);
        }
        let is_ambiguous = match value.untyped_text() {
            Some(text) => {
                let copy =
                    Writer::new(types, Form::Readable).finish(union, &Datum::Text(text.into()));
                copy.is_ok_and(|copy| Input::new(&copy).long() != Ok(at as i64))
            }
            None => others().any(|other| resembles(types, (kind, &value), other)),
        };
        let (full_name, name) = (kind.branch_name(), kind.short_name());
        self.budget.spend(&self.input.path, size_of::<Branch>() + full_name.len())?;
        let is_unique = !others().any(|other| is_same_name(name, other.short_name()));
        let short_name = is_unique.then(|| name.to_owned());
        Ok(Decoded::Branch(Box::new(Branch { full_name, short_name, is_ambiguous, value })))
    }

    fn array(&mut self, written: TypeId, read: TypeId) -> Result<Decoded, Error> {
        let mut items = Vec::new();
        while let Some(count) = self.input.take(Input::block)? {
            for _ in 0..count {
                self.input.path.enter_index(items.len());
                let before = self.input.bytes.left();
                items.push(self.value(written, read)?);
                self.input.take(|bytes| bytes.item_since(before))?;
                self.input.path.leave();
            }
        }
        Ok(Decoded::Array(items))
    }

    fn map(&mut self, written: TypeId, read: TypeId) -> Result<Decoded, Error> {
        let mut entries = Vec::new();
        while let Some(count) = self.input.take(Input::block)? {
            for _ in 0..count {
                let key = self.input.take(Input::text)?;
                self.input.path.enter(key);
                self.budget.spend(&self.input.path, size_of::<DecodedField>())?;
                entries.push(DecodedField::new(key, self.value(written, read)?));
                self.input.path.leave();
            }
        }
        Ok(Decoded::Object(entries))
    }

    fn record(&mut self, written: &Record, read: &Record) -> Result<Decoded, Error> {
        let mut values: Vec<Option<Decoded>> = read.fields.iter().map(|_| None).collect();
        for field in &written.fields {
            self.input.path.enter(&field.name);
            match read.positions.get(&field.name).or_else(|| read.aliased.get(&field.name)) {
                Some(&at) => values[at] = Some(self.value(field.kind, read.fields[at].kind)?),
                None => self.input.skip(field.kind)?,
            }
            self.input.path.leave();
        }
        let fields = read.fields.iter().zip(values).map(|(field, value)| {
            self.budget.spend(&self.input.path, size_of::<DecodedField>() + field.name.len())?;
            Ok(DecodedField::new(&field.name, value.map_or_else(|| self.default(field), Ok)?))
        });
        fields.collect::<Result<_, Error>>().map(Decoded::Object)
    }

    fn default(&mut self, field: &Field) -> Result<Decoded, Error> {
        let types = self.input.reader;
        let default = self.input.default_of(field)?;
        let bytes = Writer::new(types, Form::Default).finish(field.kind, &default.into())?;
        self.budget.spend(&self.input.path, bytes.len())?;
        let input = Translation::new(types, types, &bytes, Style::Standard);
        Decoder { input, budget: self.budget }.value(field.kind, field.kind)
    }
}

/// Whether a record or a map has the fields of the record `other`.
fn resembles(types: &Types, value: (&Kind, &Decoded), other: &Kind) -> bool {
    let Kind::Record(other) = other else { return false };
    match value {
        (Kind::Record(record), _) => {
            let is_alike = |a: &Field, b: &Field| match (&types[a.kind].kind, &types[b.kind].kind) {
                (Kind::Record(a), Kind::Record(b)) => {
                    let is_within = |a: &Record, b: &Record| {
                        a.fields.iter().all(|it| b.positions.contains_key(&it.name))
                    };
                    is_within(a, b) || is_within(b, a)
                }
                (a, b) => a.word() == b.word(),
            };
            record.fields.len() == other.fields.len()
                && record.fields.iter().all(|field| {
                    let namesake = other.positions.get(&field.name);
                    namesake.is_some_and(|at| is_alike(&other.fields[*at], field))
                })
        }
        (Kind::Map(_), Decoded::Object(entries)) => {
            let is_given = |field: &Field| entries.iter().any(|entry| entry.key == field.name);
            entries.iter().all(|entry| other.positions.contains_key(&entry.key))
                && other.fields.iter().all(|field| field.default.is_some() || is_given(field))
        }
        _ => false,
    }
}
