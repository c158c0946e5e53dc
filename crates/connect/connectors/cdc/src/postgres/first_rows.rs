//! Keeps the stream from repeating the rows that the first read of a new table has sent.
//!
//! A table is published before it is read, so a row that is inserted in between is both read and
//! streamed. Where rows are messages, such an insert is skipped. Nothing of this is stored: after a
//! restart it is sent twice, and never lost.

use std::collections::HashMap;

use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;

use super::capture::CapturedTable;
use super::catalog;
use super::config::Config;
use super::connection::Connection;
use super::error::PgError;
use super::pgoutput::{Cell, Change, OldRow};
use super::quote;

/// How many of a table's newest rows are remembered.
const ROWS_MAX: usize = 100_000;

type Digest = [u8; 32];

#[derive(Debug, Default)]
pub(crate) struct FirstRows {
    /// The rows that were read, by the OID of their table.
    tables: HashMap<u32, ReadRows>,
    /// The transaction whose changes come now.
    xid: u32,
}

#[derive(Debug)]
struct ReadRows {
    /// The read has seen no transaction that commits from here on.
    end_lsn: u64,
    /// The positions of the primary key's columns in a message. Without one, a row is its own key.
    key: Option<Vec<usize>>,
    /// By the digest of their key.
    rows: HashMap<Digest, Vec<ReadRow>>,
}

#[derive(Debug)]
struct ReadRow {
    digest: Digest,
    /// The transaction that has written it.
    xmin: u32,
}

impl ReadRows {
    fn key_digest(&self, cells: &[Option<&Bytes>]) -> Digest {
        match &self.key {
            Some(key) => digest(key.iter().map(|at| cells.get(*at).copied().flatten())),
            None => digest(cells.iter().copied()),
        }
    }

    /// Removes the row of an insert, and returns whether it was there.
    fn take(&mut self, cells: &[Option<&Bytes>], xid: u32) -> bool {
        let (key, has_key) = (self.key_digest(cells), self.key.is_some());
        let Some(rows) = self.rows.get_mut(&key) else { return false };
        let digest = digest(cells.iter().copied());
        // Without a key, an equal row of another transaction is another message.
        let found = rows.iter().position(|it| it.digest == digest && (has_key || it.xmin == xid));
        found.map(|at| rows.swap_remove(at)).is_some()
    }

    /// An equal row may be inserted after this one is updated or deleted, and must then follow that.
    fn forget(&mut self, cells: &[Cell], is_complete: bool) {
        let texts = texts(cells);
        let is_known = match &self.key {
            Some(key) => key.iter().all(|at| texts.get(*at).is_some_and(Option::is_some)),
            None => is_complete,
        };
        if is_known {
            let key = self.key_digest(&texts);
            self.rows.remove(&key);
        } else {
            self.rows.clear();
        }
    }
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
        // A statement may leave rows out.
        let has_statement =
            config.options.statements.iter().any(|(it, _)| it.eq_ignore_ascii_case(&name));
        if config.options.converge.is_enabled || has_statement {
            return Ok(());
        }
        let mut columns = catalog::columns(connection, table.oid).await?;
        columns.retain(|column| captured.columns.has(column));
        let key = catalog::key(connection, table.oid).await?.columns;
        let key = key.iter().map(|name| columns.iter().position(|column| column.name == *name));
        let key = key.collect::<Option<_>>().filter(|_| table.has_primary_key);
        let mut read = ReadRows { end_lsn, key, rows: HashMap::new() };
        let names = String::from_iter(columns.iter().map(|it| quote::name(&it.name) + ", "));
        let query =
            format!("SELECT {names}xmin FROM {} ORDER BY age(xmin) LIMIT {ROWS_MAX}", table.rows());
        connection.begin_query(&query, &[]).await?;
        while let Some(row) = connection.next_row().await? {
            let xmin = catalog::number(&row, columns.len())?;
            let cells = Vec::from_iter(row.iter().take(columns.len()).map(Option::as_ref));
            let key = read.key_digest(&cells);
            read.rows
                .entry(key)
                .or_default()
                .push(ReadRow { digest: digest(cells.into_iter()), xmin });
        }
        self.tables.insert(table.oid, read);
        Ok(())
    }

    /// Returns whether a change inserts a row that was read. It has to see every change.
    pub(super) fn repeats(&mut self, change: &Change) -> bool {
        if self.tables.is_empty() {
            return false;
        }
        match change {
            Change::Insert { relation, new } => {
                let read = self.tables.get_mut(relation);
                return read.is_some_and(|read| read.take(&texts(new), self.xid));
            }
            Change::Begin { commit_lsn, xid, .. } => {
                self.xid = *xid;
                self.tables.retain(|_, read| *commit_lsn < read.end_lsn);
            }
            Change::Update { relation, old: None, new } => self.forget(*relation, new, false),
            Change::Update { relation, old: Some(old), .. } | Change::Delete { relation, old } => {
                let OldRow { cells, complete } = old;
                self.forget(*relation, cells, *complete);
            }
            Change::Truncate { relations } => self.tables.retain(|oid, _| !relations.contains(oid)),
            _ => {}
        }
        false
    }

    fn forget(&mut self, relation: u32, cells: &[Cell], is_complete: bool) {
        if let Some(read) = self.tables.get_mut(&relation) {
            read.forget(cells, is_complete);
        }
    }
}

fn texts(cells: &[Cell]) -> Vec<Option<&Bytes>> {
    let texts = cells.iter().map(|cell| match cell {
        Cell::Text(text) => Some(text),
        Cell::Null | Cell::Unchanged => None,
    });
    texts.collect()
}

fn digest<'a>(cells: impl Iterator<Item = Option<&'a Bytes>>) -> Digest {
    let mut context = Context::new(&SHA256);
    for cell in cells {
        context.update(&cell.map_or(usize::MAX, Bytes::len).to_be_bytes());
        context.update(cell.map_or(&[][..], |text| text));
    }
    let mut digest = [0; 32];
    digest.copy_from_slice(context.finish().as_ref());
    digest
}
