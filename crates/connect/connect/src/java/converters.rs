//! Lends the built-in Avro, Protobuf and JSON Schema converters to the Java worker.
//!
//! The JVM gets a class under each name of a converter, assembled from `converter.jasm`. An instance of
//! it opens a connection to this process on loopback, where the built-in converter does the work. Data
//! crosses in the envelope of `JsonConverter`, which both sides have.
//!
//! A connection starts with the token, which is only in the class files. A request is an operation in
//! one byte, a name, a schema ID header and data. A response is a status in one byte and a body. Each
//! part has its length in four bytes before it, or -1 for null. The first request configures the
//! converter: its name is the class, and its data the settings. In the others, the name is the topic.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use connector::{Review, SettingError, Settings, Value};
use convert::{Converter, ConverterPlugin, Side};
use env::{Backoff, Env, ListenOptions, Listener, Socket, SocketReader};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use serde::Deserialize;
use tokio::time::timeout;

use super::class_file;
use crate::catalogue::Catalogue;
use crate::settings::{KEY_CONVERTER, VALUE_CONVERTER, WorkerSettings};
use crate::task::{Cause, Conversion, Failure, Stage};

/// The short names are classes too, not aliases. The worker looks up its aliases first, so a short name
/// means a jar's class if there is one.
const CLASSES: [&str; 9] = [
    "io.confluent.connect.avro.AvroConverter",
    "AvroConverter",
    "Avro",
    "io.confluent.connect.json.JsonSchemaConverter",
    "JsonSchemaConverter",
    "JsonSchema",
    "io.confluent.connect.protobuf.ProtobufConverter",
    "ProtobufConverter",
    "Protobuf",
];
/// Of two classes with one name, the worker uses that with the higher version. This one sorts before
/// every number and before `undefined`, so a jar in `plugin.path` wins.
pub(super) const VERSION: &str = "built-in";
const MANIFEST: &str = "META-INF/services/org.apache.kafka.connect.storage.Converter";

const CONFIGURE_VALUE: u8 = 0;
const CONFIGURE_KEY: u8 = 1;
const WRITE: u8 = 2;
const READ: u8 = 3;

/// A task has up to two.
const CONNECTIONS_MAX: usize = 2_048;
const TOKEN_TIMEOUT: Duration = Duration::from_mins(1);
const PART_BYTES_MAX: usize = schema::limits::MAX_RECORD_BYTES;
/// How long a record waits for Schema Registry. It is below a sink's `max.poll.interval.ms`.
const OUTAGE_MAX: Duration = Duration::from_mins(2);

/// Whether an entry of the worker's list of plugins is only a short name of a built-in converter.
pub(super) fn is_short_name(plugin: &serde_json::Value) -> bool {
    plugin["version"] == VERSION && plugin["class"].as_str().is_some_and(|it| !it.contains('.'))
}

/// Serves the converters until it is dropped.
pub(super) struct Converters {
    port: u16,
    token: Arc<str>,
    _thread: env::Worker,
}

/// What the connections share.
struct Server {
    env: Env,
    settings: WorkerSettings,
    token: Arc<str>,
}

impl Converters {
    pub(super) fn start(env: &Env, settings: &WorkerSettings) -> io::Result<Self> {
        let address = SocketAddr::from(([127, 0, 0, 1], 0));
        let bound = env.network().bind(address, &ListenOptions::default());
        let bound = bound.map_err(io::Error::other)?;
        let port = bound.address().port();
        let token: Arc<str> = client_core::new_user::random_password(env).into();
        let server =
            Server { env: env.clone(), settings: settings.clone(), token: Arc::clone(&token) };
        let thread = env.worker("java-converters")?;
        drop(thread.spawn("Java converters", async move {
            match bound.listen() {
                Ok(listener) => Arc::new(server).accept(listener).await,
                Err(error) => {
                    tracing::error!("the Java worker has no built-in converters: {error}")
                }
            }
        }));
        Ok(Self { port, token, _thread: thread })
    }

