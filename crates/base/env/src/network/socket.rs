//! A connection: whole, split into two directions, or moved to another thread.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::BytesMut;
use file_range::FileRange;
use tokio::io::AsyncWrite;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;

use super::layer::Shared;
use super::os::{self, Accepted};
use super::os_reader::OsReader;
#[cfg(feature = "sim")]
use super::sim::{SimReader, SimSocket, SimWriter};
use crate::files::OsFile;
use crate::open_files::{Direction, Slot};

/// A connection. It belongs to the thread that accepted or opened it.
#[derive(Debug)]
pub struct Socket {
    kind: Kind,
    peer: SocketAddr,
}

#[derive(Debug)]
enum Kind {
    Os(TcpStream, Accepted),
    #[cfg(feature = "sim")]
    Sim(SimSocket),
}

impl Socket {
    pub(super) fn os(stream: TcpStream, peer: SocketAddr, slot: Accepted) -> Self {
        Self { kind: Kind::Os(stream, slot), peer }
    }

    #[cfg(feature = "sim")]
    pub(super) fn sim(socket: SimSocket, peer: SocketAddr) -> Self {
        Self { kind: Kind::Sim(socket), peer }
    }

    #[must_use]
    pub fn peer_address(&self) -> SocketAddr {
        self.peer
    }

    /// Returns the address of this side.
    ///
    /// # Errors
    /// The connection is closed.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        match &self.kind {
            Kind::Os(stream, _) => stream.local_addr(),
            #[cfg(feature = "sim")]
            Kind::Sim(socket) => Ok(socket.local_address()),
        }
    }

    /// From now on the connection fails once the other host cannot be reached for `silence_max`. By
    /// itself TCP tries again for a quarter of an hour, with pauses that double: after a fault of
    /// the network a connection stands still for as long again.
    ///
    /// # Errors
    /// The connection is closed.
    pub fn give_up_after(&mut self, silence_max: Duration) -> io::Result<()> {
        match &mut self.kind {
            Kind::Os(stream, _) => os::give_up_after(stream, silence_max),
            #[cfg(feature = "sim")]
            Kind::Sim(socket) => {
                socket.give_up_after(silence_max);
                Ok(())
            }
        }
    }

    /// Splits the connection into its two directions, which can be used at the same time. It is
    /// closed when both are dropped.
    #[must_use]
    pub fn split(self) -> (SocketReader, SocketWriter) {
        match self.kind {
            Kind::Os(stream, slot) => {
                let (reader, writer) = stream.into_split();
                let reader = OsReader::new(reader, slot.clone());
                (SocketReader(ReaderKind::Os(reader)), SocketWriter(WriterKind::Os(writer, slot)))
            }
            #[cfg(feature = "sim")]
            Kind::Sim(socket) => {
                let (reader, writer) = socket.split();
                (SocketReader(ReaderKind::Sim(reader)), SocketWriter(WriterKind::Sim(writer)))
            }
        }
    }

    /// Removes the connection from this thread, to move it to another one.
    ///
    /// # Errors
    /// The thread's event queue returns an error.
    pub fn detach(self) -> io::Result<DetachedSocket> {
        let kind = match self.kind {
            Kind::Os(stream, slot) => DetachedKind::Os(stream.into_std()?, slot),
            #[cfg(feature = "sim")]
            Kind::Sim(socket) => DetachedKind::Sim(socket),
        };
        Ok(DetachedSocket { kind, peer: self.peer })
    }
}

/// A connection that belongs to no thread.
#[derive(Debug)]
pub struct DetachedSocket {
    kind: DetachedKind,
    peer: SocketAddr,
}

#[derive(Debug)]
enum DetachedKind {
    Os(std::net::TcpStream, Accepted),
    #[cfg(feature = "sim")]
    Sim(SimSocket),
}

