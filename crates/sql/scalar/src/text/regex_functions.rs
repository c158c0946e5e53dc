//! The operators and functions of regular expressions.

use std::sync::Arc;

use regex_automata::util::captures::Captures;

use super::regex::Regex;
use super::{append, column, count, offset, string};
use crate::Body::{Set, Strict};
use crate::{Builtin, Call, Datum, Error, Result, Rows, Value, check_size};

const OPERANDS: &[&str] = &["(text, regex text) -> bool", "(bpchar, regex text) -> bool"];

pub(super) const FUNCTIONS: &[Builtin] = &[
    (
        "~",
        OPERANDS,
        "Matches a regular expression of up to 32 KiB, without back references, lookahead and lookbehind.",
        Strict(|a, _| test(a, "", true)),
    ),
    ("~*", OPERANDS, "Matches, ignoring case.", Strict(|a, _| test(a, "i", true))),
    ("!~", OPERANDS, "Does not match.", Strict(|a, _| test(a, "", false))),
    ("!~*", OPERANDS, "Does not match, ignoring case.", Strict(|a, _| test(a, "i", false))),
    (
        "regexp_like",
        &["(text, regex text, flags text?) -> bool"],
        "Whether there is a match.",
        Strict(|a, _| Ok(Value::Boolean(single(a, 2)?.is_match(a[0].text())?))),
    ),
    (
        "substring",
        &["(text, regex text) -> text"],
        "The first group of the first match, or the whole match.",
        Strict(|a, _| Ok(first_match(a)?.items().first().cloned().unwrap_or_default())),
    ),
    (
        "regexp_match",
        &["(text, regex text, flags text?) -> text[]"],
        "The groups of the first match. If alternatives can divide it in several ways, the first alternative wins; in PostgreSQL the longest does.",
        Strict(|a, _| first_match(a)),
    ),
    (
        "regexp_matches",
        &["(text, regex text, flags text?) -> text[]"],
        "The groups of the first match, or of each with the flag `g`.",
        Set(all_matches),
    ),
    (
        "regexp_replace",
        &["(text, regex text, replacement text, flags text?) -> text"],
        "Replaces the first match, or each with the flag `g`. `\\1` is a group.",
        Strict(replace),
    ),
    (
        "regexp_count",
        &["(text, regex text, start int4?, flags text?) -> int4"],
        "The number of matches.",
        Strict(|a, _| {
            let start = start(a)?;
            count(
                single(a, 3)?
                    .matches(a[0].text(), start)
                    .try_fold(0, |sum, found| found.map(|_| sum + 1))?,
            )
        }),
    ),
    (
        "regexp_substr",
        &["(text, regex text, start int4?, n int4?, flags text?, group int4?) -> text"],
        "The `n`th match, or one of its groups.",
        Strict(nth_match),
    ),
    (
        "regexp_split_to_array",
        &["(text, regex text, flags text?) -> text[]"],
        "Splits at the matches.",
        Strict(|a, _| Ok(Value::Array(split(a)?.into()))),
    ),
    (
        "regexp_split_to_table",
        &["(text, regex text, flags text?) -> text"],
        "Splits at the matches, into rows.",
        Set(|a, _| split(a).map(column)),
    ),
];

fn test(args: &[Value], flags: &str, wanted: bool) -> Result<Value> {
    Ok(Value::Boolean(Regex::cached(args[1].text(), flags)?.is_match(args[0].text())? == wanted))
}

/// Returns the expression, and how many matches the flags at `args[index]` ask for.
fn compile(args: &[Value], index: usize) -> Result<(Arc<Regex>, usize)> {
    let flags = args.get(index).map_or("", Datum::text);
    Ok((Regex::cached(args[1].text(), flags)?, if flags.contains('g') { usize::MAX } else { 1 }))
}

fn single(args: &[Value], index: usize) -> Result<Arc<Regex>> {
    match compile(args, index)? {
        (regex, 1) => Ok(regex),
        _ => Err(Error::invalid_parameter("this function does not support the \"global\" option")),
    }
}