    /// The files of the JVM's plugin, by their relative paths.
    pub(super) fn files(&self) -> Result<BTreeMap<PathBuf, Vec<u8>>, class_file::Error> {
        let listing = format!(
            ".define VERSION {VERSION}\n.define PORT {}\n.define TOKEN {}\n{}",
            self.port,
            self.token,
            include_str!("converter.jasm")
        );
        let mut files =
            BTreeMap::from([(PathBuf::from(MANIFEST), CLASSES.join("\n").into_bytes())]);
        for class in CLASSES.map(|it| it.replace('.', "/")) {
            files.insert(format!("{class}.class").into(), class_file::assemble(&class, &listing)?);
        }
        Ok(files)
    }
}

impl Server {
    async fn accept(self: Arc<Self>, listener: Listener) {
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(result) = connections.next() => if let Err(error) = result {
                    tracing::warn!("closed the connection of a Java task's converter: {error}");
                },
                accepted = listener.accept() => match accepted {
                    Ok((socket, _)) if connections.len() < CONNECTIONS_MAX => {
                        connections.push(Arc::clone(&self).serve_aside(socket));
                    }
                    Ok(_) => tracing::warn!("the Java tasks have over {CONNECTIONS_MAX} converters"),
                    Err(error) => {
                        tracing::warn!("cannot accept a Java task's converter: {error}");
                        self.env.sleep(Duration::from_secs(1)).await;
                    }
                },
            }
        }
    }

    /// As a native task does, each converter has a thread, so a slow one or a panic stops no other.
    async fn serve_aside(self: Arc<Self>, socket: Socket) -> io::Result<()> {
        let socket = socket.detach()?;
        let thread = self.env.worker("java-converter")?;
        let serve = async move { Box::pin(self.serve(socket.attach()?)).await };
        thread.spawn("Java converter", serve).await.map_err(io::Error::other)?
    }

    async fn serve(&self, socket: Socket) -> io::Result<()> {
        let (reader, mut writer) = socket.split();
        let mut input = Input { reader, buffer: BytesMut::new() };
        let token = timeout(TOKEN_TIMEOUT, input.take(self.token.len())).await??;
        aws_lc_rs::constant_time::verify_slices_are_equal(&token, self.token.as_bytes())
            .map_err(|_| io::Error::other("its token is wrong"))?;
        let mut session: Option<Session> = None;
        while let Some(request) = input.request().await? {
            let result = match (request.operation, &mut session) {
                (CONFIGURE_KEY | CONFIGURE_VALUE, slot) => {
                    Session::new(self, &request).map(|it| Some(slot.insert(it).null_handling()))
                }
                (WRITE | READ, Some(session)) => {
                    Box::pin(session.convert(&self.env, &request)).await
                }
                _ => return Err(io::Error::other("its request is invalid")),
            };
            writer.write_all(&response(result)).await?;
        }
        Ok(())
    }
}

struct Request {
    operation: u8,
    name: String,
    schema_id: Option<Bytes>,
    data: Option<Bytes>,
}

struct Input {
    reader: SocketReader,
    buffer: BytesMut,
}

impl Input {
    async fn take(&mut self, count: usize) -> io::Result<Bytes> {
        while self.buffer.len() < count {
            self.buffer.reserve((count - self.buffer.len()).max(16 << 10));
            if self.reader.read(&mut self.buffer).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(self.buffer.split_to(count).freeze())
    }

    async fn part(&mut self) -> io::Result<Option<Bytes>> {
        match usize::try_from(self.take(4).await?.get_i32()) {
            Err(_) => Ok(None),
            Ok(length) if length <= PART_BYTES_MAX => self.take(length).await.map(Some),
            Ok(length) => Err(io::Error::other(format!(
                "a record has {length} bytes as JSON, and the limit is {PART_BYTES_MAX}"
            ))),
        }
    }

    /// `None` once the converter is closed.
    async fn request(&mut self) -> io::Result<Option<Request>> {
        let operation = match self.take(1).await {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            other => other?.get_u8(),
        };
        let name = String::from_utf8_lossy(&self.part().await?.unwrap_or_default()).into_owned();
        let schema_id = self.part().await?;
        Ok(Some(Request { operation, name, schema_id, data: self.part().await? }))
    }
}

#[derive(Debug)]
enum Error {
    /// `errors.tolerance` may skip the record.
    Record(String),
    /// The request may succeed later.
    Unavailable(String),
    Fatal(String),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure.cause {
            Cause::Record => Self::Record(failure.message),
            Cause::Unavailable => Self::Unavailable(failure.message),
            Cause::Other => Self::Fatal(failure.message),
        }
    }
}

