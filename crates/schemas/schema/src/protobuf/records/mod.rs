//! Converts messages between their binary form and Protobuf's JSON or Rust values.

mod any;
mod encode;
mod example;
mod layout;
mod readable;
mod scalars;
mod special;
mod to_json;
mod tree;
mod typed;

use super::Schema;
use crate::error::Path;
use crate::{Datum, Error, Style};

pub(super) use layout::Known;
use layout::Layouts;
use to_json::Purpose;

impl Schema {
    /// A message as JSON. `message` is its full name, as [`Schema::message_name`] gives it. Unset
    /// fields appear with their defaults, unless they have explicit presence.
    pub fn record_to_json(
        &self,
        message: &str,
        record: &[u8],
        style: Style,
    ) -> Result<String, Error> {
        self.read(message, record, Purpose::Show(style))
    }

    /// Checks that bytes are a message that Protobuf's parser accepts.
    pub fn check_record(&self, message: &str, record: &[u8]) -> Result<(), Error> {
        self.read(message, record, Purpose::Check).map(drop)
    }

    fn read(&self, message: &str, record: &[u8], purpose: Purpose) -> Result<String, Error> {
        let (layouts, path) = (Layouts::new(self), Path::default());
        let room = if purpose == Purpose::Check { 0 } else { record.len().min(1 << 16) * 3 };
        let mut out = String::with_capacity(room);
        to_json::Reader { layouts, path, purpose }.message(message, record, &mut out)?;
        Ok(out)
    }

    /// The binary form of a message that comes as JSON.
    pub fn record_from_json(
        &self,
        message: &str,
        text: &str,
        style: Style,
    ) -> Result<Vec<u8>, Error> {
        let (layouts, path) = (Layouts::new(self), Path::default());
        encode::Writer { layouts, path, style, is_typed: false }
            .message(message, &Datum::parse(text)?)
    }

    /// The binary form of a Rust value.
    pub fn encode(&self, message: &str, datum: &Datum<'_>) -> Result<Vec<u8>, Error> {
        let (layouts, path) = (Layouts::new(self), Path::default());
        encode::Writer { layouts, path, style: Style::Readable, is_typed: true }
            .message(message, datum)
    }

    /// A value of a message that [`Schema::record_from_json`] accepts in [`Style::Readable`].
    ///
    /// # Errors
    /// There is no such message, or every value of it is infinite or too large.
    pub fn example(&self, message: &str) -> Result<String, Error> {
        let layouts = Layouts::new(self);
        let mut example = example::Example { layouts, open: Vec::new(), out: String::new() };
        example.message(message)?;
        Ok(example.out)
    }
}
