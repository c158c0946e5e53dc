//! Tables and their columns: reads them, caches them and adds columns.

use std::collections::HashSet;
use std::sync::Arc;

use connector_io::Error as RemoteError;
use env::{Env, Instant};
use hashbrown::HashMap;

use crate::column_type::{ColumnType, for_field};
use crate::members::Member;
use crate::row::{IS_DELETED, MARKER_COMMENT, Row, SPARE_MARKER, VERSION};
use crate::server::{Server, literal, on_cluster, quote, text};
use crate::settings::Config;

/// Further fields without a column cause no new look at the table.
const IGNORED_MAX: usize = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct TableName {
    pub(crate) database: String,
    pub(crate) name: String,
}

impl TableName {
    pub(crate) fn quoted(&self) -> String {
        format!("{}.{}", quote(&self.database), quote(&self.name))
    }
}

impl std::fmt::Display for TableName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.database, self.name)
    }
}

pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) type_name: String,
    pub(crate) column_type: ColumnType,
    pub(crate) has_default: bool,
    /// Whether it is part of the sorting or partition key.
    pub(crate) is_key: bool,
    pub(crate) comment: String,
    lowercase: String,
    /// What precedes its value in a line: the name as JSON, and a colon.
    pub(crate) label: Vec<u8>,
}

/// One of the array columns `NAME.MEMBER` as which the server stores a `Nested` column.
pub(crate) struct NestedColumn<'a> {
    pub(crate) position: usize,
    pub(crate) name: &'a str,
    pub(crate) member: &'a str,
    pub(crate) item_type: &'a ColumnType,
}

/// The columns that can be written; none if the table does not exist.
pub(crate) struct Table {
    pub(crate) columns: Vec<Column>,
    positions: HashMap<String, usize>,
    /// The names of the other columns, whose values the server computes.
    pub(crate) computed: HashSet<String>,
}

impl Table {
    pub(crate) async fn read(server: &mut Server, name: &TableName) -> Result<Self, RemoteError> {
        // Servers differ in what they tell of a column.
        let query = format!(
            "SELECT * FROM system.columns WHERE database = {} AND table = {}",
            literal(&name.database),
            literal(&name.name)
        );
        let (computed, rows) =
            (server.rows(&query).await?.into_iter()).partition::<Vec<_>, _>(|row| {
                matches!(text(row, "default_kind"), "MATERIALIZED" | "ALIAS")
            });
        let computed = computed.iter().map(|row| text(row, "name").to_owned()).collect();
        let columns = rows.iter().map(|row| Column {
            name: text(row, "name").to_owned(),
            lowercase: text(row, "name").to_lowercase(),
            label: label(text(row, "name")),
            type_name: text(row, "type").to_owned(),
            column_type: ColumnType::parse(text(row, "type")),
            has_default: !text(row, "default_kind").is_empty(),
            is_key: row["is_in_sorting_key"] == 1 || row["is_in_partition_key"] == 1,
            comment: text(row, "comment").to_owned(),
        });
        let columns: Vec<Column> = columns.collect();
        let positions = columns.iter().map(|column| column.name.clone()).zip(0..).collect();
        Ok(Table { columns, positions, computed })
    }

    /// The column that marks deleted rows.
    pub(crate) fn delete_marker(&self) -> &'static str {
        let spare = self.position(SPARE_MARKER).map(|at| &self.columns[at]);
        if spare.is_some_and(|it| it.comment == MARKER_COMMENT) { SPARE_MARKER } else { IS_DELETED }
    }

    pub(crate) fn exists(&self) -> bool {
        !self.columns.is_empty()
    }

    pub(crate) fn position(&self, name: &str) -> Option<usize> {
        self.positions.get(name).copied()
    }

    /// Returns the parts of the `Nested` columns with this name in any case. The name may contain dots.
    pub(crate) fn nested<'a>(
        &'a self,
        field: &'a str,
    ) -> impl Iterator<Item = NestedColumn<'a>> + Clone {
        self.columns.iter().enumerate().filter_map(|(position, column)| {
            let ColumnType::Array(item_type) = &column.column_type else { return None };
            let (name, rest) = column.name.split_at_checked(field.len())?;
            let member = rest.strip_prefix('.').filter(|_| name.eq_ignore_ascii_case(field))?;
            Some(NestedColumn { position, name, member, item_type })
        })
    }

    /// The positions of the columns with this name in any case.
    pub(crate) fn similar(&self, name: &str) -> impl Iterator<Item = usize> {
        let name = name.to_lowercase();
        (0..self.columns.len()).filter(move |at| self.columns[*at].lowercase == name)
    }

    /// Explains why change events, or delete events, cannot be written to this table.
    pub(crate) fn unfit_for_changes(&self, has_deletes: bool) -> Option<String> {
        let version = self.position(VERSION).map(|at| &self.columns[at]);
        match version.map(|column| (&column.column_type, &column.type_name)) {
            Some((ColumnType::Integer { bits: 64.., .. }, _)) | None => {}
            Some((_, name)) => return Some(format!("has {VERSION} {name}, but needs UInt64")),
        }
        (has_deletes && self.position(self.delete_marker()).is_none())
            .then(|| format!("needs a column {IS_DELETED} UInt8 to mark deleted rows"))
    }
}

