//! Lengths, parts, case and padding of strings.

use std::collections::{BTreeMap, BTreeSet};

use super::{count, lower, offset, string, upper};
use crate::Body::Strict;
use crate::{Builtin, Call, Datum, Error, Result, Value, code};

pub(super) const FUNCTIONS: &[Builtin] = &[
    (
        "length char_length character_length",
        &["(text) -> int4 total"],
        "The number of characters.",
        Strict(|a, _| count(a[0].text().chars().count())),
    ),
    (
        "octet_length",
        &["(text) -> int4 total", "(bpchar) -> int4 total"],
        "The number of bytes in UTF-8.",
        Strict(|a, _| count(a[0].text().len())),
    ),
    (
        "bit_length",
        &["(text) -> int4"],
        "The number of bits in UTF-8.",
        Strict(|a, _| count(a[0].text().len() * 8)),
    ),
    (
        "lower",
        &["(text) -> text total"],
        "Converts to lower case.",
        Strict(|a, _| Ok(Value::String(a[0].text().chars().map(lower).collect()))),
    ),
    (
        "upper",
        &["(text) -> text total"],
        "Converts to upper case.",
        Strict(|a, _| Ok(Value::String(a[0].text().chars().map(upper).collect()))),
    ),
    (
        "initcap",
        &["(text) -> text total"],
        "Capitalizes each word.",
        Strict(|a, _| {
            let pairs = std::iter::once(' ').chain(a[0].text().chars()).zip(a[0].text().chars());
            Ok(Value::String(
                pairs
                    .map(|(last, c)| if last.is_alphanumeric() { lower(c) } else { upper(c) })
                    .collect(),
            ))
        }),
    ),
    (
        "substring substr",
        &["(text, start int4, count int4?) -> text"],
        "The characters from `start`, counted from 1.",
        Strict(|a, _| {
            let (text, (start, end)) = (a[0].text(), bounds(a)?);
            string(&text[offset(text, start)..offset(text, end)])
        }),
    ),
    (
        "left",
        &["(text, n int4) -> text total"],
        "The first `n` characters, or all but the last `-n`.",
        Strict(|a, _| string(cut(a[0].text(), a[1].int().abs(), a[1].int() < 0).0)),
    ),
    (
        "right",
        &["(text, n int4) -> text total"],
        "The last `n` characters, or all but the first `-n`.",
        Strict(|a, _| string(cut(a[0].text(), a[1].int().abs(), a[1].int() >= 0).1)),
    ),
    (
        "strpos position",
        &["(text, substring text) -> int4 total"],
        "`POSITION(substring IN text)`: the first position, or 0.",
        Strict(|a, _| {
            count(
                a[0].text()
                    .split_once(a[1].text())
                    .map_or(0, |(before, _)| before.chars().count() + 1),
            )
        }),
    ),
    (
        "starts_with ^@",
        &["(text, prefix text) -> bool total"],
        "Whether the text has the prefix.",
        Strict(|a, _| Ok(Value::Boolean(a[0].text().starts_with(a[1].text())))),
    ),
    (
        "overlay",
        &["(text, replacement text, start int4, count int4?) -> text"],
        "`OVERLAY(text PLACING replacement FROM start FOR count)`.",
        Strict(overlay),
    ),
    (
        "btrim",
        &["(text, characters text?) -> text total"],
        "`TRIM`: removes the characters, by default spaces, from both ends.",
        Strict(|a, _| string(a[0].text().trim_matches(trimmed(a)))),
    ),
    (
        "ltrim",
        &["(text, characters text?) -> text total"],
        "Trims the start.",
        Strict(|a, _| string(a[0].text().trim_start_matches(trimmed(a)))),
    ),
    (
        "rtrim",
        &["(text, characters text?) -> text total"],
        "Trims the end.",
        Strict(|a, _| string(a[0].text().trim_end_matches(trimmed(a)))),
    ),
    (
        "lpad",
        &["(text, length int4, fill text?) -> text"],
        "Fills on the left, or truncates, to the length.",
        Strict(|a, c| pad(a, c).and_then(|(text, fill)| string(&(fill + text)))),
    ),
    (
        "rpad",
        &["(text, length int4, fill text?) -> text"],
        "Fills on the right, or truncates, to the length.",
        Strict(|a, c| pad(a, c).and_then(|(text, fill)| string(&[text, &fill].concat()))),
    ),
    (
        "repeat",
        &["(text, count int4) -> text"],
        "Repeats the text.",
        Strict(|a, c| {
            let times = a[1].int().max(0) as usize;
            c.env.check_value(a[0].text().len().saturating_mul(times))?;
            string(&a[0].text().repeat(times))
        }),
    ),
    (
        "replace",
        &["(text, from text, to text) -> text"],
        "Replaces every occurrence.",
        Strict(replace),
    ),
    (
        "translate",
        &["(text, from text, to text) -> text"],
        "Replaces each character of `from` with the one at its position in `to`.",
        Strict(translate),
    ),
    (
        "reverse",
        &["(text) -> text total"],
        "Reverses the characters.",
        Strict(|a, _| Ok(Value::String(a[0].text().chars().rev().collect()))),
    ),
    (
        "split_part",
        &["(text, delimiter text, n int4) -> text"],
        "The `n`th field, from the end if `n` is negative.",
        Strict(split_part),
    ),
    (
        "ascii",
        &["(text) -> int4 total"],
        "The code point of the first character.",
        Strict(|a, _| count(a[0].text().chars().next().map_or(0, |first| first as usize))),
    ),
    ("chr", &["(int4) -> text"], "The character of a code point.", Strict(chr)),
];

