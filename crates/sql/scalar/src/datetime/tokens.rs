//! Splits the text of a date, time or interval into fields.

use super::SECOND;
use crate::{Error, Type, code};

const TOKENS_MAX: usize = 25;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Token {
    /// `12` or `1.5`.
    Number,
    /// `12:30:00.5`.
    Time,
    /// `2024-01-31`, `jan-31-2024` or `europe/paris`.
    Compound,
    /// `+02:00` or `-1.5`.
    Signed,
    Word,
}

/// Why a text cannot be read.
pub(super) enum Invalid {
    Syntax,
    Field,
    Offset,
    Other(Error),
}

impl From<Error> for Invalid {
    fn from(error: Error) -> Self {
        Invalid::Other(error)
    }
}

impl Invalid {
    pub(super) fn report(self, text: &str, ty: &Type) -> Error {
        let (code, reason) = match self {
            Invalid::Other(error) => return error,
            Invalid::Syntax => {
                let name = ty.base().to_string().replace(" without time zone", "");
                (code::INVALID_DATETIME_FORMAT, format!("invalid input syntax for type {name}"))
            }
            Invalid::Field if *ty == Type::Interval => {
                (code::INTERVAL_FIELD_OVERFLOW, "interval field value out of range".into())
            }
            Invalid::Field => {
                (code::DATETIME_FIELD_OVERFLOW, "date/time field value out of range".into())
            }
            Invalid::Offset => (
                code::INVALID_TIME_ZONE_DISPLACEMENT_VALUE,
                "time zone displacement out of range".into(),
            ),
        };
        Error::new(code, format!("{reason}: \"{text}\""))
    }
}

/// Splits lower-case text. The tokens are ASCII.
pub(super) fn split(mut text: &str) -> Result<Vec<(Token, &str)>, Invalid> {
    let mut tokens = Vec::new();
    loop {
        text = text.trim_start_matches(|c: char| {
            c.is_ascii_whitespace() || (c.is_ascii_punctuation() && !"+-.".contains(c))
        });
        if text.is_empty() {
            return Ok(tokens);
        }
        let (token, length) =
            first(text).filter(|_| tokens.len() < TOKENS_MAX).ok_or(Invalid::Syntax)?;
        tokens.push((token, &text[..length]));
        text = &text[length..];
    }
}

fn first(text: &str) -> Option<(Token, usize)> {
    let at = |index: usize| text.as_bytes().get(index).copied().unwrap_or(0);
    let run = |from: usize, class: fn(&u8) -> bool, others: &[u8]| {
        from + text
            .bytes()
            .skip(from)
            .take_while(|byte| class(byte) || others.contains(byte))
            .count()
    };
    let digits = |from, others: &[u8]| run(from, u8::is_ascii_digit, others);
    Some(match at(0) {
        b'0'..=b'9' => {
            let end = digits(0, b"");
            match at(end) {
                b':' => (Token::Time, digits(end, b":.")),
                mark @ (b'-' | b'/' | b'.') if at(end + 1).is_ascii_alphabetic() => {
                    (Token::Compound, run(end, u8::is_ascii_alphanumeric, &[mark]))
                }
                b'.' if at(digits(end + 1, b"")) != b'.' => (Token::Number, digits(end + 1, b"")),
                mark @ (b'-' | b'/' | b'.') => (Token::Compound, digits(end, &[mark])),
                _ => (Token::Number, end),
            }
        }
        b'.' => (Token::Number, digits(1, b"")),
        b'+' | b'-' => {
            let start = run(1, u8::is_ascii_whitespace, b"");
            at(start).is_ascii_digit().then(|| (Token::Signed, digits(start, b":.-")))?
        }
        b'a'..=b'z' => {
            let end = run(0, u8::is_ascii_alphabetic, b"");
            let is_keyword = end == 1
                || matches!(&text[..end], "am" | "pm" | "mon")
                || super::input::month(&text[..end]).is_some();
            if b"-/.".contains(&at(end)) || (!is_keyword && matches!(at(end), b'+' | b'0'..=b'9')) {
                (Token::Compound, run(end, u8::is_ascii_alphanumeric, b"+-/_.:"))
            } else {
                (Token::Word, end)
            }
        }
        _ => return None,
    })
}

/// Reads digits without a sign.
pub(super) fn integer(text: &str) -> Result<i64, Invalid> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Invalid::Syntax);
    }
    text.parse().map_err(|_| Invalid::Field)
}

/// Reads a number as its whole part and its fraction.
pub(super) fn decimal(text: &str) -> Result<(i64, f64), Invalid> {
    let Some((whole, fraction)) = text.split_once('.') else { return Ok((integer(text)?, 0.0)) };
    let whole = if whole.is_empty() { 0 } else { integer(whole)? };
    Ok((whole, format!("0.{fraction}").parse().map_err(|_| Invalid::Syntax)?))
}

/// Reads up to 60 seconds as microseconds.
pub(super) fn seconds(text: &str) -> Result<i64, Invalid> {
    match decimal(text)? {
        (whole @ 0..=60, fraction) => {
            Ok(whole * SECOND + (fraction * 1e6).round_ties_even() as i64)
        }
        _ => Err(Invalid::Field),
    }
}

/// Reads `h:m`, `h:m:s.f` or `m:s.f` as hours, minutes and microseconds.
pub(super) fn clock(text: &str) -> Result<(i64, i64, i64), Invalid> {
    let parts: Vec<_> =
        text.splitn(4, ':').map(|part| if part.is_empty() { "0" } else { part }).collect();
    let time = match parts[..] {
        [minute, second] if second.contains('.') => (0, integer(minute)?, seconds(second)?),
        [hour, minute] => (integer(hour)?, integer(minute)?, 0),
        [hour, minute, second] => (integer(hour)?, integer(minute)?, seconds(second)?),
        _ => return Err(Invalid::Syntax),
    };
    if time.1 < 60 { Ok(time) } else { Err(Invalid::Field) }
}

/// Splits off a sign, as 1 or -1.
pub(super) fn signed(text: &str) -> (i64, &str) {
    let rest = text.strip_prefix(['+', '-']).unwrap_or(text);
    (if text.starts_with('-') { -1 } else { 1 }, rest.trim_ascii_start())
}
