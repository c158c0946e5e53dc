//! `/inserts-stream`: a line with the target, then a row on each line, and an acknowledgment for each.

use bytes::{Bytes, BytesMut};
use serde_json::json;
use tokio::sync::mpsc;
use web::{BodyStream, Request, RequestBody, Response};

use super::request::{BODY_BYTES_MAX, Body, DELIMITED, JSON, parse_json};
use crate::error::{ApiError, Code, Result};
use crate::session::Session;
use crate::statements::Inserter;

/// The lines of a body, as they arrive.
struct Lines {
    body: RequestBody,
    buffer: BytesMut,
    /// The start of the buffer that is known to have no line break.
    searched: usize,
}

impl Lines {
    /// Returns a line that has arrived and is not blank.
    fn buffered(&mut self) -> Option<Bytes> {
        loop {
            let found = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n');
            let Some(end) = found.map(|at| self.searched + at) else {
                self.searched = self.buffer.len();
                return None;
            };
            self.searched = 0;
            let line = self.buffer.split_to(end + 1).freeze();
            if !line.trim_ascii().is_empty() {
                return Some(line);
            }
        }
    }

    async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            if let Some(line) = self.buffered() {
                return Ok(Some(line));
            }
            if self.buffer.len() > BODY_BYTES_MAX {
                return Err(ApiError::new(
                    Code::TooLarge,
                    format!("A row has at most {BODY_BYTES_MAX} bytes"),
                ));
            }
            match self.body.next().await.transpose()? {
                Some(piece) => self.buffer.extend_from_slice(&piece),
                None if self.buffer.is_empty() => return Ok(None),
                None => self.buffer.extend_from_slice(b"\n"),
            }
        }
    }
}

pub(super) async fn respond(mut session: Session, request: Request) -> Result<Response> {
    let is_array =
        request.header("accept").is_some_and(|it| it.contains(JSON) && !it.contains(DELIMITED));
    let mut lines = Lines { body: request.body, buffer: BytesMut::new(), searched: 0 };
    let first = tokio::time::timeout(std::time::Duration::from_mins(1), lines.next()).await;
    let first = first
        .map_err(|_| ApiError::new(Code::RequestTimeout, "The target did not arrive in time"))?;
    let target = parse_json::<Body>(&first?.unwrap_or_default())?.apply_to(&mut session).await?;
    let inserter = Inserter::of_target(&session, &target).await?;
    let body = BodyStream::made_by(move |pieces| async move {
        let mut acks = Acks { pieces, is_array, count: 0 };
        let error = tokio::select! {
            biased;
            error = session.server.session_ended(&session.user) => Some(error),
            result = insert(&inserter, &mut lines, &mut acks) => result.err(),
        };
        if let Some(ApiError { code, message, .. }) = error {
            let ack = json!({"status": "error", "seq": acks.count, "error_code": code as u16, "message": message});
            acks.send(&ack.to_string()).await;
        }
        if is_array {
            _ = acks.pieces.send(if acks.count == 0 { "[]" } else { "]" }.into()).await;
        }
    });
    Ok(Response::new(200, if is_array { JSON } else { DELIMITED }, body))
}

struct Acks {
    pieces: mpsc::Sender<Bytes>,
    is_array: bool,
    count: u64,
}

impl Acks {
    async fn send(&mut self, ack: &str) {
        let piece = match (self.is_array, self.count) {
            (false, _) => format!("{ack}\n"),
            (true, 0) => format!("[{ack}"),
            (true, _) => format!(",{ack}"),
        };
        self.count += 1;
        _ = self.pieces.send(piece.into()).await;
    }
}

/// Sends the rows that have arrived together, then acknowledges them. The first error ends it.
async fn insert(inserter: &Inserter, lines: &mut Lines, acks: &mut Acks) -> Result<()> {
    while let Some(first) = lines.next().await? {
        let (mut deliveries, mut failure, mut next) = (Vec::new(), Ok(()), Some(first));
        while let Some(line) = next.take() {
            match inserter.send_json(&line).await {
                Ok(delivery) => {
                    deliveries.push(delivery);
                    next = lines.buffered();
                }
                Err(error) => failure = Err(error),
            }
        }
        for delivery in deliveries {
            inserter.confirm(delivery).await?;
            acks.send(&format!(r#"{{"status":"ok","seq":{}}}"#, acks.count)).await;
        }
        failure?;
    }
    Ok(())
}
