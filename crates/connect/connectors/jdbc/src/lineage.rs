//! Follows the [`Definition`] of a copy's rows: renames columns, and gives a new one its default.
//!
//! The table stores the definition that it has in the comment of a constraint, which users leave alone
//! and `pg_dump` keeps. Older rows, as in a replay, are written under the table's names.

use std::sync::Arc;

use connector::definition::{Alteration, Definition, Projection, TargetColumn};
use connector::{Field, Kind, Schema};
use connector_io::Error as RemoteError;

use crate::cell::Cell;
use crate::change::{Change, Shape};
use crate::column_class::ColumnClass;
use crate::column_type::type_name;
use crate::database::Session;
use crate::dialect::Dialect;
use crate::migration::{MARK, created_type, extension};
use crate::settings::Config;
use crate::table::{Column, ExistingColumn, TableName};

const SQL: Dialect = Dialect::Postgres;
const CONSTRAINT: &str = "ottla_definition";

/// Returns the definition that a table has followed last.
pub(crate) async fn stored(
    session: &mut Session,
    table: &TableName,
) -> Result<Option<Definition>, RemoteError> {
    let query = format!(
        "SELECT obj_description(oid, 'pg_constraint') FROM pg_constraint \
         WHERE conrelid = to_regclass({}) AND conname = '{CONSTRAINT}'",
        SQL.literal(&SQL.table(table))
    );
    let Some(text) = session.first_column(&query).await?.pop() else { return Ok(None) };
    let invalid = || {
        RemoteError::Fatal(format!(
            "the comment of constraint {CONSTRAINT} of table {table} was changed; drop the table to have it copied again"
        ))
    };
    Definition::parse(&text).ok_or_else(invalid).map(Some)
}

/// The columns of a shape under the names that its table has for them.
#[derive(Debug)]
pub(crate) struct Layout {
    pub(crate) shape: Arc<Shape>,
    /// The index of each in the original shape.
    places: Vec<usize>,
}

fn row_schema(shape: &Shape) -> Schema {
    let field =
        |it: &Column| Field { name: it.name.as_str().into(), schema: Arc::clone(&it.schema) };
    Schema::new(Kind::Struct(shape.columns.iter().map(field).collect()))
}

impl Layout {
    /// For the definition that the table follows; `None` if the shape has the table's names.
    pub(crate) fn current(shape: &Shape) -> Option<Self> {
        Some(Self::new(
            shape,
            &Projection::current(shape.definition.as_ref()?, &row_schema(shape))?,
        ))
    }

    /// For an older one; `None` if the table has another key since, for which all rows come again.
    pub(crate) fn older(
        shape: &Shape,
        stored: &Definition,
        existing: &[ExistingColumn],
    ) -> Option<Self> {
        let names = Vec::from_iter(existing.iter().map(|it| it.name.as_str()));
        let projection =
            Projection::older(stored, &names, shape.definition.as_ref()?, &row_schema(shape));
        let layout = Self::new(shape, &projection);
        let has_key = layout.shape.columns.get(..shape.keys) == Some(&shape.columns[..shape.keys]);
        let keys = Vec::from_iter(existing.iter().filter(|it| it.is_key));
        let is_key = |name: &str| shape.columns[..shape.keys].iter().any(|it| it.name == name);
        let fits =
            keys.is_empty() || keys.len() == shape.keys && keys.iter().all(|it| is_key(&it.name));
        (has_key && fits).then_some(layout)
    }

    fn new(original: &Shape, projection: &Projection) -> Self {
        let (mut shape, mut places) = (original.clone(), Vec::new());
        shape.columns.clear();
        for place in 0..original.columns.len() {
            let Some(at) = projection.fields.iter().position(|it| *it == place) else { continue };
            let Field { name, schema } = &projection.schema.fields()[at];
            shape.columns.push(Column { name: name.to_string(), schema: Arc::clone(schema) });
            places.push(place);
        }
        Layout { shape: Arc::new(shape), places }
    }

    pub(crate) fn apply(&self, change: &Change) -> Change {
        let is_unchanged = |at: &usize| change.unchanged.contains(&self.places[*at]);
        Change {
            shape: Arc::clone(&self.shape),
            values: self.places.iter().filter_map(|at| change.values.get(*at).cloned()).collect(),
            unchanged: (0..self.places.len()).filter(is_unchanged).collect(),
            ..*change
        }
    }
}

/// What precedes the migration by names and types.
#[derive(Debug, Default)]
pub(crate) struct Prelude {
    pub(crate) statements: Vec<String>,
    /// The table's columns after them.
    pub(crate) columns: Vec<ExistingColumn>,
    /// Whether they drop a column of the primary key.
    pub(crate) drops_key: bool,
    /// The statements that store the definition, once the table exists.
    pub(crate) closing: Vec<String>,
}

