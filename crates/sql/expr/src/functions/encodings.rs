//! Functions that convert between bytes, their text forms and numbers.

use base64::engine::general_purpose::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine as _, alphabet};
use md5::{Digest as _, Md5};
use sql_types::Value;

use super::keyword;
use crate::EvalError;
use crate::code::Code;
use crate::compile::Call;
use crate::registry::Body::{Build, Strict};
use crate::registry::Builtin;
use crate::values::{Content, Outcome, check_bytes, excerpt};

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("bigint_from_bytes", &["(bytes BYTES, order STRING?) -> BIGINT"], "Reads 8 bytes, 'BIG_ENDIAN' (the default) or 'LITTLE_ENDIAN'.",
        Strict(|a| Ok(Value::Bigint(i64::from_be_bytes(big_endian(a)?))))),
    ("double_from_bytes", &["(bytes BYTES, order STRING?) -> DOUBLE"], "Reads 8 bytes, 'BIG_ENDIAN' (the default) or 'LITTLE_ENDIAN'.",
        Strict(|a| Ok(Value::Double(f64::from_be_bytes(big_endian(a)?))))),
    ("encode", &["(text STRING, from STRING, to STRING) -> STRING"],
        "Converts between the encodings 'hex', 'utf8', 'ascii' and 'base64'.",
        Strict(|a| Ok(Value::string(encoding(&a[2])?.write(&encoding(&a[1])?.read(a[0].text())?)?)))),
    ("from_bytes", &["(bytes BYTES, encoding STRING) -> STRING"], "Writes bytes as 'hex', 'utf8', 'ascii' or 'base64'.",
        Strict(from_bytes)),
    ("int_from_bytes", &["(bytes BYTES, order STRING?) -> INT"], "Reads 4 bytes, 'BIG_ENDIAN' (the default) or 'LITTLE_ENDIAN'.",
        Strict(|a| Ok(Value::Integer(i32::from_be_bytes(big_endian(a)?))))),
    ("md5", &["(text STRING) -> STRING"], "The MD5 digest of the text in UTF-8, in hexadecimal.",
        Strict(|a| Ok(Value::string(hex::encode(Md5::digest(a[0].bytes())))))),
    ("to_bytes", &["(text STRING, encoding STRING) -> BYTES"], "Reads bytes from 'hex', 'utf8', 'ascii' or 'base64'.",
        Strict(|a| Ok(Value::Bytes(encoding(&a[1])?.read(a[0].text())?.into())))),
    ("uuid", &["() -> STRING", "(bytes BYTES) -> STRING"], "A random UUID of version 4, or the UUID of 16 bytes.", Build(uuid)),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Hex,
    Utf8,
    Ascii,
    Base64,
}

fn encoding(name: &Value) -> Result<Encoding, EvalError> {
    use Encoding::{Ascii, Base64, Hex, Utf8};
    keyword(
        name.text(),
        "encoding",
        &[("hex", Hex), ("utf8", Utf8), ("ascii", Ascii), ("base64", Base64)],
    )
}

impl Encoding {
    fn read(self, text: &str) -> Result<Vec<u8>, EvalError> {
        let invalid = |name| EvalError::new(format!("{} is not valid {name}", excerpt(text)));
        match self {
            Encoding::Hex => decode_hex(text).ok_or_else(|| invalid("hex")),
            Encoding::Utf8 => Ok(text.into()),
            Encoding::Ascii => {
                Ok(text.chars().map(|c| if c.is_ascii() { c as u8 } else { b'?' }).collect())
            }
            Encoding::Base64 => decode_base64(text).ok_or_else(|| invalid("base64")),
        }
    }

    fn write(self, bytes: &[u8]) -> Result<String, EvalError> {
        check_bytes(bytes.len())?;
        let ascii = |byte: &u8| {
            if byte.is_ascii() { char::from(*byte) } else { char::REPLACEMENT_CHARACTER }
        };
        Ok(match self {
            Encoding::Hex => hex::encode(bytes),
            Encoding::Utf8 => String::from_utf8_lossy(bytes).into_owned(),
            Encoding::Ascii => bytes.iter().map(ascii).collect(),
            Encoding::Base64 => STANDARD.encode(bytes),
        })
    }
}

/// Padding is optional, and line breaks are ignored.
pub(crate) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    const CONFIG: GeneralPurposeConfig = GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true);
    const LENIENT: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, CONFIG);
    LENIENT.decode(text.replace(['\r', '\n'], "")).ok()
}

/// Reads `1F`, `X'1F'` or `0x1F`; only the last may have an odd number of digits.
fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let quoted =
        text.strip_prefix(['x', 'X']).and_then(|rest| rest.strip_prefix('\'')?.strip_suffix('\''));
    let digits = match text.strip_prefix("0x") {
        Some(digits) => ["0".repeat(digits.len() % 2).as_str(), digits].concat(),
        None => quoted.unwrap_or(text).to_owned(),
    };
    hex::decode(digits).ok()
}

fn from_bytes(arguments: &[Value]) -> Outcome {
    let encoding = encoding(&arguments[1])?;
    let mut text = encoding.write(arguments[0].bytes())?;
    if encoding == Encoding::Hex {
        text.make_ascii_uppercase();
    }
    Ok(Value::string(text))
}

fn big_endian<const N: usize>(arguments: &[Value]) -> Result<[u8; N], EvalError> {
    let bytes = arguments[0].bytes();
    let wrong = |_| {
        EvalError::new(format!("Number of bytes must be equal to {N}, but found {}", bytes.len()))
    };
    let mut bytes: [u8; N] = bytes.try_into().map_err(wrong)?;
    let order = arguments.get(1).map_or("BIG_ENDIAN", Value::text);
    if keyword(order, "byte order", &[("BIG_ENDIAN", false), ("LITTLE_ENDIAN", true)])? {
        bytes.reverse();
    }
    Ok(bytes)
}

fn uuid(call: Call<'_>) -> Code {
    let context = call.compiler.context.clone();
    call.strict(move |arguments| {
        let bytes: [u8; 16] = if arguments.is_empty() {
            let high = (context.random() & !0xF000) | 0x4000;
            let low = (context.random() >> 2) | (1 << 63);
            ((u128::from(high) << 64) | u128::from(low)).to_be_bytes()
        } else {
            big_endian(arguments)?
        };
        Ok(Value::string(
            [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex::encode(&bytes[part])).join("-"),
        ))
    })
}
