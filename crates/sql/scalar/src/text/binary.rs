//! Binary strings, their encodings and hashes.

use std::fmt::Write;

use aws_lc_rs::digest::{SHA256, SHA512, digest};
use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, PAD};
use md5::{Digest, Md5};

use super::{count, string, strings};
use crate::Body::Strict;
use crate::{
    Builtin, Call, Datum, Error, Result, Type, Value, check_size, code, from_binary, from_text,
};

const BASE64: GeneralPurpose =
    GeneralPurpose::new(&base64::alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));
/// The bytes that fill a line of 76 characters in base64.
const LINE_BYTES: usize = 57;

pub(super) const FUNCTIONS: &[Builtin] = &[
    (
        "||",
        &["(bytea, bytea) -> bytea"],
        "Concatenates bytes.",
        Strict(|a, _| bytea(&[a[0].bytes(), a[1].bytes()].concat())),
    ),
    (
        "length octet_length",
        &["(bytea) -> int4 total"],
        "The number of bytes.",
        Strict(|a, _| count(a[0].bytes().len())),
    ),
    (
        "substring substr",
        &["(bytea, start int4, count int4?) -> bytea"],
        "The bytes from `start`, counted from 1.",
        Strict(|a, _| {
            let (bytes, (start, end)) = (a[0].bytes(), strings::bounds(a)?);
            let clamped = |offset: i64| offset.clamp(0, bytes.len() as i64) as usize;
            bytea(&bytes[clamped(start)..clamped(end)])
        }),
    ),
    (
        "get_byte",
        &["(bytea, n int4) -> int4"],
        "The byte at an offset, counted from 0.",
        Strict(get_byte),
    ),
    (
        "encode",
        &["(bytea, encoding text) -> text"],
        "Encodes as `base64`, `hex` or `escape`.",
        Strict(encode),
    ),
    ("decode", &["(text, encoding text) -> bytea"], "Reverses `encode`.", Strict(decode)),
    (
        "convert_to",
        &["(text, charset name) -> bytea"],
        "The bytes of a text. The character set must be `UTF8`.",
        Strict(|a, _| require_utf8(&a[1]).and_then(|()| bytea(a[0].text().as_bytes()))),
    ),
    (
        "convert_from",
        &["(bytea, charset name) -> text"],
        "Reverses `convert_to`.",
        Strict(|a, call| {
            require_utf8(&a[1]).and_then(|()| from_binary(a[0].bytes(), &Type::Text, call.env))
        }),
    ),
    (
        "md5",
        &["(text) -> text total", "(bytea) -> text total"],
        "The MD5 hash in hexadecimal.",
        Strict(|a, _| {
            string(&hex::encode(Md5::digest(
                a[0].as_str().map_or_else(|| a[0].bytes(), str::as_bytes),
            )))
        }),
    ),
    (
        "sha256",
        &["(bytea) -> bytea total"],
        "The SHA-256 hash.",
        Strict(|a, _| bytea(digest(&SHA256, a[0].bytes()).as_ref())),
    ),
    (
        "sha512",
        &["(bytea) -> bytea total"],
        "The SHA-512 hash.",
        Strict(|a, _| bytea(digest(&SHA512, a[0].bytes()).as_ref())),
    ),
];

fn bytea(bytes: &[u8]) -> Result<Value> {
    check_size(bytes.len())?;
    Ok(Value::Bytes(bytes.into()))
}

fn get_byte(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let (bytes, index) = (args[0].bytes(), args[1].int());
    match usize::try_from(index).ok().and_then(|index| bytes.get(index)) {
        Some(byte) => Ok(Value::Integer((*byte).into())),
        None => Err(Error::new(
            code::ARRAY_SUBSCRIPT_ERROR,
            format!("index {index} out of valid range, 0..{}", bytes.len() as i64 - 1),
        )),
    }
}

fn require_utf8(name: &Value) -> Result<()> {
    match name.text().to_ascii_lowercase().as_str() {
        "utf8" | "utf-8" | "unicode" => Ok(()),
        _ => Err(Error::unsupported(format!("the encoding \"{}\"", name.text()))),
    }
}

fn unrecognized(name: &str) -> Error {
    Error::invalid_parameter(format!("unrecognized encoding: \"{name}\""))
}

fn encode(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let (bytes, mut out) = (args[0].bytes(), String::new());
    match args[1].text().to_ascii_lowercase().as_str() {
        "hex" => out = hex::encode(bytes),
        "base64" => {
            for line in bytes.chunks(LINE_BYTES) {
                BASE64.encode_string(line, &mut out);
                out.extend((line.len() == LINE_BYTES).then_some('\n'));
            }
        }
        "escape" => {
            for &byte in bytes {
                match byte {
                    0 | 128.. => _ = write!(out, "\\{byte:03o}"),
                    b'\\' => out += "\\\\",
                    _ => out.push(byte.into()),
                }
            }
        }
        other => return Err(unrecognized(other)),
    }
    string(&out)
}

fn decode(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let text = args[0].text();
    match args[1].text().to_ascii_lowercase().as_str() {
        "hex" => from_text(&format!("\\x{text}"), &Type::Bytea, call.env),
        "escape" if text.starts_with("\\x") => Err(Error::invalid_text("bytea", text)),
        "escape" => from_text(text, &Type::Bytea, call.env),
        "base64" => {
            let bytes = BASE64.decode(text.replace([' ', '\t', '\n', '\r'], ""));
            bytea(&bytes.map_err(|_| Error::invalid_parameter("invalid base64 sequence"))?)
        }
        other => Err(unrecognized(other)),
    }
}
