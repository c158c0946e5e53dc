//! A connection with its login and one channel.

use std::time::Duration;

use amqp_codec::{
    Frame, Method, MethodId, Payload, Reader, Table, Value, id, put_content, put_heartbeat,
    put_long, put_raw_method, put_short,
};
use bytes::{BufMut, Bytes, BytesMut};
use connector::Refused;
use connector_io::{Error as RemoteError, Stream, Trust};
use env::{Env, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};

use crate::error::{closed, malformed, protocol_error};
use crate::properties::Properties;
use crate::settings::Address;
use crate::values::read_text;

/// Everything but the methods of the connection itself uses this channel.
pub(crate) const CHANNEL: u16 = 1;
/// The number of bytes to read at a time.
const READ: usize = 64 << 10;
/// The largest frame that is offered; it is what RabbitMQ offers, too.
const FRAME_MAX: u32 = 128 << 10;
/// RabbitMQ takes no larger message, whatever its settings.
const MESSAGE_BYTES_MAX: u64 = 512 << 20;
/// The silence of a connection without heartbeats.
const NEVER: Duration = Duration::from_secs(365 * 24 * 3600);
/// How long a polite end may take.
const CLOSE_MAX: Duration = Duration::from_secs(2);

/// A message, or one that came back.
#[derive(Debug)]
pub(crate) struct Message {
    /// The arguments of the method that brought it.
    pub(crate) arguments: Bytes,
    pub(crate) properties: Properties,
    pub(crate) body: Bytes,
}

/// What the server says.
#[derive(Debug)]
pub(crate) enum Event {
    Delivered(Message),
    /// A message that no queue takes.
    Returned(Message),
    /// What became of a message, or of all up to it.
    Confirmed {
        tag: u64,
        with_earlier: bool,
        is_taken: bool,
    },
    /// Anything else, which answers a request.
    Response(MethodId, Bytes),
}

/// A message whose frames are still coming.
#[derive(Debug)]
struct Partial {
    name: MethodId,
    arguments: Bytes,
    properties: Option<Properties>,
    missing: u64,
    body: BytesMut,
}

#[derive(Debug)]
pub(crate) struct Connection {
    /// The reply text of the server's last `Close`.
    close_reason: String,
    env: Env,
    reader: ReadHalf<Stream>,
    writer: WriteHalf<Stream>,
    input: BytesMut,
    output: Vec<u8>,
    /// Whether the last bytes may still wait in the layer of TLS.
    is_unflushed: bool,
    partial: Option<Partial>,
    frame_max: usize,
    /// After half of it something is sent; after twice without a byte the server is gone.
    heartbeat: Duration,
    heard_at: Instant,
    sent_at: Instant,
    published: u64,
    /// Why the server takes no messages now.
    pub(crate) blocked: Option<String>,
}

impl Connection {
    /// Connects, logs in, and opens the channel.
    pub(crate) async fn open(env: &Env, address: &Address) -> Result<Self, RemoteError> {
        let Address { host, port, connect_timeout, .. } = address;
        let unavailable =
            |error: connector_io::Unreachable| RemoteError::Retriable(error.to_string());
        let mut stream =
            connector_io::connect(env, host, *port, *connect_timeout).await.map_err(unavailable)?;
        if let Some(get) = address.tls() {
            let trust = Trust::settings(env.files(), get);
            let trust = trust.map_err(|error| RemoteError::Tls(error.to_string()))?;
            let secured = stream.secure(&trust, host, *connect_timeout).await;
            stream = secured.map_err(|error| RemoteError::Tls(error.to_string()))?;
        }
        let (reader, writer) = tokio::io::split(stream);
        let mut connection = Connection {
            env: env.clone(),
            reader,
            writer,
            input: BytesMut::new(),
            output: b"AMQP\x00\x00\x09\x01".to_vec(),
            is_unflushed: false,
            partial: None,
            frame_max: FRAME_MAX as usize,
            heartbeat: NEVER,
            heard_at: env.now(),
            sent_at: env.now(),
            published: 0,
            blocked: None,
            close_reason: String::new(),
        };
        let timeout = address.handshake_timeout;
        let opened = tokio::time::timeout(timeout, connection.authenticate(address)).await;
        let late = || {
            RemoteError::Retriable(format!(
                "{host} did not respond within {} ms",
                timeout.as_millis()
            ))
        };
        opened.map_err(|_| late())??;
        Ok(connection)
    }

