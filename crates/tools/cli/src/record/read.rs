//! `ottla record read`.

use std::sync::OnceLock;
use std::time::Duration;

use client_core::{
    Cluster, ConsumedRecord, Consumer, ConsumerConfig, Isolation, OffsetReset, Partitions,
    Rebalance,
};
use convert::DateFormat;
use kafka_tools::error::Error;
use schema_client::Part;
use sorting::CollectMap as _;
use wire::Str;

use super::begin::{Begin, Span, begins, offsets, partitions};
use super::find::Finder;
use super::json::HOW_TO_COPY;
use super::key::{KeyFormat, WantedKey};
use super::lost::why_lost;
use super::schemas::{Decoding, RegistryOption};
use crate::availability::{FAILOVER, Lookup, outage};
use crate::show::{Cell, Table, Tint, is_coloured};
use crate::topic::{BEGINNING, END};
use crate::{Context, Format};

/// The options of `ottla record read`.
#[derive(Debug, clap::Args)]
pub struct ReadArguments {
    /// The name of the topic.
    topic: String,
    /// Where to start: beginning, end, an offset, -10 for the last ten records of each partition,
    /// 10m for the last ten minutes, or a time such as 2026-01-31T12:30 (UTC). FROM:UNTIL is a range.
    #[arg(long, default_value = "beginning", allow_hyphen_values = true, value_name = "WHERE")]
    #[arg(short = 'o', visible_alias = "offset")]
    from: Span,
    /// Stops before this offset or time, which is written like `--from`.
    #[arg(long, allow_hyphen_values = true, value_name = "WHERE")]
    until: Option<Begin>,
    /// The same as `--from beginning`.
    #[arg(long, conflicts_with = "from")]
    from_beginning: bool,
    /// Reads only these partitions.
    #[arg(long, short, alias = "partitions", value_delimiter = ',')]
    partition: Vec<i32>,
    /// Joins this consumer group, continues at its offsets, and commits the printed records.
    #[arg(long, short, conflicts_with_all = ["partition", "key", "headers"])]
    group: Option<String>,
    /// Prints only records with this key, as it is printed. The brokers search for it.
    #[arg(long)]
    key: Option<String>,
    /// Takes `--key` for a number or for bytes, instead of text.
    #[arg(long, value_name = "FORMAT", requires = "key")]
    key_format: Option<KeyFormat>,
    /// Prints only records with this header. Can be repeated; a record needs all of them.
    #[arg(long = "header", short = 'H', value_name = "NAME=VALUE")]
    headers: Vec<String>,
    /// Stops after this many records.
    #[arg(long, short = 'n', aliases = ["num", "max-messages"], value_name = "RECORDS")]
    max: Option<usize>,
    /// Waits for new records until Ctrl-C.
    #[arg(long, short)]
    follow: bool,
    /// Prints keys and values as they are stored. By default, those that were serialized with a
    /// schema (Avro, JSON Schema, Protobuf) are printed as JSON.
    #[arg(long)]
    raw: bool,
    /// Prints only the bytes of each value, and a newline. With `--format json`, each line is JSON.
    #[arg(long)]
    values: bool,
    #[command(flatten)]
    registry: RegistryOption,
}

impl ReadArguments {
    /// As with `rpk topic consume`, it waits for new records unless it has an end, and a limit of 0
    /// is none.
    pub(crate) fn following(self) -> Self {
        let follow = self.follow || self.end().is_none();
        Self { follow, max: self.max.filter(|max| *max > 0), ..self }
    }

    fn start(&self) -> Begin {
        if self.from_beginning { Begin::Beginning } else { self.from.from }
    }

    fn end(&self) -> Option<Begin> {
        self.until.or(self.from.until)
    }

    fn no_records(&self) -> &'static str {
        let is_number = self.key.as_deref().is_some_and(|it| it.parse::<i64>().is_ok());
        if is_number && self.key_format.is_none() {
            return "no records; if keys are binary numbers, add --key-format int64 or int32";
        }
        "no records"
    }

    fn check_end(&self) -> Result<(), Error> {
        let problem = match self.end() {
            Some(_) if self.until.is_some() && self.from.until.is_some() => "a range in --from",
            Some(_) if self.follow => "--follow",
            Some(_) if self.group.is_some() => "--group",
            _ => return Ok(()),
        };
        Err(Error::Refused(format!("--until or a range cannot be combined with {problem}")))
    }
}

