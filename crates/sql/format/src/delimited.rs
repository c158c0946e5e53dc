//! The DELIMITED format: one line of CSV per record.

use std::borrow::Cow;

use base64::Engine as _;
use sql_types::{Field, Value, write_double};

use crate::number::{BASE64, from_text};
use crate::{Error, Result};

pub(crate) fn read(
    bytes: &[u8],
    delimiter: char,
    columns: &[Field],
    row: &mut [Value],
) -> Result<()> {
    let text =
        std::str::from_utf8(bytes).map_err(|_| Error::invalid("the record is not valid UTF-8"))?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(text).trim_end_matches(['\r', '\n']);
    let (mut rest, mut count) = (Some(text), 0);
    while let Some(text) = rest {
        let field;
        (field, rest) = next_field(text, delimiter)?;
        if let Some(column) = columns.get(count).filter(|_| !field.is_empty()) {
            row[count] =
                from_text(&field, &column.ty).map_err(|error| error.inside(&column.name))?;
        }
        count += 1;
    }
    if count != columns.len() {
        let expected = columns.len();
        return Err(Error::Invalid(format!(
            "Column count mismatch on deserialization. expected: {expected}, got: {count}"
        )));
    }
    Ok(())
}

/// Returns the first field, and what follows its delimiter if it has one.
fn next_field(text: &str, delimiter: char) -> Result<(Cow<'_, str>, Option<&str>)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let (field, rest) =
            text.split_once(delimiter).map_or((text, None), |(field, rest)| (field, Some(rest)));
        if field.contains(['\r', '\n']) {
            return Err(Error::invalid("the record has more than one line"));
        }
        return Ok((field.into(), rest));
    };
    let mut end = 0;
    loop {
        end += quoted[end..]
            .find('"')
            .ok_or_else(|| Error::invalid("a quoted field is not closed"))?;
        if !quoted[end + 1..].starts_with('"') {
            break;
        }
        end += 2;
    }
    let field = quoted[..end].replace("\"\"", "\"").into();
    match quoted[end + 1..]
        .trim_start_matches(|next: char| next != delimiter && next.is_whitespace())
    {
        "" => Ok((field, None)),
        rest => match rest.strip_prefix(delimiter) {
            Some(rest) => Ok((field, Some(rest))),
            None => Err(Error::invalid("there is text between a closing quote and the delimiter")),
        },
    }
}

pub(crate) fn write(row: &[Value], delimiter: char, out: &mut Vec<u8>) -> Result<()> {
    let mut line = String::new();
    for (index, value) in row.iter().enumerate() {
        line.extend((index > 0).then_some(delimiter));
        let Some(text) = text_of(value)? else { continue };
        if needs_quotes(&text, delimiter, index == 0) {
            line.extend(["\"", &text.replace('"', "\"\""), "\""]);
        } else {
            line.push_str(&text);
        }
    }
    out.extend(line.as_bytes());
    Ok(())
}

/// The rule of the CSV library that ksqlDB writes with. Keys must have the same bytes.
fn needs_quotes(text: &str, delimiter: char, is_first: bool) -> bool {
    let Some(first) = text.chars().next() else { return is_first };
    (is_first && !first.is_ascii_alphanumeric())
        || first <= '#'
        || text.ends_with(|last| last <= ' ')
        || text.contains(['\r', '\n', '"', delimiter])
}

fn text_of(value: &Value) -> Result<Option<Cow<'_, str>>> {
    Ok(Some(match value {
        Value::Null => return Ok(None),
        Value::String(text) => text.as_str().into(),
        Value::Boolean(value) => value.to_string().into(),
        Value::Integer(number) | Value::Time(number) | Value::Date(number) => {
            number.to_string().into()
        }
        Value::Bigint(number) | Value::Timestamp(number) => number.to_string().into(),
        Value::Double(number) => {
            let mut text = String::new();
            write_double(&mut text, *number);
            text.into()
        }
        Value::Decimal(number) => number.plain().into(),
        Value::Bytes(bytes) => BASE64.encode(bytes).into(),
        Value::Array(_) | Value::Map(_) | Value::Struct(_) => {
            return Err(Error::invalid("the DELIMITED format does not support nested types"));
        }
    }))
}
