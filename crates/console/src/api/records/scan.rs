//! Reads and searches a topic, and tells how far it is.

use std::time::Duration;

use bytes::Bytes;
use client::{ConsumedRecord, Consumer, ConsumerConfig, Isolation, OffsetReset, TopicPartition};
use env::Instant;
use schema_client::Part;
use serde_json::json;
use tokio::sync::mpsc;
use web::{BodyStream, Response};
use wire::Str;

use super::hidden::hidden;
use super::range::{From, Ranges, ranges};
use super::{line, size};
use crate::call::Call;
use crate::console::Console;
use crate::error::Error;
use crate::search::Finder;
use crate::shown::Decoder;

/// Records that are found if a request does not say, and at most.
const LIMIT: usize = 50;
const LIMIT_MAX: usize = 10_000;
/// Bytes of each key and value that a list shows.
const SHOWN_BYTES: usize = 8 * 1024;
/// How often progress is told.
const PROGRESS_EVERY: Duration = Duration::from_millis(250);
/// How long nothing may come before the end is reached.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// Records that the first step back reads, over all partitions; each further step reads more.
const STEP: i64 = 5_000;
const STEP_MAX: i64 = 1_000_000;
/// Live records shown at a time; the rest of a fast topic is only counted.
const LIVE_MAX: usize = 20;
const LIVE_EVERY: Duration = Duration::from_millis(100);

/// Streams records as lines of JSON: `{"record":…}`, `{"progress":…}`, and at last `{"end":…}`.
pub(crate) async fn stream(call: Call) -> Result<Response, Error> {
    let from = From::read(&call.query)?;
    // Live records go on until nobody reads them, unless a limit is asked for.
    let limit = match (from, call.query_number("limit")?) {
        (From::Live, None) => usize::MAX,
        (_, limit) => limit.unwrap_or(LIMIT).clamp(1, LIMIT_MAX),
    };
    let finder = Finder::new(call.query.get("search").unwrap_or_default());
    let topic = Str::copy_from(call.argument(0));
    let ranges = ranges(&call, &topic, call.query_number("partition")?, from).await?;
    let total = ranges.values().map(|(start, end)| end - start).sum::<i64>();
    // Brokers before 2.8 cannot tell; the records are shown all the same.
    let hidden = hidden(&call, &ranges).await.unwrap_or_default();
    let scan = Scan {
        began: call.cluster().env().now(),
        console: call.context.console,
        finder,
        limit,
        found: 0,
        read: 0,
        bytes: 0,
        skipped: 0,
        total,
        told: None,
    };
    let run = async move |sender: mpsc::Sender<Bytes>| {
        let mut scan = scan;
        if let Some(hidden) = hidden {
            let line = format!("{}\n", json!({"hidden": hidden}));
            // Whether somebody reads is seen at once.
            let _ = sender.send(line.into()).await;
        }
        let result = match from {
            From::Latest => scan.backward(ranges, &sender).await,
            From::Live => scan.forward(ranges, true, &sender).await,
            _ => scan.forward(ranges, false, &sender).await,
        };
        let reason = match result {
            Ok(reason) => json!({"reason": reason}),
            Err(Stop::Gone) => return,
            Err(Stop::Failed(error)) => json!({"reason": "error", "message": error.message}),
        };
        let last = format!("{}{}\n", scan.progress(), json!({"end": reason}));
        // The reader may have gone.
        let _ = sender.send(last.into()).await;
    };
    Ok(Response::new(200, "application/x-ndjson", BodyStream::made_by(run)))
}

/// Why a scan ends before its time.
enum Stop {
    /// Nobody reads it any more.
    Gone,
    Failed(Error),
}

impl std::convert::From<client::Error> for Stop {
    fn from(error: client::Error) -> Self {
        Self::Failed(error.into())
    }
}

