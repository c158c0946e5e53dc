//! Writes BSON as JSON, byte for byte as the Java driver does: record keys choose the partition.

use std::fmt::{Display, Write as _};
use std::sync::{LazyLock, OnceLock};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bson::error::Result;
use bson::{Bson, RawBinaryRef, RawBsonRef, RawDocument};
use java_compat::Regex;

/// The last millisecond of the year 9999.
const ISO_DATE_MAX: i64 = 253_402_300_799_999;

/// How types that JSON lacks are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// The legacy format.
    Strict,
    Canonical,
    Relaxed,
    /// Relaxed, with plain strings for IDs, dates, decimals and binaries.
    Simplified,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Writer {
    mode: Mode,
    comma: &'static str,
}

impl Writer {
    pub(crate) const fn new(mode: Mode) -> Self {
        Writer { mode, comma: ", " }
    }

    /// Without a space after commas, as Debezium writes documents.
    pub(crate) const fn compact(mode: Mode) -> Self {
        Writer { mode, comma: "," }
    }

    pub(crate) fn document(self, document: &RawDocument) -> Result<String> {
        let mut out = String::with_capacity(document.as_bytes().len() * 3 / 2);
        self.write_document(&mut out, document)?;
        Ok(out)
    }

    pub(crate) fn value(self, value: RawBsonRef<'_>) -> Result<String> {
        let mut out = String::new();
        self.write(&mut out, value)?;
        Ok(out)
    }

    fn write_document(self, out: &mut String, document: &RawDocument) -> Result<()> {
        out.push('{');
        for (index, field) in document.iter().enumerate() {
            let (name, value) = field?;
            out.push_str(if index == 0 { "" } else { self.comma });
            string(out, name.as_str());
            out.push_str(": ");
            self.write(out, value)?;
        }
        out.push('}');
        Ok(())
    }

