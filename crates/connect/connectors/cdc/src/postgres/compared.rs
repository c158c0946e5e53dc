//! Reads PostgreSQL's tables for a verification.

use async_trait::async_trait;
use connector::verify::{Form, Scanner, Shape, SourceTables, TablePath};
use connector::{Error, Settings};

use super::catalog::{self, Types};
use super::config::Config;
use super::connection::Connection;
use super::converge::sees_all_rows;
use super::relation::Describer;
use super::{PostgresSource, setup, snapshot};
use crate::compared::{ComparedRows, shape};
use crate::converge::NOT_CAPTURED;

#[async_trait]
impl SourceTables for PostgresSource {
    async fn list(&self, settings: &Settings) -> Result<Vec<TablePath>, Error> {
        let config = Config::read(&self.env, settings)?;
        let mut connection = Connection::open(&self.env, &config.address, false).await?;
        // A selected table that the publication lacks must not go unmentioned.
        let capture = setup::capture(&mut connection, &config).await?;
        capture.check()?;
        Ok(capture.tables.iter().map(|it| it.table.path()).collect())
    }

    async fn read(
        &self,
        settings: &Settings,
        path: &TablePath,
        scanner: Option<&mut Scanner>,
    ) -> Result<Shape, Error> {
        let config = &Config::read(&self.env, settings)?;
        let connection = &mut Connection::open(&self.env, &config.address, false).await?;
        snapshot::begin(connection, None).await?;
        let capture = setup::capture(connection, config).await?;
        let captured = capture.tables.iter().find(|it| it.table.path() == *path);
        let captured = captured.ok_or_else(|| Error::Failed(NOT_CAPTURED.to_owned()))?;
        let has_all_rows = sees_all_rows(connection, &captured.table).await?;
        let types = &mut Types::default();
        let mapped = Describer { connection, types, config }.current(captured).await?;
        let mut shape = shape(&config.options, &mapped.table, &mapped.names);
        shape.skipped.extend_from_slice(&mapped.unmapped);
        for column in catalog::columns(connection, captured.table.oid).await? {
            if column.generated.is_some()
                && !captured.columns.has(&column)
                && config.options.columns.is_in_value(&captured.table.name(), &column.name)?
            {
                shape.skipped.push(column.name);
            }
        }
        if !has_all_rows {
            shape.unsupported = Some("row-level security filters its rows");
        }
        if let Some(mut rows) = ComparedRows::new(&mapped.table, scanner) {
            let query = snapshot::query(connection, &[], captured, &mapped).await?;
            connection.begin_query(&query, &[]).await?;
            while let Some(row) = connection.next_row().await? {
                mapped.lossy(&config.forms, &row).for_each(|column| rows.mark_lossy(column));
                rows.push(mapped.selected(&config.forms, &row)?);
            }
        }
        connection.simple("ROLLBACK").await?;
        Ok(shape)
    }

    fn key_text(&self, form: &Form, text: &str) -> Option<String> {
        match form {
            Form::Bits | Form::Array(_) | Form::Json => None,
            Form::Boolean => Some(if text == "1" { "t" } else { "f" }.to_owned()),
            _ => Some(text.to_owned()),
        }
    }
}
