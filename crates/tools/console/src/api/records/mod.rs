//! Reads records: as a stream while a topic is searched, as an export, or one alone.

mod criteria;
mod csv;
mod cursor;
mod exact;
mod export;
mod field;
mod filter;
mod format;
mod gap;
mod hidden;
mod one;
mod protobuf;
mod range;
mod scan;
mod streaming;

use bytes::Bytes;
use client_core::ConsumedRecord;
use schema_client::Part;
use serde::Serialize;

use crate::shown::{Shown, without_schema};
use format::Reader;

pub(crate) use export::{export, export_listed};
pub(crate) use one::{copy, download, show};
pub(crate) use scan::stream;

/// A record as the page gets it.
#[derive(Serialize)]
struct Line {
    partition: i32,
    offset: i64,
    /// -1 if it has none.
    time_ms: i64,
    key: Shown,
    value: Shown,
    headers: Vec<(String, Shown)>,
}

/// Headers of one record that are shown.
const HEADERS_MAX: usize = 100;
/// Bytes of one header's value that are shown.
const HEADER_BYTES_MAX: usize = 4 * 1024;

async fn line(record: &ConsumedRecord, reader: &mut Reader<'_>, bytes_max: usize) -> Line {
    let mut headers = Vec::new();
    for header in record.headers.iter().take(HEADERS_MAX) {
        let name = String::from_utf8_lossy(&header.key).into_owned();
        headers.push((name, without_schema(header.value.as_ref(), HEADER_BYTES_MAX)));
    }
    Line {
        partition: record.partition,
        offset: record.offset,
        time_ms: record.timestamp,
        key: reader.show(record, Part::Key, bytes_max).await,
        value: reader.show(record, Part::Value, bytes_max).await,
        headers,
    }
}

fn data(record: &ConsumedRecord, part: Part) -> Option<&Bytes> {
    if part == Part::Key { record.key.as_ref() } else { record.value.as_ref() }
}

fn size(record: &ConsumedRecord) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    length(&record.key) + length(&record.value)
}