    async fn authenticate(&mut self, address: &Address) -> Result<(), RemoteError> {
        let start = self.response(id::CONNECTION_START).await.map_err(|error| match error {
            RemoteError::Retriable(text) => RemoteError::Retriable(format!(
                "{text}; check that {} is the AMQP port",
                address.port
            )),
            other => other,
        })?;
        let mut start = Reader(&start);
        start.u16().map_err(malformed)?;
        start.long().map_err(malformed)?;
        let mechanisms = String::from_utf8_lossy(start.long().map_err(malformed)?).into_owned();
        if !mechanisms.split(' ').any(|known| known == "PLAIN") {
            let text = format!(
                "RabbitMQ offers only the authentication mechanisms {mechanisms}; enable PLAIN"
            );
            return Err(RemoteError::Auth(text));
        }
        self.send(id::CONNECTION_START_OK, &credentials(address));
        let tune = self.response(id::CONNECTION_TUNE).await.map_err(|error| match error {
            RemoteError::Rejected(_) | RemoteError::Fatal(_) => {
                authentication_failed(address, &self.close_reason)
            }
            other => other,
        })?;
        let mut tune = Reader(&tune);
        let (_, frame_max, heartbeat) = (
            tune.u16().map_err(malformed)?,
            tune.u32().map_err(malformed)?,
            tune.u16().map_err(malformed)?,
        );
        // Either side may ask for less; zero is no limit, and no heartbeats.
        let least = |a: u32, b: u32| if a == 0 || b == 0 { a.max(b) } else { a.min(b) };
        let frame_max = least(frame_max, FRAME_MAX);
        let heartbeat = least(heartbeat.into(), address.heartbeat.into());
        let mut arguments = Vec::new();
        arguments.put_u16(1);
        arguments.put_u32(frame_max);
        arguments.put_u16(u16::try_from(heartbeat).unwrap_or(u16::MAX));
        self.send(id::CONNECTION_TUNE_OK, &arguments);
        // The standard has no smaller frames.
        self.frame_max = usize::try_from(frame_max).unwrap_or_default().max(4_096);
        if heartbeat > 0 {
            self.heartbeat = Duration::from_secs(heartbeat.into());
        }
        let mut arguments = Vec::new();
        put_short(&mut arguments, &address.virtual_host);
        arguments.put_slice(&[0, 0]);
        self.call(id::CONNECTION_OPEN, &arguments, id::CONNECTION_OPEN_OK).await?;
        self.call(id::CHANNEL_OPEN, &[0], id::CHANNEL_OPEN_OK).await?;
        Ok(())
    }

    /// Leaves a method to be sent while the next event is awaited.
    pub(crate) fn send(&mut self, name: MethodId, arguments: &[u8]) {
        put_method(&mut self.output, name, arguments);
    }

    /// Sends a request and waits for its answer.
    pub(crate) async fn call(
        &mut self,
        name: MethodId,
        arguments: &[u8],
        response: MethodId,
    ) -> Result<Bytes, RemoteError> {
        self.send(name, arguments);
        self.response(response).await
    }

    async fn response(&mut self, wanted: MethodId) -> Result<Bytes, RemoteError> {
        match self.event().await? {
            Event::Response(name, arguments) if name == wanted => Ok(arguments),
            _ => Err(protocol_error()),
        }
    }

    /// Leaves a message to be sent, and returns the number by which it will be confirmed. It comes
    /// back if no queue takes it.
    ///
    /// # Errors
    /// The message has no form in AMQP.
    pub(crate) fn publish(
        &mut self,
        exchange: &str,
        routing_key: &str,
        properties: &Properties,
        body: &[u8],
    ) -> Result<u64, Refused> {
        let (properties, frame_max) = (properties.to_bytes()?, self.frame_max);
        if properties.len() > frame_max - 64 {
            let text =
                format!("the message headers exceed RabbitMQ's frame_max of {frame_max} bytes");
            return Err(Refused(text));
        }
        let routing_key = routing_key.into();
        let method =
            Method::BasicPublish { exchange, routing_key, mandatory: true, immediate: false };
        amqp_codec::put_method(&mut self.output, CHANNEL, &method);
        put_content(&mut self.output, CHANNEL, &properties, body, frame_max);
        self.published += 1;
        Ok(self.published)
    }

