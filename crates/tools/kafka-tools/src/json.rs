//! Reads JSON files of users, with the error messages of Apache Kafka's tools.

use serde_json::Value;

use crate::error::Error;

/// Reads a file as text.
///
/// # Errors
/// The file cannot be read.
pub(crate) fn read_text(files: &env::Files, path: &str) -> Result<String, Error> {
    let unreadable = |_| Error::Refused(format!("Unable to read file {path}"));
    let content = files.read(path).map_err(unreadable)?;
    Ok(config::text::decode(&content).into_owned())
}

/// Parses a file's text.
///
/// # Errors
/// The text is not JSON; the error says what is wrong at which line.
pub(crate) fn parse(text: &str) -> Result<Value, Error> {
    let not_json = |error| format!("The input string is not a valid JSON: {error}");
    serde_json::from_str(text).map_err(|error| Error::Refused(not_json(error)))
}

/// Returns a field of an object.
///
/// # Errors
/// The field is missing, or the value is not an object.
pub(crate) fn field<'a>(value: &'a Value, name: &str) -> Result<&'a Value, Error> {
    let object = value.as_object().ok_or_else(|| {
        Error::Refused(format!("Expected JSON object, received {}", kind_and_text(value)))
    })?;
    object.get(name).ok_or_else(|| Error::Refused(format!("No such field exists: `{name}`")))
}

/// Returns the value as an array.
///
/// # Errors
/// It has another type.
pub(crate) fn array(value: &Value) -> Result<&Vec<Value>, Error> {
    value.as_array().ok_or_else(|| {
        Error::Refused(format!("Expected JSON array, received {}", kind_and_text(value)))
    })
}

/// Returns the value as a text.
///
/// # Errors
/// It has another type.
pub(crate) fn text(value: &Value) -> Result<&str, Error> {
    value.as_str().ok_or_else(|| wrong("String", value))
}

/// Returns the value as a number of 32 bits.
///
/// # Errors
/// It has another type.
pub(crate) fn integer(value: &Value) -> Result<i32, Error> {
    let number = value.as_i64().and_then(|number| i32::try_from(number).ok());
    number.ok_or_else(|| wrong("Integer", value))
}

/// Returns the value as a number of 64 bits.
///
/// # Errors
/// It has another type.
pub(crate) fn long(value: &Value) -> Result<i64, Error> {
    value.as_i64().ok_or_else(|| wrong("Long", value))
}

fn wrong(wanted: &str, value: &Value) -> Error {
    Error::Refused(format!("Expected `{wanted}` value, received {value}"))
}

fn kind_and_text(value: &Value) -> String {
    value.to_string()
}
