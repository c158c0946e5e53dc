//! Reads and searches a topic, and reports the progress.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use client_core::ConsumedRecord;
use env::Instant;
use serde_json::json;
use sorting::SharedSort as _;
use tokio::sync::mpsc;
use web::Response;
use wire::Str;

use super::criteria::Criteria;
use super::cursor::{Cursor, Incomplete, NO_END};
use super::format::Reader;
use super::hidden::hidden;
use super::range::{From, Ranges, available_ranges};
use super::{gap, line, size};
use crate::call::Call;
use crate::console::Console;
use crate::error::Error;

/// Records that are found if a request does not say, and at most.
const LIMIT: usize = 50;
const LIMIT_MAX: usize = 10_000;
/// Bytes of each key and value that a list shows.
const SHOWN_BYTES: usize = 8 * 1024;
/// What is reserved for each record that a scan may find.
const LINE_BYTES: usize = 2 * 1024;
const PROGRESS_EVERY: Duration = Duration::from_millis(250);
/// Offsets in the first window of a search, over all partitions; each further window is larger.
const WINDOW: i64 = 5_000;
const WINDOW_MAX: i64 = 1_000_000;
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
    let criteria = Criteria::read(&call, from)?;
    let topic = Str::copy_from(call.argument(0));
    let partition = call.query_number("partition")?;
    let (ranges, failures) = available_ranges(&call, &topic, partition, from).await?;
    let unavailable: Vec<i32> = failures.into_keys().collect();
    let total = ranges.values().map(|(start, end)| end - start).sum::<i64>();
    let notice = match hidden(&call, &ranges).await {
        Ok(hidden) => hidden.map(|it| json!({"hidden": it})),
        // The records are shown all the same.
        Err(error) => Some(json!({"hidden_unknown": error.to_string()})),
    };
    let env = call.cluster().env().clone();
    let console = call.context.console;
    let run = async move |sender: mpsc::Sender<Bytes>| {
        if let Some(notice) = notice {
            // The next send notices if nobody reads.
            let _ = sender.send(format!("{notice}\n").into()).await;
        }
        if !unavailable.is_empty() {
            let _ = sender.send(format!("{}\n", json!({"unavailable": unavailable})).into()).await;
        }
        let mut scan = Scan {
            console: &console,
            reader: Reader::new(&console, criteria.formats),
            sender: &sender,
            began: console.cluster().env().now(),
            criteria,
            limit,
            found: 0,
            read: 0,
            searched: 0,
            bytes: 0,
            skipped: 0,
            total,
            reported: None,
        };
        let result = match from {
            From::Live => scan.follow(ranges).await,
            _ => scan.in_windows(ranges, from == From::Latest).await,
        };
        let mut reason = match result {
            Ok(reason) => json!({"reason": reason}),
            Err(Stop::Gone) => return,
            Err(Stop::Incomplete(Incomplete::Silence)) => json!({"reason": "silence"}),
            Err(Stop::Incomplete(Incomplete::Failed(error))) => {
                json!({"reason": "error", "message": error.message})
            }
        };
        if let Some(undecoded) = &scan.reader.undecoded {
            reason["undecoded"] = json!(undecoded);
        }
        let last = format!("{}{}\n", scan.progress(), json!({"end": reason}));
        // The reader may have gone.
        let _ = sender.send(last.into()).await;
    };
    let kept_bytes = if from == From::Live { 0 } else { limit * LINE_BYTES };
    let body = Box::pin(super::streaming::body(&env, kept_bytes, run)).await?;
    Ok(Response::new(200, "application/x-ndjson", body))
}

/// Why a scan ends before its time.
enum Stop {
    /// Nobody reads it any more.
    Gone,
    Incomplete(Incomplete),
}

struct Scan<'a> {
    console: &'a Console,
    reader: Reader<'a>,
    sender: &'a mpsc::Sender<Bytes>,
    began: Instant,
    criteria: Criteria,
    limit: usize,
    found: usize,
    read: u64,
    /// Offsets that were passed, also those that the brokers have searched.
    searched: i64,
    bytes: u64,
    /// Live records that were not shown.
    skipped: u64,
    /// Offsets in all ranges, without the gaps that were found.
    total: i64,
    /// When progress was last sent.
    reported: Option<Instant>,
}

struct Found {
    /// Time, offset and partition.
    order: (i64, i64, i32),
    line: String,
}

