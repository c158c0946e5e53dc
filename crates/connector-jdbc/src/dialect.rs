//! How the databases differ in their language: quotes, types, statements that change tables.

use connector::Value;

use crate::meaning::{Cell, Meaning, cell};
use crate::settings::{Flavour, Plan};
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
        plan: &Plan,
        table: &TableName,
        columns: &[Column],
        keys: usize,
    ) -> String {
        let mut parts: Vec<String> = columns
            .iter()
            .enumerate()
            .map(|(at, column)| self.define(plan, column, at < keys))
            .collect();
        if keys > 0 {
            let names = self.list(columns[..keys].iter().map(|column| column.name.as_str()));
            parts.push(format!("PRIMARY KEY ({names})"));
        }
        format!("CREATE TABLE {} ({})", self.table(table), parts.join(", "))
    }

    /// The statement that adds a column.
    pub(crate) fn add(self, plan: &Plan, table: &TableName, column: &Column) -> String {
        let definition = self.define(plan, column, false);
        format!("ALTER TABLE {} ADD COLUMN {definition}", self.table(table))
    }

    fn define(self, plan: &Plan, column: &Column, is_key: bool) -> String {
        let type_name = self.type_name(plan.flavour, &column.meaning, is_key);
        let literal = column.default.as_ref().and_then(|value| self.literal(plan, column, value));
        // MySQL allows no defaults for its long types.
        let literal = literal.filter(|_| {
            self != Dialect::Mysql || !type_name.contains("text") && !type_name.contains("blob")
        });
        let default = literal.map(|literal| format!(" DEFAULT {literal}")).unwrap_or_default();
        let null = if column.optional && !is_key { "NULL" } else { "NOT NULL" };
        format!("{} {type_name}{default} {null}", self.quote(&column.name))
    }

    fn literal(self, plan: &Plan, column: &Column, value: &Value) -> Option<String> {
        let text = match cell(value, &column.meaning, &plan.zone).ok()? {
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

    fn type_name(self, flavour: Flavour, meaning: &Meaning, is_key: bool) -> String {
        match self {
            Dialect::Postgres => postgres_type(flavour, meaning),
            Dialect::Mysql => mysql_type(flavour, meaning, is_key),
            Dialect::Sqlite => sqlite_type(meaning).to_owned(),
        }
    }
}

fn postgres_type(flavour: Flavour, meaning: &Meaning) -> String {
    let debezium = flavour == Flavour::Debezium;
    let name = match meaning {
        Meaning::Boolean => "boolean",
        Meaning::Int8 | Meaning::Int16 => "smallint",
        Meaning::Int32 => "integer",
        Meaning::Int64 => "bigint",
        Meaning::Float32 => "real",
        Meaning::Float64 => "double precision",
        Meaning::Text => "text",
        Meaning::Bytes => "bytea",
        Meaning::Decimal { scale, precision } if debezium && (0..=38).contains(scale) => {
            return format!("decimal({},{scale})", precision.unwrap_or(38));
        }
        Meaning::Decimal { .. } | Meaning::AnyDecimal => "decimal",
        Meaning::Date => "date",
        Meaning::Time(_) if debezium => "time(6)",
        Meaning::Time(_) => "time",
        Meaning::Timestamp(_) if debezium => "timestamp(6)",
        Meaning::Timestamp(_) => "timestamp",
        Meaning::ZonedTimestamp if debezium => "timestamp(6) with time zone",
        Meaning::ZonedTimestamp => "timestamp with time zone",
        Meaning::ZonedTime => "time with time zone",
        Meaning::Json => "json",
        Meaning::Uuid => "uuid",
        Meaning::Xml => "xml",
        Meaning::Array(element) => return format!("{}[]", postgres_type(flavour, element)),
    };
    name.to_owned()
}

fn mysql_type(flavour: Flavour, meaning: &Meaning, is_key: bool) -> String {
    let debezium = flavour == Flavour::Debezium;
    let name = match meaning {
        Meaning::Boolean if debezium => "bit",
        Meaning::Boolean | Meaning::Int8 => "tinyint",
        Meaning::Int16 => "smallint",
        Meaning::Int32 => "integer",
        Meaning::Int64 => "bigint",
        Meaning::Float32 => "float",
        Meaning::Float64 => "double",
        Meaning::Text | Meaning::Xml | Meaning::ZonedTime if is_key => match debezium {
            true => "varchar(255)",
            false => "varchar(256)",
        },
        Meaning::Text | Meaning::Xml | Meaning::Array(_) | Meaning::ZonedTime => match debezium {
            true => "longtext",
            false => "text",
        },
        Meaning::Bytes if debezium && !is_key => "longblob",
        Meaning::Bytes if debezium => "varbinary(255)",
        Meaning::Bytes => "varbinary(1024)",
        Meaning::Decimal { scale, precision } if (0..=30).contains(scale) => {
            return format!("decimal({},{scale})", precision.unwrap_or(65).min(65));
        }
        Meaning::Decimal { .. } | Meaning::AnyDecimal => "decimal(65,30)",
        Meaning::Date => "date",
        Meaning::Time(_) if debezium => "time(6)",
        Meaning::Time(_) => "time(3)",
        Meaning::Timestamp(_) | Meaning::ZonedTimestamp if debezium => "datetime(6)",
        Meaning::Timestamp(_) | Meaning::ZonedTimestamp => "datetime(3)",
        Meaning::Json => "json",
        Meaning::Uuid => "char(36)",
    };
    name.to_owned()
}

fn sqlite_type(meaning: &Meaning) -> &'static str {
    match meaning {
        Meaning::Boolean | Meaning::Int8 | Meaning::Int16 | Meaning::Int32 | Meaning::Int64 => {
            "INTEGER"
        }
        Meaning::Float32 | Meaning::Float64 => "REAL",
        Meaning::Bytes => "BLOB",
        Meaning::Decimal { .. }
        | Meaning::AnyDecimal
        | Meaning::Date
        | Meaning::Time(_)
        | Meaning::Timestamp(_)
        | Meaning::ZonedTimestamp => "NUMERIC",
        Meaning::Text
        | Meaning::ZonedTime
        | Meaning::Json
        | Meaning::Uuid
        | Meaning::Xml
        | Meaning::Array(_) => "TEXT",
    }
}
