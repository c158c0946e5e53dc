//! The records of a run. Each has a number, and its whole content follows from the number. So a
//! reader can check that a record is complete.

use bytes::Bytes;
use client_core::{ConsumedRecord, ProducerRecord};
use records::{Header, Record};
use wire::Str;

use crate::history::Sent;

const HEADER: &[u8] = b"n";

/// The maximum length of values in bytes.
const LEN_MAX: u64 = 300;

/// Returns the record with this number.
pub(crate) fn record(id: u64, sent: &Sent, timestamp: i64) -> ProducerRecord {
    ProducerRecord {
        topic: Str::copy_from(&sent.partition.0),
        partition: Some(sent.partition.1),
        timestamp: Some(timestamp),
        key: sent.key.as_ref().map(|key| Bytes::copy_from_slice(key.as_bytes())),
        value: (!sent.tombstone).then(|| value(id)),
        headers: vec![Header {
            key: Bytes::from_static(HEADER),
            value: Some(Bytes::from(id.to_string())),
        }],
    }
}

/// Returns the same record for a batch that is built by hand.
pub(crate) fn stored(id: u64, sent: &Sent, timestamp: i64) -> Record {
    let ProducerRecord { key, value, headers, .. } = record(id, sent, timestamp);
    Record { offset: 0, timestamp, key, value, headers }
}

fn value(id: u64) -> Bytes {
    let mixed = id.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let len = (mixed >> 40) % LEN_MAX;
    let letter = |at: u64| b'a' + ((mixed >> (at % 48)) % 26) as u8;
    let mut value = format!("{id}:").into_bytes();
    value.extend((0..len).map(letter));
    Bytes::from(value)
}

/// Whether bytes contain the beginning of a long value, which random bytes never do.
pub(crate) fn is_in(bytes: &[u8]) -> bool {
    const LETTERS: usize = 32;
    let has_letters = |rest: &[u8]| {
        rest.get(..LETTERS).is_some_and(|start| start.iter().all(u8::is_ascii_lowercase))
    };
    bytes.split(|byte| *byte == b':').skip(1).any(has_letters)
}

/// Returns the number that a record contains.
pub(crate) fn number(record: &ConsumedRecord) -> Result<u64, String> {
    let header = record.headers.iter().find(|header| header.key == HEADER);
    let text = header.and_then(|header| header.value.as_deref()).unwrap_or_default();
    let text = std::str::from_utf8(text).map_err(|error| error.to_string())?;
    text.parse().map_err(|_| format!("no number, but {text:?}"))
}

/// Checks that a record is the one that was sent with this number.
pub(crate) fn check(record: &ConsumedRecord, id: u64, sent: &Sent) -> Result<(), String> {
    let key = record.key.as_deref();
    if key != sent.key.as_deref().map(str::as_bytes) {
        return Err(format!("number {id} has the key {key:?}, not {:?}", sent.key));
    }
    let expected = (!sent.tombstone).then(|| value(id));
    if record.value != expected {
        return Err(format!("number {id} has another value: {:?}", record.value));
    }
    Ok(())
}
