//! Frames: what a connection carries after the protocol header.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::method::{Method, MethodId, id};
use crate::primitives::{Malformed, Reader, put_long};

/// The first bytes that a client sends.
pub const PROTOCOL_HEADER: &[u8; 8] = b"AMQP\0\0\x09\x01";
/// Type, channel and length before the payload, and the end marker after it.
pub const FRAME_OVERHEAD: usize = 8;
/// The frame size that every peer must accept.
pub const FRAME_BYTES_MIN: usize = 4_096;

const METHOD: u8 = 1;
const HEADER: u8 = 2;
const BODY: u8 = 3;
const HEARTBEAT: u8 = 8;
const END: u8 = 0xCE;

#[derive(Debug, PartialEq, Eq)]
pub struct Frame {
    pub channel: u16,
    pub payload: Payload,
}

/// The content of a frame. It shares the memory of the input.
#[derive(Debug, PartialEq, Eq)]
pub enum Payload {
    /// The arguments are for [`Method::read`].
    Method(MethodId, Bytes),
    /// The size of the body that follows, and the bytes for
    /// [`Properties::read`](crate::Properties::read).
    Header(u64, Bytes),
    Body(Bytes),
    Heartbeat,
}

impl Frame {
    /// Removes the first frame from `input`. Returns `None` if it is incomplete.
    ///
    /// # Errors
    /// It is not a frame, or longer than `bytes_max` with its overhead.
    pub fn take(input: &mut BytesMut, bytes_max: usize) -> Result<Option<Self>, Malformed> {
        let mut head = Reader(input);
        let (Ok(kind), Ok(channel), Ok(length)) = (head.u8(), head.u16(), head.u32()) else {
            return Ok(None);
        };
        if !matches!(kind, METHOD | HEADER | BODY | HEARTBEAT) {
            return Err(Malformed("unknown frame type"));
        }
        let size = (length as usize).saturating_add(FRAME_OVERHEAD);
        if size > bytes_max {
            return Err(Malformed("a frame is larger than the negotiated frame_max"));
        }
        match input.get(size - 1) {
            None => return Ok(None),
            Some(&END) => {}
            Some(_) => return Err(Malformed("invalid frame end marker")),
        }
        let mut bytes = input.split_to(size).freeze();
        bytes.truncate(size - 1);
        bytes.advance(FRAME_OVERHEAD - 1);
        let mut reader = Reader(&bytes);
        let payload = match kind {
            METHOD => {
                let id = (reader.u16()?, reader.u16()?);
                bytes.advance(4);
                Payload::Method(id, bytes)
            }
            HEADER => {
                let (class, _weight, size) = (reader.u16()?, reader.u16()?, reader.u64()?);
                if class != id::BASIC_PUBLISH.0 {
                    return Err(Malformed("a content header is not of class basic"));
                }
                bytes.advance(12);
                Payload::Header(size, bytes)
            }
            BODY => Payload::Body(bytes),
            _ => Payload::Heartbeat,
        };
        Ok(Some(Self { channel, payload }))
    }
}

fn put(out: &mut Vec<u8>, kind: u8, channel: u16, fill: impl FnOnce(&mut Vec<u8>)) {
    out.put_u8(kind);
    out.put_u16(channel);
    put_long(out, fill);
    out.put_u8(END);
}

pub fn put_method(out: &mut Vec<u8>, channel: u16, method: &Method<'_>) {
    let (class, number) = method.id();
    put(out, METHOD, channel, |out| {
        out.put_u16(class);
        out.put_u16(number);
        method.write(out);
    });
}

/// Writes a method whose arguments are already encoded.
pub fn put_raw_method(out: &mut Vec<u8>, channel: u16, (class, number): MethodId, bytes: &[u8]) {
    put(out, METHOD, channel, |out| {
        out.put_u16(class);
        out.put_u16(number);
        out.put_slice(bytes);
    });
}

pub fn put_heartbeat(out: &mut Vec<u8>) {
    put(out, HEARTBEAT, 0, |_| {});
}

/// Writes the content header and the body frames that follow a method with content.
pub fn put_content(
    out: &mut Vec<u8>,
    channel: u16,
    properties: &[u8],
    body: &[u8],
    frame_bytes_max: usize,
) {
    put(out, HEADER, channel, |out| {
        out.put_u16(id::BASIC_PUBLISH.0);
        out.put_u16(0);
        out.put_u64(body.len() as u64);
        out.put_slice(properties);
    });
    for piece in body.chunks(frame_bytes_max.saturating_sub(FRAME_OVERHEAD).max(1)) {
        put(out, BODY, channel, |out| out.put_slice(piece));
    }
}
