//! `post.processor.chain`: changes to a record's documents before they are written.

use std::collections::HashMap;

use bson::{Bson, Document};
use connector::{Refused, Setting, SettingError, Settings};
use java_compat::Regex;

use super::config::{Config, unknown_class};
use super::id::IdStrategy;
use super::model::{Input, Side};
use super::projection::{Projection, for_documents};
use super::settings::{
    FIELDS, FIELDS_TYPE, KEY_FIELDS, KEY_FIELDS_TYPE, PROCESSORS, RENAME_MAPPING, RENAME_REGEXP,
    VALUE_TYPE,
};
use crate::json;

pub(super) enum Processor {
    AddId,
    Project(Side, Projection),
    RemoveNulls,
    AddKafkaMetadata,
    Rename(Renamer),
}

pub(super) enum Renamer {
    /// New names by path, such as `value.a.b`.
    Mapping(HashMap<String, String>),
    /// For paths that match the first expression, replaces matches of the second in the name.
    Patterns(Vec<(Regex, Regex, String)>),
}

/// The chain always has one [`Processor::AddId`].
pub(super) fn read(settings: &Settings, id: &IdStrategy) -> Result<Vec<Processor>, SettingError> {
    let classes: Vec<&str> =
        settings.list(&PROCESSORS)?.into_iter().map(crate::simple_name).collect();
    let has = |suffix: &str| classes.iter().any(|class| class.ends_with(suffix));
    let project = |side, allows, list: &Setting| {
        Projection::new(settings, allows, list).map(|p| Processor::Project(side, p))
    };
    let mut chain = Vec::from_iter((!has("DocumentIdAdder")).then_some(Processor::AddId));
    for class in &classes {
        chain.push(match *class {
            "DocumentIdAdder" => Processor::AddId,
            "AllowListKeyProjector" | "WhitelistKeyProjector" => {
                project(Side::Key, true, &KEY_FIELDS)?
            }
            "BlockListKeyProjector" | "BlacklistKeyProjector" => {
                project(Side::Key, false, &KEY_FIELDS)?
            }
            "AllowListValueProjector" | "WhitelistValueProjector" => {
                project(Side::Value, true, &FIELDS)?
            }
            "BlockListValueProjector" | "BlacklistValueProjector" => {
                project(Side::Value, false, &FIELDS)?
            }
            "NullFieldValueRemover" => Processor::RemoveNulls,
            "KafkaMetaAdder" => Processor::AddKafkaMetadata,
            "RenameByMapping" => Processor::Rename(Renamer::mapping(settings)?),
            "RenameByRegExp" => Processor::Rename(Renamer::patterns(settings)?),
            other => return Err(unknown_class(&PROCESSORS, other)),
        });
    }
    let needs = |setting: &Setting, class: &str| {
        Err(SettingError::new(setting.name, format!("requires {class} in {}", PROCESSORS.name)))
    };
    for (setting, class) in
        [(&RENAME_MAPPING, "RenameByMapping"), (&RENAME_REGEXP, "RenameByRegExp")]
    {
        if !has(class) && !json::array_setting(settings, setting)?.is_empty() {
            return needs(setting, class);
        }
    }
    let hides_key = Projection::read(settings, &KEY_FIELDS_TYPE, &KEY_FIELDS)?.is_some();
    if hides_key && matches!(id, IdStrategy::FullKey) && !has("KeyProjector") {
        return needs(&KEY_FIELDS_TYPE, "a key projector");
    }
    // A value projection hides fields even without its projector, unless it selects the _id's.
    let selects_id = matches!(id, IdStrategy::Partial(Side::Value, _))
        && settings.required(&VALUE_TYPE)?.is_empty();
    if !has("ValueProjector") && !selects_id {
        let projection = Projection::read(settings, &FIELDS_TYPE, &FIELDS)?;
        chain.extend(projection.map(|projection| Processor::Project(Side::Value, projection)));
    }
    Ok(chain)
}

