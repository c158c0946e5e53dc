//! `namespace.mapper`: the database and the collection of a record.

use bson::{Bson, Document};
use connector::{Refused, Setting, SettingError, Settings};

use super::config::unknown_class;
use super::model::{Input, Side};
use super::settings::{
    COLLECTION, DATABASE, KEY_COLLECTION, KEY_DATABASE, MAPPER, MAPPER_IS_STRICT, VALUE_COLLECTION,
    VALUE_DATABASE,
};
use crate::capture::Namespace;

/// The server's limits, in bytes.
const DATABASE_NAME_MAX: usize = 63;
const NAMESPACE_MAX: usize = 255;

pub(super) struct Mapper {
    pub(super) database: String,
    /// Defaults to the topic.
    collection: Option<String>,
    database_field: Option<(Side, String)>,
    collection_field: Option<(Side, String)>,
    is_strict: bool,
}

impl Mapper {
    pub(super) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let uses_fields = match crate::simple_name(settings.required(&MAPPER)?) {
            "DefaultNamespaceMapper" => false,
            "FieldPathNamespaceMapper" => true,
            other => return Err(unknown_class(&MAPPER, other)),
        };
        let field = |key: &Setting, value: &Setting| {
            let (setting, side) = match (settings.required(key)?, settings.required(value)?) {
                ("", "") => return Ok(None),
                (_, "") => (key, Side::Key),
                ("", _) => (value, Side::Value),
                _ => {
                    return Err(SettingError::new(
                        value.name,
                        format!("cannot be combined with {}", key.name),
                    ));
                }
            };
            if uses_fields {
                Ok(Some((side, settings.required(setting)?.trim().to_owned())))
            } else {
                Err(SettingError::new(
                    setting.name,
                    "requires FieldPathNamespaceMapper in namespace.mapper",
                ))
            }
        };
        let mapper = Mapper {
            database: settings.required(&DATABASE)?.trim().to_owned(),
            collection: Some(settings.required(&COLLECTION)?.trim().to_owned())
                .filter(|name| !name.is_empty()),
            database_field: field(&KEY_DATABASE, &VALUE_DATABASE)?,
            collection_field: field(&KEY_COLLECTION, &VALUE_COLLECTION)?,
            is_strict: settings.boolean(&MAPPER_IS_STRICT)?,
        };
        if uses_fields && !mapper.uses_fields() {
            Err(SettingError::new(MAPPER.name, "requires a namespace.mapper.*.field setting"))
        } else {
            Ok(mapper)
        }
    }

    pub(super) fn uses_fields(&self) -> bool {
        self.database_field.is_some() || self.collection_field.is_some()
    }

    pub(super) fn namespace(&self, input: &mut Input<'_>) -> Result<Namespace, Refused> {
        let database = self.name(input, self.database_field.as_ref())?;
        let collection = self.name(input, self.collection_field.as_ref())?;
        let is_invalid_database = |name: &String| {
            name.is_empty()
                || name.len() > DATABASE_NAME_MAX
                || name.contains(['/', '\\', '.', ' ', '"', '$', '\0'])
        };
        let is_invalid_collection = |name: &String| {
            let length = database.as_ref().unwrap_or(&self.database).len() + 1 + name.len();
            let is_reserved = name.starts_with("system.") || name.starts_with('.');
            name.is_empty() || length > NAMESPACE_MAX || name.contains(['$', '\0']) || is_reserved
        };
        let invalid = database.iter().find(|name| is_invalid_database(name));
        if let Some(name) =
            invalid.or_else(|| collection.iter().find(|name| is_invalid_collection(name)))
        {
            return Err(Refused(format!(
                "{name:?} is not a valid name of a database or collection"
            )));
        }
        let topic = || input.record.record.topic.to_string();
        Ok(Namespace {
            database: database.unwrap_or_else(|| self.database.clone()),
            collection: collection.or_else(|| self.collection.clone()).unwrap_or_else(topic),
        })
    }

    fn name(
        &self,
        input: &mut Input<'_>,
        field: Option<&(Side, String)>,
    ) -> Result<Option<String>, Refused> {
        let Some((side, path)) = field else { return Ok(None) };
        match input.document(*side)?.and_then(|document| lookup(document, path)?.as_str()) {
            None if self.is_strict => {
                Err(Refused(format!("the {} has no string field {path}", side.name())))
            }
            name => Ok(name.map(str::to_owned)),
        }
    }
}

fn lookup<'a>(document: &'a Document, path: &str) -> Option<&'a Bson> {
    document.get(path).or_else(|| {
        let (first, rest) = path.split_once('.')?;
        lookup(document.get_document(first).ok()?, rest)
    })
}
