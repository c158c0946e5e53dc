//! Follows the [`Definition`] of a database copy's rows: renames and drops columns, gives the existing
//! rows their value in a new one, and begins anew for another primary key.

use std::collections::BTreeMap;
use std::sync::Arc;

use connector::definition::{Alteration, Definition, Fill, Projection, TargetColumn};
use connector::{Schema, Value};
use convert::Allowance;
use iceberg::Properties;
use topic_rows::decoded::Decoded;

use crate::columns::{Columns, Role, position};
use crate::formats::Formats;
use crate::planner::plan;
use crate::row::{Content, plan_key, single};
use crate::table::Table;
use crate::{Change, Unmapped};

/// The table property with the definition that the table has followed last.
pub(crate) const DEFINITION: &str = "ottla.definition";
/// The table property with the value of the rows that are older than a column, by its field ID.
const FILLS: &str = "ottla.fills";

pub(crate) fn fills(properties: &Properties) -> BTreeMap<i32, Fill> {
    properties.get(FILLS).and_then(|it| serde_json::from_str(it).ok()).unwrap_or_default()
}

/// What a table of a copy has beside its columns.
#[derive(Debug, Default)]
pub(crate) struct Lineage {
    stored: Option<Definition>,
    fills: BTreeMap<i32, Fill>,
    /// The schemas of the last key and row, which the table fits.
    checked: Option<Checked>,
}

#[derive(Debug)]
struct Checked {
    schemas: [Arc<Schema>; 2],
    layout: Layout,
}

/// How the rows of one schema are written.
#[derive(Clone, Debug, Default)]
struct Layout {
    projection: Option<Projection>,
    /// The positions and values of the columns that the rows are older than.
    absent: Vec<(usize, Value)>,
    /// They have an earlier key, and came again under the present one.
    is_skipped: bool,
}

/// What became of a record.
pub(crate) enum Followed {
    /// It has the names of the table's columns now.
    Row,
    Skipped,
}

impl Lineage {
    pub(crate) fn read(properties: &Properties) -> Self {
        let stored = properties.get(DEFINITION).and_then(|it| Definition::parse(it));
        Lineage { stored, fills: fills(properties), checked: None }
    }

    /// Fits the table to a record, or else the record to the table.
    pub(crate) fn follow(
        &mut self,
        table: &Table,
        content: &mut Content<'_>,
        formats: Formats,
    ) -> Result<Followed, Unmapped> {
        let Some((key, _)) = content.key.as_ref().filter(|_| formats.is_upsert) else {
            return Ok(Followed::Row);
        };
        let row = match &content.value {
            Decoded::Typed(row, ..) if content.is_captured => row,
            // The source deletes each row by its earlier key.
            Decoded::Null
                if self.stored.is_some()
                    && !table.has_plan_for(content)
                    && has_other_key(table, key) =>
            {
                return Ok(Followed::Skipped);
            }
            _ => return Ok(Followed::Row),
        };
        let is_checked =
            |it: &Checked| Arc::ptr_eq(&it.schemas[0], key) && Arc::ptr_eq(&it.schemas[1], row);
        if !self.checked.as_ref().is_some_and(is_checked) {
            let schemas = [Arc::clone(key), Arc::clone(row)];
            self.checked = None;
            let layout = self.check(table, content, &schemas, formats)?;
            self.checked = Some(Checked { schemas, layout });
        }
        let Some(Checked { layout, .. }) = &self.checked else { return Ok(Followed::Row) };
        project(content, layout.projection.as_ref());
        Ok(if layout.is_skipped { Followed::Skipped } else { Followed::Row })
    }

    /// Gives the row of the last followed record the values that it is too old to have.
    pub(crate) fn complete(&self, change: &mut Change) {
        if let (Change::Upsert { row, .. }, Some(checked)) = (change, &self.checked) {
            for (at, value) in &checked.layout.absent {
                row[*at].clone_from(value);
            }
        }
    }

