//! What lies between a connection and its user, such as TLS.

use std::fmt;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::BytesMut;
use parking_lot::{Mutex, MutexGuard};

use super::socket::{SocketReader, SocketWriter};

/// A connection as its user sees it. The methods are those of [`SocketReader`] and
/// [`SocketWriter`], and one task calls them.
pub trait Layer: fmt::Debug + Send {
    /// # Errors
    /// The connection failed, or the layer refuses what came over it.
    fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// Whether a read replaces an empty buffer, and so can return more than its spare capacity.
    fn brings_buffers(&self) -> bool {
        false
    }

    /// # Errors
    /// The connection failed, or the layer refuses what came over it.
    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut BytesMut) -> Poll<io::Result<usize>>;

    /// # Errors
    /// The same as [`poll_read`](Self::poll_read).
    fn poll_read_rest(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut BytesMut,
        _missing: usize,
    ) -> Poll<io::Result<usize>> {
        self.poll_read(cx, buf)
    }

    /// After [`Poll::Pending`] the next call has to begin with the same bytes.
    ///
    /// # Errors
    /// The connection failed.
    fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
        more: bool,
    ) -> Poll<io::Result<usize>>;

    /// As [`poll_write`](Self::poll_write), for `len` bytes that are not in memory. `read` fills a
    /// buffer from a position within them.
    ///
    /// # Errors
    /// The connection or `read` failed.
    fn poll_write_from(
        &mut self,
        cx: &mut Context<'_>,
        len: u64,
        read: &dyn Fn(u64, &mut [u8]) -> io::Result<()>,
    ) -> Poll<io::Result<usize>>;

    /// # Errors
    /// The connection failed.
    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;
}

/// A layer that both directions share. One pointer, so that other connections do not grow.
#[derive(Clone, Debug)]
pub(super) struct Shared(Arc<Mutex<Box<dyn Layer>>>);

impl Shared {
    pub(super) fn lock(&self) -> MutexGuard<'_, Box<dyn Layer>> {
        self.0.lock()
    }
}

/// The two directions of a connection with a layer.
#[must_use]
pub fn layered(layer: Box<dyn Layer>) -> (SocketReader, SocketWriter) {
    let shared = Shared(Arc::new(Mutex::new(layer)));
    (SocketReader::layered(shared.clone()), SocketWriter::layered(shared))
}
