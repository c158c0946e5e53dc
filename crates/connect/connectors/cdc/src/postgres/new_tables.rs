//! Notices the tables that join the publication, and queues the read of their earlier rows.
//!
//! Each offset lists the tables of the connector's own publication. A table enters that list in the
//! offset that queues its read. So if the task is killed after `ADD TABLE` and before that offset is
//! stored, the next start finds a table that the list lacks, and reads it. Without any offset, the slot
//! tells which tables are later than the source.

use std::collections::HashSet;
use std::sync::Arc;

use connector::converge::{Step, StepOutcome};

use super::capture::Capture;
use super::catalog::{self, CatalogTable, ReplicaIdentity};
use super::config::Config;
use super::connection::Connection;
use super::error::PgError;
use super::setup::{self, Published};
use super::stream::{Stream, WATCH_INTERVALS};
use crate::converge;
use crate::incremental::{Incremental, NEW_TABLE, PendingTable};
use crate::options::Options;

/// Whether a table has the file, the columns and the primary key with which it was created.
const IS_AS_CREATED: &str = "SELECT FROM pg_class c JOIN pg_index i ON indrelid = c.oid \
    AND indisprimary WHERE c.oid = $1::oid AND relfilenode = c.oid AND relnamespace = \
    (SELECT oid FROM pg_namespace WHERE nspname = $2) AND relname = $3 AND NOT EXISTS \
    (SELECT FROM pg_attribute a WHERE attrelid = c.oid AND NOT a.xmin = i.xmin)";
/// The tables that were added to an existing publication, and created after a slot that has never
/// moved. The system column `ctid` keeps the ID of the transaction that has created its table.
const AFTER_SLOT: &str = "SELECT prrelid FROM pg_publication_rel r JOIN pg_publication p ON \
    p.oid = prpubid JOIN pg_attribute a ON attrelid = prrelid AND attnum = -1 \
    JOIN pg_replication_slots s ON slot_name = $2 \
    WHERE pubname = $1 AND NOT r.xmin = p.xmin AND age(a.xmin) <= age(s.catalog_xmin)";
const INVALID_LIST: &str = "published_tables in the stored offset is not a list of numbers; stop the \
    connector, and remove that key from its offset";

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
        let published = published_list(self.config, &self.capture);
        if !added.is_empty() || published != self.position.published {
            self.position.published = published;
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

/// The list for an offset: each OID as its distance from the one before, which keeps it short.
pub(super) fn published_list(config: &Config, capture: &Capture) -> Option<Arc<str>> {
    let oids = capture.added.as_ref().filter(|_| !config.options.is_copy)?;
    let previous = std::iter::once(&0).chain(oids);
    let distances = oids.iter().zip(previous).map(|(oid, previous)| (oid - previous).to_string());
    Some(Vec::from_iter(distances).join(",").into())
}

/// Returns the tables that need a first read at a start: those that it has just published, and those
/// that were published after the offset with the [list](published_list) `stored`.
pub(super) async fn unread_at_start(
    connection: &mut Connection,
    config: &Config,
    published: &Published,
    stored: Option<&str>,
) -> Result<Vec<CatalogTable>, PgError> {
    let mut unread = published.added.clone();
    let Some((stored, now)) = stored.zip(published.capture.added.as_ref()) else {
        return Ok(unread);
    };
    let mut lacked: HashSet<u32> = now.iter().copied().collect();
    let mut oid = 0_u32;
    for distance in stored.split_terminator(',') {
        let next = distance.parse().ok().and_then(|distance| oid.checked_add(distance));
        oid = next.ok_or_else(|| PgError::Value(INVALID_LIST.to_owned()))?;
        lacked.remove(&oid);
    }
    for table in &unread {
        lacked.remove(&table.oid);
    }
    unread.extend(setup::unread_tables(connection, config, &published.capture, &lacked).await?);
    Ok(unread)
}

/// For a source without a snapshot that has a slot, but was killed before its first offset: queues the
/// first read of the tables that were created since. Returns the queue as an offset has it.
pub(super) async fn queue_without_offset(
    connection: &mut Connection,
    config: &Config,
    capture: &Capture,
) -> Result<Option<Arc<str>>, PgError> {
    let options = &config.options;
    if capture.added.is_none() {
        return Ok(None);
    }
    let rows = connection.query(AFTER_SLOT, &[&config.publication, &config.slot]).await?;
    let later = rows.iter().map(|row| catalog::number(row, 0)).collect::<Result<_, _>>()?;
    let unread = setup::unread_tables(connection, config, capture, &later).await?;
    let mut incremental = Incremental::restore(None, &options.log);
    for path in queue_snapshots(options, &mut incremental, &unread) {
        converge::queue_load(options, &mut incremental, path);
    }
    Ok(incremental.state())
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
