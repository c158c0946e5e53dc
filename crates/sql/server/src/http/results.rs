//! The formats in which the rows of a query are sent.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::Serialize;
use serde_json::json;
use sql::{ResultColumn, ResultRow};
use sql_format::{Times, write_json};
use sql_types::Field;

use super::websocket;
use crate::error::{ApiError, Code, Result};
use crate::queries::{Ending, Rows, RowsKind};
use crate::standard;
use crate::statements::result_fields;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    /// A JSON array of `header`, `row`, `finalMessage` and `errorMessage` objects.
    Messages,
    /// The same, with each row in Protobuf.
    Protobuf,
    /// A line with the columns, then a line with an array for each row.
    Delimited,
    /// The same values in a JSON array.
    Array,
    /// A text message with the fields, then one with a `row` object for each row.
    WebSocket,
}

/// Turns a result into pieces of a response. Each element of an array ends its line.
pub(super) struct Writer {
    format: Format,
    kind: RowsKind,
    standard_types: Option<Vec<sql_scalar::Type>>,
    protobuf: Option<super::protobuf::RowEncoder>,
    /// An element that waits until it is known whether a comma follows it.
    held: Option<String>,
    /// Why the rows of a view may be stale or incomplete. The header has them, if there are any.
    pub(super) warnings: Vec<String>,
}

/// The first element of [`Format::Delimited`] and [`Format::Array`].
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Header<'a> {
    /// Only push queries can be closed by their ID.
    query_id: Option<&'a str>,
    column_names: Vec<&'a str>,
    column_types: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    warnings: Option<serde_json::Value>,
}

pub(super) fn websocket_error(error: &ApiError) -> Vec<Bytes> {
    let code = if error.code.status() < 500 {
        websocket::UNSUPPORTED_DATA
    } else {
        websocket::INTERNAL_ERROR
    };
    let message = json!({"error": error.message}).to_string();
    vec![websocket::text(&message), websocket::close(code, &error.message)]
}

impl Writer {
    pub(super) fn new(format: Format, rows: &Rows) -> Result<Self> {
        if format == Format::Protobuf && rows.is_standard {
            let message =
                "Standard SQL sends its results as JSON, since Protobuf would cut its times";
            return Err(ApiError::new(Code::NotAcceptable, message));
        }
        let protobuf =
            (format == Format::Protobuf).then(|| super::protobuf::RowEncoder::new(&rows.columns));
        Ok(Self {
            format,
            kind: rows.kind,
            standard_types: rows.standard_types.clone(),
            protobuf: protobuf.transpose()?,
            held: None,
            warnings: Vec::new(),
        })
    }

    pub(super) fn header(&mut self, rows: &Rows) -> Option<Bytes> {
        let columns = &rows.columns;
        let warnings = (!self.warnings.is_empty()).then(|| json!(self.warnings));
        let header = match self.format {
            _ if self.kind == RowsKind::Print => return None,
            Format::WebSocket => result_fields(columns).to_string(),
            Format::Delimited | Format::Array => {
                let header = Header {
                    query_id: (self.kind == RowsKind::Push).then_some(rows.id.as_str()),
                    column_names: columns.iter().map(|it| &*it.name).collect(),
                    column_types: columns.iter().map(|it| it.sql_type.to_string()).collect(),
                    warnings,
                };
                serde_json::to_string(&header).unwrap_or_default()
            }
            Format::Messages | Format::Protobuf => {
                let column = |it: &ResultColumn| {
                    let key = if it.is_key && self.kind == RowsKind::Table { " KEY" } else { "" };
                    format!("{}{key}", Field::new(&*it.name, it.sql_type.clone()))
                };
                let schema = columns.iter().map(column).collect::<Vec<_>>().join(", ");
                let mut header = json!({"queryId": rows.id, "schema": schema});
                if let Some(protobuf) = &self.protobuf {
                    header["protoSchema"] = protobuf.schema().into();
                }
                if let Some(warnings) = warnings {
                    header["warnings"] = warnings;
                }
                json!({"header": header}).to_string()
            }
        };
        self.element(if self.is_array() { format!("[{header}") } else { header })
    }

