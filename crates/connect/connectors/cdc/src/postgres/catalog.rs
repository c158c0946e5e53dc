//! Asks the database what tables and types look like.

use std::collections::HashMap;

use bytes::Bytes;

use super::connection::{Connection, Row};
use super::error::PgError;
use super::form::{CatalogKind, CatalogType};
use super::quote;
use super::row_security::HIDES_ROWS;

/// Types with smaller numbers are PostgreSQL's own, and never change.
pub(super) const FIRST_OWN_TYPE: u32 = 16_384;
const MONEY: u32 = 790;
/// Domains of domains and arrays of them end somewhere.
const DEPTH_MAX: usize = 16;

/// A default refers to no column. With the table's OID, `pg_get_expr` would wait for its lock.
const COLUMNS: &str = "SELECT a.attname, a.atttypid, a.atttypmod, \
    a.attnotnull OR (t.typtype = 'd' AND t.typnotnull), \
    CASE WHEN a.attgenerated = '' THEN pg_get_expr(d.adbin, 0) END, a.attgenerated, a.attnum, \
    a.attcollation \
    FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid \
    LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum \
    WHERE a.attrelid = $1::oid AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum";
/// The columns of the primary key, else of the replica identity, else of the first unique index of
/// whole columns.
const KEY: &str = "SELECT a.attname, i.indisprimary OR i.indisreplident \
    FROM (SELECT i.indrelid, i.indkey, i.indnkeyatts, i.indisprimary, i.indisreplident \
    FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid \
    WHERE i.indrelid = $1::oid AND i.indisunique AND i.indisvalid AND i.indpred IS NULL \
    AND i.indexprs IS NULL ORDER BY i.indisprimary DESC, i.indisreplident DESC, c.relname \
    LIMIT 1) i, \
    unnest(i.indkey) WITH ORDINALITY k (number, place) \
    JOIN pg_attribute a ON a.attnum = k.number \
    WHERE a.attrelid = i.indrelid AND k.place <= i.indnkeyatts ORDER BY k.place";
const NAME: &str = "SELECT n.nspname || '.' || c.relname FROM pg_class c \
    JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1::oid";
const TYPE: &str = "SELECT t.typname, t.typtype, t.typbasetype, t.typtypmod, \
    CASE WHEN t.typcategory = 'A' THEN t.typelem ELSE 0 END, \
    (SELECT string_agg(e.enumlabel, E'\\x1f' ORDER BY e.enumsortorder) FROM pg_enum e \
    WHERE e.enumtypid = t.oid) FROM pg_type t WHERE t.oid = $1::oid";
/// The stream has an empty name for the system's own schema.
const TYPE_BY_NAME: &str = "SELECT t.oid FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace \
    WHERE n.nspname = coalesce(nullif($1::text, ''), 'pg_catalog') AND t.typname = $2::text \
    AND t.typtype <> 'd'";

/// `spatial_ref_sys` belongs to PostGIS, and Debezium leaves it out, too.
fn tables_query() -> String {
    format!(
        "SELECT c.oid, n.nspname, c.relname, c.relkind = 'p', n.oid, \
         (SELECT inhparent FROM pg_inherits WHERE inhrelid = c.oid AND c.relispartition), \
         c.relpersistence = 'u', c.relreplident, (SELECT x.relname FROM pg_index i JOIN pg_class x \
         ON x.oid = i.indexrelid WHERE i.indrelid = c.oid AND i.indisreplident), \
         EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND indimmediate), \
         {HIDES_ROWS}, {IS_INHERITED}, {IS_OF_EXTENSION}, \
         EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated = 'v' \
         AND NOT attisdropped) \
         FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
         WHERE c.relkind IN ('r', 'p') AND n.nspname <> 'information_schema' \
         AND n.nspname NOT LIKE 'pg\\_%' AND c.relname <> 'spatial_ref_sys' \
         ORDER BY n.nspname COLLATE \"C\", c.relname COLLATE \"C\""
    )
}

