//! Routing keys, which unlike names may have any bytes.

use std::borrow::Cow;
use std::fmt::Write as _;

/// At most 255 bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoutingKey<'a>(pub &'a [u8]);

impl<'a> RoutingKey<'a> {
    /// The form in which keys are matched and shown. A byte that is not valid UTF-8 becomes U+FFFD
    /// and its two hexadecimal digits, so that different binary keys stay different.
    pub fn text(self) -> Cow<'a, str> {
        if let Ok(text) = str::from_utf8(self.0) {
            return Cow::Borrowed(text);
        }
        let mut text = String::new();
        for chunk in self.0.utf8_chunks() {
            text.push_str(chunk.valid());
            for byte in chunk.invalid() {
                _ = write!(text, "{}{byte:02x}", char::REPLACEMENT_CHARACTER);
            }
        }
        Cow::Owned(text)
    }
}

impl<'a> From<&'a str> for RoutingKey<'a> {
    fn from(text: &'a str) -> Self {
        Self(text.as_bytes())
    }
}
