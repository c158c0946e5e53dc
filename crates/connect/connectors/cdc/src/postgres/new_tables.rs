//! Notices the tables that join the publication, and queues the read of their earlier rows.

use std::sync::Arc;

use connector::converge::{Step, StepOutcome};

use super::catalog::{CatalogTable, ReplicaIdentity};
use super::error::PgError;
use super::setup;
use super::stream::{Stream, WATCH_INTERVALS};
use crate::converge;
use crate::incremental::{Incremental, NEW_TABLE, PendingTable};
use crate::options::Options;

/// Whether a table has the file, the columns and the primary key with which it was created.
const IS_AS_CREATED: &str = "SELECT FROM pg_class c JOIN pg_index i ON indrelid = c.oid \
    AND indisprimary WHERE c.oid = $1::oid AND relfilenode = c.oid AND relnamespace = \
    (SELECT oid FROM pg_namespace WHERE nspname = $2) AND relname = $3 AND NOT EXISTS \
    (SELECT FROM pg_attribute a WHERE attrelid = c.oid AND NOT a.xmin = i.xmin)";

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

    /// Precedes the changes of a table that has no shape yet.
    pub(super) async fn note_first_writer(&mut self, path: &[String; 2], oid: u32) {
        if !self.drift.first_writers.contains_key(path) && self.has_empty_topic(path).await {
            self.drift.first_writers.insert(path.clone(), oid);
        }
    }

    /// Queues the load of a table that had no shape. It reads the topic only if that can have stale
    /// keys, so a new table alone does not make the producer need `READ`.
    pub(super) async fn load_new_table(&mut self, path: [String; 2]) -> Result<(), PgError> {
        let is_current = match self.drift.first_writers.remove(&path) {
            _ if self.incremental.is_pending(&path) => false,
            Some(oid) => {
                let oid = oid.to_string();
                !self.queries.query(IS_AS_CREATED, &[&oid, &path[0], &path[1]]).await?.is_empty()
            }
            None => {
                self.config.options.converge.run(self.out, Step::Flush).await;
                self.has_empty_topic(&path).await
            }
        };
        if is_current {
            crate::parking::queued(&self.config.options, &path);
            self.incremental.block_instead(crate::load::without_sweep(path));
            self.position.incremental = self.incremental.state();
        } else {
            self.table_changed(path);
        }
        Ok(())
    }

    /// Always false for a copy, which may read its topics, and if a transform may choose the topic.
    async fn has_empty_topic(&mut self, path: &[String; 2]) -> bool {
        let options = &self.config.options;
        let check = Step::Check(Arc::from([converge::topic(options, path)]));
        !options.is_copy
            && !options.converge.may_route
            && options.converge.run(self.out, check).await == StepOutcome::Clean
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
        if !options.is_copy && has_key && converge::reads_again(options, &table.name()) {
            compared.push(table.path());
        } else {
            incremental.block(PendingTable::new(NEW_TABLE, table.path()));
        }
    }
    compared
}
