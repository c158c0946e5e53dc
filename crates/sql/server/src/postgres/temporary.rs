//! Temporary tables: results of queries that a connection keeps in memory. They have no topics, so
//! they need no permissions, and nothing is left of them after a crash.

use std::sync::Arc;

use budget::Service;
use sql_binder::{CreateTableAs, DropRelations, RelationKind, Statement as S};
use sql_scalar::{Error, Value, code};
use sql_system::TemporaryTable;

use super::error::{PgError, Result};
use super::state::State;
use crate::standard::{Planned, Severity};

/// The binder accepts a statement that reads a table of this size once.
const VALUES_MAX: usize = 750_000;
/// These two are limits of a connection.
const BYTES_MAX: usize = 128 << 20;
const TABLES_MAX: usize = 1_000;

impl State {
    /// Runs a statement that creates or drops temporary tables, and returns the number of rows.
    pub(super) async fn change_temporary(&mut self, planned: &Planned) -> Result<Option<usize>> {
        let (create, is_taken) = match &planned.bound.statement {
            S::CreateTableAs(create) => {
                (create, self.identity.temporary_table(&create.name.0).is_some())
            }
            S::Drop(drop) => return self.drop_temporary(drop),
            _ => return Ok(None),
        };
        if is_taken {
            let message = format!("relation \"{}\" already exists", create.name);
            if !create.if_not_exists {
                return Err(PgError::new(code::DUPLICATE_TABLE, message));
            }
            self.session.notices.push(Severity::Notice, format!("{message}, skipping"));
            return Ok(Some(0));
        }
        if !create.is_temporary {
            return Ok(None);
        }
        self.create_temporary(planned, create).await.map(Some)
    }

    async fn create_temporary(
        &mut self,
        planned: &Planned,
        create: &CreateTableAs,
    ) -> Result<usize> {
        // ALTER and COMMENT would still find the other relation.
        if !self
            .session
            .server
            .commands
            .snapshot()
            .catalog
            .named_by(&planned.bound.statement)
            .is_empty()
        {
            return Err(
                Error::unsupported("a temporary table with the name of another relation").into()
            );
        }
        let rows = self.session.initial_rows(planned, create).await?;
        let encryption = self.session.encryption_of(planned).await?;
        let (tables, count) = (&mut self.identity.temporary, rows.len());
        let all = tables.values().flat_map(|table| &table.rows).chain(&rows);
        if count * create.query.names.len() > VALUES_MAX
            || tables.len() >= TABLES_MAX
            || all.flatten().map(Value::memory_bytes).sum::<usize>() > BYTES_MAX
        {
            let message = format!(
                "a temporary table has at most {VALUES_MAX} values, and a connection \
                 {TABLES_MAX} such tables of {BYTES_MAX} bytes in all"
            );
            return Err(PgError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let columns = create.query.names.iter().cloned().zip(create.query.types()).collect();
        let bytes = rows.iter().flatten().map(Value::memory_bytes).sum();
        let account =
            self.session.server.env.memory_pool().account(Service::Sql, "temporary table");
        let memory = account.try_reserve(bytes).map_err(Error::from)?;
        let table = TemporaryTable { columns, rows, encryption, memory };
        tables.insert(create.name.last().to_owned(), Arc::new(table));
        Ok(count)
    }

    fn drop_temporary(&mut self, drop: &DropRelations) -> Result<Option<usize>> {
        let count = drop.names.iter().filter_map(|it| self.identity.temporary_table(&it.0)).count();
        if count == 0 || drop.kind != RelationKind::Table {
            return Ok(None);
        }
        if count < drop.names.len() {
            return Err(Error::unsupported("one DROP of temporary and other tables").into());
        }
        for name in &drop.names {
            self.identity.temporary.remove(name.last());
        }
        Ok(Some(0))
    }
}
