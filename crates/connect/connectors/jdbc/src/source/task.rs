//! A task of the source: reads one table after the other, and what is new in each.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use connector::{
    Data, Error, JsonObject, Record, Schema, SourceOffsets, SourceRecord, SourceTask, Value,
    Warnings,
};
use connector_io::Error as RemoteError;
use connector_io::logical::time::parse_timestamp;
use env::{Env, Instant};

use super::form::{ColumnFormat, ResultColumn};
use super::horizon::{Blocker, Horizon, Limit};
use super::origin::{Origin, Probe};
use super::position::{Followed, Position, Scan};
use super::reading::{Part, Query, Reader, Row, text};
use super::server_zone::{ServerZone, TableZone, server_zone};
use super::settings::{Mode, SourceConfig};
use super::tables::{followed, tables};
use crate::table::TableName;

/// The runtime drops a poll at each commit, so the check of a large table without an index may never end.
const PROBES_MAX: u32 = 3;
/// After this long, the status names the transaction that a table waits for.
const BLOCKED_WARNING_AFTER: Duration = Duration::from_secs(60);

pub(super) struct Task {
    env: Env,
    config: SourceConfig,
    offsets: SourceOffsets,
    reader: Reader,
    tables_to_poll: Vec<PolledTable>,
    /// When tables are looked for again.
    list_at: Instant,
    /// `None` until the server was asked, and if `db.timezone` is set.
    server_zone: Option<ServerZone>,
    search: Option<Search>,
    current: Option<Current>,
    warnings: Warnings,
}

/// The queries for a table's [`Limit`]. They have the task's reader, and outlast a dropped poll.
struct Search {
    polled: usize,
    running: Pin<Box<dyn Future<Output = Found> + Send>>,
}

struct Found {
    reader: Reader,
    horizon: Horizon,
    limit: Result<Limit, Error>,
}

/// A table, or the query of the settings.
struct PolledTable {
    table: Option<TableName>,
    partition: Arc<JsonObject>,
    topic: Arc<str>,
    position: Position,
    /// The text of the [`Origin`] that the position refers to.
    origin: Option<String>,
    /// Checks of the origin in a row that were interrupted.
    probes: u32,
    /// Known once the table was looked at.
    followed: Option<Followed>,
    /// The last result's columns and their schema, which most often is the next one's, too.
    shape: Option<Shape>,
    next_at: Instant,
    horizon: Horizon,
    /// The pause after the current poll.
    pause: Duration,
    /// What has held the last polls back, and since when.
    blocker: Option<(Blocker, Instant)>,
    zone: TableZone,
}

#[derive(Clone)]
struct Shape {
    columns: Arc<[ResultColumn]>,
    schema: Arc<Schema>,
    /// Where the columns stand that the task follows.
    counter: Option<usize>,
    times: Arc<[usize]>,
}

/// A result that is being read.
struct Current {
    polled: usize,
    /// The last row, if others with the same time may follow: only the last of them may say that
    /// all of that time are read.
    held: Option<(Value, i64)>,
}

impl Task {
    pub(super) fn new(env: &Env, config: SourceConfig, offsets: SourceOffsets) -> Self {
        let reader = Reader::new(env, &config.address, &config.zone);
        let now = env.now();
        Task {
            env: env.clone(),
            reader,
            offsets,
            tables_to_poll: Vec::new(),
            list_at: now,
            server_zone: None,
            search: None,
            current: None,
            warnings: Warnings::default(),
            config,
        }
    }

