//! TLS between a connection and its user.
//!
//! **Invariant:** both directions of a connection are polled by one task, so that whatever wakes it
//! brings both forward.

use std::fmt;
use std::io::{self, BufRead, IoSlice, Write};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use env::{Layer, SocketReader, SocketWriter};
use parking_lot::{Mutex, MutexGuard};
use rustls::{Connection, InvalidMessage};

use crate::mapping::Mapping;
use crate::name::subject;
use crate::rejection;

/// The longest record of TLS fits into so many bytes (RFC 5246, 6.2.3).
const RECORD_MAX: usize = 19 * 1024;
/// The most room for one read, within a large message.
const INPUT_MAX: usize = 256 * 1024;

/// TLS on one connection.
pub(crate) struct Session {
    tls: Connection,
    reader: SocketReader,
    writer: SocketWriter,
    /// Bytes from the connection that TLS has not taken yet.
    input: BytesMut,
    /// Bytes of the user that were taken while their records had not left yet.
    accepted: usize,
    /// Bytes for the user that can be read at once.
    readable: usize,
    is_over: bool,
    /// What clients are called.
    mapping: Option<Arc<Mapping>>,
    peer: Peer,
}

/// What is known of the other side of a connection with TLS.
#[derive(Clone, Debug, Default)]
pub struct Peer(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    is_known: bool,
    name: Option<String>,
}

impl Peer {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock()
    }

    /// Whether the handshake is complete.
    #[must_use]
    pub fn is_known(&self) -> bool {
        self.lock().is_known
    }

    /// The name in its certificate, which was checked; `None` if it has shown none.
    #[must_use]
    pub fn name(&self) -> Option<String> {
        self.lock().name.clone()
    }
}

impl Session {
    /// Puts TLS on a connection.
    pub(crate) fn new(
        tls: Connection,
        (reader, writer): (SocketReader, SocketWriter),
        mapping: Option<Arc<Mapping>>,
    ) -> Self {
        Self {
            tls,
            reader,
            writer,
            input: BytesMut::new(),
            accepted: 0,
            readable: 0,
            is_over: false,
            mapping,
            peer: Peer::default(),
        }
    }

    /// The connection as its user sees it.
    pub(crate) fn split(self) -> (SocketReader, SocketWriter, Peer) {
        let peer = self.peer.clone();
        let (reader, writer) = env::layered(Box::new(self));
        (reader, writer, peer)
    }

    /// Sends what TLS has to say.
    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.tls.wants_write() {
            match self.tls.write_tls(&mut Sending { writer: &mut self.writer, cx }) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Poll::Pending,
                sent => _ = sent?,
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Waits until there are bytes for the user, or the stream is over.
    fn poll_fill(&mut self, cx: &mut Context<'_>, missing: usize) -> Poll<io::Result<()>> {
        loop {
            if let Poll::Ready(Err(error)) = self.poll_flush(cx) {
                return Poll::Ready(Err(error));
            }
            if self.readable > 0 || self.is_over {
                return Poll::Ready(Ok(()));
            }
            ready!(self.poll_more(cx, missing))?;
        }
    }

    /// Waits until both sides know each other.
    pub(crate) fn poll_handshake(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            ready!(self.poll_flush(cx))?;
            if !self.tls.is_handshaking() {
                return Poll::Ready(Ok(()));
            }
            if self.is_over {
                let text = "closed during the TLS handshake; does the server expect TLS?";
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::UnexpectedEof, text)));
            }
            ready!(self.poll_more(cx, 0))?;
        }
    }

    /// Takes in what the connection has. The user expects at least `missing` more bytes.
    fn poll_more(&mut self, cx: &mut Context<'_>, missing: usize) -> Poll<io::Result<()>> {
        if self.input.is_empty() {
            if missing == 0 {
                ready!(self.reader.poll_readable(cx))?;
            }
            let mut input = BytesMut::with_capacity((missing + RECORD_MAX).min(INPUT_MAX));
            // TLS may have a part of those bytes already, in a record that is not complete.
            let to_come = missing.saturating_sub(RECORD_MAX);
            if ready!(self.reader.poll_read_rest(cx, &mut input, to_come))? == 0 {
                self.is_over = true;
                return Poll::Ready(Ok(()));
            }
            self.input = input;
        }
        let taken = self.tls.read_tls(&mut &self.input[..])?;
        self.input.advance(taken);
        if self.input.is_empty() {
            // An idle connection keeps no buffer.
            self.input = BytesMut::new();
        }
        match self.tls.process_new_packets() {
            Ok(state) => {
                self.readable = state.plaintext_bytes_to_read();
                self.is_over = state.peer_has_closed();
            }
            Err(error) => {
                // The other side is told why, as far as that is possible at once.
                let _ = self.poll_flush(cx);
                return Poll::Ready(Err(match error {
                    rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)
                        if self.tls.is_handshaking() =>
                    {
                        io::Error::other(
                            "the peer does not use TLS; is its security.protocol SSL or \
                             SASL_SSL?",
                        )
                    }
                    error => rejection::explain(error),
                }));
            }
        }
        Poll::Ready(self.note_peer())
    }

    fn note_peer(&mut self) -> io::Result<()> {
        if self.tls.is_handshaking() || self.peer.is_known() {
            return Ok(());
        }
        let mut name = None;
        if let Some(mapping) = &self.mapping
            && let Some([certificate, ..]) = self.tls.peer_certificates()
        {
            let owner = subject(certificate);
            let owner =
                owner.ok_or_else(|| io::Error::other("the certificate's subject is invalid"))?;
            let mapped = mapping.apply(&owner);
            name = Some(mapped.ok_or_else(|| {
                io::Error::other(format!("no rule of ssl.principal.mapping.rules matches {owner}"))
            })?);
        }
        *self.peer.lock() = Known { is_known: true, name };
        Ok(())
    }
}

impl Layer for Session {
    fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_fill(cx, 0)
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
        ready!(self.poll_fill(cx, missing))?;
        if self.readable == 0 {
            return Poll::Ready(Ok(0));
        }
        let mut plain = self.tls.reader();
        let record = plain.fill_buf()?;
        let count = record.len().min(buf.capacity() - buf.len());
        buf.extend_from_slice(&record[..count]);
        plain.consume(count);
        self.readable -= count;
        Poll::Ready(Ok(count))
    }

    fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.accepted == 0 {
            ready!(self.poll_flush(cx))?;
            self.accepted = self.tls.writer().write_vectored(pieces)?;
        }
        ready!(self.poll_flush(cx))?;
        Poll::Ready(Ok(std::mem::take(&mut self.accepted)))
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.tls.send_close_notify();
        self.poll_flush(cx)
    }
}

/// Lets TLS write its records to the connection without a copy.
struct Sending<'a, 'cx> {
    writer: &'a mut SocketWriter,
    cx: &'a mut Context<'cx>,
}

impl Write for Sending<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        match self.writer.poll_write_vectored(self.cx, pieces, false) {
            Poll::Ready(sent) => sent,
            Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").field("peer", &self.peer).finish_non_exhaustive()
    }
}