/// The rows of a temporary table are not part of its parent for any other session.
const IS_INHERITED: &str = "c.relkind = 'r' AND c.relhassubclass AND EXISTS (SELECT FROM pg_inherits \
    JOIN pg_class h ON h.oid = inhrelid WHERE inhparent = c.oid AND h.relpersistence <> 't')";
/// An extension creates some tables later, in a schema of its own, as TimescaleDB does its chunks.
const IS_OF_EXTENSION: &str = "EXISTS (SELECT FROM pg_depend WHERE deptype = 'e' \
    AND classid = 'pg_class'::regclass AND objid = c.oid) OR EXISTS (SELECT FROM pg_depend \
    WHERE deptype = 'e' AND classid = 'pg_namespace'::regclass AND objid = n.oid)";

/// A column of a table as it is now.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct CatalogColumn {
    /// Zero for a column of a Relation message.
    pub(crate) number: u32,
    pub(crate) name: String,
    pub(crate) type_oid: u32,
    pub(crate) type_modifier: i32,
    pub(crate) required: bool,
    /// The expression of the default.
    pub(crate) default: Option<String>,
    /// `s` for a stored generated column, `v` for a virtual one.
    pub(crate) generated: Option<char>,
    /// The OID of its collation, or zero.
    pub(crate) collation: u32,
    /// Values in the stream that the column's enum did not have when it was looked up.
    pub(crate) other_labels: Vec<String>,
}

/// A table of the database.
#[derive(Clone, Debug, Default)]
pub(crate) struct CatalogTable {
    pub(crate) oid: u32,
    pub(crate) schema: String,
    pub(crate) table: String,
    pub(crate) schema_oid: u32,
    /// Whether it has no rows of its own, only partitions.
    pub(crate) is_partitioned: bool,
    /// The table of which it is a partition.
    pub(crate) parent: Option<u32>,
    pub(crate) is_unlogged: bool,
    pub(crate) identity: ReplicaIdentity,
    /// Whether it has a primary key that can serve as its replica identity.
    pub(crate) has_primary_key: bool,
    /// Whether row-level security may hide rows from the connector's queries.
    pub(crate) hides_rows: bool,
    /// Whether other tables than partitions inherit from it.
    pub(crate) is_inherited: bool,
    pub(crate) is_of_extension: bool,
    pub(crate) has_virtual_column: bool,
}

/// Which columns of the old row an update or delete logs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReplicaIdentity {
    #[default]
    Default,
    Nothing,
    Full,
    Index(String),
}

impl ReplicaIdentity {
    /// What follows `REPLICA IDENTITY`.
    pub(crate) fn sql(&self) -> String {
        match self {
            ReplicaIdentity::Default => "DEFAULT".to_owned(),
            ReplicaIdentity::Nothing => "NOTHING".to_owned(),
            ReplicaIdentity::Full => "FULL".to_owned(),
            ReplicaIdentity::Index(name) => format!("USING INDEX {}", quote::name(name)),
        }
    }
}

impl CatalogTable {
    pub(crate) fn name(&self) -> String {
        format!("{}.{}", self.schema, self.table)
    }

    pub(crate) fn path(&self) -> [String; 2] {
        [self.schema.clone(), self.table.clone()]
    }

    /// What follows `FROM`. The rows of tables that inherit are read with those tables.
    pub(crate) fn rows(&self) -> String {
        let only = if self.is_partitioned { "" } else { "ONLY " };
        format!("{only}{}", quote::table(&self.schema, &self.table))
    }
}

/// The user tables of the database, sorted by name.
#[derive(Debug)]
pub(crate) struct Catalog {
    tables: Vec<CatalogTable>,
    by_oid: HashMap<u32, usize>,
}

impl Catalog {
    pub(crate) fn new(tables: Vec<CatalogTable>) -> Self {
        let by_oid = tables.iter().enumerate().map(|(at, table)| (table.oid, at)).collect();
        Catalog { tables, by_oid }
    }