    /// How many bytes wait to be sent.
    pub(crate) fn waiting(&self) -> usize {
        self.output.len()
    }

    /// Sends what waits and returns what the server says next. Dropping the future loses nothing.
    pub(crate) async fn event(&mut self) -> Result<Event, RemoteError> {
        loop {
            while let Some(frame) =
                Frame::take(&mut self.input, self.frame_max).map_err(malformed)?
            {
                if let Some(event) = self.accept(frame)? {
                    return Ok(event);
                }
            }
            self.exchange(true).await?;
        }
    }

    /// Sends what waits, and heartbeats, but reads nothing. It ends only if the connection breaks.
    pub(crate) async fn rest(&mut self) -> RemoteError {
        loop {
            if let Err(error) = self.exchange(false).await {
                return error;
            }
        }
    }

    /// Keeps a connection alive that nobody uses now: does what is due, and waits for nothing.
    pub(crate) async fn tend(&mut self) -> Result<(), RemoteError> {
        tokio::select! {
            biased;
            event = self.event() => event.and_then(|_| Err(protocol_error())),
            () = std::future::ready(()) => Ok(()),
        }
    }

    /// Waits until something is sent, received, or due.
    async fn exchange(&mut self, reads: bool) -> Result<(), RemoteError> {
        let broken =
            |error: std::io::Error| RemoteError::Retriable(format!("connection lost: {error}"));
        let beat_at = self.sent_at + self.heartbeat / 2;
        if self.output.is_empty() && self.env.now() >= beat_at {
            put_heartbeat(&mut self.output);
        }
        let writes = !self.output.is_empty() || self.is_unflushed;
        let gone_at = self.heard_at + self.heartbeat * 2;
        self.input.reserve(if reads { READ } else { 0 });
        tokio::select! {
            biased;
            read = self.reader.read_buf(&mut self.input), if reads => match read.map_err(broken)? {
                0 => return Err(RemoteError::Retriable("RabbitMQ closed the connection".into())),
                _ => self.heard_at = self.env.now(),
            },
            written = write(&mut self.writer, &self.output), if writes => {
                let written = written.map_err(broken)?;
                self.is_unflushed = written > 0;
                self.output.drain(..written);
                self.sent_at = self.env.now();
            }
            () = self.env.sleep_until(beat_at), if !writes => {}
            () = self.env.sleep_until(gone_at), if reads => {
                let seconds = (self.heartbeat * 2).as_secs();
                let text = format!("no heartbeat from RabbitMQ for {seconds} s");
                return Err(RemoteError::Retriable(text));
            }
        }
        Ok(())
    }

    fn accept(&mut self, frame: Frame) -> Result<Option<Event>, RemoteError> {
        match (frame.payload, &mut self.partial) {
            (Payload::Heartbeat, _) => return Ok(None),
            (Payload::Method(name, arguments), None) => return self.method(name, arguments),
            (Payload::Header(size, properties), Some(partial)) if partial.properties.is_none() => {
                if size > MESSAGE_BYTES_MAX {
                    return Err(protocol_error());
                }
                partial.properties = Some(Properties::read(&properties).map_err(malformed)?);
                partial.missing = size;
            }
            (Payload::Body(piece), Some(partial)) if partial.properties.is_some() => {
                let rest = partial.missing.checked_sub(piece.len() as u64);
                partial.missing = rest.ok_or_else(protocol_error)?;
                partial.body.extend_from_slice(&piece);
            }
            _ => return Err(protocol_error()),
        }
        let is_whole = |partial: &mut Partial| partial.properties.is_some() && partial.missing == 0;
        let Some(whole) = self.partial.take_if(is_whole) else { return Ok(None) };
        let Partial { name, arguments, properties, body, .. } = whole;
        let properties = properties.unwrap_or_default();
        let message = Message { arguments, properties, body: body.freeze() };
        Ok(Some(match name {
            id::BASIC_RETURN => Event::Returned(message),
            _ => Event::Delivered(message),
        }))
    }

