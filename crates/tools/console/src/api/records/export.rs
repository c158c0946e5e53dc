//! Exports whole records as JSON Lines or CSV.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use client_core::ConsumedRecord;
use schema_client::Part;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;
use tokio::sync::mpsc;
use web::Response;
use web::header::{CONTENT_DISPOSITION, HeaderValue};
use wire::Str;

use super::criteria::Criteria;
use super::cursor::Incomplete;
use super::exact::ExactSearch;
use super::field::{Field, Fields, Path};
use super::format::Reader;
use super::range::{From, Ranges, ranges};
use super::{csv, data, filter};
use crate::call::Call;
use crate::console::Console;
use crate::error::Error;
use crate::shown::{Shown, without_schema};

const COLUMNS_MAX: usize = 100;
const CSV_COLUMNS: [&str; 8] = [
    "partition",
    "offset",
    "timestamp",
    "key",
    "value",
    "headers",
    "key_encoding",
    "value_encoding",
];
/// Begins the last line of an export that broke off; the status was sent long before.
const INCOMPLETE: &str = "incomplete export";

/// Partitions and offsets.
type Positions = BTreeSet<(i32, i64)>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Selection {
    records: Positions,
}

/// Exports all records that the query selects.
pub(crate) async fn export(call: Call) -> Result<Response, Error> {
    start(call, None).await
}

/// Exports the records that the body lists.
pub(crate) async fn export_listed(mut call: Call) -> Result<Response, Error> {
    let Selection { records } = call.json().await?;
    start(call, Some(records)).await
}

async fn start(call: Call, listed: Option<Positions>) -> Result<Response, Error> {
    let (extension, content_type) = match call.query.get("format").unwrap_or("jsonl") {
        "jsonl" => ("jsonl", "application/x-ndjson"),
        "csv" => ("csv", "text/csv; charset=utf-8"),
        other => return Err(Error::bad_request(format!("format: '{other}' is not jsonl or csv"))),
    };
    let from = call.query.get("from").map_or(Ok(From::Earliest), |_| From::read(&call.query))?;
    if matches!(from, From::Latest | From::Live) {
        return Err(Error::bad_request("from: an export starts at earliest, offset or time"));
    }
    let names: Vec<&str> = call.query.all("column").collect();
    if names.len() > COLUMNS_MAX || (extension != "csv" && !names.is_empty()) {
        return Err(Error::bad_request(format!("column: only for CSV, at most {COLUMNS_MAX}")));
    }
    let columns = names.iter().map(|name| filter::parse_path(name)).collect::<Result<_, _>>();
    let columns = columns.map_err(|error| Error::bad_request(format!("column: {error}")))?;
    let heading = csv::row(CSV_COLUMNS.iter().chain(&names));
    let topic = Str::copy_from(call.argument(0));
    let mut export = Export {
        criteria: Criteria::read(&call, from)?,
        limit: call.query_number("limit")?.unwrap_or(u64::MAX),
        columns: (extension == "csv").then_some(columns),
        listed,
    };
    let mut ranges = ranges(&call, &topic, call.query_number("partition")?, from).await?;
    export.narrow(&mut ranges);
    let env = call.cluster().env().clone();
    let console = call.context.console;
    let run = async move |sender: mpsc::Sender<Bytes>| {
        // A send fails only if the client has gone.
        if export.columns.is_some() {
            let _ = sender.send(format!("{}{heading}", csv::BYTE_ORDER_MARK).into()).await;
        }
        if let Err(reason) = export.write(&console, ranges, &sender).await {
            let message = format!("{INCOMPLETE}: {reason}");
            let line = match export.columns {
                Some(_) => csv::row([message]),
                None => format!("{}\n", json!({"error": message})),
            };
            let _ = sender.send(line.into()).await;
        }
    };
    let body = Box::pin(super::streaming::body(&env, 0, run)).await?;
    let mut response = Response::new(200, content_type, body);
    if let Ok(name) =
        HeaderValue::from_str(&format!("attachment; filename=\"{topic}.{extension}\""))
    {
        response.headers.insert(CONTENT_DISPOSITION, name);
    }
    Ok(response)
}

struct Export {
    criteria: Criteria,
    /// Records that may still be written.
    limit: u64,
    /// The further columns of CSV; `None` for JSON Lines.
    columns: Option<Vec<Path>>,
    /// The listed records that were not read yet.
    listed: Option<Positions>,
}

impl Export {
    fn narrow(&self, ranges: &mut Ranges) {
        let Some(listed) = &self.listed else { return };
        for ((_, partition), (start, end)) in ranges {
            let mut within = listed.range((*partition, *start)..(*partition, (*end).max(*start)));
            let first = within.next();
            let last = within.next_back().or(first);
            (*start, *end) = first.zip(last).map_or((0, 0), |(first, last)| (first.1, last.1 + 1));
        }
    }

