//! The server's side of WebSocket (RFC 6455), as far as `/ws/query` needs it: it only sends text.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sha1::{Digest, Sha1};
use tokio::sync::mpsc;
use web::header::{self, HeaderValue};
use web::{BodyStream, RequestBody, Response};

const GUID: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const TEXT: u8 = 0x1;
const CLOSE: u8 = 0x8;
const PING: u8 = 0x9;
const PONG: u8 = 0xA;
const FINAL: u8 = 0x80;
const MASKED: u8 = 0x80;
/// The largest payload of a control frame, and of any frame that a client may send here.
const CONTROL_BYTES_MAX: usize = 125;

/// Status codes of a close frame.
pub(super) const NORMAL: u16 = 1000;
pub(super) const UNSUPPORTED_DATA: u16 = 1003;
pub(super) const INTERNAL_ERROR: u16 = 1011;

/// Accepts the upgrade that a client asked for with `key`.
pub(super) fn accept(key: &str, frames: BodyStream) -> Response {
    let mut response = Response::new(101, "", frames);
    let digest = STANDARD.encode(Sha1::digest(format!("{key}{GUID}")));
    let headers = &mut response.headers;
    headers.extend(HeaderValue::try_from(digest).ok().map(|it| (header::SEC_WEBSOCKET_ACCEPT, it)));
    headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    response
}

pub(super) fn text(text: &str) -> Bytes {
    frame(TEXT, text.as_bytes())
}

pub(super) fn close(code: u16, reason: &str) -> Bytes {
    let reason = &reason[..reason.floor_char_boundary(CONTROL_BYTES_MAX - 2)];
    frame(CLOSE, &[&code.to_be_bytes(), reason.as_bytes()].concat())
}

fn frame(opcode: u8, payload: &[u8]) -> Bytes {
    let mut frame = BytesMut::with_capacity(payload.len() + 10);
    frame.put_u8(FINAL | opcode);
    match (u8::try_from(payload.len()), u16::try_from(payload.len())) {
        (Ok(length @ ..126), _) => frame.put_u8(length),
        (_, Ok(length)) => {
            frame.put_u8(126);
            frame.put_u16(length);
        }
        _ => {
            frame.put_u8(127);
            frame.put_u64(payload.len() as u64);
        }
    }
    frame.put_slice(payload);
    frame.freeze()
}

/// Answers pings until the client closes, or sends a frame larger than a control frame.
pub(super) async fn until_closed(mut input: RequestBody, output: &mpsc::Sender<Bytes>) {
    let mut buffer = BytesMut::new();
    while let Some(Ok(piece)) = input.next().await {
        buffer.extend_from_slice(&piece);
        while let [first, second, ..] = buffer[..] {
            let length = usize::from(second & !MASKED);
            if first & 0xF == CLOSE || length > CONTROL_BYTES_MAX || second & MASKED == 0 {
                return;
            }
            if buffer.len() < 6 + length {
                break;
            }
            let (mask, payload) = buffer[2..6 + length].split_at(4);
            let payload: Vec<u8> =
                payload.iter().zip(mask.iter().cycle()).map(|(a, b)| a ^ b).collect();
            buffer.advance(6 + length);
            if first & 0xF == PING {
                _ = output.send(frame(PONG, &payload)).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_handshake_and_frames_are_those_of_the_rfc() {
        let response = accept("dGhlIHNhbXBsZSBub25jZQ==", BodyStream::made_by(|_| async {}));
        assert_eq!(response.headers["sec-websocket-accept"], "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        assert_eq!(text("Hello"), b"\x81\x05Hello"[..]);
        assert_eq!(text(&"x".repeat(256))[..4], [0x81, 126, 1, 0]);
        assert_eq!(close(NORMAL, &"é".repeat(100)).len(), 2 + 124);
        env::Env::sim(1).block_on(async {
            let (sender, mut sent) = mpsc::channel(1);
            let ping = Bytes::from_static(b"\x89\x85\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58");
            until_closed(ping.into(), &sender).await;
            assert_eq!(sent.try_recv().unwrap(), b"\x8a\x05Hello"[..]);
        });
    }
}