fn label(name: &str) -> Vec<u8> {
    let mut label = Vec::new();
    crate::value::string(&mut label, name.as_bytes());
    label.push(b':');
    label
}

struct Cached {
    table: Arc<Table>,
    expires: Instant,
    /// Whether the table was read for the current batch.
    is_current: bool,
    /// Fields that are known to have no column.
    ignored: HashSet<String>,
}

impl Cached {
    fn suffices_for(&self, row: &Row<'_>) -> bool {
        let Cached { table, ignored, .. } = self;
        if !self.is_current {
            return table.exists() && row.unmatched(table).is_empty();
        }
        ignored.len() >= IGNORED_MAX || row.unmatched(table).iter().all(|it| ignored.contains(it))
    }
}

/// The tables that a task writes to.
pub(crate) struct Tables {
    env: Env,
    config: Arc<Config>,
    cached: HashMap<TableName, Cached>,
    /// When the current batch began. A table expires only between batches.
    now: Instant,
}

impl Tables {
    pub(crate) fn new(env: &Env, config: Arc<Config>) -> Self {
        Tables { env: env.clone(), config, cached: HashMap::new(), now: env.now() }
    }

    /// Reads all tables again on their next use.
    pub(crate) fn invalidate(&mut self) {
        self.cached.values_mut().for_each(|cached| cached.expires = self.now);
    }

    /// Before the new batch loses a field or a record, its table is read again: the missing column
    /// or table may have been created.
    pub(crate) fn begin_batch(&mut self) {
        self.now = self.env.now();
        self.cached.values_mut().for_each(|cached| cached.is_current = false);
    }

    /// Returns what [`Self::get`] has last returned.
    pub(crate) fn last(&self, name: &TableName) -> Option<Arc<Table>> {
        self.cached.get(name).map(|cached| Arc::clone(&cached.table))
    }

    /// Returns a table, with the columns that a row needs if they may be added.
    pub(crate) async fn get(
        &mut self,
        server: &mut Server,
        name: &TableName,
        row: &Row<'_>,
    ) -> Result<Arc<Table>, RemoteError> {
        if let Some(cached) = self.cached.get(name)
            && self.now < cached.expires
            && cached.suffices_for(row)
        {
            return Ok(Arc::clone(&cached.table));
        }
        let mut table = Table::read(server, name).await?;
        if !table.exists() && !self.config.skips_missing_tables {
            return Err(RemoteError::Fatal(format!(
                "table {name} does not exist; create it, or map the topic with topic2TableMap"
            )));
        }
        let is_altered = self.config.evolve
            && table.exists()
            && self.add_columns(server, name, &table, row).await?;
        if is_altered {
            table = Table::read(server, name).await?;
        }
        // Another replica may have answered, and an insert would leave out the new column.
        let lacks = |field: &Member<'_>| {
            field.2.is_some()
                && !row.has_column(&table, field.0)
                && !table.computed.contains(field.0)
        };
        let is_migrated = self.config.migrates && row.change.is_some_and(|it| !it.is_deleted);
        if let Some((field, ..)) = row.fields().find(lacks).filter(|_| is_altered || is_migrated) {
            return Err(RemoteError::Retriable(format!(
                "table {name} does not show its column {field} yet"
            )));
        }
        let old = self.cached.remove(name).filter(|old| old.table.exists() == table.exists());
        let mut ignored = old.map(|old| old.ignored).unwrap_or_default();
        let room = IGNORED_MAX.saturating_sub(ignored.len());
        ignored.extend(row.unmatched(&table).into_iter().take(room));
        let (table, expires) = (Arc::new(table), self.env.now() + self.config.refresh);
        let cached = Cached { table: Arc::clone(&table), expires, is_current: true, ignored };
        self.cached.insert(name.clone(), cached);
        Ok(table)
    }

    /// Returns whether it added any.
    async fn add_columns(
        &self,
        server: &mut Server,
        name: &TableName,
        table: &Table,
        row: &Row<'_>,
    ) -> Result<bool, RemoteError> {
        let mut missing = Vec::new();
        for (field, _, schema) in row.fields() {
            let Some(schema) = schema.filter(|_| !row.has_column(table, field)) else {
                continue;
            };
            let type_name = for_field(schema, self.config.structs_as_json).ok_or_else(|| {
                RemoteError::Fatal(format!(
                    "cannot add a column to {name} for the struct {field}; add it yourself, or set \
                     auto.evolve.struct.to.json=true"
                ))
            })?;
            missing.push((field, type_name));
        }
        for (field, type_name) in &missing {
            let statement = format!(
                "ALTER TABLE {}{} ADD COLUMN IF NOT EXISTS {} {type_name}",
                name.quoted(),
                on_cluster(&self.config.cluster),
                quote(field)
            );
            server.alter(&statement).await?;
            tracing::info!(table = %name, column = field, "added a column");
        }
        Ok(!missing.is_empty())
    }
}