impl Scan<'_> {
    fn now(&self) -> Instant {
        self.console.cluster().env().now()
    }

    fn progress(&self) -> String {
        let mut progress = json!({
            "read": self.read,
            "bytes": self.bytes,
            "found": self.found,
            "skipped": self.skipped,
            "total": self.total,
            "ms": self.now().saturating_duration_since(self.began).as_millis() as u64,
        });
        if self.criteria.exact.is_used() {
            progress["searched"] = json!(self.searched);
        }
        format!("{}\n", json!({"progress": progress}))
    }

    /// Sends lines, and from time to time the progress.
    async fn send(&mut self, mut text: String) -> Result<(), Stop> {
        let now = self.now();
        if self.reported.is_none_or(|last| now.saturating_duration_since(last) >= PROGRESS_EVERY) {
            self.reported = Some(now);
            text += &self.progress();
        }
        if text.is_empty() {
            return Ok(());
        }
        self.sender.send(text.into()).await.map_err(|_| Stop::Gone)
    }

    async fn selects(&mut self, record: &ConsumedRecord) -> bool {
        self.read += 1;
        self.bytes += size(record) as u64;
        self.criteria.select(record, &mut self.reader).await
    }

    async fn line(&mut self, record: &ConsumedRecord) -> String {
        let line = line(record, &mut self.reader, SHOWN_BYTES).await;
        format!("{}\n", json!({"record": line}))
    }

    /// Reads new records as they are produced.
    async fn follow(&mut self, mut ranges: Ranges) -> Result<&'static str, Stop> {
        for (_, end) in ranges.values_mut() {
            *end = NO_END;
        }
        let mut cursor = self.criteria.exact.cursor(self.console, ranges);
        let (mut since, mut shown) = (self.now(), 0);
        while let Some(records) = cursor.next().await.map_err(Stop::Incomplete)? {
            self.criteria.exact.learn_schemas(&records, &mut self.reader, &mut cursor).await;
            self.searched = cursor.passed();
            if self.now().saturating_duration_since(since) >= LIVE_EVERY {
                (since, shown) = (self.now(), 0);
            }
            let mut text = String::new();
            for record in &records {
                if self.found == self.limit || !self.selects(record).await {
                    continue;
                }
                if shown == LIVE_MAX {
                    self.skipped += 1;
                } else {
                    text += &self.line(record).await;
                    (self.found, shown) = (self.found + 1, shown + 1);
                }
            }
            self.send(text).await?;
            if self.found == self.limit {
                return Ok("limit");
            }
        }
        Ok("end")
    }

    /// Reads growing windows from the ends or the starts of the ranges, and merges the partitions of
    /// each by time.
    async fn in_windows(
        &mut self,
        mut left: Ranges,
        is_backward: bool,
    ) -> Result<&'static str, Stop> {
        let partitions = i64::try_from(left.len()).unwrap_or(i64::MAX).max(1);
        let mut step = (WINDOW / partitions).max(1);
        if self.criteria.selects_all() {
            step = step.min(i64::try_from(self.limit).unwrap_or(i64::MAX));
        }
        loop {
            left.retain(|_, (start, end)| start < end);
            if left.is_empty() {
                return Ok("end");
            }
            let mut window = Ranges::new();
            for (at, (start, end)) in &mut left {
                let length = step.min(*end - *start);
                if is_backward {
                    window.insert(at.clone(), (*end - length, *end));
                    *end -= length;
                } else {
                    window.insert(at.clone(), (*start, *start + length));
                    *start += length;
                }
            }
            let mut cursor = self.criteria.exact.cursor(self.console, window);
            let mut found = Vec::new();
            let read = self.read_window(&mut cursor, is_backward, &mut found).await;
            keep_first(&mut found, self.limit - self.found, is_backward);
            self.found += found.len();
            self.send(found.into_iter().map(|found| found.line).collect()).await?;
            let firsts = read?;
            if self.found >= self.limit {
                return Ok("limit");
            }
            step = step.saturating_mul(4);
            // A search passes a gap as fast as anything else that does not match.
            if !self.criteria.exact.is_used() {
                self.skip_gaps(&mut left, (&cursor, &firsts), is_backward).await?;
                step = step.min((WINDOW_MAX / partitions).max(1));
            }
        }
    }

    /// Removes the offsets without records that border on the window just read.
    async fn skip_gaps(
        &mut self,
        left: &mut Ranges,
        (window, firsts): (&Cursor, &HashMap<i32, i64>),
        is_backward: bool,
    ) -> Result<(), Stop> {
        let mut suspects = left.clone();
        suspects.retain(|at, (_, end)| is_backward && firsts.get(&at.1) != Some(end));
        let gaps = gap::starts(self.console, suspects).await.map_err(Stop::Incomplete)?;
        for (at, (start, end)) in left {
            let length = *end - *start;
            if is_backward {
                *end = gaps.get(at).copied().unwrap_or(*end);
            } else {
                *start = window.resume_offset(at).unwrap_or(*start).min(*end);
            }
            self.total -= length - (*end - *start);
        }
        Ok(())
    }

    /// Returns the offset of each partition's first record in the window.
    async fn read_window(
        &mut self,
        cursor: &mut Cursor,
        is_backward: bool,
        found: &mut Vec<Found>,
    ) -> Result<HashMap<i32, i64>, Stop> {
        let mut firsts = HashMap::new();
        let wanted = self.limit - self.found;
        let mut latest: HashMap<i32, i64> = HashMap::new();
        let searched_before = self.searched;
        while let Some(records) = cursor.next().await.map_err(Stop::Incomplete)? {
            self.criteria.exact.learn_schemas(&records, &mut self.reader, cursor).await;
            self.searched = searched_before.saturating_add(cursor.passed());
            for record in &records {
                firsts.entry(record.partition).or_insert(record.offset);
                if !self.selects(record).await {
                    continue;
                }
                // Forward, a partition keeps the order of its offsets even if timestamps fall.
                let time = latest.entry(record.partition).or_insert(i64::MIN);
                *time = if is_backward { record.timestamp } else { record.timestamp.max(*time) };
                let order = (*time, record.offset, record.partition);
                found.push(Found { order, line: self.line(record).await });
                if found.len() >= wanted.saturating_mul(2) {
                    keep_first(found, wanted, is_backward);
                }
            }
            self.send(String::new()).await?;
        }
        Ok(firsts)
    }
}

fn keep_first(found: &mut Vec<Found>, count: usize, is_backward: bool) {
    if is_backward {
        found.shared_sort_by_key(|found| Reverse(found.order))
    } else {
        found.shared_sort_by_key(|found| found.order)
    }
    found.truncate(count);
}
