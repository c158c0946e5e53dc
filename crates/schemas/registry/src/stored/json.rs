//! JSON as Java's Jackson writes it. Compaction compares keys by their bytes.

use std::io;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::ser::{CharEscape, Formatter, Serializer};

/// Jackson writes control characters with capital letters: `\u001F`.
struct Jackson;

impl Formatter for Jackson {
    fn write_char_escape<W>(&mut self, writer: &mut W, escape: CharEscape) -> io::Result<()>
    where
        W: ?Sized + io::Write,
    {
        let text = match escape {
            CharEscape::Quote => "\\\"",
            CharEscape::ReverseSolidus => "\\\\",
            CharEscape::Solidus => "\\/",
            CharEscape::Backspace => "\\b",
            CharEscape::FormFeed => "\\f",
            CharEscape::LineFeed => "\\n",
            CharEscape::CarriageReturn => "\\r",
            CharEscape::Tab => "\\t",
            CharEscape::AsciiControl(byte) => return write!(writer, "\\u{byte:04X}"),
        };
        writer.write_all(text.as_bytes())
    }
}

/// Writes a value without spaces.
pub(crate) fn to_string(value: &impl Serialize) -> String {
    let mut text = Vec::new();
    let written = value.serialize(&mut Serializer::with_formatter(&mut text, Jackson));
    // Our own structs have only what JSON can hold, and a vector takes everything.
    debug_assert!(written.is_ok(), "{written:?}");
    String::from_utf8(text).unwrap_or_default()
}

/// Takes `null` for the default.
pub(crate) fn or_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_is_escaped_as_jackson_does() {
        let text = "\"\\/\u{8}\u{c}\n\r\t\u{1f}\u{7f}é\u{2028}🦀";
        let expected = "\"\\\"\\\\/\\b\\f\\n\\r\\t\\u001F\u{7f}é\u{2028}🦀\"";
        assert_eq!(super::to_string(&text), expected);
    }
}
