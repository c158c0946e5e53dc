//! Runs the plans of [`iceberg::maintenance`] between a table's commits.
//!
//! A step may be dropped or fail at any point. That leaves only unused files, which are later
//! deleted as orphans.

mod cleanup;
mod compaction;
#[cfg(test)]
mod tests;

use client_core::BoxFuture;

use self::cleanup::Cleanup;
use self::compaction::Compaction;
use crate::error::Error;
use crate::table::Table;

const DAY_MS: i64 = 86_400_000;

/// Small files are read and deleted this many at a time, since each request is mostly latency.
const CONCURRENT_REQUESTS: usize = 16;

/// The maintenance of one table.
#[derive(Default)]
pub(crate) struct Maintenance {
    compaction: Compaction,
    cleanup: Cleanup,
}

impl Maintenance {
    /// Does a bounded amount of work, and returns whether there may be more.
    pub(crate) fn step<'a>(
        &'a mut self,
        table: &'a mut Table,
        retention_ms: i64,
        memory_bytes: usize,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            // Both get their turn, so that neither a backlog nor a failure starves the other.
            let cleanup = self.cleanup.step(table, retention_ms).await;
            let compaction = self.compaction.step(table, memory_bytes).await;
            Ok(compaction? | cleanup?)
        })
    }
}

fn now_ms(table: &Table) -> i64 {
    table.lake.env.clock().wall_ms()
}
