//! The wire format of AMQP 0-9-1 with RabbitMQ's extensions, for clients and servers.
//!
//! Decoding borrows from its input, except for tables. Tables nest at most [`DEPTH_MAX`] deep, and
//! the caller limits the size of a frame.

mod frame;
mod method;
mod primitives;
mod properties;
mod routing_key;
mod table;
#[cfg(test)]
mod tests;

pub use frame::{
    FRAME_BYTES_MIN, FRAME_OVERHEAD, Frame, PROTOCOL_HEADER, Payload, put_content, put_heartbeat,
    put_method, put_raw_method,
};
pub use method::{Method, MethodId, id};
pub use primitives::{Malformed, Reader, SHORT_BYTES_MAX, put_long, put_short};
pub use properties::Properties;
pub use routing_key::RoutingKey;
pub use table::{DEPTH_MAX, Table, Value};

/// Decodes a stream of frames and returns how many there were. For fuzzing.
///
/// # Panics
/// Something that was decoded does not encode to bytes that decode and encode to the same.
#[doc(hidden)]
pub fn check_stream(bytes: &[u8]) -> usize {
    fn method(id: MethodId, arguments: &[u8]) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        Method::read(id, arguments).ok()?.write(&mut out);
        Some(out)
    }
    fn properties(bytes: &[u8]) -> Option<Vec<u8>> {
        let read = Properties::read(bytes).ok()?;
        assert!(read.header_table().is_ok(), "validated headers must decode");
        Some(read.to_bytes())
    }
    let mut input = bytes::BytesMut::from(bytes);
    let mut count = 0;
    while let Ok(Some(frame)) = Frame::take(&mut input, 128 << 10) {
        count += 1;
        match frame.payload {
            Payload::Method(id, arguments) => {
                if let Some(once) = method(id, &arguments) {
                    assert_eq!(method(id, &once).as_ref(), Some(&once));
                }
            }
            Payload::Header(_, bytes) => {
                if let Some(once) = properties(&bytes) {
                    assert_eq!(properties(&once).as_ref(), Some(&once));
                }
            }
            Payload::Body(_) | Payload::Heartbeat => {}
        }
    }
    count
}
