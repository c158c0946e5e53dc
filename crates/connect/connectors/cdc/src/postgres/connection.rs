//! A connection to PostgreSQL: login, queries with bound texts, and replication.
//!
//! Values come as text, both from queries and from replication, so that one decoder serves both.

use std::io;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use connector_io::Stream;
use env::Env;
use postgres_protocol::authentication::{md5_hash, sasl};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::address::{Address, Encryption};
use super::error::PgError;
use super::prefetch::Prefetched;
use super::quote;

/// A longer message is none: PostgreSQL's own limit for a value is 1 GB.
const MESSAGE_BYTES_MAX: usize = (1 << 30) + (64 << 20);
/// The number of bytes to read at a time.
const READ: usize = 64 << 10;
/// The request for authentication by SASL, which is SCRAM.
const SASL: u32 = 10;
/// The SQLSTATE `syntax_error`, which is all that an ordinary session says to a replication command.
const SYNTAX_ERROR: &str = "42601";

/// How values look, whatever the server's settings are.
const FORMATS: &[(&str, &str)] = &[
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO, YMD"),
    ("IntervalStyle", "iso_8601"),
    ("TimeZone", "UTC"),
    ("extra_float_digits", "3"),
    ("bytea_output", "hex"),
    ("xmlbinary", "base64"),
];
const SESSION: &[(&str, &str)] = &[
    ("client_min_messages", "warning"),
    ("application_name", "Ottla CDC"),
    // The connector may be the synchronous standby, so its own writes must not wait for one.
    ("synchronous_commit", "local"),
];

/// One connection.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Stream,
    input: BytesMut,
    is_streaming: bool,
    /// The version as a number, such as 150018.
    pub(crate) version: u32,
    /// How long the server may be silent during a query.
    pub(crate) response_timeout: Option<Duration>,
    pub(super) prefetched: Prefetched,
    /// For each of [`FORMATS`], whether the server has last reported another value.
    other_formats: [bool; FORMATS.len()],
}

/// A message of the server.
pub(crate) struct Message {
    pub(crate) tag: u8,
    pub(crate) body: Bytes,
}

/// One row: its values as text, `None` for null.
pub(crate) type Row = Vec<Option<Bytes>>;

impl Connection {
    /// Connects and logs in; with `replication`, for commands of replication as well.
    pub(crate) async fn open(
        env: &Env,
        address: &Address,
        replication: bool,
    ) -> Result<Self, PgError> {
        let mut connection = Self::connect(env, address, replication).await?;
        if replication {
            connection.expect_replication(address).await?;
        } else if connection.other_formats.contains(&true) {
            Box::pin(Self::expect_direct(env, address)).await?;
        }
        // A proxy such as Neon's drops these from the startup message.
        connection.set(&[FORMATS, SESSION].concat(), address).await?;
        if !replication && !address.initial_statements.is_empty() {
            for statement in &address.initial_statements {
                connection.simple(statement).await?;
            }
            // The statements must not change how values look.
            connection.set(FORMATS, address).await?;
        }
        Ok(connection)
    }

    /// Supavisor drops `replication` from the startup message without an error.
    async fn expect_replication(&mut self, address: &Address) -> Result<(), PgError> {
        match self.login_query("IDENTIFY_SYSTEM", address).await {
            Err(error) if error.is(SYNTAX_ERROR) => Err(address.pooler()),
            // A compatible service may refuse the command.
            Err(error) if error.is_refusal() => Ok(()),
            identified => identified,
        }
    }

    /// Whatever has dropped startup parameters may be a pooler, whose sessions other applications get
    /// next. So nothing is set in a session until a replication connection has shown that it is none.
    async fn expect_direct(env: &Env, address: &Address) -> Result<(), PgError> {
        if address.is_direct.load(Ordering::Relaxed) {
            return Ok(());
        }
        match Self::connect(env, address, true).await {
            Ok(mut connection) => connection.expect_replication(address).await?,
            // Only the server itself refuses replication, as for a missing permission.
            Err(PgError::Server { .. }) => {}
            Err(error) => return Err(error),
        }
        address.is_direct.store(true, Ordering::Relaxed);
        Ok(())
    }

