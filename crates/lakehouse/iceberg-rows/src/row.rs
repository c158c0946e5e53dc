//! Puts a row together from the key, the value and the position of a record.

use std::sync::Arc;

use connector::{Kind, Schema, Value};
use convert::Allowance;
use iceberg::Field;
use topic_rows::debezium::is_unavailable;
use topic_rows::decoded::Decoded;

use crate::columns::{Columns, KAFKA, REST, Role, TIMESTAMP, WHOLE_KEY, position};
use crate::json::{Hints, JsonColumns};
use crate::plan::{Slot, Slots, nulls};
use crate::planner::plan;
use crate::{Change, Record, Unmapped, encode_key, kafka};

/// A rebuild from the start of the topic would stop at the same record.
const NEW_KEY: &str = "for a table with the new key, set iceberg.start=latest and a new \
                       iceberg.table, then write all rows to the topic again";

/// A decoded record.
pub(crate) struct Content<'a> {
    /// `None` for a null key whose type is not known.
    pub(crate) key: Option<(Arc<Schema>, Value)>,
    /// Whether only the record is to blame for a key that does not fit the key columns.
    pub(crate) is_key_inferred: bool,
    pub(crate) value: Decoded<'a>,
    /// Whether the value is the row of a change event.
    pub(crate) is_captured: bool,
    /// For a table's first row: the subject's newest schema of such values.
    pub(crate) newest: Option<Arc<Schema>>,
}

impl Content<'_> {
    fn schemas(&self) -> [Option<&Arc<Schema>>; 2] {
        let value = if let Decoded::Typed(schema, ..) = &self.value { Some(schema) } else { None };
        [self.key.as_ref().map(|(schema, _)| schema), value]
    }

    fn needs_rest(&self) -> bool {
        matches!(self.value, Decoded::Schemaless(_) | Decoded::Typed(_, _, Some(_)))
    }
}

/// The plan for one pair of key schema and value schema.
pub(crate) struct RowPlan {
    schemas: [Option<Arc<Schema>>; 2],
    needs_rest: bool,
    key: Slots,
    /// The positions of the key columns, in the table's key order. Empty for an append table.
    key_columns: Vec<usize>,
    value: Slots,
    rest: Option<usize>,
    kafka: Option<Slot>,
    timestamp: Option<usize>,
    is_key_required: bool,
    width: usize,
}

pub(crate) enum Rejected {
    Bad(String),
    /// A valid number of a copy does not fit its column. Without the record, its row would be outdated.
    Oversized(String),
    /// The key and the value disagree on the column at this position.
    Disagreement(usize),
    /// A required key column would be null.
    NullInKey,
}

impl From<String> for Rejected {
    fn from(reason: String) -> Self {
        Rejected::Bad(format!("field {reason}"))
    }
}

impl RowPlan {
    /// Accepts the type changes of a database, and gives each field's name to the column that it fills.
    pub(crate) fn follow_database(&self, columns: &mut Columns, fields: &mut [Field]) {
        for slot in self.value.iter().flatten() {
            if columns.take_name(fields, &slot.name, slot.at) {
                columns.type_change = None;
            }
        }
    }

    /// Changes `columns` and `fields` as the record needs. The plan holds only if they stay as they are.
    pub(crate) fn new(
        content: &Content<'_>,
        is_upsert: bool,
        json: &JsonColumns,
        hints: Option<Hints<'_>>,
        columns: &mut Columns,
        fields: &mut Vec<Field>,
    ) -> Result<Self, Unmapped> {
        let [key_schema, value_schema] = content.schemas();
        let key = match key_schema.filter(|_| is_upsert) {
            Some(schema) => plan_key(schema, columns, fields).map_err(|reason| {
                if content.is_key_inferred {
                    Unmapped::Bad(reason)
                } else {
                    Unmapped::Stop(format!("{reason}; {NEW_KEY}"))
                }
            })?,
            None => Vec::new(),
        };
        if let Some(newest) = content.newest.as_ref().filter(|it| is_struct(it)) {
            plan(columns, fields, Role::Field, newest).map_err(Unmapped::Stop)?;
        }
        if let (Decoded::Schemaless(value), Some(hints)) = (&content.value, hints) {
            json.evolve(value, hints, columns, fields);
        }
        let value = match value_schema {
            Some(schema) if is_struct(schema) => plan(columns, fields, Role::Field, schema),
            Some(schema) => plan(columns, fields, Role::Field, &single("value", schema)),
            None => Ok(Vec::new()),
        };
        let value = value.map_err(Unmapped::Stop)?;
        let is_legacy = columns.is_legacy;
        let mut own = |name, schema: Schema| {
            let slots = plan(columns, fields, Role::Own, &single(name, &schema));
            slots.map(|mut slots| slots.pop().flatten()).map_err(Unmapped::Stop)
        };
        let needs_rest = content.needs_rest();
        let rest = if needs_rest { own(REST, Schema::new(Kind::String))? } else { None };
        let kafka = own(KAFKA, kafka::schema(key_schema.map(|it| &**it)))?;
        let timestamp = if is_legacy { None } else { own(TIMESTAMP, kafka::timestamp_schema())? };
        Ok(RowPlan {
            schemas: [key_schema.cloned(), value_schema.cloned()],
            needs_rest,
            key,
            key_columns: columns.key.iter().filter_map(|id| position(fields, *id)).collect(),
            value,
            rest: rest.map(|slot| slot.at),
            kafka,
            timestamp: timestamp.map(|slot| slot.at),
            is_key_required: fields.iter().any(|it| it.required),
            width: fields.len(),
        })
    }

