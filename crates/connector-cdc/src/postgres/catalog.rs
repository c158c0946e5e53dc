//! Asks the database what tables and types look like.

use std::collections::HashMap;

use bytes::Bytes;

use super::connection::{Connection, Row};
use super::error::PgError;
use super::form::{CatalogKind, CatalogType};

/// Types with smaller numbers are PostgreSQL's own, and never change.
const FIRST_OWN_TYPE: u32 = 16_384;
/// Domains of domains and arrays of them end somewhere.
const DEPTH_MAX: usize = 16;

const COLUMNS: &str = "SELECT a.attname, a.atttypid, a.atttypmod, \
    a.attnotnull OR (t.typtype = 'd' AND t.typnotnull), \
    CASE WHEN a.attgenerated = '' THEN pg_get_expr(d.adbin, d.adrelid) END, a.attgenerated \
    FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid \
    LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum \
    WHERE a.attrelid = $1::oid AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum";
/// The columns of the primary key, else of the first unique index of whole columns.
const KEY: &str = "SELECT a.attname FROM (SELECT i.indexrelid, i.indrelid, i.indkey, i.indnkeyatts \
    FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid \
    WHERE i.indrelid = $1::oid AND i.indisunique AND i.indisvalid AND i.indpred IS NULL \
    AND i.indexprs IS NULL ORDER BY i.indisprimary DESC, c.relname LIMIT 1) i, \
    unnest(i.indkey) WITH ORDINALITY k (number, place) \
    JOIN pg_attribute a ON a.attnum = k.number \
    WHERE a.attrelid = i.indrelid AND k.place <= i.indnkeyatts ORDER BY k.place";
const TYPE: &str = "SELECT t.typname, t.typtype, t.typbasetype, t.typtypmod, \
    CASE WHEN t.typcategory = 'A' THEN t.typelem ELSE 0 END, \
    (SELECT string_agg(e.enumlabel, E'\\x1f' ORDER BY e.enumsortorder) FROM pg_enum e \
    WHERE e.enumtypid = t.oid) FROM pg_type t WHERE t.oid = $1::oid";
const TABLES: &str = "SELECT c.oid, n.nspname, c.relname, c.relkind, c.relispartition \
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE c.relkind IN ('r', 'p') AND c.relpersistence = 'p' AND n.nspname <> 'information_schema' \
    AND n.nspname NOT LIKE 'pg\\_%' ORDER BY n.nspname COLLATE \"C\", c.relname COLLATE \"C\"";

/// A column of a table as it is now.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CatalogColumn {
    pub(crate) name: String,
    pub(crate) type_oid: u32,
    pub(crate) type_modifier: i32,
    pub(crate) required: bool,
    /// The expression of the default.
    pub(crate) default: Option<String>,
    /// Whether the value is computed; replication leaves such columns out.
    pub(crate) generated: bool,
}

/// A table of the database.
#[derive(Clone, Debug)]
pub(crate) struct CatalogTable {
    pub(crate) oid: u32,
    pub(crate) schema: String,
    pub(crate) table: String,
    /// Whether it has no rows of its own, only partitions.
    pub(crate) is_partitioned: bool,
    pub(crate) is_partition: bool,
}

impl CatalogTable {
    pub(crate) fn name(&self) -> String {
        format!("{}.{}", self.schema, self.table)
    }
}

/// Types that were looked up.
#[derive(Debug, Default)]
pub(crate) struct Types(HashMap<u32, CatalogType>);

/// Returns a field as text.
pub(crate) fn text(row: &Row, at: usize) -> Option<String> {
    let value: &Bytes = row.get(at)?.as_ref()?;
    Some(String::from_utf8_lossy(value).into_owned())
}

/// Returns a field as a number.
pub(crate) fn number<T: std::str::FromStr>(row: &Row, at: usize) -> Result<T, PgError> {
    let number = text(row, at).and_then(|text| text.parse().ok());
    number.ok_or_else(|| PgError::malformed("catalog row"))
}

