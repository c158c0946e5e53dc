//! Debezium's ByLogicalTableRouter: the changes of several tables, such as shards, in one topic.

use std::collections::HashMap;
use std::sync::Arc;

use connector::debezium::{Adjustment, Envelope};
use connector::{
    Compat, Data, Field, Kind, Record, Schema, Setting, SettingError, Settings, Value,
};

use super::data::{SchemaCache, schema_like};
use super::rewrite::Rewrite;
use crate::{Part, Transform, TransformError, TransformPlugin};

pub(super) const PLUGIN: TransformPlugin = TransformPlugin {
    class: "io.debezium.transforms.ByLogicalTableRouter",
    has_parts: false,
    settings: &[REGEX, REPLACEMENT, UNIQUE, KEY_FIELD, KEY_REGEX, KEY_REPLACEMENT, ADJUSTMENT],
    compat: &[Compat::harmless("logical.table.cache.size")],
    make,
};

const REGEX: Setting =
    Setting::string("topic.regex", "Regular expression that must match the whole topic name.");
const REPLACEMENT: Setting =
    Setting::string("topic.replacement", "New topic name. $1 refers to the first capture group.");
const UNIQUE: Setting = Setting::boolean(
    "key.enforce.uniqueness",
    "Whether keys get a field that identifies the original table.",
)
.default("true");
const KEY_FIELD: Setting = Setting::string("key.field.name", "Name of the field added to keys.")
    .default("__dbz__physicalTableIdentifier");
const KEY_REGEX: Setting = Setting::string(
    "key.field.regex",
    "Regular expression for the original topic name, to derive the key field's value from it.",
)
.or_nothing();
const KEY_REPLACEMENT: Setting =
    Setting::string("key.field.replacement", "The key field's value, if key.field.regex matches.")
        .or_nothing();
const ADJUSTMENT: Setting = Setting::string(
    "schema.name.adjustment.mode",
    "How to replace characters of schema names that Avro does not allow.",
)
.default("none")
.one_of(Adjustment::MODES);

/// The number of topics whose routes are cached.
const ROUTES_MAX: usize = 10_000;

struct Router {
    topic: Rewrite,
    key_field: Option<Arc<str>>,
    identifier: Option<Rewrite>,
    adjustment: Adjustment,
    /// By original topic; `None` if its records stay as they are.
    routes: HashMap<Arc<str>, Option<Route>>,
}

struct Route {
    topic: Arc<str>,
    identifier: Value,
    keys: SchemaCache,
    envelopes: SchemaCache,
}

fn make(settings: &Settings, _: Part) -> Result<Box<dyn Transform>, SettingError> {
    let has_regex = settings.text(&KEY_REGEX)?.is_some_and(|text| !text.trim().is_empty());
    let identifier = has_regex.then(|| Rewrite::new(settings, &KEY_REGEX, &KEY_REPLACEMENT));
    Ok(Box::new(Router {
        topic: Rewrite::new(settings, &REGEX, &REPLACEMENT)?,
        key_field: settings.boolean(&UNIQUE)?.then_some(settings.required(&KEY_FIELD)?.into()),
        identifier: identifier.transpose()?,
        adjustment: Adjustment::parse(settings.required(&ADJUSTMENT)?),
        routes: HashMap::new(),
    }))
}

impl Router {
    fn route(&self, original: &str) -> Result<Option<Route>, TransformError> {
        let Some(topic) = self.topic.apply(original)?.filter(|topic| !topic.is_empty()) else {
            return Ok(None);
        };
        let identifier = self.identifier.as_ref().map(|rewrite| rewrite.apply(original));
        Ok(Some(Route {
            topic: topic.into(),
            identifier: Value::text(
                identifier.transpose()?.flatten().as_deref().unwrap_or(original),
            ),
            keys: SchemaCache::default(),
            envelopes: SchemaCache::default(),
        }))
    }
}

impl Transform for Router {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        if !self.routes.contains_key(&record.topic) {
            let route = self.route(&record.topic)?;
            if self.routes.len() >= ROUTES_MAX {
                self.routes.clear();
            }
            self.routes.insert(Arc::clone(&record.topic), route);
        }
        let Some(Some(route)) = self.routes.get_mut(&record.topic) else { return Ok(Some(record)) };
        record.topic = Arc::clone(&route.topic);
        let renamed = |schema: &Schema, fields: Vec<Field>, suffix: &str| Schema {
            name: Some(self.adjustment.schema_name(&format!("{}.{suffix}", route.topic)).into()),
            optional: schema.optional,
            ..schema_like(schema, Kind::Struct(fields))
        };
        match &mut record.key {
            key @ Data { value: Value::Null, .. } => key.schema = None,
            Data { schema: Some(schema), value: Value::Struct(values) } => {
                *schema = route.keys.get(schema, |old| {
                    Ok(renamed(old, key_fields(old, self.key_field.as_ref())?, "Key"))
                })?;
                values.extend(self.key_field.as_ref().map(|_| route.identifier.clone()));
            }
            _ => return Err(TransformError::new("the key is not a struct")),
        }
        if Envelope::by_schema_name(&record.value).is_some()
            && let Some(schema) = &mut record.value.schema
        {
            *schema = route.envelopes.get(schema, |old| {
                let mut fields = old.fields().to_vec();
                // The rows of MongoDB's events are strings, which have no name to change.
                for field in fields.iter_mut().filter(|f| matches!(&*f.name, "before" | "after")) {
                    if let Kind::Struct(columns) = &field.schema.kind {
                        field.schema = renamed(&field.schema, columns.clone(), "Value").into();
                    }
                }
                Ok(renamed(old, fields, "Envelope"))
            })?;
        }
        Ok(Some(record))
    }
}

fn key_fields(key: &Schema, added: Option<&Arc<str>>) -> Result<Vec<Field>, TransformError> {
    let mut fields = key.fields().to_vec();
    if let Some(name) = added {
        if key.field(name).is_some() {
            return Err(TransformError(format!("the key already has a field {name}")));
        }
        fields.push(Field { name: Arc::clone(name), schema: Schema::new(Kind::String).into() });
    }
    Ok(fields)
}
