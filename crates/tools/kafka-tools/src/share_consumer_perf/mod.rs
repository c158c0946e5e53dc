//! `kafka-share-consumer-perf-test`: measures how fast the members of a share group can read.

mod options;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use client_core::{ConsumedRecord, ShareConsumer};
use env::{Env, Instant};
use tokio::sync::mpsc;

use crate::clients::consumer_config;
use crate::connect::{client_config, connect};
use crate::error::Error;
use crate::java::decimal;
use crate::metrics;
use crate::options::Given;
use crate::terminal::Terminal;
use options::Settings;

pub(crate) use options::OPTIONS;

/// The timeout of a poll.
const TIMEOUT: Duration = Duration::from_millis(100);
const MB: f64 = 1024.0 * 1024.0;
/// The maximum number of reports that wait to be printed.
const REPORTS_MAX: usize = 1024;

pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    options::check(given, terminal)?;
    if !given.has("hide-header") {
        terminal.print(
            "start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, \
             fetch.time.ms",
        )?;
        terminal.flush()?;
    }
    // Invalid numbers are found only here, after the check that also prints the help.
    let settings = options::settings(env.files(), given);
    let settings = Arc::new(settings.map_err(|error| Error::Refused(error.to_string()))?);
    let servers = given.one("bootstrap-server")?.unwrap_or_default();
    let client_id = settings.properties.get("client.id").unwrap_or_default();
    let mut readers = Vec::new();
    for number in 1..=settings.consumers {
        let is_alone = settings.consumers == 1;
        let id = if is_alone { client_id.to_owned() } else { format!("{client_id}-{number}") };
        let mut properties = settings.properties.clone();
        properties.set("client.id", &id);
        let client = client_config(servers, &id, &properties)?;
        let cluster = connect(env, client, terminal).await?;
        let mut consumer = ShareConsumer::new(&cluster, consumer_config(&properties)?, true)?;
        consumer.subscribe(std::slice::from_ref(&settings.topic));
        readers.push((id, consumer));
    }
    let clocks = Clocks { began: env.now(), began_ms: env.clock().wall_ms() };
    let test = Test { env: env.clone(), settings: Arc::clone(&settings), clocks };
    let counts = Box::pin(read_all(&test, readers, terminal)).await?;
    let elapsed = test.now();
    if given.has("show-consumer-stats") {
        for (at, (id, counts)) in counts.iter().enumerate() {
            terminal.print(format!(
                "Share consumer {} having client id {id} consumption metrics- {}",
                at + 1,
                test.summary(*counts, elapsed)
            ))?;
        }
    }
    let sum = |part: fn(&Counts) -> u64| counts.iter().map(|(_, counts)| part(counts)).sum();
    let all = Counts { records: sum(|counts| counts.records), bytes: sum(|counts| counts.bytes) };
    if all.records < settings.record_count {
        terminal.print(format!(
            "WARNING: Exiting before consuming the expected number of records: timeout ({} ms) \
             exceeded. You can use the --timeout option to increase the timeout.",
            settings.timeout.as_millis()
        ))?;
    }
    terminal.print(test.summary(all, elapsed))?;
    if given.has("print-metrics") {
        for (id, counts) in &counts {
            let read = (counts.records, counts.bytes);
            metrics::tell(terminal, metrics::of_consumer(read, id, elapsed))?;
        }
    }
    Ok(())
}

/// The start of the test, by both clocks.
#[derive(Debug, Clone, Copy)]
struct Clocks {
    began: Instant,
    began_ms: i64,
}

#[derive(Debug, Default, Clone, Copy)]
struct Counts {
    records: u64,
    bytes: u64,
}

#[derive(Clone)]
struct Test {
    env: Env,
    settings: Arc<Settings>,
    clocks: Clocks,
}

