//! InsertField: where a record comes from, or a fixed text, as fields.

use std::sync::Arc;

use connector::{Field, Kind, Record, Schema, Setting, SettingError, Settings, Value, logical};

use super::REPLACE_NULL;
use super::data::{SchemaCache, data_of, data_of_mut, or_default, pairs, put, schema_like, values};
use crate::{Part, Transform, TransformError, TransformPlugin};

pub(super) const PLUGIN: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.InsertField",
    has_parts: true,
    settings: &[TOPIC, PARTITION, OFFSET, TIMESTAMP, STATIC_FIELD, STATIC_VALUE, REPLACE_NULL],
    compat: &[],
    make,
};

const TOPIC: Setting =
    Setting::string("topic.field", "Field for the topic name. A trailing ! makes it required.")
        .or_nothing();
const PARTITION: Setting =
    Setting::string("partition.field", "Field for the partition. A trailing ! makes it required.")
        .or_nothing();
const OFFSET: Setting = Setting::string(
    "offset.field",
    "Field for the offset, in sink connectors only. A trailing ! makes it required.",
)
.or_nothing();
const TIMESTAMP: Setting = Setting::string(
    "timestamp.field",
    "Field for the record timestamp. A trailing ! makes it required.",
)
.or_nothing();
const STATIC_FIELD: Setting =
    Setting::string("static.field", "Field for static.value. A trailing ! makes it required.")
        .or_nothing();
const STATIC_VALUE: Setting =
    Setting::string("static.value", "Value of static.field.").or_nothing();

#[derive(Clone, Copy, PartialEq)]
enum InsertedValue {
    Topic,
    Partition,
    Offset,
    Timestamp,
    Static,
}

struct Inserted {
    what: InsertedValue,
    name: String,
    optional: bool,
}

struct InsertField {
    part: Part,
    inserted: Vec<Inserted>,
    text: Value,
    replace_null: bool,
    schemas: SchemaCache,
}

fn make(settings: &Settings, part: Part) -> Result<Box<dyn Transform>, SettingError> {
    let mut inserted = Vec::new();
    for (setting, what) in [
        (TOPIC, InsertedValue::Topic),
        (PARTITION, InsertedValue::Partition),
        (OFFSET, InsertedValue::Offset),
        (TIMESTAMP, InsertedValue::Timestamp),
        (STATIC_FIELD, InsertedValue::Static),
    ] {
        let Some(name) = settings.text(&setting)? else { continue };
        let optional = !name.ends_with('!');
        let name = name.strip_suffix(['!', '?']).unwrap_or(name).to_owned();
        inserted.push(Inserted { what, name, optional });
    }
    let text = settings.text(&STATIC_VALUE)?;
    if inserted.is_empty() {
        return Err(SettingError::new(
            TOPIC.name,
            "or another field setting is required; there is no field to insert",
        ));
    }
    if text.is_none() && inserted.iter().any(|inserted| inserted.what == InsertedValue::Static) {
        return Err(SettingError::new(STATIC_VALUE.name, "is required when static.field is set"));
    }
    let text = text.map_or(Value::Null, Value::text);
    let replace_null = settings.boolean(&REPLACE_NULL)?;
    Ok(Box::new(InsertField {
        part,
        inserted,
        text,
        replace_null,
        schemas: SchemaCache::default(),
    }))
}

impl Transform for InsertField {
    fn apply(
        &mut self,
        mut record: Record,
        offset: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        if data_of(&record, self.part).value.is_null() {
            return Ok(Some(record));
        }
        let mut found = Vec::new();
        for Inserted { what, .. } in &self.inserted {
            found.push(match what {
                InsertedValue::Topic => Value::String(Arc::clone(&record.topic)),
                InsertedValue::Partition => record.partition.map_or(Value::Null, Value::Int32),
                InsertedValue::Offset => offset.map(Value::Int64).ok_or_else(|| {
                    TransformError::new(
                        "offset.field works only in sink connectors: source records have no \
                         offset yet",
                    )
                })?,
                InsertedValue::Timestamp => record.timestamp.map_or(Value::Null, Value::Int64),
                InsertedValue::Static => self.text.clone(),
            });
        }
        let data = data_of_mut(&mut record, self.part);
        let value = std::mem::replace(&mut data.value, Value::Null);
        match data.schema.clone() {
            None => {
                let mut pairs = pairs(value, "field insertion")?;
                for (inserted, value) in self.inserted.iter().zip(found) {
                    if !value.is_null() {
                        put(&mut pairs, &inserted.name, value);
                    }
                }
                data.value = Value::Map(pairs);
            }
            Some(schema) => {
                let inserted = &self.inserted;
                data.schema = Some(self.schemas.get(&schema, |schema| {
                    let mut fields = schema.fields().to_vec();
                    fields.extend(inserted.iter().map(field));
                    Ok(schema_like(schema, Kind::Struct(fields)))
                })?);
                let fields = schema.fields().iter().zip(values(value, "field insertion")?);
                let fields =
                    fields.map(|(field, value)| or_default(field, value, self.replace_null));
                data.value = Value::Struct(fields.chain(found).collect());
            }
        }
        Ok(Some(record))
    }
}

fn field(inserted: &Inserted) -> Field {
    let schema = match inserted.what {
        InsertedValue::Topic | InsertedValue::Static => Schema::new(Kind::String),
        InsertedValue::Partition => Schema::new(Kind::Int32),
        InsertedValue::Offset => Schema::new(Kind::Int64),
        InsertedValue::Timestamp => Schema::new(Kind::Int64).named(logical::TIMESTAMP).version(1),
    };
    let schema = Schema { optional: inserted.optional, ..schema };
    Field { name: inserted.name.as_str().into(), schema: Arc::new(schema) }
}