impl From<SettingError> for Error {
    fn from(error: SettingError) -> Self {
        Self::Fatal(error.to_string())
    }
}

/// The envelope has failed. Its record is valid, so it must not be skipped.
impl From<convert::Error> for Error {
    fn from(error: convert::Error) -> Self {
        Self::Fatal(format!("cannot pass a record between the JVM and its converter: {error}"))
    }
}

fn response(result: Result<Option<Bytes>, Error>) -> Vec<u8> {
    let (status, body) = match result {
        Ok(body) => (0_u8, body),
        Err(Error::Record(message)) => (1, Some(message.into())),
        Err(Error::Unavailable(message) | Error::Fatal(message)) => (2, Some(message.into())),
    };
    let mut out = vec![status];
    // A converter's output is far below 2 GiB.
    out.put_i32(body.as_ref().map_or(-1, |it| it.len() as i32));
    out.put_slice(&body.unwrap_or_default());
    out
}

/// The converter of one connection.
struct Session {
    conversion: Conversion,
    envelope: Box<dyn Converter>,
    keeps_nulls: bool,
}

#[derive(Deserialize)]
struct Configuration {
    payload: BTreeMap<String, Option<String>>,
}

impl Session {
    fn new(server: &Server, request: &Request) -> Result<Self, Error> {
        let find = |class: &str| {
            ConverterPlugin::find(class).ok_or_else(|| Error::Fatal(format!("{class} is unknown")))
        };
        let plugin = find(&request.name.replace('/', "."))?;
        let given = serde_json::from_slice(request.data.as_deref().unwrap_or_default());
        let Configuration { payload } =
            given.map_err(|_| Error::Fatal("a converter's settings must be strings".to_owned()))?;
        let own = Settings::from_iter(payload.iter().filter_map(|it| Some((it.0, it.1.as_ref()?))));
        let part = if request.operation == CONFIGURE_KEY {
            (&KEY_CONVERTER, Side::Key, Stage::KeyConverter)
        } else {
            (&VALUE_CONVERTER, Side::Value, Stage::ValueConverter)
        };
        let prefix = format!("{}.", part.0.name);
        let rejected = Review::of(&own, plugin.settings, plugin.compat).rejected;
        if let Some(error) = rejected.into_iter().next() {
            return Err(error.below(&prefix).into());
        }
        let mut config = BTreeMap::from([(part.0.name.to_owned(), plugin.class.to_owned())]);
        config.extend(own.values().iter().map(|it| (format!("{prefix}{}", it.0), it.1.clone())));
        let settings = (&server.settings, &Settings::from(config));
        let exact = Settings::from_iter([("replace.null.with.default", "false")]);
        let keeps_nulls = own.given("ignore.default.for.nullables").unwrap_or("true");
        Ok(Self {
            conversion: Conversion::new(
                &Catalogue::new(Vec::new(), &[]),
                settings,
                part,
                &server.env,
            )?,
            envelope: (find("JsonConverter")?.make)(&exact, Side::Value)?,
            keeps_nulls: keeps_nulls.trim().eq_ignore_ascii_case("true"),
        })
    }

    /// The JVM's `replace.null.with.default`. Without it, `JsonConverter` rejects a required field
    /// that is left to its default.
    fn null_handling(&self) -> Bytes {
        Bytes::from((!self.keeps_nulls).to_string())
    }

