//! `PRINT`: a topic's records as lines of text, in the format that their bytes suggest.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use client_core::{Cluster, Header};
use schema_client::{Client, Decoder, Part, Registry, SchemaId, Style};
use security::Operation;
use sql::{InputRecord, ResultColumn, ResultRow, WindowInfo, WindowType};
use sql_format::ProtobufText;
use sql_types::{SqlType, Value, time};

use super::QueryThread;
use super::feed::{Feed, Start};
use super::rows::{Batches, BoxedWork, Ending, Rows, RowsKind};
use super::transient::PREFIX;
use crate::error::{ApiError, Result};
use crate::facts;
use crate::limits::Admission;
use crate::session::Session;

const BATCH_RECORDS: usize = 128;
/// Messages of further Protobuf schemas are shown as JSON.
const SCHEMAS_MAX: usize = 100;
const POLL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Options {
    pub(super) from_beginning: bool,
    pub(super) interval: Option<i32>,
    pub(super) limit: Option<i32>,
}

pub(super) async fn start(
    session: &Session,
    text: &str,
    topic: &str,
    options: Options,
) -> Result<Rows> {
    let Session { server, user, .. } = session;
    if options.interval.is_some_and(|it| it < 1) || options.limit.is_some_and(|it| it < 0) {
        return Err(ApiError::statement(
            "INTERVAL must be positive, and LIMIT must not be negative",
        ));
    }
    if facts::layout(&user.cluster, topic).await?.is_none() {
        return Err(ApiError::statement(format!(
            "Could not find topic '{topic}', or the KSQL user does not have permissions to list the \
             topic. Topic names are case-sensitive."
        )));
    }
    user.require(Operation::Read, topic).await?;
    let column = ResultColumn { name: "LINE".into(), sql_type: SqlType::String, is_key: false };
    let registration = session.register((PREFIX, text), vec![column], vec![topic.to_owned()])?;
    let env = server.workers().await?.env.clone();
    let start = [(topic, if options.from_beginning { Start::Beginning } else { Start::End })];
    let isolation = super::local::isolation(session, &server.commands.snapshot())?;
    let cluster = Cluster::new(&env, user.cluster.config().clone());
    let feed =
        Feed::open(&cluster, &start, (false, isolation), &registration.query.account).await?;
    let client = || (server.make_registry)(&env, user.authorization()).ok().flatten();
    let registry = client().map(Registry::from).zip(client());
    let snapshot = server.commands.snapshot();
    let window = snapshot
        .catalog
        .sources()
        .filter(|source| source.topic == topic)
        .find_map(|source| source.window);
    let work: BoxedWork =
        Box::new(move |batches| Box::pin(run(feed, registry, window, options, batches)));
    let listed = (RowsKind::Print, registration, Admission::default());
    Ok(Rows::start(session, listed, &QueryThread::new(env, true), work).await)
}

async fn run(
    mut feed: Feed,
    registry: Option<(Registry, Client)>,
    window: Option<WindowInfo>,
    options: Options,
    batches: Batches,
) -> Result<Ending> {
    let (registry, client) = registry.unzip();
    let decoder = registry.as_ref().map(|registry| Decoder::new(registry, Style::Readable));
    let mut printer = Printer {
        schemas: decoder.zip(client),
        window,
        protobuf: BTreeMap::new(),
        formats: Default::default(),
    };
    let (interval, mut left) =
        (options.interval.map_or(1, i64::from), options.limit.map(i64::from));
    let mut seen = 0_i64;
    while left != Some(0) {
        let (mut lines, before) = (Vec::new(), seen);
        while seen - before < BATCH_RECORDS as i64
            && left != Some(0)
            && let Some(record) = feed.pop()
        {
            if seen % interval == 0 {
                printer.print(&record, &mut lines).await?;
                left = left.map(|left| left - 1);
            }
            seen += 1;
        }
        let row = |line: String| ResultRow { values: vec![Value::string(line)], tombstone: false };
        if !lines.is_empty() && batches.send(lines.into_iter().map(row).collect()).await.is_err() {
            return Ok(Ending::Completed);
        }
        if seen == before {
            feed.fill(POLL_TIMEOUT).await?;
        }
    }
    Ok(Ending::LimitReached)
}

struct Printer<'a> {
    schemas: Option<(Decoder<'a>, Client)>,
    /// Of a stream or table on the topic.
    window: Option<WindowInfo>,
    /// By schema ID.
    protobuf: BTreeMap<i32, Option<ProtobufText>>,
    /// The last formats of keys and values.
    formats: [String; 2],
}