    fn method(&mut self, name: MethodId, arguments: Bytes) -> Result<Option<Event>, RemoteError> {
        let mut input = Reader(&arguments);
        match name {
            id::CONNECTION_CLOSE | id::CHANNEL_CLOSE => {
                let (code, text) =
                    (input.u16().map_err(malformed)?, read_text(&mut input).map_err(malformed)?);
                self.close_reason = text.to_string();
                return Err(closed(code, &text));
            }
            id::BASIC_CANCEL => {
                let queue = read_text(&mut input).map_err(malformed)?;
                let text = format!(
                    "RabbitMQ canceled the consumer of queue {queue}, which was deleted or moved"
                );
                return Err(RemoteError::Retriable(text));
            }
            id::CONNECTION_BLOCKED => {
                self.blocked = Some(read_text(&mut input).map_err(malformed)?.to_string())
            }
            id::CONNECTION_UNBLOCKED => self.blocked = None,
            id::BASIC_DELIVER | id::BASIC_RETURN => {
                let (properties, missing, body) = (None, 0, BytesMut::new());
                self.partial = Some(Partial { name, arguments, properties, missing, body });
            }
            id::BASIC_ACK | id::BASIC_NACK => {
                let (tag, flags) =
                    (input.u64().map_err(malformed)?, input.u8().map_err(malformed)?);
                let is_taken = name == id::BASIC_ACK;
                return Ok(Some(Event::Confirmed { tag, with_earlier: flags & 1 != 0, is_taken }));
            }
            _ => return Ok(Some(Event::Response(name, arguments))),
        }
        Ok(None)
    }

    /// Sends what waits, then says goodbye, so that the server has seen all of it.
    pub(crate) async fn close(mut self) {
        let mut arguments = Vec::new();
        arguments.put_u16(200);
        put_short(&mut arguments, "done");
        arguments.put_u32(0);
        self.send(id::CONNECTION_CLOSE, &arguments);
        let ended = async {
            while !matches!(
                self.event().await,
                Err(_) | Ok(Event::Response(id::CONNECTION_CLOSE_OK, _))
            ) {}
        };
        // Whoever does not answer is left.
        _ = tokio::time::timeout(CLOSE_MAX, ended).await;
    }
}

/// Adds a method with its encoded arguments.
pub(crate) fn put_method(out: &mut Vec<u8>, name: MethodId, arguments: &[u8]) {
    let channel = if name.0 == id::CONNECTION_OPEN.0 { 0 } else { CHANNEL };
    put_raw_method(out, channel, name, arguments);
}

/// Writes some of the bytes, or flushes if there are none.
async fn write(writer: &mut WriteHalf<Stream>, bytes: &[u8]) -> std::io::Result<usize> {
    match bytes {
        [] => writer.flush().await.map(|()| 0),
        bytes => match writer.write(bytes).await? {
            0 => Err(std::io::ErrorKind::WriteZero.into()),
            written => Ok(written),
        },
    }
}

/// The arguments of the login: who asks, what it understands, and the password.
fn credentials(address: &Address) -> Vec<u8> {
    let able = [
        "authentication_failure_close",
        "basic.nack",
        "connection.blocked",
        "consumer_cancel_notify",
        "publisher_confirms",
    ];
    let about = Table::from([
        ("product", Value::text("Ottla")),
        ("version", Value::text(env!("CARGO_PKG_VERSION"))),
        ("capabilities", Value::Table(able.map(|name| (name, Value::Bool(true))).into())),
    ]);
    let mut out = Vec::new();
    about.write(&mut out);
    put_short(&mut out, "PLAIN");
    put_long(&mut out, |out| {
        for text in [&address.username, &address.password] {
            out.put_u8(0);
            out.put_slice(text.as_bytes());
        }
    });
    put_short(&mut out, "en_US");
    out
}

fn authentication_failed(address: &Address, text: &str) -> RemoteError {
    let user = &address.username;
    let hint = match &**user {
        "guest" => "by default, guest can connect only from localhost",
        _ => "check rabbitmq.username and rabbitmq.password",
    };
    RemoteError::Auth(format!("authentication failed for {user}: {hint}. RabbitMQ error: {text}"))
}
