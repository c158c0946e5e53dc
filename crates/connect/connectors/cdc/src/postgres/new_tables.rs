//! Notices the tables that join the publication, and queues the read of their earlier rows.

use super::catalog::{CatalogTable, ReplicaIdentity};
use super::error::PgError;
use super::setup;
use super::stream::{Stream, WATCH_INTERVALS};
use crate::incremental::{Incremental, NEW_TABLE, PendingTable};
use crate::options::Options;

impl Stream<'_> {
    /// A copy is told of its new tables. Any other connector has to look for them.
    pub(super) fn watch_intervals(&self) -> u32 {
        if self.config.options.is_copy && !self.drift.waits_to_publish {
            WATCH_INTERVALS
        } else {
            1
        }
    }

    /// Checks the publication, and queues a snapshot of the tables that were just added to it.
    pub(super) async fn watch(&mut self) -> Result<(), PgError> {
        let added = if self.config.options.is_copy {
            Box::pin(self.follow_rule()).await?
        } else {
            setup::watch(self.queries, self.config, &mut self.capture).await?
        };
        super::warnings::report(self.config, &self.capture);
        Box::pin(super::excluded::watch(self.queries, self.config)).await?;
        if !added.is_empty() {
            let compared = queue_snapshots(&self.config.options, &mut self.incremental, &added);
            for path in compared {
                self.invalidate(path);
                self.drift.look_again();
            }
            self.position.incremental = self.incremental.state();
            self.store_position().await;
        }
        Ok(())
    }
}

/// Queues a first read of tables whose earlier rows were not published. Returns those that are left to
/// the next comparison of the shapes, which would otherwise load a new table for a second time.
pub(super) fn queue_snapshots(
    options: &Options,
    incremental: &mut Incremental,
    tables: &[CatalogTable],
) -> Vec<[String; 2]> {
    let mut compared = Vec::new();
    for table in tables {
        tracing::info!("added {} to the publication; taking a snapshot of it", table.name());
        let has_key = table.has_primary_key || matches!(table.identity, ReplicaIdentity::Index(_));
        if !options.is_copy && has_key && crate::converge::reads_again(options, &table.name()) {
            compared.push(table.path());
        } else {
            incremental.block(PendingTable::new(NEW_TABLE, table.path()));
        }
    }
    compared
}