impl Printer<'_> {
    /// The format and the text of a key or a value.
    async fn show(
        &mut self,
        record: &InputRecord,
        part: Part,
        bytes: &[u8],
    ) -> Result<(&'static str, String)> {
        let Some((decoder, client)) = &mut self.schemas else { return Ok(guess(bytes)) };
        let named = record.headers.iter().rfind(|(name, _)| name == part.header());
        let header = named.map(|(_, id)| Header { key: part.header().into(), value: id.clone() });
        let decoded = match decoder.decode(&record.topic, part, bytes, header.as_slice()).await {
            Ok(Some(decoded)) => decoded,
            Err(error) if error.is_of_rule() => return Err(ApiError::statement(error)),
            Ok(None) | Err(_) => return Ok(guess(bytes)),
        };
        let bytes = decoded.changed.as_deref().unwrap_or(bytes);
        Ok(match decoded.schema.format() {
            schema_client::Format::Avro => ("AVRO", decoded.json),
            schema_client::Format::Protobuf => {
                let id = decoded.schema.id;
                if !self.protobuf.contains_key(&id) && self.protobuf.len() < SCHEMAS_MAX {
                    let found = client.schema(SchemaId::Id(id), None).await;
                    let schema = facts::with_references(client, found).await.ok().flatten();
                    self.protobuf.insert(id, schema.as_ref().and_then(ProtobufText::new));
                }
                let known = self.protobuf.get(&id).filter(|_| header.is_none());
                let text = known.and_then(|schema| schema.as_ref()?.show(bytes));
                ("PROTOBUF", text.unwrap_or(decoded.json))
            }
            _ => ("JSON_SR", decoded.json),
        })
    }

    /// Adds the line of a record, after one for each part whose format differs from the last.
    async fn print(&mut self, record: &InputRecord, lines: &mut Vec<String>) -> Result<()> {
        let mut texts = Vec::new();
        let parts = [("Key", Part::Key, &record.key), ("Value", Part::Value, &record.value)];
        for (index, (title, part, bytes)) in parts.into_iter().enumerate() {
            let window = self.window.filter(|_| part == Part::Key);
            let (format, text) =
                match (bytes, window.and_then(|window| split_window(window, bytes.as_ref()?))) {
                    (None, _) if self.formats[index].is_empty() => {
                        ("unknown, no data processed".to_owned(), "<null>".to_owned())
                    }
                    (None, _) => (self.formats[index].clone(), "<null>".to_owned()),
                    (_, Some((kind, key, bounds))) => {
                        let (format, text) = self.show(record, part, key).await?;
                        (format!("{kind}({format})"), format!("[{text}@{bounds}]"))
                    }
                    (Some(bytes), None) => {
                        let (format, text) = self.show(record, part, bytes).await?;
                        (format.to_owned(), text)
                    }
                };
            if self.formats[index] != format {
                lines.push(format!("{title} format: {format}"));
                self.formats[index] = format;
            }
            texts.push(text);
        }
        let time = match record.timestamp {
            ..0 => "N/A".to_owned(),
            millis => time::format_timestamp(millis).replace('-', "/").replace('T', " ") + " Z",
        };
        let (key, value) = (&texts[0], &texts[1]);
        lines.push(format!(
            "rowtime: {time}, key: {key}, value: {value}, partition: {}",
            record.partition
        ));
        Ok(())
    }
}

/// Returns the key without its window, and the window's `start/end`. Only a session stores its end.
fn split_window(window: WindowInfo, bytes: &[u8]) -> Option<(WindowType, &[u8], String)> {
    let (rest, start) = bytes.split_last_chunk()?;
    let (key, end) = match window.kind {
        WindowType::Session => {
            rest.split_last_chunk().map(|(key, end)| (key, i64::from_be_bytes(*end).to_string()))?
        }
        _ => (rest, "-".to_owned()),
    };
    Some((window.kind, key, format!("{}/{end}", i64::from_be_bytes(*start))))
}

/// The format and the text of bytes without a schema.
fn guess(bytes: &[u8]) -> (&'static str, String) {
    let is_binary = |character: char| character.is_control() && !"\t\r\n".contains(character);
    if let Some(text) = str::from_utf8(bytes).ok().filter(|text| !text.contains(is_binary)) {
        let is_json = serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok();
        return (if is_json { "JSON or KAFKA_STRING" } else { "KAFKA_STRING" }, text.to_owned());
    }
    if let Ok(number) = bytes.try_into().map(i32::from_be_bytes) {
        return ("KAFKA_INT", number.to_string());
    }
    if let Ok(number) = bytes.try_into().map(i64::from_be_bytes) {
        return ("KAFKA_BIGINT or KAFKA_DOUBLE", number.to_string());
    }
    let mut text = String::new();
    for byte in bytes {
        _ = match byte {
            b' '..=b'~' => write!(text, "{}", char::from(*byte)),
            _ => write!(text, "\\x{byte:02X}"),
        };
    }
    ("unknown, shown as bytes", text)
}
