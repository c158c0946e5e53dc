//! What every database has to do for a task.

use std::collections::HashSet;

use async_trait::async_trait;
use connector_io::Error as RemoteError;
use env::Env;

use crate::address::Address;
use crate::dialect::Dialect;
use crate::logical_type::Cell;
use crate::mysql::Mysql;
use crate::postgres::Postgres;
use crate::source::{PartSender, Query};
use crate::sqlite::Sqlite;
use crate::table::{ExistingColumn, TableName};
use crate::zone::Zone;

/// What happens to rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Operation {
    Insert,
    Upsert,
    Update,
    Delete,
}

/// Rows for one statement.
#[derive(Debug)]
pub(crate) struct Rows<'a> {
    pub(crate) verb: Operation,
    pub(crate) table: &'a TableName,
    pub(crate) columns: &'a [&'a ExistingColumn],
    /// The first columns are the primary key.
    pub(crate) keys: usize,
    pub(crate) cells: &'a [&'a [Cell]],
}

/// A connection to a database.
#[async_trait]
pub(crate) trait Database: Send {
    /// Returns the columns of a table; none if there is no such table.
    async fn columns(&mut self, table: &TableName) -> Result<Vec<ExistingColumn>, RemoteError>;

    /// Runs a statement without values.
    async fn execute(&mut self, statement: &str) -> Result<(), RemoteError>;

    /// Writes rows.
    async fn write(&mut self, rows: &Rows<'_>) -> Result<(), RemoteError>;

    /// Sends the columns of a query's result, and then its rows.
    async fn read(&mut self, query: &Query, result: PartSender) -> Result<(), RemoteError>;

    /// The version, for people.
    async fn version(&mut self) -> Result<String, RemoteError>;

    /// Returns what the user may not do with a table that is there, or with a new one.
    async fn missing_privileges(
        &mut self,
        table: &TableName,
        exists: bool,
    ) -> Result<Option<String>, RemoteError>;

    async fn close(&mut self);
}

/// Connects to a database; times without a zone are those of `zone`.
pub(crate) async fn connect(
    env: &Env,
    address: &Address,
    zone: &Zone,
) -> Result<Box<dyn Database>, RemoteError> {
    Ok(match address {
        Address::Postgres(server) => Box::new(Postgres::connect(env, server, zone).await?),
        Address::Mysql(server) => Box::new(Mysql::connect(server, zone).await?),
        Address::Sqlite(path) => Box::new(Sqlite::open(env, path).await?),
    })
}

impl Address {
    pub(crate) fn dialect(&self) -> Dialect {
        match self {
            Address::Postgres(_) => Dialect::Postgres,
            Address::Mysql(_) => Dialect::Mysql,
            Address::Sqlite(_) => Dialect::Sqlite,
        }
    }
}

impl Cell {
    /// About how many bytes it takes in a statement.
    pub(crate) fn size(&self) -> usize {
        match self {
            Cell::Text(text) => text.len(),
            Cell::Bytes(bytes) => bytes.len(),
            Cell::Decimal(text) => text.len(),
            Cell::Array(cells) => cells.iter().map(Cell::size).sum::<usize>() + 8,
            _ => 8,
        }
    }
}

/// Of rows with the same key keeps the last, in the order of the last ones.
pub(crate) fn last_of_each_key(rows: Vec<&[Cell]>, keys: usize) -> Vec<&[Cell]> {
    if keys == 0 || rows.len() < 2 {
        return rows;
    }
    let mut seen = HashSet::with_capacity(rows.len());
    let mut kept: Vec<_> =
        rows.into_iter().rev().filter(|row| seen.insert(key(&row[..keys]))).collect();
    kept.reverse();
    kept
}

/// A text that is the same for the same key alone.
pub(crate) fn key(cells: &[Cell]) -> String {
    match cells {
        [Cell::Integer(number)] => number.to_string(),
        _ => format!("{cells:?}"),
    }
}
