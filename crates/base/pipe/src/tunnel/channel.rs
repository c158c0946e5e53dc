//! One end of a channel. It reads files and copies bytes on its own task and without the tunnel's
//! lock, so a cold read or a thread with a low priority holds up no other channel.

use std::io::{self, IoSlice};
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use env::Layer;

use super::Tunnel;
use super::frame::{HEADER_BYTES, Kind, header};

#[derive(Debug)]
pub(super) struct ChannelEnd {
    tunnel: Tunnel,
    id: u32,
}

impl ChannelEnd {
    pub(super) fn new(tunnel: Tunnel, id: u32) -> Self {
        Self { tunnel, id }
    }

    pub(super) fn poll_room(&self, cx: &Context<'_>) -> Poll<io::Result<usize>> {
        self.tunnel.0.lock().poll_room(self.id, cx)
    }

    fn begin_frame(&self, count: usize) -> Vec<u8> {
        let mut frame = Vec::with_capacity(HEADER_BYTES + count);
        frame.extend_from_slice(&header(Kind::Data, self.id, count));
        frame
    }

    fn send(&self, frame: Vec<u8>) -> usize {
        let count = frame.len() - HEADER_BYTES;
        self.tunnel.change(|state| state.write(self.id, frame.into(), count));
        count
    }

    fn close(&self) {
        self.tunnel.change(|state| state.close(self.id));
    }
}

impl Layer for ChannelEnd {
    fn brings_buffers(&self) -> bool {
        true
    }

    fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.tunnel.0.lock().poll_readable(self.id, cx).map(Ok)
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut BytesMut) -> Poll<io::Result<usize>> {
        self.poll_read_rest(cx, buf, 0)
    }

    fn poll_read_rest(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut BytesMut,
        missing: usize,
    ) -> Poll<io::Result<usize>> {
        // An empty buffer is replaced, which saves a copy.
        let max = if buf.is_empty() { usize::MAX } else { buf.capacity() - buf.len() };
        let data = ready!(self.tunnel.change(|state| {
            let data = state.poll_readable(self.id, cx).map(|()| state.read(self.id, max));
            let count = if let Poll::Ready(data) = &data { data.len() } else { 0 };
            state.grant(self.id, missing.saturating_sub(count));
            data
        }));
        let count = data.len();
        if buf.is_empty() {
            *buf = data;
        } else {
            buf.extend_from_slice(&data);
        }
        Poll::Ready(Ok(count))
    }

    fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
        _more: bool,
    ) -> Poll<io::Result<usize>> {
        let room = ready!(self.poll_room(cx))?;
        let count = room.min(pieces.iter().map(|piece| piece.len()).sum());
        let mut frame = self.begin_frame(count);
        for piece in pieces {
            let missing = HEADER_BYTES + count - frame.len();
            frame.extend_from_slice(&piece[..piece.len().min(missing)]);
        }
        Poll::Ready(Ok(self.send(frame)))
    }

    fn poll_write_from(
        &mut self,
        cx: &mut Context<'_>,
        len: u64,
        read: &dyn Fn(u64, &mut [u8]) -> io::Result<()>,
    ) -> Poll<io::Result<usize>> {
        let room = ready!(self.poll_room(cx))?;
        let count = len.min(room as u64) as usize;
        let mut frame = self.begin_frame(count);
        frame.resize(HEADER_BYTES + count, 0);
        read(0, &mut frame[HEADER_BYTES..])?;
        Poll::Ready(Ok(self.send(frame)))
    }

    fn poll_shutdown(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.close();
        Poll::Ready(Ok(()))
    }
}

impl Drop for ChannelEnd {
    fn drop(&mut self) {
        self.close();
    }
}
