//! The two ends of a connection.

use std::io::{self, IoSlice};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use env::Layer;

use super::frames::{Assembly, deliver};
use super::placement::Place;
use super::serving::{Shared, wake_client, wake_server};

#[derive(Debug)]
pub(super) struct ClientEnd {
    shared: Arc<Shared>,
    request: Assembly,
}

impl ClientEnd {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, request: Assembly::default() }
    }

    fn poll_room(&self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.shared.state.lock();
        if !state.has_server || !state.has_client {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if state.requests.is_full() && !self.request.has_begun() {
            state.client = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }

    fn send_if_complete(&mut self) {
        let Some(frame) = self.request.take() else { return };
        let Shared { clock, network, executor, .. } = &*self.shared;
        network.count_sent(frame.len());
        let now = clock.now();
        let is_stalled = !executor.stalled_for().is_zero();
        let mut state = self.shared.state.lock();
        // What blocks the data thread, such as a slow disk, would block the caller's too.
        if is_stalled {
            state.placement.stalled(now);
        }
        let can_return = !state.is_running;
        state.placement.requested(&frame, now, can_return);
        state.requests.push(frame);
        match state.placement.place() {
            // The client polls its reader next.
            Place::Caller => state.is_woken = true,
            Place::DataThread => wake_server(state),
        }
    }

    fn close(&self) {
        let mut state = self.shared.state.lock();
        state.has_client = false;
        state.placement.abandoned();
        wake_server(state);
    }
}

impl Layer for ClientEnd {
    fn brings_buffers(&self) -> bool {
        true
    }

    fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.shared.state.lock();
        if state.responses.is_empty() && state.is_due_at(Place::Caller) {
            // A response need not wake this task, but room for a write that is pending has to.
            if !state.requests.is_full() {
                state.client = None;
            }
            drop(state);
            self.shared.run(Place::Caller);
            state = self.shared.state.lock();
        }
        if !state.responses.is_empty() || !state.has_server {
            return Poll::Ready(Ok(()));
        }
        state.client = Some(cx.waker().clone());
        if state.is_due_at(Place::Caller) {
            wake_client(state);
        }
        Poll::Pending
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut BytesMut) -> Poll<io::Result<usize>> {
        ready!(self.poll_readable(cx))?;
        let mut state = self.shared.state.lock();
        let was_full = state.responses.is_full();
        let frame = state.responses.pop();
        if was_full {
            wake_server(state);
        } else {
            drop(state);
        }
        Poll::Ready(Ok(deliver(frame, buf)))
    }

    fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
        _more: bool,
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_room(cx))?;
        let count = self.request.write(pieces)?;
        self.send_if_complete();
        Poll::Ready(Ok(count))
    }

    fn poll_write_from(
        &mut self,
        cx: &mut Context<'_>,
        len: u64,
        read: &dyn Fn(u64, &mut [u8]) -> io::Result<()>,
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_room(cx))?;
        let count = self.request.write_from(len, read)?;
        self.send_if_complete();
        Poll::Ready(Ok(count))
    }

    fn poll_shutdown(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.close();
        Poll::Ready(Ok(()))
    }
}

impl Drop for ClientEnd {
    fn drop(&mut self) {
        self.close();
    }
}

/// Only the connection's work polls it, which the client's end wakes. So it stores no waker.
#[derive(Debug)]
pub(super) struct ServerEnd {
    shared: Arc<Shared>,
    response: Assembly,
}

impl ServerEnd {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, response: Assembly::default() }
    }

    fn poll_room(&self) -> Poll<io::Result<()>> {
        let state = self.shared.state.lock();
        if !state.has_client || !state.has_server {
            Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()))
        } else if state.responses.is_full() && !self.response.has_begun() {
            Poll::Pending
        } else {
            Poll::Ready(Ok(()))
        }
    }

    /// Pending if the work has to move to its data thread before it reads a file.
    fn poll_place(&self) -> Poll<()> {
        let now = self.shared.clock.now();
        let mut state = self.shared.state.lock();
        let before = state.placement.place();
        state.placement.reading_file(self.response.size(), now);
        if state.placement.place() == before {
            return Poll::Ready(());
        }
        wake_server(state);
        Poll::Pending
    }

    fn send_if_complete(&mut self) {
        let Some(frame) = self.response.take() else { return };
        self.shared.network.count_sent(frame.len());
        let mut state = self.shared.state.lock();
        state.placement.answered(&frame);
        state.responses.push(frame);
        wake_client(state);
    }

    fn close(&self) {
        let mut state = self.shared.state.lock();
        state.has_server = false;
        wake_client(state);
    }
}

impl Layer for ServerEnd {
    fn brings_buffers(&self) -> bool {
        true
    }

    fn poll_readable(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let state = self.shared.state.lock();
        if state.requests.is_empty() && state.has_client {
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut BytesMut) -> Poll<io::Result<usize>> {
        ready!(self.poll_readable(cx))?;
        let mut state = self.shared.state.lock();
        let was_full = state.requests.is_full();
        let frame = state.requests.pop();
        if was_full {
            wake_client(state);
        } else {
            drop(state);
        }
        Poll::Ready(Ok(deliver(frame, buf)))
    }

    fn poll_write(
        &mut self,
        _: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
        _more: bool,
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_room())?;
        let count = self.response.write(pieces)?;
        self.send_if_complete();
        Poll::Ready(Ok(count))
    }

    fn poll_write_from(
        &mut self,
        _: &mut Context<'_>,
        len: u64,
        read: &dyn Fn(u64, &mut [u8]) -> io::Result<()>,
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_room())?;
        ready!(self.poll_place());
        let count = self.response.write_from(len, read)?;
        self.send_if_complete();
        Poll::Ready(Ok(count))
    }

    fn poll_shutdown(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.close();
        Poll::Ready(Ok(()))
    }
}

impl Drop for ServerEnd {
    fn drop(&mut self) {
        self.close();
    }
}
