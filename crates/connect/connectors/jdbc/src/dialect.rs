//! How the databases differ in their language: quotes, literals, statements that change tables.

use crate::cell::Cell;
use crate::column_class::ColumnClass;
use crate::column_type::type_name;
use crate::settings::Config;
use crate::table::{Column, TableName};
use crate::written::{date, time, timestamp};

/// A family of databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Postgres,
    Mysql,
    Sqlite,
}

impl Dialect {
    /// Quotes a name. Whatever it contains, it stays one name.
    pub(crate) fn quote(self, name: &str) -> String {
        match self {
            Dialect::Mysql => format!("`{}`", name.replace('`', "``")),
            Dialect::Postgres | Dialect::Sqlite => format!("\"{}\"", name.replace('"', "\"\"")),
        }
    }

    pub(crate) fn table(self, table: &TableName) -> String {
        match &table.schema {
            Some(schema) => format!("{}.{}", self.quote(schema), self.quote(&table.name)),
            None => self.quote(&table.name),
        }
    }

    /// Names in quotes, between commas.
    pub(crate) fn list<'a>(self, names: impl Iterator<Item = &'a str>) -> String {
        names.map(|name| self.quote(name)).collect::<Vec<_>>().join(", ")
    }

    /// The statement that creates a table.
    pub(crate) fn create(
        self,
        config: &Config,
        table: &TableName,
        columns: &[Column],
        keys: usize,
    ) -> String {
        let mut parts: Vec<String> = columns
            .iter()
            .enumerate()
            .map(|(at, column)| self.define(config, column, at < keys))
            .collect();
        if keys > 0 {
            let names = self.list(columns[..keys].iter().map(|column| column.name.as_str()));
            parts.push(format!("PRIMARY KEY ({names})"));
        }
        format!("CREATE TABLE {} ({})", self.table(table), parts.join(", "))
    }

    /// The statement that adds a column.
    pub(crate) fn add(self, config: &Config, table: &TableName, column: &Column) -> String {
        let definition = self.define(config, column, false);
        format!("ALTER TABLE {} ADD COLUMN {definition}", self.table(table))
    }

    /// Quotes a string. Sessions are set up so that only MySQL has backslash escapes.
    pub(crate) fn literal(self, text: &str) -> String {
        let text = text.replace('\'', "''");
        format!("'{}'", if self == Dialect::Mysql { text.replace('\\', "\\\\") } else { text })
    }

    fn define(self, config: &Config, column: &Column, is_key: bool) -> String {
        let type_name = type_name(config, &column.schema, is_key);
        let class = ColumnClass::of(self, &type_name);
        // MySQL allows no literal defaults for these.
        let is_long =
            ["text", "longtext", "longblob", "json", "point", "geometry"].contains(&&*type_name);
        let default = column.schema.default.as_ref().filter(|_| self != Dialect::Mysql || !is_long);
        let default =
            default.and_then(|value| Cell::of(value, &column.schema, &class, config).ok());
        let default = default.and_then(|cell| self.default_literal(cell));
        let default = default.map(|literal| format!(" DEFAULT {literal}")).unwrap_or_default();
        let null = if column.schema.optional && !is_key { "NULL" } else { "NOT NULL" };
        format!("{} {type_name}{default} {null}", self.quote(&column.name))
    }

    fn default_literal(self, cell: Cell) -> Option<String> {
        let text = match cell {
            Cell::Null => return None,
            _ if self == Dialect::Postgres => crate::postgres_text::text(&cell)?,
            Cell::Bytes(bytes) => {
                return Some(format!("x'{}'", hex::encode(&bytes)));
            }
            Cell::Boolean(value) => return Some(u8::from(value).to_string()),
            Cell::Integer(value) => return Some(value.to_string()),
            Cell::Unsigned(value) => return Some(value.to_string()),
            Cell::Decimal(value) => return Some(value),
            Cell::Float32(value) => return value.is_finite().then(|| format!("{value:?}")),
            Cell::Float64(value) => return value.is_finite().then(|| format!("{value:?}")),
            Cell::Array(_) => crate::json::text(&cell),
            Cell::Text(text) | Cell::Json(text) => text.to_string(),
            _ if self == Dialect::Sqlite => {
                return crate::sqlite::milliseconds(&cell).map(|ms| ms.to_string());
            }
            Cell::Date(days) => date(days),
            Cell::Time(micros) => time(micros),
            Cell::Timestamp(micros) | Cell::Instant(micros) => timestamp(micros),
        };
        (!text.contains('\0')).then(|| self.literal(&text))
    }
}