impl DetachedSocket {
    /// Attaches the connection to the thread of the calling task.
    ///
    /// # Errors
    /// The thread's event queue is full.
    pub fn attach(self) -> io::Result<Socket> {
        let kind = match self.kind {
            DetachedKind::Os(stream, slot) => Kind::Os(TcpStream::from_std(stream)?, slot),
            #[cfg(feature = "sim")]
            DetachedKind::Sim(socket) => Kind::Sim(socket),
        };
        Ok(Socket { kind, peer: self.peer })
    }
}

/// The incoming direction of a connection.
#[derive(Debug)]
pub struct SocketReader(ReaderKind);

#[derive(Debug)]
enum ReaderKind {
    Os(OsReader),
    #[cfg(feature = "sim")]
    Sim(SimReader),
    Layered(Shared),
}

impl SocketReader {
    pub(super) fn layered(shared: Shared) -> Self {
        Self(ReaderKind::Layered(shared))
    }

    /// Waits until a read would return at once, and needs no buffer for this.
    ///
    /// # Errors
    /// The thread's event queue is closed.
    pub fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.0 {
            ReaderKind::Os(reader) => reader.poll_readable(cx),
            #[cfg(feature = "sim")]
            ReaderKind::Sim(reader) => reader.poll_readable(cx).map(Ok),
            ReaderKind::Layered(shared) => shared.lock().poll_readable(cx),
        }
    }

    /// Reads into the spare capacity of `buf` with one system call. The caller must have reserved
    /// it. Returns 0 at the end of the stream, or if there is no spare capacity.
    ///
    /// # Errors
    /// The connection was reset, or failed otherwise.
    pub fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut BytesMut,
    ) -> Poll<io::Result<usize>> {
        self.poll_read_rest(cx, buf, 0)
    }

    /// Does the same within a message of which at least `missing` bytes are still to come. The task
    /// may sleep until that many are there, or the stream ends.
    ///
    /// # Errors
    /// The connection was reset, or failed otherwise.
    pub fn poll_read_rest(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut BytesMut,
        missing: usize,
    ) -> Poll<io::Result<usize>> {
        match &mut self.0 {
            ReaderKind::Os(reader) => reader.poll_read(cx, buf, missing),
            #[cfg(feature = "sim")]
            ReaderKind::Sim(reader) => reader.poll_read(cx, buf),
            ReaderKind::Layered(shared) => shared.lock().poll_read_rest(cx, buf, missing),
        }
    }

    /// Whether a read replaces an empty buffer, so that the caller need not allocate one.
    #[must_use]
    pub fn brings_buffers(&self) -> bool {
        matches!(&self.0, ReaderKind::Layered(shared) if shared.lock().brings_buffers())
    }

    /// Does the same as [`poll_read`](Self::poll_read), as an async function.
    ///
    /// # Errors
    /// The connection was reset, or failed otherwise.
    pub async fn read(&mut self, buf: &mut BytesMut) -> io::Result<usize> {
        poll_fn(|cx| self.poll_read(cx, buf)).await
    }
}

/// The outgoing direction of a connection. Dropping it tells the other side that the stream has
/// ended.
#[derive(Debug)]
pub struct SocketWriter(WriterKind);

#[derive(Debug)]
enum WriterKind {
    Os(OwnedWriteHalf, Accepted),
    #[cfg(feature = "sim")]
    Sim(SimWriter),
    Layered(Shared),
}

impl SocketWriter {
    pub(super) fn layered(shared: Shared) -> Self {
        Self(WriterKind::Layered(shared))
    }

    /// Sends some of the pieces with one system call and returns the number of bytes. With `more`,
    /// the kernel may hold back a last packet that is not full, because more data follows at once.
    ///
    /// # Errors
    /// The connection was reset, or failed otherwise.
    pub fn poll_write_vectored(
        &mut self,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
        more: bool,
    ) -> Poll<io::Result<usize>> {
        match &mut self.0 {
            WriterKind::Os(writer, slot) => {
                let sent = os::poll_send(writer.as_ref(), cx, pieces, more);
                unless_evicted(sent, slot.as_deref(), cx)
            }
            #[cfg(feature = "sim")]
            WriterKind::Sim(writer) => writer.poll_write_vectored(cx, pieces),
            WriterKind::Layered(shared) => shared.lock().poll_write(cx, pieces, more),
        }
    }

