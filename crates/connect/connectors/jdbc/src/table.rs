//! Tables and columns, as records name them and as the database has them.

use std::sync::Arc;

use connector::{Data, Refused, Schema};

use crate::address::Address;
use crate::column_class::ColumnClass;
use crate::precision::Precision;
use crate::settings::{Config, Flavor};

/// A table's name, unquoted.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct TableName {
    /// The schema of PostgreSQL, or the database of MySQL.
    pub(crate) schema: Option<String>,
    pub(crate) name: String,
}

/// A column that records need.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) schema: Arc<Schema>,
}

/// A column that the database has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExistingColumn {
    pub(crate) name: String,
    /// The type, quoted where it needs it, so that it can stand in a statement.
    pub(crate) type_name: String,
    /// The type with its precision, if `type_name` lacks that.
    pub(crate) full_type_name: Option<String>,
    pub(crate) class: ColumnClass,
    pub(crate) precision: Precision,
    /// Whether it may be part of a secondary unique key that an upsert would also match.
    pub(crate) may_conflict: bool,
    /// The database computes it from other columns, so it is never written.
    pub(crate) is_generated: bool,
    /// `GENERATED ALWAYS AS IDENTITY`, which can be inserted but not updated. This and the
    /// following fields are only read from PostgreSQL.
    pub(crate) is_identity: bool,
    /// Whether its table has, or is the target of, a foreign key.
    pub(crate) is_linked: bool,
    pub(crate) is_required: bool,
    pub(crate) is_key: bool,
    pub(crate) comment: Option<String>,
}

#[cfg(test)]
impl ExistingColumn {
    pub(crate) fn for_tests(name: &str, type_name: &str) -> Self {
        let (name, type_name) = (name.to_owned(), type_name.to_owned());
        ExistingColumn { name, type_name, ..ExistingColumn::default() }
    }
}

impl std::fmt::Display for TableName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.schema {
            Some(schema) => write!(f, "{schema}.{}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

impl Config {
    /// PostgreSQL makes names that are not quoted lower-case; settings can ask for the same.
    pub(crate) fn fold(&self, name: &str) -> String {
        match self.address {
            Address::Postgres(_) if !self.keep_case => name.to_lowercase(),
            _ => name.to_owned(),
        }
    }
}

impl TableName {
    /// Finds the table for a topic's records.
    pub(crate) fn of(config: &Config, topic: &str, source: Option<&Data>) -> Result<Self, Refused> {
        let mapped = config.tables.iter().find(|(known, _)| known == topic);
        let format = mapped.map_or(config.table.as_str(), |(_, table)| table);
        let mut parts: Vec<String> = Vec::new();
        // Only dots of the format separate, for Debezium; those of topics become underscores.
        let pieces: Vec<&str> = match config.flavor {
            Flavor::Debezium => split_outside_braces(format),
            Flavor::Confluent => vec![format],
        };
        for piece in pieces {
            let filled = fill(piece, topic, source)?;
            match config.flavor {
                Flavor::Debezium => parts.push(filled.replace('.', "_")),
                Flavor::Confluent if config.normalizes_tables && mapped.is_none() => {
                    parts.push(filled.replace(|it: char| !it.is_ascii_alphanumeric(), "_"));
                }
                Flavor::Confluent => parts.extend(filled.split('.').map(str::to_owned)),
            }
        }
        let name = parts.pop().unwrap_or_default();
        if name.is_empty() {
            return Err(Refused(format!("topic {topic} maps to an empty table name")));
        }
        let schema = parts.pop().filter(|schema| !schema.is_empty());
        // A file of SQLite has one schema.
        let schema = schema.filter(|_| !matches!(config.address, Address::Sqlite(_)));
        Ok(TableName {
            schema: schema.map(|schema| config.fold(&schema)),
            name: config.fold(&name),
        })
    }
}

fn split_outside_braces(format: &str) -> Vec<&str> {
    let (mut depth, mut start, mut pieces) = (0_u32, 0, Vec::new());
    for (at, sign) in format.char_indices() {
        match sign {
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            '.' if depth == 0 => {
                pieces.push(&format[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    pieces.push(&format[start..]);
    pieces
}

fn fill(format: &str, topic: &str, source: Option<&Data>) -> Result<String, Refused> {
    let mut filled = String::new();
    let mut rest = format;
    while let Some((before, after)) = rest.split_once("${") {
        filled.push_str(before);
        let (name, after) = after.split_once('}').ok_or_else(|| {
            Refused(format!("table name format {format} is missing }} after ${{"))
        })?;
        rest = after;
        if name == "topic" {
            filled.push_str(topic);
            continue;
        }
        let field = name.strip_prefix("source.").ok_or_else(|| {
            Refused(format!("the table name format contains the unknown placeholder ${{{name}}}"))
        })?;
        let value = source.and_then(|source| source.field(field)?.0.as_text());
        filled.push_str(value.ok_or_else(|| {
            Refused(format!(
                "the table name format needs source.{field}, which the record does not have"
            ))
        })?);
    }
    filled.push_str(rest);
    Ok(filled)
}
