//! Turns a record into writes: `writemodel.strategy`.

use bson::{Bson, DateTime, Document, doc};
use connector::{Refused, Setting, SettingError, Settings, SinkRecord};
use env::Env;

use super::config::{Config, Tombstones, unknown_class};
use super::document::{document, equals, flat};
use super::id::IdStrategy;
use super::processors;

/// A write of one document. Filters are exact values, never operators.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Model {
    Insert(Document),
    /// Inserts the document if the filter finds none.
    Replace {
        filter: Document,
        document: Document,
    },
    Update {
        filter: Document,
        update: Document,
        upsert: bool,
    },
    Delete(Document),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Key,
    Value,
}

/// A record with its documents. The key is converted on first use, since it need not be one.
pub(super) struct Input<'a> {
    pub(super) env: &'a Env,
    pub(super) record: &'a SinkRecord,
    pub(super) value: Option<Document>,
    key: Option<Document>,
}

/// With a business key, the fields of the `_id` are the filter, and the server assigns the `_id`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Strategy {
    Insert,
    Replace {
        by_business_key: bool,
    },
    Update {
        by_business_key: bool,
        has_timestamps: bool,
    },
    Delete {
        by_business_key: bool,
    },
    /// Deletes by the record key itself.
    DeleteByKey,
}

impl Side {
    pub(super) fn name(self) -> &'static str {
        match self {
            Side::Key => "key",
            Side::Value => "value",
        }
    }
}

impl<'a> Input<'a> {
    pub(super) fn new(env: &'a Env, record: &'a SinkRecord) -> Result<Self, Refused> {
        Ok(Input { env, record, value: document(&record.record.value, "value")?, key: None })
    }

    pub(super) fn document(&mut self, side: Side) -> Result<Option<&mut Document>, Refused> {
        if side == Side::Value {
            return Ok(self.value.as_mut());
        }
        if self.key.is_none() {
            self.key = document(&self.record.record.key, "key")?;
        }
        Ok(self.key.as_mut())
    }
}

impl Strategy {
    pub(super) fn read(
        settings: &Settings,
        setting: &Setting,
        is_time_series: bool,
    ) -> Result<Self, SettingError> {
        let update =
            |by_business_key, has_timestamps| Strategy::Update { by_business_key, has_timestamps };
        Ok(match crate::simple_name(settings.required(setting)?) {
            "DefaultWriteModelStrategy" if is_time_series => Strategy::Insert,
            "DefaultWriteModelStrategy" | "ReplaceOneDefaultStrategy" => {
                Strategy::Replace { by_business_key: false }
            }
            "ReplaceOneBusinessKeyStrategy" => Strategy::Replace { by_business_key: true },
            "InsertOneDefaultStrategy" => Strategy::Insert,
            "UpdateOneDefaultStrategy" => update(false, false),
            "UpdateOneTimestampsStrategy" => update(false, true),
            "UpdateOneBusinessKeyTimestampStrategy" => update(true, true),
            "DeleteOneDefaultStrategy" => Strategy::DeleteByKey,
            "DeleteOneBusinessKeyStrategy" => Strategy::Delete { by_business_key: true },
            other => return Err(unknown_class(setting, other)),
        })
    }

    /// Reads the strategy for tombstones.
    pub(super) fn read_delete(
        settings: &Settings,
        setting: &Setting,
    ) -> Result<Self, SettingError> {
        match crate::simple_name(settings.required(setting)?) {
            "DeleteOneDefaultStrategy" => Ok(Strategy::Delete { by_business_key: false }),
            "DeleteOneTombstoneBusinessKeyStrategy" => {
                Ok(Strategy::Delete { by_business_key: true })
            }
            _ => {
                let reason =
                    "must be DeleteOneDefaultStrategy or DeleteOneTombstoneBusinessKeyStrategy";
                Err(SettingError::new(setting.name, reason))
            }
        }
    }
}

/// The writes for a record; none for a tombstone that deletes nothing.
pub(super) fn models(config: &Config, mut input: Input<'_>) -> Result<Vec<Model>, Refused> {
    if let Some(handler) = config.handler {
        return handler.models(input);
    }
    let strategy = match (&input.value, config.tombstones) {
        (Some(_), _) => config.write,
        (None, Tombstones::Delete { strategy, .. }) => strategy,
        (None, Tombstones::Ignore | Tombstones::Reject) => return Ok(Vec::new()),
    };
    processors::run(config, &mut input)?;
    let mut value = match input.value.take() {
        Some(value) => value,
        None => doc! { "_id": config.id.generate(&mut input)? },
    };
    if let Some(series) = &config.time_series {
        series.convert_time(&mut value);
    }
    Ok(vec![match strategy {
        Strategy::Insert => Model::Insert(value),
        Strategy::Replace { by_business_key } => {
            Model::Replace { filter: filter(config, &mut value, by_business_key)?, document: value }
        }
        Strategy::Update { by_business_key, has_timestamps } => {
            let filter = filter(config, &mut value, by_business_key)?;
            value.remove("_id");
            let mut update = Document::new();
            if has_timestamps {
                let now = DateTime::from_millis(input.env.clock().wall_ms());
                value.insert("_modifiedTS", now);
                update.insert("$setOnInsert", doc! { "_insertedTS": now });
            }
            update.insert("$set", value);
            Model::Update { filter, update, upsert: true }
        }
        Strategy::Delete { by_business_key } => {
            Model::Delete(filter(config, &mut value, by_business_key)?)
        }
        Strategy::DeleteByKey => {
            let key = input
                .document(Side::Key)?
                .ok_or_else(|| Refused("the record has no key".into()))?;
            let key = std::mem::take(key);
            Model::Delete(equals(if key.contains_key("_id") {
                key
            } else {
                doc! { "_id": key }
            }))
        }
    }])
}

fn filter(
    config: &Config,
    value: &mut Document,
    by_business_key: bool,
) -> Result<Document, Refused> {
    if !by_business_key {
        return Ok(equals(doc! { "_id": value.get("_id").cloned().unwrap_or(Bson::Null) }));
    }
    match value.remove("_id") {
        // An empty filter would match any document.
        Some(Bson::Document(fields)) if !fields.is_empty() => {
            Ok(equals(if matches!(config.id, IdStrategy::Partial(..)) {
                flat(fields)
            } else {
                fields
            }))
        }
        _ => {
            let reason = "the _id is not a document with fields to filter by; choose another \
                          document.id.strategy, and set document.id.strategy.overwrite.existing=true";
            Err(Refused(reason.to_owned()))
        }
    }
}
