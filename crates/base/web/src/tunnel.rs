//! A connection after an upgrade. The frames of the new protocol are the handler's business.

use bytes::{Bytes, BytesMut};
use hyper::header;
use hyper::http::request::Parts;
use hyper::upgrade::OnUpgrade;
use tokio::sync::mpsc;

use crate::body::Body;
use crate::request::RequestBody;
use crate::socket::Connection;

/// The number of bytes to read at a time.
const READ: usize = 1024;
/// A request for any other, such as `h2c`, is served as an ordinary one.
const PROTOCOLS: [&str; 2] = ["websocket", "postgresql"];

/// A request for an upgrade that is not answered yet.
pub(crate) struct Upgrade {
    connection: OnUpgrade,
    input: mpsc::Sender<Bytes>,
}

/// An accepted upgrade.
pub(crate) struct Tunnel {
    upgrade: Upgrade,
    output: Body,
}

impl Upgrade {
    /// Returns the upgrade that a request asks for, and the body that its handler reads.
    pub(crate) fn of(head: &mut Parts) -> Option<(Self, RequestBody)> {
        let protocol = head.headers.get(header::UPGRADE)?;
        let is_known = |name: &&str| protocol.as_bytes().eq_ignore_ascii_case(name.as_bytes());
        if head.method != hyper::Method::GET || !PROTOCOLS.iter().any(is_known) {
            return None;
        }
        let (input, body) = mpsc::channel(1);
        Some((Self { connection: head.extensions.remove()?, input }, RequestBody::upgraded(body)))
    }

    pub(crate) fn accept(self, output: Body) -> Tunnel {
        Tunnel { upgrade: self, output }
    }
}

impl Tunnel {
    /// Copies bytes both ways until the response ends or the client disconnects.
    pub(crate) async fn run(self) {
        let Self { upgrade: Upgrade { connection, input }, output } = self;
        let Body::Stream(mut output) = output else { return };
        let Ok(Ok(parts)) = connection.await.map(|it| it.downcast::<Connection>()) else { return };
        let (mut reader, mut writer, unread) = parts.io.into_parts();
        let reading = async {
            let mut buffer = BytesMut::from(parts.read_buf);
            buffer.extend_from_slice(&unread);
            loop {
                if !buffer.is_empty() {
                    // A handler need not read.
                    _ = input.send(buffer.split().freeze()).await;
                }
                buffer.reserve(READ);
                if !matches!(reader.read(&mut buffer).await, Ok(1..)) {
                    return;
                }
            }
        };
        let writing = async {
            while let Some(piece) = output.next().await
                && writer.write_all(&piece).await.is_ok()
            {}
            _ = writer.shutdown().await;
        };
        tokio::select! {
            biased;
            () = writing => {}
            () = reading => {}
        }
    }
}
