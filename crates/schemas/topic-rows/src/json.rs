//! Finds the members of JSON text without building their values, so that unwanted ones cost little.

use std::borrow::Cow;

use schema::framing::Frame;
use schema::json::{Reader, Syntax, utf8};

use crate::{Error, Result};

/// A key or a value, by where its schema is.
pub enum Event<'a> {
    /// Avro, JSON Schema or Protobuf.
    Registered(Frame<'a>),
    /// JSON with `schemas.enable=true`.
    Described { schema: &'a str, payload: &'a str },
    /// JSON without a schema.
    Plain(&'a str),
}

impl<'a> Event<'a> {
    /// # Errors
    /// The bytes have no schema ID, and are not a JSON object.
    pub fn parse(bytes: &'a [u8], schema_header: Option<&'a [u8]>) -> Result<Self> {
        Self::parse_known(bytes, schema_header, &|_| None)
    }

    /// As [`Event::parse`]. `known` recognizes a schema as for [`Reader::raw_unless_known`]: it is most of
    /// a record, and the same in most records.
    pub(crate) fn parse_known(
        bytes: &'a [u8],
        schema_header: Option<&'a [u8]>,
        known: &dyn Fn(&str) -> Option<usize>,
    ) -> Result<Self> {
        if let Some(frame) = Frame::read(bytes, schema_header) {
            return Ok(Event::Registered(frame));
        }
        let text = utf8(bytes)
            .ok_or_else(|| Error::invalid("the record has no schema ID, and is not JSON"))?
            .trim_ascii();
        if text == "null" {
            return Ok(Event::Plain(text));
        }
        Ok(match envelope(text, known).map_err(|error| invalid(error, text))? {
            [Some("null"), Some(payload)] => Event::Plain(payload),
            [Some(_), Some("null")] => Event::Plain("null"),
            [Some(schema), Some(payload)] if schema.starts_with('{') => {
                Event::Described { schema, payload }
            }
            _ => Event::Plain(text),
        })
    }
}

/// Returns the members `schema` and `payload`.
fn envelope<'a>(
    text: &'a str,
    known: &dyn Fn(&str) -> Option<usize>,
) -> std::result::Result<[Option<&'a str>; 2], Syntax> {
    let mut reader = Reader::new(text);
    let mut found = [None; 2];
    reader.begin_object()?;
    while let Some(name) = reader.next_key()? {
        match &*name {
            "schema" => found[0] = Some(reader.raw_unless_known(known)?),
            "payload" => found[1] = Some(reader.raw()?),
            _ => reader.skip()?,
        }
    }
    reader.finish().map(|()| found)
}

/// The error for a syntax error in `text`, which it does not quote.
#[cold]
pub fn invalid(error: Syntax, text: &str) -> Error {
    let (line, column) = error.position(text);
    invalid_at(line, column)
}

pub fn invalid_at(line: usize, column: usize) -> Error {
    Error::Invalid(format!("invalid JSON at line {line}, column {column}"))
}

/// Has `read` take the one value that a text is.
fn only<'a, T>(
    text: &'a str,
    read: impl FnOnce(&mut Reader<'a>) -> std::result::Result<T, Syntax>,
) -> Result<T> {
    let mut reader = Reader::new(text);
    let value = read(&mut reader).and_then(|value| reader.finish().map(|()| value));
    value.map_err(|error| invalid(error, text))
}

/// Checks that a text is one value, and returns it without the white space around it.
pub fn raw(text: &str) -> Result<&str> {
    only(text, Reader::raw)
}

/// Returns the content of a string.
#[inline]
pub fn string(raw: &str) -> Result<Cow<'_, str>> {
    only(raw, Reader::text)
}

/// Returns the JSON text of each item of an array.
pub fn items(raw: &str) -> Result<Vec<&str>> {
    only(raw, |reader| {
        let mut items = Vec::new();
        reader.begin_array()?;
        while reader.next_item()? {
            items.push(reader.raw()?);
        }
        Ok(items)
    })
}

type Visit<'v, 'a> = &'v mut dyn FnMut(&str, &'a str) -> Result<()>;

/// Calls `visit` with the name and the JSON text of each member of an object.
pub fn each_member<'a>(raw: &'a str, visit: Visit<'_, 'a>) -> Result<()> {
    let invalid = |error| invalid(error, raw);
    let mut reader = Reader::new(raw);
    reader.begin_object().map_err(invalid)?;
    while let Some(name) = reader.next_key().map_err(invalid)? {
        visit(&name, reader.raw().map_err(invalid)?)?;
    }
    reader.finish().map_err(invalid)
}

/// Returns the JSON of these members of an object.
pub fn members<'a, const N: usize>(
    json: &'a str,
    names: [&str; N],
) -> Result<[Option<&'a str>; N]> {
    let mut found = [None; N];
    if json != "null" {
        each_member(json, &mut |name, raw| {
            if let Some(at) = names.iter().position(|known| *known == name) {
                found[at] = Some(raw);
            }
            Ok(())
        })?;
    }
    Ok(found)
}
