//! Strings, patterns and binary strings. Letters and their case are Unicode's, as in the locale
//! `C.UTF-8`.

mod binary;
mod format;
mod identifiers;
mod like;
mod number_template;
mod regex;
mod regex_budget;
mod regex_functions;
mod regex_syntax;
mod strings;
pub(crate) mod template;

pub use identifiers::{parse_ident, quote_ident};

use crate::{Builtin, Result, Rows, Value, check_size};

pub(crate) const TABLES: &[&[Builtin]] = &[
    strings::FUNCTIONS,
    format::FUNCTIONS,
    identifiers::FUNCTIONS,
    number_template::FUNCTIONS,
    like::FUNCTIONS,
    regex_functions::FUNCTIONS,
    binary::FUNCTIONS,
    crate::collation::FUNCTIONS,
];

pub(crate) fn string(text: &str) -> Result<Value> {
    check_size(text.len())?;
    Ok(Value::string(text))
}

/// Appends within the limit on the size of a value.
pub(crate) fn append(out: &mut String, text: &str) -> Result<()> {
    check_size(out.len() + text.len())?;
    out.push_str(text);
    Ok(())
}

/// Returns a length or a position as an `integer`.
pub(crate) fn count(number: usize) -> Result<Value> {
    i32::try_from(number).map(Value::Integer).map_err(|_| crate::Error::out_of_range("integer"))
}

/// Collects within the limit on the size of a value.
pub(crate) fn collect<T>(items: impl Iterator<Item = T>) -> Result<Vec<T>> {
    items
        .enumerate()
        .map(|(index, item)| check_size(index * size_of::<T>()).map(|()| item))
        .collect()
}

/// Returns a row for each value.
pub(crate) fn column(values: Vec<Value>) -> Rows {
    Box::new(values.into_iter().map(|value| Ok(vec![value])))
}

/// Returns the byte offset after `chars` characters, clamped to the text.
fn offset(text: &str, chars: i64) -> usize {
    text.char_indices().nth(chars.max(0) as usize).map_or(text.len(), |(offset, _)| offset)
}

pub(crate) fn lower(letter: char) -> char {
    letter.to_lowercase().next().unwrap_or(letter)
}

/// A letter whose upper case is several letters, such as `ß`, stays.
fn upper(letter: char) -> char {
    let mut upper = letter.to_uppercase();
    upper.next().filter(|_| upper.len() == 0).unwrap_or(letter)
}
