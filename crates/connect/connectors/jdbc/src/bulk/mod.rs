//! Writes new rows with PostgreSQL's `COPY`, which costs a fraction of an `INSERT`: those of a plain
//! insert, and those of a database copy's load.
//!
//! `COPY` is an attempt under a savepoint. Whenever it fails, the ordinary statement decides, and so has
//! all errors. The target of a copy may also have such rows already, after a crash or when a table is
//! loaded again. The first row goes ahead as an ordinary statement. That takes the lock, proves the
//! privileges and an upsert's unique key, without which a repeated row would be stored twice, and keeps
//! most attempts that would fail out of the server's log.

mod binary;
mod text;

use std::collections::HashMap;
use std::pin::pin;

use bytes::Bytes;
use connector_io::Error as RemoteError;
use futures_util::SinkExt as _;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error, SimpleQueryMessage, SimpleQueryRow};

use crate::database::{Operation, Rows};
use crate::dialect::Dialect;
use crate::postgres::{classify, execute};

const SQL: Dialect = Dialect::Postgres;
/// Fewer rows do not pay for the additional round trips.
const ROWS_MIN: usize = 400;
/// Wide rows pay sooner, and a batch has fewer of them.
const CELLS_MIN: usize = 4_000;
const UNDO: &str = "ROLLBACK TO bulk; RELEASE bulk";

/// What a task knows of its target. It outlasts a connection, since a refusal costs the connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Support {
    /// A proxy, or another database with PostgreSQL's protocol, may accept `INSERT` alone.
    refuses_copy: bool,
}

impl Support {
    /// The error makes the task drop its connection.
    fn refused(&mut self, error: &RemoteError) -> RemoteError {
        self.refuses_copy = true;
        RemoteError::Retriable(error.to_string())
    }

    /// Takes the failure of a query that every PostgreSQL can run.
    fn unless_outage(&mut self, error: RemoteError) -> RemoteError {
        if matches!(error, RemoteError::Retriable(_)) { error } else { self.refused(&error) }
    }
}

/// Returns whether the rows were written in the open transaction. If not, nothing was.
pub(crate) async fn insert(
    client: &Client,
    rows: &Rows<'_>,
    support: &mut Support,
) -> Result<bool, RemoteError> {
    let count = rows.cells.len();
    if (count < ROWS_MIN && count * rows.columns.len() < CELLS_MIN) || support.refuses_copy {
        return Ok(false);
    }
    let table = SQL.table(rows.table);
    let begun = query(client, &begin(&table, rows.verb)).await;
    let is_suitable = !begun.map_err(|error| support.unless_outage(error))?.is_empty();
    let (first, rest) = rows.cells.split_at(1);
    let probe = Rows { kept: rows.columns.len() - rows.keys, cells: first, ..*rows };
    let written = if is_suitable { execute(client, &probe).await } else { Ok(0) };
    match written {
        Ok(1..) => {}
        Err(error @ RemoteError::Retriable(_)) => return Err(error),
        // The row may also refer to a later one.
        Ok(0) | Err(_) => return query(client, UNDO).await.map(|_| false),
    }
    let types = column_types(client, &table, rows).await;
    let types = types.map_err(|error| support.unless_outage(error))?;
    let (format, data) = match types.and_then(|types| binary::tuples(&types, rest)) {
        Some(tuples) => (" (FORMAT binary)", Bytes::from(tuples)),
        None => ("", Bytes::from(text::lines(rest))),
    };
    let names = SQL.list(rows.columns.iter().map(|it| it.name.as_str()));
    let statement = format!("COPY {table} ({names}) FROM STDIN{format}");
    let error = match copy(client, &statement, data).await.map_err(|error| classify(&error)) {
        Ok(_) => return query(client, "RELEASE bulk").await.map(|_| true),
        Err(error @ RemoteError::Retriable(_)) => return Err(error),
        Err(error) => error,
    };
    // If `COPY` fails before it reads, the server sends one more `ReadyForQuery` than the driver expects,
    // and each later request would get the response to the one before. A retry has a new connection.
    match query(client, &format!("{UNDO}; SELECT")).await {
        Ok(found) if !found.is_empty() => Ok(false),
        _ => Err(support.refused(&error)),
    }
}

/// Sets the savepoint, and has a row if `COPY` does to the table what the statement would. It rejects
/// views and row-level security, and ignores rules. It reads the text `1` as an hour for an
/// `interval hour`, where a cast reads a second; the intervals of a copy have their units.
fn begin(table: &str, verb: Operation) -> String {
    let intervals = match verb {
        Operation::Insert => {
            "AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND atttypmod <> -1 \
             AND atttypid IN (1186, 1187))"
        }
        _ => "",
    };
    format!(
        "SAVEPOINT bulk; SELECT FROM pg_class c WHERE oid = to_regclass({}) AND relkind IN ('r', 'p') \
         AND NOT relrowsecurity AND NOT relhasrules {intervals}",
        SQL.literal(table)
    )
}

/// Returns the types of the rows' columns, if all are built in. An enum is written as a text.
///
/// The server would take the bytes of one type for those of another. So this follows the lock, and
/// counts only if it has a new snapshot.
async fn column_types(
    client: &Client,
    table: &str,
    rows: &Rows<'_>,
) -> Result<Option<Vec<Type>>, RemoteError> {
    let text = format!(
        "SELECT attname, CASE WHEN atttypid >= 16384 AND EXISTS (SELECT FROM pg_enum \
         WHERE enumtypid = atttypid) THEN 25::oid ELSE atttypid END FROM pg_attribute \
         WHERE attrelid = to_regclass({}) AND attnum > 0 \
         AND current_setting('transaction_isolation') = 'read committed'",
        SQL.literal(table)
    );
    let found = query(client, &text).await?;
    let oids: HashMap<&str, &str> =
        found.iter().filter_map(|row| row.try_get(0).ok()?.zip(row.try_get(1).ok()?)).collect();
    let types = rows.columns.iter().map(|it| Type::from_oid(oids.get(&*it.name)?.parse().ok()?));
    Ok(types.collect())
}

async fn query(client: &Client, statements: &str) -> Result<Vec<SimpleQueryRow>, RemoteError> {
    let messages = client.simple_query(statements).await.map_err(|error| classify(&error))?;
    let rows = messages.into_iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some(row),
        _ => None,
    });
    Ok(rows.collect())
}

/// The server works on one message while the next is on its way.
async fn copy(client: &Client, statement: &str, mut data: Bytes) -> Result<u64, Error> {
    const MESSAGE_BYTES: usize = 64 << 10;
    let mut sink = pin!(client.copy_in::<str, Bytes>(statement).await?);
    while !data.is_empty() {
        sink.feed(data.split_to(data.len().min(MESSAGE_BYTES))).await?;
    }
    sink.finish().await
}
