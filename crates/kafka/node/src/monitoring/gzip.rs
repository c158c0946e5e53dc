//! Compresses the page of metrics while it is written, for a scraper that accepts gzip.

use std::io::Write as _;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use tokio::sync::{mpsc, oneshot};
use web::header::{self, HeaderValue};
use web::{Body, BodyStream, HeaderMap, Response};

/// Whether `Accept-Encoding` names gzip, with a weight other than 0 (RFC 9110, section 12.5.3).
pub(super) fn is_accepted(headers: &HeaderMap) -> bool {
    let values = headers.get_all(header::ACCEPT_ENCODING).iter();
    let mut codings = values.filter_map(|it| it.to_str().ok()).flat_map(|it| it.split(','));
    codings.any(|coding| {
        let (name, parameter) = coding.split_once(';').unwrap_or((coding, ""));
        let weight = parameter.split_once('=').and_then(|(_, it)| it.trim().parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case("gzip") && weight.is_none_or(|weight| weight > 0.0)
    })
}

/// Compresses a streamed body. The others are short error messages.
pub(super) fn compress(mut response: Response) -> Response {
    if let Body::Stream(page) = response.body {
        let (abort, aborted) = oneshot::channel();
        let mut compressed = BodyStream::made_by(|sender| send_compressed(page, sender, abort));
        compressed.abort_on(async move {
            if aborted.await.is_err() {
                std::future::pending::<()>().await;
            }
        });
        response.body = compressed.into();
        response.headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        response.headers.append(header::VARY, HeaderValue::from_static("Accept-Encoding"));
    }
    response
}

async fn send_compressed(
    mut page: BodyStream,
    sender: mpsc::Sender<Bytes>,
    abort: oneshot::Sender<()>,
) {
    // The fastest level, since the thread has other work between two pieces.
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    while let Some(piece) = page.next().await {
        // Writing to memory does not fail.
        let _ = encoder.write_all(&piece);
        let compressed = std::mem::take(encoder.get_mut());
        if !compressed.is_empty() && sender.send(compressed.into()).await.is_err() {
            return;
        }
        tokio::task::yield_now().await;
    }
    if page.is_aborted() {
        // The transfer must fail, or a scraper could take the part for the whole. Returning would
        // end it as a success.
        let _ = abort.send(());
        std::future::pending::<()>().await;
    } else if let Ok(rest) = encoder.finish() {
        let _ = sender.send(rest.into()).await;
    }
}