/// Returns whether a field is true.
pub(crate) fn is_true(row: &Row, at: usize) -> bool {
    row.get(at).is_some_and(|value| value.as_deref() == Some(b"t"))
}

/// Lists the tables that people made.
pub(crate) async fn tables(connection: &mut Connection) -> Result<Vec<CatalogTable>, PgError> {
    let rows = connection.query(TABLES, &[]).await?;
    let table = |row: Row| {
        Ok(CatalogTable {
            oid: number(&row, 0)?,
            schema: text(&row, 1).unwrap_or_default(),
            table: text(&row, 2).unwrap_or_default(),
            is_partitioned: text(&row, 3).as_deref() == Some("p"),
            is_partition: is_true(&row, 4),
        })
    };
    rows.into_iter().map(table).collect()
}

/// Lists the columns of a table; none if it is gone.
pub(crate) async fn columns(
    connection: &mut Connection,
    table: u32,
) -> Result<Vec<CatalogColumn>, PgError> {
    let rows = connection.query(COLUMNS, &[&table.to_string()]).await?;
    let column = |row: Row| {
        Ok(CatalogColumn {
            name: text(&row, 0).unwrap_or_default(),
            type_oid: number(&row, 1)?,
            type_modifier: number(&row, 2)?,
            required: is_true(&row, 3),
            default: text(&row, 4),
            generated: text(&row, 5).is_some_and(|kind| !kind.is_empty()),
        })
    };
    rows.into_iter().map(column).collect()
}

/// Lists the columns that tell the rows of a table apart.
pub(crate) async fn key(connection: &mut Connection, table: u32) -> Result<Vec<String>, PgError> {
    let rows = connection.query(KEY, &[&table.to_string()]).await?;
    Ok(rows.iter().filter_map(|row| text(row, 0)).collect())
}

impl Types {
    /// Forgets the types that people may have changed.
    pub(crate) fn refresh(&mut self) {
        self.0.retain(|oid, _| *oid < FIRST_OWN_TYPE);
    }

    /// Finds a type, with the types it is made of.
    pub(crate) async fn get(
        &mut self,
        connection: &mut Connection,
        oid: u32,
    ) -> Result<CatalogType, PgError> {
        // Each type is made of at most one other: first the way down, then up again.
        let (mut below, mut way) = (oid, Vec::new());
        let mut found = loop {
            if let Some(known) = self.0.get(&below) {
                break known.clone();
            }
            let rows = connection.query(TYPE, &[&below.to_string()]).await?;
            let name = rows.first().and_then(|row| text(row, 0)).unwrap_or_default();
            let plain = |name| CatalogType { name, kind: CatalogKind::Plain };
            let Some(row) = rows.first().filter(|_| way.len() < DEPTH_MAX) else {
                break plain(name);
            };
            let (kind, element): (_, u32) = (text(row, 1).unwrap_or_default(), number(row, 4)?);
            match kind.as_str() {
                "e" => {
                    let labels = text(row, 5).unwrap_or_default();
                    let labels = labels.split('\x1f').map(str::to_owned).collect();
                    let found = CatalogType { name, kind: CatalogKind::Enum(labels) };
                    self.0.insert(below, found.clone());
                    break found;
                }
                "d" => {
                    way.push((below, name, Some(number(row, 3)?)));
                    below = number(row, 2)?;
                }
                _ if element > 0 => {
                    way.push((below, name, None));
                    below = element;
                }
                _ => {
                    self.0.insert(below, plain(name.clone()));
                    break plain(name);
                }
            }
        };
        for (oid, name, modifier) in way.into_iter().rev() {
            let kind = match modifier {
                Some(modifier) => CatalogKind::Domain(Box::new(found), modifier),
                None => CatalogKind::Array(Box::new(found)),
            };
            found = CatalogType { name, kind };
            self.0.insert(oid, found.clone());
        }
        Ok(found)
    }
}
