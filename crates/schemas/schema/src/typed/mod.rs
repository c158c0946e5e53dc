//! Records as Rust values, through serde.
//!
//! A value is serialized to a [`Datum`], which a schema encodes. A schema decodes a record to a
//! [`Decoded`], from which a value is deserialized. Both keep what JSON loses: union branches, exact
//! numbers and bytes. A number is rounded only where the schema or the Rust type is a float.

mod datum;
mod decoded;
mod deserializer;
mod serializer;

use std::fmt::Display;

pub use datum::Datum;
pub(crate) use datum::{Fields, Origin};
pub use decoded::Decoded;
pub(crate) use decoded::{Branch, Budget, DecodedField};

use crate::Error;
use crate::error::Path;

/// The prefix of the names under which `serde_json` passes JSON text, as for its `RawValue`.
const JSON_TEXT: &str = "$serde_json::private::";

/// Whether a Rust name stands for a name in a schema, such as `CreditCard` for `credit_card`.
pub(crate) fn is_same_name(rust: &str, schema: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
    }
    letters(rust).eq(letters(schema))
}

/// The `f64` with the same decimal digits, so that 0.1 stays 0.1.
fn widen(value: f32) -> f64 {
    let same_digits = value.to_string().parse().ok().filter(|wide: &f64| *wide as f32 == value);
    same_digits.unwrap_or_else(|| value.into())
}

fn invalid(what: impl Display) -> Error {
    Error::in_record(&Path::default(), what.to_string())
}

impl serde::ser::Error for Error {
    fn custom<T: Display>(message: T) -> Self {
        invalid(message)
    }
}

impl serde::de::Error for Error {
    fn custom<T: Display>(message: T) -> Self {
        invalid(message)
    }
}
