//! Finds the values of which Debezium's form loses something, so that a copy can send their text too.

use bytes::Bytes;

use super::form::ColumnFormat;

const SPECIAL_NUMBERS: [&str; 3] = ["NaN", "-Infinity", "Infinity"];

fn has_special_number(text: &[u8]) -> bool {
    text.iter().any(|it| matches!(it, b'N' | b'I'))
}

/// Whether the text of an array has several dimensions, or bounds of its own.
pub(super) fn has_shape(array: &[u8]) -> bool {
    array.starts_with(b"{{") || array.starts_with(b"[")
}

/// Returns whether a target that got only the event's value might have another text.
pub(super) fn is_lossy(form: &ColumnFormat, text: &[u8]) -> bool {
    match form {
        ColumnFormat::Decimal(_) => has_special_number(text),
        ColumnFormat::VariableDecimal => {
            has_special_number(text) || (text.contains(&b'.') && text.ends_with(b"0"))
        }
        ColumnFormat::ZonedTime => !text.ends_with(b"+00"),
        // The bytes do not tell the length of a `bit varying`.
        ColumnFormat::Bits => true,
        ColumnFormat::Array(element) => {
            has_shape(text)
                || match **element {
                    ColumnFormat::Decimal(_) => has_special_number(text),
                    ColumnFormat::VariableDecimal | ColumnFormat::ZonedTime => true,
                    _ => false,
                }
        }
        _ => false,
    }
}

/// Returns an array of decimals with nulls for its `NaN` and infinities; `None` for any other value.
pub(super) fn without_special_numbers(form: &ColumnFormat, text: &[u8]) -> Option<Bytes> {
    let ColumnFormat::Array(element) = form else { return None };
    let is_decimal = matches!(**element, ColumnFormat::Decimal(_) | ColumnFormat::VariableDecimal);
    let text = str::from_utf8(text).ok().filter(|_| is_decimal)?.to_owned();
    Some(SPECIAL_NUMBERS.iter().fold(text, |text, it| text.replace(it, "NULL")).into())
}