    async fn set(&mut self, settings: &[(&str, &str)], address: &Address) -> Result<(), PgError> {
        let mut statements = String::new();
        for (name, value) in settings {
            statements += &format!("SET {name} TO {}; ", quote::text(value));
        }
        self.login_query(&statements, address).await?;
        match FORMATS.iter().zip(self.other_formats).find(|(_, is_other)| *is_other) {
            Some(((name, value), _)) => Err(PgError::Value(format!(
                "the server does not keep {name} at {value}, so its values cannot be read; use the \
                 database's direct address"
            ))),
            None => Ok(()),
        }
    }

    /// Runs a command within the time limit for connecting.
    async fn login_query(&mut self, sql: &str, address: &Address) -> Result<(), PgError> {
        self.response_timeout = Some(address.timeout);
        let result = self.simple(sql).await;
        self.response_timeout = None;
        result.map(drop)
    }

    async fn connect(env: &Env, address: &Address, replication: bool) -> Result<Self, PgError> {
        match Self::try_open(env, address, replication, &address.encryption).await {
            // `prefer` and `allow` try the other way if the server wants that.
            Err(PgError::Server { code, .. })
                if code == "28000" && address.encryption.other().is_some() =>
            {
                let other = address.encryption.other().unwrap_or(Encryption::Never);
                Self::try_open(env, address, replication, &other).await
            }
            // PgBouncer's code for every refusal, which otherwise counts as a lost connection.
            Err(PgError::Server { code, message })
                if code == "08P01" && message.contains("unsupported startup parameter") =>
            {
                Err(address.pooler())
            }
            opened => opened,
        }
    }

    async fn try_open(
        env: &Env,
        address: &Address,
        replication: bool,
        encryption: &Encryption,
    ) -> Result<Self, PgError> {
        let timeout = address.timeout;
        let stream = connector_io::connect(env, &address.host, address.port, timeout).await?;
        let stream = encrypted(stream, address, encryption, timeout).await?;
        let mut connection = Connection {
            stream,
            input: BytesMut::new(),
            is_streaming: false,
            version: 0,
            response_timeout: None,
            prefetched: Prefetched::default(),
            other_formats: [false; FORMATS.len()],
        };
        let login = connection.log_in(address, replication);
        let late = || PgError::Broken("authentication timed out".to_owned());
        tokio::time::timeout(timeout, login).await.unwrap_or_else(|_| Err(late()))?;
        Ok(connection)
    }

    async fn log_in(&mut self, address: &Address, replication: bool) -> Result<(), PgError> {
        let mut out = BytesMut::new();
        let own = [("user", address.user.as_str()), ("database", address.database.as_str())];
        let kind = replication.then_some(("replication", "database"));
        let parameters = own.into_iter().chain(kind).chain(FORMATS.iter().chain(SESSION).copied());
        frontend::startup_message(parameters, &mut out)?;
        self.send(&out).await?;
        let mut lacks_binding = address.requires_channel_binding;
        loop {
            let message = self.message().await?;
            match message.tag {
                b'R' => {
                    // Any other request would get the password, or skip the server's proof.
                    if lacks_binding && !message.body.starts_with(&SASL.to_be_bytes()) {
                        return Err(PgError::NoChannelBinding);
                    }
                    self.authenticate(address, message.body).await?;
                    lacks_binding = false;
                }
                b'Z' if lacks_binding => return Err(PgError::NoChannelBinding),
                b'S' => self.note_parameter(&message.body),
                b'Z' => return Ok(()),
                _ => {}
            }
        }
    }

