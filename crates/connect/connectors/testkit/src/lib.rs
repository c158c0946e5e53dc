//! A mock HTTP server and sample records for the tests of sink connectors.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::BytesMut;
use connector::{
    Data, Error, Errors, Original, Record, Refused, Settings, SinkRecord, TopicPartition, Value,
};
use env::{Env, ListenOptions, Sim, SimNode};

/// A request as the server saw it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Method and path.
    pub line: String,
    pub headers: BTreeMap<String, String>,
    pub body: String,
}

/// What the server answers: a status, and a body. A request with `Expect` comes first without its
/// body: the status 100 asks for that, and any other ends the connection.
type Responder = dyn FnMut(&Seen) -> (u16, String) + Send;

/// A simulated server on `server:80`, and the requests that came.
pub struct Server {
    pub sim: Sim,
    pub node: SimNode,
    responses: Arc<Mutex<Box<Responder>>>,
    seen: Arc<Mutex<Vec<Seen>>>,
}

impl Server {
    pub fn new(responses: impl FnMut(&Seen) -> (u16, String) + Send + 'static) -> Self {
        let sim = Sim::new(1);
        let node = sim.node("server");
        let responses: Box<Responder> = Box::new(responses);
        Server { sim, node, responses: Arc::new(Mutex::new(responses)), seen: Arc::default() }
    }

    /// Runs a test with the server and the environment of a client.
    pub fn run(&self, test: impl AsyncFnOnce(Env)) {
        let client = self.sim.node("client");
        self.sim.block_on(async {
            let env = self.node.start();
            let address = ([0, 0, 0, 0], 80).into();
            let port = env.network().bind(address, &ListenOptions::default()).expect("a port");
            let listener = port.listen().expect("it listens");
            let (responses, seen) = (Arc::clone(&self.responses), Arc::clone(&self.seen));
            let inner = env.clone();
            let serving = env.spawn("server", async move {
                loop {
                    let (socket, _) = listener.accept().await.expect("a connection");
                    let (responses, seen) = (Arc::clone(&responses), Arc::clone(&seen));
                    drop(inner.spawn("connection", serve(socket, responses, seen)));
                }
            });
            test(client.start()).await;
            drop(serving);
        });
    }

    /// Returns the requests since the last call.
    pub fn seen(&self) -> Vec<Seen> {
        std::mem::take(&mut self.seen.lock().expect("not poisoned"))
    }
}

async fn serve(
    socket: env::Socket,
    responses: Arc<Mutex<Box<Responder>>>,
    seen: Arc<Mutex<Vec<Seen>>>,
) {
    let (mut reader, mut writer) = socket.split();
    let mut input = BytesMut::new();
    let mut has_continued = false;
    loop {
        let request = loop {
            if let Some(request) = take_request(&mut input, has_continued) {
                break request;
            }
            input.reserve(1 << 16);
            if !matches!(reader.read(&mut input).await, Ok(1..)) {
                return;
            }
        };
        let (status, body) = (responses.lock().expect("not poisoned"))(&request);
        let is_early = request.headers.contains_key("expect") && !has_continued;
        has_continued = is_early && status == 100;
        if has_continued {
            _ = writer.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").await;
            continue;
        }
        let is_head = request.line.starts_with("HEAD") && status == 200 && !body.is_empty();
        seen.lock().expect("not poisoned").push(request);
        // The body of a redirection is where to.
        let place = match status {
            307 => format!("location: {body}\r\n"),
            _ if body.starts_with("retry-after: ") => format!("{body}\r\n"),
            _ => String::new(),
        };
        let length = body.len();
        // The body of a successful HEAD is its further header lines.
        let rest = if is_head {
            format!("{body}\r\n")
        } else {
            format!("content-length: {length}\r\n\r\n{body}")
        };
        let etag = if rest.starts_with("etag:") { "" } else { "etag: \"1\"\r\n" };
        let response = format!("HTTP/1.1 {status} X\r\n{place}{etag}{rest}");
        if writer.write_all(response.as_bytes()).await.is_err() || is_early {
            return;
        }
    }
}

fn take_request(input: &mut BytesMut, has_continued: bool) -> Option<Seen> {
    let end = input.windows(4).position(|bytes| bytes == b"\r\n\r\n")? + 4;
    let head = String::from_utf8_lossy(&input[..end]).into_owned();
    let mut lines = head.lines();
    let line = lines.next()?.trim_end_matches(" HTTP/1.1").to_owned();
    let headers = lines.filter_map(|line| line.split_once(": "));
    let headers: BTreeMap<_, _> =
        headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
    if headers.contains_key("expect") && !has_continued {
        assert_eq!(input.len(), end, "the body has not waited for 100 Continue");
        return Some(Seen { line, headers, body: String::new() });
    }
    let length =
        headers.get("content-length").map_or(0, |length| length.parse().expect("a number"));
    if input.len() < end + length {
        return None;
    }
    let whole = input.split_to(end + length);
    let body = String::from_utf8_lossy(&whole[end..]).into_owned();
    Some(Seen { line, headers, body })
}

/// Keeps what is reported.
#[derive(Debug, Default)]
pub struct Reported(Mutex<Vec<(i64, String)>>, Mutex<Vec<String>>);

impl Reported {
    /// Takes the warnings, and the reasons for which the sink itself has dropped records.
    pub fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut self.1.lock().expect("not poisoned"))
    }

    pub fn take(&self) -> Vec<(i64, String)> {
        std::mem::take(&mut self.0.lock().expect("not poisoned"))
    }
}

#[async_trait]
impl Errors for Reported {
    async fn report(&self, record: &SinkRecord, reason: Refused) -> Result<(), Error> {
        self.0.lock().expect("not poisoned").push((record.offset, reason.0));
        Ok(())
    }

    fn dropped(&self, reason: &str) {
        self.warning("", reason);
    }

    fn warning(&self, _: &str, text: &str) {
        self.1.lock().expect("not poisoned").push(text.to_owned());
    }
}

pub fn settings(values: &[(&str, &str)]) -> Settings {
    let values = values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Settings::from(values.collect::<BTreeMap<_, _>>())
}

/// A record with the key `k` whose value is a flat object of JSON, without a schema.
pub fn record(topic: &str, offset: i64, value: &str) -> SinkRecord {
    let json: serde_json::Value = serde_json::from_str(value).expect("JSON");
    let object = json.as_object().expect("an object");
    let pairs = object.iter().map(|(name, value)| {
        let value = match value {
            serde_json::Value::String(text) => Value::text(text.as_str()),
            other => Value::Int64(other.as_i64().expect("a number")),
        };
        (Value::text(name.as_str()), value)
    });
    let topic: Arc<str> = topic.into();
    SinkRecord {
        record: Record {
            topic: Arc::clone(&topic),
            partition: Some(0),
            key: Data::plain(Value::text("k")),
            value: Data::plain(Value::Map(pairs.collect())),
            headers: Vec::new(),
            timestamp: Some(1_577_836_800_000),
        },
        origin: TopicPartition { topic, partition: 0, topic_id: None },
        offset,
        original: Original::default(),
        rows: Vec::new(),
    }
}
