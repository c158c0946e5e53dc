//! Escapes the names that Avro forbids, for `lossless=true`.
//!
//! A character is escaped as Debezium's `avro_unicode` does it, but a valid name stays as it is. The
//! original of a field's name is in the property [`FIELD_NAME`], and that of a type's in `connect.name`.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt::Write as _;

use connector::Field;

pub(super) const FIELD_NAME: &str = "ottla.name";

fn is_allowed(index: usize, character: char) -> bool {
    character.is_ascii_alphabetic() || character == '_' || (index > 0 && character.is_ascii_digit())
}

/// Escapes a name without a namespace.
pub(super) fn escaped(name: &str) -> Cow<'_, str> {
    if name.is_empty() {
        return "_".into();
    }
    if name.char_indices().all(|(index, character)| is_allowed(index, character)) {
        return name.into();
    }
    let mut text = String::new();
    for (index, character) in name.char_indices() {
        if is_allowed(index, character) {
            text.push(character);
        } else {
            // Writing to a string cannot fail.
            let _ = write!(text, "_u{:04x}", u32::from(character));
        }
    }
    text.into()
}

/// Returns a valid name for each field. An escaped one that is taken gets underscores.
pub(super) fn of_fields(fields: &[Field]) -> Vec<Cow<'_, str>> {
    let mut taken: HashSet<Cow<'_, str>> = fields.iter().map(|it| Cow::from(&*it.name)).collect();
    let mut names = Vec::with_capacity(fields.len());
    for field in fields {
        let mut name = escaped(&field.name);
        while name != *field.name && !taken.insert(name.clone()) {
            name.to_mut().push('_');
        }
        names.push(name);
    }
    names
}
