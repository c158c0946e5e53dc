//! Reads and writes messages on a connection.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use client_core::BoxFuture;
use env::{SocketReader, SocketWriter};
use pgwire::messages::startup::PasswordMessageFamily;
use pgwire::messages::{DecodeContext, Message, PgWireFrontendMessage, ProtocolVersion};
use sql_scalar::{Error, code};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::error::{CONNECTION_FAILURE, PROTOCOL_VIOLATION, PgError, Result};

/// The size limit of a client's message.
const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// As in PostgreSQL, no client sends a message of this length, so its bytes are not awaited.
const INVALID_LENGTH: usize = 1 << 30;
/// A larger message needs a login, and a share of the memory that all connections have for such.
const SMALL_BYTES_MAX: usize = 1 << 20;
/// How long a large message waits for its share, and a share for the next bytes of its message.
const SHARE_TIMEOUT: Duration = Duration::from_secs(60);
const READ_BYTES: usize = 8 * 1024;
/// Output is sent at the latest when it has this size.
const OUTPUT_BYTES: usize = 64 * 1024;

enum Reader {
    Socket(SocketReader),
    Tunnel(mpsc::Receiver<Bytes>),
}

enum Writer {
    Socket(SocketWriter),
    Tunnel(mpsc::Sender<Bytes>),
}

impl Writer {
    async fn write(&mut self, bytes: Bytes) -> std::io::Result<()> {
        match self {
            Self::Socket(socket) => socket.write_all(&bytes).await,
            Self::Tunnel(pieces) => {
                pieces.send(bytes).await.map_err(|_| std::io::ErrorKind::BrokenPipe.into())
            }
        }
    }
}

pub(super) enum Incoming {
    Message(PgWireFrontendMessage),
    /// The type of a message that was too large, and the error for it.
    Discarded(u8, PgError),
}

fn too_large() -> PgError {
    let message = format!("a message has at most {MESSAGE_BYTES_MAX} bytes");
    let error = Error::new(code::PROGRAM_LIMIT_EXCEEDED, message);
    error.with_hint("Split the statement, or load the rows with COPY.").into()
}

fn out_of_memory() -> PgError {
    let error =
        Error::new(code::OUT_OF_MEMORY, "other connections hold the memory for large messages");
    error.with_hint("Retry, or split the statement.").into()
}

pub(super) struct Wire {
    reader: Reader,
    /// `None` while `writing` has it.
    writer: Option<Writer>,
    writing: Option<BoxFuture<'static, (Writer, std::io::Result<()>)>>,
    input: BytesMut,
    output: BytesMut,
    /// Has a permit for each byte. `None` before the login.
    large_messages: Option<Arc<Semaphore>>,
    /// Those of the large message that is being read or answered.
    share: Option<OwnedSemaphorePermit>,
    /// The type of the message that is being discarded, and its bytes that are yet to come.
    discarding: Option<(u8, usize)>,
    /// Whether that is for lack of a share, and not for its size.
    lacks_share: bool,
    pub(super) context: DecodeContext,
}

impl Wire {
    pub(super) fn new((reader, writer): (SocketReader, SocketWriter)) -> Self {
        Self::between(Reader::Socket(reader), Writer::Socket(writer))
    }

    /// A connection that is past its startup.
    pub(super) fn tunneled(input: mpsc::Receiver<Bytes>, output: mpsc::Sender<Bytes>) -> Self {
        let mut wire = Self::between(Reader::Tunnel(input), Writer::Tunnel(output));
        wire.context.awaiting_frontend_ssl = false;
        wire.context.awaiting_frontend_startup = false;
        wire.context.protocol_version = ProtocolVersion::PROTOCOL3_0;
        wire
    }

    fn between(reader: Reader, writer: Writer) -> Self {
        let (input, output) = (BytesMut::new(), BytesMut::new());
        Self {
            reader,
            writer: Some(writer),
            writing: None,
            input,
            output,
            large_messages: None,
            share: None,
            discarding: None,
            lacks_share: false,
            context: DecodeContext::default(),
        }
    }

