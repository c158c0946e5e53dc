//! The collations of a table's columns, with which SQL compares them as the server does.
//!
//! They are asked of the server, since a statement does not name those that a column inherits. Only
//! the present ones matter: SQL takes them from a table's newest event.

use std::collections::HashMap;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};
use parking_lot::Mutex;

use super::config::Config;
use super::connection::{MySqlError, text};
use super::ddl::TableId;
use super::definition::Definition;

const COLUMNS: &str = "SELECT table_schema, table_name, column_name, collation_name \
    FROM information_schema.columns WHERE collation_name IS NOT NULL AND table_schema NOT IN \
    ('mysql', 'information_schema', 'performance_schema', 'sys')";

/// By table, and by column in lower case.
#[derive(Debug, Default)]
pub(crate) struct Collations(Mutex<HashMap<TableId, HashMap<String, String>>>);

impl Collations {
    /// Reads those of one table, or of all.
    pub(crate) async fn read(
        config: &Config,
        connection: &mut Conn,
        table: Option<&TableId>,
    ) -> Result<(), MySqlError> {
        let rows: Vec<Row> = match table {
            Some((database, table)) => {
                let query = format!("{COLUMNS} AND table_schema = ? AND table_name = ?");
                connection.exec(query, (database.clone(), table.clone())).await?
            }
            None => connection.query(COLUMNS).await?,
        };
        let Collations(known) = &config.collations;
        let mut known = known.lock();
        for row in rows {
            let [database, table, column, collation] =
                [0, 1, 2, 3].map(|at| text(&row, at).unwrap_or_default());
            if config.takes(&database, &table)? {
                known
                    .entry((database, table))
                    .or_default()
                    .insert(column.to_lowercase(), collation);
            }
        }
        Ok(())
    }

    /// Returns the definition with them, if any are known.
    pub(crate) fn complete(&self, id: &TableId, definition: &Definition) -> Option<Definition> {
        let Collations(known) = self;
        let known = known.lock();
        let names = known.get(id)?;
        let mut definition = definition.clone();
        for column in &mut definition.columns {
            if let Some(name) = names.get(&column.name.to_lowercase()) {
                column.collation = Some(name.clone());
            }
        }
        Some(definition)
    }
}