    fn polled(
        &self,
        table: Option<TableName>,
        partition: &BTreeMap<&str, &str>,
        topic: String,
    ) -> PolledTable {
        let pairs = partition.iter().map(|(name, value)| ((*name).to_owned(), (*value).into()));
        let partition = JsonObject::from_iter(pairs);
        let known = self.offsets.get(&partition).or_else(|| self.older_offset(table.as_ref()?));
        let begin = || Position {
            counter: self.config.first_counter,
            time: self.config.begin.map(|at| self.begin(at)),
        };
        let zone = self.server_zone.as_ref().map(|it| it.of_table(known)).unwrap_or_default();
        PolledTable {
            horizon: Horizon::default(),
            pause: Duration::MAX,
            blocker: None,
            zone,
            position: known.map_or_else(begin, Position::read),
            origin: known.and_then(|it| it.get(SourceOffsets::ORIGIN)?.as_str()).map(str::to_owned),
            probes: 0,
            partition: Arc::new(partition),
            topic: topic.into(),
            table,
            followed: None,
            shape: None,
            next_at: self.env.now(),
        }
    }

    fn begin(&self, micros: i64) -> i64 {
        match micros {
            ..0 => self.env.clock().wall_ms().saturating_mul(1_000),
            _ => micros,
        }
    }

    /// Other connectors write the name with that of the database before it, or the bare name.
    fn older_offset(&self, table: &TableName) -> Option<&JsonObject> {
        let whole = table.to_string();
        let is_same = |name: &str| {
            name == table.name
                || name.strip_suffix(&whole).is_some_and(|before| before.ends_with('.'))
        };
        let mut offsets = self.offsets.iter();
        let found = offsets.find(|(partition, _)| {
            partition.get("table").and_then(serde_json::Value::as_str).is_some_and(is_same)
        });
        found.map(|(_, offset)| offset)
    }

    /// Finds the tables to read. What is known of those from before stays.
    async fn find_tables(&mut self) -> Result<(), Error> {
        let mut found = tables(&mut self.reader, &self.config).await?;
        self.tables_to_poll
            .retain(|polled| polled.table.as_ref().is_none_or(|table| found.contains(table)));
        found.retain(|table| {
            !self.tables_to_poll.iter().any(|polled| polled.table.as_ref() == Some(table))
        });
        for table in found {
            let name = table.to_string();
            let partition = BTreeMap::from([("protocol", "1"), ("table", &name)]);
            let topic = format!("{}{}", self.config.topic_prefix, table.name);
            let polled = self.polled(Some(table), &partition, topic);
            self.tables_to_poll.push(polled);
        }
        self.list_at = self.env.now() + Duration::from_millis(self.config.tables_interval_ms);
        if self.tables_to_poll.is_empty() {
            Err(Error::Retry("no matching table exists yet".to_owned()))
        } else {
            Ok(())
        }
    }

    async fn find_zone_and_tables(&mut self) -> Result<(), Error> {
        if !self.config.is_zone_set && self.server_zone.is_none() {
            let found = server_zone(&mut self.reader, self.config.address.dialect()).await?;
            if let ServerZone::Known(zone) = &found
                && !zone.is_utc()
            {
                self.config.zone = zone.clone();
                self.reader = Reader::new(&self.env, &self.config.address, zone);
            }
            self.server_zone = Some(found);
        }
        let is_first = self.tables_to_poll.is_empty();
        if self.config.query.is_some() && is_first {
            let partition = BTreeMap::from([("query", "query")]);
            let polled = self.polled(None, &partition, self.config.topic_prefix.clone());
            self.tables_to_poll.push(polled);
        } else if self.config.query.is_none() && (is_first || self.env.now() >= self.list_at) {
            self.find_tables().await?;
        }
        Ok(())
    }

