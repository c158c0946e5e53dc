//! Decodes Avro binary to Avro's JSON encoding, with the writer schema alone or resolved against a
//! reader schema.

mod defaults;
mod tree;
mod typed;

use std::collections::HashMap;

use indexmap::IndexMap;

use super::binary::{Input, Malformed};
use super::compatibility::Comparison;
use super::readable::Meaning;
use super::{Enum, Field, Kind, Record, Schema, TypeId, Types};
use crate::error::Path;
use crate::json::{write_f32, write_f64, write_text};
use crate::limits::{MAX_RECORD_BYTES, MAX_RECORD_LEVELS};
use crate::{Error, Style, base64};

impl Schema {
    /// A record that this schema wrote, as JSON.
    pub fn record_to_json(&self, record: &[u8], style: Style) -> Result<String, Error> {
        self.translate(self, record, style)
    }

    /// As [`Schema::record_to_json`], for a value of one of the schema's records, by its full name.
    pub fn part_to_json(&self, name: &str, value: &[u8], style: Style) -> Result<String, Error> {
        let mut translation = Translation::new(&self.types, &self.types, value, style);
        let found = (0..)
            .map(TypeId)
            .zip(&self.types.all)
            .find(|(_, it)| matches!(&it.kind, Kind::Record(record) if record.name.full() == name));
        let (id, _) = found.ok_or_else(|| translation.error(format!("unknown record '{name}'")))?;
        let mut out = String::new();
        translation.value(id, id, &mut out)?;
        translation.end().map(|()| out)
    }

    /// A record that this schema wrote, as `reader` sees it: without fields it does not know, and
    /// with its defaults for those that the record lacks.
    pub fn record_to_json_of(&self, reader: &Schema, record: &[u8]) -> Result<String, Error> {
        self.translate(reader, record, Style::Standard)
    }

    fn translate(&self, reader: &Schema, record: &[u8], style: Style) -> Result<String, Error> {
        let mut translation = Translation::new(&self.types, &reader.types, record, style);
        let mut out = String::new();
        translation.value(self.top, reader.top, &mut out)?;
        translation.end().map(|()| out)
    }
}

struct Translation<'a> {
    /// With the readable style, the reader schema is the writer schema.
    style: Style,
    bytes: Input<'a>,
    writer: &'a Types,
    reader: &'a Types,
    comparison: Comparison<'a>,
    /// Which branch of a reader's union takes a writer's type.
    branches: HashMap<(TypeId, TypeId), Option<usize>>,
    /// Defaults of the reader's fields as they are written, by the fields' addresses.
    defaults: HashMap<*const Field, String>,
    path: Path,
}

impl<'a> Translation<'a> {
    fn new(writer: &'a Types, reader: &'a Types, record: &'a [u8], style: Style) -> Self {
        Translation {
            style,
            bytes: Input::new(record),
            writer,
            reader,
            comparison: Comparison::new(reader, writer),
            branches: HashMap::new(),
            defaults: HashMap::new(),
            path: Path::default(),
        }
    }

    fn end(&self) -> Result<(), Error> {
        match self.bytes.left() {
            0 => Ok(()),
            left => Err(self.error(format!("{left} trailing bytes after the end of the record"))),
        }
    }

    fn mismatch(&self, written: &Kind, read: &Kind) -> Error {
        let (written, read) = (written.branch_name(), read.branch_name());
        self.error(format!("writer type '{written}' cannot be read as '{read}'"))
    }

    fn error(&self, what: impl Into<String>) -> Error {
        Error::in_record(&self.path, what)
    }