/// Runs the chain. A value has an `_id` afterwards.
pub(super) fn run(config: &Config, input: &mut Input<'_>) -> Result<(), Refused> {
    let mut has_added_id = false;
    for processor in &config.processors {
        match processor {
            Processor::AddId => {
                add_id(config, input, config.replaces_id)?;
                has_added_id = true;
            }
            Processor::Project(side, projection) => {
                let Some(document) = input.document(*side)? else { continue };
                let keeps_id = has_added_id && *side == Side::Value && projection.allows();
                let id = if keeps_id { document.remove("_id") } else { None };
                projection.apply(document);
                document.extend(id.map(|id| ("_id".to_owned(), id)));
            }
            Processor::RemoveNulls => input.value.iter_mut().for_each(remove_nulls),
            Processor::AddKafkaMetadata => {
                let (Some(value), record) = (&mut input.value, input.record) else { continue };
                let position = format!(
                    "{}-{}-{}",
                    record.record.topic, record.origin.partition, record.offset
                );
                value.insert("topic-partition-offset", position);
                value.extend(
                    record.record.timestamp.map(|ms| ("CREATE_TIME".to_owned(), Bson::Int64(ms))),
                );
            }
            Processor::Rename(renamer) => {
                // A key that is no document matters only to those who use it.
                if let Ok(Some(key)) = input.document(Side::Key) {
                    renamer.apply("key", key)?;
                }
                input.value.iter_mut().try_for_each(|value| renamer.apply("value", value))?;
            }
        }
    }
    add_id(config, input, false)
}

fn add_id(config: &Config, input: &mut Input<'_>, replaces: bool) -> Result<(), Refused> {
    if input.value.as_ref().is_some_and(|value| replaces || !value.contains_key("_id")) {
        let id = config.id.generate(input)?;
        input.value.get_or_insert_default().insert("_id", id);
    }
    Ok(())
}

fn remove_nulls(document: &mut Document) {
    for (name, mut value) in std::mem::take(document) {
        for_documents(&mut value, &mut remove_nulls);
        if value != Bson::Null {
            document.insert(name, value);
        }
    }
}

impl Renamer {
    /// The given fields of each object in a setting.
    fn entries<const N: usize>(
        settings: &Settings,
        setting: &Setting,
        names: [&str; N],
    ) -> Result<Vec<[String; N]>, SettingError> {
        let entries = json::array_setting(settings, setting)?;
        if !entries.iter().all(|entry| names.iter().all(|name| entry.get_str(name).is_ok())) {
            return Err(SettingError::new(
                setting.name,
                format!("needs {} in each object", names.join(", ")),
            ));
        }
        Ok(entries
            .iter()
            .map(|entry| names.map(|name| entry.get_str(name).unwrap_or_default().to_owned()))
            .collect())
    }

    fn mapping(settings: &Settings) -> Result<Self, SettingError> {
        let entries = Renamer::entries(settings, &RENAME_MAPPING, ["oldName", "newName"])?;
        Ok(Renamer::Mapping(entries.into_iter().map(|[old, new]| (old, new)).collect()))
    }

    fn patterns(settings: &Settings) -> Result<Self, SettingError> {
        let compile = |[paths, pattern, replacement]: [String; 3]| {
            let pattern = Regex::new(&pattern)?;
            pattern.check_replacement(&replacement)?;
            Ok((Regex::new(&paths)?, pattern, replacement))
        };
        let entries = Renamer::entries(settings, &RENAME_REGEXP, ["regexp", "pattern", "replace"])?;
        let rules: Result<_, java_compat::Error> = entries.into_iter().map(compile).collect();
        rules
            .map(Renamer::Patterns)
            .map_err(|error| SettingError::new(RENAME_REGEXP.name, error.to_string()))
    }

    fn new_name(&self, parent: &str, name: &str) -> Result<String, java_compat::Error> {
        let path = format!("{parent}.{name}");
        match self {
            Renamer::Mapping(names) => Ok(names.get(&path).map_or(name, String::as_str).to_owned()),
            Renamer::Patterns(rules) => {
                rules.iter().try_fold(name.to_owned(), |name, (paths, pattern, replacement)| {
                    if paths.matches(&path)? {
                        pattern.replace_all(&name, replacement)
                    } else {
                        Ok(name)
                    }
                })
            }
        }
    }

    /// Renamed fields move to the end.
    fn apply(&self, path: &str, document: &mut Document) -> Result<(), Refused> {
        let mut renamed = Vec::new();
        for (name, mut value) in std::mem::take(document) {
            let new_name =
                self.new_name(path, &name).map_err(|error| Refused(error.to_string()))?;
            if let Bson::Document(inner) = &mut value {
                self.apply(&format!("{path}.{new_name}"), inner)?;
            }
            if new_name == name {
                _ = document.insert(name, value);
            } else {
                renamed.push((new_name, value))
            }
        }
        for (name, value) in renamed {
            if document.insert(name.as_str(), value).is_some() {
                return Err(Refused(format!(
                    "cannot rename a field to {path}.{name}, which exists"
                )));
            }
        }
        Ok(())
    }
}