    pub(crate) async fn read(connection: &mut Connection) -> Result<Self, PgError> {
        let rows = connection.query(&tables_query(), &[]).await?;
        let table = |row: Row| {
            Ok(CatalogTable {
                oid: number(&row, 0)?,
                schema: text(&row, 1).unwrap_or_default(),
                table: text(&row, 2).unwrap_or_default(),
                is_partitioned: is_true(&row, 3),
                schema_oid: number(&row, 4)?,
                parent: number(&row, 5).ok(),
                is_unlogged: is_true(&row, 6),
                identity: match (text(&row, 7).as_deref(), text(&row, 8)) {
                    (Some("d"), _) => ReplicaIdentity::Default,
                    (Some("f"), _) => ReplicaIdentity::Full,
                    (Some("i"), Some(index)) => ReplicaIdentity::Index(index),
                    _ => ReplicaIdentity::Nothing,
                },
                has_primary_key: is_true(&row, 9),
                hides_rows: is_true(&row, 10),
                is_inherited: is_true(&row, 11),
                is_of_extension: is_true(&row, 12),
                has_virtual_column: is_true(&row, 13),
            })
        };
        rows.into_iter().map(table).collect::<Result<_, PgError>>().map(Catalog::new)
    }

    pub(crate) fn tables(&self) -> impl Iterator<Item = &CatalogTable> {
        self.tables.iter()
    }

    pub(crate) fn get(&self, oid: u32) -> Option<&CatalogTable> {
        self.by_oid.get(&oid).map(|at| &self.tables[*at])
    }

    /// The table, then the partitioned tables above it up to the root.
    pub(crate) fn lineage<'a>(
        &'a self,
        table: &'a CatalogTable,
    ) -> impl Iterator<Item = &'a CatalogTable> {
        std::iter::successors(Some(table), |table| self.get(table.parent?))
    }
}

/// The columns that tell the rows of a table apart.
#[derive(Debug, Default)]
pub(crate) struct CatalogKey {
    pub(crate) columns: Vec<String>,
    /// Whether they are the primary key or the replica identity, not just any unique index.
    pub(crate) is_declared: bool,
}

/// Types that were looked up.
#[derive(Debug, Default)]
pub(crate) struct Types {
    known: HashMap<u32, CatalogType>,
    pub(super) native: super::native::NativeTypes,
    pub(super) collations: super::collations::Collations,
    /// The schema and name of each type, as the replication stream has last sent them.
    pub(crate) streamed_names: HashMap<u32, [String; 2]>,
}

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

/// Returns whether nothing was ever written to a table or its partitions. It needs no privilege.
pub(crate) async fn is_empty(connection: &mut Connection, table: u32) -> Result<bool, PgError> {
    let query = "SELECT coalesce(pg_relation_size($1::oid), 0) = 0 AND NOT EXISTS (SELECT FROM \
                 pg_partition_tree($1::oid) WHERE pg_relation_size(relid) > 0)";
    let rows = connection.query(query, &[&table.to_string()]).await?;
    Ok(rows.first().is_some_and(|row| is_true(row, 0)))
}

/// The queries with which a table is described.
const PER_TABLE: &[&str] = &[COLUMNS, KEY, super::excluded::ATTRIBUTES];

/// Reads in a few round trips what it takes to describe these tables. The connection answers from
/// that until its `prefetched` is cleared.
pub(super) async fn prefetch(connection: &mut Connection, tables: &[u32]) -> Result<(), PgError> {
    for query in PER_TABLE {
        connection.prefetch(query, tables).await?;
    }
    let mut types = std::collections::BTreeSet::new();
    for table in tables {
        types.extend(columns(connection, *table).await?.iter().map(|it| it.type_oid));
    }
    connection.prefetch(TYPE, &Vec::from_iter(types)).await
}

