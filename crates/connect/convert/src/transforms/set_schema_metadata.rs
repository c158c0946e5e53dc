//! SetSchemaMetadata: another name or version for a schema.

use std::sync::Arc;

use connector::{Importance, Record, Schema, Setting, SettingError, Settings, Value};

use super::REPLACE_NULL;
use super::data::{SchemaCache, data_of, data_of_mut, or_default};
use crate::{Part, Transform, TransformError, TransformPlugin};

pub(super) const PLUGIN: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.SetSchemaMetadata",
    has_parts: true,
    settings: &[NAME, VERSION, REPLACE_NULL],
    compat: &[],
    make,
};

const NAME: Setting =
    Setting::string("schema.name", "Schema name to set.").or_nothing().importance(Importance::High);
const VERSION: Setting = Setting::int("schema.version", "Schema version to set.")
    .or_nothing()
    .importance(Importance::High);

struct SetSchemaMetadata {
    part: Part,
    name: Option<Arc<str>>,
    version: Option<i32>,
    replace_null: bool,
    schemas: SchemaCache,
}

fn make(settings: &Settings, part: Part) -> Result<Box<dyn Transform>, SettingError> {
    let name = settings.text(&NAME)?.map(Into::into);
    let version = match settings.text(&VERSION)? {
        None => None,
        Some(_) => i32::try_from(settings.integer(&VERSION)?).ok(),
    };
    if name.is_none() && version.is_none() {
        return Err(SettingError::new(NAME.name, "or schema.version is required"));
    }
    let replace_null = settings.boolean(&REPLACE_NULL)?;
    let schemas = SchemaCache::default();
    Ok(Box::new(SetSchemaMetadata { part, name, version, replace_null, schemas }))
}

impl Transform for SetSchemaMetadata {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        let data = data_of(&record, self.part);
        let Some(schema) = data.schema.clone() else {
            return if data.value.is_null() {
                Ok(Some(record))
            } else {
                Err(TransformError::new("Schema required for [updating schema metadata]"))
            };
        };
        let data = data_of_mut(&mut record, self.part);
        if let (Value::Struct(values), true) = (&mut data.value, self.replace_null) {
            for (field, value) in schema.fields().iter().zip(values) {
                *value = or_default(field, std::mem::replace(value, Value::Null), true);
            }
        }
        let (name, version) = (&self.name, self.version);
        data.schema = Some(self.schemas.get(&schema, |schema| {
            Ok(Schema {
                name: name.clone().or_else(|| schema.name.clone()),
                version: version.or(schema.version),
                ..schema.clone()
            })
        })?);
        Ok(Some(record))
    }
}
