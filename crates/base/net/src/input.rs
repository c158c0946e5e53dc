//! Splits the byte stream of a connection into requests.
//!
//! A connection has a buffer only while it has bytes. A request that does not fit into the buffer
//! gets one of its own size and is read into it directly. A small request is copied out, so that
//! one that waits long (a fetch without new records) keeps only its own bytes and not the whole
//! buffer; a larger one shares the buffer.

use std::io;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use env::SocketReader;

/// The default buffer size.
const BUFFER: usize = 16 * 1024;
/// The largest buffer without a memory permit: one that fits the latest requests.
const BUFFER_MAX: usize = 64 * 1024;
/// A short read shows that the socket is drained, which saves a system call. More slack would read,
/// and later copy, more of the next request.
const SLACK: usize = 1;
/// With less room than this, a read is not worth its system call.
const SPARE_MIN: usize = 512;
/// Requests below this size are copied.
const COPY_BELOW: usize = 1024;
/// Requests smaller than the buffer's capacity divided by this are copied.
const COPY_BELOW_PART: usize = 16;
/// The size of the length prefix.
pub(crate) const PREFIX: usize = 4;
/// API key and version, first in each header.
const KEY_AND_VERSION: usize = 4;

/// The start of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    /// The length without the prefix.
    pub(crate) length: usize,
    pub(crate) api_key: i16,
    pub(crate) api_version: i16,
}

/// The content at the front of the buffer.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Front {
    /// Less than the head of a request.
    Incomplete,
    /// The head of a request, which may be complete or not.
    Head(Head),
    /// A length that is negative or above the bound.
    BadLength(i32),
}

#[derive(Debug, Default)]
pub(crate) struct Input {
    buffer: BytesMut,
    /// The capacity the buffer was made with.
    capacity: usize,
    /// A decaying maximum of recent request sizes, including the length prefix.
    usual: usize,
}

impl Input {
    /// The first four bytes, once they have arrived.
    pub(crate) fn prefix(&self) -> Option<[u8; PREFIX]> {
        self.buffer.first_chunk().copied()
    }

    pub(crate) fn front(&self, length_max: u32) -> Front {
        let Some(prefix) = self.prefix() else {
            return Front::Incomplete;
        };
        let length = i32::from_be_bytes(prefix);
        match u32::try_from(length) {
            Ok(length) if length <= length_max => self.head(length as usize),
            _ => Front::BadLength(length),
        }
    }

    fn head(&self, length: usize) -> Front {
        let mut head = Head { length, api_key: 0, api_version: 0 };
        if length >= KEY_AND_VERSION {
            let Some(mut bytes) = self.buffer.get(PREFIX..PREFIX + KEY_AND_VERSION) else {
                return Front::Incomplete;
            };
            head.api_key = bytes.get_i16();
            head.api_version = bytes.get_i16();
        }
        Front::Head(head)
    }

    /// Cuts a request of `length` bytes from the front if it is complete.
    pub(crate) fn cut(&mut self, length: usize) -> Option<Bytes> {
        let total = PREFIX + length;
        if self.buffer.len() < total {
            return None;
        }
        self.usual = total.max(self.usual - self.usual / 8);
        let mut frame = if length < COPY_BELOW.max(self.capacity / COPY_BELOW_PART) {
            let frame = Bytes::copy_from_slice(&self.buffer[..total]);
            self.buffer.advance(total);
            frame
        } else if self.buffer.len() == total {
            std::mem::take(&mut self.buffer).freeze()
        } else {
            self.buffer.split_to(total).freeze()
        };
        frame.advance(PREFIX);
        if self.buffer.is_empty() {
            self.release();
        }
        Some(frame)
    }

    /// Reads once: into the missing part of a request of `length` bytes whose head is at the front,
    /// or else into the buffer. Returns 0 at the end of the stream.
    pub(crate) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        reader: &mut SocketReader,
        length: Option<usize>,
    ) -> Poll<io::Result<usize>> {
        if self.buffer.is_empty() {
            ready!(reader.poll_readable(cx))?;
        }
        let total = length.map_or(0, |length| PREFIX + length);
        let is_replaced = self.buffer.is_empty() && reader.brings_buffers();
        if !is_replaced {
            self.make_room(total);
        }
        let missing = total.saturating_sub(self.buffer.len());
        let read = reader.poll_read_rest(cx, &mut self.buffer, missing);
        if is_replaced {
            self.capacity = self.buffer.capacity();
        }
        if self.buffer.is_empty() {
            self.release();
        }
        read
    }

    /// Makes room for a request of `total` bytes with its prefix; 0 if the size is unknown.
    fn make_room(&mut self, total: usize) {
        let spare = self.buffer.capacity() - self.buffer.len();
        let enough = match total {
            0 => spare >= SPARE_MIN,
            _ => self.buffer.capacity() >= total,
        };
        if enough {
            return;
        }
        self.capacity = if total > BUFFER {
            // Include the next request's head, so that it too is read straight into its own buffer.
            total + PREFIX + KEY_AND_VERSION + SLACK
        } else if self.usual <= BUFFER_MAX {
            (self.usual + SLACK).max(BUFFER)
        } else if total == 0 {
            // Expect a large request: all bytes read before its size is known must be copied.
            2 * SPARE_MIN
        } else {
            BUFFER
        };
        let mut buffer = BytesMut::with_capacity(self.capacity);
        buffer.extend_from_slice(&self.buffer);
        self.buffer = buffer;
    }

    fn release(&mut self) {
        self.buffer = BytesMut::new();
        self.capacity = 0;
    }
}
