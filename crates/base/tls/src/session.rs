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
use rustls::pki_types::CertificateDer;
use rustls::{Connection, InvalidMessage};

use crate::certificate::Certificate;
use crate::mapping::Mapping;
use crate::name::subject;
use crate::rejection;

/// The longest record of TLS fits into so many bytes (RFC 5246, 6.2.3).
const RECORD_MAX: usize = 19 * 1024;
/// The most room for one read, within a large message.
const INPUT_MAX: usize = 256 * 1024;
/// About the most bytes for one send, and so what a connection holds for a peer that does not read.
const OUTPUT_MAX: usize = 256 * 1024;
/// Files are read in pieces that stay in the processor's cache until they are encrypted.
const FILE_PIECE: usize = 64 * 1024;
/// TLS copies plaintext behind a header of five bytes, into buffers that are aligned like ours. AMD's
/// Zen 3 copies many times slower if the target is just ahead of the source within a page.
const FILE_PIECE_SHIFT: usize = 512;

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
    /// Reported by the next read, since the last one had bytes to return.
    failure: Option<io::Error>,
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
    not_before: Option<i64>,
}

impl Peer {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock()
    }

    /// Records the end of a handshake. Only a server has a `mapping`, and names the other side.
    pub(crate) fn note(
        &self,
        chain: Option<&[CertificateDer<'_>]>,
        mapping: Option<&Mapping>,
    ) -> io::Result<()> {
        let mut name = None;
        let mut not_before = None;
        if let Some(mapping) = mapping
            && let Some([certificate, ..]) = chain
        {
            let owner = subject(certificate);
            let owner =
                owner.ok_or_else(|| io::Error::other("the certificate's subject is invalid"))?;
            let mapped = mapping.apply(&owner);
            name = Some(mapped.ok_or_else(|| {
                io::Error::other(format!("no rule of ssl.principal.mapping.rules matches {owner}"))
            })?);
            let parsed = Certificate::parse(certificate);
            not_before = parsed.ok().map(|it| it.x509.validity().not_before.timestamp());
        }
        *self.lock() = Known { is_known: true, name, not_before };
        Ok(())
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

    /// When the validity of its certificate began, in seconds since the Unix epoch.
    #[must_use]
    pub fn not_before(&self) -> Option<i64> {
        self.lock().not_before
    }
}

impl Session {
    /// Puts TLS on a connection.
    pub(crate) fn new(
        mut tls: Connection,
        (reader, writer): (SocketReader, SocketWriter),
        mapping: Option<Arc<Mapping>>,
    ) -> Self {
        // The limit includes the headers and tags of records.
        tls.set_buffer_limit(Some(OUTPUT_MAX + RECORD_MAX));
        Self {
            tls,
            reader,
            writer,
            input: BytesMut::new(),
            accepted: 0,
            readable: 0,
            is_over: false,
            failure: None,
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
        self.poll_send(cx, false)
    }

    /// With `more`, the kernel may hold back the last packet.
    fn poll_send(&mut self, cx: &mut Context<'_>, more: bool) -> Poll<io::Result<()>> {
        while self.tls.wants_write() {
            match self.tls.write_tls(&mut Sending { writer: &mut self.writer, cx, more }) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Poll::Pending,
                sent => _ = sent?,
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Waits until there are bytes for the user, or the stream is over.
    fn poll_fill(&mut self, cx: &mut Context<'_>, missing: usize) -> Poll<io::Result<()>> {
        if let Some(error) = self.failure.take() {
            return Poll::Ready(Err(error));
        }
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
        Poll::Ready(self.decrypt(cx))
    }

    /// Passes a part of the input to TLS.
    fn decrypt(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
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
                return Err(match error {
                    rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)
                        if self.tls.is_handshaking() =>
                    {
                        io::Error::other(
                            "the peer does not use TLS; is its security.protocol SSL or \
                             SASL_SSL?",
                        )
                    }
                    error => rejection::explain(error),
                });
            }
        }
        self.note_peer()
    }

    fn note_peer(&mut self) -> io::Result<()> {
        if self.tls.is_handshaking() || self.peer.is_known() {
            return Ok(());
        }
        self.peer.note(self.tls.peer_certificates(), self.mapping.as_deref())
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
        let before = buf.len();
        // One read returns all records that have arrived: librdkafka can send two per message.
        while buf.len() < buf.capacity() {
            if self.readable > 0 {
                let mut plain = self.tls.reader();
                let record = plain.fill_buf()?;
                let count = record.len().min(buf.capacity() - buf.len());
                buf.extend_from_slice(&record[..count]);
                plain.consume(count);
                self.readable -= count;
            } else if self.input.is_empty() || self.is_over || self.failure.is_some() {
                break;
            } else {
                self.failure = self.decrypt(cx).err();
            }
        }
        Poll::Ready(Ok(buf.len() - before))
    }

    fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
        more: bool,
    ) -> Poll<io::Result<usize>> {
        if self.accepted == 0 {
            ready!(self.poll_flush(cx))?;
            self.accepted = self.tls.writer().write_vectored(pieces)?;
        }
        ready!(self.poll_send(cx, more))?;
        Poll::Ready(Ok(std::mem::take(&mut self.accepted)))
    }

    fn poll_write_from(
        &mut self,
        cx: &mut Context<'_>,
        len: u64,
        read: &dyn Fn(u64, &mut [u8]) -> io::Result<()>,
    ) -> Poll<io::Result<usize>> {
        if self.accepted == 0 {
            ready!(self.poll_flush(cx))?;
            let len = len.min(OUTPUT_MAX as u64) as usize;
            let mut buffer = vec![0; FILE_PIECE_SHIFT + len.min(FILE_PIECE)];
            while self.accepted < len {
                let piece = &mut buffer[FILE_PIECE_SHIFT..][..FILE_PIECE.min(len - self.accepted)];
                read(self.accepted as u64, piece)?;
                self.tls.writer().write_all(piece)?;
                self.accepted += piece.len();
            }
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
    more: bool,
}

impl Write for Sending<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        match self.writer.poll_write_vectored(self.cx, pieces, self.more) {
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

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use env::{Env, ListenOptions, OpenOptions, Task};
    use rustls::ClientConnection;

    use super::*;
    use crate::tests::{files_in, settings};
    use crate::{Acceptor, client_config};

    /// Returns a client, and a server whose result is the content of each read, and how they ended.
    async fn connect(env: &Env) -> (Session, Task<(Vec<BytesMut>, io::Result<usize>)>) {
        let config = client_config(&files_in(env), &settings("", "ca.crt", &[])).unwrap();
        let acceptor = Acceptor::new(env, settings("plain.pem", "", &[])).unwrap();
        let loopback = "127.0.0.1:0".parse().unwrap();
        let port = env.network().bind(loopback, &ListenOptions::default()).unwrap();
        let (address, listener) = (port.address(), port.listen().unwrap());
        let socket = env.network().connect(address).await.unwrap();
        let (mut reader, ..) = acceptor.accept(listener.accept().await.unwrap().0).unwrap();
        let server = env.spawn("server", async move {
            let mut reads = Vec::new();
            loop {
                let mut buf = BytesMut::with_capacity(10_000);
                match reader.read(&mut buf).await {
                    Ok(1..) => reads.push(buf),
                    end => return (reads, end),
                }
            }
        });
        let tls = ClientConnection::new(config, "localhost".try_into().unwrap()).unwrap();
        let mut client = Session::new(tls.into(), socket.split(), None);
        poll_fn(|cx| client.poll_handshake(cx)).await.unwrap();
        (client, server)
    }

    #[test]
    fn a_file_range_of_several_sends_arrives_whole() {
        let env = Env::sim(1);
        let content: Vec<u8> = (0..5 * OUTPUT_MAX).map(|at| (at % 251) as u8).collect();
        let file = env.files().open("/log", OpenOptions::create()).unwrap();
        file.write_all_at(&content, 0).unwrap();
        env.block_on(async {
            let (client, server) = connect(&env).await;
            let (_reader, mut writer, _) = client.split();
            let (range, mut sent) = (file.range(7, content.len() as u64 - 10), 0);
            while sent < range.len {
                let count = poll_fn(|cx| writer.poll_send_range(cx, &range, sent)).await.unwrap();
                sent += count as u64;
            }
            writer.shutdown().await.unwrap();
            let (reads, end) = server.await.unwrap();
            assert_eq!(end.unwrap(), 0);
            assert!(reads.iter().flatten().eq(&content[7..content.len() - 3]));
        });
    }

    #[test]
    fn small_records_are_read_together_and_a_corrupt_one_after_them_is_reported() {
        let env = Env::sim(1);
        env.block_on(async {
            let (mut client, server) = connect(&env).await;
            let mut records = Vec::new();
            for len in [10; 100].into_iter().chain([9_000]) {
                client.tls.writer().write_all(&vec![1; len]).unwrap();
                client.tls.write_tls(&mut records).unwrap();
            }
            *records.last_mut().unwrap() ^= 1;
            client.writer.write_all(&records).await.unwrap();
            client.writer.shutdown().await.unwrap();
            let (reads, end) = server.await.unwrap();
            assert_eq!(reads.iter().flatten().count(), 1_000);
            assert!(reads.len() < 50, "{}", reads.len());
            assert!(end.unwrap_err().to_string().contains("decrypt"));
        });
    }
}