    /// Sends a part of a file range after its first `skip` bytes, and returns the number of bytes.
    /// On Linux they go directly from the page cache to the socket (`sendfile`).
    ///
    /// # Errors
    /// [`io::ErrorKind::UnexpectedEof`] if the file ends within the range; the connection was
    /// reset; another I/O error.
    pub fn poll_send_range(
        &mut self,
        cx: &mut Context<'_>,
        range: &FileRange,
        skip: u64,
    ) -> Poll<io::Result<usize>> {
        let (offset, len) = (range.offset + skip, range.len.saturating_sub(skip));
        if len == 0 {
            return Poll::Ready(Ok(0));
        }
        match &mut self.0 {
            WriterKind::Os(writer, slot) => {
                let sent = match OsFile::of(&*range.source) {
                    Some(file) => os::poll_send_file(writer.as_ref(), cx, file, offset, len),
                    None => {
                        let copy = copied(range, offset, len)?;
                        os::poll_send(writer.as_ref(), cx, &[IoSlice::new(&copy)], false)
                    }
                };
                match sent {
                    Poll::Ready(Ok(0)) => Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
                    sent => unless_evicted(sent, slot.as_deref(), cx),
                }
            }
            #[cfg(feature = "sim")]
            WriterKind::Sim(writer) => {
                let copy = copied(range, offset, len)?;
                writer.poll_write_vectored(cx, &[IoSlice::new(&copy)])
            }
            WriterKind::Layered(shared) => {
                let read = |at: u64, buf: &mut [u8]| range.source.read_range(offset + at, buf);
                shared.lock().poll_write_from(cx, len, &read)
            }
        }
    }

    /// Sends all pieces one after the other. Changes `pieces`.
    ///
    /// # Errors
    /// The connection was reset, or failed otherwise. A part of the data may have been sent.
    pub async fn write_all_vectored(&mut self, mut pieces: &mut [IoSlice<'_>]) -> io::Result<()> {
        IoSlice::advance_slices(&mut pieces, 0);
        while !pieces.is_empty() {
            match poll_fn(|cx| self.poll_write_vectored(cx, pieces, false)).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                sent => IoSlice::advance_slices(&mut pieces, sent),
            }
        }
        Ok(())
    }

    /// Sends all of `bytes`.
    ///
    /// # Errors
    /// The same as [`write_all_vectored`](Self::write_all_vectored).
    pub async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all_vectored(&mut [IoSlice::new(bytes)]).await
    }

    /// Tells the other side that the stream has ended. The incoming direction stays open.
    ///
    /// # Errors
    /// The connection is closed already.
    pub async fn shutdown(&mut self) -> io::Result<()> {
        match &mut self.0 {
            WriterKind::Os(writer, _) => {
                poll_fn(|cx| Pin::new(&mut *writer).poll_shutdown(cx)).await
            }
            #[cfg(feature = "sim")]
            WriterKind::Sim(writer) => {
                writer.shutdown();
                Ok(())
            }
            WriterKind::Layered(shared) => poll_fn(|cx| shared.lock().poll_shutdown(cx)).await,
        }
    }
}

/// Counts what was sent as traffic, and ends the wait for a client that does not read once its
/// connection is evicted.
fn unless_evicted(
    sent: Poll<io::Result<usize>>,
    slot: Option<&Slot>,
    cx: &Context<'_>,
) -> Poll<io::Result<usize>> {
    let Some(slot) = slot else { return sent };
    if sent.is_pending() {
        return slot.poll_evicted(cx, Direction::Write).map(Err);
    }
    slot.note_traffic();
    sent
}

/// Reads the next bytes of a range into a buffer of limited size, for sockets to which the kernel
/// cannot send a file directly.
fn copied(range: &FileRange, offset: u64, len: u64) -> io::Result<BytesMut> {
    let mut buf = BytesMut::zeroed(len.min(64 * 1024) as usize);
    range.source.read_range(offset, &mut buf)?;
    Ok(buf)
}
