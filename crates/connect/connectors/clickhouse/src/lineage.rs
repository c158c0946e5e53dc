//! Follows the [`Definition`] of a copy's rows: drops and renames columns by their identities.
//!
//! The comment of `_version` has the definition of the table. Each rename changes it in the same
//! statement, so a swap of two names resumes after a crash.

use std::sync::Arc;

use connector::definition::{Alteration, Definition, Projection, TargetColumn};
use connector::{Field, Kind, Schema, SinkRecord, Value};

use crate::column_type::ColumnType;
use crate::migration::MARK;
use crate::row::VERSION;
use crate::server::{literal, quote};
use crate::table::{Column, Table};

/// Returns the definition that a table has followed last.
pub(crate) fn stored(table: &Table) -> Option<Definition> {
    Definition::parse(&table.columns[table.position(VERSION)?].comment)
}

/// The columns for the source's values.
fn columns(table: &Table) -> impl Iterator<Item = &Column> {
    table.columns.iter().filter(|it| it.name != VERSION && it.name != table.delete_marker())
}

pub(crate) fn comment(definition: &Definition) -> String {
    literal(&definition.text())
}

/// Plans the way from a table to the definition of a row.
pub(crate) fn alteration(
    table: &Table,
    wanted: Option<&Definition>,
    key: &Schema,
    row: &Schema,
) -> Alteration {
    let existing = columns(table)
        .map(|it| TargetColumn { name: &it.name, is_own: it.comment.starts_with(MARK) });
    let only_in_key = key.fields().iter().filter(|it| row.field(&it.name).is_none());
    let fields = Vec::from_iter(only_in_key.chain(row.fields()).map(|it| &*it.name));
    Alteration::plan(stored(table).as_ref(), &Vec::from_iter(existing), wanted, &fields)
}

/// The next actions of `ALTER TABLE`. After drops the table is read and planned again.
pub(crate) fn actions(table: &Table, alteration: &Alteration) -> Vec<String> {
    let void = alteration.dropped.iter().chain(&alteration.cleared);
    let drops = Vec::from_iter(void.map(|it| format!("DROP COLUMN {}", quote(it))));
    if !drops.is_empty() {
        return drops;
    }
    let store =
        |definition: &Definition| format!("COMMENT COLUMN {VERSION} {}", comment(definition));
    let renames = alteration.renames.iter().map(|it| {
        format!("RENAME COLUMN {} TO {}, {}", quote(&it.from), quote(&it.to), store(&it.stored))
    });
    let must_store = alteration.must_store(stored(table).as_ref());
    renames.chain(must_store.then(|| store(&alteration.stored))).collect()
}

/// Returns whether a cast from one type to the other keeps every value.
pub(crate) fn is_widening(from: &str, to: &str) -> bool {
    use ColumnType::{DateTime64, Decimal, Integer};
    match (ColumnType::parse(from), ColumnType::parse(to)) {
        (Integer { bits: narrow, signed: true }, Integer { bits, signed: true }) => narrow <= bits,
        (Decimal { precision: narrow, scale: former }, Decimal { precision, scale }) => {
            narrow <= precision && former == scale
        }
        (DateTime64 { precision: narrow }, DateTime64 { precision }) => {
            narrow <= precision && precision <= 6
        }
        _ => false,
    }
}

/// Gives the rows of one schema the names that the table has for their columns.
pub(crate) struct Layout {
    projection: Projection,
    /// The schema of the events afterwards.
    envelope: Arc<Schema>,
    after: usize,
}

impl Layout {
    pub(crate) fn new(envelope: &Schema, projection: Projection) -> Option<Self> {
        let (after, field) = envelope.field("after")?;
        let mut fields = envelope.fields().to_vec();
        fields[after] =
            Field { name: Arc::clone(&field.name), schema: Arc::clone(&projection.schema) };
        let envelope = Arc::new(Schema { kind: Kind::Struct(fields), ..envelope.clone() });
        Some(Layout { projection, envelope, after })
    }

    /// For a row that is older than the table's definition.
    pub(crate) fn older(
        table: &Table,
        stored: &Definition,
        of_row: &Definition,
        row: &Schema,
    ) -> Projection {
        Projection::older(
            stored,
            &Vec::from_iter(columns(table).map(|it| it.name.as_str())),
            of_row,
            row,
        )
    }

    pub(crate) fn apply(&self, record: &mut SinkRecord) {
        let event = &mut record.record.value;
        if let Value::Struct(values) = &mut event.value
            && let Some(row) = values.get_mut(self.after)
        {
            self.projection.apply(row);
            event.schema = Some(Arc::clone(&self.envelope));
            record.rows.iter_mut().for_each(|it| self.projection.apply(&mut it.row.after));
        }
    }
}
