//! Splits PEM text into its sections.
//!
//! Line breaks do not matter, as in Apache Kafka: PEM in a properties file arrives as one line.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

/// The text between `-----BEGIN label-----` and `-----END`.
pub(crate) struct Section<'a> {
    pub(crate) label: &'a str,
    body: &'a str,
}

impl Section<'_> {
    /// `None` if the section is not valid base64.
    pub(crate) fn decode(&self) -> Option<Vec<u8>> {
        let lines = self.body.lines().filter(|line| !line.contains(':'));
        BASE64.decode(lines.flat_map(str::split_whitespace).collect::<String>()).ok()
    }

    /// Whether it has OpenSSL's traditional encryption, which predates PKCS#8.
    pub(crate) fn has_encryption_header(&self) -> bool {
        self.body.contains("DEK-Info:")
    }
}

/// Returns the sections of a text, or `None` if one has no end.
pub(crate) fn sections(text: &str) -> Option<Vec<Section<'_>>> {
    let sections = text.split("-----BEGIN ").skip(1).map(|rest| {
        let (label, rest) = rest.split_once("-----")?;
        Some(Section { label, body: rest.split_once("-----END ")?.0 })
    });
    sections.collect()
}