/// Lists the columns of a table; none if it is gone.
pub(crate) async fn columns(
    connection: &mut Connection,
    table: u32,
) -> Result<Vec<CatalogColumn>, PgError> {
    let rows = connection.query(COLUMNS, &[&table.to_string()]).await?;
    let column = |row: Row| {
        Ok(CatalogColumn {
            number: number(&row, 6)?,
            name: text(&row, 0).unwrap_or_default(),
            type_oid: number(&row, 1)?,
            type_modifier: number(&row, 2)?,
            required: is_true(&row, 3),
            default: text(&row, 4),
            generated: text(&row, 5).and_then(|kind| kind.chars().next()),
            collation: number(&row, 7)?,
            other_labels: Vec::new(),
        })
    };
    rows.into_iter().map(column).collect()
}

/// Returns the present `schema.table` of a table that still exists.
pub(crate) async fn name(
    connection: &mut Connection,
    table: u32,
) -> Result<Option<String>, PgError> {
    let rows = connection.query(NAME, &[&table.to_string()]).await?;
    Ok(rows.first().and_then(|row| text(row, 0)))
}

pub(crate) async fn key(connection: &mut Connection, table: u32) -> Result<CatalogKey, PgError> {
    let rows = connection.query(KEY, &[&table.to_string()]).await?;
    Ok(CatalogKey {
        columns: rows.iter().filter_map(|row| text(row, 0)).collect(),
        is_declared: rows.first().is_some_and(|row| is_true(row, 1)),
    })
}

impl Types {
    /// Forgets the types that people may have changed.
    pub(crate) fn refresh(&mut self) {
        self.known.retain(|oid, _| *oid < FIRST_OWN_TYPE);
        self.native.refresh();
    }

    /// Finds the type of a streamed column. One that was dropped since is read like today's type of its
    /// name, or else as an enum: a migration usually replaces an enum, and every value comes as text.
    pub(crate) async fn streamed(
        &mut self,
        connection: &mut Connection,
        oid: u32,
    ) -> Result<CatalogType, PgError> {
        let found = self.get(connection, oid).await?;
        let Some([schema, name]) =
            self.streamed_names.get(&oid).filter(|_| found.name.is_empty()).cloned()
        else {
            return Ok(found);
        };
        if let Some(row) = connection.query(TYPE_BY_NAME, &[&schema, &name]).await?.first() {
            return self.get(connection, number(row, 0)?).await;
        }
        let labelled =
            |name: &str| CatalogType { name: name.to_owned(), kind: CatalogKind::Enum(Vec::new()) };
        Ok(match name.strip_prefix('_').map(labelled) {
            Some(element) => CatalogType { name, kind: CatalogKind::Array(Box::new(element)) },
            None => labelled(&name),
        })
    }

    /// Finds a type, with the types it is made of. One that does not exist has an empty name.
    pub(crate) async fn get(
        &mut self,
        connection: &mut Connection,
        oid: u32,
    ) -> Result<CatalogType, PgError> {
        // Each type is made of at most one other: first the way down, then up again.
        let (mut below, mut way) = (oid, Vec::new());
        let mut found = loop {
            if let Some(known) = self.known.get(&below) {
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
                    self.known.insert(below, found.clone());
                    break found;
                }
                "d" => {
                    way.push((below, name, Some(number(row, 3)?)));
                    below = number(row, 2)?;
                }
                // `lc_monetary` decides how many digits of the stored integer are the fraction.
                _ if below == MONEY => {
                    let rows = connection.query("SELECT scale(1::money::numeric)", &[]).await?;
                    let digits = rows.first().ok_or_else(|| PgError::malformed("answer"))?;
                    way.push((below, name.clone(), Some(number(digits, 0)?)));
                    break plain(name);
                }
                _ if element > 0 => {
                    way.push((below, name, None));
                    below = element;
                }
                _ => {
                    self.known.insert(below, plain(name.clone()));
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
            self.known.insert(oid, found.clone());
        }
        Ok(found)
    }
}
