//! Decodes Avro binary to Avro's JSON encoding, with the writer schema alone or resolved against a
//! reader schema.

mod defaults;
mod skip;
mod tree;
mod typed;

use std::collections::HashMap;

use super::binary::{Input, Malformed};
use super::compatibility::Comparison;
use super::readable::Meaning;
use super::{Enum, Field, Kind, Record, Schema, TypeId, Types};
use crate::error::Path;
use crate::json::{Members, write_f32, write_f64, write_i64, write_text};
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
        // Names and digits take a few times the room of the values.
        let mut out = String::with_capacity(record.len().min(1 << 16) * 3);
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
    /// Made when a writer's type is first compared with a reader's.
    comparison: Option<Comparison<'a>>,
    /// Which branch of a reader's union takes a writer's type.
    branches: HashMap<(TypeId, TypeId), Option<usize>>,
    /// Defaults of the reader's fields as they are written, by the fields' addresses.
    defaults: HashMap<*const Field, String>,
    path: Path,
    /// How many more values may be skipped. Those that take no bytes would have no other limit.
    skips_left: usize,
}

impl<'a> Translation<'a> {
    fn new(writer: &'a Types, reader: &'a Types, record: &'a [u8], style: Style) -> Self {
        Translation {
            style,
            bytes: Input::new(record),
            writer,
            reader,
            comparison: None,
            branches: HashMap::new(),
            defaults: HashMap::new(),
            path: Path::default(),
            skips_left: record.len() + MAX_RECORD_BYTES / "null".len(),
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

    fn check_depth(&self) -> Result<(), Error> {
        if self.path.depth() > MAX_RECORD_LEVELS {
            let what = "levels of nesting in a record";
            return Err(Error::TooLarge { what, limit: MAX_RECORD_LEVELS });
        }
        Ok(())
    }

    fn value(&mut self, writer: TypeId, reader: TypeId, out: &mut String) -> Result<(), Error> {
        self.check_depth()?;
        if out.len() > MAX_RECORD_BYTES {
            return Err(too_large());
        }
        let (written, read) = (&self.writer[writer].kind, &self.reader[reader].kind);
        match (written, read) {
            (Kind::Union(branches), _) => {
                let index = self.take(|bytes| bytes.index(branches.len(), "union branches"))?;
                let branch = branches[index];
                match self.style {
                    Style::Readable => self.value(branch, branch, out),
                    _ if std::ptr::eq(written, read) => self.tagged(branch, branch, out),
                    _ => self.value(branch, reader, out),
                }
            }
            (Kind::Int | Kind::Long | Kind::Bytes | Kind::Fixed(_), _)
                if self.style == Style::Readable =>
            {
                self.readable(writer, out)
            }
            (_, Kind::Union(branches)) => {
                let chosen = self.resolve(writer, reader, branches)?;
                self.tagged(writer, branches[chosen], out)
            }
            (Kind::Array(written), Kind::Array(read)) => self.array(*written, *read, out),
            (Kind::Map(written), Kind::Map(read)) => self.map(*written, *read, out),
            (Kind::Record(written), Kind::Record(read)) if std::ptr::eq(written, read) => {
                self.own_record(written, out)
            }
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
                    None => write_i64(out, value),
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
            (Kind::Int, Kind::Int | Kind::Long) => write_i64(out, self.take(Input::int)?),
            (Kind::Long, Kind::Long) => write_i64(out, self.take(Input::long)?),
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

    /// Writes a value as this branch of the reader's union.
    fn tagged(&mut self, writer: TypeId, branch: TypeId, out: &mut String) -> Result<(), Error> {
        let kind = &self.reader[branch].kind;
        if matches!(kind, Kind::Null) {
            return self.value(writer, branch, out);
        }
        out.push('{');
        match kind.named() {
            Some(named) => write_text(out, &named.name.full()),
            None => write_text(out, kind.word()),
        }
        out.push(':');
        self.value(writer, branch, out)?;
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
        let comparison =
            self.comparison.get_or_insert_with(|| Comparison::new(self.reader, self.writer));
        for at in candidates {
            if comparison.reads(branches[at], writer)? {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    fn symbol(&mut self, written: &'a Enum, read: &'a Enum) -> Result<&'a str, Error> {
        let index = self.take(|bytes| bytes.index(written.symbols.len(), "enum symbols"))?;
        let symbol = &written.symbols[index];
        let is_known = std::ptr::eq(written, read) || read.positions.contains_key(symbol);
        let known = is_known.then_some(symbol);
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
        let mut entries = Members::default();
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
                repeated |= entries.contains_key(key);
                entries.insert(key.into(), start..out.len());
            }
        }
        if repeated {
            let last: Vec<&str> = entries.into_iter().map(|(_, entry)| &out[entry]).collect();
            let last = last.join(",");
            out.replace_range(first.., &last);
        }
        out.push('}');
        Ok(())
    }

    /// A record that is read by the schema that wrote it.
    fn own_record(&mut self, record: &Record, out: &mut String) -> Result<(), Error> {
        out.push('{');
        for (at, field) in record.fields.iter().enumerate() {
            if at > 0 {
                out.push(',');
            }
            write_text(out, &field.name);
            out.push(':');
            self.path.enter(&field.name);
            self.value(field.kind, field.kind, out)?;
            self.path.leave();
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
}

fn too_large() -> Error {
    Error::TooLarge { what: "bytes of a record as JSON", limit: MAX_RECORD_BYTES }
}

/// Writes bytes as a string with one character per byte.
fn write_bytes(out: &mut String, bytes: &[u8]) {
    let text: String = bytes.iter().copied().map(char::from).collect();
    write_text(out, &text);
}
