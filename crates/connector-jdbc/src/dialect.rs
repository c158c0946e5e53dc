//! How the databases differ in their language: quotes, types, statements that change tables.

use connector::Value;

use crate::logical_type::{Cell, LogicalType, cell};
use crate::settings::{Config, Flavor};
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

    fn define(self, config: &Config, column: &Column, is_key: bool) -> String {
        let type_name = self.type_name(config.flavor, &column.logical_type, is_key);
        let literal = column.default.as_ref().and_then(|value| self.literal(config, column, value));
        // MySQL allows no defaults for its long types.
        let literal = literal.filter(|_| {
            self != Dialect::Mysql || !type_name.contains("text") && !type_name.contains("blob")
        });
        let default = literal.map(|literal| format!(" DEFAULT {literal}")).unwrap_or_default();
        let null = if column.optional && !is_key { "NULL" } else { "NOT NULL" };
        format!("{} {type_name}{default} {null}", self.quote(&column.name))
    }

    fn literal(self, config: &Config, column: &Column, value: &Value) -> Option<String> {
        let text = match cell(value, &column.logical_type, &config.zone).ok()? {
            Cell::Null | Cell::Array(_) | Cell::Bytes(_) => return None,
            Cell::Boolean(value) if self == Dialect::Postgres => return Some(value.to_string()),
            Cell::Boolean(value) => return Some(u8::from(value).to_string()),
            Cell::Integer(value) => return Some(value.to_string()),
            Cell::Decimal(value) => return Some(value),
            Cell::Float32(value) if value.is_finite() => return Some(format!("{value:?}")),
            Cell::Float64(value) if value.is_finite() => return Some(format!("{value:?}")),
            Cell::Float32(_) | Cell::Float64(_) => return None,
            Cell::Text(text) => text.to_string(),
            Cell::Date(_) | Cell::Time(_) | Cell::Timestamp(_) | Cell::Instant(_)
                if self == Dialect::Sqlite =>
            {
                return None;
            }
            Cell::Date(days) => date(days),
            Cell::Time(micros) => time(micros),
            Cell::Timestamp(micros) | Cell::Instant(micros) => timestamp(micros),
        };
        if text.contains('\0') {
            return None;
        }
        let text = text.replace('\'', "''");
        // MySQL takes a backslash for an escape, unless its mode says otherwise.
        let text = if self == Dialect::Mysql { text.replace('\\', "\\\\") } else { text };
        Some(format!("'{text}'"))
    }

    fn type_name(self, flavor: Flavor, logical_type: &LogicalType, is_key: bool) -> String {
        match self {
            Dialect::Postgres => postgres_type(flavor, logical_type),
            Dialect::Mysql => mysql_type(flavor, logical_type, is_key),
            Dialect::Sqlite => sqlite_type(logical_type).to_owned(),
        }
    }
}

fn postgres_type(flavor: Flavor, logical_type: &LogicalType) -> String {
    let debezium = flavor == Flavor::Debezium;
    let name = match logical_type {
        LogicalType::Boolean => "boolean",
        LogicalType::Int8 | LogicalType::Int16 => "smallint",
        LogicalType::Int32 => "integer",
        LogicalType::Int64 => "bigint",
        LogicalType::Float32 => "real",
        LogicalType::Float64 => "double precision",
        LogicalType::Text => "text",
        LogicalType::Bytes => "bytea",
        LogicalType::Decimal { scale, precision } if debezium && (0..=38).contains(scale) => {
            return format!("decimal({},{scale})", precision.unwrap_or(38));
        }
        LogicalType::Decimal { .. } | LogicalType::AnyDecimal => "decimal",
        LogicalType::Date => "date",
        LogicalType::Time(_) if debezium => "time(6)",
        LogicalType::Time(_) => "time",
        LogicalType::Timestamp(_) if debezium => "timestamp(6)",
        LogicalType::Timestamp(_) => "timestamp",
        LogicalType::ZonedTimestamp if debezium => "timestamp(6) with time zone",
        LogicalType::ZonedTimestamp => "timestamp with time zone",
        LogicalType::ZonedTime => "time with time zone",
        LogicalType::Json => "json",
        LogicalType::Uuid => "uuid",
        LogicalType::Xml => "xml",
        LogicalType::Array(element) => return format!("{}[]", postgres_type(flavor, element)),
    };
    name.to_owned()
}

fn mysql_type(flavor: Flavor, logical_type: &LogicalType, is_key: bool) -> String {
    let debezium = flavor == Flavor::Debezium;
    let name = match logical_type {
        LogicalType::Boolean if debezium => "bit",
        LogicalType::Boolean | LogicalType::Int8 => "tinyint",
        LogicalType::Int16 => "smallint",
        LogicalType::Int32 => "integer",
        LogicalType::Int64 => "bigint",
        LogicalType::Float32 => "float",
        LogicalType::Float64 => "double",
        LogicalType::Text | LogicalType::Xml | LogicalType::ZonedTime if is_key => match debezium {
            true => "varchar(255)",
            false => "varchar(256)",
        },
        LogicalType::Text | LogicalType::Xml | LogicalType::Array(_) | LogicalType::ZonedTime => {
            match debezium {
                true => "longtext",
                false => "text",
            }
        }
        LogicalType::Bytes if debezium && !is_key => "longblob",
        LogicalType::Bytes if debezium => "varbinary(255)",
        LogicalType::Bytes => "varbinary(1024)",
        LogicalType::Decimal { scale, precision } if (0..=30).contains(scale) => {
            return format!("decimal({},{scale})", precision.unwrap_or(65).min(65));
        }
        LogicalType::Decimal { .. } | LogicalType::AnyDecimal => "decimal(65,30)",
        LogicalType::Date => "date",
        LogicalType::Time(_) if debezium => "time(6)",
        LogicalType::Time(_) => "time(3)",
        LogicalType::Timestamp(_) | LogicalType::ZonedTimestamp if debezium => "datetime(6)",
        LogicalType::Timestamp(_) | LogicalType::ZonedTimestamp => "datetime(3)",
        LogicalType::Json => "json",
        LogicalType::Uuid => "char(36)",
    };
    name.to_owned()
}

fn sqlite_type(logical_type: &LogicalType) -> &'static str {
    match logical_type {
        LogicalType::Boolean
        | LogicalType::Int8
        | LogicalType::Int16
        | LogicalType::Int32
        | LogicalType::Int64 => "INTEGER",
        LogicalType::Float32 | LogicalType::Float64 => "REAL",
        LogicalType::Bytes => "BLOB",
        LogicalType::Decimal { .. }
        | LogicalType::AnyDecimal
        | LogicalType::Date
        | LogicalType::Time(_)
        | LogicalType::Timestamp(_)
        | LogicalType::ZonedTimestamp => "NUMERIC",
        LogicalType::Text
        | LogicalType::ZonedTime
        | LogicalType::Json
        | LogicalType::Uuid
        | LogicalType::Xml
        | LogicalType::Array(_) => "TEXT",
    }
}