    async fn write(
        &mut self,
        console: &Console,
        ranges: Ranges,
        sender: &mpsc::Sender<Bytes>,
    ) -> Result<(), String> {
        let mut reader = Reader::new(console, self.criteria.formats);
        // A listed record that a search left out would count as deleted.
        if self.listed.is_some() {
            self.criteria.exact = ExactSearch::default();
        }
        let mut cursor = self.criteria.exact.cursor(console, ranges);
        let reason = |incomplete| match incomplete {
            Incomplete::Silence => "the brokers stopped sending records".to_owned(),
            Incomplete::Failed(error) => error.message,
        };
        while let Some(records) = cursor.next().await.map_err(reason)? {
            self.criteria.exact.learn_schemas(&records, &mut reader, &mut cursor).await;
            let mut text = String::new();
            for record in &records {
                let position = (record.partition, record.offset);
                let is_listed = self.listed.as_mut().is_none_or(|listed| listed.remove(&position));
                if self.limit > 0 && is_listed && self.criteria.select(record, &mut reader).await {
                    text += &self.line(record, &mut reader).await.map_err(|it| it.to_string())?;
                    self.limit -= 1;
                }
            }
            if let Some(undecoded) = reader.undecoded.take_if(|it| it.is_retriable) {
                return Err(undecoded.problem);
            }
            if (!text.is_empty() && sender.send(text.into()).await.is_err()) || self.limit == 0 {
                return Ok(());
            }
        }
        match self.listed.as_ref().map_or(0, BTreeSet::len) {
            0 => Ok(()),
            missing => Err(format!("{missing} of the listed records no longer exist")),
        }
    }

    async fn line(
        &self,
        record: &ConsumedRecord,
        reader: &mut Reader<'_>,
    ) -> serde_json::Result<String> {
        let key = reader.show(record, Part::Key, usize::MAX).await;
        let key = Whole::new(key, data(record, Part::Key));
        let value = reader.show(record, Part::Value, usize::MAX).await;
        let value = Whole::new(value, data(record, Part::Value));
        let headers = record.headers.iter().map(|header| {
            let bytes = header.value.as_ref();
            let Whole { encoding, text, .. } = Whole::new(without_schema(bytes, usize::MAX), bytes);
            ExportedHeader {
                key: String::from_utf8_lossy(&header.key).into(),
                value: text,
                encoding,
            }
        });
        let headers: Vec<ExportedHeader> = headers.collect();
        let Some(columns) = &self.columns else {
            let line = JsonLine {
                partition: record.partition,
                offset: record.offset,
                timestamp: record.timestamp,
                key: key.json()?,
                value: value.json()?,
                headers,
                key_encoding: key.encoding,
                value_encoding: value.encoding,
            };
            // In JSON a line break can only be white space.
            return Ok(serde_json::to_string(&line)?.replace(['\n', '\r'], " ") + "\n");
        };
        let time = jiff::Timestamp::from_millisecond(record.timestamp).ok();
        let time = time.filter(|_| record.timestamp >= 0).map(|time| format!("{time:.3}"));
        let mut cells = vec![
            record.partition.to_string(),
            record.offset.to_string(),
            time.unwrap_or_default(),
            key.text.unwrap_or_default(),
            value.text.unwrap_or_default(),
            serde_json::to_string(&headers)?,
            key.encoding.to_owned(),
            value.encoding.to_owned(),
        ];
        let mut fields = Fields::new(record);
        for path in columns {
            let found = fields.get(path, reader).await;
            cells.push(found.iter().filter_map(Field::text).collect::<Vec<_>>().join(", "));
        }
        Ok(csv::row(cells))
    }
}

#[derive(Serialize)]
struct JsonLine {
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: Box<RawValue>,
    value: Box<RawValue>,
    headers: Vec<ExportedHeader>,
    key_encoding: &'static str,
    value_encoding: &'static str,
}

#[derive(Serialize)]
struct ExportedHeader {
    key: String,
    value: Option<String>,
    encoding: &'static str,
}

/// A key, value or header value with nothing left out.
struct Whole {
    encoding: &'static str,
    text: Option<String>,
    is_json: bool,
}

impl Whole {
    fn new(shown: Shown, bytes: Option<&Bytes>) -> Self {
        let is_json = shown.is_json();
        let (encoding, text) = match (shown.kind, bytes) {
            (_, None) => ("null", None),
            ("binary", Some(bytes)) => ("base64", Some(STANDARD.encode(bytes))),
            ("number", _) => (if shown.size == 4 { "int32" } else { "int64" }, Some(shown.text)),
            (kind, _) => (kind, Some(shown.text)),
        };
        Self { encoding, text, is_json }
    }

    /// JSON stays JSON, digit for digit; all else is a string.
    fn json(&self) -> serde_json::Result<Box<RawValue>> {
        match &self.text {
            Some(text) if self.is_json => RawValue::from_string(text.clone()),
            text => serde_json::value::to_raw_value(text),
        }
    }
}