    /// Begins TLS. Bytes that came before it could be anybody's, so they end the connection.
    pub(super) fn upgrade(self, acceptor: &tls::Acceptor) -> Result<Self> {
        let writer = self.writer.filter(|_| self.input.is_empty());
        let (Reader::Socket(reader), Some(Writer::Socket(writer))) = (self.reader, writer) else {
            return Err(PgError::new(
                PROTOCOL_VIOLATION,
                "received plaintext after the SSL request",
            ));
        };
        let (reader, writer, _) = acceptor.upgrade((reader, writer), &[b"postgresql"])?;
        Ok(Self::new((reader, writer)))
    }

    pub(super) fn accept_large(&mut self, memory: &Arc<Semaphore>) {
        self.large_messages = Some(Arc::clone(memory));
    }

    /// Returns the next message. It may be cancelled without loss.
    pub(super) async fn read(&mut self) -> Result<PgWireFrontendMessage> {
        match self.read_or_discard().await? {
            Incoming::Message(message) => Ok(message),
            Incoming::Discarded(_, error) => Err(error),
        }
    }

    /// The length of the message that begins at this byte of the input, without its type.
    fn length_at(&self, start: usize) -> Option<usize> {
        let is_typed = !self.context.awaiting_frontend_startup;
        self.input
            .get(start + 1..start + 5)
            .filter(|_| is_typed)
            .map(|mut it| it.get_u32() as usize)
    }

    /// Waits for the client's next message that matters, and returns whether it is a Sync. A client
    /// gets no result before it has sent that or a Flush, so it cannot be waiting for one.
    pub(super) async fn is_sync_next(&mut self) -> Result<bool> {
        let (mut start, mut is_flushed) = (0, false);
        loop {
            match (self.input.get(start), self.length_at(start)) {
                (Some(kind @ (b'C' | b'H')), Some(length)) if start + length < READ_BYTES => {
                    is_flushed |= *kind == b'H';
                    start += 1 + length;
                }
                (Some(b'C' | b'H'), None) | (None, _) if !is_flushed => self.fill().await?,
                (kind, _) => return Ok(kind == Some(&b'S')),
            }
        }
    }

    /// Gets the memory for a message of this length, or begins to discard it.
    async fn admit(&mut self, length: usize) -> Result<()> {
        if length <= SMALL_BYTES_MAX
            || self.share.as_ref().is_some_and(|it| it.num_permits() == length)
        {
            return Ok(());
        }
        if length >= INVALID_LENGTH {
            return Err(PgError::new(PROTOCOL_VIOLATION, "invalid message length"));
        }
        let Some(memory) = self.large_messages.clone() else {
            let message = format!("a message before the login has at most {SMALL_BYTES_MAX} bytes");
            return Err(PgError::new(PROTOCOL_VIOLATION, message));
        };
        self.share = None;
        self.lacks_share = length <= MESSAGE_BYTES_MAX;
        if self.lacks_share {
            let acquiring = memory.acquire_many_owned(length as u32);
            let outcome = tokio::time::timeout(SHARE_TIMEOUT, acquiring).await;
            self.share = outcome.ok().and_then(std::result::Result::ok);
        }
        if self.share.is_none() {
            self.discarding = Some((self.input[0], 1 + length));
        }
        Ok(())
    }

