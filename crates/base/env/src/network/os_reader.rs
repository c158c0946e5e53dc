//! The incoming direction of a real connection.
//!
//! A large message arrives in many packets, and each would wake the thread. A reader that knows how
//! much is missing raises the socket's low-water mark (`SO_RCVLOWAT`) while it waits.
//!
//! **Invariant:** the mark is back at one byte before each read. So no later, smaller message waits
//! behind it, also on kernels that wake nobody when the mark is lowered.

use std::io;
use std::pin::pin;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;

/// A lower mark saves less than its system calls cost.
const MARK_MIN: usize = 32 << 10;
/// Bytes below the mark do not count as progress of the client, so a slow one would look stalled
/// with a higher mark.
const MARK_MAX: usize = 256 << 10;
/// The mark is at most this part of the socket's buffer, so that the sender's window stays open.
const BUFFER_PART: usize = 4;

#[derive(Debug)]
pub(super) struct OsReader {
    half: OwnedReadHalf,
    is_mark_raised: bool,
}

impl OsReader {
    pub(super) fn new(half: OwnedReadHalf) -> Self {
        Self { half, is_mark_raised: false }
    }

    pub(super) fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.half.as_ref().poll_read_ready(cx)
    }

    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut BytesMut,
        missing: usize,
    ) -> Poll<io::Result<usize>> {
        if buf.capacity() == buf.len() {
            return Poll::Ready(Ok(0));
        }
        if self.is_mark_raised {
            ready!(self.poll_readable(cx))?;
            set_mark(self.half.as_ref(), 1)?;
            self.is_mark_raised = false;
        }
        // If a read does not fill the buffer, tokio knows that the socket is empty. This saves
        // another read to find out. The future holds no state between polls.
        let read = pin!(self.half.read_buf(buf)).poll(cx);
        if read.is_pending() && missing >= MARK_MIN {
            // Without the mark the thread only wakes more often.
            self.is_mark_raised = self.raise_mark(missing).is_ok();
        }
        read
    }

    fn raise_mark(&self, missing: usize) -> io::Result<()> {
        let stream = self.half.as_ref();
        let buffer = socket2::SockRef::from(stream).recv_buffer_size()?;
        set_mark(stream, missing.min(MARK_MAX).min(buffer / BUFFER_PART))
    }
}

#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "neither rustix nor socket2 has this option")]
fn set_mark(stream: &TcpStream, bytes: usize) -> io::Result<()> {
    use std::os::fd::AsRawFd;
    let bytes = libc::c_int::try_from(bytes).map_err(io::Error::other)?;
    let (value, size) = ((&raw const bytes).cast(), size_of_val(&bytes) as libc::socklen_t);
    // SAFETY: The borrowed stream keeps its descriptor open, and `value` points to `size` bytes that
    // live until the call returns.
    let result = unsafe {
        libc::setsockopt(stream.as_raw_fd(), libc::SOL_SOCKET, libc::SO_RCVLOWAT, value, size)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(not(target_os = "linux"))]
fn set_mark(_: &TcpStream, _: usize) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
