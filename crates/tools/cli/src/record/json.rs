//! The JSON form of a record, which `record read` prints and `record write --from-json` reads.
//!
//! Bytes that are not UTF-8 get a second field, such as `value_base64`, beside the lossy text.

use core::fmt::NumBuffer;
use std::borrow::Cow;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use client_core::{ConsumedRecord, ProducerRecord};
use kafka_tools::error::Error;
use records::Header;
use schema::json::{Reader, utf8};
use schema_client::Part;
use serde_json::{Value, json};

/// The fields of both a record and a header.
const PAIR: [&str; 4] = ["key", "key_base64", "value", "value_base64"];

pub(super) const HOW_TO_COPY: &str =
    "to copy records exactly, pipe `record read --raw --format json` to `record write --from-json`";

/// Appends a record, with its fields in alphabetical order.
pub(super) fn write(out: &mut Vec<u8>, record: &ConsumedRecord, decoded: &[Part]) {
    out.push(b'{');
    for (at, part) in decoded.iter().enumerate() {
        out.extend_from_slice(if at == 0 { b"\"decoded\":[" } else { b"," });
        put_text(out, part.name());
    }
    if !decoded.is_empty() {
        out.extend_from_slice(b"],");
    }
    // A list, because a name may occur more than once.
    out.extend_from_slice(b"\"headers\":[");
    for (at, header) in record.headers.iter().enumerate() {
        out.extend_from_slice(if at == 0 { b"{" } else { b",{" });
        put(out, "key", Some(&header.key[..]));
        out.push(b',');
        put(out, "value", header.value.as_deref());
        out.push(b'}');
    }
    out.extend_from_slice(b"],");
    put(out, "key", record.key.as_deref());
    let partition = i64::from(record.partition);
    for (name, number) in [
        (",\"offset\":", record.offset),
        (",\"partition\":", partition),
        (",\"time\":", record.timestamp),
    ] {
        out.extend_from_slice(name.as_bytes());
        out.extend_from_slice(number.format_into(&mut NumBuffer::new()).as_bytes());
    }
    out.push(b',');
    put(out, "value", record.value.as_deref());
    out.push(b'}');
}

/// Returns a value alone as one line of JSON. A value that is JSON keeps its text, and so its digits.
pub(super) fn of_value(bytes: Option<&[u8]>) -> Cow<'_, str> {
    let Some(bytes) = bytes else { return "null".into() };
    let Some(text) = utf8(bytes) else {
        return json!({"value_base64": BASE64_STANDARD.encode(bytes)}).to_string().into();
    };
    let mut reader = Reader::new(text);
    if reader.skip().and_then(|()| reader.finish()).is_err() {
        json!(text).to_string().into()
    } else if bytes.contains(&b'\n') || bytes.contains(&b'\r') {
        text.replace(['\n', '\r'], " ").into()
    } else {
        text.into()
    }
}

fn put(out: &mut Vec<u8>, name: &str, bytes: Option<&[u8]>) {
    put_text(out, name);
    out.push(b':');
    let Some(bytes) = bytes else { return out.extend_from_slice(b"null") };
    if let Some(text) = utf8(bytes) {
        return put_text(out, text);
    }
    put_text(out, &String::from_utf8_lossy(bytes));
    out.push(b',');
    put(out, &format!("{name}_base64"), Some(BASE64_STANDARD.encode(bytes).as_bytes()));
}

fn put_text(out: &mut Vec<u8>, text: &str) {
    // Writing a string to a vector cannot fail.
    _ = serde_json::to_writer(out, text);
}

/// Reads a line into `record`, whose own headers come last. The caller serializes `with_schema`.
pub(super) fn parse(
    line: &[u8],
    mut record: ProducerRecord,
    keeps_partition: bool,
    with_schema: &[Part],
) -> Result<ProducerRecord, Error> {
    let object: Value = serde_json::from_slice(line)
        .map_err(|error| Error::Refused(format!("invalid JSON: {error}")))?;
    check_fields(&object, &["partition", "offset", "time", "headers", "decoded"])?;
    for name in object["decoded"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        if with_schema.iter().all(|part| part.name() != name) {
            return Err(Error::Refused(format!(
                "its {name} was decoded by a schema; read with --raw, or write with --{name}-schema"
            )));
        }
    }
    record.key = get(&object, "key")?;
    record.value = get(&object, "value")?;
    if !object["time"].is_null() {
        let time = object["time"].as_i64().ok_or_else(|| expected("time", "an integer"))?;
        record.timestamp = (time >= 0).then_some(time);
    }
    if keeps_partition {
        let partition = object["partition"].as_u64().and_then(|it| i32::try_from(it).ok());
        record.partition = Some(partition.ok_or_else(|| expected("partition", "a number"))?);
    }
    if !object["headers"].is_null() {
        let own = std::mem::take(&mut record.headers);
        for header in object["headers"].as_array().ok_or_else(|| expected("headers", "a list"))? {
            check_fields(header, &[])?;
            let key = get(header, "key")?.ok_or_else(|| expected("a header's key", "a string"))?;
            record.headers.push(Header { key, value: get(header, "value")? });
        }
        record.headers.extend(own);
    }
    Ok(record)
}

fn expected(name: &str, kind: &str) -> Error {
    Error::Refused(format!("{name} must be {kind}"))
}

fn check_fields(object: &Value, others: &[&str]) -> Result<(), Error> {
    let fields = object.as_object().ok_or_else(|| expected("a record or header", "an object"))?;
    let mut names = fields.keys().map(String::as_str);
    if let Some(name) = names.find(|it| !PAIR.contains(it) && !others.contains(it)) {
        return Err(Error::Refused(format!("unknown field {name:?}")));
    }
    // A forgotten value must not become a tombstone.
    if !fields.contains_key("value") && object["value_base64"].is_null() {
        return Err(expected("value", "a string or null"));
    }
    Ok(())
}

fn get(object: &Value, name: &str) -> Result<Option<Bytes>, Error> {
    let exact = format!("{name}_base64");
    match (&object[exact.as_str()], &object[name]) {
        (Value::Null, Value::Null) => Ok(None),
        (Value::Null, Value::String(text)) => Ok(Some(Bytes::copy_from_slice(text.as_bytes()))),
        (Value::Null, _) => Err(expected(name, "a string or null")),
        (encoded, text) => {
            let bytes = encoded.as_str().and_then(|it| BASE64_STANDARD.decode(it).ok());
            let bytes = bytes.ok_or_else(|| expected(&exact, "base64"))?;
            // Otherwise an edit of the text would be lost.
            if text.as_str().is_some_and(|text| text != String::from_utf8_lossy(&bytes)) {
                return Err(Error::Refused(format!("{name} differs from {exact}; remove one")));
            }
            Ok(Some(Bytes::from(bytes)))
        }
    }
}
