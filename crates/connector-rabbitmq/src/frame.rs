//! Frames: what a connection carries, and the methods in them.

use bytes::{BufMut, Bytes, BytesMut};

use crate::values::{Input, Malformed};

const METHOD: u8 = 1;
const HEADER: u8 = 2;
const BODY: u8 = 3;
const HEARTBEAT: u8 = 8;
const END: u8 = 0xCE;
/// Type, channel and length before the payload, and the end after it.
pub(crate) const OVERHEAD: usize = 8;
/// Everything but logins happens on this channel.
const CHANNEL: u16 = 1;

/// Class and number of a method.
pub(crate) type Name = (u16, u16);

/// The methods of AMQP 0-9-1 that are used here.
pub(crate) mod name {
    use super::Name;

    pub(crate) const START: Name = (10, 10);
    pub(crate) const START_OK: Name = (10, 11);
    pub(crate) const TUNE: Name = (10, 30);
    pub(crate) const TUNE_OK: Name = (10, 31);
    pub(crate) const OPEN: Name = (10, 40);
    pub(crate) const OPEN_OK: Name = (10, 41);
    pub(crate) const CLOSE: Name = (10, 50);
    pub(crate) const CLOSE_OK: Name = (10, 51);
    pub(crate) const BLOCKED: Name = (10, 60);
    pub(crate) const UNBLOCKED: Name = (10, 61);
    pub(crate) const CHANNEL_OPEN: Name = (20, 10);
    pub(crate) const CHANNEL_OPEN_OK: Name = (20, 11);
    pub(crate) const CHANNEL_CLOSE: Name = (20, 40);
    pub(crate) const EXCHANGE_DECLARE: Name = (40, 10);
    pub(crate) const EXCHANGE_DECLARE_OK: Name = (40, 11);
    pub(crate) const QUEUE_DECLARE: Name = (50, 10);
    pub(crate) const QUEUE_DECLARE_OK: Name = (50, 11);
    pub(crate) const QOS: Name = (60, 10);
    pub(crate) const QOS_OK: Name = (60, 11);
    pub(crate) const CONSUME: Name = (60, 20);
    pub(crate) const CONSUME_OK: Name = (60, 21);
    pub(crate) const CANCEL: Name = (60, 30);
    pub(crate) const PUBLISH: Name = (60, 40);
    pub(crate) const RETURN: Name = (60, 50);
    pub(crate) const DELIVER: Name = (60, 60);
    pub(crate) const ACK: Name = (60, 80);
    pub(crate) const NACK: Name = (60, 120);
    pub(crate) const CONFIRM_SELECT: Name = (85, 10);
    pub(crate) const CONFIRM_SELECT_OK: Name = (85, 11);
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    Method(Name, Bytes),
    /// The size of the body that follows, and the properties.
    Header(u64, Bytes),
    Body(Bytes),
    Heartbeat,
}

impl Frame {
    /// Takes the first frame; `None` if more bytes have to come.
    pub(crate) fn take(input: &mut BytesMut, bytes_max: usize) -> Result<Option<Self>, Malformed> {
        let mut head = Input(input);
        let (Ok(kind), Ok(_), Ok(length)) = (head.u8(), head.u16(), head.u32()) else {
            return Ok(None);
        };
        let length = usize::try_from(length).map_err(|_| Malformed)?;
        if length + OVERHEAD > bytes_max || !matches!(kind, METHOD | HEADER | BODY | HEARTBEAT) {
            return Err(Malformed);
        }
        if input.len() < length + OVERHEAD {
            return Ok(None);
        }
        let mut payload = input.split_to(length + OVERHEAD).freeze();
        if payload.last() != Some(&END) {
            return Err(Malformed);
        }
        payload.truncate(length + OVERHEAD - 1);
        let payload = payload.slice(OVERHEAD - 1..);
        let mut inner = Input(&payload);
        Ok(Some(match kind {
            METHOD => Frame::Method((inner.u16()?, inner.u16()?), payload.slice(4..)),
            HEADER => {
                // Class and weight tell nothing.
                inner.u32()?;
                Frame::Header(inner.u64()?, payload.slice(12..))
            }
            BODY => Frame::Body(payload),
            _ => Frame::Heartbeat,
        }))
    }
}

/// Adds a frame whose payload `fill` writes. An error leaves `out` as it was.
fn put<E>(
    out: &mut Vec<u8>,
    kind: u8,
    channel: u16,
    fill: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
) -> Result<(), E> {
    let at = out.len();
    out.put_u8(kind);
    out.put_u16(channel);
    crate::values::put_long(out, fill).inspect_err(|_| out.truncate(at))?;
    out.put_u8(END);
    Ok(())
}

/// Adds a method with its arguments.
pub(crate) fn put_method(out: &mut Vec<u8>, (class, number): Name, arguments: &[u8]) {
    let channel = if class == 10 { 0 } else { CHANNEL };
    let Ok(()) = put::<std::convert::Infallible>(out, METHOD, channel, |out| {
        out.put_u16(class);
        out.put_u16(number);
        out.put_slice(arguments);
        Ok(())
    });
}

pub(crate) fn put_heartbeat(out: &mut Vec<u8>) {
    let Ok(()) = put::<std::convert::Infallible>(out, HEARTBEAT, 0, |_| Ok(()));
}

/// Adds the frames after the method of a message. `properties` writes flags and properties.
pub(crate) fn put_content<E>(
    out: &mut Vec<u8>,
    body: &[u8],
    bytes_max: usize,
    properties: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
) -> Result<(), E> {
    put(out, HEADER, CHANNEL, |out| {
        out.put_u16(name::PUBLISH.0);
        out.put_u16(0);
        out.put_u64(body.len() as u64);
        properties(out)
    })?;
    for piece in body.chunks(bytes_max - OVERHEAD) {
        let Ok(()) = put::<std::convert::Infallible>(out, BODY, CHANNEL, |out| {
            out.put_slice(piece);
            Ok(())
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_taken_once_they_are_whole() {
        let mut out = Vec::new();
        put_method(&mut out, name::ACK, b"tag");
        let properties = |out: &mut Vec<u8>| {
            out.put_u16(0);
            Ok::<(), ()>(())
        };
        put_content(&mut out, b"a body", 12, properties).expect("it fits");
        put_heartbeat(&mut out);
        let (mut input, mut frames) = (BytesMut::new(), Vec::new());
        for byte in out {
            input.put_u8(byte);
            frames.extend(Frame::take(&mut input, 64).expect("honest frames"));
        }
        let wanted = [
            Frame::Method(name::ACK, Bytes::from_static(b"tag")),
            Frame::Header(6, Bytes::from_static(b"\0\0")),
            Frame::Body(Bytes::from_static(b"a bo")),
            Frame::Body(Bytes::from_static(b"dy")),
            Frame::Heartbeat,
        ];
        assert_eq!(frames, wanted);
    }

    #[test]
    fn what_is_no_frame_is_refused() {
        for wrong in
            [&b"HTTP/1.1 400 Bad Request"[..], b"\x01\0\0\xff\xff\xff\xff", b"\x08\0\0\0\0\0\0\0"]
        {
            assert_eq!(Frame::take(&mut BytesMut::from(wrong), 4_096), Err(Malformed), "{wrong:?}");
        }
    }
}