    fn write(self, out: &mut String, value: RawBsonRef<'_>) -> Result<()> {
        let Writer { mode, comma } = self;
        let is_simplified = mode == Mode::Simplified;
        match value {
            RawBsonRef::Null => out.push_str("null"),
            RawBsonRef::Boolean(value) => plain(out, value),
            RawBsonRef::String(text) => string(out, text),
            RawBsonRef::Document(document) => self.write_document(out, document)?,
            RawBsonRef::Array(values) => {
                out.push('[');
                for (index, value) in values.into_iter().enumerate() {
                    out.push_str(if index == 0 { "" } else { comma });
                    self.write(out, value?)?;
                }
                out.push(']');
            }
            RawBsonRef::Int32(n) if mode == Mode::Canonical => wrapped(out, "$numberInt", n),
            RawBsonRef::Int32(n) => plain(out, n),
            RawBsonRef::Int64(n) if matches!(mode, Mode::Relaxed | Mode::Simplified) => {
                plain(out, n)
            }
            RawBsonRef::Int64(n) => wrapped(out, "$numberLong", n),
            RawBsonRef::Double(n) => self.double(out, n),
            RawBsonRef::Decimal128(n) if is_simplified => plain(out, format_args!("\"{n}\"")),
            RawBsonRef::Decimal128(n) => wrapped(out, "$numberDecimal", n),
            RawBsonRef::ObjectId(id) if is_simplified => string(out, &id.to_hex()),
            RawBsonRef::ObjectId(id) => wrapped(out, "$oid", id),
            RawBsonRef::DateTime(at) => self.date(out, at.timestamp_millis()),
            RawBsonRef::Binary(binary) => self.binary(out, binary),
            RawBsonRef::Timestamp(at) => {
                let (t, i) = (at.time, at.increment);
                plain(out, format_args!(r#"{{"$timestamp": {{"t": {t}{comma}"i": {i}}}}}"#));
            }
            RawBsonRef::RegularExpression(regex) => {
                self.regex(out, regex.pattern.as_str(), regex.options.as_str());
            }
            RawBsonRef::Symbol(text) if is_simplified => string(out, text),
            RawBsonRef::Symbol(text) => self.strings(out, &[("$symbol", text)]),
            RawBsonRef::JavaScriptCode(code) => self.strings(out, &[("$code", code)]),
            RawBsonRef::JavaScriptCodeWithScope(script) => {
                out.push_str("{\"$code\": ");
                string(out, script.code);
                plain(out, format_args!("{comma}\"$scope\": "));
                self.write_document(out, script.scope)?;
                out.push('}');
            }
            RawBsonRef::Undefined => out.push_str("{\"$undefined\": true}"),
            RawBsonRef::MinKey => out.push_str("{\"$minKey\": 1}"),
            RawBsonRef::MaxKey => out.push_str("{\"$maxKey\": 1}"),
            RawBsonRef::DbPointer(_) => self.db_pointer(out, Bson::try_from(value)?)?,
        }
        Ok(())
    }

    /// The library shows the parts of this deprecated type only as JSON.
    fn db_pointer(self, out: &mut String, pointer: Bson) -> Result<()> {
        let json = pointer.into_canonical_extjson();
        let part = |path| json.pointer(path).and_then(|part| part.as_str()).unwrap_or_default();
        let id = bson::oid::ObjectId::parse_str(part("/$dbPointer/$id/$oid"))?;
        let reference = bson::rawdoc! { "$ref": part("/$dbPointer/$ref"), "$id": id };
        match self.mode {
            Mode::Canonical => self.write_document(out, &bson::rawdoc! { "$dbPointer": reference }),
            _ => self.write_document(out, &reference),
        }
    }

    fn strings(self, out: &mut String, fields: &[(&str, &str)]) {
        out.push('{');
        for (index, (name, text)) in fields.iter().enumerate() {
            plain(out, format_args!("{}\"{name}\": ", if index == 0 { "" } else { self.comma }));
            string(out, text);
        }
        out.push('}');
    }

    fn regex(self, out: &mut String, pattern: &str, options: &str) {
        if self.mode == Mode::Strict {
            return self.strings(out, &[("$regex", pattern), ("$options", options)]);
        }
        out.push_str("{\"$regularExpression\": ");
        self.strings(out, &[("pattern", pattern), ("options", options)]);
        out.push('}');
    }

    fn binary(self, out: &mut String, binary: RawBinaryRef<'_>) {
        let base64 = BASE64_STANDARD.encode(binary.bytes);
        let subtype = format!("{:02X}", u8::from(binary.subtype));
        match self.mode {
            Mode::Simplified => string(out, &base64),
            Mode::Strict => self.strings(out, &[("$binary", &base64), ("$type", &subtype)]),
            Mode::Canonical | Mode::Relaxed => {
                out.push_str("{\"$binary\": ");
                self.strings(out, &[("base64", &base64), ("subType", &subtype)]);
                out.push('}');
            }
        }
    }

    /// The strict mode writes NaN and the infinities bare, although that is not valid JSON.
    fn double(self, out: &mut String, number: f64) {
        let text = convert::java_text(&connector::Data::plain(connector::Value::Float64(number)));
        match self.mode {
            Mode::Strict => out.push_str(&text),
            Mode::Relaxed | Mode::Simplified if number.is_finite() => out.push_str(&text),
            _ => wrapped(out, "$numberDouble", text),
        }
    }

    fn date(self, out: &mut String, ms: i64) {
        match self.mode {
            Mode::Strict => plain(out, format_args!("{{\"$date\": {ms}}}")),
            Mode::Simplified => string(out, &iso_date(ms)),
            Mode::Relaxed if (0..=ISO_DATE_MAX).contains(&ms) => {
                wrapped(out, "$date", iso_date(ms))
            }
            _ => plain(out, format_args!("{{\"$date\": {{\"$numberLong\": \"{ms}\"}}}}")),
        }
    }
}

/// Java's `ISO_DATE_TIME` in UTC, for any 64-bit time.
fn iso_date(ms: i64) -> String {
    // The calendar repeats every 400 years.
    const CYCLE_MS: i64 = 146_097 * 86_400_000;
    let within = jiff::Timestamp::from_millisecond(ms.rem_euclid(CYCLE_MS)).unwrap_or_default();
    let year = i64::from(jiff::tz::Offset::UTC.to_datetime(within).year());
    let rest = within.to_string().split_off(4);
    match year + 400 * ms.div_euclid(CYCLE_MS) {
        year @ 0..=9999 => format!("{year:04}{rest}"),
        year => format!("{year:+05}{rest}"),
    }
}

fn plain(out: &mut String, value: impl Display) {
    // Writing to a string cannot fail.
    _ = write!(out, "{value}");
}

fn wrapped(out: &mut String, name: &str, value: impl Display) {
    plain(out, format_args!("{{\"{name}\": \"{value}\"}}"));
}

fn string(out: &mut String, text: &str) {
    out.push('"');
    if text.bytes().all(|byte| (b' '..=b'~').contains(&byte) && byte != b'"' && byte != b'\\') {
        out.push_str(text);
    } else {
        for character in text.chars() {
            match character {
                '"' | '\\' => out.extend(['\\', character]),
                '\u{8}' => out.push_str("\\b"),
                '\u{c}' => out.push_str("\\f"),
                '\n' => out.push_str("\\n"),
                '\r' => out.push_str("\\r"),
                '\t' => out.push_str("\\t"),
                _ if is_printable(character) => out.push(character),
                _ => {
                    for unit in character.encode_utf16(&mut [0; 2]) {
                        plain(out, format_args!("\\u{unit:04x}"));
                    }
                }
            }
        }
    }
    out.push('"');
}

/// The Java driver escapes marks, modifier letters, controls and everything beyond 16 bits.
fn is_printable(character: char) -> bool {
    const CATEGORIES: &str = r"[\p{Lu}\p{Ll}\p{Lt}\p{Lo}\p{N}\p{P}\p{S}\p{Zs}]";
    static PRINTABLE: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(CATEGORIES).ok());
    static BLOCKS: [OnceLock<[bool; 256]>; 256] = [const { OnceLock::new() }; 256];
    let Ok(code) = u16::try_from(u32::from(character)) else { return false };
    let [block, index] = code.to_be_bytes();
    let classify = |index: usize| {
        let character = char::from_u32(u32::from(block) << 8 | u32::try_from(index).ok()?)?;
        PRINTABLE.as_ref()?.matches(character.encode_utf8(&mut [0; 4])).ok()
    };
    let fill = || std::array::from_fn(|index| classify(index).unwrap_or(false));
    BLOCKS[usize::from(block)].get_or_init(fill)[usize::from(index)]
}
