//! The result of each record of a request, and the response that lists them.

use std::collections::HashMap;
use std::io::Write as _;
use std::sync::Arc;

use client_core::Delivered;
use serde_json::Value;
use web::{Body, BodyStream};

/// A response for more records is streamed, since it can be twenty times the size of the request.
const WHOLE_RECORDS_MAX: usize = 16_384;
const PIECE_BYTES: usize = 64 << 10;
/// About the length of a stored record's entry in the response.
const ENTRY_BYTES: usize = 72;
/// Further errors are listed without their texts.
const DISTINCT_ERRORS_MAX: usize = 1_000;

#[derive(Clone, Copy)]
enum Outcome {
    /// The offset is -1 if it is unknown.
    Stored { partition: i32, offset: i64 },
    /// A position in [`Offsets::failures`].
    Failed(u32),
}

pub(super) struct Offsets {
    outcomes: Vec<Outcome>,
    /// The distinct entries of failed records, as JSON.
    failures: Vec<Arc<str>>,
    positions: HashMap<Arc<str>, u32>,
}

impl Offsets {
    /// The memory for this many records, including what is kept of the response at a time.
    pub(super) fn bytes_for(count: usize) -> usize {
        count * size_of::<Outcome>() + count.min(WHOLE_RECORDS_MAX) * ENTRY_BYTES
    }

    pub(super) fn new(count: usize) -> Self {
        Self {
            outcomes: Vec::with_capacity(count),
            failures: Vec::new(),
            positions: HashMap::new(),
        }
    }

    pub(super) fn add(&mut self, result: Result<Delivered, Arc<client_core::Error>>) {
        match result {
            Ok(Delivered { partition, offset, .. }) => {
                self.outcomes.push(Outcome::Stored { partition, offset: offset.unwrap_or(-1) });
            }
            Err(error) => self.fail(1, &error.to_string(), error.is_retriable()),
        }
    }

    /// Fails the next `count` records.
    pub(super) fn fail(&mut self, count: usize, message: &str, is_retriable: bool) {
        let entry = |message: &str| {
            // 2: the same record may be taken later.
            let code = if is_retriable { 2 } else { 1 };
            let message = Value::from(message);
            format!(r#"{{"error":{message},"error_code":{code},"offset":null,"partition":null}}"#)
        };
        let mut text = entry(message);
        if self.failures.len() >= DISTINCT_ERRORS_MAX && !self.positions.contains_key(&*text) {
            text = entry("the record failed, and the response has too many errors to say why");
        }
        let position = *self.positions.entry(text.into()).or_insert_with_key(|text| {
            self.failures.push(Arc::clone(text));
            self.failures.len() as u32 - 1
        });
        self.outcomes.extend(std::iter::repeat_n(Outcome::Failed(position), count));
    }

    pub(super) fn len(&self) -> usize {
        self.outcomes.len()
    }

    pub(super) fn into_body(self, key_schema: Option<i32>, value_schema: Option<i32>) -> Body {
        let head = format!(r#"{{"key_schema_id":{},"offsets":["#, Value::from(key_schema));
        let tail = format!(r#"],"value_schema_id":{}}}"#, Value::from(value_schema));
        let mut out = head.into_bytes();
        if self.len() <= WHOLE_RECORDS_MAX {
            out.reserve(self.len() * ENTRY_BYTES + tail.len());
            (0..self.len()).for_each(|index| self.write(index, &mut out));
            out.extend_from_slice(tail.as_bytes());
            return Body::Full(out.into());
        }
        Body::Stream(BodyStream::made_by(|pieces| async move {
            for index in 0..self.len() {
                self.write(index, &mut out);
                if out.len() >= PIECE_BYTES {
                    let next = Vec::with_capacity(PIECE_BYTES + ENTRY_BYTES);
                    if pieces.send(std::mem::replace(&mut out, next).into()).await.is_err() {
                        return;
                    }
                }
            }
            out.extend_from_slice(tail.as_bytes());
            _ = pieces.send(out.into()).await;
        }))
    }

    fn write(&self, index: usize, out: &mut Vec<u8>) {
        if index > 0 {
            out.push(b',');
        }
        match self.outcomes[index] {
            Outcome::Failed(at) => out.extend_from_slice(self.failures[at as usize].as_bytes()),
            // Writing to memory cannot fail.
            Outcome::Stored { partition, offset } => {
                out.extend_from_slice(br#"{"error":null,"error_code":null,"offset":"#);
                _ = serde_json::to_writer(&mut *out, &(offset >= 0).then_some(offset));
                _ = write!(out, r#","partition":{partition}}}"#);
            }
        }
    }
}