    /// Waits until a table is due, and starts the search for its limit. Returns a checkpoint if its
    /// origin has changed.
    async fn begin_next(&mut self) -> Result<Option<SourceRecord>, Error> {
        self.find_zone_and_tables().await?;
        let due = self.tables_to_poll.iter().enumerate().min_by_key(|(_, polled)| polled.next_at);
        let Some((at, next_at)) = due.map(|(at, polled)| (at, polled.next_at)) else {
            return Ok(None);
        };
        self.env.sleep_until(next_at).await;
        let polled = &mut self.tables_to_poll[at];
        let followed = match &polled.followed {
            Some(followed) => followed.clone(),
            None => followed(&mut self.reader, &self.config, polled.table.as_ref()).await?,
        };
        polled.followed = Some(followed.clone());
        let checkpoint =
            polled.check_origin(&mut self.reader, &self.config, &self.warnings).await?;
        let env = self.env.clone();
        let config = self.config.clone();
        let table = polled.table.clone();
        let position = polled.position;
        let mut horizon = std::mem::take(&mut polled.horizon);
        let unconnected = Reader::new(&env, &config.address, &config.zone);
        let mut reader = std::mem::replace(&mut self.reader, unconnected);
        let running = Box::pin(async move {
            let scan =
                Scan { config: &config, table: table.as_ref(), position, followed: &followed };
            let limit = match config.mode {
                Mode::Bulk => Ok(Limit::default()),
                _ => horizon.advance(&env, &mut reader, &scan).await,
            };
            Found { reader, horizon, limit }
        });
        self.search = Some(Search { polled: at, running });
        Ok(checkpoint)
    }

    /// Waits for the limit that is being searched, and asks for the new rows up to it.
    async fn ask(&mut self) -> Result<(), Error> {
        let Some(Search { polled: at, running }) = &mut self.search else { return Ok(()) };
        let at = *at;
        let Found { reader, horizon, limit } = running.await;
        self.search = None;
        self.reader = reader;
        let polled = &mut self.tables_to_poll[at];
        polled.horizon = horizon;
        let limit = limit?;
        let was_early = polled.pause < Duration::from_millis(self.config.interval_ms);
        polled.pause = self.config.pause(&limit, was_early);
        polled.note_blocker(&limit, self.env.now(), &self.warnings);
        let Some(followed) = &polled.followed else { return Ok(()) };
        let scan = Scan {
            config: &self.config,
            table: polled.table.as_ref(),
            position: polled.position,
            followed,
        };
        self.reader.ask(Query {
            text: scan.query(&limit),
            table: polled.table.clone(),
            rows: self.config.rows,
        });
        self.current = Some(Current { polled: at, held: None });
        Ok(())
    }

    fn shape(&mut self, at: usize, columns: Vec<ResultColumn>) -> Result<(), Error> {
        let polled = &mut self.tables_to_poll[at];
        if polled.shape.as_ref().is_some_and(|shape| *shape.columns == *columns) {
            return Ok(());
        }
        let find = |name: &str| {
            let at = columns.iter().position(|column| column.name == name);
            let at = at.or_else(|| {
                columns.iter().position(|column| column.name.eq_ignore_ascii_case(name))
            });
            at.ok_or_else(|| Error::Failed(format!("the query result has no column {name}")))
        };
        let Some(followed) = &polled.followed else { return Ok(()) };
        let counter =
            if self.config.follows_counter() { Some(find(&followed.counter)?) } else { None };
        let times = if self.config.follows_time() {
            followed.timestamps.iter().map(|name| find(name)).collect::<Result<_, _>>()?
        } else {
            Vec::new()
        };
        let fields = columns.iter().map(|column| {
            let schema = column.form.fitting(self.config.numbers).schema();
            (&*column.name, if column.optional { schema.optional() } else { schema })
        });
        let mut schema = Schema::of_fields(fields);
        if let Some(table) = &polled.table {
            schema = schema.named(&*table.name);
        }
        let (columns, schema) = (columns.into(), Arc::new(schema));
        polled.shape = Some(Shape { columns, schema, counter, times: times.into() });
        Ok(())
    }

    /// Makes records of rows. The last one may be held back.
    fn records(
        &mut self,
        current: &mut Current,
        rows: Vec<Row>,
    ) -> Result<Vec<SourceRecord>, Error> {
        let mut records = Vec::with_capacity(rows.len());
        let Some(shape) = self.tables_to_poll[current.polled].shape.clone() else {
            return Ok(records);
        };
        for row in rows {
            let polled = &mut self.tables_to_poll[current.polled];
            polled.check_zone(&shape, &row)?;
            let position = self.config.position(polled, &shape, &row)?;
            let value = self.config.value(polled, &shape, row)?;
            match (self.config.mode, position.time) {
                (Mode::Timestamp, Some(time)) => {
                    if let Some((value, before)) = current.held.replace((value, time)) {
                        if before != time {
                            polled.position.time = Some(before);
                        }
                        records.push(polled.record(&shape, value, Some(before)));
                    }
                }
                _ => {
                    polled.position = position;
                    records.push(polled.record(&shape, value, position.time));
                }
            }
        }
        Ok(records)
    }

