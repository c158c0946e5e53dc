//! Runs the plans of [`iceberg::maintenance`] between a table's commits.
//!
//! A step may be dropped or fail at any point. That leaves only unused files, which are later
//! deleted as orphans.

mod cleanup;
mod compaction;
mod erasure;
mod fractions;
mod merge;
mod retention;
#[cfg(test)]
mod tests;
mod usage;

use std::sync::Arc;

use client_core::BoxFuture;
use env::Instant;
use iceberg::maintenance::Erasure;
use tokio::sync::Mutex;

use self::cleanup::Cleanup;
use self::compaction::Compaction;
use self::erasure::{Audit, deletes_rows, drop_entries};
use self::fractions::Fractions;
use self::retention::Retention;
use self::usage::Usage;
use crate::error::Error;
use crate::table::Table;

const DAY_MS: i64 = 86_400_000;
const UNMAINTAINED: &str = "the table has iceberg.maintenance.enable=false, so maintain it, or set \
    iceberg.erasure.delay.ms=-1";

/// Small files are read and deleted this many at a time, since each request is mostly latency.
const CONCURRENT_REQUESTS: usize = 16;

/// The time between two commits in which a table's records wait for its maintenance.
pub(crate) struct Turn<'a> {
    /// `iceberg.maintenance.enable`.
    pub(crate) is_enabled: bool,
    /// Of snapshots.
    pub(crate) retention_ms: i64,
    /// Negative if it is unlimited.
    pub(crate) row_retention_ms: i64,
    pub(crate) erasure: Option<Erasure>,
    /// A compaction that is not ready by then goes on beside the writer.
    pub(crate) deadline: Instant,
    pub(crate) memory_bytes: usize,
    /// Held by the compaction that uses `memory_bytes`.
    pub(crate) lock: &'a Arc<Mutex<()>>,
    /// Tells the user of a problem that is no failure.
    pub(crate) warn: &'a (dyn Fn(&str) + Sync),
}

/// The maintenance of one table.
#[derive(Default)]
pub(crate) struct Maintenance {
    compaction: Compaction,
    cleanup: Cleanup,
    retention: Retention,
    audit: Audit,
    usage: Usage,
    fractions: Fractions,
}

impl Maintenance {
    /// Does a bounded amount of work, and returns whether there may be more.
    pub(crate) fn step<'a>(
        &'a mut self,
        table: &'a mut Table,
        turn: &'a Turn<'_>,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            // Each part gets its turn, so that neither a backlog nor a failure starves the others.
            let mut results = vec![self.retention.step(table, turn).await];
            let open_ms = self.compaction.copying_since_ms().unwrap_or(i64::MAX);
            let is_built_in = table.metadata.created_ms(&table.metadata_location).is_some();
            if turn.is_enabled {
                results.push(self.cleanup.step(table, turn, open_ms).await);
                // A compaction would have to keep the row IDs of format version 3.
                if table.metadata.next_row_id.is_some() {
                    self.compaction = Compaction::default();
                } else {
                    results.push(self.compaction.step(table, turn).await);
                }
                results.push(drop_entries(table, turn).await);
            } else if is_built_in {
                // No other program can write to the built-in catalog. Without this, its metadata
                // files would grow with the square of the commits.
                let keep_all = Turn { retention_ms: i64::MAX, erasure: None, ..*turn };
                results.push(self.cleanup.step(table, &keep_all, open_ms).await);
            }
            let has_more = results.contains(&Ok(true));
            if turn.is_enabled || is_built_in {
                results.push(self.usage.step(table, turn, has_more).await.map(|()| false));
            }
            results.push(self.fractions.step(table).await.map(|()| false));
            results.into_iter().find(Result::is_err).unwrap_or(Ok(has_more))
        })
    }

    /// Says why deleted or expired rows outlast their deadline.
    pub(crate) fn overdue(&mut self, table: &Table, turn: &Turn<'_>) -> Option<String> {
        if let Some(error) = &self.retention.failure {
            return Some(format!("expired rows are not deleted: {error}"));
        }
        let erasure = turn.erasure.filter(|_| deletes_rows(table, turn))?;
        if !turn.is_enabled {
            return self.audit.check(table, turn).map(|reason| format!("{reason}; {UNMAINTAINED}"));
        }
        self.audit.check(table, turn).or_else(|| {
            let (since_ms, error) = self.cleanup.failure.as_ref()?;
            let is_late = now_ms(table) - since_ms > erasure.slack_ms();
            is_late.then(|| format!("unused files are not deleted: {error}"))
        })
    }

    /// Like [`Self::overdue`], for a table that gets no steps. It changes nothing.
    pub(crate) async fn inspect(
        &mut self,
        table: &Table,
        turn: &Turn<'_>,
    ) -> Result<Option<String>, Error> {
        if self.retention.is_late(table, turn).await? {
            return Ok(Some("expired rows are not deleted".to_owned()));
        }
        Ok(self.overdue(table, turn))
    }

    /// See [`iceberg_rows::may_hide_fractions`].
    pub(crate) fn may_hide_fractions(&self) -> bool {
        self.fractions.are_found()
    }

    /// The size of all files in the table's location, when it was last listed.
    pub(crate) fn stored_bytes(&self) -> Option<u64> {
        self.usage.bytes
    }
}

fn now_ms(table: &Table) -> i64 {
    table.lake.env.clock().wall_ms()
}
