//! The one JSON parser: a cursor that reads or skips one value at a time, strictly as RFC 8259.
//!
//! Other crates call it for every value and releases have no LTO, hence `#[inline]`.

use std::borrow::Cow;

use smallvec::SmallVec;

use super::strings::{self, plain_length};
use super::syntax::{Cause, Syntax};
use crate::limits::MAX_NESTING;

type Result<T> = std::result::Result<T, Syntax>;

/// So many digits always fit into an `i64`.
const DIGITS_MAX: usize = 18;

/// The type of a value, as far as its first byte tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Null,
    Bool,
    Number,
    Text,
    Array,
    Object,
}

/// A position in a JSON text. A copy is a bookmark.
///
/// After [`Reader::next_key`], [`Reader::take_key`] or [`Reader::next_item`] has found something, the
/// caller must read or skip one value. After an error, the position has no meaning.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    text: &'a str,
    at: usize,
    depth: usize,
    /// Whether an array or an object has just begun, so that no comma is due.
    is_first: bool,
    has_comments: bool,
}

impl<'a> Reader<'a> {
    #[inline]
    pub fn new(text: &'a str) -> Self {
        Reader { text, at: 0, depth: 0, is_first: false, has_comments: false }
    }

    /// Allows the comments that Avro's schemas may have between values.
    pub(super) fn with_comments(self, has_comments: bool) -> Self {
        Reader { has_comments, ..self }
    }

    /// The number of bytes that have been read.
    #[inline]
    pub fn offset(&self) -> usize {
        self.at
    }

    /// The number of arrays and objects that have begun and not ended.
    pub(super) fn depth(&self) -> usize {
        self.depth
    }

    #[inline]
    pub(super) fn error(&self, cause: Cause) -> Syntax {
        Syntax { at: self.at, cause }
    }

