//! Why a text is not JSON.

use crate::Error;
use crate::limits::MAX_NESTING;

/// A syntax error of a [`Reader`](super::Reader). It is small and has no text, so that returning it
/// costs nothing on the way of valid input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Syntax {
    pub(super) at: usize,
    pub(super) cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    End,
    Trailing,
    Nesting,
    Slash,
    OpenComment,
    Value,
    NotText,
    NotArray,
    NotObject,
    AfterItem,
    AfterMember,
    Name,
    Colon,
    LeadingZero,
    Digit,
    Exponent,
    OpenString,
    Control,
    Escape,
    Surrogate,
    Hex,
}

impl Syntax {
    /// What is wrong, without any of the text.
    pub fn cause(self) -> &'static str {
        match self.cause {
            Cause::End => "unexpected end of input in a JSON value",
            Cause::Trailing => "unexpected text after the JSON value",
            Cause::Nesting => "too many levels of JSON nesting",
            Cause::Slash => "expected a value, found '/'",
            Cause::OpenComment => "unterminated comment",
            Cause::Value => "expected a JSON value",
            Cause::NotText => "expected a string",
            Cause::NotArray => "expected an array",
            Cause::NotObject => "expected an object",
            Cause::AfterItem => "expected ',' or ']' after an array element",
            Cause::AfterMember => "expected ',' or '}' after a field value",
            Cause::Name => "expected a field name in double quotes",
            Cause::Colon => "expected ':' after a field name",
            Cause::LeadingZero => "a number must not have a leading zero",
            Cause::Digit => "expected a digit",
            Cause::Exponent => "the exponent of this number exceeds 32 bits",
            Cause::OpenString => "unterminated string",
            Cause::Control => "a string must not contain an unescaped control character",
            Cause::Escape => "invalid escape sequence after '\\'",
            Cause::Surrogate => "unpaired surrogate in a Unicode escape",
            Cause::Hex => "expected four hexadecimal digits",
        }
    }

    /// The line and the column, in bytes and from 1, of the last byte that was looked at.
    pub fn position(self, text: &str) -> (usize, usize) {
        let end = if self.cause == Cause::OpenString { text.len() } else { self.at + 1 };
        let before = &text.as_bytes()[..end.min(text.len())];
        let lines = before.split(|byte| *byte == b'\n');
        (lines.clone().count(), lines.map(<[u8]>::len).next_back().unwrap_or_default())
    }

    /// The error with its position in `text`, which it may quote.
    #[cold]
    pub fn in_text(self, text: &str) -> Error {
        let what = match self.cause {
            Cause::Nesting => {
                return Error::TooLarge { what: "levels of JSON nesting", limit: MAX_NESTING };
            }
            Cause::Value => {
                let rest = text.get(self.at..).unwrap_or_default();
                let length = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len());
                let found: String = rest.chars().take(length.clamp(1, 20)).collect();
                format!("{}, found '{found}'", self.cause())
            }
            _ => self.cause().to_owned(),
        };
        Error::in_text(text, self.at, "", what)
    }
}
