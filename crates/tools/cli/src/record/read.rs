//! `ottla record read`.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use client_core::{
    Admin, Cluster, ConsumedRecord, Consumer, ConsumerConfig, Isolation, Partitions, check,
};
use convert::DateFormat;
use kafka_tools::error::Error;
use wire::{ErrorCode, Str};

use super::begin::Begin;
use super::schemas::{Decoding, RegistryOption};
use crate::availability::{FAILOVER, Lookup, outage};
use crate::show::{Cell, Table, Tint, is_coloured, object};
use crate::topic::{BEGINNING, END, no_such_topic};
use crate::{Context, Format};

/// The options of `ottla record read`.
#[derive(Debug, clap::Args)]
pub struct ReadArguments {
    /// The name of the topic.
    topic: String,
    /// Where to start: beginning, end, an offset, -10 for the last ten records of each partition,
    /// 10m for the last ten minutes, or a time such as 2026-01-31T12:30 (UTC).
    #[arg(long, default_value = "beginning", allow_hyphen_values = true, value_name = "WHERE")]
    from: Begin,
    /// Reads only this partition.
    #[arg(long)]
    partition: Option<i32>,
    /// Prints only records with this key, as it is printed.
    #[arg(long)]
    key: Option<String>,
    /// Stops after this many records.
    #[arg(long, value_name = "RECORDS")]
    max: Option<usize>,
    /// Waits for new records until Ctrl-C.
    #[arg(long, short)]
    follow: bool,
    /// Prints keys and values as they are stored. By default, those that were serialized with a
    /// schema (Avro, JSON Schema, Protobuf) are printed as JSON.
    #[arg(long)]
    raw: bool,
    #[command(flatten)]
    registry: RegistryOption,
}

/// The columns of the table and the fields of the JSON objects. Here, JSON output also has one
/// record per line.
const HEADER: &[&str] = &["partition", "offset", "time", "key", "value", "headers"];
/// The longest wait of a fetch for records that exist.
const PAUSE: Duration = Duration::from_millis(200);
/// The longest wait of a fetch otherwise, after which `--follow` looks for offline partitions.
const TIMEOUT: Duration = Duration::from_secs(10);
/// If a partition does not move for this long, its leader is asked why.
const STALL: Duration = Duration::from_secs(1);

pub(super) async fn run(arguments: ReadArguments, context: &mut Context<'_>) -> Result<(), Error> {
    let env = context.admin.cluster().env().clone();
    let asked_to_end = env.termination();
    tokio::select! {
        biased;
        asked = asked_to_end => {
            asked?;
            Ok(())
        }
        result = Box::pin(read(&arguments, context)) => result,
    }
}

