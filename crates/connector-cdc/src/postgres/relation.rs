//! A table of PostgreSQL: which column of a message goes where in a record.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Schema, Value};

use super::catalog::{self, CatalogColumn, Types};
use super::connection::Connection;
use super::defaults;
use super::error::PgError;
use super::form::{ColumnFormat, ColumnFormats};
use super::pgoutput::{Cell, Relation};
use crate::options::Options;
use crate::records::RowValues;
use crate::table::{Column, Table};

/// A table, and how its values are read.
#[derive(Debug)]
pub(crate) struct Mapped {
    pub(crate) table: Table,
    /// For each column that the server sends, its place in the record and its form.
    columns: Vec<Option<(usize, ColumnFormat)>>,
    /// The names of the columns that are wanted, as the database has them.
    pub(crate) names: Vec<String>,
}

/// What it takes to describe tables.
pub(crate) struct Describer<'a> {
    pub(crate) connection: &'a mut Connection,
    pub(crate) types: &'a mut Types,
    pub(crate) forms: &'a ColumnFormats,
    pub(crate) options: &'a Options,
    pub(crate) source: &'a Arc<Schema>,
}

impl Describer<'_> {
    /// Describes a table as it is now, for a snapshot.
    pub(crate) async fn current(&mut self, oid: u32, path: [&str; 2]) -> Result<Mapped, PgError> {
        let columns = catalog::columns(self.connection, oid).await?;
        let key = catalog::key(self.connection, oid).await?;
        self.map(path, columns, &key).await
    }

    /// Describes a table as replication sends it. The database may already be further, so what it
    /// says counts only for columns that are there in both.
    pub(crate) async fn replicated(&mut self, relation: &Relation) -> Result<Mapped, PgError> {
        self.types.refresh();
        let now = catalog::columns(self.connection, relation.id).await?;
        let mut key = catalog::key(self.connection, relation.id).await?;
        key.retain(|name| relation.columns.iter().any(|column| column.name == *name));
        if key.is_empty() && !relation.columns.iter().all(|column| column.is_key) {
            let columns = relation.columns.iter().filter(|column| column.is_key);
            key = columns.map(|column| column.name.clone()).collect();
        }
        let columns = relation.columns.iter().map(|column| {
            let known = now.iter().find(|known| known.name == column.name);
            CatalogColumn {
                name: column.name.clone(),
                type_oid: column.type_oid,
                type_modifier: column.type_modifier,
                required: known.is_some_and(|known| known.required),
                default: known.and_then(|known| known.default.clone()),
                generated: false,
            }
        });
        let columns = columns.collect();
        self.map([&relation.schema, &relation.table], columns, &key).await
    }

    async fn map(
        &mut self,
        path: [&str; 2],
        columns: Vec<CatalogColumn>,
        key: &[String],
    ) -> Result<Mapped, PgError> {
        let (mut mapped, mut described, mut names) = (Vec::new(), Vec::new(), Vec::new());
        for column in columns {
            let name = format!("{}.{}.{}", path[0], path[1], column.name);
            if !self.options.columns.takes(&name) {
                mapped.push(None);
                continue;
            }
            let of = self.types.get(self.connection, column.type_oid).await?;
            let Some((form, mut schema)) = self.forms.of(&of, column.type_modifier) else {
                mapped.push(None);
                continue;
            };
            schema.optional = !column.required;
            schema.default = column.default.and_then(|expression| {
                defaults::default(self.forms, &of, &form, &schema, &expression)
            });
            mapped.push(Some((described.len(), form)));
            names.push(column.name.clone());
            described.push(Column { name: column.name, schema });
        }
        let table = Table::new(self.options, self.source, path, described, key);
        Ok(Mapped { table, columns: mapped, names })
    }
}

impl AsRef<Table> for Mapped {
    fn as_ref(&self) -> &Table {
        &self.table
    }
}

impl Mapped {
    /// Reads the rows of a query that selects [`names`](Self::names) in this order.
    pub(crate) fn selected(
        &self,
        forms: &ColumnFormats,
        row: &[Option<Bytes>],
    ) -> Result<RowValues, PgError> {
        let mut values = Vec::with_capacity(self.names.len());
        let forms_of = self.columns.iter().flatten();
        for ((place, form), cell) in forms_of.zip(row) {
            values.push(match cell {
                Some(text) => self.value(forms, *place, form, text)?,
                None => self.missing(*place),
            });
        }
        match values.len() == self.names.len() {
            true => Ok(values),
            false => Err(PgError::malformed("row")),
        }
    }

    /// Reads the cells of a message. What did not change comes from the old row if that is there.
    pub(crate) fn row(
        &self,
        forms: &ColumnFormats,
        cells: &[Cell],
        old: Option<&[Cell]>,
    ) -> Result<RowValues, PgError> {
        if cells.len() != self.columns.len() {
            return Err(PgError::malformed("row"));
        }
        let mut row = Vec::with_capacity(self.names.len());
        for (at, (column, cell)) in self.columns.iter().zip(cells).enumerate() {
            let Some((place, form)) = column else { continue };
            let cell = match (cell, old.and_then(|old| old.get(at))) {
                (Cell::Unchanged, Some(old)) => old,
                _ => cell,
            };
            row.push(match cell {
                Cell::Null => self.missing(*place),
                Cell::Text(text) => self.value(forms, *place, form, text)?,
                Cell::Unchanged => forms.unchanged(form, &self.table.row.fields()[*place].schema),
            });
        }
        Ok(row)
    }

    /// No value, or a zero where the schema allows no null: the key of a deleted row comes alone.
    fn missing(&self, place: usize) -> Value {
        match self.table.row.fields()[place].schema.optional {
            true => Value::Null,
            false => self.table.zeros[place].clone(),
        }
    }

    fn value(
        &self,
        forms: &ColumnFormats,
        place: usize,
        form: &ColumnFormat,
        text: &Bytes,
    ) -> Result<Value, PgError> {
        let read = forms.value(form, text);
        let read = read.map(|value| if value.is_null() { self.missing(place) } else { value });
        read.ok_or_else(|| {
            let column = &self.names[place];
            let table = self.table.name();
            let shown: String = String::from_utf8_lossy(text).chars().take(40).collect();
            PgError::Value(match forms.is_special_number(form, text) {
                true => format!(
                    "{table} has {shown} in column {column}, which a decimal cannot represent; \
                     set decimal.handling.mode to string or double, or correct the row"
                ),
                false => format!(
                    "{table}: cannot decode the value {shown} of column {column}; exclude the \
                     column with column.exclude.list, or correct the row"
                ),
            })
        })
    }
}
