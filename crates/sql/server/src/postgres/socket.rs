//! Reads and writes messages on a connection.

use bytes::{Buf, Bytes, BytesMut};
use client_core::BoxFuture;
use env::{SocketReader, SocketWriter};
use pgwire::messages::startup::PasswordMessageFamily;
use pgwire::messages::{DecodeContext, Message, PgWireFrontendMessage, ProtocolVersion};
use tokio::sync::mpsc;

use super::error::{CONNECTION_FAILURE, PROTOCOL_VIOLATION, PgError, Result};

/// The size limit of a client's message.
const MESSAGE_BYTES_MAX: usize = 2 * sql_syntax::STATEMENT_BYTES_MAX;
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

pub(super) struct Wire {
    reader: Reader,
    /// `None` while `writing` has it.
    writer: Option<Writer>,
    writing: Option<BoxFuture<'static, (Writer, std::io::Result<()>)>>,
    input: BytesMut,
    output: BytesMut,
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

    /// Returns the next message. It may be cancelled without loss.
    pub(super) async fn read(&mut self) -> Result<PgWireFrontendMessage> {
        loop {
            let is_typed = !self.context.awaiting_frontend_startup;
            let length =
                self.input.get(1..5).filter(|_| is_typed).map(|mut it| it.get_u32() as usize);
            if length.is_some_and(|length| length > MESSAGE_BYTES_MAX) {
                let message = format!("a message has at most {MESSAGE_BYTES_MAX} bytes");
                return Err(PgError::new(PROTOCOL_VIOLATION, message));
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
                return Ok(PgWireFrontendMessage::PasswordMessageFamily(password));
            }
            match PgWireFrontendMessage::decode(&mut self.input, &self.context)? {
                Some(message) => return Ok(message),
                None => self.fill().await?,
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
        while self.input.len() < MESSAGE_BYTES_MAX {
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