    fn note_parameter(&mut self, body: &[u8]) {
        let mut parts = body.split(|byte| *byte == 0);
        let name = parts.next().unwrap_or_default();
        let text = String::from_utf8_lossy(parts.next().unwrap_or_default());
        for ((format, value), is_other) in FORMATS.iter().zip(&mut self.other_formats) {
            if name == format.as_bytes() {
                *is_other = !text.eq_ignore_ascii_case(value);
            }
        }
        if name == b"server_version" {
            let digits = |part: &str| part.chars().take_while(char::is_ascii_digit).collect();
            let mut numbers = text.split('.').map(digits).map(|part: String| part.parse().ok());
            let major: u32 = numbers.next().flatten().unwrap_or_default();
            let minor: u32 = numbers.next().flatten().unwrap_or_default();
            self.version = major * 10_000 + minor;
        }
    }

    async fn authenticate(&mut self, address: &Address, mut body: Bytes) -> Result<(), PgError> {
        let password = address.password.as_bytes();
        let mut out = BytesMut::new();
        match take_u32(&mut body)? {
            0 => return Ok(()),
            3 => frontend::password_message(password, &mut out)?,
            5 => {
                let salt = body.get(..4).and_then(|salt| salt.try_into().ok());
                let salt = salt.ok_or_else(|| PgError::malformed("login"))?;
                let hash = md5_hash(address.user.as_bytes(), password, salt);
                frontend::password_message(hash.as_bytes(), &mut out)?;
            }
            SASL => return self.scram(address, &body).await,
            other => return Err(PgError::Login(other)),
        }
        self.send(&out).await
    }

    /// Proves the password by SCRAM-SHA-256, which also proves that the server knows it.
    async fn scram(&mut self, address: &Address, mechanisms: &[u8]) -> Result<(), PgError> {
        let is_offered =
            |name: &str| mechanisms.split(|byte| *byte == 0).any(|it| it == name.as_bytes());
        let (name, binding) = if address.requires_channel_binding {
            let hash = self.stream.server_end_point();
            let hash = hash.filter(|_| is_offered(sasl::SCRAM_SHA_256_PLUS));
            let hash = hash.ok_or(PgError::NoChannelBinding)?;
            (sasl::SCRAM_SHA_256_PLUS, sasl::ChannelBinding::tls_server_end_point(hash))
        } else if is_offered(sasl::SCRAM_SHA_256) {
            (sasl::SCRAM_SHA_256, sasl::ChannelBinding::unsupported())
        } else {
            return Err(PgError::Login(SASL));
        };
        let mut scram = sasl::ScramSha256::new(address.password.as_bytes(), binding);
        let mut out = BytesMut::new();
        frontend::sasl_initial_response(name, scram.message(), &mut out)?;
        self.send(&out).await?;
        let mut body = self.message().await?.body;
        if take_u32(&mut body)? != 11 {
            return Err(PgError::malformed("login"));
        }
        scram.update(&body)?;
        out.clear();
        frontend::sasl_response(scram.message(), &mut out)?;
        self.send(&out).await?;
        let mut body = self.message().await?.body;
        if take_u32(&mut body)? != 12 {
            return Err(PgError::malformed("login"));
        }
        Ok(scram.finish(&body)?)
    }

    pub(crate) async fn send(&mut self, bytes: &[u8]) -> Result<(), PgError> {
        self.stream.write_all(bytes).await?;
        Ok(self.stream.flush().await?)
    }