    /// Ends a result: the row that was held back was the last of its time.
    fn end(&mut self, current: Current) -> Vec<SourceRecord> {
        let polled = &mut self.tables_to_poll[current.polled];
        polled.next_at = self.env.now() + polled.pause;
        polled.probes = polled.probes.min(PROBES_MAX - 1);
        let Some(((value, time), shape)) = current.held.zip(polled.shape.clone()) else {
            return Vec::new();
        };
        polled.position.time = Some(time);
        vec![polled.record(&shape, value, Some(time))]
    }
}

impl SourceConfig {
    fn position(&self, polled: &PolledTable, shape: &Shape, row: &Row) -> Result<Position, Error> {
        let text = |at: usize| text(row, at);
        let wrong = |at: usize, what: &str| {
            let (name, value) = (&shape.columns[at].name, text(at).unwrap_or("null"));
            Error::Failed(format!(
                "{}: {name} is {value}, which is not a valid {what}",
                polled.topic
            ))
        };
        let counter = match shape.counter {
            None => None,
            Some(at) => {
                let number = text(at).and_then(|text| text.parse().ok());
                Some(number.ok_or_else(|| wrong(at, "integer"))?)
            }
        };
        let time = match shape.times.iter().find(|at| row[**at].is_some()) {
            None => None,
            Some(at) => {
                let form = shape.columns[*at].form;
                let time = text(*at).and_then(|text| {
                    if form.is_zero_date(text.as_bytes()) {
                        Some(0)
                    } else {
                        form.micros(text, &self.zone)
                    }
                });
                Some(time.ok_or_else(|| wrong(*at, "time"))?)
            }
        };
        Ok(Position { counter, time })
    }

    fn value(&self, polled: &PolledTable, shape: &Shape, row: Row) -> Result<Value, Error> {
        let values = shape.columns.iter().zip(row).map(|(column, bytes)| {
            let bytes = bytes.filter(|bytes| !(column.optional && column.form.is_zero_date(bytes)));
            let Some(bytes) = bytes else { return Ok(Value::Null) };
            column.form.fitting(self.numbers).value(&bytes, &self.zone).ok_or_else(|| {
                let text: String = String::from_utf8_lossy(&bytes).chars().take(100).collect();
                let (topic, name, form) = (&polled.topic, &column.name, column.form);
                Error::Failed(format!("{topic}: {name} is {text:?}, which is not a valid {form:?}"))
            })
        });
        Ok(Value::Struct(values.collect::<Result<_, _>>()?))
    }
}

impl PolledTable {
    fn note_blocker(&mut self, limit: &Limit, now: Instant, warnings: &Warnings) {
        let same = self.blocker.take().filter(|(known, _)| Some(known) == limit.blocker.as_ref());
        self.blocker = same.or_else(|| Some((limit.blocker.clone()?, now)));
        let key = format!("blocked:{}", self.topic);
        match &self.blocker {
            Some((Blocker { name, .. }, since))
                if now.saturating_duration_since(*since) >= BLOCKED_WARNING_AFTER =>
            {
                warnings.set(&key, &format!("new rows for {} wait until {name} ends", self.topic));
            }
            _ => warnings.clear(&key),
        }
    }

    /// Fails at a value that depends on a time zone which is in doubt.
    fn check_zone(&self, shape: &Shape, row: &Row) -> Result<(), Error> {
        let Some(error) = &self.zone.error else { return Ok(()) };
        let is_local = |at: &usize| {
            let form = shape.columns[*at].form;
            (form == ColumnFormat::Timestamp
                || form == ColumnFormat::Date && shape.times.contains(at))
                && text(row, *at)
                    .and_then(parse_timestamp)
                    .is_some_and(|(_, offset)| offset.is_none())
        };
        let Some(at) = (0..shape.columns.len()).find(is_local) else { return Ok(()) };
        let name = &shape.columns[at].name;
        Err(Error::Failed(format!("{}: column {name} has no time zone, and {error}", self.topic)))
    }