    #[inline]
    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    #[inline]
    fn rest(&self) -> &'a [u8] {
        self.text.as_bytes().get(self.at..).unwrap_or_default()
    }

    /// Moves to the next byte that is not white space or in a comment, and returns it.
    #[inline]
    fn token(&mut self) -> Result<u8> {
        match self.byte() {
            Some(byte) if byte > b' ' && byte != b'/' => Ok(byte),
            _ => self.token_after_space(),
        }
    }

    fn token_after_space(&mut self) -> Result<u8> {
        loop {
            match self.byte() {
                Some(b' ' | b'\t' | b'\n' | b'\r') => self.at += 1,
                Some(b'/') if self.has_comments => self.comment()?,
                Some(byte) => return Ok(byte),
                None => return Err(self.error(Cause::End)),
            }
        }
    }

    fn comment(&mut self) -> Result<()> {
        let rest = &self.text[self.at..];
        let length = if rest.starts_with("//") {
            rest.find('\n')
        } else if let Some(inside) = rest.strip_prefix("/*") {
            inside.find("*/").map(|end| end + 4)
        } else {
            return Err(self.error(Cause::Slash));
        };
        let Some(length) = length else { return Err(self.error(Cause::OpenComment)) };
        self.at += length;
        Ok(())
    }

    /// Moves to the next value, and tells its type.
    #[inline]
    pub fn peek(&mut self) -> Result<Kind> {
        Ok(match self.token()? {
            b'"' => Kind::Text,
            b'-' | b'0'..=b'9' => Kind::Number,
            b'{' => Kind::Object,
            b'[' => Kind::Array,
            b'n' => Kind::Null,
            b't' | b'f' => Kind::Bool,
            _ => return Err(self.error(Cause::Value)),
        })
    }

    /// Checks that nothing but white space is left.
    #[inline]
    pub fn finish(&mut self) -> Result<()> {
        while matches!(self.byte(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
        if self.at == self.text.len() { Ok(()) } else { Err(self.error(Cause::Trailing)) }
    }

    /// As [`Reader::finish`], but allows control characters, as Java's `trim` does.
    pub(super) fn finish_trimmed(&mut self) -> Result<()> {
        self.at += self.rest().iter().take_while(|byte| **byte <= b' ').count();
        self.finish()
    }

    /// Passes over the next value, and returns its text. Only the grammar is checked: the value may
    /// have any depth, exponent or surrogate.
    #[inline]
    pub fn raw(&mut self) -> Result<&'a str> {
        self.token()?;
        let start = self.at;
        self.skip()?;
        Ok(&self.text[start..self.at])
    }

    /// As [`Reader::raw`], without the text.
    #[inline]
    pub fn skip(&mut self) -> Result<()> {
        match self.token()? {
            b'{' | b'[' => self.skip_nested(),
            first => self.skip_scalar(first),
        }
    }

    /// As [`Reader::raw`], for a value that may be a known one. `known` gets the text from the value on,
    /// and returns the length of a valid array or object with which that begins. It is not read again.
    pub fn raw_unless_known(&mut self, known: &dyn Fn(&str) -> Option<usize>) -> Result<&'a str> {
        self.token()?;
        let rest = &self.text[self.at..];
        let Some(value) = known(rest).and_then(|length| rest.get(..length)) else {
            return self.raw();
        };
        self.at += value.len();
        Ok(value)
    }

    #[inline]
    fn skip_scalar(&mut self, first: u8) -> Result<()> {
        match first {
            b'"' => self.skip_string(),
            b'-' | b'0'..=b'9' => self.skip_number(),
            b'n' => self.word(b"null"),
            b't' => self.word(b"true"),
            b'f' => self.word(b"false"),
            _ => Err(self.error(Cause::Value)),
        }
    }

    /// The text decides the depth, so this does not recurse.
    fn skip_nested(&mut self) -> Result<()> {
        let mut closers: SmallVec<u8, 32> = SmallVec::new();
        loop {
            match self.token()? {
                first @ (b'{' | b'[') => {
                    closers.push(if first == b'{' { b'}' } else { b']' });
                    self.at += 1;
                    self.is_first = true;
                }
                first => self.skip_scalar(first)?,
            }
            loop {
                let Some(&closer) = closers.last() else { return Ok(()) };
                if self.has_more(closer)? {
                    if closer == b'}' {
                        self.expect(b'"', Cause::Name)?;
                        self.skip_string()?;
                        self.colon()?;
                    }
                    break;
                }
                closers.pop();
            }
        }
    }

    #[inline]
    fn word<const N: usize>(&mut self, word: &[u8; N]) -> Result<()> {
        let goes_on = |next: &u8| {
            next.is_ascii_alphanumeric()
                || (!next.is_ascii() && self.text[self.at + N..].starts_with(char::is_alphanumeric))
        };
        match self.rest().split_first_chunk::<N>() {
            Some((found, rest)) if found == word && !rest.first().is_some_and(goes_on) => {}
            _ => return Err(self.error(Cause::Value)),
        }
        self.at += N;
        Ok(())
    }

    #[inline]
    fn skip_number(&mut self) -> Result<()> {
        self.at += usize::from(self.byte() == Some(b'-'));
        let has_leading_zero = self.byte() == Some(b'0');
        if self.digits()? > 1 && has_leading_zero {
            return Err(self.error(Cause::LeadingZero));
        }
        if self.byte() == Some(b'.') {
            self.at += 1;
            self.digits()?;
        }
        if matches!(self.byte(), Some(b'e' | b'E')) {
            self.at += 1;
            self.at += usize::from(matches!(self.byte(), Some(b'+' | b'-')));
            self.digits()?;
        }
        Ok(())
    }

    /// Skips one or more digits, and returns their count.
    #[inline]
    fn digits(&mut self) -> Result<usize> {
        let count = strings::digit_count(self.rest());
        if count == 0 {
            return Err(self.error(Cause::Digit));
        }
        self.at += count;
        Ok(count)
    }

    /// Takes the next value if it is an integer of at most 18 digits, and nothing otherwise.
    #[inline]
    pub fn integer(&mut self) -> Option<i64> {
        let is_negative = self.token().ok()? == b'-';
        let rest = self.rest().get(usize::from(is_negative)..)?;
        let count = strings::digit_count(rest);
        if !(1..=DIGITS_MAX).contains(&count)
            || (count > 1 && rest[0] == b'0')
            || matches!(rest.get(count), Some(b'.' | b'e' | b'E'))
        {
            return None;
        }
        self.at += usize::from(is_negative) + count;
        let magnitude = rest[..count].iter().fold(0_i64, |sum, it| sum * 10 + i64::from(it - b'0'));
        Some(if is_negative { -magnitude } else { magnitude })
    }

    /// Takes the next value if it is a string without escapes, and nothing otherwise.
    #[inline]
    pub fn plain_text(&mut self) -> Option<&'a str> {
        if self.token().ok()? != b'"' {
            return None;
        }
        let start = self.at + 1;
        let end = self.plain_end()?;
        self.at = end + 1;
        Some(&self.text[start..end])
    }

    /// The position of the closing quote of the string that begins here, if it has no escapes.
    #[inline]
    fn plain_end(&self) -> Option<usize> {
        let inside = self.rest().get(1..)?;
        let length = plain_length(inside);
        (inside.get(length) == Some(&b'"')).then_some(self.at + 1 + length)
    }

    /// Reads a string.
    #[inline]
    pub fn text(&mut self) -> Result<Cow<'a, str>> {
        self.string(Cause::NotText)
    }

    #[inline]
    fn string(&mut self, otherwise: Cause) -> Result<Cow<'a, str>> {
        self.expect(b'"', otherwise)?;
        if let Some(text) = self.plain_text() {
            return Ok(Cow::Borrowed(text));
        }
        let mut text = String::new();
        self.at = strings::unescape(self.text, self.at, Some(&mut text))?;
        Ok(Cow::Owned(text))
    }

    #[inline]
    fn skip_string(&mut self) -> Result<()> {
        self.at = match self.plain_end() {
            Some(end) => end + 1,
            None => strings::unescape(self.text, self.at, None)?,
        };
        Ok(())
    }

    /// Moves to the next token, which must begin with this byte.
    #[inline]
    fn expect(&mut self, byte: u8, otherwise: Cause) -> Result<()> {
        if self.token()? == byte { Ok(()) } else { Err(self.error(otherwise)) }
    }

    #[inline]
    fn colon(&mut self) -> Result<()> {
        self.expect(b':', Cause::Colon)?;
        self.at += 1;
        Ok(())
    }

    #[inline]
    fn begin(&mut self, opener: u8, otherwise: Cause) -> Result<()> {
        self.expect(opener, otherwise)?;
        if self.depth == MAX_NESTING {
            return Err(self.error(Cause::Nesting));
        }
        self.at += 1;
        self.depth += 1;
        self.is_first = true;
        Ok(())
    }

    /// Takes the comma that is due, or the end of the array or object.
    #[inline]
    fn has_more(&mut self, closer: u8) -> Result<bool> {
        let found = self.token()?;
        let is_first = std::mem::take(&mut self.is_first);
        if found == closer {
            self.at += 1;
            return Ok(false);
        }
        if !is_first {
            if found != b',' {
                let cause = if closer == b'}' { Cause::AfterMember } else { Cause::AfterItem };
                return Err(self.error(cause));
            }
            self.at += 1;
        }
        Ok(true)
    }

    /// Enters an array. The limit on nesting lets callers recurse.
    #[inline]
    pub fn begin_array(&mut self) -> Result<()> {
        self.begin(b'[', Cause::NotArray)
    }

    /// Moves to the next item, or leaves the array and returns false.
    #[inline]
    pub fn next_item(&mut self) -> Result<bool> {
        let has_more = self.has_more(b']')?;
        self.depth = self.depth.saturating_sub(usize::from(!has_more));
        Ok(has_more)
    }

    /// Enters an object. The limit on nesting lets callers recurse.
    #[inline]
    pub fn begin_object(&mut self) -> Result<()> {
        self.begin(b'{', Cause::NotObject)
    }

    /// Reads the name of the next member, or leaves the object and returns `None`.
    #[inline]
    pub fn next_key(&mut self) -> Result<Option<Cow<'a, str>>> {
        if !self.has_more(b'}')? {
            self.depth = self.depth.saturating_sub(1);
            return Ok(None);
        }
        let name = self.string(Cause::Name)?;
        self.colon()?;
        Ok(Some(name))
    }

    /// Takes the name of the next member if it is this one, which must be [plain](super::is_plain).
    /// One comparison is much faster than a search for the name's end and a lookup.
    ///
    /// False does not mean that the name differs: it may have escapes, or unusual space around it.
    #[inline]
    pub fn take_key(&mut self, name: &str) -> bool {
        let rest = self.rest();
        let inside = match (self.is_first, rest) {
            (true, [b'"', inside @ ..])
            | (false, [b',', b'"', inside @ ..] | [b',', b' ', b'"', inside @ ..]) => inside,
            _ => return false,
        };
        let Some((found, [b'"', b':', after @ ..])) = inside.split_at_checked(name.len()) else {
            return false;
        };
        if found != name.as_bytes() {
            return false;
        }
        self.at += rest.len() - after.len();
        self.is_first = false;
        true
    }
}