/// A longer key or value does not widen its column for the other records.
const PADDING_MAX: usize = 40;
const HEADER: &[&str] = &["partition", "offset", "time", "key", "value", "headers"];
/// The longest wait of a fetch for records that exist.
const PAUSE: Duration = Duration::from_millis(200);
/// The longest wait of a fetch otherwise, after which `--follow` looks for offline partitions.
const TIMEOUT: Duration = Duration::from_secs(10);
/// If a partition does not move for this long, its leader is asked why.
const STALL: Duration = Duration::from_secs(1);

pub(crate) async fn run(arguments: ReadArguments, context: &mut Context<'_>) -> Result<(), Error> {
    arguments.check_end()?;
    if let Some(group) = &arguments.group {
        let mut consumer = Box::new(member(&arguments, group, context.admin.cluster())?);
        let result = Box::pin(read_in_group(&arguments, &mut consumer, context)).await;
        let closed = consumer.close().await;
        result?;
        return Ok(closed?);
    }
    let env = context.admin.cluster().env().clone();
    let ReadArguments { key, key_format, headers, raw, .. } = &arguments;
    let key = key.as_deref().map(|text| WantedKey::new(text, *key_format, *raw)).transpose()?;
    let mut finder = Finder::new(key, headers, env.now())?;
    let asked_to_end = env.termination();
    tokio::select! {
        biased;
        asked = asked_to_end => asked?,
        result = Box::pin(read(&arguments, &mut finder, context)) => return result,
    };
    finder.report_interruption(context);
    Ok(())
}

/// The first offset to read of each partition, and the first one not to read.
struct Bounds {
    begins: Partitions<i64>,
    ends: Partitions<i64>,
}

async fn bounds(
    arguments: &ReadArguments,
    wanted: &[(Str, i32)],
    context: &mut Context<'_>,
) -> Result<Bounds, Error> {
    let log_ends = offsets(&context.admin, wanted.iter().cloned(), END).await?;
    let from = arguments.start().among(&log_ends);
    if let (Begin::At(offset), Some(end)) = (from, log_ends.values().max())
        && offset > *end
    {
        context.terminal.print_error(format!(
            "warning: offset {offset} is beyond the end of the topic, {end}; for a Unix time, put \
             @ before the number"
        ));
    }
    let until = arguments.end().unwrap_or(Begin::End).among(&log_ends);
    if from.is_after(until) {
        context.terminal.print_error("warning: the range ends before it starts; swap its two ends");
    }
    let ends = begins(until, context, wanted, &log_ends).await?;
    Ok(Bounds { begins: begins(from, context, wanted, &log_ends).await?, ends })
}

impl Bounds {
    fn is_reached(&self, consumer: &Consumer, partition: &(Str, i32)) -> bool {
        let position = consumer.position(partition).or_else(|| self.begins.get(partition).copied());
        position.zip(self.ends.get(partition)).is_none_or(|(position, end)| position >= *end)
    }

    fn are_reached(&self, consumer: &Consumer) -> bool {
        self.ends.keys().all(|partition| self.is_reached(consumer, partition))
    }
}