async fn read(arguments: &ReadArguments, context: &mut Context<'_>) -> Result<(), Error> {
    let cluster = context.admin.cluster().clone();
    let wanted = partitions(arguments, &cluster).await?;
    let ends = offsets(&context.admin, wanted.iter().cloned(), END).await?;
    let begins = begins(arguments.from, context, &wanted, &ends).await?;
    let config =
        ConsumerConfig { isolation: Isolation::ReadCommitted, ..ConsumerConfig::default() };
    let mut consumer = Consumer::new(&cluster, config);
    consumer.assign(&wanted);
    for (partition, offset) in &begins {
        consumer.seek(partition, *offset);
    }
    let mut table = Table::new(HEADER, is_coloured());
    let mut left = arguments.max.unwrap_or(usize::MAX);
    let asked = left;
    let is_there = |consumer: &Consumer| {
        ends.iter().all(|(partition, end)| {
            let position = consumer.position(partition).or_else(|| begins.get(partition).copied());
            position.is_none_or(|position| position >= *end)
        })
    };
    let registry = OnceLock::new();
    let mut decoding = (!arguments.raw).then(|| Decoding::new(&arguments.registry, &registry));
    // When the positions were last compared, and what they were.
    let mut checked = (cluster.env().now(), begins.clone());
    let mut reported = None;
    while left > 0 && (arguments.follow || !is_there(&consumer)) {
        let polled = consumer.poll(if is_there(&consumer) { TIMEOUT } else { PAUSE }).await;
        if polled.is_err() || cluster.env().now() >= checked.0 + STALL {
            let positions = ends.iter().filter_map(|(partition, end)| {
                Some((partition.clone(), consumer.position(partition).filter(|at| at < end)?))
            });
            let positions: Partitions<i64> = positions.collect();
            let mut stalled = positions.clone();
            stalled.retain(|partition, at| polled.is_err() || checked.1.get(partition) == Some(at));
            check_readable(&cluster, stalled.clone()).await?;
            if arguments.follow && polled.as_ref().is_ok_and(Vec::is_empty) {
                report_outage(context, &wanted, &mut reported).await;
            } else if !arguments.follow && polled.is_ok() {
                Lookup::of(&context.admin, stalled.into_keys(), END, FAILOVER).await?.complete()?;
            }
            checked = (cluster.env().now(), positions);
        }
        let mut records = polled?;
        let end = |record: &ConsumedRecord| ends.get(&(record.topic.clone(), record.partition));
        records.retain(|record| {
            arguments.follow || end(record).is_none_or(|end| record.offset < *end)
        });
        if let Some(decoding) = &mut decoding {
            for record in &mut records {
                decoding.apply(record, context).await;
            }
        }
        if let Some(key) = &arguments.key {
            records.retain(|record| record.key.as_deref() == Some(key.as_bytes()));
        }
        records.truncate(left);
        left -= records.len();
        show(context, &mut table, &records)?;
    }
    if left == asked && context.format == Format::Table {
        context.terminal.print_error("no records");
    }
    Ok(consumer.close().await?)
}

/// Returns the offsets of all these partitions, or fails with the cause.
async fn offsets(
    admin: &Admin,
    partitions: impl Iterator<Item = (Str, i32)>,
    timestamp: i64,
) -> Result<Partitions<i64>, Error> {
    Lookup::of(admin, partitions, timestamp, crate::TIMEOUT).await?.complete()
}

/// `--follow` outlasts an outage, but reports it once.
async fn report_outage(
    context: &mut Context<'_>,
    partitions: &[(Str, i32)],
    reported: &mut Option<String>,
) {
    let current = outage(&context.admin, partitions).await;
    if let Some(problem) = &current
        && current != *reported
    {
        context.terminal.print_error(format!("warning: still trying, but {problem}"));
    }
    *reported = current;
}

/// A consumer retries for ever if an object of tiered storage is missing.
async fn check_readable(cluster: &Cluster, stalled: Partitions<i64>) -> Result<(), Error> {
    if stalled.is_empty() {
        return Ok(());
    }
    backup::why_unreadable(cluster, stalled).await.map_or(Ok(()), |it| Err(Error::Refused(it)))
}

/// Returns the partitions to read.
async fn partitions(
    arguments: &ReadArguments,
    cluster: &Cluster,
) -> Result<Vec<(Str, i32)>, Error> {
    let topic = Str::copy_from(&arguments.topic);
    let answer = cluster.metadata(Some(std::slice::from_ref(&topic))).await?;
    let found = answer.topics.into_iter().next().ok_or_else(|| no_such_topic(&topic))?;
    if found.error_code == ErrorCode::UnknownTopicOrPartition.code() {
        return Err(no_such_topic(&topic));
    }
    check(found.error_code, None)?;
    let known = found.partitions.into_iter().map(|partition| partition.partition_index);
    let wanted = known.filter(|index| arguments.partition.is_none_or(|only| only == *index));
    let wanted: Vec<(Str, i32)> = wanted.map(|index| (topic.clone(), index)).collect();
    if let (Some(partition), true) = (arguments.partition, wanted.is_empty()) {
        return Err(Error::Refused(format!(
            "topic {topic} has no partition {partition}; list its partitions with `ottla topic \
             show`"
        )));
    }
    Ok(wanted)
}

