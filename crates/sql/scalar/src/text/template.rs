//! What the templates of dates and of numbers share.

use crate::{Result, check_size};

#[derive(Clone, Copy)]
pub(crate) enum Piece {
    Pattern { name: &'static str, is_lower_case: bool },
    Literal { letter: char, is_quoted: bool },
}

/// Splits a template. A pattern is written as it is listed, or in lower case.
pub(crate) struct Pieces<'a> {
    rest: &'a str,
    patterns: &'static [&'static str],
    is_quoted: bool,
}

impl<'a> Pieces<'a> {
    pub(crate) fn new(template: &'a str, patterns: &'static [&'static str]) -> Result<Self> {
        // This bounds the parsed template and the result.
        check_size(template.len() * 64)?;
        Ok(Pieces { rest: template, patterns, is_quoted: false })
    }

    pub(crate) fn skip_text(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }
}

impl Iterator for Pieces<'_> {
    type Item = Piece;

    fn next(&mut self) -> Option<Piece> {
        while self.skip_text("\"") {
            self.is_quoted = !self.is_quoted;
        }
        for &name in if self.is_quoted { &[] } else { self.patterns } {
            let Some((next, rest)) = self.rest.split_at_checked(name.len()) else { continue };
            if next == name || next.bytes().eq(name.bytes().map(|byte| byte.to_ascii_lowercase())) {
                self.rest = rest;
                return Some(Piece::Pattern { name, is_lower_case: next != name });
            }
        }
        if self.rest.starts_with("\\\"") || (self.is_quoted && self.rest.len() > 1) {
            self.skip_text("\\");
        }
        let letter = self.rest.chars().next()?;
        self.rest = &self.rest[letter.len_utf8()..];
        Some(Piece::Literal { letter, is_quoted: self.is_quoted })
    }
}

pub(crate) fn push_ordinal(digits: &str, is_lower_case: bool, out: &mut String) {
    let suffix = match digits.as_bytes() {
        [.., b'1', _] => "TH",
        [.., b'1'] => "ST",
        [.., b'2'] => "ND",
        [.., b'3'] => "RD",
        _ => "TH",
    };
    out.extend(
        suffix.chars().map(|letter| if is_lower_case { super::lower(letter) } else { letter }),
    );
}

pub(crate) fn roman(mut number: i64) -> String {
    if !(1..4000).contains(&number) {
        return "#".repeat(15);
    }
    let values = [1000, 900, 500, 400, 100, 90, 50, 40, 10, 9, 5, 4, 1];
    let mut out = String::new();
    for (value, letters) in values.into_iter().zip("M CM D CD C XC L XL X IX V IV I".split(' ')) {
        out += &letters.repeat((number / value) as usize);
        number %= value;
    }
    out
}