    /// As [`Self::read`].
    pub(super) async fn read_or_discard(&mut self) -> Result<Incoming> {
        if self.length_at(0).is_none_or(|it| it <= SMALL_BYTES_MAX) && self.share.take().is_some() {
            self.input = BytesMut::from(&self.input[..]);
        }
        loop {
            if let Some((kind, left)) = self.discarding {
                let count = left.min(self.input.len());
                self.input.advance(count);
                self.discarding = (count < left).then_some((kind, left - count));
                if count == left {
                    let error = if self.lacks_share { out_of_memory() } else { too_large() };
                    return Ok(Incoming::Discarded(kind, error));
                }
                self.fill().await?;
                continue;
            }
            let length = self.length_at(0);
            self.admit(length.unwrap_or(0)).await?;
            if self.discarding.is_some() {
                continue;
            }
            // The library would replace what is not UTF-8, and so change the statement.
            let body = length.and_then(|length| self.input.get(5..=length));
            let texts = body.filter(|_| b"QP".contains(&self.input[0])).unwrap_or_default();
            if texts.split(|byte| *byte == 0).take(2).any(|text| str::from_utf8(text).is_err()) {
                return Err(PgError::new(PROTOCOL_VIOLATION, "the statement is not valid UTF-8"));
            }
            // The library's limit for a password is too low for a token with many groups.
            if length.is_some_and(|length| length > 4) && self.input[0] == b'p' {
                let Some(size) = body.map(<[u8]>::len) else {
                    self.fill().await?;
                    continue;
                };
                let password =
                    PasswordMessageFamily::Raw(self.input.split_to(5 + size).split_off(5));
                return Ok(Incoming::Message(PgWireFrontendMessage::PasswordMessageFamily(
                    password,
                )));
            }
            match PgWireFrontendMessage::decode(&mut self.input, &self.context)? {
                Some(message) => return Ok(Incoming::Message(message)),
                None if length.is_none_or(|it| it <= SMALL_BYTES_MAX) => self.fill().await?,
                None => {
                    let stalled = "the client has stalled in a large message";
                    let filled = tokio::time::timeout(SHARE_TIMEOUT, self.fill()).await;
                    filled.map_err(|_| PgError::new(CONNECTION_FAILURE, stalled))??;
                }
            }
        }
    }

    async fn fill(&mut self) -> Result<()> {
        self.input.reserve(READ_BYTES);
        let count = match &mut self.reader {
            Reader::Socket(socket) => socket.read(&mut self.input).await?,
            Reader::Tunnel(pieces) => {
                let piece = pieces.recv().await.unwrap_or_default();
                self.input.extend_from_slice(&piece);
                piece.len()
            }
        };
        match count {
            0 => Err(PgError::new(CONNECTION_FAILURE, "the client closed the connection")),
            _ => Ok(()),
        }
    }

    /// Returns when the client is gone. What it sends meanwhile is kept.
    pub(super) async fn closed(&mut self) -> PgError {
        while self.input.len() < SMALL_BYTES_MAX {
            if let Err(error) = self.fill().await {
                return error;
            }
        }
        std::future::pending().await
    }

    pub(super) fn send(&mut self, message: &impl Message) -> Result<()> {
        let length = self.output.len();
        Ok(message.encode(&mut self.output).inspect_err(|_| self.output.truncate(length))?)
    }

    /// Sends the message that `write` appends. Returns its size.
    pub(super) fn send_with(
        &mut self,
        write: impl FnOnce(&mut BytesMut) -> Result<()>,
    ) -> Result<usize> {
        let length = self.output.len();
        write(&mut self.output).map(|()| self.output.len() - length)
    }

    pub(super) fn has_output(&self) -> bool {
        !self.output.is_empty()
    }

    /// It may be cancelled without loss.
    pub(super) async fn flush(&mut self) -> Result<()> {
        loop {
            if let Some(writing) = &mut self.writing {
                let (writer, result) = writing.await;
                (self.writer, self.writing) = (Some(writer), None);
                result?;
            }
            let Some(mut writer) = self.writer.take_if(|_| !self.output.is_empty()) else {
                return Ok(());
            };
            let bytes = self.output.split();
            self.writing = Some(Box::pin(async move {
                let result = writer.write(bytes.freeze()).await;
                (writer, result)
            }));
        }
    }

    pub(super) async fn flush_if_full(&mut self) -> Result<()> {
        if self.output.len() >= OUTPUT_BYTES { self.flush().await } else { Ok(()) }
    }
}
