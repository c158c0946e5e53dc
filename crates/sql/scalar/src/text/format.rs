//! Builds strings from values of any type.

use super::{append, quote_ident, string};
use crate::Body::{Lenient, Strict};
use crate::{
    Builtin, Call, Datum, Error, Result, Type, Value, check_size, code, from_text, to_text,
    write_text,
};

pub(super) const FUNCTIONS: &[Builtin] = &[
    (
        "||",
        &[
            "(text, text) -> text",
            "(text, anynonarray) -> text zoned",
            "(anynonarray, text) -> text zoned",
        ],
        "Concatenates.",
        Strict(|a, call| string(&(cast_to_text(a, call, 0) + &cast_to_text(a, call, 1)))),
    ),
    (
        "concat",
        &["(any...) -> text zoned"],
        "Concatenates, and skips NULLs.",
        Lenient(|a, call| join(a, call, 0, "")),
    ),
    (
        "concat_ws",
        &["(separator text, any...) -> text zoned"],
        "Concatenates with a separator, and skips NULLs.",
        Lenient(|a, call| {
            a[0].as_str().map_or(Ok(Value::Null), |separator| join(a, call, 1, separator))
        }),
    ),
    (
        "format",
        &["(format text, any...?) -> text zoned"],
        "Fills in `%s`, identifiers for `%I`, and literals for `%L`.",
        Lenient(format),
    ),
    (
        "quote_literal",
        &["(text) -> text", "(anyelement) -> text zoned"],
        "Quotes as an SQL string.",
        Strict(quote_nullable),
    ),
    (
        "quote_nullable",
        &["(text) -> text", "(anyelement) -> text zoned"],
        "Quotes as an SQL string, or returns the text `NULL`.",
        Lenient(quote_nullable),
    ),
    (
        "to_hex",
        &["(int4) -> text total", "(int8) -> text total"],
        "The hexadecimal digits.",
        Strict(|a, _| match a[0] {
            Value::Integer(number) => string(&format!("{number:x}")),
            _ => string(&format!("{:x}", a[0].int())),
        }),
    ),
    (
        "pg_size_pretty",
        &["(bytes int8) -> text total", "(bytes numeric) -> text"],
        "A size with a unit, such as `12 MB`.",
        Strict(size_pretty),
    ),
];

/// A cast differs from the output of two types.
fn cast_to_text(args: &[Value], call: &Call<'_>, index: usize) -> String {
    match &call.args[index].ty {
        Type::Bool => args[index].bool().to_string(),
        Type::Bpchar(_) => args[index].text().trim_end_matches(' ').to_owned(),
        ty => to_text(&args[index], ty, call.env),
    }
}

fn join(args: &[Value], call: &Call<'_>, first: usize, separator: &str) -> Result<Value> {
    let mut out = String::new();
    let present = args.iter().zip(call.args).skip(first).filter(|(value, _)| !value.is_null());
    for (index, (value, arg)) in present.enumerate() {
        append(&mut out, if index > 0 { separator } else { "" })?;
        write_text(value, &arg.ty, call.env, &mut out);
    }
    string(&out)
}

fn literal(text: Option<String>) -> String {
    let Some(text) = text else { return "NULL".to_owned() };
    let prefix = if text.contains('\\') { "E" } else { "" };
    format!("{prefix}'{}'", text.replace('\'', "''").replace('\\', "\\\\"))
}

fn quote_nullable(args: &[Value], call: &Call<'_>) -> Result<Value> {
    string(&literal((!args[0].is_null()).then(|| cast_to_text(args, call, 0))))
}

fn size_pretty(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let text = cast_to_text(args, call, 0);
    let bytes: i128 = text
        .split('.')
        .next()
        .and_then(|whole| whole.parse().ok())
        .ok_or_else(|| Error::out_of_range("size"))?;
    if bytes.unsigned_abs() < 10_240 {
        return string(&format!("{text} bytes"));
    }
    let rounded = |unit: usize| (bytes / (512 << (10 * unit)) + bytes.signum()) / 2;
    let unit = (0..4).find(|unit| rounded(*unit).abs() < 10_240).unwrap_or(4);
    string(&format!("{} {}", rounded(unit), ["kB", "MB", "GB", "TB", "PB"][unit]))
}

/// Takes a number off the text, if `suffix` follows it.
fn number(rest: &mut &str, suffix: &str) -> Result<Option<usize>> {
    let (digits, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    let Some(after) = after.strip_prefix(suffix).filter(|_| !digits.is_empty()) else {
        return Ok(None);
    };
    *rest = after;
    Ok(Some(digits.parse::<i32>().map_err(|_| Error::out_of_range("number"))? as usize))
}

/// A specifier is `%[position$][-][width]type`.
fn format(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let Some(mut rest) = args[0].as_str() else { return Ok(Value::Null) };
    let (mut out, mut last) = (String::new(), 0);
    let mut take = |position: Option<usize>| {
        last = position.unwrap_or(last + 1);
        match args.get(last) {
            _ if last == 0 => Err(Error::invalid_parameter(
                "format specifies argument 0, but arguments are numbered from 1",
            )),
            None => Err(Error::invalid_parameter("too few arguments for format()")),
            Some(value) => {
                Ok((!value.is_null()).then(|| to_text(value, &call.args[last].ty, call.env)))
            }
        }
    };
    while let Some((before, after)) = rest.split_once('%') {
        out += before;
        rest = after;
        if let Some(after) = rest.strip_prefix('%') {
            out.push('%');
            rest = after;
            continue;
        }
        let position = number(&mut rest, "$")?;
        let is_left = rest.starts_with('-');
        rest = rest.trim_start_matches('-');
        let width = if let Some(after) = rest.strip_prefix('*') {
            rest = after;
            from_text(
                take(number(&mut rest, "$")?)?.as_deref().unwrap_or("0"),
                &Type::Int4,
                call.env,
            )?
            .int()
        } else {
            number(&mut rest, "")?.unwrap_or(0) as i64
        };
        let text = match rest.chars().next() {
            Some('s') => take(position)?.unwrap_or_default(),
            Some('L') => literal(take(position)?),
            Some('I') => quote_ident(&take(position)?.ok_or_else(|| {
                Error::new(
                    code::NULL_VALUE_NOT_ALLOWED,
                    "null values cannot be formatted as an SQL identifier",
                )
            })?),
            Some(other) => {
                return Err(Error::invalid_parameter(format!(
                    "unrecognized format() type specifier \"{other}\""
                )));
            }
            None => return Err(Error::invalid_parameter("unterminated format() type specifier")),
        };
        rest = &rest[1..];
        let missing = (width.unsigned_abs() as usize).saturating_sub(text.chars().count());
        check_size(out.len() + text.len() + missing)?;
        let padding = " ".repeat(missing);
        out.extend(if is_left || width < 0 { [text, padding] } else { [padding, text] });
    }
    string(&(out + rest))
}
