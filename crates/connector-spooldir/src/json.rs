//! Values of JSON, one after the other or in an array.

use std::io::BufRead as _;
use std::sync::Arc;

use connector::{Data, Kind, Schema, Value};
use convert::JsonCodec;

use crate::config::Config;
use crate::records::{RECORD_BYTES_MAX, Records, reason};
use crate::text::Text;

pub(crate) struct Json {
    text: Text,
    has_begun: bool,
    value: Vec<u8>,
    count: u64,
    /// `None` leaves each value as the text that it is.
    converter: Option<JsonCodec>,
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
            count: 0,
            converter: is_read.then(|| JsonCodec::new(false)),
            as_text: Arc::new(Schema::new(Kind::String)),
            config: Arc::clone(config),
        }
    }

    /// Goes to the next value; false at the end of the file.
    fn skip(&mut self) -> Result<bool, String> {
        loop {
            let piece = self.text.fill_buf().map_err(|error| reason(&error))?;
            if piece.is_empty() {
                return Ok(false);
            }
            let Some(at) = piece.iter().position(|byte| !is_between(*byte)) else {
                let length = piece.len();
                self.text.consume(length);
                continue;
            };
            // An array around all values is none itself.
            let opens = piece[at] == b'[' && !self.has_begun;
            self.has_begun = true;
            self.text.consume(at + usize::from(opens));
            if !opens {
                return Ok(true);
            }
        }
    }

    /// Puts the text of the next value into `value`; false at the end of the file.
    fn cut(&mut self) -> Result<bool, String> {
        self.value.clear();
        if !self.skip()? {
            return Ok(false);
        }
        let mut nesting = Nesting::default();
        loop {
            let piece = self.text.fill_buf().map_err(|error| reason(&error))?;
            if piece.is_empty() {
                return match nesting.depth == 0 && !nesting.in_text {
                    true => Ok(true),
                    false => Err("the file ends in the middle of a JSON value".to_owned()),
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

impl Records for Json {
    fn next(&mut self) -> Result<Option<Data>, String> {
        if !self.cut()? {
            return Ok(None);
        }
        self.count += 1;
        let bytes = bytes::Bytes::copy_from_slice(&self.value);
        let wrong = |why: String| format!("value {}: {why}", self.count);
        let Some(converter) = &mut self.converter else {
            let text = std::str::from_utf8(&bytes).map_err(|error| wrong(error.to_string()))?;
            return Ok(Some(Data::new(Arc::clone(&self.as_text), Value::text(text))));
        };
        let data = converter.read(&bytes).map_err(wrong)?;
        self.config.fit(data.value).map(Some).map_err(wrong)
    }
}
