//! Reads JSON: strict as RFC 8259, bounded in length and nesting.

use super::{Json, Number, Object, Value};
use crate::Error;
use crate::limits::{MAX_NESTING, MAX_SCHEMA_BYTES};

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
    if text.len() > limit {
        return Err(Error::TooLarge { what, limit });
    }
    let mut reader = Reader { text, at: 0, depth: 0, dialect };
    let value = reader.value()?;
    while reader.peek().is_some_and(|byte| byte <= b' ') {
        reader.at += 1;
    }
    match reader.peek() {
        None => Ok(value),
        Some(_) => Err(reader.error("unexpected text after the JSON value")),
    }
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
    depth: usize,
    dialect: Dialect,
}

impl Reader<'_> {
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn error(&self, what: impl Into<String>) -> Error {
        Error::in_text(self.text, self.at, "", what)
    }

    /// Peeks at the next byte after whitespace and comments.
    fn next(&mut self) -> Result<u8, Error> {
        loop {
            match self.peek() {
                Some(b' ' | b'\t' | b'\n' | b'\r') => self.at += 1,
                Some(b'/') if self.dialect == Dialect::Avro => self.comment()?,
                Some(byte) => return Ok(byte),
                None => return Err(self.error("unexpected end of input in a JSON value")),
            }
        }
    }

    fn comment(&mut self) -> Result<(), Error> {
        let rest = &self.text[self.at..];
        let length = if rest.starts_with("//") {
            rest.find('\n')
        } else if let Some(inside) = rest.strip_prefix("/*") {
            inside.find("*/").map(|end| end + 4)
        } else {
            return Err(self.error("expected a value, found '/'"));
        };
        let length = length.ok_or_else(|| self.error("unterminated comment"))?;
        self.at += length;
        Ok(())
    }

    fn value(&mut self) -> Result<Json, Error> {
        let first = self.next()?;
        let offset = u32::try_from(self.at).unwrap_or(u32::MAX);
        let value = match first {
            b'{' | b'[' => {
                if self.depth == MAX_NESTING {
                    return Err(Error::TooLarge {
                        what: "levels of JSON nesting",
                        limit: MAX_NESTING,
                    });
                }
                self.depth += 1;
                self.at += 1;
                let value = if first == b'{' { self.object()? } else { self.array()? };
                self.depth -= 1;
                value
            }
            b'"' => Value::Text(self.string()?),
            b'-' | b'0'..=b'9' => Value::Number(self.number()?),
            _ => self.word()?,
        };
        Ok(Json { offset, value })
    }

    fn word(&mut self) -> Result<Value, Error> {
        let rest = &self.text[self.at..];
        let length = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len());
        let value = match &rest[..length] {
            "null" => Value::Null,
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            _ => {
                let found: String = rest.chars().take(length.clamp(1, 20)).collect();
                return Err(self.error(format!("expected a JSON value, found '{found}'")));
            }
        };
        self.at += length;
        Ok(value)
    }

    fn array(&mut self) -> Result<Value, Error> {
        let mut values = Vec::new();
        if self.next()? == b']' {
            self.at += 1;
            return Ok(Value::Array(values));
        }
        loop {
            values.push(self.value()?);
            match self.next()? {
                b',' => self.at += 1,
                b']' => {
                    self.at += 1;
                    return Ok(Value::Array(values));
                }
                _ => return Err(self.error("expected ',' or ']' after an array element")),
            }
        }
    }

    fn object(&mut self) -> Result<Value, Error> {
        let mut object = Object::new();
        if self.next()? == b'}' {
            self.at += 1;
            return Ok(Value::Object(Box::new(object)));
        }
        loop {
            if self.next()? != b'"' {
                return Err(self.error("expected a field name in double quotes"));
            }
            let name = self.string()?;
            if self.next()? != b':' {
                return Err(self.error("expected ':' after a field name"));
            }
            self.at += 1;
            let value = self.value()?;
            object.insert(name, value);
            match self.next()? {
                b',' => self.at += 1,
                b'}' => {
                    self.at += 1;
                    return Ok(Value::Object(Box::new(object)));
                }
                _ => return Err(self.error("expected ',' or '}' after a field value")),
            }
        }
    }

    fn number(&mut self) -> Result<Number, Error> {
        let start = self.at;
        if self.peek() == Some(b'-') {
            self.at += 1;
        }
        let leading_zero = self.peek() == Some(b'0');
        if self.digits()? > 1 && leading_zero {
            return Err(self.error("a number must not have a leading zero"));
        }
        if self.peek() == Some(b'.') {
            self.at += 1;
            self.digits()?;
        }
        if matches!(self.peek(), Some(b'e' | b'E')) {
            self.at += 1;
            if matches!(self.peek(), Some(b'+' | b'-')) {
                self.at += 1;
            }
            self.digits()?;
        }
        let number = Number::of(&self.text[start..self.at], self.dialect);
        number.ok_or_else(|| self.error("the exponent of this number exceeds 32 bits"))
    }

    /// Skips one or more digits, and returns their count.
    fn digits(&mut self) -> Result<usize, Error> {
        let start = self.at;
        while self.peek().is_some_and(|byte| byte.is_ascii_digit()) {
            self.at += 1;
        }
        if self.at == start {
            return Err(self.error("expected a digit"));
        }
        Ok(self.at - start)
    }

    fn string(&mut self) -> Result<String, Error> {
        self.at += 1;
        let mut text = String::new();
        loop {
            let rest = &self.text[self.at..];
            let Some(length) = rest.find(|c| c == '"' || c == '\\' || c < ' ') else {
                return Err(self.error("unterminated string"));
            };
            text.push_str(&rest[..length]);
            self.at += length;
            match rest.as_bytes()[length] {
                b'"' => {
                    self.at += 1;
                    return Ok(text);
                }
                b'\\' => text.push(self.escape()?),
                _ => {
                    return Err(
                        self.error("a string must not contain an unescaped control character")
                    );
                }
            }
        }
    }

    fn escape(&mut self) -> Result<char, Error> {
        self.at += 1;
        let letter = self.peek();
        self.at += 1;
        Ok(match letter {
            Some(letter @ (b'"' | b'\\' | b'/')) => char::from(letter),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.unicode(),
            _ => {
                self.at -= 1;
                return Err(self.error("invalid escape sequence after '\\'"));
            }
        })
    }

    /// The character after `\u`, which may be a surrogate pair.
    fn unicode(&mut self) -> Result<char, Error> {
        let mut units = [self.hex()?, 0];
        let mut length = 1;
        if (0xD800..0xDC00).contains(&units[0]) && self.text[self.at..].starts_with("\\u") {
            self.at += 2;
            units[1] = self.hex()?;
            length = 2;
        }
        let mut characters = char::decode_utf16(units[..length].iter().copied());
        match (characters.next(), characters.next()) {
            (Some(Ok(character)), None) => Ok(character),
            _ => Err(self.error("unpaired surrogate in a Unicode escape")),
        }
    }

    fn hex(&mut self) -> Result<u16, Error> {
        let digits = self.text.get(self.at..self.at + 4);
        let digits = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let unit = digits.and_then(|digits| u16::from_str_radix(digits, 16).ok());
        let unit = unit.ok_or_else(|| self.error("expected four hexadecimal digits"))?;
        self.at += 4;
        Ok(unit)
    }
}
