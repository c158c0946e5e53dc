//! The lexer of `.proto` files: reads words, strings and punctuation, and skips whitespace and
//! comments.

use crate::Error;
use crate::protobuf::elements::{is_part_of_word, is_plain};

pub(super) struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Reader { text, at: 0 }
    }

    pub(super) fn error_at(&self, offset: usize, what: impl Into<String>) -> Error {
        Error::in_text(self.text, offset, "", what)
    }

    /// The offset of the next token, after whitespace and comments.
    pub(super) fn next_offset(&mut self) -> usize {
        // An error in a comment is reported by the next read.
        let _ = self.skip();
        self.at
    }

    fn skip(&mut self) -> Result<(), Error> {
        loop {
            let rest = &self.text[self.at..];
            let blank = rest.len() - rest.trim_start_matches([' ', '\t', '\r', '\n']).len();
            self.at += blank;
            let rest = &rest[blank..];
            self.at += if rest.starts_with("//") {
                rest.find('\n').unwrap_or(rest.len())
            } else if let Some(inside) = rest.strip_prefix("/*") {
                let end = inside.find("*/");
                end.ok_or_else(|| self.error_at(self.at, "unterminated comment"))? + 4
            } else {
                return Ok(());
            };
        }
    }

    pub(super) fn at_end(&mut self) -> Result<bool, Error> {
        self.skip()?;
        Ok(self.at == self.text.len())
    }

    /// Peeks at the next character.
    fn next(&mut self) -> Result<char, Error> {
        self.skip()?;
        let next = self.text[self.at..].chars().next();
        next.ok_or_else(|| self.error_at(self.at, "unexpected end of input in a statement"))
    }

    pub(super) fn is(&mut self, punctuation: char) -> Result<bool, Error> {
        Ok(self.next()? == punctuation)
    }

    pub(super) fn take(&mut self, punctuation: char) -> Result<bool, Error> {
        let found = self.is(punctuation)?;
        if found {
            self.at += punctuation.len_utf8();
        }
        Ok(found)
    }

    pub(super) fn require(&mut self, punctuation: char) -> Result<(), Error> {
        if self.take(punctuation)? {
            return Ok(());
        }
        let found = self.next()?;
        Err(self.error_at(self.at, format!("expected '{punctuation}', found '{found}'")))
    }

    /// Reads letters, digits, and the punctuation that names and numbers contain.
    pub(super) fn word(&mut self) -> Result<&'a str, Error> {
        let found = self.next()?;
        let text: &'a str = self.text;
        let rest = &text[self.at..];
        let length = rest.find(|c| !is_part_of_word(c)).unwrap_or(rest.len());
        if length == 0 {
            return Err(self.error_at(self.at, format!("expected an identifier, found '{found}'")));
        }
        self.at += length;
        Ok(&rest[..length])
    }

    /// The name of a field or a constant.
    pub(super) fn name(&mut self) -> Result<String, Error> {
        let start = self.next_offset();
        let name = self.word()?;
        if !name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
            let what = format!("the name '{name}' must begin with a letter or '_'");
            return Err(self.error_at(start, what));
        }
        Ok(name.to_owned())
    }

    pub(super) fn number(&mut self) -> Result<i32, Error> {
        let start = self.next_offset();
        let word = self.word()?;
        let hexadecimal = word.strip_prefix("0x").or_else(|| word.strip_prefix("0X"));
        let number = match hexadecimal {
            Some(digits) => i32::from_str_radix(digits, 16),
            None => word.parse(),
        };
        let what = || self.error_at(start, format!("expected an integer, found '{word}'"));
        number.map_err(|_| what())
    }

    pub(super) fn is_text(&mut self) -> Result<bool, Error> {
        Ok(matches!(self.next()?, '"' | '\''))
    }

    /// Reads a string literal. Adjacent literals are concatenated.
    pub(super) fn text(&mut self) -> Result<String, Error> {
        let mut text = String::new();
        let start = self.next_offset();
        if !self.is_text()? {
            return Err(self.error_at(start, "expected a string in quotes"));
        }
        while self.is_text()? {
            let quote = self.next()?;
            self.at += 1;
            loop {
                let Some(c) = self.text[self.at..].chars().next() else {
                    return Err(self.error_at(start, "unterminated string"));
                };
                self.at += c.len_utf8();
                match c {
                    '\\' => text.push(self.escape()?),
                    c if c == quote => break,
                    c => text.push(c),
                }
            }
            if self.at_end()? {
                break;
            }
        }
        Ok(text)
    }

    /// The path of an import, or a name that is reserved.
    pub(super) fn plain_text(&mut self) -> Result<String, Error> {
        let start = self.next_offset();
        let text = self.text()?;
        if is_plain(&text) {
            return Ok(text);
        }
        Err(self.error_at(start, "quotes, backslashes and control characters are not allowed here"))
    }

    fn escape(&mut self) -> Result<char, Error> {
        let Some(c) = self.text[self.at..].chars().next() else {
            return Err(self.error_at(self.at, "unterminated string"));
        };
        let (radix, most) = match c {
            'x' | 'X' => (16, 2),
            '0'..='7' => (8, 3),
            _ => {
                self.at += c.len_utf8();
                return Ok(match c {
                    'a' => '\u{7}',
                    'b' => '\u{8}',
                    'f' => '\u{c}',
                    'n' => '\n',
                    'r' => '\r',
                    't' => '\t',
                    'v' => '\u{b}',
                    other => other,
                });
            }
        };
        self.at += usize::from(radix == 16);
        let digits = self.text[self.at..].chars().take(most).take_while(|c| c.is_digit(radix));
        let length = digits.count();
        let value = u32::from_str_radix(&self.text[self.at..self.at + length], radix);
        self.at += length;
        let value = value.ok().and_then(char::from_u32);
        value.ok_or_else(|| self.error_at(self.at, "expected a digit after '\\x'"))
    }
}