    pub(crate) fn is_for(
        &self,
        content: &Content<'_>,
        same: fn(&Arc<Schema>, &Arc<Schema>) -> bool,
    ) -> bool {
        self.needs_rest == content.needs_rest()
            && self.schemas.iter().zip(content.schemas()).all(|pair| match pair {
                (Some(own), Some(other)) => same(own, other),
                (own, other) => own.is_none() && other.is_none(),
            })
    }

    /// Takes a record's equal schemas, so that the next record finds this plan by their addresses.
    pub(crate) fn adopt(&mut self, content: &Content<'_>) {
        self.schemas = content.schemas().map(Option::<&_>::cloned);
    }

    pub(crate) fn change(
        &self,
        record: &Record<'_>,
        content: Content<'_>,
        json: &JsonColumns,
    ) -> Result<Change, Rejected> {
        let (mut row, mut unavailable) = (nulls(self.width), Vec::new());
        let memory = &mut Allowance::default();
        let is_delete = matches!(content.value, Decoded::Null);
        // Debezium's placeholders remain when a transform removes the envelope.
        let is_upsert = !self.key.is_empty();
        let rest = match content.value {
            Decoded::Null => None,
            Decoded::Schemaless(value) => {
                json.fill(value, &mut row, is_upsert.then_some(&mut unavailable))?
            }
            Decoded::Typed(_, value, rest) => {
                let mut values = fields_of(value);
                if is_upsert {
                    for (slot, value) in
                        self.value.iter().zip(&mut values).filter(|it| is_unavailable(it.1))
                    {
                        *value = Value::Null;
                        unavailable.extend(slot.as_ref().map(|slot| slot.at));
                    }
                }
                self.fill_value(values, &mut row, memory)?;
                rest
            }
        };
        if let Some((at, rest)) = self.rest.zip(rest) {
            row[at] = Value::text(rest);
        }
        let key = content.key.map(|(_, key)| key);
        if let Some(key) = key.as_ref().filter(|_| is_upsert) {
            self.fill_key(key.clone(), &mut row, memory)?;
        }
        if let Some(slot) = &self.kafka {
            row[slot.at] = kafka::value(record, key);
            slot.convert(&mut row[slot.at], memory)?;
        }
        if let Some(at) = self.timestamp {
            row[at] = kafka::timestamp(record);
        }
        if !is_upsert {
            return Ok(Change::Append(row));
        }
        unavailable.retain(|at| !self.key_columns.contains(at));
        let key = encode_key(self.key_columns.iter().map(|at| &row[*at]));
        Ok(if is_delete {
            Change::Delete { key }
        } else {
            Change::Upsert { key, row, unavailable }
        })
    }

    fn fill_value(
        &self,
        values: Vec<Value>,
        row: &mut [Value],
        memory: &mut Allowance,
    ) -> Result<(), Rejected> {
        for (slot, mut value) in self.value.iter().zip(values) {
            let Some(slot) = slot else { continue };
            match slot.convert(&mut value, memory) {
                Err(reason) if slot.plan.rescales() => return Err(Rejected::Oversized(reason)),
                converted => converted?,
            }
            row[slot.at] = value;
        }
        Ok(())
    }

    fn fill_key(
        &self,
        key: Value,
        row: &mut [Value],
        memory: &mut Allowance,
    ) -> Result<(), Rejected> {
        for (slot, mut value) in self.key.iter().flatten().zip(fields_of(key)) {
            slot.convert(&mut value, memory)?;
            if self.is_key_required && value.is_null() {
                return Err(Rejected::NullInKey);
            }
            let shared = &row[slot.at];
            // A NaN is equal to itself only when it is encoded.
            if !shared.is_null() && *shared != value && encode_key([shared]) != encode_key([&value])
            {
                return Err(Rejected::Disagreement(slot.at));
            }
            row[slot.at] = value;
        }
        Ok(())
    }
}

pub(crate) fn plan_key(
    key: &Schema,
    columns: &mut Columns,
    fields: &mut Vec<Field>,
) -> Result<Slots, String> {
    let slots = if is_struct(key) {
        plan(columns, fields, Role::Key, key)?
    } else {
        plan(columns, fields, Role::Own, &single(WHOLE_KEY, key))?
    };
    let ids: Vec<i32> = slots.iter().flatten().map(|slot| fields[slot.at].id).collect();
    if ids.is_empty() {
        return Err("the key has no fields, and an upsert table needs some".to_owned());
    }
    if columns.key.is_empty() {
        columns.key.clone_from(&ids);
    }
    if slots.len() == columns.key.len() && columns.key.iter().all(|id| ids.contains(id)) {
        return Ok(slots);
    }
    let old = fields.iter().filter(|it| columns.key.contains(&it.id)).map(|it| it.name.as_str());
    // The columns that were planned for the new key will never exist.
    let new = slots.iter().flatten().map(|slot| &*slot.name);
    Err(format!(
        "the table's key is ({}), which cannot change to ({})",
        Vec::from_iter(old).join(", "),
        Vec::from_iter(new).join(", ")
    ))
}

fn is_struct(schema: &Schema) -> bool {
    matches!(schema.kind, Kind::Struct(_))
}

pub(crate) fn single(name: &str, schema: &Schema) -> Schema {
    Schema::of_fields([(name, schema.clone())])
}

fn fields_of(value: Value) -> Vec<Value> {
    match value {
        Value::Struct(fields) => fields,
        other => vec![other],
    }
}
