//! Reads a whole JSON value, bounded in length and nesting.

use std::borrow::Cow;

use super::syntax::{Cause, Syntax};
use super::{Json, Kind, Members, Number, Reader, Value, View};
use crate::Error;
use crate::limits::MAX_SCHEMA_BYTES;

/// The room that the outermost object gets at once. The others may be many, so they grow.
const MEMBERS_EXPECTED: usize = 16;

/// How a text is read, and so how it is written again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Avro's schemas: comments may appear between values, numbers with a decimal point are 64-bit
    /// floats.
    Avro,
    /// JSON with numbers as Avro's binary form has them: 64-bit floats, including negative zero.
    Floats,
    /// JSON whose numbers with a decimal point or an exponent keep their text, including negative
    /// zero.
    Verbatim,
    /// JSON itself: decimals keep all their digits.
    Plain,
}

/// Reads a schema's text, which is one JSON value.
pub fn read(text: &str, dialect: Dialect) -> Result<Json, Error> {
    read_at_most(text, dialect, MAX_SCHEMA_BYTES, "bytes of a schema")
}

/// Reads one JSON value of at most `limit` bytes; `what` names them in the error.
pub fn read_at_most(
    text: &str,
    dialect: Dialect,
    limit: usize,
    what: &'static str,
) -> Result<Json, Error> {
    whole(text, dialect, limit, what)
}

/// As [`read_at_most`], for a record.
pub fn view_at_most<'a>(
    text: &'a str,
    dialect: Dialect,
    limit: usize,
    what: &'static str,
) -> Result<View<'a>, Error> {
    whole(text, dialect, limit, what)
}

impl<'a> Reader<'a> {
    /// Reads the next value whole.
    pub fn view(&mut self, dialect: Dialect) -> Result<View<'a>, Syntax> {
        value(self, dialect)
    }
}

/// What a JSON value can be read into.
pub(crate) trait Build<'a>: Sized {
    fn null() -> Self;
    fn boolean(value: bool) -> Self;
    fn number(number: Number) -> Self;
    fn text(text: Cow<'a, str>) -> Self;
    fn array(items: Vec<Self>) -> Self;
    fn object(members: Members<'a, Self>) -> Self;

    /// Takes the offset of the value's first byte in the text.
    #[inline]
    fn at(self, _offset: usize) -> Self {
        self
    }
}

pub(crate) fn whole<'a, T: Build<'a>>(
    text: &'a str,
    dialect: Dialect,
    limit: usize,
    what: &'static str,
) -> Result<T, Error> {
    if text.len() > limit {
        return Err(Error::TooLarge { what, limit });
    }
    let mut reader = Reader::new(text).with_comments(dialect == Dialect::Avro);
    let read: T = value(&mut reader, dialect).map_err(|error| error.in_text(text))?;
    reader.finish_trimmed().map_err(|error| error.in_text(text))?;
    Ok(read)
}

#[inline]
fn value<'a, T: Build<'a>>(reader: &mut Reader<'a>, dialect: Dialect) -> Result<T, Syntax> {
    let kind = reader.peek()?;
    let offset = reader.offset();
    let read = match kind {
        Kind::Text => T::text(reader.text()?),
        Kind::Number => T::number(number(reader, dialect)?),
        Kind::Null => reader.skip().map(|()| T::null())?,
        Kind::Bool => T::boolean(reader.raw()? == "true"),
        Kind::Array => array(reader, dialect)?,
        Kind::Object => object(reader, dialect)?,
    };
    Ok(read.at(offset))
}

#[inline]
fn number(reader: &mut Reader<'_>, dialect: Dialect) -> Result<Number, Syntax> {
    if let Some(integer) = reader.integer() {
        return Ok(Number::Int(integer));
    }
    let text = reader.raw()?;
    Number::of(text, dialect).ok_or_else(|| reader.error(Cause::Exponent))
}

fn array<'a, T: Build<'a>>(reader: &mut Reader<'a>, dialect: Dialect) -> Result<T, Syntax> {
    reader.begin_array()?;
    let mut items = Vec::new();
    while reader.next_item()? {
        items.push(value(reader, dialect)?);
    }
    Ok(T::array(items))
}

fn object<'a, T: Build<'a>>(reader: &mut Reader<'a>, dialect: Dialect) -> Result<T, Syntax> {
    let capacity = if reader.depth() == 0 { MEMBERS_EXPECTED } else { 0 };
    reader.begin_object()?;
    let mut members = Members::with_capacity(capacity);
    while let Some(name) = reader.next_key()? {
        members.insert(name, value(reader, dialect)?);
    }
    Ok(T::object(members))
}

impl<'a> Build<'a> for Json {
    fn null() -> Self {
        Value::Null.into()
    }

    fn boolean(value: bool) -> Self {
        Value::Bool(value).into()
    }

    fn number(number: Number) -> Self {
        Value::Number(number).into()
    }

    fn text(text: Cow<'a, str>) -> Self {
        Value::Text(text.into_owned()).into()
    }

    fn array(items: Vec<Self>) -> Self {
        Value::Array(items).into()
    }

    fn object(members: Members<'a, Self>) -> Self {
        let owned = members.into_iter().map(|(name, value)| (name.into_owned(), value));
        Value::Object(Box::new(owned.collect())).into()
    }

    fn at(self, offset: usize) -> Self {
        Json { offset: u32::try_from(offset).unwrap_or(u32::MAX), ..self }
    }
}