    async fn check_origin(
        &mut self,
        reader: &mut Reader,
        config: &SourceConfig,
        warnings: &Warnings,
    ) -> Result<Option<SourceRecord>, Error> {
        let (Mode::Incrementing, Some(table), Some(followed)) =
            (config.mode, &self.table, &self.followed)
        else {
            return Ok(None);
        };
        let key = format!("unchecked:{table}");
        let warn = |reason: &str| {
            let text = format!("cannot check whether table {table} is re-created: {reason}");
            if warnings.set(&key, &text) {
                tracing::warn!("{text}");
            }
        };
        if self.probes >= PROBES_MAX {
            warn(&format!("the query takes too long; add an index on {}", followed.counter));
            return Ok(None);
        }
        let former = self.origin.as_deref().and_then(Origin::parse);
        let mut probe = Probe {
            reader,
            dialect: config.address.dialect(),
            table,
            counter: &followed.counter,
            warnings,
            attempts: &mut self.probes,
        };
        let now = probe.origin().await;
        if now.is_ok() {
            warnings.clear(&key);
        }
        let checked = match (now, &former, self.position.counter) {
            (Ok(Some(now)), Some(former), Some(position)) => {
                probe.check(&now, former, position).await.map(|()| Some(now))
            }
            (Ok(now), ..) => Ok(now),
            (Err(error @ RemoteError::Retriable(_)), ..) => Err(error.into()),
            (Err(error), ..) => {
                warn(&error.to_string());
                Ok(None)
            }
        };
        self.probes = 0;
        let Some(origin) = checked?.filter(|it| Some(it) != former.as_ref()) else {
            return Ok(None);
        };
        self.origin = Some(origin.text());
        let has_read = self.position.counter != config.first_counter;
        Ok(has_read.then(|| SourceRecord::checkpoint(Arc::clone(&self.partition), self.offset())))
    }

    fn offset(&self) -> Arc<JsonObject> {
        let mut offset = self.position.offset();
        offset
            .extend(self.origin.as_deref().map(|it| (SourceOffsets::ORIGIN.to_owned(), it.into())));
        self.zone.add_to(&mut offset);
        Arc::new(offset)
    }

    fn record(&self, shape: &Shape, value: Value, time: Option<i64>) -> SourceRecord {
        SourceRecord {
            record: Record {
                topic: Arc::clone(&self.topic),
                partition: None,
                key: Data::NULL,
                value: Data::new(Arc::clone(&shape.schema), value),
                headers: Vec::new(),
                timestamp: None,
            },
            source_partition: Arc::clone(&self.partition),
            source_offset: self.offset(),
            happened_at: time.map(|micros| micros.div_euclid(1_000)),
            rows: Vec::new(),
        }
    }
}

#[async_trait]
impl SourceTask for Task {
    fn warnings(&self) -> Option<Warnings> {
        Some(self.warnings.clone())
    }

    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        loop {
            if self.current.is_none()
                && self.search.is_none()
                && let Some(checkpoint) = self.begin_next().await?
            {
                return Ok(vec![checkpoint]);
            }
            self.ask().await?;
            let part = self.reader.part().await;
            let Some(mut current) = self.current.take() else { continue };
            let records = match part {
                Part::Columns(columns) => {
                    self.shape(current.polled, columns)?;
                    self.current = Some(current);
                    continue;
                }
                Part::Rows(rows) => {
                    let records = self.records(&mut current, rows)?;
                    self.current = Some(current);
                    records
                }
                Part::End(Ok(())) => self.end(current),
                Part::End(Err(error)) => return Err(error.into()),
            };
            if !records.is_empty() {
                return Ok(records);
            }
        }
    }
}
