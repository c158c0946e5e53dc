//! The target tables of a sink task: reads their columns, and creates what the settings allow.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use connector_io::Error as RemoteError;
use env::{Env, Instant};

use crate::change::{Action, Change, Shape};
use crate::column_type::is_storable;
use crate::database::Session;
use crate::lineage::{self, Layout, Prelude};
use crate::migration;
use crate::native::NativeTypes;
use crate::schemaless::is_untyped;
use crate::settings::Config;
use crate::table::{Column, ExistingColumn, TableName};

/// How long it may go unnoticed that somebody changed the type of a column.
const REFRESH: Duration = Duration::from_secs(30);

pub(crate) struct Catalog {
    env: Env,
    config: Arc<Config>,
    tables: HashMap<TableName, Known>,
    types: NativeTypes,
}

struct Known {
    columns: Vec<ExistingColumn>,
    /// The shapes that were checked against these columns. A new one often follows a change of the
    /// source table, which somebody may have made here too.
    shapes: Vec<(Arc<Shape>, Option<Layout>)>,
    expires: Instant,
}

impl Known {
    fn checked(&self, shape: &Arc<Shape>) -> Option<&(Arc<Shape>, Option<Layout>)> {
        // Most shapes are found by their address, without a comparison with the earlier ones.
        let same = self.shapes.iter().find(|(known, _)| Arc::ptr_eq(known, shape));
        same.or_else(|| self.shapes.iter().find(|(known, _)| known.is_identical(shape)))
    }
}

impl Catalog {
    pub(crate) fn new(env: &Env, config: Arc<Config>) -> Self {
        let types = NativeTypes::new(env, Arc::clone(&config));
        Catalog { env: env.clone(), types, config, tables: HashMap::new() }
    }

    pub(crate) fn clear(&mut self) {
        self.tables.clear();
        self.types.clear();
    }

    pub(crate) fn columns(&self, table: &TableName) -> &[ExistingColumn] {
        self.tables.get(table).map_or(&[], |known| &known.columns)
    }

    /// Whether the shape's table is known to have its columns.
    pub(crate) fn has_checked(&self, shape: &Arc<Shape>) -> bool {
        let fresh = self.tables.get(&shape.table).filter(|known| self.env.now() < known.expires);
        fresh.is_some_and(|known| known.checked(shape).is_some())
    }

    /// Makes sure that the table of a change has its columns. Returns `false` if the table or
    /// the key that the change would delete from does not exist.
    pub(crate) async fn prepare(
        &mut self,
        session: &mut Session,
        change: &Change,
    ) -> Result<bool, RemoteError> {
        let shape = &change.shape;
        if self.has_checked(shape) {
            return Ok(true);
        }
        let mut columns = session.columns(&shape.table).await?;
        if self.config.migrates && change.action == Action::Write {
            return Box::pin(self.migrate(session, shape, columns)).await;
        }
        if self.config.migrates && change.action == Action::Delete {
            let lacks = |column: &Column| find(&columns, shape, column).is_none();
            let is_renamed = self.config.is_copy && shape.columns.iter().any(lacks);
            if is_renamed || migration::has_other_key(shape, &columns) {
                return Ok(false);
            }
        }
        if columns.is_empty() {
            if !self.config.create {
                return Err(RemoteError::Fatal(format!(
                    "table {} does not exist; create it, or set auto.create=true or \
                     schema.evolution=basic",
                    shape.table
                )));
            }
            if change.action != Action::Write {
                return Ok(false);
            }
            check_types(shape, &shape.columns)?;
            let dialect = self.config.address.dialect();
            let create = dialect.create(&self.config, &shape.table, &shape.columns, shape.keys);
            let created = session.execute(&create).await;
            // Another task may have been faster.
            columns = session.columns(&shape.table).await?;
            if columns.is_empty() {
                created?;
            }
            tracing::info!(table = %shape.table, "created a table");
        }
        for column in &shape.columns {
            // A field without a schema is its record's own, and is rejected when that is written.
            if !is_untyped(&column.schema) && find(&columns, shape, column).is_none() {
                columns = self.add_column(session, shape, column).await?;
            }
        }
        self.remember(shape, columns, None);
        Ok(true)
    }

    fn remember(
        &mut self,
        shape: &Arc<Shape>,
        columns: Vec<ExistingColumn>,
        layout: Option<Layout>,
    ) {
        let expires = self.env.now() + REFRESH;
        let known = self.tables.remove(&shape.table);
        let known =
            known.filter(|known| known.columns == columns && self.env.now() < known.expires);
        let mut known = known.unwrap_or(Known { columns, shapes: Vec::new(), expires });
        known.shapes.push((Arc::clone(shape), layout));
        self.tables.insert(shape.table.clone(), known);
    }