impl Prelude {
    /// `shape` has the source's names.
    pub(crate) fn plan(
        config: &Config,
        shape: &Shape,
        stored: Option<&Definition>,
        existing: Vec<ExistingColumn>,
    ) -> Result<Self, RemoteError> {
        let mut prelude = Prelude { columns: existing.clone(), ..Prelude::default() };
        let wanted = shape.definition.as_deref();
        if wanted.is_none() && stored.is_none() {
            return Ok(prelude);
        }
        let columns = existing
            .iter()
            .map(|it| TargetColumn { name: &it.name, is_own: created_type(it).is_some() });
        let fields = Vec::from_iter(shape.columns.iter().map(|it| it.name.as_str()));
        let alteration = Alteration::plan(stored, &Vec::from_iter(columns), wanted, &fields);
        let table = SQL.table(&shape.table);
        // The source sends all rows again under their new keys.
        if existing.iter().any(|it| it.is_key && alteration.touches(&it.name)) {
            prelude.statements.push(format!("TRUNCATE {table}"));
        }
        prelude.drop_and_rename(&table, &alteration);
        let cleared = Vec::from_iter(alteration.cleared.iter().map(|it| alteration.new_name(it)));
        for column in shape.columns[shape.keys..].iter().filter(|_| !existing.is_empty()) {
            let name =
                wanted.map_or_else(|| column.name.clone(), |it| it.target_name(&column.name));
            let fill = wanted.map(|it| fill(config, it, column)).transpose()?.flatten();
            let of = type_name(config, &column.schema, false);
            if cleared.contains(&name.as_str()) {
                prelude.clear(&table, &name, &of, fill);
            } else if let Some(fill) =
                fill.filter(|_| prelude.columns.iter().all(|it| it.name != name))
            {
                prelude.add(&table, &name, &of, &fill);
            }
        }
        // The sink may have no right to alter a table that the user has created.
        let is_alterable =
            existing.is_empty() || existing.iter().any(|it| created_type(it).is_some());
        if alteration.must_store(stored)
            && (is_alterable || stored.is_some() || !alteration.stored.columns.is_empty())
        {
            let add =
                format!("ALTER TABLE {table} ADD CONSTRAINT {CONSTRAINT} CHECK (true) NOT VALID");
            prelude.closing.extend(stored.is_none().then_some(add));
            let text = SQL.literal(&alteration.stored.text());
            prelude
                .closing
                .push(format!("COMMENT ON CONSTRAINT {CONSTRAINT} ON {table} IS {text}"));
        }
        Ok(prelude)
    }

    fn drop_and_rename(&mut self, table: &str, alteration: &Alteration) {
        for column in self.columns.extract_if(.., |it| alteration.dropped.contains(&it.name)) {
            self.drops_key |= column.is_key;
            self.statements.push(format!("ALTER TABLE {table} DROP {}", SQL.quote(&column.name)));
        }
        for rename in &alteration.renames {
            let (from, to) = (SQL.quote(&rename.from), SQL.quote(&rename.to));
            self.statements.push(format!("ALTER TABLE {table} RENAME {from} TO {to}"));
        }
        for column in &mut self.columns {
            column.name = alteration.new_name(&column.name).to_owned();
        }
    }

    /// Replaces a column's values, and keeps its indexes.
    fn clear(&mut self, table: &str, name: &str, of: &str, fill: Option<String>) {
        let Some(column) = self.columns.iter_mut().find(|it| it.name == name && !it.is_key) else {
            return;
        };
        let (name, value) = (SQL.quote(name), fill.unwrap_or_else(|| "NULL".to_owned()));
        let alter = format!("ALTER TABLE {table} ALTER {name}");
        self.statements.push(format!("{alter} DROP NOT NULL"));
        column.is_required = false;
        if created_type(column).is_none() {
            self.statements.push(format!("UPDATE {table} SET {name} = {value}"));
            return;
        }
        self.statements.extend(extension(of));
        self.statements.push(format!("{alter} DROP DEFAULT"));
        self.statements.push(format!("{alter} TYPE {of} USING {value}"));
        self.statements.push(mark(table, &name, of));
        column.comment = Some(format!("{MARK}{of}"));
    }

    /// The default stays, for the older rows of a replay.
    fn add(&mut self, table: &str, name: &str, of: &str, fill: &str) {
        let quoted = SQL.quote(name);
        self.statements.extend(extension(of));
        self.statements.push(format!("ALTER TABLE {table} ADD {quoted} {of} DEFAULT {fill}"));
        self.statements.push(mark(table, &quoted, of));
        let comment = Some(format!("{MARK}{of}"));
        self.columns.push(ExistingColumn {
            name: name.to_owned(),
            comment,
            ..ExistingColumn::default()
        });
    }
}

fn mark(table: &str, quoted: &str, of: &str) -> String {
    format!("COMMENT ON COLUMN {table}.{quoted} IS {}", SQL.literal(&format!("{MARK}{of}")))
}

/// The literal for the rows that are older than a column.
fn fill(
    config: &Config,
    definition: &Definition,
    column: &Column,
) -> Result<Option<String>, RemoteError> {
    let Some(value) = definition.fill(&column.name) else { return Ok(None) };
    let class = ColumnClass::of(SQL, &type_name(config, &column.schema, false));
    let cell = Cell::of(value, &column.schema, &class, config);
    let invalid = |reason: &str| {
        RemoteError::Fatal(format!("the default of column {} has {reason}", column.name))
    };
    match crate::postgres_text::text(&cell.map_err(|it| invalid(&it))?) {
        Some(text) if text.contains('\0') => Err(invalid("a NUL character")),
        text => Ok(text.map(|it| SQL.literal(&it))),
    }
}
