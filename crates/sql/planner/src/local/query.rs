//! A local query while it runs.

use std::sync::Arc;

use parking_lot::Mutex;
use sql_syntax::SourceKind;
use streams_core::{
    Error, ErrorKind, ErrorResponse, Header, Prepared, RawRecord, TaskConfig, TaskCounters,
};

use super::driver::{Driver, MEMORY_LIMIT};
use super::output::Results;
use super::{InputRecord, LocalPlan};
use crate::run::Row;
use crate::settings::FAIL_ON_DESERIALIZATION;
use crate::{Hooks, ResultRow, RunError, Source};

pub struct LocalQuery {
    driver: Driver,
    results: Arc<Mutex<Results>>,
    sources: Vec<Arc<Source>>,
    drops_null_keys: bool,
    empty_row: Option<Row>,
    idle_timeout_ms: Option<i64>,
    /// The wall-clock time since which there was no input, and the stream time then.
    idle_since: Option<(i64, i64)>,
}

/// A decoded record.
pub struct Event {
    record: Prepared,
    is_of_stream: bool,
}

impl Event {
    /// Process the smallest first: by event time, and a table's row before a stream's.
    pub fn order(&self) -> (i64, bool) {
        (self.record.timestamp(), self.is_of_stream)
    }
}

impl LocalPlan {
    /// A push query merges the updates of a table in `cache_bytes` until it is flushed.
    ///
    /// # Errors
    /// The topology cannot be built.
    pub fn start(
        &self,
        hooks: &Hooks,
        cache_bytes: usize,
        now_ms: i64,
    ) -> Result<LocalQuery, crate::Error> {
        let mut merger = self.merger.clone();
        merger.set_account(&hooks.memory);
        let results = Results::new(merger);
        let topology = self.topology(hooks, Arc::clone(&results))?;
        let fails = self.options.fails_on_deserialization;
        let response = if fails { ErrorResponse::Fail } else { ErrorResponse::Continue };
        let mut config = TaskConfig {
            deserialization_handler: Arc::new(response),
            late_record_listener: Some(hooks.late_record_listener()),
            // Unmatched records wait for their grace period, and are emitted as stream time passes it.
            outer_join_emit_interval_ms: 1,
            ..TaskConfig::default()
        };
        if !self.bounded {
            config.cache_max_bytes = cache_bytes.min(self.merger.bytes_max / 4);
        }
        let mut driver = Driver::new(&topology, config, now_ms)
            .map_err(|error| crate::Error::Rejected(error.to_string()))?;
        driver.set_memory_limit(self.merger.bytes_max);
        let sources = self.root.sources();
        Ok(LocalQuery {
            driver,
            results,
            // ksqlDB drops records without a key in scalable push queries only.
            drops_null_keys: self.scalable && sources[0].key_count() > 0,
            sources,
            empty_row: self.empty_row.clone(),
            idle_timeout_ms: self.options.idle_timeout_ms,
            idle_since: None,
        })
    }
}

impl LocalQuery {
    /// Decodes a record. Returns `None` if it is skipped.
    ///
    /// # Errors
    /// The query failed.
    pub fn decode(&mut self, record: InputRecord) -> Result<Option<Event>, RunError> {
        let InputRecord { topic, partition, offset, timestamp, key, value, headers } = record;
        if self.limit_reached() || (self.drops_null_keys && key.is_none()) {
            return Ok(None);
        }
        let headers = headers.into_iter().map(|(key, value)| Header { key, value }).collect();
        let raw = RawRecord { offset, timestamp, key, value, headers };
        let record =
            self.driver.prepare(&topic, partition, raw).map_err(|error| self.failure(error))?;
        let is_of_stream =
            self.sources.iter().any(|it| it.kind == SourceKind::Stream && *it.topic == *topic);
        Ok(record.map(|record| Event { record, is_of_stream }))
    }

    /// Processes a record, and appends its results to `out`.
    ///
    /// # Errors
    /// The query failed, or needs more than `ksql.query.transient.state.max.bytes`.
    pub fn process(&mut self, event: Event, out: &mut Vec<ResultRow>) -> Result<(), RunError> {
        self.idle_since = None;
        self.run(out, |driver| driver.process(event.record))
    }

    /// Appends the merged updates.
    ///
    /// # Errors
    /// As [`Self::process`].
    pub fn flush(&mut self, out: &mut Vec<ResultRow>) -> Result<(), RunError> {
        self.run(out, Driver::flush)
    }

    /// Tells it that all input is read at this time. After the idle timeout, that closes windows.
    ///
    /// # Errors
    /// As [`Self::process`].
    pub fn tick(&mut self, now_ms: i64, out: &mut Vec<ResultRow>) -> Result<(), RunError> {
        self.driver.now_ms = self.driver.now_ms.max(now_ms);
        self.flush(out)?;
        let (since, time) =
            *self.idle_since.get_or_insert_with(|| (now_ms, self.driver.task.stream_time()));
        let idle = now_ms.saturating_sub(since);
        if time >= 0 && self.idle_timeout_ms.is_some_and(|timeout| idle >= timeout) {
            self.run(out, |driver| driver.advance_stream_time(time.saturating_add(idle)))?;
        }
        Ok(())
    }

    /// Appends the rows that an aggregation or ORDER BY held back.
    ///
    /// # Errors
    /// There were records, but none could be read: an empty result would hide a wrong format.
    pub fn finish(&mut self, out: &mut Vec<ResultRow>) -> Result<(), RunError> {
        let task = &mut self.driver.task;
        let TaskCounters { processed, deserialization_errors: skipped, .. } = *task.counters();
        if let Some(first) = task.take_skipped().first().filter(|_| processed == 0) {
            return Err(RunError(format!(
                "None of the {skipped} records could be read. Check the stream's formats and columns. The first error: {first}"
            )));
        }
        self.flush(out)?;
        self.results.lock().finish(self.empty_row.take(), out);
        Ok(())
    }

    pub fn limit_reached(&self) -> bool {
        self.results.lock().merger.is_done()
    }

    fn run(
        &mut self,
        out: &mut Vec<ResultRow>,
        step: impl FnOnce(&mut Driver) -> Result<(), Error>,
    ) -> Result<(), RunError> {
        if let Err(error) = step(&mut self.driver)
            && !self.limit_reached()
        {
            return Err(self.failure(error));
        }
        let mut results = self.results.lock();
        results.take(out);
        if results.merger.is_done() {
            return Ok(());
        }
        results.store_bytes = self.driver.task.memory_bytes();
        self.driver.set_memory_limit(results.check()? + results.store_bytes);
        Ok(())
    }

    fn failure(&self, error: Error) -> RunError {
        match error.kind() {
            ErrorKind::Store if error.message().contains(MEMORY_LIMIT) => {
                self.results.lock().merger.exceeded()
            }
            ErrorKind::Deserialization if self.sources.iter().any(|it| it.value.is_guessed) => {
                RunError(format!(
                    "A record does not fit the columns that were inferred for the topic: {error}. \
                 Select only columns that fit, declare a stream with the right ones, or SET '{}'='false' to skip such records.",
                    FAIL_ON_DESERIALIZATION.name
                ))
            }
            ErrorKind::Deserialization => RunError(format!(
                "{error}. SET '{}'='false' to skip such records.",
                FAIL_ON_DESERIALIZATION.name
            )),
            _ => error.into(),
        }
    }
}