/// Returns by how much an optional argument exceeds its least value.
fn above(args: &[Value], index: usize, name: &str, least: i64) -> Result<usize> {
    let number = args.get(index).map_or(least, Datum::int);
    usize::try_from(number - least).map_err(|_| {
        Error::invalid_parameter(format!("invalid value for parameter \"{name}\": {number}"))
    })
}

fn start(args: &[Value]) -> Result<usize> {
    let (text, skipped) = (args[0].text(), above(args, 2, "start", 1)?);
    Ok(if skipped > text.chars().count() { usize::MAX } else { offset(text, skipped as i64) })
}

fn group<'a>(text: &'a str, groups: &Captures, index: usize) -> Option<&'a str> {
    groups.get_group(index).map(|span| &text[span.range()])
}

/// Returns the groups, or the match if there are none. Adds their size to `bytes`.
fn group_array(text: &str, groups: &Captures, bytes: &mut usize) -> Result<Value> {
    *bytes += groups
        .iter()
        .map(|span| size_of::<Value>() + span.map_or(0, |span| span.len()))
        .sum::<usize>();
    check_size(*bytes)?;
    let indexes = usize::from(groups.group_len() > 1)..groups.group_len();
    Ok(Value::Array(
        indexes
            .map(|index| group(text, groups, index).map_or(Value::Null, Value::string))
            .collect(),
    ))
}

fn first_match(args: &[Value]) -> Result<Value> {
    let text = args[0].text();
    single(args, 2)?
        .matches(text, 0)
        .next()
        .map_or(Ok(Value::Null), |found| group_array(text, &found?.1, &mut 0))
}

fn all_matches(args: &[Value], _: &Call<'_>) -> Result<Rows> {
    let (text, (regex, limit), mut bytes) = (args[0].text(), compile(args, 2)?, 0);
    let arrays =
        regex.matches(text, 0).take(limit).map(|found| group_array(text, &found?.1, &mut bytes));
    arrays.collect::<Result<_>>().map(column)
}

fn nth_match(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let (text, start, skipped, index) =
        (args[0].text(), start(args)?, above(args, 3, "n", 1)?, above(args, 5, "subexpr", 0)?);
    let mut matches = single(args, 4)?.matches(text, start);
    matches.by_ref().take(skipped).try_for_each(|found| found.map(drop))?;
    let Some((_, groups)) = matches.next().transpose()? else {
        return Ok(Value::Null);
    };
    let index = if index == 1 && groups.group_len() == 1 { 0 } else { index };
    Ok(group(text, &groups, index).map_or(Value::Null, Value::string))
}

fn replace(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let (text, (regex, limit)) = (args[0].text(), compile(args, 3)?);
    let (mut out, mut copied) = (String::new(), 0);
    for (index, found) in regex.matches(text, 0).take(limit).enumerate() {
        // References to empty groups take time, but add nothing to the result.
        check_size(index * args[2].text().len())?;
        let (range, groups) = found?;
        out += &text[copied..range.start];
        copied = range.end;
        let mut rest = args[2].text();
        while let Some((before, after)) = rest.split_once('\\') {
            let (inserted, length) = match after.bytes().next() {
                Some(digit @ b'1'..=b'9') => (group(text, &groups, usize::from(digit - b'0')), 1),
                Some(b'&') => (group(text, &groups, 0), 1),
                next => (Some("\\"), usize::from(next == Some(b'\\'))),
            };
            out += before;
            append(&mut out, inserted.unwrap_or(""))?;
            rest = &after[length..];
        }
        append(&mut out, rest)?;
    }
    string(&(out + &text[copied..]))
}

/// An empty match at either end, or directly after another match, does not split.
fn split(args: &[Value]) -> Result<Vec<Value>> {
    let (text, mut from) = (args[0].text(), 0);
    let mut parts = Vec::new();
    for found in single(args, 2)?.matches(text, 0) {
        let (range, _) = found?;
        if range.start < text.len() && range.end > from {
            parts.push(Value::string(&text[from..range.start]));
            check_size(size_of_val(&parts[..]))?;
            from = range.end;
        }
    }
    parts.push(Value::string(&text[from..]));
    Ok(parts)
}
