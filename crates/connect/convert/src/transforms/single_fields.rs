//! Transforms that take a part of a record for the whole, or the other way round: ExtractField,
//! HoistField, ValueToKey; and Filter.

use connector::{
    Data, Field, Importance, Kind, Record, Schema, Setting, SettingError, Settings, Value,
};

use super::REPLACE_NULL;
use super::data::{SchemaCache, data_of_mut, or_default};
use super::field_path::{FieldPath, SYNTAX};
use crate::{Part, Transform, TransformError, TransformPlugin};

pub(super) const EXTRACT_FIELD: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.ExtractField",
    has_parts: true,
    settings: &[FIELD, REPLACE_NULL, SYNTAX],
    compat: &[],
    make: |settings, part| {
        let path = FieldPath::of(settings, &FIELD)?;
        let name = settings.required(&FIELD)?.to_owned();
        Ok(Box::new(ExtractField {
            part,
            path,
            name,
            replace_null: settings.boolean(&REPLACE_NULL)?,
        }))
    },
};

pub(super) const HOIST_FIELD: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.HoistField",
    has_parts: true,
    settings: &[FIELD],
    compat: &[],
    make: |settings, part| {
        let name = settings.required(&FIELD)?.to_owned();
        Ok(Box::new(HoistField { part, name, schemas: SchemaCache::default() }))
    },
};

pub(super) const VALUE_TO_KEY: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.ValueToKey",
    has_parts: false,
    settings: &[FIELDS, SYNTAX, REPLACE_NULL],
    compat: &[],
    make: value_to_key,
};

pub(super) const FILTER: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.Filter",
    has_parts: false,
    settings: &[],
    compat: &[],
    make: |_, _| Ok(Box::new(Filter)),
};

const FIELD: Setting = Setting::string("field", "Name of the field.");
const FIELDS: Setting = Setting::list("fields", "Value fields that form the record key.")
    .not_empty()
    .importance(Importance::High);

struct Filter;

impl Transform for Filter {
    fn apply(&mut self, _: Record, _: Option<i64>) -> Result<Option<Record>, TransformError> {
        Ok(None)
    }
}

struct ExtractField {
    part: Part,
    path: FieldPath,
    name: String,
    replace_null: bool,
}

impl Transform for ExtractField {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        let data = data_of_mut(&mut record, self.part);
        let mut found = match (self.path.find(data), &data.schema) {
            (Some(found), _) => found,
            (None, Some(_)) => return Err(TransformError(format!("Unknown field: {}", self.name))),
            (None, None) => Data::NULL,
        };
        if let (true, Some(schema)) = (self.replace_null && found.value.is_null(), &found.schema)
            && let (false, Some(default)) = (data.value.is_null(), &schema.default)
        {
            found.value = default.clone();
        }
        *data = found;
        Ok(Some(record))
    }
}

struct HoistField {
    part: Part,
    name: String,
    schemas: SchemaCache,
}

impl Transform for HoistField {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        let data = data_of_mut(&mut record, self.part);
        let value = std::mem::replace(&mut data.value, Value::Null);
        match data.schema.take() {
            None => data.value = Value::Map(vec![(Value::text(self.name.as_str()), value)]),
            Some(schema) => {
                let name = &self.name;
                data.schema = Some(self.schemas.get(&schema, |_| {
                    let field = Field { name: name.as_str().into(), schema: schema.clone() };
                    Ok(Schema::new(Kind::Struct(vec![field])))
                })?);
                data.value = Value::Struct(vec![value]);
            }
        }
        Ok(Some(record))
    }
}

struct ValueToKey {
    /// The names in the key, and the paths that they stand for.
    fields: Vec<(String, FieldPath)>,
    replace_null: bool,
    schemas: SchemaCache,
}

fn value_to_key(settings: &Settings, _: Part) -> Result<Box<dyn Transform>, SettingError> {
    let field =
        |name: &str| Ok((name.to_owned(), FieldPath::with_syntax(settings, &FIELDS, name)?));
    Ok(Box::new(ValueToKey {
        fields: settings.list(&FIELDS)?.into_iter().map(field).collect::<Result<_, _>>()?,
        replace_null: settings.boolean(&REPLACE_NULL)?,
        schemas: SchemaCache::default(),
    }))
}

impl Transform for ValueToKey {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        let value = &record.value;
        let purpose = "[copying fields from value to key]";
        record.key = match (&value.schema, &value.value) {
            (None, Value::Map(_)) => {
                let fields = self.fields.iter().map(|(name, path)| {
                    let found = path.find(value).map_or(Value::Null, |found| found.value);
                    (Value::text(name.as_str()), found)
                });
                Data::plain(Value::Map(fields.collect()))
            }
            (Some(schema), Value::Struct(_)) => {
                let names = &self.fields;
                let missing = |name: &str| TransformError(format!("Field does not exist: {name}"));
                let key = self.schemas.get(schema, |schema| {
                    let fields = names.iter().map(|(name, path)| {
                        let field = path.field(schema).ok_or_else(|| missing(name))?;
                        Ok(Field { name: name.as_str().into(), ..field.clone() })
                    });
                    Ok(Schema::new(Kind::Struct(fields.collect::<Result<_, TransformError>>()?)))
                })?;
                let fields = names.iter().map(|(name, path)| {
                    let field = path.field(schema).ok_or_else(|| missing(name))?;
                    let found = path.find(value).map_or(Value::Null, |found| found.value);
                    Ok(or_default(field, found, self.replace_null))
                });
                Data::new(key, Value::Struct(fields.collect::<Result<_, TransformError>>()?))
            }
            (None, _) => {
                let what = "Only Map objects supported in absence of schema for";
                return Err(TransformError(format!("{what} {purpose}")));
            }
            (Some(_), _) => {
                return Err(TransformError(format!("Only Struct objects supported for {purpose}")));
            }
        };
        Ok(Some(record))
    }
}