async fn read(
    arguments: &ReadArguments,
    finder: &mut Finder,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let cluster = context.admin.cluster().clone();
    let wanted = partitions(&cluster, &arguments.topic, &arguments.partition).await?;
    let bounds = Box::pin(bounds(arguments, &wanted, context)).await?;
    let Bounds { begins, ends } = &bounds;
    let mut consumer = reader(&cluster, &wanted, begins);
    consumer.set_search(finder.search());
    let mut output = Output::new();
    let mut left = arguments.max.unwrap_or(usize::MAX);
    let asked = left;
    let registry = OnceLock::new();
    let mut decoding = (!arguments.raw).then(|| Decoding::new(&arguments.registry, &registry));
    // When the positions were last compared, and what they were.
    let mut checked = (cluster.env().now(), begins.clone());
    let (mut reported, mut has_named_transaction) = (None, false);
    while left > 0 && (arguments.follow || !bounds.are_reached(&consumer)) {
        finder.report_progress(&consumer, begins, ends, context);
        let timeout = if bounds.are_reached(&consumer) { TIMEOUT } else { PAUSE };
        let polled = consumer.poll(timeout).await;
        if polled.is_err() || cluster.env().now() >= checked.0 + STALL {
            let positions = ends.iter().filter_map(|(partition, end)| {
                Some((partition.clone(), consumer.position(partition).filter(|at| at < end)?))
            });
            let positions: Partitions<i64> = positions.collect();
            let mut stalled = positions.clone();
            stalled.retain(|partition, at| polled.is_err() || checked.1.get(partition) == Some(at));
            if !has_named_transaction && let Some(text) = open_transaction(&consumer, &stalled) {
                context.terminal.print_error(text);
                has_named_transaction = true;
            }
            check_readable(&cluster, stalled.clone()).await?;
            if arguments.follow && polled.as_ref().is_ok_and(Vec::is_empty) {
                report_outage(context, &wanted, &mut reported).await;
            } else if !arguments.follow && polled.is_ok() {
                Lookup::of(&context.admin, stalled.into_keys(), END, FAILOVER).await?.complete()?;
            }
            checked = (cluster.env().now(), positions);
        }
        let mut records = polled?;
        Box::pin(resume_after_deletions(&mut consumer, &wanted, &mut records, context)).await?;
        if !arguments.follow {
            end_at_bounds(&bounds, &mut consumer, &mut records);
        }
        if let Some(decoding) = &mut decoding {
            Box::pin(finder.learn_schemas(&records, decoding, &mut consumer, context)).await;
        }
        records.retain(|record| finder.may_select(record));
        let mut records = decode(decoding.as_mut(), records, context).await?;
        records.retain(|it| finder.has_key(&it.record, &it.decoded));
        records.truncate(left);
        left -= records.len();
        show(arguments, context, &mut output, &records)?;
    }
    if left == asked && context.format == Format::Table {
        context.terminal.print_error(arguments.no_records());
    }
    Ok(consumer.close().await?)
}

fn reader(cluster: &Cluster, wanted: &[(Str, i32)], begins: &Partitions<i64>) -> Consumer {
    let config =
        ConsumerConfig { isolation: Isolation::ReadCommitted, ..ConsumerConfig::default() };
    let mut consumer = Consumer::new(cluster, config);
    consumer.assign(wanted);
    for (partition, offset) in begins {
        consumer.seek(partition, *offset);
    }
    consumer
}

/// Drops the records beyond the ends, and fetches no more of the partitions that have reached theirs.
fn end_at_bounds(bounds: &Bounds, consumer: &mut Consumer, records: &mut Vec<ConsumedRecord>) {
    let end = |record: &ConsumedRecord| bounds.ends.get(&(record.topic.clone(), record.partition));
    records.retain(|record| end(record).is_none_or(|end| record.offset < *end));
    for partition in bounds.ends.keys() {
        if bounds.is_reached(consumer, partition) {
            consumer.pause(partition);
        }
    }
}

/// The consumer jumps to the end of a partition whose next records were deleted. This names those
/// records, and goes back to the oldest one that is left.
async fn resume_after_deletions(
    consumer: &mut Consumer,
    partitions: &[(Str, i32)],
    records: &mut Vec<ConsumedRecord>,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    for partition in partitions {
        let Some(jump) = consumer.take_jump(partition).filter(|it| !it.is_empty()) else {
            continue;
        };
        let starts = offsets(&context.admin, std::iter::once(partition.clone()), BEGINNING).await?;
        let Some(&start) = starts.get(partition).filter(|it| **it > jump.start) else { continue };
        let (topic, index) = partition;
        context.terminal.print_error(format!(
            "warning: offsets {} to {} of {topic}-{index} were deleted before they were read",
            jump.start,
            start - 1
        ));
        records.retain(|record| record.partition != *index);
        consumer.seek(partition, start);
    }
    Ok(())
}

