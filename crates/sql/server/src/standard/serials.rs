//! The numbers of serial columns. A server reserves a range with a command, so no number is given
//! twice, also after a crash. As with `CACHE` in PostgreSQL, the rest of a range can be lost.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use client_core::BoxFuture;
use sql::table::Shape;
use sql::{Declaration, Source};
use sql_binder::{Dialect, Statement, quoted};
use sql_scalar::{Datum as _, Env, Error, Value, code, from_text};

use crate::commands::{Action, Entry, Snapshot};
use crate::error::Result;
use crate::session::Session;

/// Ranges double between these sizes, so that a busy table adds few commands.
const RANGE_MIN: i64 = 32;
const RANGE_MAX: i64 = 1 << 20;
const ATTEMPTS_MAX: usize = 20;

/// The generation of the command topic, and the offset of the command that created a table.
type TableId = (u64, i64);

#[derive(Default)]
struct Reserved {
    unused: Range<i64>,
    size: i64,
}

/// By table and column.
#[derive(Default)]
pub(crate) struct Serials(tokio::sync::Mutex<BTreeMap<(TableId, String), Reserved>>);

fn table_id(snapshot: &Snapshot, name: &str) -> Option<TableId> {
    Some((snapshot.generation, snapshot.sources.get(name)?.created))
}

impl Session {
    /// Replaces NULL in the serial columns of new rows, as often as the statement asks for their
    /// defaults. So an explicit NULL leaves one behind, which violates NOT NULL. The counts fall, for the
    /// statement's next rows.
    pub(crate) fn number_rows<'a>(
        &'a self,
        table: &'a Source,
        rows: &'a mut [Vec<Value>],
        default_counts: &'a mut [usize],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let snapshot = self.drafted().unwrap_or_else(|| self.server.commands.snapshot());
            let declared = snapshot.catalog.declaration(&table.name);
            let Some((declared, id)) = declared.zip(table_id(&snapshot, &table.name)) else {
                return Ok(());
            };
            let uncreated = self.pending.as_ref().filter(|_| self.is_uncreated(&table.topic));
            let shape = Shape::of(table);
            for (at, (column, left)) in shape.columns.iter().zip(default_counts).enumerate() {
                if *left == 0 || !declared.serials.contains_key(&column.name) {
                    continue;
                }
                let (mut all, env) = (self.server.tables.serials.0.lock().await, Env::default());
                let reserved = all.entry((id, column.name.clone())).or_default();
                for row in &mut *rows {
                    if *left == 0 || !row[at].is_null() {
                        continue;
                    }
                    let drafted = uncreated
                        .and_then(|it| it.lock().draft.next_serial(&table.topic, &column.name));
                    if drafted.is_none() && reserved.unused.is_empty() {
                        let size = (reserved.size * 2).clamp(RANGE_MIN, RANGE_MAX);
                        let unused = Box::pin(self.reserve_serials(id, &column.name, size)).await?;
                        *reserved = Reserved { unused, size };
                    }
                    let number = drafted.or_else(|| reserved.unused.next()).unwrap_or_default();
                    row[at] = from_text(&number.to_string(), &column.ty, &env)?;
                    *left -= 1;
                }
            }
            Ok(())
        })
    }

    async fn reserve_serials(&self, id: TableId, column: &str, size: i64) -> Result<Range<i64>> {
        let commands = &self.server.commands;
        for _ in 0..ATTEMPTS_MAX {
            let snapshot = commands.latest().await?;
            // The session's transaction may know the table by another name.
            let table = snapshot.sources.keys().find(|it| table_id(&snapshot, it) == Some(id));
            let Some(old) = table.and_then(|it| snapshot.catalog.declaration(it)) else { break };
            let mut new = Declaration::clone(old);
            let last = match new.serials.get(column).copied() {
                None | Some(0) => Box::pin(self.highest(&new.standard_name, column)).await?,
                Some(last) => last,
            };
            let Some(end) = last.checked_add(size + 1) else {
                let message = format!("column \"{column}\" has reached its maximum value");
                return Err(Error::new(code::NUMERIC_VALUE_OUT_OF_RANGE, message).into());
            };
            new.serials.insert(column.to_owned(), end - 1);
            let action =
                Action::Statement(Box::new(snapshot.catalog.redeclare(new, "Numbers reserved")));
            let nonce = self.server.env.random().u64();
            let entry = Entry::new(snapshot.version, nonce, "table/serial/reserve", action);
            if commands.append(&entry, snapshot.generation).await?.is_some() {
                return Ok(last + 1..end);
            }
        }
        let message = "could not number the rows due to concurrent changes of the catalog";
        Err(Error::new(code::SERIALIZATION_FAILURE, message).into())
    }

    /// The first number follows those of loaded or restored rows, since there is no `setval`. The
    /// server reads them, because INSERT needs no permission to.
    async fn highest(&self, table: &str, column: &str) -> Result<i64> {
        let own = Session::new(&self.server, Arc::clone(&self.server.own));
        let text = format!("SELECT greatest(max({}), 0) FROM {}", quoted(column), quoted(table));
        let parsed =
            sql_binder::parse(&text, Dialect::Postgres)?.ok_or_else(|| Error::internal(&text))?;
        let planned = own.bind(own.call_without_connection(parsed, "UTC").await?).await?;
        let Statement::Query(query) = &planned.bound.statement else {
            return Err(Error::internal(text).into());
        };
        let rows = own.collect(&planned.bound.scope, query.clone(), &planned.call.env).await?;
        Ok(rows.iter().flatten().next().map_or(0, |value| value.int()))
    }
}