    /// Waits for the next message. Nothing is lost if the future is dropped.
    pub(crate) async fn message(&mut self) -> Result<Message, PgError> {
        loop {
            if let Some(message) = self.ready()? {
                return Ok(message);
            }
            self.input.reserve(READ);
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Err(PgError::Broken("the server closed the connection".to_owned()));
            }
        }
    }

    /// Returns the next message if it has come, without waiting for it.
    pub(crate) async fn arrived(&mut self) -> Result<Option<Message>, PgError> {
        let mut message = std::pin::pin!(self.message());
        std::future::poll_fn(|cx| match message.as_mut().poll(cx) {
            Poll::Ready(message) => Poll::Ready(message.map(Some)),
            Poll::Pending => Poll::Ready(Ok(None)),
        })
        .await
    }

    /// Returns a message that was read already. What the server calls an error is returned as
    /// one; notices are logged.
    fn ready(&mut self) -> Result<Option<Message>, PgError> {
        while let Some(message) = self.buffered()? {
            match message.tag {
                b'E' | b'N' => {
                    let error = PgError::server(&message.body);
                    // Without the publication, PostgreSQL 18 warns and skips the changes.
                    let missing = if message.tag == b'E' { "42704" } else { "55000" };
                    if self.is_streaming && error.is(missing) {
                        tracing::warn!("{error}");
                        return Err(PgError::PublicationMissing);
                    } else if message.tag == b'E' {
                        return Err(error);
                    }
                    tracing::debug!("{error}");
                }
                _ => return Ok(Some(message)),
            }
        }
        Ok(None)
    }

    /// Cuts the next message out of what has come.
    fn buffered(&mut self) -> Result<Option<Message>, PgError> {
        let Some(head) = self.input.first_chunk::<5>() else { return Ok(None) };
        let (tag, length) = (head[0], u32::from_be_bytes([head[1], head[2], head[3], head[4]]));
        let length = length as usize;
        if !(4..=MESSAGE_BYTES_MAX).contains(&length) {
            return Err(PgError::malformed("message"));
        }
        if self.input.len() <= length {
            // Most of a large value comes in few reads.
            self.input.reserve((length + 1 - self.input.len()).min(8 << 20));
            return Ok(None);
        }
        let mut body = self.input.split_to(length + 1).freeze();
        body.advance(5);
        Ok(Some(Message { tag, body }))
    }

    /// Runs a command and returns its rows.
    pub(crate) async fn simple(&mut self, sql: &str) -> Result<Vec<Row>, PgError> {
        let mut out = BytesMut::new();
        frontend::query(sql, &mut out)?;
        self.send(&out).await?;
        self.rows().await
    }

    /// Runs a query with bound texts, and returns its rows.
    pub(crate) async fn query(&mut self, sql: &str, texts: &[&str]) -> Result<Vec<Row>, PgError> {
        if let Some(rows) = self.prefetched.get(sql, texts) {
            return Ok(rows);
        }
        self.begin_query(sql, texts).await?;
        self.rows().await
    }

    /// Sends a query with bound texts, whose types follow from the query; [`next_row`](Self::next_row) gets the rows.
    pub(crate) async fn begin_query(&mut self, sql: &str, texts: &[&str]) -> Result<(), PgError> {
        let mut out = BytesMut::new();
        frontend::parse("", sql, texts.iter().map(|_| 0), &mut out)?;
        execute(texts, &mut out)?;
        frontend::sync(&mut out);
        self.send(&out).await
    }

    /// Returns the names of the columns of a query, without running it.
    pub(crate) async fn column_names(&mut self, sql: &str) -> Result<Vec<String>, PgError> {
        let mut out = BytesMut::new();
        frontend::parse("", sql, [], &mut out)?;
        frontend::describe(b'S', "", &mut out)?;
        frontend::sync(&mut out);
        self.send(&out).await?;
        let mut names = Vec::new();
        while let Some(body) = self.next_result(b'T').await? {
            // After the count, each name is followed by 18 bytes about its type.
            let mut rest = body.get(2..).unwrap_or_default();
            while let Some(end) = rest.iter().position(|byte| *byte == 0) {
                names.push(String::from_utf8_lossy(&rest[..end]).into_owned());
                rest = rest.get(end + 19..).unwrap_or_default();
            }
        }
        Ok(names)
    }

    /// Waits for a row; `None` after the last one.
    pub(crate) async fn next_row(&mut self) -> Result<Option<Row>, PgError> {
        self.next_data_row().await?.map(read_row).transpose()
    }

    /// The same, for [`cells`].
    pub(super) async fn next_data_row(&mut self) -> Result<Option<Bytes>, PgError> {
        self.next_result(b'D').await
    }

    /// Waits for a message with this tag; `None` when the server is ready for the next query.
    async fn next_result(&mut self, wanted: u8) -> Result<Option<Bytes>, PgError> {
        Ok(self.next_of(&[wanted]).await?.map(|message| message.body))
    }

    /// As [`Self::next_result`], for any of these tags.
    pub(super) async fn next_of(&mut self, wanted: &[u8]) -> Result<Option<Message>, PgError> {
        loop {
            let received = match self.response_timeout {
                Some(limit) => tokio::time::timeout(limit, self.message()).await.map_err(|_| {
                    PgError::Broken(format!("no response within {} s", limit.as_secs()))
                })?,
                None => self.message().await,
            };
            let message = match received {
                Ok(message) => message,
                Err(error @ PgError::Server { .. }) => {
                    // After an error the server is ready again, unless it ended the session.
                    while self.message().await.is_ok_and(|message| message.tag != b'Z') {}
                    return Err(error);
                }
                Err(error) => return Err(error),
            };
            match message.tag {
                tag if wanted.contains(&tag) => return Ok(Some(message)),
                b'Z' => return Ok(None),
                b'S' => self.note_parameter(&message.body),
                _ => {}
            }
        }
    }

    async fn rows(&mut self) -> Result<Vec<Row>, PgError> {
        let mut rows = Vec::new();
        while let Some(row) = self.next_row().await? {
            rows.push(row);
        }
        Ok(rows)
    }

    /// Starts a stream in both directions, as replication does.
    pub(crate) async fn copy_both(&mut self, sql: &str) -> Result<(), PgError> {
        let mut out = BytesMut::new();
        frontend::query(sql, &mut out)?;
        self.send(&out).await?;
        loop {
            match self.message().await?.tag {
                b'W' => break,
                b'Z' => return Err(PgError::malformed("response to START_REPLICATION")),
                _ => {}
            }
        }
        self.is_streaming = true;
        Ok(())
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        matches!(self.stream, Stream::Secure(_))
    }
}

