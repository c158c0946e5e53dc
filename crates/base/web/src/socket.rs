//! Implements the I/O traits of hyper for sockets of `env`.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use env::{SocketReader, SocketWriter};
use hyper::rt::{Read, ReadBufCursor, Write};

/// The number of bytes to read at a time.
const READ: usize = 4096;

#[derive(Debug)]
pub(crate) struct Connection {
    reader: SocketReader,
    writer: SocketWriter,
    input: BytesMut,
    /// Set when bytes are written.
    active: Arc<AtomicBool>,
}

impl Connection {
    pub(crate) fn new(
        (reader, writer): (SocketReader, SocketWriter),
        active: Arc<AtomicBool>,
    ) -> Self {
        Self { reader, writer, input: BytesMut::new(), active }
    }

    /// Reads until it is clear whether the input starts with `prefix`, and consumes nothing.
    pub(crate) async fn starts_with(&mut self, prefix: &[u8]) -> io::Result<bool> {
        while self.input.len() < prefix.len() && prefix.starts_with(&self.input) {
            self.input.reserve(READ);
            if self.reader.read(&mut self.input).await? == 0 {
                break;
            }
        }
        Ok(self.input.starts_with(prefix))
    }

    /// Returns the socket, and what was read from it but not consumed.
    pub(crate) fn into_parts(self) -> (SocketReader, SocketWriter, BytesMut) {
        (self.reader, self.writer, self.input)
    }
}

impl Read for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut buf: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if this.input.is_empty() {
            this.input.reserve(READ);
            ready!(this.reader.poll_read(cx, &mut this.input))?;
        }
        let count = this.input.len().min(buf.remaining());
        buf.put_slice(&this.input[..count]);
        this.input.advance(count);
        Poll::Ready(Ok(()))
    }
}

impl Write for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let sent = ready!(self.writer.poll_write_vectored(cx, bufs, false));
        self.active.store(true, Ordering::Relaxed);
        Poll::Ready(sent)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The future has no state between polls.
        pin!(self.writer.shutdown()).poll(cx)
    }
}
