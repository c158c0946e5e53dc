//! The fields of one line of `COPY`, in the text format and in CSV.

use sql_binder::{CopyFormat, CopyOptions};
use sql_scalar::Result;

use super::malformed;
use super::split::{END_MARKER, Fields};

/// The letters that stand for control characters after a backslash.
const ESCAPES: [(u8, u8); 6] =
    [(b'b', 8), (b'f', 12), (b'n', 10), (b'r', 13), (b't', 9), (b'v', 11)];
/// More than any table has columns.
const FIELDS_MAX: usize = 1 << 15;

/// Returns the line with its newline.
pub(super) fn write(fields: &[Option<String>], options: &CopyOptions) -> Vec<u8> {
    let CopyOptions { delimiter, quote, escape, .. } = *options;
    let mut line = Vec::new();
    for field in fields {
        match field.as_ref().map(String::as_bytes) {
            None => line.extend(options.null.as_bytes()),
            Some(text) if options.format == CopyFormat::Text => {
                for &byte in text {
                    match ESCAPES.iter().find(|(_, control)| *control == byte) {
                        Some((letter, _)) => line.extend([b'\\', *letter]),
                        None if byte == b'\\' || byte == delimiter => line.extend([b'\\', byte]),
                        None => line.push(byte),
                    }
                }
            }
            Some(text)
                if text == options.null.as_bytes()
                    || fields.len() == 1 && text == END_MARKER
                    || text.iter().any(|it| [delimiter, quote, b'\n', b'\r'].contains(it)) =>
            {
                line.push(quote);
                for &byte in text {
                    line.extend([quote, escape].contains(&byte).then_some(escape));
                    line.push(byte);
                }
                line.push(quote);
            }
            Some(text) => line.extend(text),
        }
        line.push(delimiter);
    }
    line.pop();
    line.push(b'\n');
    line
}

pub(super) fn read(mut line: &[u8], options: &CopyOptions) -> Result<Fields> {
    let CopyOptions { delimiter, quote, escape, .. } = *options;
    let (is_csv, mut fields) = (options.format == CopyFormat::Csv, Fields::new());
    loop {
        // Most fields have no quote and no escape.
        let special = if is_csv { quote } else { b'\\' };
        let end = line.iter().position(|it| [delimiter, special, b'\r'].contains(it));
        let (plain, mut rest) = line.split_at(end.unwrap_or(line.len()));
        let mut field = plain.to_vec();
        let mut is_quoted = false;
        while let [byte, after @ ..] = rest
            && (is_quoted || *byte != delimiter)
        {
            rest = after;
            match after {
                [next, after @ ..]
                    if is_quoted && *byte == escape && [quote, escape].contains(next) =>
                {
                    field.push(*next);
                    rest = after;
                }
                _ if is_csv && *byte == quote => is_quoted = !is_quoted,
                _ if !is_csv && *byte == b'\\' => field.extend(unescape(&mut rest)),
                _ if !is_quoted && *byte == b'\r' => {
                    return Err(malformed("literal carriage return found in data"));
                }
                _ => field.push(*byte),
            }
        }
        if is_quoted {
            return Err(malformed("unterminated CSV quoted field"));
        }
        fields.push((line[..line.len() - rest.len()] != *options.null.as_bytes()).then_some(field));
        match rest {
            [_, after @ ..] if fields.len() < FIELDS_MAX => line = after,
            _ => return Ok(fields),
        }
    }
}

/// Reads what follows a backslash.
fn unescape(rest: &mut &[u8]) -> Option<u8> {
    let (digits, radix, most) = match *rest {
        [b'0'..=b'7', ..] => (*rest, 8, 3),
        [b'x', next, ..] if next.is_ascii_hexdigit() => (&rest[1..], 16, 2),
        _ => {
            let byte = *rest.split_off_first()?;
            return Some(
                ESCAPES.iter().find(|(letter, _)| *letter == byte).map_or(byte, |it| it.1),
            );
        }
    };
    let values = digits.iter().take(most).map_while(|it| char::from(*it).to_digit(radix));
    let (count, value) = values.fold((0, 0), |(count, value), it| (count + 1, value * radix + it));
    *rest = &digits[count..];
    Some(value as u8)
}