async fn encrypted(
    mut stream: Stream,
    address: &Address,
    encryption: &Encryption,
    timeout: Duration,
) -> Result<Stream, PgError> {
    let (trust, required) = match encryption {
        Encryption::Never | Encryption::IfRefused(_) => return Ok(stream),
        Encryption::IfOffered(trust) => (trust, false),
        Encryption::Always(trust) => (trust, true),
    };
    let mut out = BytesMut::new();
    frontend::ssl_request(&mut out);
    stream.write_all(&out).await?;
    stream.flush().await?;
    let response = tokio::time::timeout(timeout, stream.read_u8()).await;
    match response.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?? {
        b'S' => Ok(stream.secure(trust, &address.host, timeout).await?),
        _ if required => Err(PgError::NoTls),
        _ => Ok(stream),
    }
}

/// Writes the messages that run the unnamed statement with these texts.
pub(super) fn execute(texts: &[&str], out: &mut BytesMut) -> Result<(), PgError> {
    let write = |text: &&str, out: &mut BytesMut| {
        out.extend_from_slice(text.as_bytes());
        Ok(postgres_protocol::IsNull::No)
    };
    let bound = frontend::bind("", "", [0], texts, write, [0], out);
    bound.map_err(|_| PgError::malformed("parameter"))?;
    Ok(frontend::execute("", 0, out)?)
}

fn take_u32(body: &mut Bytes) -> Result<u32, PgError> {
    body.try_get_u32().map_err(|_| PgError::malformed("message"))
}

/// The values of a DataRow message. They end early if it is malformed.
pub(super) fn cells(body: &[u8]) -> impl Iterator<Item = Option<&[u8]>> {
    let mut rest = body.get(2..).unwrap_or_default();
    std::iter::from_fn(move || {
        let (length, values) = rest.split_first_chunk()?;
        let length = usize::try_from(i32::from_be_bytes(*length)).ok();
        let (value, later) = values.split_at_checked(length.unwrap_or(0))?;
        rest = later;
        Some(length.map(|_| value))
    })
}

pub(super) fn read_row(body: Bytes) -> Result<Row, PgError> {
    let row = Row::from_iter(cells(&body).map(|cell| cell.map(|it| body.slice_ref(it))));
    let count = body.first_chunk().map(|count| usize::from(u16::from_be_bytes(*count)));
    if count == Some(row.len()) { Ok(row) } else { Err(PgError::malformed("row")) }
}
