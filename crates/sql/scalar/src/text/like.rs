//! `LIKE`, `ILIKE` and `SIMILAR TO`.

use super::{lower, string};
use crate::Body::Strict;
use crate::{Builtin, Call, Datum, Error, Result, Value, code};

/// Bounds the time of one match, which is at worst the product of the two lengths.
const STEPS_MAX: usize = 1 << 28;

const OPERANDS: &[&str] = &["(text, pattern text) -> bool", "(bpchar, pattern text) -> bool"];

pub(super) const FUNCTIONS: &[Builtin] = &[
    ("~~", OPERANDS, "`LIKE`.", Strict(|a, _| Ok(Value::Boolean(like(a[0].text(), a[1].text())?)))),
    (
        "!~~",
        OPERANDS,
        "`NOT LIKE`.",
        Strict(|a, _| Ok(Value::Boolean(!like(a[0].text(), a[1].text())?))),
    ),
    ("~~*", OPERANDS, "`ILIKE`.", Strict(|a, _| Ok(Value::Boolean(ilike(a)?)))),
    ("!~~*", OPERANDS, "`NOT ILIKE`.", Strict(|a, _| Ok(Value::Boolean(!ilike(a)?)))),
    ("like_escape", &["(pattern text, escape text) -> text"], "", Strict(like_escape)),
    (
        "similar_to_escape",
        &["(pattern text, escape text?) -> text"],
        "",
        Strict(|a, _| string(&similar(a)?)),
    ),
];

fn ilike(args: &[Value]) -> Result<bool> {
    let folded = |value: &Value| value.text().chars().map(lower).collect::<String>();
    like(&folded(&args[0]), &folded(&args[1]))
}

/// After a mismatch, only the last `%` needs to take one more character.
fn like(text: &str, pattern: &str) -> Result<bool> {
    let (mut text, mut pattern) = (text.chars(), pattern.chars());
    let mut retry = None;
    for _ in 0..STEPS_MAX {
        let wanted = pattern.next();
        if wanted == Some('%') {
            if pattern.as_str().is_empty() {
                return Ok(true);
            }
            retry = Some((text.clone(), pattern.clone()));
            continue;
        }
        let Some(found) = text.next() else { return Ok(wanted.is_none()) };
        let is_match = match wanted {
            Some('_') => true,
            Some('\\') => {
                found
                    == pattern.next().ok_or_else(|| {
                        Error::new(
                            code::INVALID_ESCAPE_SEQUENCE,
                            "LIKE pattern must not end with escape character",
                        )
                    })?
            }
            _ => wanted == Some(found),
        };
        if !is_match {
            let Some((start, after_percent)) = &mut retry else { return Ok(false) };
            start.next();
            (text, pattern) = (start.clone(), after_percent.clone());
        }
    }
    Err(Error::new(
        code::PROGRAM_LIMIT_EXCEEDED,
        "LIKE pattern is too complex for a text of this length",
    ))
}

fn escape(args: &[Value]) -> Result<Option<char>> {
    let mut chars = args.get(1).map_or("\\", Datum::text).chars();
    match (chars.next(), chars.next()) {
        (escape, None) => Ok(escape),
        _ => Err(Error::new(code::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
            .with_hint("Escape string must be empty or one character.")),
    }
}

/// Rewrites a pattern to use the backslash as its escape character.
fn like_escape(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let (escape, mut chars, mut out) = (escape(args)?, args[0].text().chars(), String::new());
    while let Some(letter) = chars.next() {
        match letter {
            _ if Some(letter) == escape => out.extend(std::iter::once('\\').chain(chars.next())),
            '\\' => out += "\\\\",
            _ => out.push(letter),
        }
    }
    string(&out)
}

/// Translates a pattern of `SIMILAR TO` and its escape character to a regular expression.
fn similar(args: &[Value]) -> Result<String> {
    let (escape, mut chars) = (escape(args)?, args[0].text().chars());
    let (mut out, mut brackets) = ("^(?:".to_owned(), 0);
    while let Some(letter) = chars.next() {
        match letter {
            _ if Some(letter) == escape => match chars.next() {
                Some('"') if brackets == 0 => out += ")(?:",
                Some(next) => out.extend(['\\', next]),
                None => {}
            },
            '\\' => out += "\\\\",
            '[' => {
                brackets += usize::from(brackets == 0 || chars.as_str().starts_with(':'));
                out.push(letter);
            }
            _ if brackets > 0 => {
                brackets -=
                    usize::from(letter == ']' && !out.ends_with('[') && !out.ends_with("[^"));
                out.push(letter);
            }
            '%' => out += ".*",
            '_' => out.push('.'),
            '(' => out += "(?:",
            '.' | '^' | '$' => out.extend(['\\', letter]),
            _ => out.push(letter),
        }
    }
    Ok(out + ")$")
}
