//! Masks, salted hashes and truncation of column values, byte for byte as Debezium computes them.

use std::sync::Arc;

use aws_lc_rs::digest;
use connector::{SettingError, Value};
use md5::{Digest, Md5};

/// The longest constant mask.
const MASK_CHARS_MAX: usize = 1 << 20;

/// What replaces the value of a column.
#[derive(Clone, Debug)]
pub(crate) enum Mask {
    /// `column.mask.with.N.chars`, which also replaces null.
    Constant(Arc<str>),
    Hash(Hash),
    /// `column.truncate.to.N.chars`, in UTF-16 code units or bytes.
    Truncate(usize),
}

/// `column.mask.hash[.v2].ALGORITHM.with.salt.SALT`.
#[derive(Clone, Debug)]
pub(crate) struct Hash {
    algorithm: Algorithm,
    salt: Arc<str>,
    /// Version 1 hashes the Java serialization of the string, version 2 its UTF-8.
    is_v2: bool,
    /// The hash is cut to the declared length of the column.
    pub(crate) length: usize,
}

#[derive(Clone, Copy, Debug)]
enum Algorithm {
    Md5,
    Sha(&'static digest::Algorithm),
}

impl Mask {
    /// Reads the name of a setting; `None` if it is not that of a mask.
    pub(crate) fn parse(name: &str) -> Result<Option<Self>, SettingError> {
        let invalid = |reason: &str| SettingError::new(name, reason);
        let length = |rest: &str, max: usize| {
            let length = rest.strip_suffix(".chars").and_then(|number| number.parse().ok());
            let reason = format!("must end in N.chars, where N is from 0 to {max}");
            length.filter(|length| *length <= max).ok_or_else(|| invalid(&reason))
        };
        Ok(Some(if let Some(rest) = name.strip_prefix("column.mask.with.") {
            Mask::Constant("*".repeat(length(rest, MASK_CHARS_MAX)?).into())
        } else if let Some(rest) = name.strip_prefix("column.truncate.to.") {
            Mask::Truncate(length(rest, i32::MAX as usize)?)
        } else if let Some(rest) = name.strip_prefix("column.mask.hash.") {
            Mask::Hash(Hash::parse(rest).map_err(invalid)?)
        } else if name.starts_with("column.mask.") || name.starts_with("column.truncate.") {
            // A misspelled mask must not publish the column with only a warning.
            return Err(invalid(
                "is not one of column.mask.with.N.chars, column.truncate.to.N.chars and \
                 column.mask.hash[.v2].ALGORITHM.with.salt.SALT",
            ));
        } else {
            return Ok(None);
        }))
    }

    /// Of several masks for one column the lowest rank applies: the one that hides most.
    pub(crate) fn rank(&self) -> (u8, usize) {
        match self {
            Mask::Constant(_) => (0, 0),
            Mask::Hash(hash) => (1, hash.is_v2.into()),
            Mask::Truncate(length) => (2, *length),
        }
    }

    pub(crate) fn apply(&self, value: &mut Value) {
        match (self, &mut *value) {
            (Mask::Constant(mask), _) => *value = Value::String(Arc::clone(mask)),
            (Mask::Hash(hash), Value::String(text)) => *text = hash.of(text).into(),
            (Mask::Truncate(length), Value::String(text)) if text.len() > *length => {
                *text = truncated(text, *length).into();
            }
            (Mask::Truncate(length), Value::Bytes(bytes)) => bytes.truncate(*length),
            _ => {}
        }
    }
}

/// The first `length` UTF-16 code units, without half of a surrogate pair.
fn truncated(text: &str, length: usize) -> &str {
    let mut units = 0;
    let end = text.char_indices().find(|(_, character)| {
        units += character.len_utf16();
        units > length
    });
    end.map_or(text, |(end, _)| &text[..end])
}

impl Hash {
    fn parse(name: &str) -> Result<Self, &'static str> {
        let v2 = name.strip_prefix("v2.");
        let parts = v2.unwrap_or(name).split_once(".with.salt.");
        let parts = parts.filter(|(_, salt)| !salt.is_empty());
        let (algorithm, salt) = parts.ok_or("must end in ALGORITHM.with.salt.SALT")?;
        let algorithm = match algorithm.to_ascii_uppercase().as_str() {
            "MD5" => Algorithm::Md5,
            "SHA" | "SHA1" | "SHA-1" => Algorithm::Sha(&digest::SHA1_FOR_LEGACY_USE_ONLY),
            "SHA224" | "SHA-224" => Algorithm::Sha(&digest::SHA224),
            "SHA256" | "SHA-256" => Algorithm::Sha(&digest::SHA256),
            "SHA384" | "SHA-384" => Algorithm::Sha(&digest::SHA384),
            "SHA512" | "SHA-512" => Algorithm::Sha(&digest::SHA512),
            "SHA512/256" | "SHA-512/256" => Algorithm::Sha(&digest::SHA512_256),
            "SHA3-256" => Algorithm::Sha(&digest::SHA3_256),
            "SHA3-384" => Algorithm::Sha(&digest::SHA3_384),
            "SHA3-512" => Algorithm::Sha(&digest::SHA3_512),
            _ => {
                return Err("names an unsupported algorithm; use MD5, SHA-1, SHA-224, SHA-256, \
                            SHA-384, SHA-512, SHA-512/256, SHA3-256, SHA3-384 or SHA3-512");
            }
        };
        Ok(Hash { algorithm, salt: salt.into(), is_v2: v2.is_some(), length: usize::MAX })
    }

