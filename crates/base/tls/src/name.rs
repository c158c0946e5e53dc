//! Distinguished names, as Java writes them (RFC 2253).

use crate::der::{OBJECT_ID, SEQUENCE, Values, object_id};

/// The attributes that have a short name.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];
/// The optional first field of a certificate.
const VERSION: u8 = 0xa0;
const UTF8: u8 = 0x0c;
const PRINTABLE: u8 = 0x13;
const T61: u8 = 0x14;
const IA5: u8 = 0x16;
const BMP: u8 = 0x1e;

/// The subject; `None` if the certificate cannot be read.
pub(crate) fn subject(certificate: &[u8]) -> Option<String> {
    let certificate = Values(certificate).expect(SEQUENCE)?;
    let mut fields = Values(Values(certificate).expect(SEQUENCE)?);
    // Serial number, algorithm, issuer and validity come first.
    if fields.next()?.tag == VERSION {
        fields.next()?;
    }
    distinguished(fields.nth(3)?.whole)
}

/// Formats an encoded name.
pub(crate) fn distinguished(name: &[u8]) -> Option<String> {
    let parts = Values(Values(name).expect(SEQUENCE)?);
    let mut parts: Vec<String> = parts.map(|part| relative(part.content)).collect::<Option<_>>()?;
    parts.reverse();
    Some(parts.join(","))
}

fn relative(attributes: &[u8]) -> Option<String> {
    let attributes: Option<Vec<String>> =
        Values(attributes).map(|attribute| self::attribute(attribute.content)).collect();
    Some(attributes?.join("+"))
}

fn attribute(content: &[u8]) -> Option<String> {
    let mut fields = Values(content);
    let id = object_id(fields.expect(OBJECT_ID)?);
    let value = fields.next()?;
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == id);
    let text = keyword.and_then(|_| text(value.tag, value.content));
    Some(match (keyword, text) {
        (Some((_, keyword)), Some(text)) => format!("{keyword}={}", escaped(&text)),
        _ => {
            let hex = hex::encode(value.whole);
            format!("{}=#{hex}", keyword.map_or(id.as_str(), |(_, keyword)| keyword))
        }
    })
}

pub(crate) fn text(tag: u8, bytes: &[u8]) -> Option<String> {
    match tag {
        UTF8 | PRINTABLE | IA5 => String::from_utf8(bytes.to_vec()).ok(),
        T61 => Some(bytes.iter().map(|byte| char::from(*byte)).collect()),
        BMP => {
            let units = bytes.as_chunks().0.iter().map(|pair| u16::from_be_bytes(*pair));
            String::from_utf16(&units.collect::<Vec<_>>()).ok()
        }
        _ => None,
    }
}

/// Escapes what has a meaning in names. Without it, one could write other attributes into one's
/// own name.
fn escaped(text: &str) -> String {
    let inner = text.trim_matches(' ');
    let leading = text.len() - text.trim_start_matches(' ').len();
    let mut escaped = "\\ ".repeat(leading);
    for letter in inner.chars() {
        match letter {
            ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\' => escaped.extend(['\\', letter]),
            '\0' => escaped.push_str("\\00"),
            letter => escaped.push(letter),
        }
    }
    let trailing = if inner.is_empty() { 0 } else { text.len() - text.trim_end_matches(' ').len() };
    escaped + &"\\ ".repeat(trailing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_cannot_pass_for_other_attributes() {
        assert_eq!(escaped("Acme, Inc"), "Acme\\, Inc");
        assert_eq!(escaped("a,CN=admin"), "a\\,CN\\=admin");
        assert_eq!(escaped(" a "), "\\ a\\ ");
        assert_eq!(
            object_id(&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1]),
            "1.2.840.113549.1.9.1"
        );
    }
}
