//! The table as a mapper has bound it last, its plans, and what it has to become for a record.

use std::sync::Arc;

use iceberg::{Schema, Type};
use topic_rows::decoded::Decoded;

use crate::columns::{Columns, KAFKA, WHOLE_KEY, set_layout};
use crate::formats::Formats;
use crate::json::{Hints, JsonColumns, JsonKey};
use crate::row::{Content, Rejected, RowPlan};
use crate::{Change, Evolution, Format, Record, Unmapped};

/// Beyond this many, all plans are compiled again.
const PLANS_MAX: usize = 256;

#[derive(Default)]
pub(crate) struct Table {
    pub(crate) exists: bool,
    pub(crate) schema: Schema,
    pub(crate) formats: Option<Formats>,
    pub(crate) columns: Columns,
    pub(crate) json: JsonColumns,
    pub(crate) json_key: Option<JsonKey>,
    /// The position of `_rest`.
    pub(crate) rest: Option<usize>,
    pub(crate) plans: Vec<RowPlan>,
}

impl Table {
    /// Whether it has had values of JSON without a schema.
    pub(crate) fn has_plain_json(&self) -> bool {
        self.formats.is_some_and(|it| it.value == Format::Json) && self.rest.is_some()
    }

    /// Without `hints`, JSON only fills the columns that exist.
    pub(crate) fn change(
        &mut self,
        record: &Record<'_>,
        mut content: Content<'_>,
        formats: Formats,
        hints: Option<Hints<'_>>,
    ) -> Result<Change, Unmapped> {
        let at = self.plan(&mut content, formats, hints)?;
        self.plans[at].change(record, content, &self.json).map_err(|rejected| match rejected {
            Rejected::Bad(reason) => Unmapped::Bad(reason),
            Rejected::Oversized(reason) => {
                Unmapped::Stop(format!("field {reason}; correct the row in the source first"))
            }
            Rejected::Disagreement(at) => {
                let mut columns = self.columns.clone();
                columns.unshare(self.schema.fields[at].id);
                self.evolution(self.schema.clone(), &columns, formats)
            }
            Rejected::NullInKey => {
                let mut schema = self.schema.clone();
                set_identifiers(&mut schema, &[]);
                self.evolution(schema, &self.columns, formats)
            }
        })
    }

    /// Finds or compiles the plan for a record, and returns its position.
    pub(crate) fn plan(
        &mut self,
        content: &mut Content<'_>,
        formats: Formats,
        hints: Option<Hints<'_>>,
    ) -> Result<usize, Unmapped> {
        let must_evolve = matches!((&content.value, hints),
            (Decoded::Schemaless(json), Some(hints)) if self.json.must_evolve(json, hints));
        let find = |same| self.plans.iter().position(|plan| plan.is_for(content, same));
        if !must_evolve {
            if let Some(at) = find(Arc::ptr_eq) {
                return Ok(at);
            }
            if let Some(at) = find(|a, b| Arc::ptr_eq(a, b) || a == b) {
                self.plans[at].adopt(content);
                return Ok(at);
            }
        }
        let (mut schema, mut columns) = (self.schema.clone(), self.columns.clone());
        let plan = RowPlan::new(
            content,
            formats.is_upsert,
            &self.json,
            hints,
            &mut columns,
            &mut schema.fields,
        );
        // A schema that is not compatible with the first record has to wait for its own records.
        if (plan.is_err() || columns.type_change.is_some()) && content.newest.take().is_some() {
            return self.plan(content, formats, hints);
        }
        let plan = plan?;
        let is_only_declared = self.exists && self.formats.is_none() && !columns.is_legacy;
        if is_only_declared && columns.type_change.is_some() {
            return Err(self.evolution(self.without_declared_key(), &self.columns, formats));
        }
        if content.is_captured {
            plan.follow_database(&mut columns, &mut schema.fields);
        }
        self.identify(&mut schema, &columns.key);
        if schema != self.schema || columns != self.columns || self.formats.is_none() {
            return Err(self.evolution(schema, &columns, formats));
        }
        if self.plans.len() >= PLANS_MAX {
            self.plans.clear();
        }
        self.plans.push(plan);
        Ok(self.plans.len() - 1)
    }

    /// Leaves the key to the first row, since a subject does not show that its keys have a window.
    fn without_declared_key(&self) -> Schema {
        let (mut schema, pinned) = (self.schema.clone(), &self.columns.pinned);
        set_identifiers(&mut schema, &[]);
        schema.fields.retain(|it| it.name != WHOLE_KEY || pinned.contains(&it.id));
        let kafka = schema.fields.iter_mut().find(|it| it.name == KAFKA);
        if let Some(Type::Struct(fields)) = kafka.map(|it| &mut it.ty) {
            fields.retain(|it| it.name != "key" || pinned.contains(&it.id));
        }
        schema
    }

    /// Makes the key the identifier fields. Those are required, which only a new table's can become.
    fn identify(&self, schema: &mut Schema, key: &[i32]) {
        let can_identify = schema.fields.iter().filter(|it| key.contains(&it.id)).all(|it| {
            let is_exact = it.ty.is_primitive() && !matches!(it.ty, Type::Float | Type::Double);
            is_exact && (it.required || !self.exists)
        });
        set_identifiers(schema, if can_identify { key } else { &[] });
    }

    pub(crate) fn evolution(
        &self,
        schema: Schema,
        columns: &Columns,
        formats: Formats,
    ) -> Unmapped {
        if let Err(error) = schema.validate() {
            return Unmapped::Stop(error.to_string());
        }
        let mut properties = formats.properties();
        // A catalog may renumber the fields of a new table. They are matched by name afterwards.
        if self.exists {
            columns.write(&mut properties);
        } else {
            set_layout(&mut properties);
        }
        Unmapped::Evolve(Box::new(Evolution {
            schema,
            last_column_id: columns.last_id,
            properties,
            type_change: columns.type_change.clone(),
            removes_rows: false,
        }))
    }
}

fn set_identifiers(schema: &mut Schema, ids: &[i32]) {
    // A catalog may list them in any order.
    let listed = &mut schema.identifier_field_ids;
    if listed.len() != ids.len() || ids.iter().any(|id| !listed.contains(id)) {
        *listed = ids.to_vec();
    }
    for field in &mut schema.fields {
        field.required = ids.contains(&field.id);
    }
}
