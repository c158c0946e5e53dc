//! `PRINT`: a topic's records as lines of text, in the format that their bytes suggest.

use std::fmt::Write as _;
use std::time::Duration;

use client_core::Cluster;
use schema_client::{Decoder, Part, Registry, Style};
use security::Operation;
use sql::{InputRecord, ResultColumn, ResultRow};
use sql_types::{SqlType, Value, time};

use super::feed::{Feed, Start};
use super::rows::{Batches, Ending, Rows, RowsKind};
use super::transient::PREFIX;
use crate::error::{ApiError, Result};
use crate::facts;
use crate::limits::Admission;
use crate::session::Session;

const BATCH_RECORDS: usize = 128;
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
    let feed = Feed::open(&cluster, &start, (false, isolation)).await?;
    let registry =
        (server.make_registry)(&env, user.authorization()).ok().flatten().map(Registry::from);
    Ok(Rows::task(session, (RowsKind::Print, registration, Admission::default()), |batches| {
        session.spawn(&env, Box::pin(run(feed, registry, options, batches)))
    }))
}

async fn run(
    mut feed: Feed,
    registry: Option<Registry>,
    options: Options,
    batches: Batches,
) -> Result<Ending> {
    let mut decoder = registry.as_ref().map(|registry| Decoder::new(registry, Style::Readable));
    let (interval, mut left) =
        (options.interval.map_or(1, i64::from), options.limit.map(i64::from));
    let (mut seen, mut formats) = (0_i64, [None; 2]);
    while left != Some(0) {
        let (mut lines, before) = (Vec::new(), seen);
        while seen - before < BATCH_RECORDS as i64
            && left != Some(0)
            && let Some(record) = feed.pop()
        {
            if seen % interval == 0 {
                print(&record, decoder.as_mut(), &mut formats, &mut lines).await;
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

/// Adds the line of a record, after one for each part whose format differs from the last.
async fn print(
    record: &InputRecord,
    mut decoder: Option<&mut Decoder<'_>>,
    formats: &mut [Option<&'static str>; 2],
    lines: &mut Vec<String>,
) {
    let mut texts = Vec::new();
    let parts = [("Key", Part::Key, &record.key), ("Value", Part::Value, &record.value)];
    for ((title, part, bytes), last) in parts.into_iter().zip(formats) {
        let decoded = match (decoder.as_deref_mut(), bytes) {
            (Some(decoder), Some(bytes)) => decoder.decode(&record.topic, part, bytes, &[]).await,
            _ => Ok(None),
        };
        let (format, text) = match (decoded, bytes) {
            (_, None) => (last.unwrap_or("unknown, no data processed"), "<null>".to_owned()),
            (Ok(Some(decoded)), _) => match decoded.schema.format() {
                schema_client::Format::Avro => ("AVRO", decoded.json),
                schema_client::Format::Protobuf => ("PROTOBUF", decoded.json),
                _ => ("JSON_SR", decoded.json),
            },
            (_, Some(bytes)) => guess(bytes),
        };
        if last.replace(format) != Some(format) {
            lines.push(format!("{title} format: {format}"));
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