    fn of(&self, text: &str) -> String {
        let mut input = self.salt.as_bytes().to_vec();
        if self.is_v2 {
            input.extend_from_slice(text.as_bytes())
        } else {
            serialize(text, &mut input)
        }
        let mut hash = match self.algorithm {
            Algorithm::Md5 => hex::encode(Md5::digest(&input)),
            Algorithm::Sha(algorithm) => hex::encode(digest::digest(algorithm, &input).as_ref()),
        };
        hash.truncate(self.length);
        hash
    }
}

/// Writes a string as Java's `ObjectOutputStream` does: a header, the length, and modified UTF-8.
fn serialize(text: &str, out: &mut Vec<u8>) {
    const STREAM_HEADER: [u8; 4] = [0xac, 0xed, 0x00, 0x05];
    const TC_STRING: u8 = 0x74;
    const TC_LONGSTRING: u8 = 0x7c;
    let mut encoded = Vec::with_capacity(text.len());
    for unit in text.encode_utf16() {
        let tail = |shift: u16| 0x80 | ((unit >> shift) & 0x3f) as u8;
        match unit {
            1..0x80 => encoded.push(unit as u8),
            0 | 0x80..0x800 => encoded.extend([0xc0 | (unit >> 6) as u8, tail(0)]),
            _ => encoded.extend([0xe0 | (unit >> 12) as u8, tail(6), tail(0)]),
        }
    }
    out.extend(STREAM_HEADER);
    if let Ok(length) = u16::try_from(encoded.len()) {
        out.push(TC_STRING);
        out.extend(length.to_be_bytes());
    } else {
        out.push(TC_LONGSTRING);
        out.extend((encoded.len() as u64).to_be_bytes());
    }
    out.extend(encoded);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masked(setting: &str, mut value: Value) -> Value {
        Mask::parse(setting).unwrap().unwrap().apply(&mut value);
        value
    }

    /// The hashes are those of Debezium 3.6.1's `MaskStrings`.
    #[test]
    fn hashes_equal_those_of_debezium() {
        let (odd, long) = ("Köln \0 北京 😀", "é".repeat(40_000));
        let cases = [
            (
                "SHA-256",
                "secret",
                "536ab681bd55859eb2d873c9a0dfe51ae8162a0e75434059bdfd0794d365847e",
            ),
            (
                "v2.SHA-256",
                "secret",
                "692627c733a74a0a895de4cd7748cbf922050fbd15dda88d8d757d7a32a86817",
            ),
            ("MD5", odd, "aedcb2c2e0542d057e513417b692d96f"),
            ("v2.MD5", odd, "833dd5d6a180d6fb86953691ca882315"),
            ("SHA-1", long.as_str(), "b7ace7d0e458e455f4f356e6c0d47040e2922f7c"),
            ("SHA-224", "", "5c07ebb6d5a54f8534d14cb8718180488b7d9f9b626bcf870d01cec0"),
        ];
        for (name, text, hash) in cases {
            let setting = format!("column.mask.hash.{name}.with.salt.pep.per");
            assert_eq!(masked(&setting, Value::text(text)), Value::text(hash), "{name}");
            assert_eq!(masked(&setting, Value::Null), Value::Null);
        }
    }

    #[test]
    fn a_constant_mask_also_hides_null() {
        for value in [Value::text("secret"), Value::Null] {
            assert_eq!(masked("column.mask.with.3.chars", value), Value::text("***"));
        }
    }

    #[test]
    fn truncation_counts_as_java_does() {
        let cut = |value| masked("column.truncate.to.3.chars", value);
        for (text, kept) in [("Köln", "Köl"), ("a😀b", "a😀"), ("ab😀", "ab"), ("äö", "äö")]
        {
            assert_eq!(cut(Value::text(text)), Value::text(kept));
        }
        assert_eq!(cut(Value::Bytes("abcd".into())), Value::Bytes("abc".into()));
    }

    #[test]
    fn a_malformed_name_is_an_error() {
        for name in [
            "column.mask.with.five.chars",
            "column.mask.with.5.char",
            "column.mask.with.99999999999.chars",
            "column.mask.5.chars",
            "column.truncate.to.-1.chars",
            "column.mask.hash.MD2.with.salt.x",
            "column.mask.hash.SHA-256.with.salt.",
            "column.mask.hash.v3.SHA-256.with.salt.x",
        ] {
            assert_eq!(Mask::parse(name).unwrap_err().name, name);
        }
        assert!(Mask::parse("column.include.list").unwrap().is_none());
    }
}
