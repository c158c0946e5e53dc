//! Bounds the memory of one decoded record. Its size does not: two bytes can stand for a struct with
//! thousands of fields.

use ::schema::limits::MAX_DECODED_BYTES;
use connector::Value;

use crate::Error;

/// The bytes that a record has taken so far, besides those that are copied from its input.
#[derive(Debug, Default)]
pub struct Allowance(usize);

impl Allowance {
    /// Counts values before they are made.
    ///
    /// # Errors
    /// The record is too large with them.
    #[inline]
    pub fn take(&mut self, values: usize) -> Result<(), Error> {
        self.take_bytes(values.saturating_mul(size_of::<Value>()))
    }

    /// Counts a value that may be text from the schema.
    pub(crate) fn take_text(&mut self, value: Value) -> Result<Value, Error> {
        self.take_bytes(value.as_text().map_or(0, str::len)).map(|()| value)
    }

    #[inline]
    fn take_bytes(&mut self, bytes: usize) -> Result<(), Error> {
        self.0 = self.0.saturating_add(bytes);
        if self.0 > MAX_DECODED_BYTES { Err(too_large()) } else { Ok(()) }
    }
}

#[cold]
fn too_large() -> Error {
    Error::Data(format!("the decoded record would take more than {} MiB", MAX_DECODED_BYTES >> 20))
}