fn negative_length() -> Error {
    Error::new(code::SUBSTRING_ERROR, "negative substring length not allowed")
}

/// Returns the range of `substring`, counted from 0 and not clamped.
pub(super) fn bounds(args: &[Value]) -> Result<(i64, i64)> {
    let start = args[1].int() - 1;
    match args.get(2).map(Datum::int) {
        Some(..0) => Err(negative_length()),
        length => Ok((start, length.map_or(i64::MAX, |length| start + length))),
    }
}

fn cut(text: &str, chars: i64, is_from_end: bool) -> (&str, &str) {
    text.split_at(offset(
        text,
        if is_from_end { text.chars().count() as i64 - chars } else { chars },
    ))
}

fn overlay(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let (text, new, start) = (args[0].text(), args[1].text(), args[2].int() - 1);
    let end = start + args.get(3).map_or_else(|| new.chars().count() as i64, Datum::int);
    if start < 0 {
        return Err(negative_length());
    }
    i32::try_from(end + 1).map_err(|_| Error::out_of_range("integer"))?;
    string(&[&text[..offset(text, start)], new, &text[offset(text, end)..]].concat())
}

fn trimmed(args: &[Value]) -> impl Fn(char) -> bool {
    let set: Option<BTreeSet<char>> = args.get(1).map(|set| set.text().chars().collect());
    move |letter| set.as_ref().map_or(letter == ' ', |set| set.contains(&letter))
}

/// Returns the truncated text and its padding.
fn pad<'a>(args: &'a [Value], call: &Call<'_>) -> Result<(&'a str, String)> {
    let (text, length) =
        (cut(args[0].text(), args[1].int(), false).0, args[1].int().max(0) as usize);
    let fill = args.get(2).map_or(" ", Datum::text);
    call.env.check_value(if fill.is_empty() { 0 } else { length })?;
    Ok((text, fill.chars().cycle().take(length - text.chars().count()).collect()))
}

fn replace(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let (text, from, to) = (args[0].text(), args[1].text(), args[2].text());
    if from.is_empty() {
        return Ok(args[0].clone());
    }
    call.env.check_value(text.matches(from).count().saturating_mul(to.len()))?;
    string(&text.replace(from, to))
}

fn translate(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let (mut map, mut targets) = (BTreeMap::new(), args[2].text().chars());
    for from in args[1].text().chars() {
        let to = targets.next();
        map.entry(from).or_insert(to);
    }
    string(
        &args[0]
            .text()
            .chars()
            .filter_map(|c| map.get(&c).copied().unwrap_or(Some(c)))
            .collect::<String>(),
    )
}

fn split_part(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let (text, delimiter) = (args[0].text(), args[1].text());
    let mut fields = text.splitn(if delimiter.is_empty() { 1 } else { usize::MAX }, delimiter);
    let index = match args[2].int() {
        0 => return Err(Error::invalid_parameter("field position must not be zero")),
        n @ 1.. => n - 1,
        n => fields.clone().count() as i64 + n,
    };
    string(usize::try_from(index).ok().and_then(|index| fields.nth(index)).unwrap_or(""))
}

fn chr(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let number = u32::try_from(args[0].int())
        .map_err(|_| Error::invalid_parameter("character number must be positive"))?;
    match char::from_u32(number) {
        None | Some('\0') => Err(Error::new(
            code::PROGRAM_LIMIT_EXCEEDED,
            format!("requested character not valid for encoding: {number}"),
        )),
        Some(letter) => string(letter.encode_utf8(&mut [0; 4])),
    }
}