/// Returns a warning if a partition has stalled at its last stable offset. To stop there would leave
/// out the committed records after it.
fn open_transaction(consumer: &Consumer, stalled: &Partitions<i64>) -> Option<String> {
    let (topic, partition) = stalled.keys().find(|at| consumer.lag(at) == Some(0))?;
    Some(format!(
        "warning: waiting for an open transaction in {topic}-{partition}; \
         `ottla kafka-transactions` finds and aborts it"
    ))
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

/// A consumer retries for ever if a segment or an object of tiered storage is missing.
pub(super) async fn check_readable(
    cluster: &Cluster,
    stalled: Partitions<i64>,
) -> Result<(), Error> {
    if stalled.is_empty() {
        return Ok(());
    }
    if let Some(cause) = Box::pin(why_lost(cluster, &stalled)).await {
        return Err(Error::Refused(cause));
    }
    backup::why_unreadable(cluster, stalled).await.map_or(Ok(()), |it| Err(Error::Refused(it)))
}

/// Reads as a member of a group, and commits what was printed. It returns on Ctrl-C, so that the caller
/// can leave the group.
async fn read_in_group(
    arguments: &ReadArguments,
    consumer: &mut Consumer,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let cluster = context.admin.cluster().clone();
    let wanted = partitions(&cluster, &arguments.topic, &[]).await?;
    let ends = offsets(&context.admin, wanted.iter().cloned(), END).await?;
    let mut asked_to_end = std::pin::pin!(cluster.env().termination());
    let registry = OnceLock::new();
    let mut decoding = (!arguments.raw).then(|| Decoding::new(&arguments.registry, &registry));
    let mut output = Output::new();
    let mut left = arguments.max.unwrap_or(usize::MAX);
    let (mut is_member, mut reported) = (false, None);
    let (mut committed, mut checked) = (consumer.positions(), cluster.env().now());
    while left > 0 {
        let mut records = tokio::select! {
            biased;
            asked = &mut asked_to_end => {
                asked?;
                return Ok(());
            }
            polled = consumer.poll_once(PAUSE) => polled?,
        };
        if let Some((_, change)) = consumer.take_rebalances().pop_back() {
            is_member = matches!(change, Rebalance::Assigned(_));
        }
        for unread in records.split_off(left.min(records.len())).into_iter().rev() {
            consumer.seek(&(unread.topic, unread.partition), unread.offset);
        }
        left -= records.len();
        let records = decode(decoding.as_mut(), records, context).await?;
        show(arguments, context, &mut output, &records)?;
        let mut behind = ends.clone();
        behind.retain(|at, end| {
            consumer.is_assigned(at)
                && consumer.lag(at) != Some(0)
                && consumer.position(at) < Some(*end)
        });
        let is_done = left == 0 || (!arguments.follow && is_member && behind.is_empty());
        let positions = consumer.positions();
        if positions != committed && !positions.is_empty() {
            match consumer.commit().await {
                Ok(()) => (committed, checked) = (positions, cluster.env().now()),
                Err(error) if !is_done && (error.is_retriable() || error.is_fenced()) => {
                    let text = format!("warning: cannot commit, so records may repeat: {error}");
                    context.terminal.print_error(text);
                }
                Err(error) => return Err(error.into()),
            }
        } else if cluster.env().now() >= checked + TIMEOUT {
            let stalled = behind.keys().filter_map(|at| Some((at.clone(), consumer.position(at)?)));
            check_readable(&cluster, stalled.collect_map()).await?;
            report_outage(context, &wanted, &mut reported).await;
            if !is_member {
                context.terminal.print_error("warning: still waiting for the group to rebalance");
            }
            checked = cluster.env().now();
        }
        if is_done {
            break;
        }
    }
    Ok(())
}

fn member(arguments: &ReadArguments, group: &str, cluster: &Cluster) -> Result<Consumer, Error> {
    let offset_reset = match arguments.start() {
        Begin::Beginning => OffsetReset::Earliest,
        Begin::End => OffsetReset::Latest,
        _ => {
            let text = "a group continues at its offsets; move them with `ottla group seek`";
            return Err(Error::Refused(text.to_owned()));
        }
    };
    let config = ConsumerConfig {
        group_id: Some(Str::copy_from(group)),
        offset_reset,
        isolation: Isolation::ReadCommitted,
        auto_commit_interval: None,
        may_create_topics: false,
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::new(cluster, config);
    consumer.subscribe(&[Str::copy_from(&arguments.topic)]);
    Ok(consumer)
}

struct Printable {
    record: ConsumedRecord,
    /// The parts that are JSON instead of their stored bytes.
    decoded: Vec<Part>,
}

async fn decode(
    mut decoding: Option<&mut Decoding<'_>>,
    records: Vec<ConsumedRecord>,
    context: &mut Context<'_>,
) -> Result<Vec<Printable>, Error> {
    let mut all = Vec::with_capacity(records.len());
    for mut record in records {
        let decoded = match &mut decoding {
            Some(decoding) => decoding.apply(&mut record, context).await?,
            None => Vec::new(),
        };
        all.push(Printable { record, decoded });
    }
    Ok(all)
}

struct Output {
    table: Table<'static>,
    has_warned: bool,
}

impl Output {
    fn new() -> Self {
        Self {
            table: Table::new(HEADER, is_coloured()).padded_up_to(PADDING_MAX),
            has_warned: false,
        }
    }
}

/// Whether this command's output, as a table or as JSON, may begin with the line.
pub(super) fn is_output(line: &[u8]) -> bool {
    let object: serde_json::Value = serde_json::from_slice(line).unwrap_or_default();
    let text = String::from_utf8_lossy(line).to_lowercase();
    HEADER.iter().all(|name| object.get(*name).is_some())
        || text.split_whitespace().eq(HEADER.iter().copied())
}

fn show(
    arguments: &ReadArguments,
    context: &mut Context<'_>,
    output: &mut Output,
    records: &[Printable],
) -> Result<(), Error> {
    if arguments.values && context.format == Format::Json {
        for Printable { record, .. } in records {
            context.terminal.print(super::json::of_value(record.value.as_deref()))?;
        }
    } else if arguments.values {
        for Printable { record, .. } in records {
            let is_line = record
                .value
                .as_ref()
                .is_some_and(|it| !it.contains(&b'\n') && !it.contains(&b'\r'));
            if !is_line && !std::mem::replace(&mut output.has_warned, true) {
                context.terminal.print_error(format!(
                    "warning: a value is null or has a line break; {HOW_TO_COPY}"
                ));
            }
            context.terminal.out().write_all(record.value.as_deref().unwrap_or_default())?;
            context.terminal.print("")?;
        }
    } else if context.format == Format::Json {
        let mut line = Vec::new();
        for Printable { record, decoded } in records {
            line.clear();
            super::json::write(&mut line, record, decoded);
            line.push(b'\n');
            context.terminal.out().write_all(&line)?;
        }
    } else if !records.is_empty() {
        let format = DateFormat::new("yyyy-MM-dd HH:mm:ss.SSS")?;
        let rows: Vec<Vec<Cell>> = records.iter().map(|it| row(&it.record, &format)).collect();
        for line in output.table.lines(&rows) {
            context.terminal.print(line)?;
        }
    }
    Ok(context.terminal.flush()?)
}

fn row(record: &ConsumedRecord, format: &DateFormat) -> Vec<Cell> {
    let text = |bytes: &Option<bytes::Bytes>| match bytes {
        Some(bytes) => Cell::Text(escaped(bytes)),
        None => Cell::Unknown,
    };
    let headers: Vec<String> = record
        .headers
        .iter()
        .map(|header| {
            let value = header.value.as_deref().unwrap_or_default();
            format!("{}={}", escaped(&header.key), escaped(value))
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

/// Shows bytes that are not UTF-8 as `\xff`.
fn escaped(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}
