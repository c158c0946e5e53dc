//! Keeps the stream from repeating the rows that the first read of a new table has sent.
//!
//! A table is published before it is read, so a row that is inserted in between is both read and
//! streamed. Where rows are messages, such an insert is skipped. Nothing of this is stored: after a
//! restart it is sent twice, and never lost.

use std::collections::{HashMap, HashSet};

use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;

use super::capture::CapturedTable;
use super::catalog;
use super::config::Config;
use super::connection::Connection;
use super::error::PgError;
use super::pgoutput::{Cell, Change};
use super::quote;

/// How many of a table's newest rows are remembered.
const ROWS_MAX: usize = 100_000;

/// The rows that were read, by the OID of their table.
#[derive(Debug, Default)]
pub(crate) struct FirstRows(HashMap<u32, ReadRows>);

#[derive(Debug)]
struct ReadRows {
    /// The read has seen no transaction that commits from here on.
    end_lsn: u64,
    digests: HashSet<[u8; 32]>,
}

impl FirstRows {
    /// Remembers a table's rows. It must run in the transaction that has read them.
    pub(super) async fn note(
        &mut self,
        connection: &mut Connection,
        config: &Config,
        captured: &CapturedTable,
        end_lsn: u64,
    ) -> Result<(), PgError> {
        let table = &captured.table;
        let name = table.name();
        // A statement may leave rows out, and without a key an equal row may be another one.
        let has_statement =
            config.options.statements.iter().any(|(it, _)| it.eq_ignore_ascii_case(&name));
        if config.options.converge.is_enabled || has_statement || !table.has_primary_key {
            return Ok(());
        }
        let columns = catalog::columns(connection, table.oid).await?;
        let sent = columns.iter().filter(|column| captured.columns.has(column));
        let names = Vec::from_iter(sent.map(|column| quote::name(&column.name))).join(", ");
        let query =
            format!("SELECT {names} FROM {} ORDER BY age(xmin) LIMIT {ROWS_MAX}", table.rows());
        let mut digests = HashSet::new();
        connection.begin_query(&query, &[]).await?;
        while let Some(row) = connection.next_row().await? {
            digests.insert(digest(row.iter().map(Option::as_ref)));
        }
        self.0.insert(table.oid, ReadRows { end_lsn, digests });
        Ok(())
    }

    /// Returns whether a change inserts a row that was read. It has to see every change.
    pub(super) fn repeats(&mut self, change: &Change) -> bool {
        if self.0.is_empty() {
            return false;
        }
        match change {
            Change::Insert { relation, new } => {
                let cells = new.iter().map(|cell| match cell {
                    Cell::Text(text) => Some(text),
                    Cell::Null | Cell::Unchanged => None,
                });
                let read = self.0.get_mut(relation);
                return read.is_some_and(|read| read.digests.remove(&digest(cells)));
            }
            Change::Begin { commit_lsn, .. } => self.0.retain(|_, read| *commit_lsn < read.end_lsn),
            // An equal row may be inserted after its delete, and must then follow that.
            Change::Update { relation, .. } | Change::Delete { relation, .. } => {
                self.0.remove(relation);
            }
            Change::Truncate { relations } => self.0.retain(|oid, _| !relations.contains(oid)),
            _ => {}
        }
        false
    }
}

fn digest<'a>(cells: impl Iterator<Item = Option<&'a Bytes>>) -> [u8; 32] {
    let mut context = Context::new(&SHA256);
    for cell in cells {
        context.update(&cell.map_or(usize::MAX, Bytes::len).to_be_bytes());
        context.update(cell.map_or(&[][..], |text| text));
    }
    let mut digest = [0; 32];
    digest.copy_from_slice(context.finish().as_ref());
    digest
}
