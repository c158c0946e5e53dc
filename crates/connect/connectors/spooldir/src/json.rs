//! Values of JSON, one after the other or in an array.

use std::io::BufRead as _;
use std::sync::Arc;

use connector::{Data, Kind, Schema, Value};
use schema::json::{self, Dialect, Number};

use crate::config::Config;
use crate::records::{RECORD_BYTES_MAX, Records, reason};
use crate::text::Text;

pub(crate) struct Json {
    text: Text,
    has_begun: bool,
    value: Vec<u8>,
    /// The line on which the value starts.
    line: u64,
    /// An array around all values has been opened and not closed.
    in_array: bool,
    /// False leaves each value as the text that it is.
    is_read: bool,
    as_text: Arc<Schema>,
    config: Arc<Config>,
}

impl Json {
    /// `is_read`: values become data, not texts.
    pub(crate) fn open(text: Text, config: &Arc<Config>, is_read: bool) -> Self {
        Json {
            text,
            has_begun: false,
            value: Vec::new(),
            line: 1,
            in_array: false,
            is_read,
            as_text: Arc::new(Schema::new(Kind::String)),
            config: Arc::clone(config),
        }
    }

    /// Goes to the next value; false at the end of the file.
    fn skip(&mut self) -> Result<bool, String> {
        loop {
            let piece = self.text.fill_buf().map_err(|error| reason(&error))?;
            match piece.first() {
                None if self.in_array => return Err("the file ends inside a JSON array".to_owned()),
                None => return Ok(false),
                // An array around all values is none itself.
                Some(b'[') if !self.has_begun => (self.has_begun, self.in_array) = (true, true),
                Some(b']') if self.in_array => self.in_array = false,
                Some(b']') => return Err("there is a ] without an open array".to_owned()),
                Some(byte) if is_between(*byte) => {}
                Some(_) => {
                    self.has_begun = true;
                    return Ok(true);
                }
            }
            self.text.consume(1);
        }
    }

    /// Puts the text of the next value into `value`; false at the end of the file.
    fn cut(&mut self) -> Result<bool, String> {
        self.value.clear();
        self.text.restart();
        let found = self.skip();
        self.line = self.text.line();
        if !found? {
            return Ok(false);
        }
        let mut nesting = Nesting::default();
        loop {
            let piece = self.text.fill_buf().map_err(|error| reason(&error))?;
            if piece.is_empty() {
                return if nesting.depth == 0 && !nesting.in_text {
                    Ok(true)
                } else {
                    Err("the file ends in the middle of a JSON value".to_owned())
                };
            }
            let end = nesting.end(piece);
            let length = end.unwrap_or(piece.len());
            self.value.extend_from_slice(&piece[..length]);
            self.text.consume(length);
            if end.is_some() {
                return Ok(true);
            }
            if self.value.len() > RECORD_BYTES_MAX {
                return Err(format!("a value is larger than {RECORD_BYTES_MAX} bytes"));
            }
        }
    }
}

fn is_between(byte: u8) -> bool {
    byte.is_ascii_whitespace() || matches!(byte, b',' | b']')
}

/// How deep a place is in a value.
#[derive(Default)]
struct Nesting {
    depth: usize,
    in_text: bool,
    is_escaped: bool,
}

impl Nesting {
    /// Returns how many bytes belong to the value, if it ends in this piece.
    fn end(&mut self, piece: &[u8]) -> Option<usize> {
        for (at, byte) in piece.iter().copied().enumerate() {
            match byte {
                _ if std::mem::take(&mut self.is_escaped) => {}
                b'\\' if self.in_text => self.is_escaped = true,
                b'"' => {
                    self.in_text = !self.in_text;
                    if !self.in_text && self.depth == 0 {
                        return Some(at + 1);
                    }
                }
                _ if self.in_text => {}
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' if self.depth > 0 => {
                    self.depth -= 1;
                    if self.depth == 0 {
                        return Some(at + 1);
                    }
                }
                _ if self.depth == 0 && is_between(byte) => return Some(at),
                _ => {}
            }
        }
        None
    }
}

impl Json {
    fn record(&mut self) -> Result<Option<Data>, String> {
        if !self.cut()? {
            return Ok(None);
        }
        let text = std::str::from_utf8(&self.value).map_err(|error| error.to_string())?;
        let json = json::read_at_most(text, Dialect::Plain, RECORD_BYTES_MAX, "bytes of a value");
        let json = json.map_err(|error| match &error {
            schema::Error::Invalid(problem) if let Some((1, column)) = problem.position => {
                format!("character {column} of the value: {}", problem.what)
            }
            other => format!("counted from the start of that value, {other}"),
        })?;
        if !self.is_read {
            return Ok(Some(Data::new(Arc::clone(&self.as_text), Value::text(text))));
        }
        self.config.fit(value(json, self.config.schema.is_some())?).map(Some)
    }
}

/// With `exact`, numbers that an `i64` cannot hold stay text, for a schema to give them their type.
fn value(json: json::Json, exact: bool) -> Result<Value, String> {
    Ok(match json.value {
        json::Value::Null => Value::Null,
        json::Value::Bool(value) => Value::Boolean(value),
        json::Value::Text(text) => Value::text(text),
        json::Value::Number(Number::Int(number)) => Value::Int64(number),
        json::Value::Number(Number::Big(text) | Number::Decimal(text)) if exact => {
            Value::text(text)
        }
        json::Value::Number(Number::Big(text)) => {
            return Err(format!(
                "{text} does not fit into 64 bits; make it a Decimal in value.schema"
            ));
        }
        json::Value::Number(number) if number.as_f64().is_finite() => {
            Value::Float64(number.as_f64())
        }
        json::Value::Number(_) => return Err("a number is too large for a double".to_owned()),
        json::Value::Array(elements) => {
            let elements = elements.into_iter().map(|element| value(element, exact));
            Value::Array(elements.collect::<Result<_, _>>()?)
        }
        json::Value::Object(members) => {
            let member = |(name, json)| Ok::<_, String>((Value::text(name), value(json, exact)?));
            Value::Map((*members).into_iter().map(member).collect::<Result<_, _>>()?)
        }
    })
}

impl Records for Json {
    fn next(&mut self) -> Result<Option<Data>, String> {
        self.record().map_err(|why| format!("line {}: {why}", self.line))
    }
}