    /// Adds the path in the record to a decoding error.
    fn take<T>(
        &mut self,
        take: impl FnOnce(&mut Input<'a>) -> Result<T, Malformed>,
    ) -> Result<T, Error> {
        take(&mut self.bytes).map_err(|error| self.error(error.to_string()))
    }

    fn value(&mut self, writer: TypeId, reader: TypeId, out: &mut String) -> Result<(), Error> {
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
        let (written, read) = (&self.writer[writer].kind, &self.reader[reader].kind);
        match (written, read) {
            (Kind::Union(branches), _) => {
                let index = self.take(|bytes| bytes.index(branches.len(), "union branches"))?;
                let reader = if self.style == Style::Readable { branches[index] } else { reader };
                self.value(branches[index], reader, out)
            }
            (Kind::Int | Kind::Long | Kind::Bytes | Kind::Fixed(_), _)
                if self.style == Style::Readable =>
            {
                self.readable(writer, out)
            }
            (_, Kind::Union(branches)) => self.branch(writer, reader, branches, out),
            (Kind::Array(written), Kind::Array(read)) => self.array(*written, *read, out),
            (Kind::Map(written), Kind::Map(read)) => self.map(*written, *read, out),
            (Kind::Record(written), Kind::Record(read)) => self.record(written, read, out),
            (Kind::Enum(written), Kind::Enum(read)) => {
                self.symbol(written, read).map(|symbol| write_text(out, symbol))
            }
            (Kind::Fixed(written), Kind::Fixed(read)) if written.size == read.size => {
                let bytes = self.take(|bytes| bytes.fixed(written.size))?;
                write_bytes(out, bytes);
                Ok(())
            }
            _ => self.primitive(written, read, out),
        }
    }

    /// A number or bytes. If their logical type cannot be applied, they are shown as they are.
    fn readable(&mut self, id: TypeId, out: &mut String) -> Result<(), Error> {
        let of = &self.writer[id];
        let meaning = Meaning::of(of);
        let bytes = match &of.kind {
            Kind::Bytes => self.take(Input::bytes)?,
            Kind::Fixed(fixed) => self.take(|bytes| bytes.fixed(fixed.size))?,
            kind => {
                let value =
                    self.take(if matches!(kind, Kind::Int) { Input::int } else { Input::long })?;
                match meaning.and_then(|meaning| meaning.number_to_text(value)) {
                    Some(text) => write_text(out, &text),
                    None => out.push_str(&value.to_string()),
                }
                return Ok(());
            }
        };
        match meaning.and_then(|meaning| meaning.bytes_to_json(bytes)) {
            Some(json) => out.push_str(&json),
            None => write_text(out, &base64::encode(bytes)),
        }
        Ok(())
    }

    fn primitive(&mut self, written: &Kind, read: &Kind, out: &mut String) -> Result<(), Error> {
        match (written, read) {
            (Kind::Null, Kind::Null) => out.push_str("null"),
            (Kind::Boolean, Kind::Boolean) => {
                out.push_str(if self.take(Input::boolean)? { "true" } else { "false" });
            }
            (Kind::Int, Kind::Int | Kind::Long) => {
                out.push_str(&self.take(Input::int)?.to_string())
            }
            (Kind::Long, Kind::Long) => out.push_str(&self.take(Input::long)?.to_string()),
            (Kind::Int | Kind::Long, Kind::Float | Kind::Double) => {
                let value =
                    self.take(if matches!(written, Kind::Int) { Input::int } else { Input::long })?;
                // Avro promotes integers to floats even if that rounds them.
                #[allow(clippy::cast_precision_loss)]
                if matches!(read, Kind::Float) {
                    write_f32(out, value as f32);
                } else {
                    write_f64(out, value as f64);
                }
            }
            (Kind::Float, Kind::Float) => write_f32(out, self.take(Input::float)?),
            (Kind::Float, Kind::Double) => write_f64(out, f64::from(self.take(Input::float)?)),
            (Kind::Double, Kind::Double) => write_f64(out, self.take(Input::double)?),
            (Kind::Bytes | Kind::String, Kind::String) => {
                let text = self.take(Input::text)?;
                write_text(out, text);
            }
            (Kind::Bytes | Kind::String, Kind::Bytes) => {
                let bytes = self.take(Input::bytes)?;
                write_bytes(out, bytes);
            }
            _ => return Err(self.mismatch(written, read)),
        }
        Ok(())
    }

    /// The first branch of a union that reads a type, of the same name if there is one.
    fn resolve(
        &mut self,
        writer: TypeId,
        reader: TypeId,
        branches: &[TypeId],
    ) -> Result<usize, Error> {
        let chosen = match self.branches.get(&(writer, reader)) {
            Some(chosen) => *chosen,
            None => {
                let chosen = self.choose(writer, branches)?;
                self.branches.insert((writer, reader), chosen);
                chosen
            }
        };
        let Some(chosen) = chosen else {
            let written = self.writer[writer].kind.branch_name();
            return Err(self.error(format!(
                "writer type '{written}' matches no branch of the reader's union"
            )));
        };
        Ok(chosen)
    }

    fn branch(
        &mut self,
        writer: TypeId,
        reader: TypeId,
        branches: &[TypeId],
        out: &mut String,
    ) -> Result<(), Error> {
        let chosen = self.resolve(writer, reader, branches)?;
        let kind = &self.reader[branches[chosen]].kind;
        if matches!(kind, Kind::Null) {
            return self.value(writer, branches[chosen], out);
        }
        out.push('{');
        write_text(out, &kind.branch_name());
        out.push(':');
        self.value(writer, branches[chosen], out)?;
        out.push('}');
        Ok(())
    }

    fn choose(&mut self, writer: TypeId, branches: &[TypeId]) -> Result<Option<usize>, Error> {
        let written = &self.writer[writer].kind;
        let mut candidates: Vec<usize> = (0..branches.len()).collect();
        candidates.sort_by_key(|&at| {
            let branch = &self.reader[branches[at]].kind;
            (branch.branch_name() != written.branch_name(), branch.word() != written.word())
        });
        for at in candidates {
            if self.comparison.reads(branches[at], writer)? {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    fn symbol(&mut self, written: &'a Enum, read: &'a Enum) -> Result<&'a str, Error> {
        let index = self.take(|bytes| bytes.index(written.symbols.len(), "enum symbols"))?;
        let symbol = &written.symbols[index];
        let known = read.positions.contains_key(symbol).then_some(symbol);
        let Some(symbol) = known.or(read.default.as_ref()) else {
            let name = read.name.full();
            return Err(self.error(format!("'{symbol}' is not a symbol of enum '{name}'")));
        };
        Ok(symbol)
    }

    fn array(&mut self, written: TypeId, read: TypeId, out: &mut String) -> Result<(), Error> {
        out.push('[');
        let mut at = 0;
        while let Some(count) = self.take(Input::block)? {
            for _ in 0..count {
                if at > 0 {
                    out.push(',');
                }
                self.path.enter_index(at);
                let before = self.bytes.left();
                self.value(written, read, out)?;
                self.take(|bytes| bytes.item_since(before))?;
                self.path.leave();
                at += 1;
            }
        }
        out.push(']');
        Ok(())
    }

    /// A duplicate key has its last value, as in Avro's own readers.
    fn map(&mut self, written: TypeId, read: TypeId, out: &mut String) -> Result<(), Error> {
        out.push('{');
        let first = out.len();
        let mut entries = IndexMap::new();
        let mut repeated = false;
        while let Some(count) = self.take(Input::block)? {
            for _ in 0..count {
                if !entries.is_empty() {
                    out.push(',');
                }
                let start = out.len();
                let key = self.take(Input::text)?;
                write_text(out, key);
                out.push(':');
                self.path.enter(key);
                self.value(written, read, out)?;
                self.path.leave();
                repeated |= entries.insert(key, start..out.len()).is_some();
            }
        }
        if repeated {
            let last: Vec<&str> = entries.into_values().map(|entry| &out[entry]).collect();
            let last = last.join(",");
            out.replace_range(first.., &last);
        }
        out.push('}');
        Ok(())
    }

    fn record(
        &mut self,
        written: &'a Record,
        read: &'a Record,
        out: &mut String,
    ) -> Result<(), Error> {
        // The writer's fields come in its order; the reader has its own.
        let mut values: Vec<Option<String>> = vec![None; read.fields.len()];
        for field in &written.fields {
            self.path.enter(&field.name);
            let place = read.positions.get(&field.name).or_else(|| read.aliased.get(&field.name));
            match place.copied() {
                Some(at) => {
                    let mut value = String::new();
                    self.value(field.kind, read.fields[at].kind, &mut value)?;
                    values[at] = Some(value);
                }
                None => self.skip(field.kind)?,
            }
            self.path.leave();
        }
        out.push('{');
        for (at, (field, value)) in read.fields.iter().zip(values).enumerate() {
            if at > 0 {
                out.push(',');
            }
            write_text(out, &field.name);
            out.push(':');
            match value {
                Some(value) => out.push_str(&value),
                None => self.default(field, out)?,
            }
        }
        out.push('}');
        Ok(())
    }

    /// Skips a value that the reader schema lacks.
    fn skip(&mut self, writer: TypeId) -> Result<(), Error> {
        if self.path.depth() > MAX_RECORD_LEVELS {
            return Err(Error::TooLarge {
                what: "levels of nesting in a record",
                limit: MAX_RECORD_LEVELS,
            });
        }
        match &self.writer[writer].kind {
            Kind::Null => {}
            Kind::Boolean => drop(self.take(|bytes| bytes.fixed(1))?),
            Kind::Int | Kind::Long | Kind::Enum(_) => drop(self.take(Input::long)?),
            Kind::Float => drop(self.take(|bytes| bytes.fixed(4))?),
            Kind::Double => drop(self.take(|bytes| bytes.fixed(8))?),
            Kind::Bytes | Kind::String => drop(self.take(Input::bytes)?),
            Kind::Fixed(fixed) => drop(self.take(|bytes| bytes.fixed(fixed.size))?),
            Kind::Union(branches) => {
                let index = self.take(|bytes| bytes.index(branches.len(), "union branches"))?;
                self.skip(branches[index])?;
            }
            Kind::Record(record) => {
                for field in &record.fields {
                    self.path.enter(&field.name);
                    self.skip(field.kind)?;
                    self.path.leave();
                }
            }
            Kind::Array(items) => self.skip_items(*items, false)?,
            Kind::Map(values) => self.skip_items(*values, true)?,
        }
        Ok(())
    }

    fn skip_items(&mut self, items: TypeId, keys: bool) -> Result<(), Error> {
        while let Some(count) = self.take(Input::block)? {
            for at in 0..count {
                let before = self.bytes.left();
                if keys {
                    self.take(Input::bytes)?;
                }
                self.path.enter_index(at);
                self.skip(items)?;
                self.path.leave();
                self.take(|bytes| bytes.item_since(before))?;
            }
        }
        Ok(())
    }
}

/// Writes bytes as a string with one character per byte.
fn write_bytes(out: &mut String, bytes: &[u8]) {
    let text: String = bytes.iter().copied().map(char::from).collect();
    write_text(out, &text);
}