    fn check(
        &self,
        table: &Table,
        content: &mut Content<'_>,
        [key, row]: &[Arc<Schema>; 2],
        formats: Formats,
    ) -> Result<Layout, Unmapped> {
        let wanted = Definition::of(row);
        let names = table.source_names();
        match (&self.stored, &wanted) {
            (None, None) => return Ok(Layout::default()),
            (Some(stored), Some(of_row)) if of_row.is_older_than(stored) => {
                let projection = Projection::older(stored, &names, of_row, row);
                let is_skipped = !projection.keeps_key(key, row) || has_other_key(table, key);
                let absent = self.absent(table, &projection.schema);
                return Ok(Layout { projection: Some(projection), absent, is_skipped });
            }
            _ => {}
        }
        let existing = Vec::from_iter(names.iter().map(|name| TargetColumn { name, is_own: true }));
        let fields = Vec::from_iter(row.fields().iter().map(|it| &*it.name));
        let alteration =
            Alteration::plan(self.stored.as_ref(), &existing, wanted.as_ref(), &fields);
        let projection = wanted.as_ref().and_then(|it| Projection::current(it, row));
        let is_key = |name: &str| table.columns.top_fields(Role::Key).any(|it| it.0 == name);
        let is_rekeyed = has_other_key(table, key)
            || names.iter().any(|it| is_key(it) && alteration.touches(it));
        let (evolution, fills) = if table.columns.is_fresh()
            || is_rekeyed && table.columns.pinned.is_empty()
        {
            project(content, projection.as_ref());
            (table.first_columns(content, formats, is_rekeyed), BTreeMap::new())
        } else {
            let (mut schema, mut columns) = (table.schema.clone(), table.columns.clone());
            if !is_rekeyed {
                columns.alter(&mut schema.fields, &alteration)?;
            }
            let fills = plan_fills(&mut columns, &mut schema.fields, wanted.as_ref(), row)?;
            let is_same = schema == table.schema && columns == table.columns && fills == self.fills;
            // The plan of the row says why a partitioned table cannot have another key.
            if is_rekeyed || is_same && self.stored.as_ref() == Some(&alteration.stored) {
                return Ok(Layout { projection, ..Layout::default() });
            }
            (table.evolution(schema, &columns, formats), fills)
        };
        let Unmapped::Evolve(mut evolution) = evolution else { return Err(evolution) };
        evolution.properties.insert(DEFINITION.to_owned(), alteration.stored.text());
        evolution.properties.insert(FILLS.to_owned(), serde_json::json!(fills).to_string());
        Err(Unmapped::Evolve(evolution))
    }

    fn absent(&self, table: &Table, row: &Schema) -> Vec<(usize, Value)> {
        let absent = table.columns.top_fields(Role::Field).filter(|it| row.field(it.0).is_none());
        let filled = absent.filter_map(|(_, id)| {
            Some((position(&table.schema.fields, id)?, self.fills.get(&id)?.0.clone()))
        });
        filled.collect()
    }
}

fn project(content: &mut Content<'_>, projection: Option<&Projection>) {
    if let (Decoded::Typed(schema, row, _), Some(projection)) = (&mut content.value, projection) {
        projection.apply(row);
        *schema = Arc::clone(&projection.schema);
    }
}

fn has_other_key(table: &Table, key: &Schema) -> bool {
    let (mut columns, mut fields) = (table.columns.clone(), table.schema.fields.clone());
    !columns.key.is_empty() && plan_key(key, &mut columns, &mut fields).is_err()
}

/// Adds the columns that have a value in older rows, and returns those values in the columns' types.
fn plan_fills(
    columns: &mut Columns,
    fields: &mut Vec<iceberg::Field>,
    definition: Option<&Definition>,
    row: &Schema,
) -> Result<BTreeMap<i32, Fill>, Unmapped> {
    let mut fills = BTreeMap::new();
    for field in row.fields() {
        let Some(mut value) = definition.and_then(|it| it.fill(&field.name)).cloned() else {
            continue;
        };
        let slots = plan(columns, fields, Role::Field, &single(&field.name, &field.schema));
        let Some(slot) = slots.map_err(Unmapped::Stop)?.pop().flatten() else { continue };
        slot.convert(&mut value, &mut Allowance::default())
            .map_err(|reason| Unmapped::Stop(format!("the default of column {reason}")))?;
        fills.insert(fields[slot.at].id, Fill(value));
    }
    // A database needs nobody's consent to change a type.
    columns.type_change = None;
    Ok(fills)
}

impl Table {
    /// The names of the source's fields that have a column.
    fn source_names(&self) -> Vec<&str> {
        self.columns.top_fields(Role::Field).map(|it| it.0).collect()
    }

    fn has_plan_for(&self, content: &Content<'_>) -> bool {
        self.plans.iter().any(|plan| plan.is_for(content, Arc::ptr_eq))
    }

    /// Plans all columns for a record. With `is_rekeyed`, they replace the table's columns and rows.
    fn first_columns(
        &self,
        content: &mut Content<'_>,
        formats: Formats,
        is_rekeyed: bool,
    ) -> Unmapped {
        let mut blank = Table {
            exists: self.exists,
            schema: self.schema.clone(),
            columns: self.columns.clone(),
            ..Table::default()
        };
        if is_rekeyed {
            blank.schema =
                iceberg::Schema { schema_id: self.schema.schema_id, ..Default::default() };
            blank.columns = self.columns.without_columns();
        }
        match blank.plan(content, formats, None) {
            Err(Unmapped::Evolve(mut evolution)) => {
                evolution.removes_rows = is_rekeyed;
                Unmapped::Evolve(evolution)
            }
            Err(other) => other,
            Ok(_) => Unmapped::Stop("the record has no column".to_owned()),
        }
    }
}
