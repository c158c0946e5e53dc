//! `/query`, `/query-stream` and `/ws/query`: they differ only in the format of their results.

use bytes::Bytes;
use sql::ResultRow;
use tokio::sync::mpsc;
use web::{BodyStream, Request, Response};

use super::request::{Body, DELIMITED, JSON, KSQL_JSON, PROTOBUF, parse_json, read_json};
use super::results::{Format, Writer};
use super::websocket;
use crate::error::{ApiError, Code, Result};
use crate::queries::{Rows, RowsKind};
use crate::session::Session;

/// The format and the content type for the first media type in `Accept` that is offered.
fn negotiate(request: &Request, is_query: bool) -> Result<(Format, &'static str)> {
    let accept = request.header("accept").filter(|it| !it.trim().is_empty()).unwrap_or("*/*");
    let mut types = accept.split(',').filter_map(|item| item.split(';').next()).map(str::trim);
    let chosen = types.find_map(|media_type| match media_type {
        KSQL_JSON => Some((Format::Messages, KSQL_JSON)),
        PROTOBUF => Some((Format::Protobuf, PROTOBUF)),
        JSON if is_query => Some((Format::Messages, JSON)),
        JSON => Some((Format::Array, JSON)),
        "*/*" | "application/*" if is_query && !request.is_http2() => {
            Some((Format::Messages, JSON))
        }
        "*/*" | "application/*" | DELIMITED => Some((Format::Delimited, DELIMITED)),
        _ => None,
    });
    let offered = || format!("Results are sent as {DELIMITED}, {JSON}, {KSQL_JSON} or {PROTOBUF}");
    chosen.ok_or_else(|| ApiError::new(Code::NotAcceptable, offered()))
}

/// A query that has started, and its first rows if they are read before the response begins.
struct Started {
    rows: Rows,
    writer: Writer,
    first: Vec<ResultRow>,
}

async fn start(session: &mut Session, body: Body, format: Format) -> Result<Started> {
    let text = body.apply_to(session).await?;
    let mut rows = match session.query(&text).await {
        Ok(rows) => rows,
        Err(error) => return Err(Box::pin(session.with_quoting_hint(&text, error)).await),
    };
    let mut writer = Writer::new(format, &rows).map_err(|error| error.in_statement(&text))?;
    // A table that cannot be read gets an error status, not an error after a header.
    let first = match (rows.kind, rows.is_standard) {
        (RowsKind::Table, _) | (RowsKind::Stream, true) => {
            rows.next().await.map_err(|error| error.in_statement(&text))?
        }
        _ => None,
    };
    writer.warnings = session.notices.take_warnings();
    Ok(Started { rows, writer, first: first.unwrap_or_default() })
}

impl Started {
    /// The result of a look-up is sent in the same pieces as any other, but needs no channel.
    fn into_body(mut self) -> BodyStream {
        if self.first.len() > 1 || !self.rows.is_finished() {
            return BodyStream::made_by(|pieces| async move { _ = self.send(&pieces).await });
        }
        let mut pieces = Vec::with_capacity(3);
        pieces.extend(self.writer.header(&self.rows));
        let written = self.first.iter().try_for_each(|row| {
            self.writer.row(&self.rows.columns, row).map(|piece| pieces.extend(piece))
        });
        pieces.extend(self.writer.end(written.map(|()| self.rows.ending)));
        self.rows.admission.count_sent(pieces.iter().map(Bytes::len).sum());
        BodyStream::of(pieces)
    }

    /// Sends each row as a piece of its own, since some clients parse piece by piece.
    async fn send(mut self, pieces: &mpsc::Sender<Bytes>) -> Option<()> {
        if let Some(header) = self.writer.header(&self.rows) {
            self.rows.admission.count_sent(header.len());
            pieces.send(header).await.ok()?;
        }
        let mut batch = Ok(Some(self.first));
        let outcome = loop {
            let rows = match batch {
                Ok(Some(rows)) => rows,
                Ok(None) => break Ok(self.rows.ending),
                Err(error) => break Err(error),
            };
            let mut failure = None;
            for row in rows {
                match self.writer.row(&self.rows.columns, &row) {
                    Ok(Some(piece)) => {
                        self.rows.admission.count_sent(piece.len());
                        pieces.send(piece).await.ok()?;
                    }
                    Ok(None) => {}
                    Err(error) => {
                        failure = Some(error);
                        break;
                    }
                }
            }
            batch = match failure {
                Some(error) => Err(error),
                None => self.rows.next().await,
            };
        };
        let last = self.writer.end(outcome);
        self.rows.admission.count_sent(last.iter().map(Bytes::len).sum());
        drop(self.rows);
        for piece in last {
            pieces.send(piece).await.ok()?;
        }
        Some(())
    }
}

pub(super) async fn respond(
    mut session: Session,
    request: Request,
    is_query: bool,
) -> Result<Response> {
    let (format, content_type) = negotiate(&request, is_query)?;
    let started = start(&mut session, read_json(request).await?, format).await?;
    Ok(Response::new(200, content_type, started.into_body()))
}

pub(super) fn upgrade(mut session: Session, request: Request) -> Result<Response> {
    let is_upgrade =
        request.header("upgrade").is_some_and(|it| it.eq_ignore_ascii_case("websocket"));
    let key = request.header("sec-websocket-key").filter(|_| is_upgrade).map(str::to_owned);
    let key = key.ok_or_else(|| ApiError::request("/ws/query takes a WebSocket upgrade"))?;
    let parameters = web::url::Query::read(&request.query).unwrap_or_default();
    let body: Body = parse_json(parameters.get("request").unwrap_or("{}").as_bytes())?;
    let frames = BodyStream::made_by(|frames| async move {
        let sending = async {
            match start(&mut session, body, Format::WebSocket).await {
                Ok(started) => _ = started.send(&frames).await,
                Err(error) => {
                    for frame in super::results::websocket_error(&error) {
                        _ = frames.send(frame).await;
                    }
                }
            }
        };
        tokio::select! {
            biased;
            () = sending => {}
            () = websocket::until_closed(request.body, &frames) => {
                _ = frames.send(websocket::close(websocket::NORMAL, "")).await;
            }
        }
    });
    Ok(websocket::accept(&key, frames))
}