struct Scan {
    console: Console,
    began: Instant,
    finder: Option<Finder>,
    limit: usize,
    found: usize,
    read: u64,
    bytes: u64,
    /// Live records that were not shown.
    skipped: u64,
    /// Offsets in all ranges.
    total: i64,
    /// When progress was last told.
    told: Option<Instant>,
}

fn consumer(console: &Console, ranges: &Ranges) -> Consumer {
    let config = ConsumerConfig {
        auto_commit_interval: None,
        offset_reset: OffsetReset::Earliest,
        isolation: Isolation::ReadCommitted,
        may_create_topics: false,
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::new(console.cluster(), config);
    let partitions: Vec<TopicPartition> = ranges.keys().cloned().collect();
    consumer.assign(&partitions);
    for (at, (start, _)) in ranges {
        consumer.seek(at, *start);
    }
    consumer
}

/// Reads no more of partitions that are read to their ends. Tells whether any is left.
fn release(consumer: &mut Consumer, ranges: &Ranges) -> bool {
    for at in consumer.assignment() {
        let end = ranges.get(&at).map_or(0, |(_, end)| *end);
        if consumer.position(&at).is_some_and(|position| position >= end) {
            consumer.release(&at);
        }
    }
    !consumer.assignment().is_empty()
}

impl Scan {
    fn now(&self) -> Instant {
        self.console.cluster().env().now()
    }

    fn progress(&self) -> String {
        let progress = json!({
            "read": self.read,
            "bytes": self.bytes,
            "found": self.found,
            "skipped": self.skipped,
            "total": self.total,
            "ms": self.now().saturating_duration_since(self.began).as_millis() as u64,
        });
        format!("{}\n", json!({"progress": progress}))
    }

    /// Sends lines, and from time to time how far the scan is.
    async fn tell(&mut self, mut text: String, sender: &mpsc::Sender<Bytes>) -> Result<(), Stop> {
        let now = self.now();
        let is_due = |told| now.saturating_duration_since(told) >= PROGRESS_EVERY;
        if self.told.is_none_or(is_due) {
            self.told = Some(now);
            text += &self.progress();
        }
        if text.is_empty() {
            return Ok(());
        }
        sender.send(text.into()).await.map_err(|_| Stop::Gone)
    }

    /// The record as a line if it fits the search.
    async fn taken(
        &mut self,
        record: &ConsumedRecord,
        decoder: &mut Decoder<'_>,
    ) -> Option<String> {
        self.read += 1;
        self.bytes += size(record) as u64;
        if let Some(finder) = &self.finder {
            let parts = [(Part::Key, &record.key), (Part::Value, &record.value)];
            let headers = record.headers.iter();
            let mut is_found = headers.clone().any(|header| finder.is_in(&header.key))
                || headers.flat_map(|header| &header.value).any(|value| finder.is_in(value));
            for (part, bytes) in parts {
                let Some(bytes) = bytes else { continue };
                is_found = is_found || finder.is_in(bytes);
                // What a schema describes does not read as it is stored.
                if !is_found && schema_client::frame(part, bytes, &record.headers).is_some() {
                    let shown = decoder.show(record, part, usize::MAX).await;
                    is_found = shown.schema_id.is_some() && finder.is_in(shown.text.as_bytes());
                }
            }
            if !is_found {
                return None;
            }
        }
        let line = line(record, decoder, SHOWN_BYTES).await;
        Some(format!("{}\n", json!({"record": line})))
    }

    /// Reads from the starts of the ranges to their ends, or for ever.
    async fn forward(
        &mut self,
        ranges: Ranges,
        is_live: bool,
        sender: &mpsc::Sender<Bytes>,
    ) -> Result<&'static str, Stop> {
        let console = self.console.clone();
        let mut decoder = Decoder::new(console.registry());
        let mut consumer = consumer(&console, &ranges);
        let (mut moved, mut live_since, mut live) = (self.now(), self.now(), 0);
        while is_live || release(&mut consumer, &ranges) {
            let records = consumer.poll(PROGRESS_EVERY).await?;
            let now = self.now();
            if !records.is_empty() {
                moved = now;
            } else if !is_live && now.saturating_duration_since(moved) > IDLE_TIMEOUT {
                return Ok("silence");
            }
            if now.saturating_duration_since(live_since) >= LIVE_EVERY {
                (live_since, live) = (now, 0);
            }
            let mut text = String::new();
            for record in &records {
                let at = (record.topic.clone(), record.partition);
                if !is_live && ranges.get(&at).is_some_and(|(_, end)| record.offset >= *end) {
                    continue;
                }
                if is_live && live >= LIVE_MAX {
                    (self.read, self.skipped) = (self.read + 1, self.skipped + 1);
                    continue;
                }
                if let Some(line) = self.taken(record, &mut decoder).await {
                    text += &line;
                    (self.found, live) = (self.found + 1, live + 1);
                }
                if self.found >= self.limit {
                    self.tell(text, sender).await?;
                    return Ok("limit");
                }
            }
            self.tell(text, sender).await?;
        }
        Ok("end")
    }

    /// Reads the newest records first: in steps back from the ends, each newest first.
    async fn backward(
        &mut self,
        ranges: Ranges,
        sender: &mpsc::Sender<Bytes>,
    ) -> Result<&'static str, Stop> {
        let partitions = i64::try_from(ranges.len()).unwrap_or(i64::MAX);
        let wanted = i64::try_from(self.limit).unwrap_or(i64::MAX);
        let mut step = match self.finder {
            None => wanted.min(STEP / partitions).max(1),
            Some(_) => (STEP / partitions).max(1),
        };
        let mut left = ranges;
        loop {
            left.retain(|_, (start, end)| start < end);
            if left.is_empty() {
                return Ok("end");
            }
            let window = left
                .iter()
                .map(|(at, (start, end))| (at.clone(), ((end - step).max(*start), *end)));
            let window: Ranges = window.collect();
            let lines = self.window(&window, sender).await?;
            self.found += lines.len();
            self.tell(lines.into_iter().map(|found| found.line).collect(), sender).await?;
            if self.found >= self.limit {
                return Ok("limit");
            }
            for (at, (_, end)) in &mut left {
                *end = window.get(at).map_or(*end, |(start, _)| *start);
            }
            step = step.saturating_mul(4).min((STEP_MAX / partitions).max(1));
        }
    }

    /// The newest records of a window that fit the search, as many as are still wanted.
    async fn window(
        &mut self,
        window: &Ranges,
        sender: &mpsc::Sender<Bytes>,
    ) -> Result<Vec<Found>, Stop> {
        let console = self.console.clone();
        let mut decoder = Decoder::new(console.registry());
        let mut consumer = consumer(&console, window);
        let wanted = self.limit - self.found;
        let mut found = Vec::new();
        let mut moved = self.now();
        while release(&mut consumer, window) {
            let records = consumer.poll(PROGRESS_EVERY).await?;
            if !records.is_empty() {
                moved = self.now();
            } else if self.now().saturating_duration_since(moved) > IDLE_TIMEOUT {
                break;
            }
            for record in &records {
                let at = (record.topic.clone(), record.partition);
                if window.get(&at).is_some_and(|(_, end)| record.offset >= *end) {
                    continue;
                }
                if let Some(line) = self.taken(record, &mut decoder).await {
                    let place = (record.timestamp, record.offset, record.partition);
                    found.push(Found { place, line });
                }
                if found.len() >= wanted.saturating_mul(2) {
                    keep_newest(&mut found, wanted);
                }
            }
            self.tell(String::new(), sender).await?;
        }
        keep_newest(&mut found, wanted);
        Ok(found)
    }
}

struct Found {
    /// Time, offset and partition.
    place: (i64, i64, i32),
    line: String,
}

fn keep_newest(found: &mut Vec<Found>, count: usize) {
    found.sort_unstable_by_key(|found| std::cmp::Reverse(found.place));
    found.truncate(count);
}