    /// Waits out a short outage of the registry, since the worker would skip the record or fail.
    async fn convert(&mut self, env: &Env, request: &Request) -> Result<Option<Bytes>, Error> {
        let deadline = env.now() + OUTAGE_MAX;
        let mut backoff = Backoff::new(Duration::from_millis(300), Duration::from_secs(10));
        loop {
            match Box::pin(self.convert_once(request)).await {
                Err(Error::Unavailable(reason)) if env.now() < deadline => {
                    tracing::warn!("a Java task of topic {} is retrying: {reason}", request.name);
                    env.sleep(backoff.next(env.random())).await;
                }
                result => return result,
            }
        }
    }

    async fn convert_once(&mut self, request: &Request) -> Result<Option<Bytes>, Error> {
        let (topic, bytes) = (request.name.as_str(), request.data.as_ref());
        if request.operation == WRITE {
            let data = self.envelope.read(topic, bytes)?;
            return Ok(self.conversion.write(topic, &data).await?);
        }
        let data = self.conversion.read(topic, bytes, request.schema_id.as_deref()).await?;
        if !is_finite(&data.value) {
            return Err(Error::Fatal(
                "the record has NaN or an infinite number, which a built-in converter cannot pass \
                 to a Java sink; use a built-in sink, or add Confluent's converter to plugin.path"
                    .to_owned(),
            ));
        }
        Ok(self.envelope.write(topic, &data)?)
    }
}

/// Java's `JsonConverter` reads the other numbers as zero.
fn is_finite(value: &Value) -> bool {
    match value {
        Value::Float32(number) => number.is_finite(),
        Value::Float64(number) => number.is_finite(),
        Value::Array(values) | Value::Struct(values) => values.iter().all(is_finite),
        Value::Map(pairs) => pairs.iter().all(|it| is_finite(&it.0) && is_finite(&it.1)),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the status of each response, until the connection is closed.
    async fn statuses(env: &Env, port: u16, token: &str, requests: &[Vec<u8>]) -> Vec<u8> {
        let socket = env.network().connect(SocketAddr::from(([127, 0, 0, 1], port))).await.unwrap();
        let (reader, mut writer) = socket.split();
        writer.write_all(&[token.as_bytes(), &requests.concat()].concat()).await.unwrap();
        let mut input = Input { reader, buffer: BytesMut::new() };
        let mut found = Vec::new();
        for _ in requests {
            let Ok(status) = input.take(1).await else { break };
            input.part().await.unwrap();
            found.push(status[0]);
        }
        found
    }

    fn request(operation: u8, name: &str, data: &str) -> Vec<u8> {
        let mut out = vec![operation];
        for part in [name, "", data] {
            out.put_i32(part.len() as i32);
            out.put_slice(part.as_bytes());
        }
        out
    }

    #[test]
    fn only_the_fault_of_a_record_may_be_skipped() {
        let env = Env::sim(1);
        env.block_on(async {
            let settings = WorkerSettings::new(BTreeMap::new()).unwrap();
            let converters = Converters::start(&env, &settings).unwrap();
            assert_eq!(converters.files().unwrap().len(), CLASSES.len() + 1);
            env.sleep(Duration::from_secs(1)).await;
            let requests = [
                request(CONFIGURE_VALUE, CLASSES[0], r#"{"payload": {"rule.executors": "x"}}"#),
                request(CONFIGURE_VALUE, CLASSES[0], r#"{"payload": {}}"#),
                request(WRITE, "t", r#"{"schema": null, "payload": 1}"#),
                request(WRITE, "t", r#"{"schema": {"type": "of a later JVM"}, "payload": 1}"#),
                // The simulation has no Schema Registry.
                request(WRITE, "t", r#"{"schema": {"type": "int32"}, "payload": 1}"#),
            ];
            let (port, token) = (converters.port, &converters.token);
            assert_eq!(statuses(&env, port, token, &requests).await, [2, 0, 1, 2, 2]);
            let wrong = "x".repeat(token.len());
            assert!(statuses(&env, port, &wrong, &requests).await.is_empty());
        });
    }
}
