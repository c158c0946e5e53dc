//! ReplaceField: leaves out fields, and renames them.

use connector::{Compat, Field, Kind, Record, Schema, Setting, SettingError, Settings, Value};

use super::REPLACE_NULL;
use super::data::{SchemaCache, data_of, data_of_mut, or_default, pairs, schema_like, values};
use super::mask_field::event_rows::{change_rows, row_fields, without_row_fields};
use crate::{Part, Transform, TransformError, TransformPlugin};

pub(super) const PLUGIN: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.ReplaceField",
    has_parts: true,
    settings: &[EXCLUDE, INCLUDE, RENAMES, REPLACE_NULL],
    // The names before Kafka 4.0. To ignore them, as Kafka does, would publish the fields they hide.
    compat: &[Compat::family("blacklist"), Compat::family("whitelist")],
    make,
};

const EXCLUDE: Setting = Setting::list(
    "exclude",
    "Fields to exclude. In a change event, also columns of before and after.",
)
.default("");
const INCLUDE: Setting =
    Setting::list("include", "Fields to include. All fields if empty.").default("");
const RENAMES: Setting =
    Setting::list("renames", "Fields to rename, as old:new pairs.").default("");

struct ReplaceField {
    part: Part,
    exclude: Vec<String>,
    include: Vec<String>,
    renames: Vec<(String, String)>,
    replace_null: bool,
    schemas: SchemaCache,
}

fn make(settings: &Settings, part: Part) -> Result<Box<dyn Transform>, SettingError> {
    let names = |setting: &Setting, former| -> Result<Vec<String>, SettingError> {
        let name = if settings.given(setting.name).is_some() { setting.name } else { former };
        Ok(settings.list(&Setting { name, ..*setting })?.into_iter().map(str::to_owned).collect())
    };
    let mut renames = Vec::new();
    for pair in settings.list(&RENAMES)? {
        let wrong = || SettingError::new(RENAMES.name, format!("Invalid rename mapping: {pair}"));
        let (old, new) = pair.split_once(':').ok_or_else(wrong)?;
        if old.is_empty() || new.is_empty() || new.contains(':') {
            return Err(wrong());
        }
        renames.push((old.to_owned(), new.to_owned()));
    }
    Ok(Box::new(ReplaceField {
        part,
        exclude: names(&EXCLUDE, "blacklist")?,
        include: names(&INCLUDE, "whitelist")?,
        renames,
        replace_null: settings.boolean(&REPLACE_NULL)?,
        schemas: SchemaCache::default(),
    }))
}

impl ReplaceField {
    /// The new name of a field that stays.
    fn name<'a>(&'a self, old: &'a str) -> Option<&'a str> {
        let has = |names: &[String]| names.iter().any(|name| name == old);
        let stays = !has(&self.exclude) && (self.include.is_empty() || has(&self.include));
        let renamed = self.renames.iter().find(|(from, _)| from == old);
        stays.then(|| renamed.map_or(old, |(_, to)| to))
    }

    /// `columns` are excluded from the rows of a change event.
    fn schema(&self, schema: &Schema, columns: &[&str]) -> Schema {
        let schema = &without_row_fields(schema, columns);
        let fields = schema.fields().iter().filter_map(|field| {
            Some(Field { name: self.name(&field.name)?.into(), schema: field.schema.clone() })
        });
        schema_like(schema, Kind::Struct(fields.collect()))
    }
}

fn exclude_columns(columns: &[&str], schema: Option<&Schema>, row: &mut Value) {
    match (schema, row) {
        (Some(schema), Value::Struct(values)) => {
            let mut fields = schema.fields().iter();
            values.retain(|_| fields.next().is_some_and(|it| !columns.contains(&&*it.name)));
        }
        (_, Value::Map(pairs)) => {
            pairs.retain(|(key, _)| key.as_text().is_none_or(|name| !columns.contains(&name)));
        }
        _ => {}
    }
}

impl Transform for ReplaceField {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        if data_of(&record, self.part).value.is_null() {
            return Ok(Some(record));
        }
        let data = data_of_mut(&mut record, self.part);
        let columns = row_fields(data, &self.exclude);
        if !columns.is_empty() {
            change_rows(data, |schema, row| {
                exclude_columns(&columns, schema, row);
                Ok(())
            })?;
        }
        let value = std::mem::replace(&mut data.value, Value::Null);
        match data.schema.clone() {
            None => {
                let kept =
                    pairs(value, "field replacement")?.into_iter().filter_map(|(key, value)| {
                        Some((Value::text(self.name(key.as_text()?)?), value))
                    });
                data.value = Value::Map(kept.collect());
            }
            Some(schema) => {
                let fields = schema.fields().iter().zip(values(value, "field replacement")?);
                let kept = fields.filter(|(field, _)| self.name(&field.name).is_some());
                let kept = kept.map(|(field, value)| or_default(field, value, self.replace_null));
                data.value = Value::Struct(kept.collect());
                let mut schemas = std::mem::take(&mut self.schemas);
                data.schema =
                    Some(schemas.get(&schema, |schema| Ok(self.schema(schema, &columns)))?);
                self.schemas = schemas;
            }
        }
        Ok(Some(record))
    }
}