    /// Alters the table for the rows of a shape, unless they are older than the table. Returns `false`
    /// if they are also of an earlier key.
    async fn migrate(
        &mut self,
        session: &mut Session,
        shape: &Arc<Shape>,
        columns: Vec<ExistingColumn>,
    ) -> Result<bool, RemoteError> {
        let may_store = !columns.is_empty() && (self.config.is_copy || shape.definition.is_some());
        let stored = if may_store { lineage::stored(session, &shape.table).await? } else { None };
        if let Some((stored, of_row)) = stored.as_ref().zip(shape.definition.as_ref())
            && of_row.is_older_than(stored)
        {
            let Some(layout) = Layout::older(shape, stored, &columns) else { return Ok(false) };
            self.remember(shape, columns, Some(layout));
            return Ok(true);
        }
        if let Some(schema) =
            shape.table.schema.as_ref().filter(|_| self.config.is_copy && columns.is_empty())
        {
            Box::pin(self.types.create_schema(session, schema)).await?;
        }
        let resolved = Box::pin(self.types.resolve(session, shape)).await?;
        check_types(&resolved, &resolved.columns)?;
        let prelude = Prelude::plan(&self.config, &resolved, stored.as_ref(), columns)?;
        if !prelude.closing.is_empty() {
            // The same names may stand for other columns now.
            self.tables.remove(&shape.table);
        }
        let named = Layout::current(&resolved).map_or_else(|| Arc::new(resolved), |it| it.shape);
        let columns = migration::migrate(session, &self.config, &named, prelude).await?;
        if let Some(column) = named.columns.iter().find(|it| find(&columns, &named, it).is_none()) {
            let name = &column.name;
            return Err(RemoteError::Fatal(format!(
                "the database shortened the column name {name}"
            )));
        }
        self.remember(shape, columns, Layout::current(shape));
        Ok(true)
    }

    /// Returns the names that the table of a prepared shape has for its columns, if they are others.
    pub(crate) fn layout(&self, shape: &Arc<Shape>) -> Option<&Layout> {
        shape.definition.as_ref()?;
        let (_, layout) = self.tables.get(&shape.table)?.checked(shape)?;
        layout.as_ref()
    }

    /// Adds a column, and returns all columns.
    async fn add_column(
        &self,
        session: &mut Session,
        shape: &Shape,
        column: &Column,
    ) -> Result<Vec<ExistingColumn>, RemoteError> {
        let Column { name, schema } = column;
        if !self.config.evolve {
            return Err(RemoteError::Fatal(format!(
                "table {} has no column {name}; add it, or set auto.evolve=true or \
                 schema.evolution=basic",
                shape.table
            )));
        }
        check_types(shape, std::slice::from_ref(column))?;
        if !schema.optional && schema.default.is_none() {
            return Err(RemoteError::Fatal(format!(
                "cannot add column {name} to {}: the field is required and has no default value \
                 for existing rows",
                shape.table
            )));
        }
        let statement = self.config.address.dialect().add(&self.config, &shape.table, column);
        let added = session.execute(&statement).await;
        let columns = session.columns(&shape.table).await?;
        if find(&columns, shape, column).is_none() {
            added?;
            return Err(RemoteError::Fatal(format!(
                "the database shortened the column name {name}"
            )));
        }
        tracing::info!(table = %shape.table, column = name, "added a column");
        Ok(columns)
    }
}

/// Checks that column types can be derived from the fields.
fn check_types(shape: &Shape, columns: &[Column]) -> Result<(), RemoteError> {
    let unfit = columns.iter().find(|it| is_untyped(&it.schema) || !is_storable(&it.schema));
    let Some(Column { name, schema }) = unfit else { return Ok(()) };
    let reason = if is_untyped(schema) {
        "has no schema; create the table, or use Avro, or JSON with schemas.enable=true"
    } else {
        "has nested fields; create a JSON column for it, or use the Flatten transform"
    };
    Err(RemoteError::Fatal(format!(
        "cannot create column {name} of {}: the field {reason}",
        shape.table
    )))
}

/// Finds the column with this name, or else the only one that differs from it just in case and is
/// not another field's.
pub(crate) fn find<'a>(
    existing: &'a [ExistingColumn],
    shape: &Shape,
    column: &Column,
) -> Option<&'a ExistingColumn> {
    existing.iter().find(|it| it.name == column.name).or_else(|| {
        let lowercase = column.name.to_lowercase();
        let is_free = |name: &str| !shape.columns.iter().any(|other| other.name == name);
        let mut similar =
            existing.iter().filter(|it| it.name.to_lowercase() == lowercase && is_free(&it.name));
        similar.next().filter(|_| similar.next().is_none())
    })
}

#[cfg(test)]
mod tests;