/// Runs all consumers. Returns the counts of each, in order.
async fn read_all(
    test: &Test,
    readers: Vec<(String, ShareConsumer)>,
    terminal: &mut Terminal,
) -> Result<Vec<(String, Counts)>, Error> {
    let total = Arc::new(AtomicU64::new(0));
    let (reports, mut shown) = mpsc::channel::<String>(REPORTS_MAX);
    let mut tasks = Vec::new();
    for (at, (id, consumer)) in readers.into_iter().enumerate() {
        let reader = Reader {
            test: test.clone(),
            number: at + 1,
            total: Arc::clone(&total),
            reports: reports.clone(),
        };
        tasks.push((id, test.env.spawn("share consumer", Box::pin(reader.run(consumer)))));
    }
    drop(reports);
    while let Some(report) = shown.recv().await {
        terminal.print(report)?;
        terminal.flush()?;
    }
    let mut counts = Vec::new();
    for (id, task) in tasks {
        let read = task.await.map_err(|error| Error::Refused(error.to_string()))?;
        counts.push((id, read?));
    }
    Ok(counts)
}

/// One consumer of the test.
struct Reader {
    test: Test,
    number: usize,
    /// The number of records that all consumers have read.
    total: Arc<AtomicU64>,
    reports: mpsc::Sender<String>,
}

impl Reader {
    async fn run(self, mut consumer: ShareConsumer) -> Result<Counts, Error> {
        let settings = &self.test.settings;
        let timeout = settings.timeout.as_millis() as u64;
        let interval = settings.reporting_interval.as_millis() as u64;
        let (mut all, mut reported) = (Counts::default(), Counts::default());
        let mut now = self.test.now();
        let (mut consumed_at, mut reported_at) = (now, now);
        while self.total.load(Ordering::Relaxed) < settings.record_count
            && now - consumed_at <= timeout
        {
            let records = consumer.poll(TIMEOUT).await?;
            consumer.take_acknowledged();
            now = self.test.now();
            if records.is_empty() {
                continue;
            }
            consumed_at = now;
            self.total.fetch_add(records.len() as u64, Ordering::Relaxed);
            all.records += records.len() as u64;
            all.bytes += records.iter().map(size).sum::<u64>();
            if now - reported_at >= interval {
                if settings.is_detailed {
                    let report = self.test.progress((reported, all), (reported_at, now));
                    let report = format!("{report} for share consumer {}", self.number);
                    // The receiver is gone only when the tool ends.
                    let _ = self.reports.send(report).await;
                }
                (reported, reported_at) = (all, now);
            }
        }
        Box::pin(consumer.commit()).await?;
        if let Err(error) = Box::pin(consumer.close()).await {
            tracing::debug!("could not leave the group: {error}");
        }
        Ok(all)
    }
}

fn size(record: &ConsumedRecord) -> u64 {
    let part = |part: &Option<bytes::Bytes>| part.as_ref().map_or(0, bytes::Bytes::len);
    (part(&record.key) + part(&record.value)) as u64
}

impl Test {
    /// Returns the milliseconds since the start of the test.
    fn now(&self) -> u64 {
        self.env.now().saturating_duration_since(self.clocks.began).as_millis() as u64
    }

    fn date(&self, ms: u64) -> String {
        let ms = i64::try_from(ms).unwrap_or(i64::MAX);
        self.settings.date_format.show(self.clocks.began_ms.saturating_add(ms))
    }

    /// Returns the line for an interval.
    fn progress(&self, (before, all): (Counts, Counts), (begin, end): (u64, u64)) -> String {
        let elapsed = (end - begin) as f64;
        let mb = (all.bytes - before.bytes) as f64 / MB;
        let records = (all.records - before.records) as f64;
        format!(
            "{}, {}, {}, {}, {}, {}, {}",
            self.date(begin),
            self.date(end),
            decimal(all.bytes as f64 / MB, 4),
            decimal(1000.0 * mb / elapsed, 4),
            decimal(records / elapsed * 1000.0, 4),
            all.records,
            end - begin,
        )
    }

    /// Returns the line for the whole test.
    fn summary(&self, all: Counts, elapsed: u64) -> String {
        self.progress((Counts::default(), all), (0, elapsed))
    }
}