    fn is_array(&self) -> bool {
        matches!(self.format, Format::Messages | Format::Protobuf | Format::Array)
            && self.kind != RowsKind::Print
    }

    /// Returns what can be sent now.
    fn element(&mut self, mut text: String) -> Option<Bytes> {
        match (self.format, self.kind) {
            (Format::WebSocket, _) => return Some(websocket::text(&text)),
            _ if !self.is_array() => text.push('\n'),
            (_, RowsKind::Table) | (Format::Array, RowsKind::Stream) => {
                text = self.held.replace(text)? + ",\n"
            }
            // A push query in a plain array has no last element, and its rows cannot wait.
            (Format::Array, _) if self.held.is_some() => text.insert(0, ','),
            (Format::Array, _) => self.held = Some(String::new()),
            _ => text.push_str(",\n"),
        }
        Some(text.into())
    }

    pub(super) fn row(
        &mut self,
        columns: &[ResultColumn],
        row: &ResultRow,
    ) -> Result<Option<Bytes>> {
        let values = || {
            let mut json = Vec::with_capacity(64);
            for (index, (value, column)) in row.values.iter().zip(columns).enumerate() {
                match self.standard_types.as_ref().and_then(|types| types.get(index)) {
                    Some(ty) => standard::write_json(&mut json, value, ty),
                    None => write_json(&mut json, value, &column.sql_type, Times::Text),
                }
                json.push(b',');
            }
            json.pop();
            String::from_utf8(json).unwrap_or_default()
        };
        let tombstone = if row.tombstone { r#","tombstone":true"# } else { "" };
        let text = match (self.format, &self.protobuf) {
            _ if self.kind == RowsKind::Print => {
                row.values.iter().filter_map(|it| it.as_str()).collect()
            }
            // As in ksqlDB, these formats have no way to show a deletion.
            (Format::Delimited | Format::Array, _) if row.tombstone => return Ok(None),
            (Format::Delimited | Format::Array, _) => format!("[{}]", values()),
            (_, Some(protobuf)) => {
                let bytes = STANDARD.encode(protobuf.encode(&row.values)?);
                format!(r#"{{"row":{{"protobufBytes":"{bytes}"{tombstone}}}}}"#)
            }
            (_, None) => format!(r#"{{"row":{{"columns":[{}]{tombstone}}}}}"#, values()),
        };
        Ok(self.element(text))
    }

    pub(super) fn end(&mut self, outcome: Result<Ending>) -> Vec<Bytes> {
        let last = match (self.format, outcome) {
            (Format::WebSocket, Ok(_)) => return vec![websocket::close(websocket::NORMAL, "done")],
            (Format::WebSocket, Err(error)) => return websocket_error(&error),
            (_, Err(error)) if self.kind == RowsKind::Print => Some(error.message),
            (Format::Delimited | Format::Array, Err(error)) => Some(error.to_json().to_string()),
            (_, Err(error)) => Some(json!({"errorMessage": error.to_json()}).to_string()),
            (Format::Delimited | Format::Array, Ok(_)) => None,
            (_, Ok(_)) if matches!(self.kind, RowsKind::Table | RowsKind::Print) => None,
            (_, Ok(Ending::Completed)) => Some(r#"{"finalMessage":"Query Completed"}"#.to_owned()),
            (_, Ok(Ending::LimitReached)) => Some(r#"{"finalMessage":"Limit Reached"}"#.to_owned()),
        };
        if !self.is_array() {
            return last.map(|line| Bytes::from(line + "\n")).into_iter().collect();
        }
        let elements: Vec<String> = self.held.take().into_iter().chain(last).collect();
        vec![(elements.join(",\n") + "]\n").into()]
    }
}
