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
use tokio::net::tcp::OwnedReadHalf;

use super::os::Accepted;
use crate::open_files::Direction;
use crate::platform::network::set_low_water_mark;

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
    slot: Accepted,
    is_mark_raised: bool,
}

impl OsReader {
    pub(super) fn new(half: OwnedReadHalf, slot: Accepted) -> Self {
        Self { half, slot, is_mark_raised: false }
    }

    pub(super) fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.half.as_ref().poll_read_ready(cx) {
            Poll::Pending => self.poll_evicted(cx).map(Err),
            ready => ready,
        }
    }

    /// Checked only if nothing has arrived, so an evicted connection loses no request that has.
    fn poll_evicted(&self, cx: &Context<'_>) -> Poll<io::Error> {
        self.slot.as_ref().map_or(Poll::Pending, |slot| slot.poll_evicted(cx, Direction::Read))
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
            set_low_water_mark(self.half.as_ref(), 1)?;
            self.is_mark_raised = false;
        }
        // If a read does not fill the buffer, tokio knows that the socket is empty. This saves
        // another read to find out. The future holds no state between polls.
        let read = pin!(self.half.read_buf(buf)).poll(cx);
        if read.is_ready() {
            if let Some(slot) = &self.slot {
                slot.note_traffic();
            }
            return read;
        }
        if missing >= MARK_MIN {
            // Without the mark the thread only wakes more often.
            self.is_mark_raised = self.raise_mark(missing).is_ok();
        }
        self.poll_evicted(cx).map(Err)
    }

    fn raise_mark(&self, missing: usize) -> io::Result<()> {
        let stream = self.half.as_ref();
        let buffer = socket2::SockRef::from(stream).recv_buffer_size()?;
        set_low_water_mark(stream, missing.min(MARK_MAX).min(buffer / BUFFER_PART))
    }
}
