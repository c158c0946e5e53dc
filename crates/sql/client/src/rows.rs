//! Reads the response to a query as it arrives.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use sql_syntax::{TokenKind, tokenize};
use web::client::StreamedResponse;

use crate::Error;
use crate::server::{RESPONSE_BYTES_MAX, too_large, unreachable};

#[derive(Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// The names of the columns, before the first row.
    Columns(Vec<String>),
    Row(Row),
    /// A line of PRINT.
    Line(String),
    /// Why the query has ended, such as `Limit Reached`.
    Message(String),
    /// Why the rows of a view may be stale or incomplete. It follows the columns.
    Warning(String),
}

/// The values stay JSON text, so numbers keep their digits.
#[derive(Debug, Deserialize, Serialize)]
pub struct Row {
    pub columns: Vec<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tombstone: bool,
}

/// A running query. Dropping it stops the query.
pub struct Rows {
    response: StreamedResponse,
    address: String,
    decoder: Decoder,
}

impl Rows {
    pub(crate) fn new(response: StreamedResponse, address: String, is_text: bool) -> Self {
        Rows { response, address, decoder: Decoder { is_text, ..Decoder::default() } }
    }

    /// Returns the next event; `None` when the query has ended. It is cancel safe.
    ///
    /// # Errors
    /// The query has failed, or the response ended before the query did.
    pub async fn next(&mut self) -> Result<Option<Event>, Error> {
        loop {
            if let Some(event) = self.decoder.next()? {
                return Ok(Some(event));
            }
            match self
                .response
                .next()
                .await
                .map_err(|error| unreachable(self.address.clone(), &error))?
            {
                Some(bytes) => self.decoder.push(&bytes)?,
                None if self.decoder.is_text || self.decoder.has_ended => return Ok(None),
                None => {
                    return Err(Error::Rejected(
                        "the response ended before the query did".to_owned(),
                    ));
                }
            }
        }
    }
}

/// An element of the JSON array that `/query` responds with.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Element {
    header: Option<Value>,
    row: Option<Row>,
    final_message: Option<String>,
    error_message: Option<Value>,
}

#[derive(Default)]
struct Decoder {
    /// PRINT responds with lines of text instead of JSON.
    is_text: bool,
    bytes: Vec<u8>,
    /// How many of the bytes have been read.
    read: usize,
    /// Whether the array was closed.
    has_ended: bool,
    warnings: VecDeque<String>,
}

impl Decoder {
    fn push(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.bytes.drain(..std::mem::take(&mut self.read));
        self.bytes.extend(bytes);
        if self.bytes.len() > RESPONSE_BYTES_MAX { Err(too_large()) } else { Ok(()) }
    }

    /// Returns the next event if all its bytes are there.
    fn next(&mut self) -> Result<Option<Event>, Error> {
        if let Some(warning) = self.warnings.pop_front() {
            return Ok(Some(Event::Warning(warning)));
        }
        // Empty lines keep the connection alive.
        let separators: &[u8] = if self.is_text { b"\r\n" } else { b"[], \r\n" };
        loop {
            let rest = &self.bytes[self.read..];
            if let Some(first) = rest.first().filter(|first| separators.contains(first)) {
                (self.read, self.has_ended) = (self.read + 1, self.has_ended || *first == b']');
            } else if self.is_text {
                let end = rest.iter().position(|byte| *byte == b'\n');
                self.read += end.unwrap_or(0);
                return Ok(
                    end.map(|end| Event::Line(String::from_utf8_lossy(&rest[..end]).into_owned()))
                );
            } else {
                let mut elements =
                    serde_json::Deserializer::from_slice(rest).into_iter::<Element>();
                // A number that is cut short looks invalid instead of incomplete.
                let ends_in_number = rest.last().is_some_and(|last| b".eE+-".contains(last));
                let element = match elements.next() {
                    Some(Ok(element)) => element,
                    Some(Err(error)) if !error.is_eof() && !ends_in_number => {
                        return Err(Error::Rejected(format!("invalid response: {error}")));
                    }
                    _ => return Ok(None),
                };
                self.read += elements.byte_offset();
                let warnings = element.header.iter().flat_map(|it| crate::items(&it["warnings"]));
                self.warnings.extend(warnings.filter_map(Value::as_str).map(str::to_owned));
                if let Some(event) = element.into_event()? {
                    return Ok(Some(event));
                }
            }
        }
    }
}

impl Element {
    fn into_event(self) -> Result<Option<Event>, Error> {
        if let Some(error) = self.error_message {
            return Err(Error::Rejected(
                error["message"].as_str().map_or_else(|| error.to_string(), str::to_owned),
            ));
        }
        let columns =
            self.header.map(|header| column_names(header["schema"].as_str().unwrap_or_default()));
        let event = columns.map(Event::Columns).or_else(|| self.row.map(Event::Row));
        Ok(event.or_else(|| self.final_message.map(Event::Message)))
    }
}

/// Returns the names in a schema such as `` `ID` STRING KEY, `S` STRUCT<`A` INTEGER> ``.
fn column_names(schema: &str) -> Vec<String> {
    let mut depth = 0;
    let outermost = tokenize(schema).filter(|token| {
        depth += i32::from(token.is("<")) - i32::from(token.is(">"));
        depth == 0 && token.kind == TokenKind::QuotedName
    });
    outermost.map(|token| token.unquoted()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const RESPONSE: &str = r#"[{"header":{"queryId":"q","schema":"`K` STRING KEY, `S` STRUCT<`A` DECIMAL(3, 2)>"}},
{"row":{"columns":["é]",{"A":1.50}]}},

{"row":{"columns":["b",null],"tombstone":true}},
{"errorMessage":{"message":"it failed"}}]"#;

    #[test]
    fn events_are_read_wherever_the_chunks_end() {
        let expected = [
            r#"{"columns":["K","S"]}"#,
            r#"{"row":{"columns":["é]",{"A":1.50}]}}"#,
            r#"{"row":{"columns":["b",null],"tombstone":true}}"#,
            "it failed",
        ];
        for size in 1..RESPONSE.len() {
            let (mut decoder, mut events) = (Decoder::default(), Vec::new());
            for chunk in RESPONSE.as_bytes().chunks(size) {
                decoder.push(chunk).expect("it is small");
                while let Some(event) = decoder.next().transpose() {
                    assert!(events.len() < expected.len(), "{event:?}");
                    events.push(event.map_or_else(
                        |error| error.to_string(),
                        |event| serde_json::to_string(&event).expect("JSON"),
                    ));
                }
            }
            assert_eq!(events, expected);
            assert!(decoder.has_ended);
        }
    }
}