/// Returns the start offsets.
async fn begins(
    from: Begin,
    context: &Context<'_>,
    partitions: &[(Str, i32)],
    ends: &Partitions<i64>,
) -> Result<BTreeMap<(Str, i32), i64>, Error> {
    let all = || partitions.iter().cloned();
    let now = context.admin.cluster().env().clock().wall_ms();
    let mut begins = match from {
        Begin::Beginning => return offsets(&context.admin, all(), BEGINNING).await,
        Begin::End => return Ok(ends.clone()),
        Begin::At(offset) => all().map(|partition| (partition, offset)).collect(),
        Begin::Last(count) => last(&context.admin, ends, count).await?,
        Begin::Ago(ms) => offsets(&context.admin, all(), now.saturating_sub(ms).max(0)).await?,
        Begin::Since(ms) => offsets(&context.admin, all(), ms.max(0)).await?,
    };
    // No record is that new, or the offset does not exist.
    let oldest = offsets(&context.admin, all(), BEGINNING).await?;
    for (partition, begin) in &mut begins {
        let (Some(oldest), Some(end)) = (oldest.get(partition), ends.get(partition)) else {
            continue;
        };
        let is_time = matches!(from, Begin::Ago(_) | Begin::Since(_));
        *begin = if is_time && *begin < 0 { *end } else { (*begin).clamp(*oldest, *end) };
    }
    Ok(begins)
}

/// Returns the offsets `count` before the ends, without counting those that a restore has skipped.
async fn last(admin: &Admin, ends: &Partitions<i64>, count: i64) -> Result<Partitions<i64>, Error> {
    let starts = offsets(admin, ends.keys().cloned(), BEGINNING).await?;
    let mut begins = Partitions::new();
    for (partition, &end) in ends {
        let range = starts.get(partition).copied().unwrap_or(end)..end;
        let begin = backup::offset_before_end(admin.cluster(), partition, range, count).await;
        begins.insert(partition.clone(), begin.map_err(|it| Error::Refused(it.to_string()))?);
    }
    Ok(begins)
}

fn show(
    context: &mut Context<'_>,
    table: &mut Table<'_>,
    records: &[ConsumedRecord],
) -> Result<(), Error> {
    if records.is_empty() {
        return Ok(());
    }
    let format = DateFormat::new("yyyy-MM-dd HH:mm:ss.SSS")?;
    let rows: Vec<Vec<Cell>> = records.iter().map(|record| row(record, &format)).collect();
    match context.format {
        Format::Table => {
            for line in table.lines(&rows) {
                context.terminal.print(line)?;
            }
        }
        Format::Json => {
            for (row, record) in rows.iter().zip(records) {
                let mut object = object(HEADER, row);
                object["time"] = record.timestamp.into();
                object["headers"] = headers_as_json(record);
                context.terminal.print(object.to_string())?;
            }
        }
    }
    Ok(context.terminal.flush()?)
}

fn row(record: &ConsumedRecord, format: &DateFormat) -> Vec<Cell> {
    let text = |bytes: &Option<bytes::Bytes>| match bytes {
        Some(bytes) => Cell::Text(String::from_utf8_lossy(bytes).into_owned()),
        None => Cell::Unknown,
    };
    let headers: Vec<String> = record
        .headers
        .iter()
        .map(|header| {
            let value = header.value.as_deref().unwrap_or_default();
            format!("{}={}", String::from_utf8_lossy(&header.key), String::from_utf8_lossy(value))
        })
        .collect();
    let time = match record.timestamp {
        ..0 => Cell::Unknown,
        timestamp => Cell::Text(format.show(timestamp)).tinted(Some(Tint::Faint)),
    };
    vec![
        Cell::Number(record.partition.into()),
        Cell::Number(record.offset),
        time,
        text(&record.key).tinted(record.key.as_ref().map(|_| Tint::Warning)),
        text(&record.value),
        Cell::Text(headers.join(" ")),
    ]
}

/// Returns the headers in their order, because a name may occur more than once.
fn headers_as_json(record: &ConsumedRecord) -> serde_json::Value {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let headers = record.headers.iter().map(|header| {
        serde_json::json!({
            "key": text(&header.key),
            "value": header.value.as_deref().map(text),
        })
    });
    headers.collect()
}
